//! Whether a host that is down has paged.

use std::{fmt::Write as _, time::Duration};

use heartprobe_incident_types::{Paging, PagingState, Severity};
use heartprobe_live::{
    delivery::{Delivery, DeliveryState},
    incidents::report::{SilenceReport, rfc3339},
    overview::Overview,
};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

/// For how long an incident or a death is new.
pub(super) const NEW_FOR: Duration = Duration::from_hours(1);

/// Whether a host has paged, or when it will.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PagingReport {
    /// `paged`, `ticket`, `waiting` or `excused`.
    pub state: String,
    /// Why, for people.
    pub reason: String,
    /// When a waiting host is announced at the latest; `null` if that is not known.
    pub due: Option<String>,
    /// The id of the incident that counts the host.
    pub incident: Option<String>,
    /// When that incident opened.
    pub opened: Option<String>,
    /// The severity with which the host is announced; `null` if that is not known yet.
    pub severity: Option<Severity>,
    /// What has become of each rule's message about the incident, the worst first.
    pub deliveries: Vec<Delivery>,
}

impl From<Paging> for PagingReport {
    fn from(paging: Paging) -> Self {
        let headline = paging.incident.as_ref().map(|incident| &incident.headline);
        Self {
            state: paging.state.name().to_owned(),
            due: paging.due.map(rfc3339),
            incident: headline.map(|headline| headline.id.clone()),
            opened: headline.map(|headline| rfc3339(headline.opened)),
            severity: Some(paging.severity),
            reason: paging.reason,
            deliveries: Vec::new(),
        }
    }
}

impl PagingReport {
    /// Describes a host; `None` if it is not down.
    pub fn of(overview: &Overview<'_>, index: TargetIndex) -> Option<Self> {
        if overview.is_wholly_up(index) {
            return None;
        }
        if let Some(incident) = overview.silence_of_host(index, |_| true) {
            let silence = SilenceReport::from(incident.silenced()?);
            // The next shift must still see that somebody was woken.
            let sent = overview.own.live.notifications(incident).into_iter();
            let sent = sent.filter(|message| message.state == DeliveryState::Delivered);
            return Some(Self {
                deliveries: sent.map(|one| Delivery { state: one.state, rule: one.rule }).collect(),
                severity: Some(incident.headline.severity),
                reason: silence.to_string(),
                incident: Some(incident.headline.id.clone()),
                opened: Some(rfc3339(incident.headline.opened)),
                ..Self::excused()
            });
        }
        let key = overview.fleet.key_of(overview.fleet.target(index)?);
        let Some(paging) = overview.own.live.incidents.paging.load().get(key) else {
            // The tracker does not know a host on which only known dead services are down.
            let is_excused = overview.maintenance.contains_key(&index);
            let report = if is_excused { Self::excused } else { Self::undecided };
            return is_down(overview, index).then(report);
        };
        let mut deliveries = Vec::new();
        if let Some(incident) = &paging.incident {
            let extensions = overview.own.live.extensions.all();
            deliveries.extend(extensions.iter().flat_map(|one| one.deliveries(incident)));
            deliveries.sort();
        }
        Some(Self { deliveries, ..paging.into() })
    }

    fn excused() -> Self {
        Self {
            state: PagingState::Excused.name().to_owned(),
            reason: "a maintenance window covers what is down on this host".to_owned(),
            severity: Some(Severity::Info),
            ..Self::undecided()
        }
    }

    /// Describes a host that is down, but that the tracker does not know yet.
    pub(super) fn undecided() -> Self {
        Self {
            state: PagingState::Waiting.name().to_owned(),
            reason: "either the host failed a moment ago, or this monitor currently cannot tell whether hosts are up".to_owned(),
            due: None,
            incident: None,
            opened: None,
            severity: None,
            deliveries: Vec::new(),
        }
    }

    /// Returns whether nobody has been told of the host yet, although somebody will be.
    pub fn is_waiting(&self) -> bool {
        self.state == PagingState::Waiting.name()
    }

    /// Returns a text such as `Page delivered (pager). Alerting since 23:14, incident fbfe98.`
    /// `show` formats its time.
    pub fn sentence(&self, show: impl Fn(&str) -> String) -> String {
        let reason = &self.reason;
        let incident = self.incident.as_ref().map_or_default(|id| format!(", incident {id}"));
        let [message, present, future] = match self.severity {
            // Without a rule, the monitor does not know whether anything alerts.
            Some(Severity::Critical) if self.deliveries.is_empty() => {
                ["Page", "Open as critical", "Will page"]
            }
            Some(Severity::Critical) => ["Page", "Alerting", "Will page"],
            Some(Severity::Info) => {
                ["Message", "Listed for information", "Will be listed for information"]
            }
            _ => ["Warning", "Open as a warning", "Will warn"],
        };
        match (&*self.state, &self.opened, &self.due) {
            ("paged" | "ticket", Some(opened), _) => {
                let deliveries = self.describe_deliveries(message);
                format!("{deliveries}{present} since {}{incident}.", show(opened))
            }
            ("waiting", _, Some(due)) => format!("{future} by {}: {reason}.", show(due)),
            ("waiting", ..) => format!("No alert yet: {reason}."),
            ("excused", ..) => {
                let deliveries = self.describe_deliveries(message);
                format!("{deliveries}No page for now: {reason}{incident}.")
            }
            (state, ..) => format!("{state}: {reason}{incident}."),
        }
    }

    /// Returns a sentence for each state of delivery, such as `Page failed (chat, pager). `
    fn describe_deliveries(&self, message: &str) -> String {
        let mut text = String::new();
        for alike in self.deliveries.chunk_by(|one, next| one.state == next.state) {
            let rules: Vec<_> = alike.iter().map(|one| &*one.rule).collect();
            let _ = write!(text, "{message} {} ({}). ", alike[0].state.name(), rules.join(", "));
        }
        text
    }
}

/// How much attention a host needs, the least first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Novelty {
    /// It has been down for more than an hour, and waits for no page.
    Old,
    /// Any other host.
    Usual,
    /// It is down, and waits for its page or ticket.
    Unannounced,
}

impl Novelty {
    /// Classifies a host that has been down for so many seconds.
    pub fn of_outage(is_waiting: bool, seconds: f64) -> Self {
        if is_waiting {
            Self::Unannounced
        } else if seconds > NEW_FOR.as_secs_f64() {
            Self::Old
        } else {
            Self::Usual
        }
    }
}

pub(super) fn is_down(overview: &Overview<'_>, index: TargetIndex) -> bool {
    matches!(overview.verdict(index).state(), State::Dead | State::Zombie)
        || overview.is_behind_dead_parent(index)
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn sentence_says_whether_and_when_somebody_is_told() {
        for (mut paging, expected) in [
            (
                json!({"state": "paged", "severity": "critical", "opened": "23:14", "incident": "fb"}),
                "Open as critical since 23:14, incident fb.",
            ),
            (
                json!({"state": "paged", "severity": "critical", "opened": "23:14", "deliveries": [
                    {"rule": "pager", "state": "failed"},
                    {"rule": "chat", "state": "delivered"},
                    {"rule": "mail", "state": "delivered"},
                ]}),
                "Page failed (pager). Page delivered (chat, mail). Alerting since 23:14.",
            ),
            (
                json!({"state": "ticket", "severity": "warning", "opened": "23:14", "deliveries": [
                    {"rule": "chat", "state": "of a later release"},
                ]}),
                "Warning unknown (chat). Open as a warning since 23:14.",
            ),
            (
                json!({"state": "waiting", "severity": "critical", "due": "23:27"}),
                "Will page by 23:27: why.",
            ),
            (
                json!({"state": "waiting", "severity": "warning", "due": "23:27"}),
                "Will warn by 23:27: why.",
            ),
            (json!({"state": "waiting"}), "No alert yet: why."),
            (json!({"state": "excused"}), "No page for now: why."),
        ] {
            paging["reason"] = "why".into();
            if paging["deliveries"].is_null() {
                paging["deliveries"] = json!([]);
            }
            let paging: PagingReport = from_value(paging).unwrap();
            assert_eq!(paging.sentence(str::to_owned), expected);
        }
    }
}
