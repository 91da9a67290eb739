//! The clock of one host: when it runs, and which allowance excuses the host.

use std::time::Duration;

use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;

use crate::{
    HostCondition, IncidentKind, Symptom,
    tracker::{
        thresholds::{MAX_GATHER, MAX_UNJUDGED_LISTINGS, MAX_VERDICT_WAIT, MEMORY, UNWATCHED},
        values::{Clock, Downtime, History, Past, ServiceClocks, Step, Topic},
    },
};

#[derive(Clone, Debug)]
pub struct HostState {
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
    /// Whether its announced restart excuses it no longer, because no host of its group works.
    has_lapsed: bool,
}

impl HostState {
    pub const fn new(condition: HostCondition, history: History) -> Self {
        Self {
            condition,
            symptom: None,
            failed: None,
            history,
            services: ServiceClocks::new(),
            settled: Clock::ZERO,
            has_lapsed: false,
        }
    }

    /// Returns whether its last verdict put it out of service.
    pub fn is_out(&self) -> bool {
        self.history.downtime.since().is_some()
    }

    /// Returns what its next incident would be about. Services that have paged are left out.
    pub fn topic(&self) -> Option<Topic> {
        let topic = Topic::of_condition(&self.condition)?;
        let news = topic.kind.is_of_services().then(|| self.services.new_symptom());
        Some(news.flatten().unwrap_or(topic))
    }

    /// Returns whether it answers, and only services are dead.
    pub fn lacks_only_services(&self) -> bool {
        self.has_symptom_of_services() && self.services.fail_without_probe()
    }

    pub fn has_symptom_of_services(&self) -> bool {
        matches!(&self.condition, HostCondition::Symptom(symptom) if symptom.kind.is_of_services())
    }

    /// Returns whether its last verdict put it out of service only for services that have paged.
    pub fn has_only_paged_services(&self) -> bool {
        self.services.are_only_fault(&self.history) && self.services.all_have_pages()
    }

    /// Returns whether by its last verdict the host as a whole is out, or one of these `services`.
    pub fn is_out_for(&self, services: &[&str]) -> bool {
        self.is_out()
            && (!self.services.are_only_fault(&self.history)
                || services.iter().any(|name| self.services.is_dead(name)))
    }

    /// Returns whether its last outage was an announced one, or otherwise had an allowance.
    pub fn had_allowance(&self) -> bool {
        !self.history.allowance.is_zero() || self.services.have_restarted()
    }

    /// Returns the downtime of whatever is owed a page: the host, or some of its services.
    pub fn downtime(&self) -> Downtime {
        if self.has_symptom_of_services() {
            self.services.of_zombie(&self.history)
        } else {
            self.services.of_silent_host(&self.history)
        }
    }

    /// Returns when the present outage of the host began, or that of its first service without a
    /// page.
    pub fn down_since(&self) -> Option<Clock> {
        let owed = self.services.owed().filter_map(|name| self.services.get(name)?.since());
        self.history.silence.since().or_else(|| owed.min())
    }

    /// Returns since when it has been silent in an announced restart that excuses it.
    pub fn restarting_since(&self) -> Option<Clock> {
        let is_excused = Topic::of_condition(&self.condition) == Some(Topic::DOWN)
            && !self.history.allowance.is_zero();
        is_excused.then(|| self.history.silence.since())?
    }

    pub(super) fn end_allowance(&mut self, service: Option<&str>) {
        if let Some(name) = service {
            self.services.end_allowance(name);
        } else {
            self.has_lapsed = true;
            self.history.allowance = Duration::ZERO;
        }
    }

    /// Returns the time that counts towards its next page.
    pub fn clock(&self) -> Downtime {
        if self.history.allowance.is_zero() { self.downtime() } else { self.history.silence }
    }

    /// Returns when the agent's time to restart its failed services ends. Until then they count
    /// for rules 3 and 5, but have no deadline.
    pub fn restart_end(&self) -> Option<Clock> {
        self.has_symptom_of_services().then(|| self.services.restart_end())?
    }

    /// Returns when it is due if it may be down for this long.
    pub fn due_after(&self, time: Duration) -> Option<Clock> {
        let due = self.clock().reaches(time)?;
        Some(self.restart_end().map_or(due, |end| end.max(due)))
    }

    /// Returns when a host in a crash loop stops waiting for others. Each of its outages may be
    /// shorter than that wait.
    pub fn overdue(&self, class: &Class) -> Option<Clock> {
        let downtime = self.downtime();
        let overdue = downtime.reaches(class.incident_after + MAX_GATHER);
        overdue.filter(|_| downtime.is_repeated())
    }

    /// Returns when its allowances end.
    pub fn excused_until(&self) -> Clock {
        let History { boot, silence, allowance, .. } = self.history;
        if self.symptom.as_ref().is_some_and(|symptom| symptom.kind.is_of_services()) {
            return boot.max(self.settled);
        }
        let applies = !allowance.is_zero() && matches!(self.condition, HostCondition::Symptom(_));
        silence.reaches(allowance).filter(|_| applies).map_or(boot, |end| end.max(boot))
    }

    /// Returns whether it can be forgotten. The margin covers the time to detect a failure.
    pub(super) fn is_over(&self, clock: Clock, resolve_after: Duration) -> bool {
        self.condition == HostCondition::Well
            && self.services.are_over(clock, resolve_after)
            && !self.history.downtime.counts_at(clock, resolve_after + MEMORY)
    }

    pub(super) fn update(
        &mut self,
        step: &Step<'_>,
        host: TargetIndex,
        class: &Class,
        clock: Clock,
    ) {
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
            symptom.is_some_and(|current| {
                (last.kind, &last.service) == (current.kind, &current.service)
            })
        };
        self.symptom = self.symptom.take().filter(is_same).or_else(|| symptom.cloned());
        if symptom.is_none_or(|symptom| !symptom.kind.is_silence()) {
            if self.history.silence.since().is_some() && !self.history.allowance.is_zero() {
                self.settled = clock + MAX_VERDICT_WAIT;
            }
            self.history.silence.end(clock);
            self.has_lapsed = false;
        }
        if symptom.is_none_or(|symptom| symptom.kind != IncidentKind::Unwatched) {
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
        self.history.downtime.begin(verdict, failed, step.settings.resolve_after);
        if outage.kind.is_silence() {
            self.history.silence.begin(
                verdict,
                failed.max(verdict.saturating_sub(missed)),
                step.settings.resolve_after,
            );
        }
        self.history.allowance = match outage.kind {
            IncidentKind::Unwatched => UNWATCHED,
            IncidentKind::Down if !self.has_lapsed => match step.view.restart_time(host) {
                Some(time) if self.history.silence.is_repeated() => time,
                // The verdict must come first, because it tells a dead host from a zombie.
                Some(time) => time + MAX_VERDICT_WAIT,
                None => Duration::ZERO,
            },
            _ => Duration::ZERO,
        };
    }

    /// Returns the symptom that dead services give a host with this `condition`, or that of a host
    /// which is never listed for long enough to get a verdict.
    pub(super) fn derived_symptom(
        &self,
        condition: &HostCondition,
        (clock, time): (Clock, u64),
    ) -> Option<Symptom> {
        let (topic, since) = match condition {
            HostCondition::Unknown | HostCondition::Silent => {
                if self.history.unjudged_listings < MAX_UNJUDGED_LISTINGS {
                    return None;
                }
                let cause = Some(Symptom::UNREACHABLE.into());
                (Topic { kind: IncidentKind::Unwatched, service: cause }, clock)
            }
            HostCondition::Symptom(symptom) if symptom.kind.is_silence() => return None,
            _ => (self.services.symptom()?, self.services.last_failure()?),
        };
        let Topic { kind, service } = topic;
        let since = match &self.condition {
            HostCondition::Symptom(old) if (old.kind, &old.service) == (kind, &service) => {
                old.since
            }
            _ => time.saturating_sub(clock.saturating_sub(since).as_millis() as u64),
        };
        Some(Symptom { kind, service, since })
    }
}
