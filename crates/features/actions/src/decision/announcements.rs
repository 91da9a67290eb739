//! The verdicts as one rule sees them. If the rule names services, the others count for nothing.
//!
//! An announced restart delays pages and commands, but never a load balancer. The verdicts stay
//! `up` or `critical` during such a restart, so rules that steer traffic derive the verdicts that
//! would hold without the announcement.
//!
//! A host does not leave before a session timeout has passed, even if it misses its signed pings
//! sooner. The agent answers those pings, and an upgrade of all agents must drain no host.

use std::time::Duration;

use heartprobe_fleet::{Probe, Service};
use heartprobe_live::{
    events::Subject,
    overview::{Overview, SubjectReading},
    readings::ServiceReading,
    verdicts::Verdict,
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::{ServiceIndex, TargetIndex};

use crate::ActionRule;

/// What a monitor assumes about a restart that only other monitors have heard of.
const DEFAULT_RESTART_TIME: Duration = Duration::from_mins(5);

/// A service that beats this rarely is not waited for. It is the interval of a session of an hour.
const RARE_BEATS: Duration = Duration::from_mins(20);

/// The verdicts as one rule sees them.
#[derive(Clone, Copy)]
pub struct RuleVerdicts<'a> {
    pub rule: &'a ActionRule,
    pub overview: &'a Overview<'a>,
    pub now: Moment,
}

impl<'a> RuleVerdicts<'a> {
    /// Returns the verdict on a host, first with and then without regard to an announced restart.
    pub fn of_host(self, host: TargetIndex) -> [Verdict; 2] {
        self.choose(self.by_named_services(host), |verdict| {
            let state = match verdict.state() {
                State::Up | State::Overloaded => State::Zombie,
                State::Critical if !is_known_alive(verdict) => State::Dead,
                _ => return None,
            };
            let services = self.services_of(host);
            let ends = services.filter_map(|(service, _)| self.session_end(service));
            let since = ends.chain(self.death_by_probe(host, verdict)).min()?;
            Some((state, since))
        })
    }

    /// Returns the same for a service. For a rule that lists `zombie` but not `dead`, the dead
    /// service of a zombie is a zombie too.
    pub fn of_service(self, index: ServiceIndex) -> [Verdict; 2] {
        let mut verdict = self.overview.service_verdict(index);
        if verdict.state() == State::Dead
            && !self.rule.lists(State::Dead)
            && self.rule.lists(State::Zombie)
            && let Some(service) = self.overview.fleet.service(index)
            && let host = self.overview.verdict(service.target)
            && host.state() == State::Zombie
        {
            // After a power loss, the service gets the whole of `for` to start.
            let since = verdict.since().max(host.since());
            verdict = Verdict::new(State::Zombie, &verdict.bare_cause(), since);
        }
        self.choose(verdict, |_| Some((State::Dead, self.session_end(index)?)))
    }

    /// Returns the verdict that a host would have with only the services that the rule names.
    fn by_named_services(self, host: TargetIndex) -> Verdict {
        let published = self.overview.verdict(host);
        if self.rule.scope.services.is_empty() {
            return published;
        }
        let first_in = |state| {
            let verdicts = self.services_of(host);
            let verdicts = verdicts.map(|(index, _)| self.overview.service_verdict(index));
            verdicts.filter(|verdict| verdict.state() == state).map(Verdict::since).min()
        };
        let overdue = first_in(State::Critical).filter(|_| self.rule.lists(State::Critical));
        let (state, since) = match (first_in(State::Dead), overdue, published.state()) {
            (_, _, State::Dead | State::Unknown | State::Pending) => return published,
            (Some(since), ..) if self.is_alive(host) => {
                (State::Zombie, since.max(published.since()))
            }
            (Some(since), ..) => (State::Dead, since),
            (_, _, State::Critical) => return published,
            (_, Some(since), _) => (State::Critical, since),
            (_, _, State::Zombie) => (State::Up, published.since()),
            _ => return published,
        };
        Verdict::new(state, &Cause::NoResult, since)
    }

    /// Returns what is known of a subject; `None` if it is not configured.
    pub fn find(self, subject: &Subject) -> Option<SubjectReading<'a>> {
        let mut known = self.overview.find(subject)?;
        [_, known.verdict] = match subject {
            Subject::Target(_) => self.of_host(known.index),
            Subject::Service(id) => {
                let mut services = self.overview.fleet.services_of(known.index);
                self.of_service(services.find(|(_, service)| service.name == id.service)?.0)
            }
        };
        if known.verdict.bare_cause() == Cause::RestartAnnounced {
            known.cause = Cause::RestartAnnounced;
        }
        Some(known)
    }

    /// Returns the services of a host that count for the rule.
    pub fn services_of(
        self,
        host: TargetIndex,
    ) -> impl Iterator<Item = (ServiceIndex, &'a Service)> {
        let services = self.overview.fleet.services_of(host);
        services.filter(move |(_, service)| self.rule.scope.has_service(service))
    }

    pub fn is_alive(self, host: TargetIndex) -> bool {
        let verdict = self.overview.verdict(host);
        matches!(verdict.state(), State::Up | State::Overloaded | State::Zombie)
            || is_known_alive(verdict)
    }

    pub fn has_dead_service(self, host: TargetIndex) -> bool {
        let mut services = self.services_of(host);
        services.any(|(index, _)| self.overview.service_verdict(index).state() == State::Dead)
    }

    /// Returns whether the rule acts on zombies, and a service of a host is dead or unheard.
    pub fn awaits_services(self, host: TargetIndex) -> bool {
        self.rule.lists(State::Zombie) && self.has_dead_service(host)
            || self.unheard_services(host).next().is_some()
    }

    /// Returns the services without a verdict that would make the rule act if they turned out dead.
    pub fn unheard_services(self, host: TargetIndex) -> impl Iterator<Item = &'a Service> {
        self.services_in(host, &[State::Pending, State::Unknown], RARE_BEATS)
    }

    /// Returns whether such a service has never been judged, and should beat within `time`.
    pub fn expects_first_beat(self, host: TargetIndex, time: Duration) -> bool {
        let mut pending = self.services_in(host, &[State::Pending], time);
        pending.next().is_some()
    }

    fn services_in(
        self,
        host: TargetIndex,
        states: &'static [State],
        beats_within: Duration,
    ) -> impl Iterator<Item = &'a Service> {
        let services = self.services_of(host).filter(move |(index, service)| {
            self.rule.lists(State::Zombie)
                && states.contains(&self.overview.service_verdict(*index).state())
                && service.policy.limits(0).interval < nanos(beats_within)
        });
        services.map(|(_, service)| service)
    }

    /// Returns whether a service of a host has yet to return from a restart. One that is merely
    /// overdue does not count, because a daily heartbeat can be that for hours.
    pub fn has_restarting_service(self, host: TargetIndex) -> bool {
        self.services_of(host).any(|(index, service)| {
            let verdict = self.overview.service_verdict(index);
            if self.observed(service).is_some() {
                return self.session_end(index).is_some();
            }
            verdict.state() == State::Critical && self.now < verdict.since() + DEFAULT_RESTART_TIME
        })
    }

    /// Returns this monitor's reading of a service, unless the verdict rests on other monitors.
    fn observed(self, service: &Service) -> Option<ServiceReading<'a>> {
        let own = self.overview.service_reading(service)?;
        (own.opinion() == State::Critical).then_some(own)
    }

    /// Returns the earliest time at which a host that misses its pings may have fallen silent.
    fn silent_since(self, host: TargetIndex) -> Option<Moment> {
        let fleet = &self.overview.fleet;
        let verdict = self.overview.verdict(host);
        let class = fleet.class_of(fleet.target(host)?);
        let missed = match verdict.state() {
            State::Critical => class.policy.critical_after.into(),
            State::Dead => class.policy.dead_after,
            _ => return None,
        };
        (class.pinged && !is_known_alive(verdict))
            .then(|| verdict.since().saturating_sub(nanos(class.time_to_miss(missed))))
    }

    /// Returns the `published` verdict, and the one that the rule goes by: the `unannounced` state
    /// if it has begun and the rule steers by it.
    fn choose(
        self,
        published: Verdict,
        unannounced: impl FnOnce(Verdict) -> Option<(State, Moment)>,
    ) -> [Verdict; 2] {
        if self.rule.action.policy().steers
            && let Some((state, since)) = unannounced(published)
            && since <= self.now
            && self.rule.lists(state)
        {
            return [published, Verdict::new(state, &Cause::RestartAnnounced, since)];
        }
        [published; 2]
    }

    /// Returns when the session of a restarting service would end without the announcement.
    fn session_end(self, index: ServiceIndex) -> Option<Moment> {
        let verdict = self.overview.service_verdict(index);
        if verdict.state() != State::Critical {
            return None;
        }
        let service = self.overview.fleet.service(index)?;
        let Some(own) = self.observed(service) else {
            // Votes carry neither the announcement nor a timeout that the sender has chosen. Assume
            // the default only if the host is silent too.
            let mut since = verdict.since();
            if service.policy.timeout == 0 {
                since = since.max(self.silent_since(service.target)?);
            }
            return Some(since + service.policy.limits(0).timeout);
        };
        own.restart_time().filter(|time| !time.is_zero())?;
        // If another process announced the restart, the silence began before the verdict.
        let silent_since = verdict.since().min(own.last_beat()?);
        Some(silent_since + own.session_timeout())
    }

    /// Returns when a restarting host would be dead by a probe that its agent does not answer.
    fn death_by_probe(self, host: TargetIndex, verdict: Verdict) -> Option<Moment> {
        let fleet = &self.overview.fleet;
        let class = fleet.class_of(fleet.target(host)?);
        let policy = class.policy;
        let is_independent = class.probe != Probe::Heartprobe;
        (class.pinged && is_independent && verdict.bare_cause() == Cause::RestartAnnounced).then(
            || {
                let until_critical = class.time_to_miss(policy.critical_after.into());
                verdict.since()
                    + class.time_to_miss(policy.dead_after).saturating_sub(until_critical)
            },
        )
    }
}

fn is_known_alive(verdict: Verdict) -> bool {
    let cause = verdict.bare_cause();
    cause.proves_life() || matches!(cause, Cause::KnownAlive | Cause::ReachableFrom(1.., _))
}
