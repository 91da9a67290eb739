//! Every lasting outage reaches its owner's pager in time, while a majority of the monitors is sound.

use super::{
    DELIVERY, DETECTION, MINUTE, Promise, Violation,
    alerts::Alert,
    backoff,
    emergencies::{self, Unannounced},
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{ALL, DATABASES, HOSTS, SERVICES, SWITCHES, Set, has, members},
    scenario::{Seconds, clock_time},
};

const UNWATCHED_ALLOWANCE: Seconds = MINUTE;
/// A host is `unknown` after two pings that could not be sent.
const UNROUTED_DETECTION: Seconds = 12;
const RESTART_TIME: Seconds = 5 * MINUTE;
const INCIDENT_BACKOFF: Seconds = 5 * MINUTE;
/// A host that returns after this long, or at another address, has as long again to boot.
const REST: Seconds = 5 * MINUTE;
/// A host that dies within 12 intervals after a page for half of its scope belongs to that page.
/// In a cluster, the same holds after the page for a parent.
const LATECOMER: Seconds = MINUTE;

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>]) -> Vec<Violation> {
    let hosts = members(ALL).map(|host| DeadlineSubject { host, service: None });
    let services = members(*DATABASES).flat_map(|host| {
        (0..SERVICES.len()).map(move |service| DeadlineSubject { host, service: Some(service) })
    });
    let in_backoff = backoff::hosts(truth, alerts);
    let mut unannounced = vec![Unannounced::default(); truth.seconds.len()];
    let mut found: Vec<_> = hosts
        .chain(services)
        .filter(|subject| !has(truth.scenario.settings.elastic(), subject.host))
        .filter_map(|subject| subject.check(truth, alerts, &in_backoff, &mut unannounced))
        .collect();
    found.extend(emergencies::check(truth, &unannounced));
    found
}

#[derive(Clone, Copy)]
struct DeadlineSubject {
    host: usize,
    service: Option<usize>,
}

/// The least downtime that the monitors must have counted.
#[derive(Default)]
struct MinimumDowntime {
    total: Seconds,
    /// For how long the present failure has lasted, or else the time since one was detectable.
    streak: Seconds,
    idle: Seconds,
    /// The longest allowance that any of these failures has.
    allowance: Seconds,
    /// For how long a page has been owed.
    overdue: Seconds,
}

impl DeadlineSubject {
    fn fails(self, facts: &Facts) -> bool {
        let failing = match self.service {
            Some(service) => facts.stopped[service] & !facts.maybe_down & !facts.maybe_unwatched,
            None => facts.down | facts.outvoted,
        };
        has(failing & facts.known & facts.watched & !facts.relisted, self.host)
    }

    fn may_fail(self, facts: &Facts) -> bool {
        let stopped = self.service.map_or(0, |service| facts.stopped[service]);
        has(facts.maybe_down | facts.maybe_unwatched | !facts.watched | stopped, self.host)
    }

    /// Also adds the host to `unannounced`, in each second in which it waits for a page.
    fn check(
        self,
        truth: &Truth<'_>,
        alerts: &[Alert<'_>],
        in_backoff: &[Set],
        unannounced: &mut [Unannounced],
    ) -> Option<Violation> {
        let settings = truth.scenario.settings;
        let mut downtime = MinimumDowntime::default();
        let mut unlisted = 0;
        let mut booted = 0;
        let may_move = has(truth.scenario.readdressed_hosts(), self.host);
        // The earliest time at which the monitors can have seen the present trouble begin.
        let mut began = 0;
        let mut last_trouble = 0;
        let mut last_failure = 0;
        // When sound monitors have last seen the host work.
        let mut worked = 0;
        let mut well = 0;
        for (now, facts) in (0..).zip(&truth.seconds) {
            let works = facts.accountable() & !facts.maybe_unwell() & !facts.restarting;
            well = if has(works, self.host) && !facts.is_disturbed { well + 1 } else { 0 };
            if well > DETECTION {
                worked = now;
            }
            let may_relapse = downtime.streak <= settings.resolve_after + DETECTION;
            let is_announced = |began| {
                alerts.iter().any(|alert| {
                    self.is_in(alert, truth, began, now)
                        && (self.belongs_to_outage(alert, truth, worked)
                            || may_relapse && (worked..=now).any(|at| is_relapse(alert, truth, at)))
                })
            };
            // The clock of a host that has paged starts at zero when it works again.
            if self.fails(facts) {
                last_failure = now;
            } else if downtime.total > 0 && now <= last_failure + DETECTION && is_announced(began) {
                downtime.total = 0;
                downtime.overdue = 0;
            }
            if self.may_fail(facts) {
                if now > last_trouble + settings.resolve_after + DETECTION {
                    began = now;
                    downtime.allowance = 0;
                }
                last_trouble = now;
            }
            downtime.streak = if self.fails(facts) { downtime.streak + 1 } else { 0 };
            if has(facts.excused, self.host) || facts.has_amnesia {
                downtime = MinimumDowntime::default();
            }
            if has(facts.restarting, self.host) {
                downtime.allowance = RESTART_TIME;
            } else if has(facts.maybe_unwatched & facts.watched, self.host) {
                downtime.allowance = downtime.allowance.max(UNWATCHED_ALLOWANCE);
            }
            unlisted = if has(facts.listed_everywhere, self.host) { 0 } else { unlisted + 1 };
            if unlisted >= REST || unlisted > 0 && may_move {
                booted = now + REST;
            }
            let unrouted = |facts: &Facts| facts.unrouted & facts.watched;
            let is_unknown =
                || has(truth.always(before(now, UNROUTED_DETECTION), unrouted), self.host);
            if downtime.streak <= UNROUTED_DETECTION
                || downtime.streak <= DETECTION && !is_unknown()
            {
                downtime.idle += 1;
                if downtime.idle >= settings.resolve_after {
                    downtime.total = 0;
                    downtime.overdue = 0;
                }
                continue;
            }
            downtime.total += 1;
            downtime.idle = 0;
            let is_unannounced =
                downtime.total > downtime.allowance && now > booted && !is_announced(began);
            *unannounced[now as usize].of(self.service) |= Set::from(is_unannounced) << self.host;
            let backoff =
                if has(in_backoff[now as usize], self.host) { INCIDENT_BACKOFF } else { 0 };
            // The restart that an agent announces for a failed check excuses no emergency.
            let announced = self.service.map_or(0, |_| settings.announced_time());
            let is_due =
                downtime.total > announced.max(settings.incident_after.unwrap_or(0) + backoff);
            downtime.overdue = if is_unannounced && is_due { downtime.overdue + 1 } else { 0 };
            if downtime.overdue > DELIVERY {
                let service = self
                    .service
                    .map_or(String::new(), |service| format!("{} on ", SERVICES[service]));
                let host = &HOSTS[self.host].name;
                let total = clock_time(downtime.total);
                let text =
                    format!("{service}{host} has been down for over {total}, and has no open page");
                return Some(Promise::OutagePages.broken(now, text));
            }
        }
        None
    }

    /// Returns whether a host that last `worked` at that time was down at a page, or has failed
    /// together with its outage.
    fn belongs_to_outage(self, alert: &Alert<'_>, truth: &Truth<'_>, worked: Seconds) -> bool {
        let has_returned =
            worked > alert.written + DETECTION && self.fails(truth.at(alert.written));
        worked <= alert.written + LATECOMER && !has_returned
    }

    fn is_in(self, alert: &Alert<'_>, truth: &Truth<'_>, began: Seconds, now: Seconds) -> bool {
        let has_owner = !truth.scenario.settings.owners || alert.notice.labels.contains_key("team");
        let has_symptom = || match self.service {
            Some(service) if alert.is_about_service(SERVICES[service]) => true,
            // A host that has returned without its service has not recovered.
            Some(_) => {
                alert.is_about_hosts()
                    && has(truth.ever(began..=now, |facts| facts.maybe_down), self.host)
            }
            None => alert.is_about_hosts(),
        };
        let notice = alert.notice;
        let is_half = notice.rule.starts_with("half") || 2 * notice.affected >= notice.total;
        let is_of_parent = truth.scenario.settings.monitors > 1
            && alert.scope
                & *SWITCHES
                & truth.ever(before(alert.written, DETECTION), |facts| facts.maybe_down)
                != 0;
        let latecomer =
            if alert.scope.count_ones() > 1 && (is_half || is_of_parent) { LATECOMER } else { 0 };
        alert.is_page()
            && alert.is_open(now)
            && has(alert.hosts, self.host)
            && alert.written + latecomer >= began
            && has_owner
            && has_symptom()
    }
}

/// Returns whether more than half of the hosts of a page may have failed again at a time. Hosts that
/// have never come back do not count.
fn is_relapse(alert: &Alert<'_>, truth: &Truth<'_>, time: Seconds) -> bool {
    let failing = truth.ever(before(time, DETECTION), |facts| alert.may_have_symptom(facts));
    let is_most = |hosts: Set| 2 * (alert.hosts & hosts).count_ones() > alert.notice.affected;
    let stayed_down = || {
        let since = alert.written.saturating_sub(DETECTION / 2);
        truth.always(since..=time, |facts| alert.have_symptom(facts))
    };
    is_most(failing) && is_most(failing & !stayed_down())
}
