//! The hosts that are not well or have just been down, and since when.

use std::{collections::BTreeSet, time::Duration};

use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{class_of, host_map::HostMap, services::ServiceClocks};
use crate::{
    HostCondition, IncidentKind, Symptom,
    tracker::{
        Clock, Step,
        contract::Downtime,
        thresholds::{MAX_GATHER, MAX_UNJUDGED_LISTINGS, MAX_VERDICT_WAIT, MEMORY, UNWATCHED},
    },
};

/// Whether a host has ever answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Past {
    NeverAnswered,
    /// It has been down since a start without history.
    Unknown,
    #[default]
    #[serde(other)]
    Answered,
}

/// What a host keeps when it is renamed or listed again, and across a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct History {
    #[serde(skip_serializing_if = "is_default")]
    pub past: Past,
    /// Until when it may be booting; zero once it has been up.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub boot: Clock,
    /// The host's clock. It runs whenever the host is not known to work.
    pub downtime: Downtime,
    /// The part of that time without any answer. Allowances count only this part, or a dead service
    /// would use up those of its host.
    #[serde(skip_serializing_if = "Downtime::is_unused")]
    pub silence: Downtime,
    /// The allowance for the reason of its present or last outage.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub allowance: Duration,
    /// How often in a row it was removed before it had a verdict.
    #[serde(skip_serializing_if = "is_default")]
    pub unjudged_listings: u8,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl History {
    /// Returns whether the host has not been up since it was listed.
    pub const fn is_new(&self) -> bool {
        !self.boot.is_zero()
    }

    /// Returns when a host in a crash loop stops waiting for others. Each of its outages may be
    /// shorter than that wait.
    pub fn overdue(&self, class: &Class) -> Option<Clock> {
        let overdue = self.downtime.reaches(class.incident_after + MAX_GATHER);
        overdue.filter(|_| self.downtime.is_repeated())
    }

    pub const fn note_answer(&mut self) {
        (self.past, self.boot) = (Past::Answered, Clock::ZERO);
    }
}

#[derive(Clone, Debug)]
pub(super) struct Trouble {
    pub condition: HostCondition,
    /// Its last symptom, dated from its first appearance. A host behind a dead parent gets a new
    /// verdict when the parent returns.
    pub symptom: Option<Symptom>,
    /// When it missed the first ping of its outage, under its present name.
    pub failed: Option<Clock>,
    pub history: History,
    pub services: ServiceClocks,
    /// Until when its services may only be catching up, after it was unwatched or has restarted.
    pub settled: Clock,
}

impl Trouble {
    pub const fn new(condition: HostCondition, history: History) -> Self {
        Self {
            condition,
            symptom: None,
            failed: None,
            history,
            services: ServiceClocks::new(),
            settled: Clock::ZERO,
        }
    }

    /// Returns whether its last verdict put it out of service.
    pub fn is_out(&self) -> bool {
        self.history.downtime.since().is_some()
    }

    /// Returns the time that counts towards its next page.
    pub fn clock(&self) -> Downtime {
        match &self.symptom {
            Some(own) if own.kind.is_of_services() => {
                self.services.own_clock().unwrap_or(self.history.downtime)
            }
            _ if self.history.allowance.is_zero() => self.history.downtime,
            _ => self.history.silence,
        }
    }

    /// Returns when its allowances end.
    pub fn excused_until(&self) -> Clock {
        let History {
            boot,
            silence,
            allowance,
            ..
        } = self.history;
        if self
            .symptom
            .as_ref()
            .is_some_and(|own| own.kind.is_of_services())
        {
            return boot.max(self.settled);
        }
        let applies = !allowance.is_zero() && matches!(self.condition, HostCondition::Symptom(_));
        silence
            .reaches(allowance)
            .filter(|_| applies)
            .map_or(boot, |end| end.max(boot))
    }

    /// Returns whether it can be forgotten. The margin covers the time to detect a failure.
    fn is_over(&self, clock: Clock, resolve_after: Duration) -> bool {
        self.condition == HostCondition::Well
            && self.services.are_over(clock, resolve_after)
            && !(self.history.downtime).counts_at(clock, resolve_after + MEMORY)
    }

    fn update(&mut self, step: &Step<'_>, host: TargetIndex, class: &Class, clock: Clock) {
        let since_first_miss = |pings| match pings {
            ..2 => class.timeout,
            _ => class.time_to_miss(pings).saturating_sub(class.interval),
        };
        let symptom = match &self.condition {
            HostCondition::Unknown => return,
            HostCondition::Silent => {
                let missed = since_first_miss(u32::from(class.policy.critical_after));
                // In a large outage, the tracker can read a verdict seconds late.
                let verdict = clock.saturating_sub(step.view.silent_for(host));
                self.failed.get_or_insert(verdict.saturating_sub(missed));
                return;
            }
            HostCondition::Symptom(symptom) => Some(symptom),
            _ => None,
        };
        let is_same = |last: &Symptom| {
            symptom.is_some_and(|own| (last.kind, &last.service) == (own.kind, &own.service))
        };
        self.symptom = (self.symptom.take().filter(is_same)).or_else(|| symptom.cloned());
        if symptom.is_none_or(|own| !own.kind.is_silence()) {
            if self.history.silence.since().is_some() && !self.history.allowance.is_zero() {
                self.settled = clock + MAX_VERDICT_WAIT;
            }
            self.history.silence.end(clock);
        }
        if symptom.is_none_or(|own| own.kind != IncidentKind::Unwatched) {
            self.history.unjudged_listings = 0;
        }
        let Some(outage) = symptom.filter(|symptom| symptom.kind.is_outage()) else {
            self.failed = None;
            self.history.downtime.end(clock);
            if self.condition != HostCondition::Maintenance {
                self.history.note_answer();
            }
            return;
        };
        let verdict = clock.saturating_sub(step.age_of(outage.since));
        let mut missed = since_first_miss(class.policy.dead_after);
        if outage.kind.is_of_services() {
            self.history.past = Past::Answered;
        }
        // Heartbeats do not follow the interval of pings.
        if outage.service.is_some() || !class.services.is_empty() {
            missed = missed.min(MAX_GATHER);
        }
        let failed = *self.failed.get_or_insert(verdict.saturating_sub(missed));
        (self.history.downtime).begin(verdict, failed, step.settings.resolve_after);
        if outage.kind.is_silence() {
            self.history.silence.begin(
                verdict,
                failed.max(verdict.saturating_sub(missed)),
                step.settings.resolve_after,
            );
        }
        self.history.allowance = match outage.kind {
            IncidentKind::Unwatched => UNWATCHED,
            IncidentKind::Down => match step.view.restart_time(host) {
                Some(time) if self.history.silence.is_repeated() => time,
                // The verdict must come first, because it tells a dead host from a zombie.
                Some(time) => time + MAX_VERDICT_WAIT,
                None => Duration::ZERO,
            },
            _ => Duration::ZERO,
        };
    }

    /// Returns the symptom that only the clocks show: a service that keeps restarting, or a host that
    /// is never listed for long enough to get a verdict.
    fn hidden_symptom(&self, condition: &HostCondition, time: u64) -> Option<Symptom> {
        let (kind, service) = match condition {
            HostCondition::Unknown | HostCondition::Silent => (self.history.unjudged_listings
                >= MAX_UNJUDGED_LISTINGS)
                .then(|| (IncidentKind::Unwatched, Some(Symptom::UNREACHABLE.into())))?,
            HostCondition::Symptom(own)
                if own.kind.is_silence() || own.kind == IncidentKind::Zombie =>
            {
                return None;
            }
            _ => self.services.symptom()?,
        };
        let since = match (condition, &self.condition) {
            (HostCondition::Symptom(own), _) | (_, HostCondition::Symptom(own))
                if own.kind.is_outage() =>
            {
                own.since
            }
            _ => time,
        };
        Some(Symptom {
            kind,
            service,
            since,
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct Troubles {
    pub all: HostMap<Box<Trouble>>,
    /// The hosts with the symptom `disputed`.
    pub disputed: BTreeSet<TargetIndex>,
    next_sweep: Clock,
}

impl Troubles {
    pub fn iter(&self) -> impl Iterator<Item = (TargetIndex, &Trouble)> {
        self.all.iter().map(|(host, trouble)| (host, &**trouble))
    }

    pub fn get(&self, host: TargetIndex) -> Option<&Trouble> {
        self.all.get(host).map(Box::as_ref)
    }

    pub fn condition(&self, host: TargetIndex) -> &HostCondition {
        self.get(host)
            .map_or(&HostCondition::Well, |trouble| &trouble.condition)
    }

    pub fn history(&self, host: TargetIndex) -> History {
        self.get(host).map(|own| own.history).unwrap_or_default()
    }

    /// Returns the symptom that a host has now.
    pub fn symptom(&self, host: TargetIndex) -> Option<&Symptom> {
        let trouble = self.get(host)?;
        let has_symptom = matches!(trouble.condition, HostCondition::Symptom(_));
        trouble.symptom.as_ref().filter(|_| has_symptom)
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
    pub fn read(&mut self, step: &Step<'_>, host: TargetIndex, clock: Clock) -> bool {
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
        let trouble = self.all.get_or_insert_with(host, || {
            Trouble::new(HostCondition::Well, History::default()).into()
        });
        let mut is_changed =
            trouble
                .services
                .update(faults.as_deref(), clock, step.settings.resolve_after);
        if let Some(symptom) = trouble.hidden_symptom(&condition, step.time) {
            condition = HostCondition::Symptom(symptom);
        }
        is_changed |= condition != trouble.condition;
        // Maintenance, or a pause of the tracker, can hide that a new host was up.
        let may_hide = match &condition {
            HostCondition::Symptom(own) => own.kind.is_silence(),
            other => *other == HostCondition::Maintenance,
        };
        if may_hide && trouble.history.is_new() && step.view.has_ever_answered(host) {
            trouble.history.note_answer();
            is_changed = true;
        }
        if !is_changed {
            return false;
        }

        trouble.condition = condition;
        trouble.update(step, host, class, clock);
        if trouble.is_over(clock, step.settings.resolve_after) {
            self.all.remove(host);
        }
        if (self.symptom(host)).is_some_and(|own| own.kind == IncidentKind::Disputed) {
            self.disputed.insert(host);
        } else {
            self.disputed.remove(&host);
        }
        true
    }

    /// Forgets the hosts that have long been well, now and then.
    pub fn sweep(&mut self, clock: Clock, resolve_after: Duration) {
        if self.next_sweep <= clock {
            self.next_sweep = clock + MEMORY;
            self.all.extract(|_, own| own.is_over(clock, resolve_after));
        }
    }

    /// Renumbers the hosts, and drops the removed ones.
    pub fn follow(&mut self, follow: impl Fn(TargetIndex) -> Option<TargetIndex>) {
        for (host, own) in self.all.extract(|host, _| follow(host) != Some(host)) {
            if let Some(next) = follow(host) {
                self.all.insert(next, own);
            }
        }
        self.disputed = self.disputed.iter().copied().filter_map(follow).collect();
    }
}
