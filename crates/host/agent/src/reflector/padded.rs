//! Answers padded pings, by which monitors find MTU black holes. The pong is as long as the ping, so both directions are tested and
//! nothing is amplified.

use heartprobe_net::udp::{Outbox, ReceivedDatagram, Socket};
use heartprobe_verdicts::mtu::SIZES;
use probe_common::{
    maps::{Reflection, Reflector},
    wire::{LEN, Packet},
};

const MAX_LENGTH: usize = *SIZES.end() as usize;

/// Answers a datagram that is longer than a message, if it is a ping that has signed this length. `sent` is the time for the pong.
pub(super) fn answer(
    socket: &Socket,
    datagram: &ReceivedDatagram<'_>,
    identity: &Reflector,
    sent: u64,
) -> Reflection {
    let has_length =
        |ping: &Packet| ping.message().is_ok_and(|ping| ping.session as usize == datagram.length);
    let ping = datagram.bytes.get(..LEN).and_then(|bytes| Packet::from_bytes(bytes).ok());
    let Some(ping) = ping.filter(|ping| has_length(ping) && datagram.length <= MAX_LENGTH) else {
        return Reflection::Malformed;
    };
    let mut pong = match identity.answer(&ping, datagram.received_realtime, sent) {
        Ok(pong) => pong.to_bytes().to_vec(),
        Err(fate) => return fate,
    };
    pong.resize(datagram.length, 0);
    let mut outbox = Outbox::<MAX_LENGTH>::default();
    outbox.push(datagram.source, datagram.local, pong);
    // A fragmented pong would hide a black hole.
    if socket.allow_fragments(false).is_ok() {
        socket.flush(&mut outbox);
    }
    // If this fails, later pongs merely have no identification.
    let _ = socket.allow_fragments(true);
    Reflection::Answered
}
