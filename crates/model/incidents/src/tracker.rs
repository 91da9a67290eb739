//! The state machine that opens and ends incidents. `docs/reference/incidents.md` has its rules.
//!
//! [`Stages::step`] in `stages.rs` is one step from top to bottom. Each stage is a folder:
//!
//! | Stage | Question |
//! | --- | --- |
//! | 1. [`inventory`] | Which host is this, and what does it inherit? |
//! | 2. [`clocks`] | What is wrong with it, for how long, and is that excused? |
//! | 3. [`due`] | Who must be announced now, and by which rule? |
//! | 4. [`grouping`] | Which open incident covers them, or which scope do they share? |
//! | 5. [`life_cycle`] | What opens, continues and ends? |
//!
//! **A deadline is set** by `Deadlines::deadline` and `shared_deadline` in `due/deadlines.rs`, and
//! that of a whole group by `Groups::deadline` in `due/groups.rs`. A host first waits for its
//! allowance from `clocks/host.rs`, and for the other verdicts: `end_of` in `due/gathering.rs`.
//!
//! **A scope is chosen** by `find` in `grouping/scopes.rs`, or by `of_domains` there if a whole
//! failure domain is due. Lone hosts and backoffs get theirs in `grouping/outages.rs`, and groups
//! in `grouping/whole_groups.rs`. `grouping/placement.rs` replaces the scope beyond `max_open`.
//!
//! **A cover ends** in `Row::advance` in `values/row.rs`, which has all transitions of a fault that
//! an incident has counted.
//!
//! **An alert ends** in `Ledger::publish` in `life_cycle/ledger.rs`, once it has no row.
//! `life_cycle/table.rs` drops the rows that have worked for long enough, and
//! `life_cycle/members.rs` those that move to another incident. `Ledger::hear_peers` ends the alerts
//! that another monitor has ended.
//!
//! A stage changes only its own state, and imports no later stage. What a later stage knows, such
//! as the open incidents, comes back as an argument made of [`values`].

mod clocks;
mod compat;
mod due;
mod grouping;
mod inventory;
mod life_cycle;
mod saved;
mod stages;
mod thresholds;
mod values;

use std::{collections::VecDeque, sync::Arc, time::Duration};

use heartprobe_fleet::TargetId;
use heartprobe_time::Moment;

use self::{
    clocks::known::KnownHosts,
    due::paging,
    life_cycle::{ledger::Ledger, sharing},
    saved::hosts::SavedHosts,
    stages::Stages,
    values::{Clock, START},
};
pub use self::{
    saved::SavedIncidents,
    values::{Changes, Role, Step},
};
use crate::{Incident, PagingIndex, register::RegisterState, text::Locale};

/// Turns the failures of hosts and paths, and the findings of features, into incidents.
#[derive(Debug)]
pub struct Tracker {
    stages: Stages,
    /// The last step of this run.
    last: Option<Moment>,
    /// The last step of any run, by the tracker's clock and in ms since the Unix epoch.
    last_times: Option<(Clock, u64)>,
}

impl Tracker {
    /// Continues with what the last run saved, if anything, and with the ids of its ended
    /// incidents.
    pub fn new(locale: Locale, saved: Option<SavedIncidents>, ended: VecDeque<String>) -> Self {
        let last_times = saved.as_ref().and_then(|saved| saved.clock);
        let (open, hosts) = saved.map(SavedIncidents::restore).unzip();
        let ledger = Ledger::new(locale, open.unwrap_or_default(), ended);
        let (inventory, due) = hosts.map_or_default(SavedHosts::restore);
        Self { stages: Stages::new(inventory, due, ledger), last: None, last_times }
    }

    /// Returns the incidents of the last run as ended, if they are read too late to continue. The
    /// outages that last have new ones by then.
    pub fn end_late(&self, saved: SavedIncidents, step: &Step<'_>) -> Vec<Arc<Incident>> {
        self.stages.ledger.end_untracked(saved.restore().0, step)
    }

    /// Returns the open incidents, the oldest first. One that has not changed is the same
    /// allocation as before.
    pub fn open(&self) -> Vec<Arc<Incident>> {
        let open = self.stages.ledger.open.iter();
        open.map(|open| open.incident.clone()).collect()
    }

    /// Returns what the next run needs.
    pub fn save(&self) -> SavedIncidents {
        let now = self.last_times.unwrap_or_default();
        let hosts = SavedHosts::new(self.stages.known(), &self.stages.due, now);
        SavedIncidents::new(&self.stages.ledger.open, hosts, self.last_times)
    }

    /// Returns all known hosts, which are saved apart because they seldom change.
    pub fn register(&self) -> RegisterState {
        RegisterState {
            fleet: self.stages.inventory.fleet.clone(),
            unlisted: self.stages.inventory.register.clone(),
            clock: self.stages.ledger.clock,
        }
    }

    /// Returns whether an allowance is running out. The next run continues it from the last save.
    pub fn is_counting(&self) -> bool {
        let Stages { due, ledger, .. } = &self.stages;
        due.is_counting(self.stages.known(), ledger.clock)
    }

    /// Returns a number that changes whenever the state of a host in [`Self::save`] or
    /// [`Self::paging`] may have changed.
    pub const fn revision(&self) -> u64 {
        self.stages.due.revision
    }

    /// Returns for each host that is down whether it has paged.
    pub fn paging(&self) -> PagingIndex {
        let (_, time) = self.last_times.unwrap_or_default();
        let Stages { due, ledger, .. } = &self.stages;
        paging::index(self.stages.known(), due, &ledger.open, ledger.clock, time)
    }

    /// Returns what the other monitors of a cluster need to know about the hosts of outages.
    pub fn share(&mut self) -> crate::SharedOutages {
        let known = KnownHosts::new(&self.stages.inventory, &self.stages.clocks);
        sharing::share(known, &mut self.stages.ledger)
    }

    /// Returns the host that has stayed unannounced for the longest time.
    pub fn longest_wait(&self) -> Option<(TargetId, Duration)> {
        let Stages { due, ledger, .. } = &self.stages;
        let (time, host) = due.waiting.longest(self.stages.known().fleet, ledger.clock)?;
        Some((host, time))
    }

    /// Returns each open incident with the hosts that it covers.
    #[cfg(test)]
    pub(crate) fn members(
        &self,
    ) -> impl Iterator<Item = (&Incident, Vec<probe_common::index::TargetIndex>)> {
        let open = self.stages.ledger.open.iter();
        open.map(|open| {
            let clocks = &self.stages.clocks;
            let rows = open.rows.iter().filter_map(|(id, row)| Some((id.host()?, id, row)));
            let rows = rows.filter(|&(host, id, row)| {
                !row.state.is_released()
                    || life_cycle::cover::explains(open.headline(), clocks, host, id, row)
            });
            (&*open.incident, rows.map(|(host, ..)| host).collect())
        })
    }

    /// Returns whether a failure waits for its incident, so that the next step should come soon.
    pub fn is_waiting(&self) -> bool {
        let soon = self.stages.ledger.clock + thresholds::MAX_GATHER;
        self.next_due().is_some_and(|due| due <= soon) || self.stages.findings.is_waiting()
    }

    fn next_due(&self) -> Option<Clock> {
        let Stages { due, inventory, .. } = &self.stages;
        due.wake.into_iter().chain(inventory.recount).min()
    }

    /// Returns the time until the next timer expires; `None` if nothing happens until a host
    /// changes.
    pub(crate) fn time_to_next_timer(&self) -> Option<Duration> {
        let clock = self.stages.ledger.clock;
        let reviews = self.stages.ledger.open.iter().filter_map(|open| open.next_review);
        let next = reviews.chain(self.next_due()).min()?;
        Some(next.saturating_sub(clock))
    }

    /// Lets virtual time pass until `now` without a step. Otherwise the next step would take the
    /// gap for a pause of the monitor.
    pub(crate) fn idle_until(&mut self, now: Moment) {
        if let Some(last) = &mut self.last {
            self.stages.ledger.clock +=
                Duration::from_nanos(now.since(std::mem::replace(last, now)));
        }
    }

    /// Advances to the next moment.
    pub fn step(&mut self, step: &Step<'_>) -> Changes {
        let ledger = &mut self.stages.ledger;
        match (self.last.replace(step.now), self.last_times) {
            (Some(last), _) => ledger.advance(Duration::from_nanos(step.now.since(last))),
            (None, Some((clock, time))) => {
                self.stages.inventory.pause(step.age_of(time));
                self.stages.due.groups.pause(step.age_of(time));
                ledger.resume(clock + step.age_of(time), step);
            }
            (None, None) => ledger.resume(START, step),
        }
        self.last_times = Some((ledger.clock, step.time));
        self.stages.step(step)
    }
}
