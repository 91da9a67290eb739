//! Runs outages through the tracker in virtual time, to see what would have paged.

mod fleet;

use std::{collections::VecDeque, ops::Range, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

use self::fleet::VirtualFleet;
use crate::{Changes, Incident, IncidentKind, IncidentSettings, Role, Step, Tracker, text::Locale};

/// The time between two steps while hosts wait for their incident or verdicts change, as in a monitor.
const BUSY_STEP: Duration = Duration::from_millis(250);

/// A time in which a host was out of service. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outage {
    /// The host.
    pub host: TargetIndex,
    /// `down`, `zombie` or `service`.
    pub kind: IncidentKind,
    /// The dead service, for the kind `service`.
    pub service: Option<Arc<str>>,
    /// When it began.
    pub start: u64,
    /// When it ended; `None`: never.
    pub end: Option<u64>,
    /// Whether these are the times of verdicts. Otherwise a monitor has yet to notice the outage and its end.
    pub is_judged: bool,
}

/// A monitor in virtual time.
#[derive(Debug)]
pub struct Replay {
    fleet: VirtualFleet,
    settings: IncidentSettings,
    tracker: Tracker,
    /// When it started.
    start: u64,
    /// When it last made a step.
    last: Option<u64>,
}

impl Replay {
    /// Starts a monitor at `start`. Hosts that are down at that moment have never answered it.
    pub fn new(fleet: &Arc<Fleet>, settings: IncidentSettings, locale: Locale, start: u64) -> Self {
        Self {
            fleet: VirtualFleet::new(fleet, start),
            settings,
            tracker: Tracker::new(locale, None, VecDeque::new()),
            start,
            last: None,
        }
    }

    /// Lets the monitor start with a history, to which only these hosts are new.
    pub fn set_new_hosts(&mut self, hosts: Vec<TargetIndex>) {
        self.fleet.new_hosts = Some(hosts);
    }

    /// Adds an outage that has not begun yet, or begins now.
    pub fn add(&mut self, outage: &Outage) {
        self.fleet.add(outage);
    }

    /// Puts hosts into maintenance for a time that has not begun yet. `u64::MAX` means forever.
    pub fn add_maintenance(&mut self, hosts: Arc<[TargetIndex]>, time: Range<u64>) {
        self.fleet.add_maintenance(hosts, time);
    }

    /// Continues with another fleet, in which the remaining hosts have kept their numbers.
    pub fn set_fleet(&mut self, fleet: &Arc<Fleet>) {
        self.fleet.set_fleet(fleet);
    }

    /// Returns the open incidents, the oldest first.
    pub fn open(&self) -> Vec<Arc<Incident>> {
        self.tracker.open()
    }

    /// Returns the host that has stayed unannounced for longest so far, and for how long.
    pub fn longest_wait(&self) -> Option<(TargetId, Duration)> {
        self.tracker.longest_wait()
    }

    /// Advances to the next step at which incidents open or end, and returns its time; `None` if there is none until `limit`.
    pub fn next_changes(&mut self, limit: u64) -> Option<(u64, Changes)> {
        while let Some(time) = self.next_step().filter(|&time| time <= limit) {
            let changes = self.step(time);
            if !changes.opened.is_empty() || !changes.ended.is_empty() {
                return Some((time, changes));
            }
        }
        self.fleet.wait_until(limit);
        None
    }

    fn next_step(&self) -> Option<u64> {
        let Some(last) = self.last else {
            return Some(self.start);
        };
        let timer = self.tracker.time_to_next_timer();
        let timer = timer.map(|wait| last + wait.as_millis() as u64);
        let next = timer.into_iter().chain(self.fleet.next_change()).min()?;
        Some(next.max(last + BUSY_STEP.as_millis() as u64))
    }

    fn step(&mut self, time: u64) -> Changes {
        let now = Moment((time - self.start).saturating_mul(1_000_000));
        self.last = Some(time);
        self.fleet.advance(time);
        self.tracker.idle_until(now);
        self.tracker.step(&Step {
            view: &self.fleet,
            settings: &self.settings,
            now,
            time,
            role: Role::Alone,
            peers: &[],
        })
    }
}
