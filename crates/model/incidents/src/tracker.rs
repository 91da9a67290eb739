//! The state machine that opens and ends incidents.
//!
//! All incidents have one life cycle, in [`ledger`] and [`open`]. At each step [`hosts`], [`findings`] and [`paths`] report the status
//! of their members, and draft incidents for failures that none explains. Incidents without members end last, so a host that stays
//! down has its next incident before its previous one ends. [`contract`] says when hosts must page.

mod contract;
mod findings;
mod hosts;
mod ledger;
mod monitors;
mod open;
mod paths;
mod saved;
mod thresholds;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use heartprobe_fleet::TargetId;
use heartprobe_time::Moment;

pub use self::saved::SavedIncidents;
use self::{findings::Findings, hosts::Hosts, ledger::Ledger, paths::Paths};
use crate::{
    FleetView, Headline, Incident, IncidentSettings, PagingIndex, register::RegisterState,
    text::Locale,
};

/// How much longer than the leader a follower waits before it opens an incident.
const FOLLOWER_DELAY: Duration = Duration::from_secs(2);

/// How long a monitor that was paused or could not judge listens to the others before it opens an incident.
const CATCH_UP: Duration = Duration::from_secs(3);

/// A reading of the tracker's monotonic clock, which continues across restarts.
type Clock = Duration;

/// The clock starts here, so that it can express times before the start.
const START: Clock = Duration::from_hours(48);

/// What a monitor may do at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It cannot judge, so it opens and ends no incident of hosts.
    Unable,
    /// It belongs to no cluster.
    Alone,
    /// It names new incidents for its cluster.
    Leader,
    /// It adopts the incidents of others, and opens one only if they do not.
    Follower,
}

/// The input of one step.
pub struct Step<'a> {
    /// The hosts.
    pub view: &'a dyn FleetView,
    /// The configuration.
    pub settings: &'a IncidentSettings,
    /// The time for timers.
    pub now: Moment,
    /// The time for people, ms since the Unix epoch.
    pub time: u64,
    /// What this monitor may do.
    pub role: Role,
    /// The incidents that other monitors have announced.
    pub peers: &'a [Headline],
}

impl Step<'_> {
    /// Returns the age of a time in ms since the Unix epoch, at most a day. A time in the future has none.
    fn age_of(&self, time: u64) -> Duration {
        Duration::from_millis(self.time.saturating_sub(time)).min(START / 2)
    }
}

/// The result of one step.
#[derive(Debug, Default)]
pub struct Changes {
    /// The incidents that opened.
    pub opened: Vec<Arc<Incident>>,
    /// The incidents that ended.
    pub ended: Vec<Arc<Incident>>,
}

/// Turns the failures of hosts and paths, and the findings of features, into incidents.
#[derive(Debug)]
pub struct Tracker {
    ledger: Ledger,
    hosts: Hosts,
    findings: Findings,
    paths: Paths,
    /// The last step of this run.
    last: Option<Moment>,
    /// The last step of any run, by the tracker's clock and in ms since the Unix epoch.
    last_times: Option<(Clock, u64)>,
}

impl Tracker {
    /// Continues with what the last run saved, if anything, and with the ids of its ended incidents.
    pub fn new(locale: Locale, saved: Option<SavedIncidents>, ended: VecDeque<String>) -> Self {
        let last_times = saved.as_ref().and_then(|saved| saved.clock);
        let (open, hosts) = saved.map(SavedIncidents::restore).unzip();
        Self {
            ledger: Ledger::new(locale, open.unwrap_or_default(), ended),
            hosts: hosts.map(Hosts::restore).unwrap_or_default(),
            findings: Findings::default(),
            paths: Paths::default(),
            last: None,
            last_times,
        }
    }

    /// Returns the open incidents, the oldest first. One that has not changed is the same allocation as before.
    pub fn open(&self) -> Vec<Arc<Incident>> {
        let open = self.ledger.open.iter();
        open.map(|open| open.incident.clone()).collect()
    }

    /// Returns what the next run needs.
    pub fn save(&self) -> SavedIncidents {
        let hosts = self.hosts.save(self.last_times.unwrap_or_default());
        SavedIncidents::new(&self.ledger.open, hosts, self.last_times)
    }

    /// Returns all known hosts, which are saved apart because they seldom change.
    pub fn register(&self) -> RegisterState {
        self.hosts.register(self.ledger.clock)
    }

    /// Returns whether an allowance is running out. The next run continues it from the last save.
    pub fn is_counting(&self) -> bool {
        self.hosts.is_counting(self.ledger.clock)
    }

    /// Returns a number that changes whenever the state of a host in [`Self::save`] or
    /// [`Self::paging`] may have changed.
    pub const fn revision(&self) -> u64 {
        self.hosts.revision
    }

    /// Returns for each host that is down whether it has paged.
    pub fn paging(&self) -> PagingIndex {
        let (_, time) = self.last_times.unwrap_or_default();
        self.hosts.paging(&self.ledger, time)
    }

    /// Returns what the other monitors of a cluster need to know about the hosts of outages.
    pub fn share(&mut self) -> crate::SharedOutages {
        self.hosts.share(&mut self.ledger)
    }

    /// Returns the host that has stayed unannounced for the longest time.
    pub fn longest_wait(&self) -> Option<(TargetId, Duration)> {
        self.hosts.longest_wait(self.ledger.clock)
    }

    /// Returns each open incident with all its hosts.
    #[cfg(test)]
    pub(crate) fn members(
        &self,
    ) -> impl Iterator<Item = (&Incident, Vec<probe_common::index::TargetIndex>)> {
        let open = self.ledger.open.iter();
        open.map(|open| {
            (
                &*open.incident,
                open.hosts().map(|(host, _)| host).collect(),
            )
        })
    }

    /// Returns whether a failure waits for its incident, so that the next step should come soon.
    pub fn is_waiting(&self) -> bool {
        let soon = self.ledger.clock + thresholds::MAX_GATHER;
        self.hosts.next_due().is_some_and(|due| due <= soon) || self.findings.is_waiting()
    }

    /// Returns the time until the next timer expires; `None` if nothing happens until a host changes.
    pub(crate) fn time_to_next_timer(&self) -> Option<Duration> {
        let clock = self.ledger.clock;
        let reviews = self.ledger.open.iter().filter_map(|open| open.next_review);
        let next = reviews.chain(self.hosts.next_due()).min()?;
        Some(next.saturating_sub(clock))
    }

    /// Lets virtual time pass until `now` without a step. Otherwise the next step would take the gap for a pause of the monitor.
    pub(crate) fn idle_until(&mut self, now: Moment) {
        if let Some(last) = &mut self.last {
            self.ledger.clock += Duration::from_nanos(now.since(std::mem::replace(last, now)));
        }
    }

    /// Advances to the next moment.
    pub fn step(&mut self, step: &Step<'_>) -> Changes {
        let ledger = &mut self.ledger;
        match (self.last.replace(step.now), self.last_times) {
            (Some(last), _) => advance(ledger, Duration::from_nanos(step.now.since(last))),
            (None, Some((clock, time))) => {
                self.hosts.pause(step.age_of(time));
                ledger.resume(clock + step.age_of(time), step);
            }
            (None, None) => ledger.resume(START, step),
        }
        self.last_times = Some((ledger.clock, step.time));
        // Older releases keep the earlier twin. If monitors chose differently, both twins would end.
        ledger.yields = step.role == Role::Follower && !step.view.has_older_peer();
        if step.role == Role::Unable {
            (ledger.interrupted, ledger.watching) = (ledger.clock, ledger.clock);
            // The next step must review the incident that may open now.
            self.findings.is_idle = false;
            return findings::open_unwatched(step, ledger);
        }
        ledger.delay = match step.role {
            Role::Alone => Some(Duration::ZERO),
            _ if is_catching_up(ledger) => None,
            Role::Leader => Some(Duration::ZERO),
            Role::Follower | Role::Unable => Some(FOLLOWER_DELAY),
        };

        let moved = self.hosts.follow_fleet(step, ledger);
        let orphans = ledger.hear_peers(step);
        self.hosts.review(step, ledger, moved, &orphans);
        let covered = self.paths.explain(step, ledger, &self.hosts);
        self.hosts.assign(step, ledger, &covered);
        self.findings.step(step, ledger);
        self.paths.step(step, ledger, &self.hosts);
        ledger.publish(step.time)
    }
}

fn advance(ledger: &mut Ledger, elapsed: Duration) {
    // A pause would use up a follower's delay before it has heard the leader. Slow steps must not extend the catch-up for ever.
    let was_paused = elapsed > FOLLOWER_DELAY && !is_catching_up(ledger);
    ledger.clock += elapsed;
    if elapsed > thresholds::MAX_VERDICT_WAIT {
        ledger.watching = ledger.clock;
    }
    if was_paused {
        ledger.interrupted = ledger.clock;
    }
}

/// Returns whether other monitors may have incidents that this one has not heard of yet.
fn is_catching_up(ledger: &Ledger) -> bool {
    ledger.clock < ledger.interrupted + CATCH_UP
}
