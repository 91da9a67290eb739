//! Recognises groups whose hosts restart one after another, and learns how long a restart takes there.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Class, Fleet};
use probe_common::index::TargetIndex;

use super::{SIMULTANEOUS, detection_time, troubles::Trouble};
use crate::tracker::Clock;

/// An outage of at most this length is short. Restarts are routine for as long after the last short outage of their group.
const SHORT: Duration = Duration::from_mins(10);

/// The minimum number of hosts with a short outage that makes a rolling restart.
const LEAST_HOSTS: usize = 3;

/// A single batch that is larger was an outage, not the start of a rolling restart.
const LARGEST_FIRST_BATCH: usize = 10;

/// How many batches are remembered.
const BATCHES: usize = 9;

/// A rolling restart with a full history of batches stays routine during a pause of `SHORT_PAUSE`. After a pause of up to
/// `LONG_PAUSE`, one short outage resumes it.
const SHORT_PAUSE: Duration = Duration::from_mins(20);
const LONG_PAUSE: Duration = Duration::from_hours(12);

/// The minimum time before a restart is overdue. The second constant applies until a restart has been observed, for example after the
/// monitor has restarted.
const LEAST_PATIENCE: Duration = Duration::from_mins(1);
const DEFAULT_PATIENCE: Duration = Duration::from_mins(5);

/// Hosts that went down together and came back.
#[derive(Clone, Copy, Debug)]
struct Batch {
    start: Clock,
    hosts: usize,
    longest: Duration,
}

/// The short outages of one group.
#[derive(Debug, Default)]
pub(super) struct Routine {
    /// When each host last had a short outage. A host that keeps failing is flapping, and counts once.
    recent: HashMap<TargetIndex, Clock>,
    count: usize,
    batches: VecDeque<Batch>,
    last: Clock,
}

impl Routine {
    pub fn is_established(&self) -> bool {
        self.count >= LEAST_HOSTS && (self.batches.len() > 1 || self.count <= LARGEST_FIRST_BATCH)
    }

    /// Returns whether it is more than a coincidence, so that it may pause and go on.
    fn is_campaign(&self) -> bool {
        self.batches.len() == BATCHES
    }

    /// Returns how many hosts usually restart at once: the upper quartile, since two rolling restarts can overlap.
    pub fn batch_size(&self) -> usize {
        let mut sizes: Vec<_> = self.batches.iter().map(|batch| batch.hosts).collect();
        sizes.sort_unstable();
        sizes
            .get(sizes.len().saturating_sub(1) * 3 / 4)
            .copied()
            .unwrap_or(0)
    }
}

#[derive(Debug, Default)]
pub(super) struct Routines(HashMap<Arc<str>, Routine>);

impl Routines {
    /// Notes that a host's trouble is over at `clock`.
    pub fn note(&mut self, fleet: &Fleet, host: TargetIndex, trouble: &Trouble, clock: Clock) {
        let (Some(start), Some(target)) = (trouble.out_since, fleet.target(host)) else {
            return;
        };
        let length = clock.saturating_sub(start);
        if length > SHORT || trouble.is_explained || trouble.grace.is_some() {
            return;
        }
        self.0.retain(|_, own| {
            clock <= own.last + if own.is_campaign() { LONG_PAUSE } else { SHORT }
        });
        let routine = self
            .0
            .entry(fleet.group_of(target).name.clone())
            .or_default();
        if routine
            .recent
            .insert(host, clock)
            .is_some_and(|last| clock <= last + SHORT)
        {
            return;
        }
        (routine.last, routine.count) = (clock, routine.count + 1);
        let window = fleet.class_of(target).interval * SIMULTANEOUS;
        let mut batches = routine.batches.iter_mut();
        if let Some(batch) = batches.find(|batch| batch.start.abs_diff(start) <= window) {
            (batch.hosts, batch.longest) = (batch.hosts + 1, batch.longest.max(length));
        } else {
            routine.recent.retain(|_, last| clock <= *last + SHORT);
            routine.batches.truncate(BATCHES - 1);
            routine.batches.push_front(Batch {
                start,
                hosts: 1,
                longest: length,
            });
        }
    }

    /// Returns the recent short outages of a group.
    pub fn of(&self, group: &str, clock: Clock) -> Option<&Routine> {
        self.0.get(group).filter(|own| {
            clock
                <= own.last
                    + if own.is_campaign() {
                        SHORT_PAUSE
                    } else {
                        SHORT
                    }
        })
    }

    /// Returns the time after its verdict at which a host has been down twice as long as the others of its group.
    pub fn patience(&self, group: &str, class: &Class) -> Duration {
        let batches = self
            .0
            .get(group)
            .into_iter()
            .flat_map(|routine| &routine.batches);
        let mut lengths: Vec<_> = batches.map(|batch| batch.longest).collect();
        lengths.sort_unstable();
        // Use one of the slower restarts, but not a single outlier.
        lengths
            .get(lengths.len().saturating_sub(1 + lengths.len() / 5))
            .map_or(DEFAULT_PATIENCE, |&usual| {
                (2 * usual + detection_time(class)).max(LEAST_PATIENCE)
            })
    }
}
