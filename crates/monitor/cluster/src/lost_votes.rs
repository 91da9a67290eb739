//! The hosts and services that have lost their last good vote with the monitor that cast it.
//!
//! The remaining monitors then call them dead, although nothing has happened to them. That verdict
//! stands and pages, but commands give the monitor time to return.

use std::sync::{Mutex, MutexGuard, PoisonError};

use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use super::{by_key::ByKey, quorum::VoteCount};

/// A board of the live state. The publisher writes it before it stores a verdict.
#[derive(Debug, Default)]
pub struct LostVotes(Mutex<Subjects>);

#[derive(Debug, Default)]
struct Subjects {
    /// The last votes on the subjects that fail for some monitors, and are alive for others.
    contested: ByKey<VoteCount>,
    lost: ByKey<Moment>,
}

impl LostVotes {
    /// Takes the votes on a host or a service at `now`.
    pub fn follow(&self, key: u64, votes: VoteCount, now: Moment) {
        let votes = votes.confirmed();
        let mut subjects = self.subjects();
        let good = |votes: VoteCount| votes.of(&[State::Up, State::Overloaded]);
        let best = |votes: VoteCount| (votes.is_alive(), good(votes) > 0);
        let before = if votes.is_alive() && good(votes) < votes.judged() {
            subjects.contested.insert(key, votes)
        } else {
            subjects.contested.remove(&key)
        };
        // A monitor that has seen the failure itself still counts among the judges, unless it is
        // isolated. Then it abstains, at about the time when the others first miss the subject.
        let has_left = |old: VoteCount| {
            let had_failed = old.of(&[State::Dead, State::Zombie]) > 0;
            votes.heard() < old.heard() || had_failed && votes.judged() < old.judged()
        };
        if before.is_some_and(|old| best(votes) < best(old) && has_left(old)) {
            subjects.lost.insert(key, now);
        } else if good(votes) > 0 {
            subjects.lost.remove(&key);
        }
    }

    /// Returns when a subject lost its last good vote, unless it has had another since. Its `key`
    /// is computed only if needed.
    pub fn last_loss(&self, key: impl FnOnce() -> Option<u64>) -> Option<Moment> {
        let lost = &self.subjects().lost;
        if lost.is_empty() {
            return None;
        }
        lost.get(&key()?).copied()
    }

    /// Forgets the subjects that a new fleet lacks.
    pub fn retain(&self, is_listed: impl Fn(u64) -> bool) {
        let mut subjects = self.subjects();
        subjects.contested.retain(|&key, _| is_listed(key));
        subjects.lost.retain(|&key, _| is_listed(key));
    }

    fn subjects(&self) -> MutexGuard<'_, Subjects> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_is_lost_with_its_monitor_but_not_by_a_death() {
        for (history, is_lost) in [
            ("dead dead up, dead dead", true),
            ("dead dead up, dead dead unknown", true),
            ("dead dead zombie, dead dead, dead dead pending", true),
            ("zombie zombie up, zombie zombie", true),
            ("dead dead up, dead dead critical, dead dead", false),
            ("dead dead up, dead dead, dead dead up, dead dead dead", false),
            ("up up up, up up, dead dead", false),
            ("dead dead up, dead up", false),
            ("critical critical up, critical critical", true),
            ("critical critical up, critical critical unknown", false),
        ] {
            let board = LostVotes::default();
            for states in history.split(", ") {
                let mut votes = VoteCount::default();
                for name in states.split(' ') {
                    votes.add(Some(State::from_name(name).unwrap().into()));
                }
                board.follow(7, votes, Moment(1));
            }
            assert_eq!(board.last_loss(|| Some(7)).is_some(), is_lost, "{history}");
        }
    }
}
