//! The alerts that the pager shows, and which hosts the person on call would take them to mean.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

use super::{
    DELIVERY, DETECTION, Promise, Violation,
    truth::{Facts, Truth, before},
};
use crate::{
    fleet::{self, ALL, SERVICES, SITES, SPARE, Set, filter, members, with_children, with_label},
    messages::{Message, Notice},
    scenario::{Fault, Scenario, Seconds},
};

/// One incident, from the message that opens it at the pager to the one that ends it.
pub struct Alert<'a> {
    /// The first message, and its repeats and updates.
    pub starts: Vec<&'a Message>,
    pub end: Option<&'a Message>,
    pub notice: &'a Notice,
    /// When the monitor wrote the first message.
    pub written: Seconds,
    /// The hosts of its scope.
    pub scope: Set,
    /// Those of them that have all its labels.
    pub hosts: Set,
    /// When the operator silenced it.
    pub silenced: Option<Seconds>,
    /// From when on a silence that has ended may cause another page.
    pub unsilenced: Option<Seconds>,
    /// Whether that end has certainly reached all monitors, so that it covers nothing any more.
    pub is_void: bool,
}

impl Alert<'_> {
    pub fn is_page(&self) -> bool {
        self.notice.severity == "critical"
    }

    pub fn is_open(&self, now: Seconds) -> bool {
        let has_lapsed = self.is_void && self.unsilenced.is_some_and(|end| end + DETECTION <= now);
        self.starts[0].received <= now
            && self.end.is_none_or(|end| now < end.received)
            && !has_lapsed
    }

    /// Returns whether it says that a group has too few working hosts, as an empty one has.
    pub fn is_about_a_group(&self) -> bool {
        matches!(&*self.notice.rule, "none_up" | "min_up")
    }

    /// Returns whether it says that some hosts of a group work, but too few.
    pub fn leaves_some_working(&self) -> bool {
        let text = &self.notice.summary;
        self.notice.rule == "min_up" && !text.contains(": no host") && !text.contains(": 0 of")
    }

    /// Returns whether it says that its hosts do not answer, or cannot be asked.
    pub fn is_about_hosts(&self) -> bool {
        matches!(&*self.notice.kind, "down" | "unwatched")
    }

    /// Returns for how long after their last failure it may count hosts. Loss is a rate over the
    /// last 64 pings, by `docs/reference/loss.md`.
    pub fn evidence_window(&self, truth: &Truth<'_>) -> Seconds {
        let window = 64 * 5;
        let recent = truth.during(before(self.written, window + DETECTION));
        let mut down: Vec<_> = recent.map(|facts| facts.maybe_down & self.scope).collect();
        down.insert(0, 0);
        let gaps = down.windows(2).filter(|pair| pair[1] & !pair[0] != 0).count();
        DETECTION + DELIVERY + if self.notice.kind == "loss" && gaps > 1 { window } else { 0 }
    }

    pub fn is_about_service(&self, service: &str) -> bool {
        match &*self.notice.kind {
            "service" => members(self.notice.services()).any(|named| SERVICES[named] == service),
            kind => kind == "zombie",
        }
    }

    /// Returns the hosts that may have its symptom.
    pub fn may_have_symptom(&self, facts: &Facts) -> Set {
        match &*self.notice.kind {
            _ if self.is_about_a_group() => {
                facts.maybe_failing() | !facts.listed_everywhere | self.moved(facts)
            }
            "down" => facts.maybe_down,
            "zombie" | "service" | "unwatched" => facts.maybe_failing(),
            _ => facts.maybe_unwell(),
        }
    }

    /// Returns the hosts that certainly have its symptom.
    pub fn have_symptom(&self, facts: &Facts) -> Set {
        match &*self.notice.kind {
            "down" => facts.dead,
            "unwatched" => facts.down & !facts.dead & !facts.restarting,
            _ => {
                let services = SERVICES.iter().zip(facts.stopped);
                let named = services.filter(|(name, _)| self.is_about_service(name));
                named.fold(0, |all, (_, stopped)| all | stopped)
            }
        }
    }

    /// Returns the hosts that are missing from its group because they are in another.
    pub fn moved(&self, facts: &Facts) -> Set {
        if self.notice.scope.contains(SPARE) {
            !facts.moved
        } else if self.notice.scope == "group=*" && self.notice.summary.contains(SPARE) {
            ALL
        } else {
            facts.moved
        }
    }

    /// Returns the hosts that its first message may count.
    pub fn suspects(&self, truth: &Truth<'_>) -> Set {
        self.hosts
            & truth.believed(self.written, self.evidence_window(truth), |facts| {
                self.may_have_symptom(facts)
            })
    }

    /// Returns the hosts that have shown its symptom for so long that they must have a verdict.
    pub fn detected(&self, truth: &Truth<'_>, now: Seconds) -> Set {
        truth.always(before(now, DETECTION), |facts| {
            // A host that is down cannot show that its service has stopped.
            let hidden = if self.is_about_hosts() { 0 } else { facts.maybe_down };
            self.have_symptom(facts) & facts.accountable() & !hidden
        })
    }

    /// Returns the hosts that certainly had a page once its first message was written.
    pub fn announced(&self, truth: &Truth<'_>) -> Set {
        if !self.is_page() || self.is_about_a_group() {
            return 0;
        }
        let all = self.suspects(truth);
        let suspects = all & !truth.scenario.settings.elastic();
        if all.count_ones() <= self.notice.affected {
            suspects
        } else {
            suspects & self.detected(truth, self.written)
        }
    }

    /// Returns the announced hosts that cannot have been well for `resolve_after` by `time`.
    pub fn unresolved(&self, truth: &Truth<'_>, time: Seconds) -> Set {
        let mut hosts = self.announced(truth);
        // In each second, the hosts whose verdict is certainly bad.
        let mut failing = vec![hosts];
        // A verdict outlasts its outage until the next ping, so a page can follow a recovery.
        let quiet = truth.scenario.settings.resolve_after.saturating_sub(DETECTION / 2).max(1);
        for now in self.written..=time {
            let facts = truth.at(now);
            let last = failing[failing.len() - 1];
            if hosts == 0 || facts.has_amnesia {
                return 0;
            }
            failing.push(
                last & self.have_symptom(facts) & facts.listed_anywhere | self.detected(truth, now),
            );
            hosts &= failing.iter().rev().take(quiet as usize).fold(0, |all, hosts| all | hosts);
            hosts &= !facts.excused & !facts.unrecognised;
        }
        hosts
    }

    pub fn breaks(&self, promise: Promise, at: Seconds, text: &str) -> Violation {
        promise.broken(at, format!("[{}] {text}", self.starts[0].body.target))
    }
}

pub fn collect<'a>(scenario: &Scenario, messages: &'a [Message]) -> Vec<Alert<'a>> {
    let labelled = |name: &str, value: &str| match (name, value) {
        ("service", _) => ALL,
        ("group", SPARE) => scenario.hosts_with(Fault::MoveToGroup),
        _ => with_label(name, value),
    };
    let mut alerts: Vec<Alert<'_>> = Vec::new();
    for message in messages {
        let Some(notice) = &message.body.incident else {
            continue;
        };
        let mut open = alerts.iter_mut().filter(|alert| alert.end.is_none());
        match open.find(|alert| alert.starts[0].body.target == message.body.target) {
            Some(alert) if message.is_start() => alert.starts.push(message),
            Some(alert) => alert.end = Some(message),
            None if message.is_start() => {
                let terms = notice.scope.split(',');
                let scope = if notice.scope == "group=*" {
                    let words = notice.summary.split([' ', ',']);
                    words.fold(0, |all, word| all | labelled("group", word))
                } else {
                    terms.fold(ALL, |all, term| all & hosts_of(term, &labelled))
                };
                let labels = notice.labels.iter();
                alerts.push(Alert {
                    starts: vec![message],
                    end: None,
                    notice,
                    written: message.written(),
                    silenced: None,
                    unsilenced: None,
                    is_void: false,
                    scope,
                    hosts: labels.fold(scope, |all, (name, value)| all & labelled(name, value)),
                });
            }
            None => {}
        }
    }
    alerts
}

/// Reads one term of a scope, by the table in `docs/reference/incidents.md`.
fn hosts_of(term: &str, labelled: &dyn Fn(&str, &str) -> Set) -> Set {
    let named = |id: &str| with_label("target", id.split('/').nth(1).unwrap_or_default());
    match term.split_once('=') {
        None => ALL,
        Some(("target" | "service", id)) => named(id),
        Some(("parent", id)) => with_children(named(id)),
        Some(("network", prefix)) => {
            let prefix: Ipv4Net = prefix.parse().unwrap();
            let contains =
                |host, is_readdressed| prefix.contains(&fleet::address(host, is_readdressed));
            filter(ALL, |host| contains(host, false) || contains(host, true))
        }
        Some(("gateway", address)) => {
            let [_, site, ..] = address.parse::<Ipv4Addr>().unwrap().octets();
            with_label("site", SITES[usize::from(site)])
        }
        Some(("unwatched", cause)) => match cause.split('/').next() {
            Some("unreachable" | "unresolved" | "stale-address") => ALL,
            _ => 0,
        },
        Some((name, value)) => labelled(name, value),
    }
}
