//! Maintenance: people work on these targets. They are judged and shown as always, but nobody is alerted, and actions wait.
//! Operators can also hold the actions for all targets.
//!
//! `maintenance end` closes all overlapping occurrences of a window. It says when a recurring
//! window reopens, and whether other windows still cover the hosts. If you give it a host name, it
//! ends a window with a wider selector only if that window covers no other host.

mod clock_steps;
mod hosts;
mod list;
mod planned;
mod silences;
mod window;

use std::{
    collections::{HashMap, HashSet, VecDeque},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, Weak},
    time::{Duration, SystemTime},
};

use heartprobe_fleet::{Fleet, TargetSearch, TargetSet};
use heartprobe_storage::{Saver, disk::DISK_TIMEOUT};
use heartprobe_time::unix_millis;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

pub use self::{
    hosts::{Hosts, HostsError, SelectorDoubt},
    list::HostList,
    planned::PlannedWork,
    window::{LAST_SECOND, MaintenanceWindow, Plan, Repeat, with_author},
};

/// The maximum number of windows.
pub const MOST_WINDOWS: usize = 1_000;

/// All windows that are not over. One that was ended early is kept until then, so that no other monitor brings it back.
pub type MaintenanceWindows = Arc<[Arc<MaintenanceWindow>]>;

/// The targets in maintenance, each with the window that ends last.
pub type TargetsInMaintenance = HashMap<TargetIndex, Arc<MaintenanceWindow>>;

/// Returns the window that covers a whole host. One for a known dead service excuses nothing else.
pub fn window_of_host(
    targets: &TargetsInMaintenance,
    host: TargetIndex,
) -> Option<&Arc<MaintenanceWindow>> {
    targets.get(&host).filter(|window| window.service().is_none())
}

/// An operator's latest decision to hold or resume all actions. The later of two decisions wins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Hold {
    /// When, ms since the Unix epoch; 0: nobody has decided anything.
    pub at: u64,
    /// Whether actions are held.
    pub is_held: bool,
}

impl Hold {
    /// Returns a new decision that overrides this one, even if this one came from a clock that is ahead.
    pub fn followed_by(self, is_held: bool) -> Self {
        let now = unix_millis(SystemTime::now());
        let at = now.max(self.at.saturating_add(1));
        Self { at, is_held }
    }
}

/// The maintenance windows and the hold, as set on this monitor or on another one of its cluster.
#[derive(Debug, Default)]
pub struct Maintenance {
    hold: Mutex<Hold>,
    windows: watch::Sender<MaintenanceWindows>,
    saver: OnceLock<Weak<Saver>>,
    /// Caches the matching targets of two fleets, because readers in a sharded cluster ask for both the whole fleet and the
    /// shard.
    found: Mutex<VecDeque<FoundTargets>>,
    calendar: Mutex<Calendar>,
    /// The keys of the hosts on which more has failed than their known dead services.
    worsened: Mutex<Vec<u64>>,
    /// By how much the wall clock is ahead of the boot time, ms. A step of the wall clock changes it.
    clock_offset: Mutex<Option<i64>>,
}

/// Caches the active windows until one begins or ends.
#[derive(Debug, Default)]
struct Calendar {
    configured: MaintenanceWindows,
    current: MaintenanceWindows,
    /// The added windows and the time for which `current` is right.
    valid: Option<(MaintenanceWindows, Range<SystemTime>)>,
}

/// The targets in maintenance, with the fleet and the windows from which they were computed.
#[derive(Debug)]
struct FoundTargets {
    fleet: Arc<Fleet>,
    windows: MaintenanceWindows,
    targets: Arc<TargetsInMaintenance>,
}

impl Maintenance {
    /// Returns what was decided about all actions.
    pub fn hold(&self) -> Hold {
        *self.hold.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Holds all actions, or lets them go on, whatever was decided before. Returns the decision.
    pub fn decide(&self, is_held: bool) -> Hold {
        let mut known = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        *known = known.followed_by(is_held);
        *known
    }

    /// Applies a decision about all actions, unless a later one is known.
    pub fn set_hold(&self, hold: Hold) {
        let mut known = self.hold.lock().unwrap_or_else(PoisonError::into_inner);
        *known = hold.max(*known);
    }

    /// Adds a window, or applies its early end or its shortened host list. Returns `false` if nothing changed or [`MOST_WINDOWS`]
    /// is reached.
    pub fn add(&self, window: MaintenanceWindow) -> bool {
        self.add_all(vec![window])
    }

    /// Adds several windows like [`Self::add`]: all of them, or none.
    pub fn add_all(&self, new: Vec<MaintenanceWindow>) -> bool {
        let now = self.now();
        self.windows.send_if_modified(|windows| {
            let kept = windows.iter().filter(|window| now < window.until);
            let mut kept: Vec<_> = kept.cloned().collect();
            let is_taken = new.into_iter().all(|window| merge(&mut kept, window, now));
            if is_taken {
                *windows = kept.into();
            }
            is_taken
        })
    }

    /// Removes recovered targets from `until_up` windows. `up` maps the id of a window to the keys of those targets.
    pub fn release(&self, up: &HashMap<&str, HashSet<u64>>) {
        let now = self.now();
        self.windows.send_if_modified(|windows| {
            let mut has_changed = false;
            let shortened = windows.iter().map(|window| {
                let up = up.get(&*window.id).filter(|_| window.is_until_up());
                let shorter = up.and_then(|up| window.keeping(|key| !up.contains(&key), now));
                has_changed |= shorter.is_some();
                shorter.unwrap_or_else(|| window.clone())
            });
            let shortened = shortened.collect();
            if has_changed {
                *windows = shortened;
            }
            has_changed
        });
    }

    /// Sets the hosts that windows for single services do not cover at present, by ascending keys.
    pub fn set_worsened(&self, keys: Vec<u64>) {
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        let mut worsened = self.worsened.lock().unwrap_or_else(PoisonError::into_inner);
        if *worsened != keys {
            *worsened = keys;
            found.clear();
        }
    }

    /// Returns all added windows and silences, including ended ones, for saving and for other
    /// monitors.
    pub fn windows(&self) -> MaintenanceWindows {
        self.now();
        self.windows.borrow().clone()
    }

    /// Subscribes to changes of the windows.
    pub fn follow(&self) -> watch::Receiver<MaintenanceWindows> {
        self.windows.subscribe()
    }

    /// Sets who saves the windows.
    pub fn set_saver(&self, saver: &Arc<Saver>) {
        self.saver.get_or_init(|| Arc::downgrade(saver));
    }

    fn saver(&self) -> Option<Arc<Saver>> {
        self.saver.get()?.upgrade()
    }

    /// Returns whether the disk has yet to return the windows of the last run.
    pub fn is_unread(&self) -> bool {
        self.saver().is_some_and(|saver| saver.is_unread())
    }

    /// Waits until the current windows would survive a power cut, and returns why not if that fails.
    pub async fn save_error(&self) -> Option<String> {
        self.saver()?.confirm(DISK_TIMEOUT).await
    }

    /// Sets the windows of the configuration. They are neither saved nor sent to other monitors.
    pub fn configure(&self, windows: MaintenanceWindows) {
        let mut calendar = self.calendar();
        calendar.configured = windows;
        calendar.valid = None;
    }

    /// Returns whether the configuration has a window with this id.
    pub fn is_configured(&self, id: &str) -> bool {
        self.calendar().configured.iter().any(|window| window.id == id)
    }

    fn calendar(&self) -> MutexGuard<'_, Calendar> {
        self.calendar.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the occurrence of each window that holds at `now`, or else the next one, in the order of their beginning.
    pub fn upcoming(&self, now: SystemTime) -> Vec<MaintenanceWindow> {
        let configured = self.calendar().configured.clone();
        upcoming(&self.windows(), &configured, now)
    }

    /// Returns the windows that hold now. It is the same allocation until they change.
    pub fn current(&self) -> MaintenanceWindows {
        self.current_at(self.now())
    }

    fn current_at(&self, now: SystemTime) -> MaintenanceWindows {
        let mut calendar = self.calendar();
        let windows = self.windows.borrow().clone();
        if !calendar
            .valid
            .as_ref()
            .is_some_and(|(known, time)| Arc::ptr_eq(known, &windows) && time.contains(&now))
        {
            let upcoming = upcoming(&windows, &calendar.configured, now);
            let changes = upcoming
                .iter()
                .map(|window| if window.has_begun(now) { window.until } else { window.since });
            calendar.valid =
                Some((windows, now..changes.min().unwrap_or(now + Duration::from_hours(24))));
            let current: MaintenanceWindows =
                upcoming.into_iter().filter(|window| window.has_begun(now)).map(Arc::new).collect();
            if current != calendar.current {
                calendar.current = current;
            }
        }
        calendar.current.clone()
    }

    /// Returns the targets of a fleet that are in maintenance now.
    pub fn targets(&self, fleet: &Arc<Fleet>) -> Arc<TargetsInMaintenance> {
        let windows = self.current();
        let mut found = self.found.lock().unwrap_or_else(PoisonError::into_inner);
        if windows.is_empty() {
            // Clearing the cache also frees the old fleets.
            found.clear();
            return Arc::default();
        }
        let is_same = |known: &&FoundTargets| {
            Arc::ptr_eq(&known.fleet, fleet) && Arc::ptr_eq(&known.windows, &windows)
        };
        if let Some(known) = found.iter().find(is_same) {
            return known.targets.clone();
        }
        let mut longest_first: Vec<_> = windows.iter().collect();
        longest_first.sort_by_key(|window| {
            std::cmp::Reverse((window.service().is_none(), window.is_until_up(), window.until))
        });
        let mut search = TargetSearch::new(fleet);
        let mut taken = TargetSet::default();
        let mut targets = HashMap::new();
        let worsened =
            search.with_keys(&self.worsened.lock().unwrap_or_else(PoisonError::into_inner));
        for window in longest_first {
            if window.service().is_some() {
                taken.merge(&worsened);
            }
            let new = window.targets(&mut search).difference(&taken);
            targets.extend(new.iter().map(|target| (TargetIndex(target), window.clone())));
            taken.merge(&new);
        }
        for error in search.errors() {
            tracing::warn!("a maintenance window covers no host: {error}");
        }
        let targets = Arc::new(targets);
        found.truncate(1);
        found.push_front(FoundTargets {
            targets: Arc::clone(&targets),
            fleet: fleet.clone(),
            windows,
        });
        targets
    }
}

/// Adds a window to `kept`, or updates the one with the same id. Returns `false` if nothing changed or [`MOST_WINDOWS`] is
/// reached.
fn merge(
    kept: &mut Vec<Arc<MaintenanceWindow>>,
    window: MaintenanceWindow,
    now: SystemTime,
) -> bool {
    match kept.iter_mut().find(|known| known.id == window.id) {
        Some(known) if known.ended => return false,
        Some(known) if window.ended => *known = Arc::new(window),
        Some(known) => {
            let were_silent = window.list.as_ref().is_some_and(|list| list.were_silent);
            let shorter = window.list.and_then(|list| known.keeping(|key| list.contains(key), now));
            // The first copy may have come through a monitor that drops newer fields.
            let gains_author = known.author.is_none() && window.author.is_some();
            if shorter.is_none() && !gains_author {
                return false;
            }
            if let Some(shorter) = shorter {
                *known = shorter;
            }
            if gains_author {
                let known = Arc::make_mut(known);
                known.author = window.author;
                if let Some(list) = &mut known.list {
                    list.were_silent = were_silent;
                }
            }
        }
        None if now < window.until => {
            if kept.len() >= MOST_WINDOWS {
                // Only an active window may evict the oldest ended one. Otherwise monitors would exchange ended windows for ever.
                let ended = kept.iter().position(|known| known.ended);
                let Some(ended) = ended.filter(|_| !window.ended) else {
                    return false;
                };
                kept.remove(ended);
            }
            kept.push(Arc::new(window));
        }
        None => return false,
    }
    true
}

fn upcoming(
    added: &MaintenanceWindows,
    configured: &MaintenanceWindows,
    now: SystemTime,
) -> Vec<MaintenanceWindow> {
    let mut ends = HashMap::<_, Vec<_>>::new();
    for ended in added.iter().filter(|window| window.ended) {
        let times = ends.entry(ended.series()).or_default();
        times.extend(ended.time_in_id());
    }
    // An ended entry `ID@TIME` ends every occurrence that holds at that time.
    let next = |window: &Arc<MaintenanceWindow>| {
        let ends = ends.get(&*window.id).filter(|_| window.repeat().is_some());
        let mut one = window.occurrence(now)?;
        while let Some(&end) =
            ends.into_iter().flatten().find(|end| (one.since..one.until).contains(end))
        {
            one = window.occurrence_after(end, now)?;
        }
        Some(one)
    };
    let all = added.iter().chain(&**configured);
    let all = all.filter(|window| !window.ended && window.silenced_incident().is_none());
    let mut all: Vec<_> = all.filter_map(next).collect();
    all.sort_by_key(|window| window.since);
    all
}

#[cfg(test)]
mod tests;
