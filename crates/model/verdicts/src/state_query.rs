//! A query that asks a monitor for the state of a service, see `docs/reference/wire.md`.
//!
//! The ack has the state in place of the health. A monitor that knows no queries echoes the
//! unknown health, which is not the number of any state.

use probe_common::wire::{HEALTH_UNKNOWN, Kind, Message};

use super::verdict::State;

/// The bit of [`Message::flags`] by which a query asks for the state.
const STATE_WANTED: u8 = 64;

/// Returns the query for these identities of a host and a service.
pub fn query([host, service]: [u64; 2], epoch: u32, time: u64) -> Message {
    let query = Message::beat(host, service, 0, epoch, time).with_details();
    Message { flags: query.flags | STATE_WANTED, health: HEALTH_UNKNOWN, ..query }
}

/// Adds the state of a service to an answer, if that acknowledges such a query.
pub fn with_state(mut answer: Message, state: State) -> Message {
    if is_ack_of_query(&answer) {
        answer.health = state as u32;
    }
    answer
}

/// Returns the state in an answer, if it has one.
pub fn state(answer: &Message) -> Option<State> {
    let mut states = State::ALL.into_iter();
    states.find(|&state| is_ack_of_query(answer) && state as u32 == answer.health)
}

fn is_ack_of_query(answer: &Message) -> bool {
    answer.seq == 0 && answer.kind == Kind::Ack && answer.flags & STATE_WANTED != 0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_ack_of_a_state_query_has_a_state() {
        let plain_ack = query([1, 2], 3, 4).ack_expecting(5_000, 15_000);
        assert_eq!(state(&plain_ack), None);
        for expected in State::ALL {
            assert_eq!(state(&with_state(plain_ack, expected)), Some(expected));
        }
        for seq in [0, 1] {
            let plain = Message::beat(1, 2, seq, 3, 4).with_details().ack();
            assert_eq!(with_state(plain, State::Up), plain);
        }
    }
}
