//! Detects targets and services that go down repeatedly, in the manner of BGP route flap damping (RFC 2439).
//!
//! Each outage adds a penalty of 1, and half of the penalty decays in 10 minutes. Three outages within a quarter of an hour are
//! flapping, and so is one every nine minutes. It ends 10 to 20 minutes after the last one.
//!
//! Flapping begins above a penalty of 2, and ends at 1. A restart of the monitor resets the
//! penalty.

use std::{collections::HashMap, hash::Hash, time::Duration};

use heartprobe_time::{Moment, nanos};

use super::{cause::Cause, verdict::State};

/// The half-life of a penalty.
const HALF_LIFE: Duration = Duration::from_mins(10);

/// Flapping begins above this penalty.
const BEGIN: f32 = 2.0;

/// Flapping ends at this penalty.
const SETTLED: f32 = 1.0;

/// The maximum penalty, which ensures that flapping ends within 20 minutes of the last outage.
const MAX_PENALTY: f32 = 4.0;

/// An entry is removed below this penalty.
const FORGOTTEN: f32 = 0.1;

/// The outages of a target or service since it last had no penalty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecentOutages {
    /// How many there were.
    pub count: u32,
    /// How many of them made it a zombie, which still answers.
    pub as_zombie: u32,
    /// When the first began.
    pub first: Moment,
    /// When the last began.
    pub last: Moment,
}

/// The penalty of one target or service.
#[derive(Clone, Copy, Debug)]
struct Penalty {
    value: f32,
    /// The penalty had this value at the last of them.
    outages: RecentOutages,
    is_flapping: bool,
}

impl Penalty {
    fn value(&self, now: Moment) -> f32 {
        let half_lives = now.since(self.outages.last) as f32 / nanos(HALF_LIFE) as f32;
        self.value * (-half_lives).exp2()
    }
}

/// Tracks which targets or services flap. Only those with a recent outage have an entry.
#[derive(Debug)]
pub struct FlapDamping<K>(HashMap<K, Penalty>);

impl<K> Default for FlapDamping<K> {
    fn default() -> Self {
        Self(HashMap::new())
    }
}

/// Returns whether a change of state counts as an outage. The monitor's own outages and announced restarts do not.
pub fn is_outage([from, to]: [State; 2], cause: &Cause) -> bool {
    let is_down = matches!(to, State::Critical | State::Dead | State::Zombie);
    from.is_up() && is_down && *cause != Cause::RestartAnnounced
}

impl<K: Copy + Eq + Hash> FlapDamping<K> {
    /// Records an outage that begins at `now` with `state`, and returns whether `who` begins to flap.
    pub fn note_outage(&mut self, who: K, state: State, now: Moment) -> bool {
        let penalty = self.0.entry(who).or_insert(Penalty {
            value: 0.0,
            outages: RecentOutages { count: 0, as_zombie: 0, first: now, last: now },
            is_flapping: false,
        });
        let value = (penalty.value(now) + 1.0).min(MAX_PENALTY);
        let begins = !penalty.is_flapping && value > BEGIN;
        *penalty = Penalty {
            value,
            outages: RecentOutages {
                count: penalty.outages.count.saturating_add(1),
                as_zombie: penalty
                    .outages
                    .as_zombie
                    .saturating_add((state == State::Zombie).into()),
                first: penalty.outages.first,
                last: now,
            },
            is_flapping: penalty.is_flapping || begins,
        };
        begins
    }

    /// Returns whether `who` is flapping.
    pub fn is_flapping(&self, who: K) -> bool {
        self.0.get(&who).is_some_and(|penalty| penalty.is_flapping)
    }

    /// Returns the outages of `who`, if it is flapping.
    pub fn outages(&self, who: K) -> Option<RecentOutages> {
        let penalty = self.0.get(&who).filter(|penalty| penalty.is_flapping);
        penalty.map(|penalty| penalty.outages)
    }

    /// Forgets the outages of `who`, and returns whether there were any.
    pub fn remove(&mut self, who: K) -> bool {
        self.0.remove(&who).is_some()
    }

    /// Returns the keys that have stopped flapping by `now`, including those for which `counts` is false.
    pub fn settle(&mut self, now: Moment, counts: impl Fn(K) -> bool) -> Vec<K> {
        let mut settled = Vec::new();
        self.0.retain(|&who, penalty| {
            let value = if counts(who) { penalty.value(now) } else { 0.0 };
            if penalty.is_flapping && value <= SETTLED {
                penalty.is_flapping = false;
                settled.push(who);
            }
            value > FORGOTTEN
        });
        settled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000_000_000;

    /// Has somebody go down every so many minutes for two hours. Returns after how many outages it flaps, and how many minutes
    /// after the last one it settles.
    fn outages_every(minutes: u64) -> Option<(u64, u64)> {
        let mut damping = FlapDamping::default();
        let outages = 120 / minutes;
        let begins: Vec<_> = (1..=outages)
            .filter(|outage| {
                damping.note_outage((), State::Dead, Moment(outage * minutes * MINUTE))
            })
            .collect();
        assert!(begins.len() <= 1, "it begins once");
        let end = outages * minutes;
        let settled = (0..=60)
            .find(|after| !damping.settle(Moment((end + after) * MINUTE), |()| true).is_empty());
        assert_eq!(settled.is_some(), !begins.is_empty());
        begins.first().copied().zip(settled)
    }

    #[test]
    fn frequent_outages_are_flapping_until_quiet() {
        assert_eq!(outages_every(1), Some((3, 20)));
        assert_eq!(outages_every(6), Some((3, 16)));
        assert_eq!(outages_every(9).map(|(_, settled)| settled), Some(12));
        assert_eq!(outages_every(11), None);
        assert_eq!(outages_every(60), None);
    }

    #[test]
    fn old_outages_are_forgotten() {
        let mut damping = FlapDamping::default();
        damping.note_outage(7, State::Dead, Moment(0));
        damping.note_outage(8, State::Dead, Moment(20 * MINUTE));
        assert!(damping.settle(Moment(40 * MINUTE), |_| true).is_empty());
        assert_eq!([7, 8].map(|who| damping.remove(who)), [false, true]);
    }

    #[test]
    fn only_real_outages_count() {
        let missed = Cause::Missed(2);
        for (change, cause, counts) in [
            ([State::Up, State::Critical], &missed, true),
            ([State::Overloaded, State::Zombie], &Cause::PortClosed, true),
            ([State::Critical, State::Dead], &missed, false),
            ([State::Up, State::Overloaded], &Cause::Late(300), false),
            ([State::Up, State::Unknown], &Cause::PingsUnsent, false),
            ([State::Up, State::Critical], &Cause::RestartAnnounced, false),
        ] {
            assert_eq!(is_outage(change, cause), counts, "{change:?}: {cause}");
        }
    }
}
