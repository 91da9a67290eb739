//! An incident as the API and actions show it to other programs.

mod compat;

use std::{
    collections::BTreeMap,
    fmt,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_incident_types::{
    Evidence, Incident, IncidentFacts, IncidentKind, MeshScope, Pattern, Reference, Rule, Severity,
    Silence, Timing, WrittenTime,
};
use heartprobe_verdicts::check_failure::FailedCheck;
use serde::{Deserialize, Serialize};

use crate::{action_reports::TriedActions, delivery::Notifications};

/// An incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct IncidentReport {
    /// The same on all monitors of a cluster.
    pub id: String,
    /// The symptom.
    pub kind: IncidentKind,
    /// What its hosts have in common, such as `rack=r7`.
    pub scope: String,
    /// The scope as `summary` names it, such as `app on web-5`.
    #[serde(default)]
    pub subject: String,
    /// How urgent it is.
    pub severity: Severity,
    /// How many hosts are affected now; 0 once all have recovered.
    pub affected: u32,
    /// The most that were affected at once.
    pub peak: u32,
    /// How many hosts its scope has.
    pub total: u32,
    /// How many hosts went into maintenance or were removed, and have not worked since.
    #[serde(default)]
    pub withdrawn: u32,
    /// Distinguishes incidents of one kind and scope that are open together. The first has 0.
    #[serde(default)]
    pub wave: u32,
    /// How often most of its hosts recovered and then failed again.
    #[serde(default)]
    pub relapses: u32,
    /// Whether its hosts went on to its `successors` without a recovery.
    #[serde(default)]
    pub continued: bool,
    /// The name of the rule that opened it; empty or `unknown` if that was not recorded.
    #[serde(default)]
    pub rule: String,
    /// That rule in words; empty if it is not known.
    #[serde(default)]
    pub reason: String,
    /// The incident in one sentence.
    pub summary: String,
    /// `summary` without the total of the page, if it ends with that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting_summary: Option<String>,
    /// The times in `summary`.
    #[serde(default)]
    pub times: Vec<WrittenTime>,
    /// The dead parent, the first measurement, the names of hosts, or the cause of a single host's verdict; may be empty.
    pub cause: String,
    /// The total at the moment of the page, such as `now 70 of 741 down`; may be empty.
    #[serde(default)]
    pub tally: String,
    /// What `cause` and `tally` say, as fields.
    #[serde(default = "IncidentFacts::missing")]
    pub facts: IncidentFacts,
    /// The most common reason why the checks of its services fail or last failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<FailedCheck>,
    /// The first such reason, if it was another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_check: Option<FailedCheck>,
    /// How bad it is or last was, such as `loses 30 % of pings`, for kinds that have a measure.
    #[serde(default)]
    pub measurement: Option<String>,
    /// The address of its page.
    pub url: String,
    /// The labels that all hosts of its scope share.
    pub labels: BTreeMap<String, String>,
    /// When its first symptom began.
    pub since: String,
    /// When its last host recovered, apart from those that continue in another incident; `null`: not yet.
    pub until: Option<String>,
    /// For loss, delay and MTU: `dated` if the pings changed at `since`, or `noticed` if the
    /// monitor only noticed the change then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub onset: Option<String>,
    /// The same for `until`, or `usual` if the delay has stayed and counts as usual from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ending: Option<String>,
    /// When it was closed; `null`: it is open.
    pub ended: Option<String>,
    /// What points to its cause.
    pub evidence: Evidence,
    /// The smaller incidents that were open in its scope when it began.
    pub follows: Vec<Reference>,
    /// The incidents of members that did not recover with the others.
    pub successors: Vec<Reference>,
    /// If the mesh has found it: `from` and `to` of the matrix that shows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mesh: Option<[String; 2]>,
    /// What rules and agents have tried for its hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tried: Option<TriedActions>,
    /// When it opened, and whom it has notified. Only the API has this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notified: Option<Notifications>,
    /// Who has silenced it, unless somebody has ended that silence.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silenced: Option<SilenceReport>,
}

/// The silence of an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SilenceReport {
    /// Who has added it.
    pub author: Option<String>,
    /// Why, for people.
    pub reason: String,
    /// When it was added.
    pub since: String,
    /// When somebody ended it before the recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

impl From<&Silence> for SilenceReport {
    fn from(silence: &Silence) -> Self {
        Self {
            author: silence.author.clone(),
            reason: silence.reason.clone(),
            since: rfc3339(silence.since),
            until: silence.until.map(rfc3339),
        }
    }
}

/// Shows `silenced by ann: no power`.
impl fmt::Display for SilenceReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("silenced")?;
        if let Some(author) = &self.author {
            write!(f, " by {author}")?;
        }
        if !self.reason.is_empty() {
            write!(f, ": {}", self.reason)?;
        }
        Ok(())
    }
}

impl IncidentReport {
    /// Returns whether it is over because hosts have recovered. Stragglers are in `successors`.
    pub const fn has_recovered(&self) -> bool {
        self.until.is_some() && !self.has_withdrawn() && !self.continued
    }

    /// Returns for people why its checks fail, or else why it opened; may be empty.
    pub fn explanation(&self) -> String {
        let cause = self.facts.explanation.as_ref().unwrap_or(&self.cause);
        self.check.as_ref().map_or_else(|| cause.clone(), ToString::to_string)
    }

    /// Returns whether it is over only because its delay now counts as usual.
    pub fn is_now_usual(&self) -> bool {
        self.ending.as_deref() == Some(Timing::Usual.name())
    }

    /// Returns for `since` and `until` whether the monitor only noticed the change then.
    pub fn are_only_noticed(&self) -> [bool; 2] {
        [&self.onset, &self.ending].map(|timing| timing.as_deref() == Some(Timing::Noticed.name()))
    }

    /// Returns whether it is about a fault of the monitor, or about a group as a whole.
    pub fn is_without_hosts(&self) -> bool {
        match self.scope.strip_prefix("unwatched=").and_then(|id| id.split('/').next()) {
            Some(cause) => !matches!(cause, "unreachable" | "unresolved" | "stale-address"),
            None => self.total == 0 && self.scope.starts_with("group="),
        }
    }

    /// Returns whether it counts hosts that came back, and not hosts that are down.
    pub fn is_of_restarts(&self) -> bool {
        self.rule == Rule::Restarts.name()
    }

    /// Returns whether hosts left the incident without a recovery.
    pub const fn has_withdrawn(&self) -> bool {
        self.withdrawn > 0
    }
}

/// Returns a time in ms since the Unix epoch as in RFC 3339.
pub fn rfc3339(time: u64) -> String {
    const LAST: u64 = 253_402_300_799_999;
    humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_millis(time.min(LAST))).to_string()
}

impl From<&Incident> for IncidentReport {
    fn from(incident: &Incident) -> Self {
        let headline = &incident.headline;
        let path = headline.scope.path().filter(|_| headline.pattern != Pattern::Monitors);
        Self {
            id: headline.id.clone(),
            kind: headline.kind,
            scope: headline.scope_text(),
            subject: headline.subject(),
            severity: headline.severity,
            affected: incident.affected,
            peak: incident.peak,
            total: headline.short_group().map_or(headline.total.max(incident.peak), |_| 0),
            withdrawn: incident.withdrawn,
            wave: headline.wave,
            relapses: incident.relapses(),
            continued: incident.is_continued(),
            rule: headline.rule.name().to_owned(),
            reason: match headline.rule {
                Rule::Unknown => String::new(),
                rule => rule.explanation().to_owned(),
            },
            summary: incident.summary.clone(),
            lasting_summary: incident.lasting_summary.clone(),
            times: incident.times.clone(),
            cause: headline.lasting_cause().to_owned(),
            tally: headline.tally.clone(),
            facts: headline.facts.clone(),
            check: incident.check.clone(),
            first_check: incident
                .first_check
                .clone()
                .filter(|first| Some(first) != incident.check.as_ref()),
            measurement: incident
                .measurement
                .map(|measured| measured.text(incident.is_of_requests)),
            url: headline.url.clone(),
            labels: headline.labels.clone(),
            since: rfc3339(headline.since),
            until: incident.until().map(rfc3339),
            onset: incident.onset.map(|onset| onset.name().to_owned()),
            ending: incident.recovered.and(incident.ending).map(|ending| ending.name().to_owned()),
            ended: headline.ended.map(rfc3339),
            evidence: incident.evidence.clone(),
            follows: incident.follows.clone(),
            successors: incident.successors.clone(),
            tried: None,
            notified: None,
            silenced: incident.silenced().map(Into::into),
            mesh: path.map(|scope| match scope {
                MeshScope::Zones(zones) => zones.each_ref().map(|zone| {
                    if zone.is_empty() { String::new() } else { MeshScope::zone_text(zone) }
                }),
                MeshScope::Host(_) | MeshScope::Backbone(_) => Default::default(),
            }),
        }
    }
}
