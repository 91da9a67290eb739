//! The changes of the fleet that wait to be published as events.
//!
//! Discovery can change the fleet every second. After a burst, its changes are therefore summed up,
//! so that they cannot push the outages out of the history.

use std::{
    mem,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use heartprobe_fleet::ChangeCounts;
use heartprobe_time::Moment;

/// The `target` of the event of a reload.
pub const RELOAD: &str = "reload";

/// The `target` of the event of discovery.
pub const DISCOVERY: &str = "discovery";

/// Discovery gets this many events at once, and then one in each `INTERVAL`.
const BURST: u32 = 10;
const INTERVAL: Duration = Duration::from_mins(10);

/// The board on which the daemon leaves changes for the publisher.
#[derive(Debug, Default)]
pub struct FleetChanges(Mutex<Waiting>);

#[derive(Debug, Default)]
struct Waiting {
    reloads: Vec<ChangeCounts>,
    discovered: ChangeCounts,
    /// When discovery has its whole burst again.
    refilled: Moment,
}

impl FleetChanges {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds the result of a reload.
    pub fn add_reload(&self, counts: ChangeCounts) {
        if !counts.is_empty() {
            self.waiting().reloads.push(counts);
        }
    }

    /// Adds a change by discovery.
    pub fn add_discovered(&self, counts: ChangeCounts) {
        self.waiting().discovered += counts;
    }

    /// Takes the changes that are due, each with its source.
    pub fn take(&self, now: Moment) -> Vec<(&'static str, ChangeCounts)> {
        let mut waiting = self.waiting();
        let mut due: Vec<_> = waiting.reloads.drain(..).map(|counts| (RELOAD, counts)).collect();
        if !waiting.discovered.is_empty() && waiting.refilled <= now + INTERVAL * (BURST - 1) {
            waiting.refilled = waiting.refilled.max(now) + INTERVAL;
            due.push((DISCOVERY, mem::take(&mut waiting.discovered)));
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{Fleet, Target};

    use super::*;

    #[test]
    fn busy_discovery_is_summed_up_and_delays_no_reload() {
        let fleet = Fleet::of_group("web", vec![Some(Target::default())]);
        let one = ChangeCounts::between(&Fleet::default(), &fleet);
        let changes = FleetChanges::default();
        let at = |second| Moment(0) + Duration::from_secs(second);
        let mut texts = Vec::new();
        for second in 0..=3_600 {
            changes.add_discovered(one);
            texts.extend(changes.take(at(second)).iter().map(|(_, counts)| counts.to_string()));
        }
        let expected =
            [vec!["1 target added"; 10], vec!["591 targets added"], vec!["600 targets added"; 5]];
        assert_eq!(texts, expected.concat());

        changes.add_discovered(one);
        changes.add_reload(one);
        changes.add_reload(ChangeCounts::default());
        assert_eq!(changes.take(at(3_601)), [(RELOAD, one)]);
        assert_eq!(changes.take(at(4_200)), [(DISCOVERY, one)]);
    }
}
