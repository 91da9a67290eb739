//! Asks the monitors about a service that sends its own heartbeats, because the agent does not see
//! the acks of those.

use std::{net::SocketAddr, time::Duration};

use heartprobe_os::{clock, random};
use heartprobe_verdicts::{beat_sequence::BeatAnswer, state_query, verdict::State};
use probe_common::{
    siphash::{Key, identity},
    wire::Message,
};
use tokio::time::{Instant, timeout_at};

use crate::{
    beats::{socket::BeatSocket, spelling::HostSpelling},
    liveness::Liveness,
};

/// All attempts must end within the second that `guard` waits for the agent.
const ATTEMPTS: u32 = 4;
const ATTEMPT_TIME: Duration = Duration::from_millis(200);

/// One question to all monitors.
pub struct Inquiry {
    pub host: String,
    pub service: String,
    pub keys: [Key; 2],
    /// The name of each monitor, and its address if that is known.
    pub monitors: Vec<(String, Option<SocketAddr>)>,
}

/// What a monitor says about the service.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reply {
    Missing,
    State(State),
    Elsewhere,
    WithoutState,
    Refused,
}

impl Reply {
    fn of(message: &Message) -> Option<Self> {
        Some(match BeatAnswer::of(message)? {
            BeatAnswer::Refused(_) => Self::Refused,
            BeatAnswer::Acked(ack) if ack.elsewhere => Self::Elsewhere,
            BeatAnswer::Acked(_) => {
                state_query::state(message).map_or(Self::WithoutState, Self::State)
            }
        })
    }

    fn objection(self, monitor: &str) -> Option<String> {
        Some(match self {
            Self::State(State::Up) | Self::Elsewhere => return None,
            Self::State(state) => format!("{monitor} says {}", state.name()),
            Self::Missing => format!("{monitor} does not answer"),
            Self::WithoutState => format!("{monitor} has not adopted it, or needs an upgrade"),
            Self::Refused => format!("{monitor} does not know it"),
        })
    }
}

/// Returns whether most of all monitors see the service up or abstain, and most of those that judge
/// it see it up. As with [acks](super::votes), a silent monitor is not known to judge it.
fn is_confirmed(replies: &[Reply]) -> bool {
    let count = |wanted| replies.iter().filter(|&&reply| reply == wanted).count();
    let up = count(Reply::State(State::Up));
    let abstaining = count(Reply::Elsewhere);
    let judging = replies.len() - abstaining - count(Reply::Missing);
    up + abstaining > replies.len() / 2 && up > judging / 2
}

/// Returns whether the service is confirmed even if all monitors that are still silent object.
fn is_settled(replies: &[Reply]) -> bool {
    let worst = replies.iter().map(|&reply| match reply {
        Reply::Missing => Reply::Refused,
        reply => reply,
    });
    is_confirmed(&worst.collect::<Vec<_>>())
}

impl Inquiry {
    pub async fn run(self) -> Liveness {
        // A fresh epoch keeps a recorded answer from counting.
        let replies = match random::epoch() {
            Ok(epoch) => self.collect(epoch).await,
            Err(error) => return Liveness::Unconfirmed(format!("drawing an epoch: {error}")),
        };
        if is_confirmed(&replies) {
            return Liveness::UpAtMonitors;
        }
        let count = |wanted| replies.iter().filter(|&&reply| reply == wanted).count();
        let up = count(Reply::State(State::Up));
        let voters = replies.len() - count(Reply::Elsewhere);
        let objections = replies.iter().zip(&self.monitors);
        let objections = objections.filter_map(|(reply, (name, _))| reply.objection(name));
        let name = &self.service;
        let summary = if replies.iter().any(|reply| matches!(reply, Reply::State(_))) {
            format!("{up} of {voters} monitors see {name} up")
        } else {
            format!("the agent has no service named {name}, and no monitor confirms it")
        };
        let parts: Vec<_> = [summary].into_iter().chain(objections).collect();
        Liveness::Unconfirmed(parts.join("; "))
    }

    /// Returns the reply of each monitor, as soon as the replies decide the question.
    async fn collect(&self, epoch: u32) -> Vec<Reply> {
        let names = [identity(&self.host), identity(&self.service)];
        let query = state_query::query(names, epoch, clock::monotonic().0);
        let echo = |beat: &Message| (beat.received, beat.sent, beat.epoch, beat.seq, beat.time);
        let socket = BeatSocket::open(self.keys).await;
        let mut replies = vec![Reply::Missing; self.monitors.len()];
        let mut spellings = vec![HostSpelling::new(&self.host); self.monitors.len()];
        for _ in 0..ATTEMPTS {
            for (index, (_, address)) in self.monitors.iter().enumerate() {
                if replies[index] == Reply::Missing
                    && let Some(address) = address
                {
                    // The monitor then counts as silent.
                    let _ = socket.send(&spellings[index].apply(&query), *address);
                }
            }
            let deadline = Instant::now() + ATTEMPT_TIME;
            while let Ok((message, from)) = timeout_at(deadline, socket.receive()).await {
                let is_sender = |at: SocketAddr| (at.ip(), at.port()) == (from.ip(), from.port());
                for (index, (_, address)) in self.monitors.iter().enumerate() {
                    let spelling = &mut spellings[index];
                    if echo(&spelling.as_written(&message)) != echo(&query)
                        || !address.is_some_and(is_sender)
                    {
                        continue;
                    }
                    if spelling.record(&message) {
                        let _ = socket.send(&spelling.apply(&query), from);
                    } else {
                        replies[index] = Reply::of(&message).unwrap_or(replies[index]);
                    }
                }
                if is_settled(&replies) || !replies.contains(&Reply::Missing) {
                    return replies;
                }
            }
            if is_confirmed(&replies) {
                break;
            }
        }
        replies
    }
}

#[cfg(test)]
mod tests {
    use probe_common::{
        beat::BeatFate,
        wire::{LEN, Packet},
    };
    use tokio::net::UdpSocket;

    use super::*;

    type Answer = fn(Message) -> Message;

    const UP: Answer = |query| state_query::with_state(query.ack(), State::Up);
    const DEAD: Answer = |query| state_query::with_state(query.ack(), State::Dead);
    const OLDER: Answer = |query| query.ack_expecting(5_000, 15_000);
    const ELSEWHERE: Answer = |query| query.ack_elsewhere();
    const RECORDED: Answer = |query| UP(Message { epoch: !query.epoch, ..query });

    async fn ask(answers: &[Answer]) -> Liveness {
        let key = Key::from_bytes([7; 16]);
        let mut monitors = Vec::new();
        for (number, &answer) in answers.iter().enumerate() {
            let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
            monitors.push((format!("mon-{number}"), socket.local_addr().ok()));
            tokio::spawn(async move {
                let mut bytes = [0; LEN];
                while let Ok((_, from)) = socket.recv_from(&mut bytes).await {
                    let query = Packet::from_bytes(&bytes).unwrap().message().unwrap();
                    let _ = socket.send_to(&answer(query).encode(&key).to_bytes(), from).await;
                }
            });
        }
        let host = "Web-1".into();
        let service = "app".into();
        let keys = [key; 2];
        Inquiry { host, service, keys, monitors }.run().await
    }

    #[tokio::test]
    async fn question_is_repeated_with_the_normalized_name() {
        const STRANGER: Answer = |query| query.refusal(BeatFate::Stranger);
        const LOWER_CASE: Answer =
            |query| if query.received == identity("web-1") { UP(query) } else { STRANGER(query) };
        assert_eq!(ask(&[LOWER_CASE]).await, Liveness::UpAtMonitors);
        let answer = ask(&[STRANGER]).await;
        assert!(matches!(answer, Liveness::Unconfirmed(why) if why.ends_with("does not know it")));
    }

    #[tokio::test]
    async fn most_observers_must_see_the_service_up() {
        for answers in
            [&[UP][..], &[UP, DEAD, UP], &[ELSEWHERE, ELSEWHERE, UP], &[ELSEWHERE, RECORDED, UP]]
        {
            assert_eq!(ask(answers).await, Liveness::UpAtMonitors);
        }
        for (answers, reason) in [
            (&[UP, DEAD][..], "1 of 2 monitors see app up; mon-1 says dead"),
            (&[UP, RECORDED, RECORDED], "mon-2 does not answer"),
            (&[OLDER], "needs an upgrade"),
            (&[ELSEWHERE], "no monitor confirms it"),
            (&[RECORDED], "mon-0 does not answer"),
        ] {
            let answer = ask(answers).await;
            let fits = matches!(&answer, Liveness::Unconfirmed(why) if why.ends_with(reason));
            assert!(fits, "{answer:?}");
        }
    }
}
