//! Completes the report of a monitor up to 0.8.0, which has its facts only in words.

use std::time::UNIX_EPOCH;

use heartprobe_incident_types::{IncidentKind, compat, text};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::IncidentReport;

impl Serialize for IncidentReport {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Self::serialize(self, to)
    }
}

impl<'de> Deserialize<'de> for IncidentReport {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let mut report = Self::deserialize(from)?;
        if report.subject.is_empty() {
            report.subject = text::subject(&report.scope, report.facts.ambiguous);
        }
        if report.facts.are_missing {
            let is_of_group = report.kind == IncidentKind::Down && report.is_without_hosts();
            report.facts = compat::facts(report.kind, &report.cause, &report.tally, is_of_group);
            report.lasting_summary = compat::without_tally(&report.summary, &report.tally);
            let withdrawn = compat::withdrawn(&report.summary).unwrap_or_default();
            report.withdrawn = report.withdrawn.max(withdrawn);
            let known = [Some(&report.since), report.until.as_ref()].map(|time| {
                let time = humantime::parse_rfc3339(time?).ok()?;
                Some(time.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
            });
            report.times = compat::times(report.kind, &report.summary, known);
        }
        Ok(report)
    }
}
