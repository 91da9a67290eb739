//! The state machine that opens and ends incidents.
//!
//! Each step refreshes the members of the open incidents, collects the hosts that none of them explains into waves, assigns
//! these, and ends the incidents that have no members left. So a host that stays down has its next incident before its last one ends.

mod assign;
mod jobs;
mod open;
mod paths;
mod wave;

use std::{
    collections::{BTreeSet, VecDeque},
    sync::Arc,
};

use heartprobe_core::{fleet::Fleet, time::Moment};
use probe_common::index::TargetIndex;

pub use self::open::SavedIncident;
use self::{
    assign::Assignment,
    jobs::JobIncidents,
    open::OpenIncident,
    paths::{PathIncidents, Surroundings},
    wave::Waiting,
};
use crate::{FleetView, Headline, Incident, IncidentSettings, text::Locale};

/// A longer time between two steps is a pause of the monitor, and counts only this much, ms.
const LONGEST_STEP: u64 = 5_000;

/// How much longer than the leader a follower waits before it opens an incident, ms.
const FOLLOWER_DELAY: u64 = 2_000;

/// How long a monitor that was paused or could not judge listens to the others before it opens an incident, ms.
const CATCH_UP: u64 = 3_000;

/// Of two incidents for one outage that opened within this time, the first stays, ms. Otherwise the older one is left over from
/// an earlier outage.
const RACE: u64 = 30_000;

/// How many ended incidents are recognised if another monitor still has them open.
const REMEMBERED: usize = 1_000;

/// What a monitor may do at a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It cannot judge, so it opens and ends nothing, and its timers stand still.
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

/// The result of one step.
#[derive(Debug, Default)]
pub struct Changes {
    /// The incidents that opened.
    pub opened: Vec<Arc<Incident>>,
    /// The incidents that ended.
    pub ended: Vec<Arc<Incident>>,
}

/// Turns the conditions of hosts into incidents.
#[derive(Debug)]
pub struct Tracker {
    locale: Locale,
    fleet: Arc<Fleet>,
    /// The oldest first.
    open: Vec<OpenIncident>,
    jobs: JobIncidents,
    paths: PathIncidents,
    ended: VecDeque<String>,
    waiting: Waiting,
    /// For how long the monitor has been able to judge, ms.
    clock: u64,
    /// The last step, if the monitor could judge then.
    last: Option<Moment>,
    /// The clock when it last could not, or was paused.
    interrupted: u64,
}

impl Tracker {
    /// Continues with the open incidents and the ids of the ended ones from the last run.
    pub fn new(locale: Locale, open: Vec<SavedIncident>, ended: VecDeque<String>) -> Self {
        let open = open.into_iter().map(OpenIncident::restore);
        Self {
            locale,
            fleet: Arc::default(),
            open: open
                .filter(|open| !ended.contains(&open.headline().id))
                .collect(),
            jobs: JobIncidents::default(),
            paths: PathIncidents::default(),
            ended,
            waiting: Waiting::default(),
            clock: 0,
            last: None,
            interrupted: 0,
        }
    }

    /// Continues with the open incidents of jobs from the last run.
    pub fn restore_jobs(&mut self, open: Vec<Incident>) {
        let open = open
            .into_iter()
            .filter(|open| !self.ended.contains(&open.headline.id));
        self.jobs.open = open.map(Arc::new).collect();
    }

    /// Returns the open incidents of jobs, for the next run.
    pub fn save_jobs(&self) -> Vec<Incident> {
        self.jobs.open.iter().map(|open| (**open).clone()).collect()
    }

    /// Continues with the open incidents of the mesh from the last run.
    pub fn restore_mesh(&mut self, open: Vec<Incident>) {
        self.paths.restore(
            open.into_iter()
                .filter(|open| !self.ended.contains(&open.headline.id)),
        );
    }

    /// Returns the open incidents of the mesh, for the next run.
    pub fn save_mesh(&self) -> Vec<Incident> {
        self.paths.open().map(|open| (**open).clone()).collect()
    }

    /// Returns the open incidents, the oldest first. One that has not changed is the same allocation as before.
    pub fn open(&self) -> Vec<Arc<Incident>> {
        let of_hosts = self.open.iter().map(|open| &open.incident);
        of_hosts
            .chain(&self.jobs.open)
            .chain(self.paths.open())
            .cloned()
            .collect()
    }

    /// Returns the open incidents with their members, for the next run.
    pub fn save(&self) -> Vec<SavedIncident> {
        self.open.iter().map(OpenIncident::save).collect()
    }

    /// Returns each open incident with all its members.
    #[cfg(test)]
    pub(crate) fn members(&self) -> impl Iterator<Item = (&Incident, Vec<TargetIndex>)> {
        self.open
            .iter()
            .map(|open| (&*open.incident, open.members().collect()))
    }

    /// Returns whether a symptom waits for its incident, so that the next step should come soon.
    pub fn is_waiting(&self) -> bool {
        self.waiting.has_symptom()
    }

    /// Advances to the next moment.
    pub fn step(&mut self, step: &Step<'_>) -> Changes {
        if step.role == Role::Unable {
            (self.last, self.interrupted) = (None, self.clock);
            return Changes::default();
        }
        if let Some(last) = self.last.replace(step.now) {
            self.advance((step.now.0 / 1_000_000).saturating_sub(last.0 / 1_000_000));
        }
        if !Arc::ptr_eq(&self.fleet, step.view.fleet()) {
            self.fleet = step.view.fleet().clone();
            self.open
                .iter_mut()
                .for_each(|open| open.follow_fleet(&self.fleet));
        }
        let mut changes = Changes::default();
        self.end(step, &mut changes, |open| {
            step.peers
                .iter()
                .any(|peer| supersedes(peer, open.headline()))
        });

        let mut explained = Vec::new();
        for open in &mut self.open {
            open.refresh(step, self.clock, &mut explained);
        }
        let mut explained: BTreeSet<TargetIndex> = explained.into_iter().collect();
        self.paths.explain(step, &mut explained);
        for open in &mut self.open {
            open.drop_explained(&explained);
        }

        let known = self.open.len();
        let waves = wave::collect(step.view, &explained);
        self.waiting.note(&waves, self.clock);
        let delay = self.delay(step.role);
        for wave in waves {
            let assignment = Assignment {
                step,
                domains: step.view.domains(),
                locale: &self.locale,
                clock: self.clock,
                open: &mut self.open,
                ended: &self.ended,
                wave,
            };
            assignment.run(&self.waiting, delay);
        }

        for open in &mut self.open {
            open.update(step, self.clock, &self.locale);
        }
        changes.opened = self.open[known..]
            .iter()
            .map(|open| open.incident.clone())
            .collect();
        self.end(step, &mut changes, OpenIncident::is_over);
        let of_jobs = self
            .jobs
            .step(step, &self.locale, &self.ended, self.clock, delay);
        let surroundings = Surroundings {
            locale: &self.locale,
            of_hosts: &self.open,
            ended: &self.ended,
            clock: self.clock,
            delay,
        };
        for others in [of_jobs, self.paths.step(step, &surroundings)] {
            changes.opened.extend(others.opened);
            self.ended
                .extend(others.ended.iter().map(|ended| ended.headline.id.clone()));
            changes.ended.extend(others.ended);
        }
        self.ended
            .drain(..self.ended.len().saturating_sub(REMEMBERED));
        changes
    }

    /// Advances the clock by the time since the last step, ms.
    fn advance(&mut self, elapsed: u64) {
        // A pause uses up a follower's wait before it has heard the leader. Slow steps must not extend the catch-up for ever.
        let was_paused = elapsed > FOLLOWER_DELAY && !self.is_catching_up();
        self.clock += elapsed.min(LONGEST_STEP);
        if was_paused {
            self.interrupted = self.clock;
        }
    }

    /// Returns whether other monitors may have incidents that this one has not heard of yet.
    const fn is_catching_up(&self) -> bool {
        self.clock - self.interrupted < CATCH_UP
    }

    /// Returns how much longer than usual new symptoms wait, ms; `None`: no incident is opened yet.
    fn delay(&self, role: Role) -> Option<u64> {
        match role {
            Role::Alone => Some(0),
            _ if self.is_catching_up() => None,
            Role::Leader => Some(0),
            Role::Follower | Role::Unable => Some(FOLLOWER_DELAY),
        }
    }

    fn end(
        &mut self,
        step: &Step<'_>,
        changes: &mut Changes,
        is_over: impl Fn(&OpenIncident) -> bool,
    ) {
        for open in self.open.extract_if(.., |open| is_over(open)) {
            self.ended.push_back(open.headline().id.clone());
            changes.ended.push(open.end(step.time, &self.locale));
        }
    }
}

/// Returns the first of the open incidents of other monitors that `fits`.
fn adoptable(peers: &[Headline], fits: impl Fn(&Headline) -> bool) -> Option<Headline> {
    let offers = peers
        .iter()
        .filter(|peer| peer.ended.is_none() && fits(peer));
    offers.min_by_key(|peer| (peer.opened, &peer.id)).cloned()
}

/// Returns whether what another monitor announces ends an incident here. An id that has ended anywhere must never be used again,
/// because one sample of 0 resolves its alert for good.
fn supersedes(peer: &Headline, own: &Headline) -> bool {
    if peer.id == own.id || peer.ended.is_some() {
        return peer.id == own.id && peer.ended.is_some();
    }
    let is_first = (peer.opened, &peer.id) < (own.opened, &own.id);
    peer.is_alike(own) && is_first == (peer.opened.abs_diff(own.opened) <= RACE)
}
