//! Stage 3: who must be announced now, and by which of the rules in `docs/reference/incidents.md`?
//!
//! [`Due`] keeps the hosts that are [`waiting`] for an incident, their [`deadlines`], the
//! [`census`] of their [`standing`], and the clocks of the [`groups`]. The functions in [`rules`],
//! [`emergencies`], [`shortages`] and [`unprobed`] read that as [`facts`], and return who is due.
//! [`elastic`] says which hosts `min_up` excuses, and [`announcements`] which restarts do not.

pub mod announcements;
pub mod census;
pub mod deadlines;
pub mod departures;
pub mod elastic;
pub mod emergencies;
pub mod facts;
mod flaps;
mod gathering;
pub mod groups;
mod headcount;
pub mod paging;
mod restarts;
pub mod rules;
pub mod shortages;
pub mod standing;
pub mod unprobed;
pub mod waiting;
mod zones;

use std::{collections::BTreeSet, time::Duration};

use foldhash::HashMap;
use probe_common::index::TargetIndex;

use self::{
    census::Census,
    deadlines::Deadlines,
    flaps::Flaps,
    groups::Groups,
    restarts::Restarts,
    standing::{Occasion, Standing},
    waiting::{Need, Phase, Waiting},
    zones::Zones,
};
use super::{
    clocks::{host::HostState, known::KnownHosts},
    inventory::change::FleetChange,
    values::{Clock, Cover, Decision, OpenIncident, Role, Step, Times, Topic, group_of},
};
use crate::{Headline, IncidentScope, Pattern, Rule};

#[derive(Debug, Default)]
pub struct Due {
    pub waiting: Waiting,
    pub census: Census,
    pub deadlines: Deadlines,
    pub groups: Groups,
    pub restarts: Restarts,
    pub flaps: Flaps,
    zones: Zones,
    /// When a leader must next apply the rules.
    pub wake: Option<Clock>,
    /// Increases whenever the state of a host may have changed.
    pub revision: u64,
    /// When the rules were last applied.
    last_run: Clock,
    /// The first and the last change of a host since then.
    changed: Option<(Clock, Clock)>,
}

impl Due {
    pub fn restore(deadlines: Deadlines, groups: Groups) -> Self {
        Self { deadlines, groups, ..Self::default() }
    }

    /// Continues with a new fleet. Returns whether the unchanged hosts have kept their standing.
    pub fn follow_fleet(
        &mut self,
        known: KnownHosts<'_>,
        change: &FleetChange,
        returned: &[TargetIndex],
        clock: Clock,
    ) -> bool {
        self.flaps.follow(change);
        self.waiting.follow(&change.old, |host| change.follow(host), clock);
        for host in returned {
            self.waiting.hosts.remove(host);
        }
        let census = std::mem::take(&mut self.census);
        let topology = &known.inventory.settings.topology;
        let patched = change
            .changed
            .as_ref()
            .and_then(|changed| census.patched(known.fleet, topology, changed));
        let is_patched = patched.is_some();
        self.census = patched.unwrap_or_else(|| Census::new(known.fleet, topology));
        let exists =
            |group: &str| self.census.find(&IncidentScope::label("group", group)).is_some();
        self.deadlines.retain_groups(exists);
        self.groups.follow_fleet(known, &self.census);
        for &(host, _, boot) in &known.inventory.unjudged {
            let is_booting = !boot.is_zero();
            self.count(known, host, Occasion::Listed { is_booting }, clock);
        }
        is_patched
    }

    /// Counts the new hosts that came up at once.
    pub fn note_up(&mut self, known: KnownHosts<'_>, hosts: &[TargetIndex], clock: Clock) {
        for &host in hosts {
            self.count(known, host, Occasion::Listed { is_booting: false }, clock);
        }
    }

    /// Updates which of these hosts wait for an incident, by what the open ones cover.
    pub fn update(
        &mut self,
        step: &Step<'_>,
        known: KnownHosts<'_>,
        hosts: &[TargetIndex],
        covers: &HashMap<TargetIndex, Cover>,
        clock: Clock,
    ) {
        for &host in hosts {
            self.update_host(known, host, covers.get(&host).copied(), clock);
        }
        self.groups.count(known, &self.census, step, clock);
        self.changed.get_or_insert((clock, clock)).1 = clock;
        self.note_change(clock);
    }

    /// Returns the hosts that have just lost or regained the excuse of `min_up`.
    pub fn take_turned(&mut self) -> Vec<TargetIndex> {
        let groups = std::mem::take(&mut self.groups.turned);
        let hosts = self.waiting.hosts.keys().copied().take_while(|_| !groups.is_empty());
        hosts
            .filter(|&host| self.census.group_of(host).is_some_and(|group| groups.contains(&group)))
            .collect()
    }

    fn update_host(
        &mut self,
        known: KnownHosts<'_>,
        host: TargetIndex,
        cover: Option<Cover>,
        clock: Clock,
    ) {
        let fleet = known.fleet;
        let state = known.clocks.get(host);
        let is_elastic = known.is_elastic(host);
        let topic = state.and_then(HostState::topic);
        let is_heeded = topic
            .as_ref()
            .is_some_and(|topic| !is_elastic || elastic::heeds(fleet, host, topic.kind));
        let is_explained = matches!(cover, Some(Cover::Explained(_)));
        match topic.zip(state).filter(|_| !is_explained && is_heeded) {
            Some((topic, state)) => self.waiting.note(host, topic, state, clock),
            None => self.waiting.remove(fleet, host, clock),
        }
        if let Some(candidate) = self.waiting.hosts.get_mut(&host) {
            candidate.need = match cover {
                Some(Cover::StillDown) => Need::StillDown,
                Some(Cover::Lapsed) => Need::Orphan,
                _ => candidate.need,
            };
        }
        if let Some(candidate) = self.waiting.hosts.get_mut(&host).filter(|_| is_elastic) {
            let is_excused = match candidate.need {
                _ if !candidate.topic.kind.is_outage() => true,
                Need::NeverAnswered => true,
                Need::StillDown => !self.groups.elastic.is_short(group_of(fleet, host)),
                _ => self.groups.elastic.excuses(known, host),
            };
            if is_excused {
                candidate.need = Need::Elastic;
                candidate.shared = None;
            }
        }

        let before = self.census.standing(host);
        self.count(known, host, Occasion::Changed(cover), clock);
        let standing = match self.census.entry(host) {
            // The page of a service says nothing about what else has happened to its host.
            entry if entry.is_by_service && entry.standing == Standing::Announced => {
                self.prolong_backoff(known, host, clock);
                Standing::Up
            }
            entry => entry.standing,
        };
        match standing {
            Standing::Gathering | Standing::Announced => self.prolong_backoff(known, host, clock),
            // On its way up, a host may pass through a time without a verdict.
            Standing::Up | Standing::Pending
                if before == Standing::Unannounced
                    && !state.is_some_and(HostState::had_allowance) =>
            {
                self.restarts.expect(fleet, host, clock);
            }
            _ => {}
        }
        if standing == Standing::Up {
            self.restarts.note_up(fleet, host, clock);
        }
    }

    /// Prolongs the backoff that a failed host belongs to.
    fn prolong_backoff(&mut self, known: KnownHosts<'_>, host: TargetIndex, clock: Clock) {
        let state = known.clocks.get(host);
        let state = state.filter(|state| !state.history.is_new());
        if let Some(death) = state.and_then(|state| state.downtime().since()) {
            let group = group_of(known.fleet, host);
            let audience = known.audience(host);
            self.deadlines.note_death((group, &audience), death, clock);
        }
    }

    /// The only way to change the standing of a host.
    fn count(
        &mut self,
        known: KnownHosts<'_>,
        host: TargetIndex,
        occasion: Occasion<'_>,
        clock: Clock,
    ) {
        if let Some(standing) = standing::derive(known, &self.waiting, host, occasion, clock) {
            self.census.set(known, host, standing);
            self.groups.changed.extend(self.census.group_of(host));
        }
    }

    /// Has the rules applied again.
    pub fn note_change(&mut self, clock: Clock) {
        self.wake = Some(self.wake.map_or(clock, |wake| wake.min(clock)));
        self.revision += 1;
    }

    /// Notes which hosts a broken path explains.
    pub fn cover(&mut self, covered: &[TargetIndex], clock: Clock) {
        if self.waiting.cover(covered, clock) {
            self.note_change(clock);
        }
    }

    /// Returns whether the rules must be applied, by a monitor that decides with this `delay`.
    pub fn is_awake(&self, clock: Clock, delay: Duration) -> bool {
        let now = clock.saturating_sub(delay);
        // A fresh verdict can make a page due at once, and a follower would race with the leader.
        self.wake.is_some_and(|wake| wake <= now)
            && self.changed.is_none_or(|(first, last)| now >= last.min(first + delay))
    }

    /// Ends the waits that are over, before the rules are applied.
    pub fn begin_round(&mut self, step: &Step<'_>, known: KnownHosts<'_>, times: Times) {
        self.changed = None;
        self.flaps.hold_back(&mut self.waiting, step.settings.resolve_after);
        let gathered = gathering::finish(&mut self.waiting, known, step.role, times);
        self.advance(known, &gathered, Phase::Gathered, times.now);
        if self.census.services().is_none()
            && !known.fleet.services.is_empty()
            && (self.waiting.has_outage() || !known.clocks.restarting.is_empty())
        {
            self.census.count_services(known);
        }
        self.groups.count(known, &self.census, step, times.clock);
    }

    /// Notes that the search for a shared cause is over for some hosts. Returns the pages for
    /// shared causes that are due, of those `found` now or earlier.
    pub fn note_search(
        &mut self,
        known: KnownHosts<'_>,
        topic: &Topic,
        searched: &[TargetIndex],
        found: Vec<Decision>,
        now: Clock,
    ) -> Vec<Decision> {
        self.advance(known, searched, Phase::Searched, now);
        deadlines::await_shared(&mut self.waiting, &self.deadlines, known, topic, found, now)
    }

    /// Notes the hosts whose zones fall after three others have paged.
    pub fn note_spreading(&mut self, hosts: &[TargetIndex]) {
        for host in hosts {
            self.waiting.hosts.entry(*host).and_modify(|candidate| candidate.is_spreading = true);
        }
    }

    fn advance(&mut self, known: KnownHosts<'_>, hosts: &[TargetIndex], phase: Phase, now: Clock) {
        for &host in hosts {
            if let Some(candidate) = self.waiting.hosts.get_mut(&host) {
                candidate.phase = phase;
                self.count(known, host, Occasion::Gathered, now);
            }
        }
    }

    /// Sets when the rules must next be applied, at the latest at one of the `timers`.
    pub fn end_round(
        &mut self,
        role: Role,
        known: KnownHosts<'_>,
        times: Times,
        timers: &[Option<Clock>],
    ) {
        let hosts = self.waiting.iter().filter_map(|(host, candidate)| match candidate.phase {
            Phase::Gathering => gathering::end_of(&self.waiting, known, host, role, times),
            _ if candidate.need == Need::Elastic => None,
            Phase::Gathered => Some(times.now),
            Phase::Searched if candidate.shared.is_some() => {
                deadlines::shared_deadline(known, host)
            }
            Phase::Searched => Some(self.deadlines.deadline(known, &self.waiting, host)?.0),
        });
        let scope_timers = [
            self.zones.next_timer(times.now),
            self.groups.next_due(times.now),
            self.groups.elastic.next_release(),
        ];
        self.wake = scope_timers.iter().chain(timers).flatten().copied().chain(hosts).min();
        self.last_run = times.now;
        self.census.settle();
    }

    /// Notes that an incident now counts these hosts.
    pub fn note_joined(
        &mut self,
        known: KnownHosts<'_>,
        headline: &Headline,
        hosts: &[TargetIndex],
        clock: Clock,
    ) {
        self.note_change(clock);
        for &host in hosts {
            self.waiting.remove(known.fleet, host, clock);
            self.count(known, host, Occasion::Joined(headline), clock);
        }
    }

    /// Counts a page at a deadline towards the backoff of its groups, and an emergency towards a
    /// spreading outage.
    pub fn note_page(
        &mut self,
        known: KnownHosts<'_>,
        open: &OpenIncident,
        hosts: &[TargetIndex],
        opened: Clock,
    ) {
        let headline = open.headline();
        if !headline.kind.is_outage() || headline.pattern != Pattern::Outage {
            return;
        }
        let audience = known.audience_of(headline);
        if headline.rule.is_at_deadline() || headline.rule == Rule::Backoff {
            let groups: BTreeSet<_> =
                hosts.iter().map(|&host| group_of(known.fleet, host)).collect();
            for group in groups {
                self.deadlines.note_page((group, &audience), opened);
            }
        }
        if headline.rule == Rule::Half {
            let of_first = || open.services_of(*hosts.first()?).next();
            let service = headline.service.as_deref().or_else(of_first);
            self.zones.note_emergency(&self.census, (hosts, service), &audience, opened);
        }
    }

    /// Returns whether an allowance is running out.
    pub fn is_counting(&self, known: KnownHosts<'_>, clock: Clock) -> bool {
        let has_allowance = |&host| {
            !known.clocks.history(host).allowance.is_zero()
                && !self.groups.elastic.excuses(known, host)
        };
        self.groups.next_due(clock).is_some() || self.waiting.hosts.keys().any(has_allowance)
    }
}
