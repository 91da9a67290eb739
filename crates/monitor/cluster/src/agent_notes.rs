//! Passes on what agents have told this monitor: why checks fail, and their restarts. The leader
//! needs both for its pages, also about hosts that it does not observe.
//!
//! Topics precede each ballot, so a reason arrives before the vote that it explains.

use std::{future::pending, sync::Arc, time::Duration};

use futures_util::future::BoxFuture;
use heartprobe_fleet::ServiceId;
use heartprobe_live::{
    agent_restarts::{AgentRestart, AgentRestarts},
    check_failures::{KnownFailure, NoteFeed},
    snapshot::Live,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{agent_note::RestartPhase, check_failure::CheckFailure};
use serde::{Deserialize, Serialize};

use crate::topic::{Announcer, Topic, TopicMessage, encode_fields};

/// How many entries one message has at most, so that it stays below the size of a ballot.
const FAILURES_PER_MESSAGE: usize = 100;
const RESTARTS_PER_MESSAGE: usize = 20;

/// How many messages precede one ballot at most, so that the votes of a mass failure do not wait.
const MESSAGES_PER_BALLOT: usize = 10;

/// The topic.
#[derive(Debug)]
pub struct AgentNoteTopic(pub Arc<Live>);

#[derive(Serialize, Deserialize)]
struct Carried {
    /// By the key of the service. `None` withdraws a failure.
    check_failures: Vec<(u64, Option<CheckFailure>)>,
    /// Those of these keys that have a [`KnownFailure::restart_timeout`], with it in ms.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    restarting: Vec<(u64, u64)>,
    agent_restarts: Vec<CarriedRestart>,
}

#[derive(Serialize, Deserialize)]
struct CarriedRestart {
    service: ServiceId,
    number: u64,
    /// By the sender's clock, ms since the Unix epoch.
    time: u64,
    /// `None` for its start.
    has_succeeded: Option<bool>,
}

impl From<AgentRestart> for CarriedRestart {
    fn from(restart: AgentRestart) -> Self {
        Self {
            has_succeeded: (restart.step != RestartPhase::Started)
                .then_some(restart.step == RestartPhase::Succeeded),
            service: restart.service,
            number: restart.number,
            time: restart.time,
        }
    }
}

impl CarriedRestart {
    /// `clock_offset` says by how many seconds the sender's clock is ahead.
    fn into_restart(self, clock_offset: i64) -> AgentRestart {
        AgentRestart {
            service: self.service,
            number: self.number,
            time: self.time.saturating_sub_signed(clock_offset.saturating_mul(1_000)),
            step: match self.has_succeeded {
                None => RestartPhase::Started,
                Some(true) => RestartPhase::Succeeded,
                Some(false) => RestartPhase::Failed,
            },
        }
    }
}

impl Announcer for NoteFeed<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let next = || {
            let restarts = self.take_restarts(RESTARTS_PER_MESSAGE).into_iter();
            let mut check_failures = Vec::new();
            let mut restarting = Vec::new();
            for (key, failure) in self.take_failures(FAILURES_PER_MESSAGE) {
                let timeout = failure.as_ref().and_then(|known| known.restart_timeout);
                restarting.extend(timeout.map(|timeout| (key, timeout.as_millis() as u64)));
                check_failures.push((key, failure.map(|known| (*known.reason).clone())));
            }
            let carried = Carried {
                check_failures,
                restarting,
                agent_restarts: restarts.map(Into::into).collect(),
            };
            let is_empty = carried.check_failures.is_empty() && carried.agent_restarts.is_empty();
            (!is_empty).then(|| encode_fields(&carried))
        };
        std::iter::from_fn(next).take(MESSAGES_PER_BALLOT).collect()
    }

    fn changed(&mut self) -> BoxFuture<'_, ()> {
        let has_backlog = self.has_backlog();
        Box::pin(async move {
            if !has_backlog {
                pending::<()>().await;
            }
        })
    }
}

impl Topic for AgentNoteTopic {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(self.0.check_failures.feed())
    }

    fn open_stream(&self, from: usize) {
        self.0.check_failures.forget_peer(from);
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        let Some(carried) = message.fields::<Carried>() else {
            return Ok(false);
        };
        for (key, failure) in carried.check_failures {
            let failure = failure.map(|reason| KnownFailure {
                reason: reason.into(),
                restart_timeout: carried.restarting.iter().find_map(|&(found, millis)| {
                    (found == key).then(|| Duration::from_millis(millis))
                }),
            });
            self.0.check_failures.set_of_peer(message.from, key, failure);
        }
        let restarts = self.0.extensions.board::<AgentRestarts>();
        for restart in carried.agent_restarts {
            restarts.push(restart.into_restart(message.clock_offset));
        }
        Ok(false)
    }

    fn set_heard(&self, from: usize, until: Moment) {
        if until == Moment(0) {
            self.0.check_failures.forget_peer(from);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use heartprobe_fleet::TargetId;
    use heartprobe_live::testing::sample;
    use heartprobe_verdicts::{cause::Cause, check_failure::CheckFailureKind};

    use super::*;
    use crate::ballot::Ballot;

    fn pass(stream: &mut dyn Announcer, to: &AgentNoteTopic) {
        for bytes in stream.news() {
            assert!(bytes.len() <= Ballot::MOST_BYTES);
            to.hear(&TopicMessage::parse(1, &bytes).unwrap()).unwrap();
        }
    }

    #[test]
    fn peer_knows_a_failure_until_it_is_withdrawn_or_its_observer_is_lost() {
        let [observer, peer] = [(); 2].map(|()| AgentNoteTopic(sample().live));
        let fleet = peer.0.fleet.load_full();
        let (_, service) = fleet.services().next().unwrap();
        let key = fleet.service_key(service).unwrap();
        let failure = CheckFailure::new(CheckFailureKind::ExitCode, 2, &[b'p'; 99], &[b'o'; 999]);
        let set = |key, failure: Option<&CheckFailure>| {
            observer.0.check_failures.set(key, failure.cloned().map(Into::into));
        };
        let known = || peer.0.check_failures.behind(&Cause::SessionEnded, &fleet, service);

        (0..500).chain([key]).for_each(|key| set(key, Some(&failure)));
        let stream = &mut *observer.announcer(0);
        pass(stream, &peer);
        assert_eq!(known().as_deref(), Some(&failure));
        set(key, None);
        pass(stream, &peer);
        assert_eq!(known(), None);
        set(key, Some(&failure));
        pass(stream, &peer);
        assert!(known().is_some());
        let in_restart = |minutes| {
            peer.0.check_failures.of_restart(&fleet, service, Duration::from_mins(minutes))
        };
        assert_eq!(in_restart(2), None);
        let restarting = KnownFailure {
            restart_timeout: Some(Duration::from_mins(2)),
            ..failure.clone().into()
        };
        observer.0.check_failures.set(key, Some(restarting));
        pass(stream, &peer);
        assert_eq!(in_restart(1), None);
        assert_eq!(in_restart(2).unwrap().failure, failure);
        peer.set_heard(1, Moment(0));
        assert_eq!(known(), None);
    }

    #[test]
    fn backlog_of_failures_does_not_wait_for_the_next_second() {
        let [observer, peer] = [(); 2].map(|()| AgentNoteTopic(sample().live));
        for key in 0..1_500 {
            observer.0.check_failures.set(key, Some(KnownFailure::default()));
        }
        let stream = &mut *observer.announcer(0);
        for has_backlog in [true, false] {
            pass(stream, &peer);
            assert_eq!(stream.changed().now_or_never().is_some(), has_backlog);
        }
    }

    #[test]
    fn peer_gets_each_step_of_a_restart() {
        let [observer, peer] = [(); 2].map(|()| AgentNoteTopic(sample().live));
        let stream = &mut *observer.announcer(0);
        let steps = [RestartPhase::Started, RestartPhase::Succeeded, RestartPhase::Failed];
        let restarts = steps.map(|step| AgentRestart {
            service: ServiceId {
                target: TargetId { group: "web".into(), target: "web-5".into() },
                service: "app".into(),
            },
            step,
            time: 5,
            number: 7,
        });
        for restart in &restarts {
            observer.0.check_failures.pass_on(restart);
        }
        pass(stream, &peer);
        assert_eq!(peer.0.extensions.board::<AgentRestarts>().take(), restarts);
    }
}
