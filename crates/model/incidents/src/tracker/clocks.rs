//! Stage 2: what is wrong with a host, for how long, and is that excused?
//!
//! Only hosts that are not well, or have just been down, have a [`HostState`]. Later stages read
//! this stage and the inventory through [`known::KnownHosts`].

pub mod host;
mod host_map;
pub mod known;

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use heartprobe_verdicts::host::AGENT;
use probe_common::index::TargetIndex;

use self::{host::HostState, host_map::HostMap};
use super::{
    inventory::{FirstVerdicts, Inventory, Listing, Returns},
    thresholds::MEMORY,
    values::{Clock, FaultId, History, Past, ServiceClocks, Step, Topic, class_of, sort},
};
use crate::{HostCondition, IncidentKind, ServiceFault, Symptom};

/// What has happened to hosts since the last step.
pub struct Readings {
    /// The hosts whose condition or settings have changed.
    pub changed: Vec<TargetIndex>,
    /// The new hosts that are up for the first time.
    pub up: Vec<TargetIndex>,
}

#[derive(Debug, Default)]
pub struct Clocks {
    all: HostMap<Box<HostState>>,
    /// The hosts with the symptom `disputed`.
    pub disputed: BTreeSet<TargetIndex>,
    /// The hosts that have announced a restart, of their own or of a service.
    pub restarting: BTreeSet<TargetIndex>,
    /// The hosts whose announcement has lapsed since the last reading.
    lapsed: Vec<TargetIndex>,
    next_sweep: Clock,
}

impl Clocks {
    /// Reads the hosts of which the view has `news`, or else all. The `changed` hosts are read in
    /// any case.
    pub fn read(
        &mut self,
        step: &Step<'_>,
        inventory: &Inventory,
        judged: &FirstVerdicts,
        news: Option<Vec<TargetIndex>>,
        mut changed: Vec<TargetIndex>,
        clock: Clock,
    ) -> Readings {
        for &(host, past, boot) in &judged.others {
            let new = || HostState::new(HostCondition::Unknown, History::new(past, boot)).into();
            self.all.get_or_insert_with(host, new);
            changed.push(host);
        }
        changed.append(&mut self.lapsed);
        let mut up = judged.up.clone();
        let mut candidates =
            news.unwrap_or_else(|| [self.all.hosts(), step.view.unwell()].concat());
        candidates.extend(&changed);
        sort(&mut candidates);
        for host in candidates {
            let was_new = self.history(host).is_new();
            if inventory.unjudged(host).is_none() && self.read_host(step, host, clock) {
                up.extend((was_new && !self.history(host).is_new()).then_some(host));
                changed.push(host);
            }
        }
        sort(&mut changed);
        sort(&mut up);
        self.sweep(clock, step.settings.resolve_after);
        Readings { changed, up }
    }

    pub fn hosts(&self) -> Vec<TargetIndex> {
        self.all.hosts()
    }

    pub const fn len(&self) -> usize {
        self.all.len()
    }

    pub fn listings(&self) -> impl Iterator<Item = Listing> {
        self.iter().map(|(host, state)| (host, state.history.past, state.history.boot))
    }

    /// Returns the hosts that miss pings but are not dead yet.
    pub fn silent(&self) -> impl Iterator<Item = TargetIndex> {
        let hosts = self.iter();
        hosts.filter_map(|(host, state)| (state.condition == HostCondition::Silent).then_some(host))
    }

    /// Returns the dead services of a host that answers, unless an incident covers them.
    pub fn owed_services(&self, host: TargetIndex) -> impl Iterator<Item = &Arc<str>> {
        let state = self.get(host).filter(|state| state.has_symptom_of_services());
        state.into_iter().flat_map(|state| state.services.owed())
    }

    pub fn owes(&self, host: TargetIndex, service: &str) -> bool {
        self.owed_services(host).any(|owed| **owed == *service)
    }

    /// Returns whether a page for `topic` can count a host with the symptom `own`. The page of a
    /// service also counts the zombies that lack it, unless their probe or their agent has failed,
    /// which may be the cause.
    pub fn is_part_of(&self, host: TargetIndex, own: &Topic, topic: &Topic) -> bool {
        if *own != Topic::ZOMBIE || topic.kind != IncidentKind::Service {
            return own == topic;
        }
        let hides = |name| topic.service.as_deref() != Some(name) && self.owes(host, name);
        topic.service.as_ref().is_some_and(|name| self.owes(host, name))
            && !hides(AGENT)
            && !hides(ServiceFault::PROBE)
    }

    /// Returns when the present outage of a host began; `None` if it has no verdict yet.
    pub fn down_since(&self, host: TargetIndex) -> Option<Clock> {
        self.get(host)?.down_since()
    }

    pub fn iter(&self) -> impl Iterator<Item = (TargetIndex, &HostState)> {
        self.all.iter().map(|(host, state)| (host, &**state))
    }

    pub fn get(&self, host: TargetIndex) -> Option<&HostState> {
        self.all.get(host).map(Box::as_ref)
    }

    pub fn condition(&self, host: TargetIndex) -> &HostCondition {
        self.get(host).map_or(&HostCondition::Well, |state| &state.condition)
    }

    pub fn topic(&self, host: TargetIndex) -> Option<Topic> {
        self.get(host)?.topic()
    }

    pub fn history(&self, host: TargetIndex) -> History {
        self.get(host).map_or_default(|state| state.history)
    }

    /// Returns the symptom that a host has now.
    pub fn symptom(&self, host: TargetIndex) -> Option<&Symptom> {
        let state = self.get(host)?;
        let has_symptom = matches!(state.condition, HostCondition::Symptom(_));
        state.symptom.as_ref().filter(|_| has_symptom)
    }

    /// Returns whether a host is dead, or about to be.
    pub fn is_down(&self, host: TargetIndex) -> bool {
        match self.condition(host) {
            HostCondition::Symptom(symptom) => symptom.kind == IncidentKind::Down,
            condition => *condition == HostCondition::Silent,
        }
    }

    pub fn has_never_answered(&self, host: TargetIndex) -> bool {
        self.history(host).past == Past::NeverAnswered
    }

    /// Reads the condition of a host, and returns whether it has changed.
    fn read_host(&mut self, step: &Step<'_>, host: TargetIndex, clock: Clock) -> bool {
        let Some(class) = class_of(step.view.fleet(), host) else {
            return false;
        };
        let mut condition = step.view.condition(host);
        let faults = ServiceClocks::faults(step.view, host, &condition);
        if condition == HostCondition::Well
            && faults.iter().all(Vec::is_empty)
            && self.get(host).is_none()
        {
            return false;
        }
        let state = self.all.get_or_insert_with(host, || {
            HostState::new(HostCondition::Well, History::default()).into()
        });
        let had_only_paged_services =
            state.lacks_only_services() && state.has_only_paged_services();
        let mut is_changed = state.services.update(faults.as_deref(), &state.history, step, clock);
        if let Some(symptom) = state.derived_symptom(&condition, (clock, step.time)) {
            condition = HostCondition::Symptom(symptom);
        }
        is_changed |= condition != state.condition;
        // Maintenance, or a pause of the tracker, can hide that a new host was up.
        let may_hide = match &condition {
            HostCondition::Symptom(symptom) => symptom.kind.is_silence(),
            other => *other == HostCondition::Maintenance,
        };
        if may_hide && state.history.is_new() && step.view.has_ever_answered(host) {
            state.history.note_answer();
            is_changed = true;
        }
        if !is_changed {
            return false;
        }

        if had_only_paged_services {
            // Whatever follows is dated by itself.
            state.symptom = None;
            state.failed = None;
        }
        state.condition = condition;
        state.update(step, host, class, clock);
        let is_restarting = state.restarting_since().is_some() || state.services.are_restarting();
        if state.is_over(clock, step.settings.resolve_after) {
            self.all.remove(host);
        }
        let kind = self.symptom(host).map(|symptom| symptom.kind);
        set_member(&mut self.disputed, host, kind == Some(IncidentKind::Disputed));
        set_member(&mut self.restarting, host, is_restarting);
        true
    }

    /// Forgets the hosts that have long been well, now and then.
    fn sweep(&mut self, clock: Clock, resolve_after: Duration) {
        if self.next_sweep <= clock {
            self.next_sweep = clock + MEMORY;
            self.all.extract(|_, state| state.is_over(clock, resolve_after));
        }
    }

    /// Starts the clock of a fault at zero, because a page of this kind has accounted for it.
    pub fn reset(&mut self, kind: IncidentKind, id: &FaultId) {
        let Some(state) = id.host().and_then(|host| self.all.get_mut(host)) else {
            return;
        };
        let History { downtime, silence, .. } = &mut state.history;
        if kind.is_silence() {
            silence.limit_earlier(Duration::ZERO);
        }
        let of_services = state.services.reset(id.service());
        downtime.limit_earlier(silence.earlier() + of_services);
    }

    pub fn services_mut(&mut self, host: TargetIndex) -> Option<&mut ServiceClocks> {
        Some(&mut self.all.get_mut(host)?.services)
    }

    /// Ends the allowance of an announced restart: that of a service, or else that of the host.
    pub fn end_allowance(&mut self, host: TargetIndex, service: Option<&str>) {
        if let Some(state) = self.all.get_mut(host) {
            state.end_allowance(service);
            self.lapsed.push(host);
        }
    }

    /// A monitor without history learns from another that hosts have never answered.
    pub fn note_never_answered(&mut self, hosts: &[TargetIndex]) {
        for &host in hosts {
            if let Some(state) = self.all.get_mut(host) {
                state.history.past = Past::NeverAnswered;
            }
        }
    }

    /// Gives returning hosts the clocks with which they left.
    pub fn inherit(&mut self, returns: &Returns) {
        for &host in &returns.hosts {
            self.all.remove(host);
        }
        for (host, history, services) in &returns.inherited {
            let mut state = HostState::new(HostCondition::Unknown, *history);
            state.services = services.clone();
            self.all.insert(*host, state.into());
        }
    }

    /// Renumbers the hosts, and drops the removed ones.
    pub fn follow(&mut self, follow: impl Fn(TargetIndex) -> Option<TargetIndex>) {
        for (host, state) in self.all.extract(|host, _| follow(host) != Some(host)) {
            if let Some(next) = follow(host) {
                self.all.insert(next, state);
            }
        }
        for hosts in [&mut self.disputed, &mut self.restarting] {
            *hosts = hosts.iter().copied().filter_map(&follow).collect();
        }
        self.lapsed = self.lapsed.iter().copied().filter_map(follow).collect();
    }
}

fn set_member(hosts: &mut BTreeSet<TargetIndex>, host: TargetIndex, is_member: bool) {
    if is_member {
        hosts.insert(host);
    } else {
        hosts.remove(&host);
    }
}
