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
            // Such a monitor does not say whether the name is unique.
            let may_be_ambiguous = report.facts.ambiguous || report.facts.are_missing;
            report.subject = text::subject(&report.scope, may_be_ambiguous);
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::incident;

    #[test]
    fn subject_keeps_the_group_if_the_monitor_sends_no_facts() {
        let mut sent = serde_json::to_value(IncidentReport::from(&incident("a"))).unwrap();
        sent["scope"] = "target=staging/sql-1".into();
        let fields = sent.as_object_mut().unwrap();
        fields.remove("subject");
        fields.remove("facts");
        let report: IncidentReport = serde_json::from_value(sent).unwrap();
        assert_eq!(report.subject, "staging/sql-1");
    }
}
