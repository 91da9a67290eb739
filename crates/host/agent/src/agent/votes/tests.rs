//! Plays every failure of small clusters in virtual time, against the rules of `docs/reference/cluster.md`.

use super::*;

/// When the failure happens, s. The host beats every second from 0.
const FAILURE: u64 = 3;

/// How long the majority of a cluster takes to replace a lost observer, s.
const TAKEOVER: u64 = 3;

/// What the failure does to a monitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// It stays on the host's side.
    WithHost,
    /// It stops, or hangs.
    Away,
    /// It is on the other side of a partition.
    CutOff,
    /// It loses only the host, and stays connected to the monitors on the host's side.
    Deaf,
}

/// Observers are the first monitors that a side has. Standby mode is the same as one observer.
#[derive(Debug)]
struct Cluster {
    fates: Vec<Fate>,
    observers: usize,
    timeout: u64,
}

impl Cluster {
    /// Returns the monitors that this one hears after the failure, with itself.
    fn side(&self, monitor: usize) -> Vec<usize> {
        let is_beyond = |number: usize| self.fates[number] == Fate::CutOff;
        (0..self.fates.len())
            .filter(|&other| self.fates[other] != Fate::Away)
            .filter(|&other| is_beyond(other) == is_beyond(monitor))
            .collect()
    }

    fn has_quorum(&self, monitor: usize) -> bool {
        self.fates[monitor] != Fate::Away && self.side(monitor).len() > self.fates.len() / 2
    }

    /// A monitor without a quorum keeps its shard.
    fn observes(&self, monitor: usize, second: u64) -> bool {
        if second < FAILURE + TAKEOVER || !self.has_quorum(monitor) {
            return monitor < self.observers;
        }
        let mut first = self.side(monitor).into_iter().take(self.observers);
        first.any(|observer| observer == monitor)
    }

    /// Returns whether a side with a quorum has no observer that gets beats.
    fn calls_dead(&self) -> bool {
        let hears = |&monitor: &usize| {
            self.fates[monitor] == Fate::WithHost && self.observes(monitor, u64::MAX)
        };
        (0..self.fates.len())
            .any(|monitor| self.has_quorum(monitor) && !self.side(monitor).iter().any(hears))
    }

    /// Returns when a job ends, if it does. The agent has no acks from before `first_beat`.
    fn end_of_job(&self, first_beat: u64) -> Option<BootTime> {
        let mut votes = vec![None; self.fates.len()];
        let mut lease = BootTime(0);
        for second in first_beat..FAILURE + 3 * self.timeout {
            let now = at(second);
            if second > first_beat && lease <= now {
                return Some(lease);
            }
            for (monitor, vote) in votes.iter_mut().enumerate() {
                if second < FAILURE || self.fates[monitor] == Fate::WithHost {
                    let timeout = self.observes(monitor, second).then_some(self.timeout);
                    *vote = Some(self::vote(second, timeout));
                }
            }
            let known: Vec<_> = votes.iter().flatten().copied().collect();
            lease = majority(&known, votes.len(), now).unwrap_or(lease);
        }
        None
    }
}

fn at(second: u64) -> BootTime {
    BootTime(0) + Duration::from_secs(second)
}

fn vote(sent: u64, timeout: Option<u64>) -> SessionVote {
    SessionVote { sent: at(sent), timeout: timeout.map(Duration::from_secs) }
}

/// Returns each cluster of one to five monitors, with each fate of each monitor.
fn clusters() -> Vec<Cluster> {
    let all = [Fate::WithHost, Fate::Away, Fate::CutOff, Fate::Deaf];
    let mut clusters = Vec::new();
    for monitors in 1..=5 {
        for digits in 0..1_usize << (2 * monitors) {
            let fates = (0..monitors).map(|monitor| all[(digits >> (2 * monitor)) & 3]);
            for observers in 1..=monitors {
                // One timeout is below the default, and one above.
                clusters.extend([5, 20].map(|timeout| Cluster {
                    fates: fates.clone().collect(),
                    observers,
                    timeout,
                }));
            }
        }
    }
    clusters
}

#[test]
fn job_ends_before_any_side_can_call_its_service_dead() {
    let mut deaths = 0;
    for cluster in clusters().iter().filter(|cluster| cluster.calls_dead()) {
        let death = at(FAILURE - 1 + cluster.timeout);
        let end = cluster.end_of_job(0);
        assert!(end.is_some_and(|end| end < death), "{end:?}: {cluster:?}");
        deaths += 1;
    }
    assert!(deaths > 1000, "{deaths}");
}

#[test]
fn job_runs_exactly_while_its_host_reaches_a_majority_that_sees_it_up() {
    let mut survivors = 0;
    for cluster in clusters() {
        let reached = cluster.fates.iter().filter(|&&fate| fate == Fate::WithHost);
        let runs = reached.count() > cluster.fates.len() / 2 && !cluster.calls_dead();
        // An agent that starts after the failure has never heard of the lost monitors.
        for first_beat in [0, FAILURE + TAKEOVER] {
            let end = cluster.end_of_job(first_beat);
            assert_eq!(end.is_none(), runs, "from {first_beat}: {cluster:?}");
        }
        survivors += usize::from(runs);
    }
    assert!(survivors > 1000, "{survivors}");
}

#[test]
fn refusal_says_what_is_missing() {
    let of = |votes: &[SessionVote], monitors| majority(votes, monitors, at(20));
    let open = vote(12, Some(10));
    let ended = vote(11, Some(10));
    let abstains = vote(20, None);
    assert_eq!(of(&[open], 1), Ok(at(21)));
    assert_eq!(of(&[ended], 1), Err(NoMajority::TooFew(0)));
    assert_eq!(of(&[open, ended], 2), Err(NoMajority::TooFew(1)));
    assert_eq!(of(&[open, vote(11, None)], 3), Err(NoMajority::TooFew(1)));
    assert_eq!(of(&[open, abstains, abstains], 3), Ok(at(21)));
    let unobserved = [ended, abstains, abstains];
    assert_eq!(of(&unobserved, 3), Err(NoMajority::NoObserver));
}
