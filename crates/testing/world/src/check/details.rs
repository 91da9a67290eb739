//! Each reason, count, drain and restart in a message agrees with the world at that moment.

use super::{
    DELIVERY, DETECTION, MINUTE, Promise, Violation,
    alerts::Alert,
    claims::{ALL_SERVICES, Reason, Restarter},
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{ALL, IN_GROUP, POSTGRES, SERVICES, Set, has, members, widen, with_label},
    messages::{Message, Notice},
    play::Record,
    scenario::Seconds,
};

/// 34 % of the databases.
pub const MAX_DRAINED: u32 = 4;

/// The load balancer's file, and the monitor's record of a restart, follow within this time.
const LAG: Seconds = 5;

pub fn check(truth: &Truth<'_>, alerts: &[Alert<'_>], record: &Record) -> Vec<Violation> {
    let mut found = Vec::new();
    let outages = alerts.iter().filter(|alert| {
        alert.is_page() && (alert.notice.kind == "down" || alert.notice.is_about_services())
    });
    for alert in outages.filter(|alert| !alert.is_about_a_group()) {
        for &message in alert.starts.iter().chain(&alert.end) {
            let details = Details::new(truth, record, alert, message);
            let wrong = details
                .wrong_service()
                .or_else(|| details.wrong_reason())
                .or_else(|| details.wrong_count())
                .or_else(|| details.wrong_drain())
                .or_else(|| Restarter::all().find_map(|by| details.wrong_restarts(by)));
            found.extend(
                wrong.map(|text| alert.breaks(Promise::TrueDetails, message.received, &text)),
            );
        }
    }
    found
}

/// Returns when each restart began, with its host.
pub fn restarts(record: &Record, by: Restarter) -> Vec<(Seconds, Set)> {
    let orders = match by {
        Restarter::HostRule => &record.messages,
        Restarter::ServiceRule => &record.commands.revive,
        Restarter::Agent(service) => {
            let restarts = record.agent_restarts.iter();
            let of_service = restarts.filter(|restart| restart.service == service);
            return of_service.map(|run| (run.at, 1 << run.host)).collect();
        }
    };
    let starts = orders.iter().filter(|order| order.is_start() && order.body.incident.is_none());
    starts.map(|order| (order.received, with_label("target", &order.body.target))).collect()
}

/// One message of an alert.
struct Details<'a> {
    truth: &'a Truth<'a>,
    record: &'a Record,
    alert: &'a Alert<'a>,
    message: &'a Message,
    notice: &'a Notice,
    now: Seconds,
    /// The services that the alert names.
    named: Set,
    /// The hosts about which the monitors may be mistaken.
    blurred: Set,
}

impl<'a> Details<'a> {
    fn new(
        truth: &'a Truth<'a>,
        record: &'a Record,
        alert: &'a Alert<'a>,
        message: &'a Message,
    ) -> Self {
        let notice = message.body.incident.as_ref();
        let notice = notice.expect("a message of an alert");
        let now = message.written();
        Self {
            truth,
            record,
            alert,
            message,
            notice,
            now,
            named: alert.notice.services() | notice.services(),
            blurred: truth.blurred(alert.written..=now),
        }
    }

    fn is_first(&self) -> bool {
        std::ptr::eq(self.message, self.alert.starts[0])
    }

    fn may_be_about(&self, service: usize) -> bool {
        self.named == 0 || has(self.named, service)
    }

    /// Returns the hosts that may be dead, or may lack one of these services.
    fn may_lack(&self, services: Set) -> Set {
        let lacking = |facts: &Facts| facts.maybe_down | facts.without(services);
        self.blurred | self.truth.ever(before(self.now, DETECTION), lacking)
    }

    fn wrong_service(&self) -> Option<String> {
        let works = |&service: &usize| self.may_lack(1 << service) & self.alert.hosts == 0;
        let service = members(self.named).find(works).filter(|_| self.is_first())?;
        Some(format!("accuses {}, which works", SERVICES[service]))
    }

    fn wrong_reason(&self) -> Option<String> {
        let truth = self.truth;
        let alert = self.alert;
        let Some(reason) = self.notice.reason() else {
            // The agents of all its hosts have had the time to send one.
            let is_known = truth.scenario.settings.report.is_some()
                && self.is_first()
                && self.notice.is_about_services()
                && self.is_undisturbed()
                && truth.ever(before(self.now, MINUTE), |facts| facts.maybe_down) & alert.hosts
                    == 0;
            return is_known.then(|| "gives no reason".into());
        };
        let service = SERVICES[reason.service()];
        if !self.may_be_about(reason.service()) {
            return Some(format!("gives the reason of {service}, another service"));
        }
        // A reason outlasts its agent by a minute, and a later message may repeat it.
        let since = if self.blurred & alert.hosts == 0 {
            alert.written.saturating_sub(MINUTE + DETECTION)
        } else {
            0
        };
        let failed = truth.ever(since..=self.now, |facts| match reason {
            Reason::Exit(POSTGRES) => facts.stopped[POSTGRES] & !facts.hung,
            Reason::Exit(service) => facts.stopped[service],
            Reason::Timeout => facts.hung,
        });
        (failed & alert.hosts == 0).then(|| format!("gives a reason that {service} does not have"))
    }

    /// A page for services counts the hosts that lack them. A page for dead hosts counts only
    /// those.
    fn wrong_count(&self) -> Option<String> {
        let notice = self.notice;
        let alert = self.alert;
        // A host that has returned without its service stays in the incident of its death.
        if !self.is_first() && (notice.kind == "down" || !self.message.is_start()) {
            return None;
        }
        let lacking = self.may_lack(match self.named {
            0 if notice.is_about_services() => ALL_SERVICES,
            named => named,
        });
        let claimed = notice.affected + notice.already_down();
        let most = (alert.scope & lacking).count_ones();
        if claimed > most {
            return Some(format!("counts {claimed} hosts, but at most {most} fail"));
        }
        let (down, _) = notice.totals().filter(|_| self.is_first())?;
        // The page of a lone host gives the total of its group.
        let scope = match alert.scope.count_ones() {
            1 => widen(alert.scope, &*IN_GROUP),
            _ => alert.scope,
        };
        let most = (scope & lacking).count_ones();
        let least = (scope & self.must_count()).count_ones();
        (self.blurred & scope == 0 && !(least..=most).contains(&down))
            .then(|| format!("says {:?}, but {least} to {most} are", notice.tally))
    }

    /// Returns the hosts that the total of a page for one service must include.
    fn must_count(&self) -> Set {
        let settings = self.truth.scenario.settings;
        if self.notice.kind != "service" || settings.announced_time() > 0 {
            return 0;
        }
        let period = before(self.now, DETECTION + DELIVERY);
        let lacking = self.truth.always(period, |facts| {
            (facts.without(self.named) & !facts.maybe_down | facts.dead & !facts.maybe_hidden())
                & facts.accountable()
        });
        lacking & !settings.elastic()
    }

    /// Returns whether the monitors have seen everything that has happened to the alert's hosts.
    fn is_undisturbed(&self) -> bool {
        let since = self.alert.written.saturating_sub(5 * MINUTE);
        self.blurred & self.alert.hosts == 0 && self.truth.is_calm(since.max(DETECTION)..=self.now)
    }

    /// The rule `drain` belongs to postgres, and the rule `balance` to the whole host.
    fn wrong_drain(&self) -> Option<String> {
        let truth = self.truth;
        let alert = self.alert;
        let claimed = self.notice.drained();
        let settings = truth.scenario.settings;
        let by_service =
            if settings.service_rules && self.may_be_about(POSTGRES) { ALL } else { 0 };
        let by_host = if settings.balancer { with_label("team", "data") } else { 0 };
        let samples =
            |hosts: &'a [Set]| hosts.iter().skip(self.now as usize).take(LAG as usize + 1);
        // Between two writes in close succession, a drain can begin and end unseen.
        let is_blind = |file: &[Set]| {
            let changes = |from: Seconds| {
                let mut steps = file.windows(2).skip(from as usize).take(LAG as usize);
                steps.any(|pair| pair[0] != pair[1])
            };
            changes(self.now.saturating_sub(LAG)) && changes(self.now)
        };
        let is_exact = self.message.is_start()
            && self.is_undisturbed()
            && !is_blind(&self.record.backends)
            && !is_blind(&self.record.drained);
        let drained = if is_exact {
            // `backends` does not show what only some monitors have dropped.
            let dropped = samples(&self.record.backends)
                .fold(0, |all, serving| all | if settings.monitors > 1 { ALL } else { !serving });
            by_host & dropped
                | by_service & samples(&self.record.drained).fold(0, |all, hosts| all | hosts)
        } else {
            // A closing message looks back, and the files do not show the shortest drains.
            by_host | by_service
        };
        let mut most = (alert.hosts & drained).count_ones();
        // Only a window, another rule or another monitor can add to `at_most`.
        if !settings.balancer && settings.monitors == 1 && truth.blurred(0..=self.now) == 0 {
            most = most.min(MAX_DRAINED);
        }
        if claimed > most {
            return Some(format!("calls {claimed} hosts drained, but {most} are for it"));
        }
        // In a part of a scope, other incidents may have the drained hosts.
        let has_all = self.notice.affected == alert.hosts.count_ones();
        let is_known = is_exact && has_all && self.named == 1 << POSTGRES && settings.monitors == 1;
        let drained_at = |time| self.record.drained.get(time as usize).copied().unwrap_or(0);
        let period = before(self.now + LAG, 2 * LAG).map(drained_at);
        let least = period.fold(alert.hosts, |all, out| all & out).count_ones();
        (is_known && claimed < least)
            .then(|| format!("calls {claimed} hosts drained, but {least} have been for a while"))
    }

    fn wrong_restarts(&self, by: Restarter) -> Option<String> {
        let truth = self.truth;
        let alert = self.alert;
        let (times, hosts) = self.notice.restarts(by);
        let words = by.words();
        if times > 0 && !by.service().is_none_or(|service| self.may_be_about(service)) {
            return Some(format!("says \"{words}\", which was for another service"));
        }
        // A monitor that fails can record an attempt without making it.
        if !truth.is_calm(DETECTION..=self.now) {
            return None;
        }
        let mut runs = restarts(self.record, by);
        runs.retain(|&(time, host)| time <= self.now + LAG && host & alert.hosts != 0);
        let most_hosts = runs.iter().fold(0, |all, run| all | run.1).count_ones();
        let is_owed = |&&(time, host): &&(Seconds, Set)| {
            let lacking = truth
                .always(time.min(alert.written)..=time.max(alert.written), |facts| {
                    facts.without(self.named) & !facts.maybe_down
                });
            alert.notice.scope.starts_with("service=")
                && by.service().is_some_and(|service| has(self.named, service))
                && self.blurred & host == 0
                && time + LAG <= self.now
                && lacking & host != 0
        };
        let least = runs.iter().filter(is_owed).count();
        let most = runs.len();
        (!(least..=most).contains(&(times as usize)) || hosts > most_hosts).then(|| {
            format!(
                "says {words} {times} times on {hosts} hosts, \
                 but the truth is {least} to {most} times on up to {most_hosts}"
            )
        })
    }
}
