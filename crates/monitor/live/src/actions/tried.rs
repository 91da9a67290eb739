//! What an incident says has been tried: "drained; rule restart ran twice, last at 12:54".

use std::sync::Arc;

use heartprobe_incident_types::{Incident, IncidentKind, WrittenTime};
use serde::{Deserialize, Serialize};

use super::{
    ActionBoard,
    attempts::{Attempts, HostCount, MAX_EXACT, with_last_time},
    episode::has_several_hosts,
};
use crate::{
    incidents::{
        Incidents,
        report::{IncidentReport, rfc3339},
    },
    snapshot::Live,
};

/// Each new text is a new series in Prometheus, so the text stops changing after so many attempts.
const MAX_EXACT_IN_SERIES: u32 = 5;

/// What has been tried for the hosts of an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TriedActions {
    /// The actions for people, the latest one last, without a time.
    pub text: String,
    /// When the latest action was last attempted.
    pub last: String,
    /// Whether the latest action was attempted more than once.
    pub repeated: bool,
}

impl TriedActions {
    /// Returns the text with its time, which `write` puts into words.
    pub fn sentence(&self, write: impl FnOnce(&str) -> String) -> String {
        with_last_time(&self.text, self.repeated, &write(&self.last))
    }
}

/// What has been tried, with the figures of the latest action.
pub(super) struct TriedSummary {
    pub tried: TriedActions,
    last: u64,
    runs: u32,
}

impl ActionBoard {
    /// Sums up the actions on the hosts of an outage. An incident of another kind can be open for
    /// weeks, and what happens to its hosts meanwhile is no attempt to mend it.
    pub(super) fn tried(
        &self,
        incident: &Incident,
        others: &Incidents,
        max_exact: u32,
    ) -> Option<TriedSummary> {
        let kind = incident.headline.kind;
        if !kind.is_outage() && kind != IncidentKind::Flapping {
            return None;
        }
        let records = self.of_members(incident, others);
        let all = Attempts::of(records.iter().map(Arc::as_ref));
        let known = incident.members.len().max(incident.keys.len());
        let host_count = if !has_several_hosts(incident) {
            HostCount::Omitted
        } else if known >= incident.peak as usize || incident.headline.short_group().is_some() {
            HostCount::Exact
        } else {
            HostCount::AtLeast
        };
        let texts = (all.iter()).map(|attempts| attempts.text(host_count, max_exact));
        let latest = all.last()?;
        Some(TriedSummary {
            tried: TriedActions {
                text: texts.collect::<Vec<_>>().join("; "),
                last: rfc3339(latest.last),
                repeated: latest.runs > 1,
            },
            last: latest.last,
            runs: latest.runs,
        })
    }
}

impl Live {
    fn tried(&self, incident: &Incident, max_exact: u32) -> Option<TriedSummary> {
        (self.actions).tried(incident, &self.incidents.current(), max_exact)
    }

    /// Describes an incident, with what has been tried for its hosts.
    pub fn incident_report(&self, incident: &Incident) -> IncidentReport {
        let summary = self.tried(incident, MAX_EXACT);
        IncidentReport {
            tried: summary.map(|summary| summary.tried),
            ..incident.into()
        }
    }

    /// Adds what has been tried to a report, and also to its summary, which is all that a page shows.
    pub fn add_tried_to_page(&self, report: &mut IncidentReport, incident: &Incident) {
        if let Some(TriedSummary { tried, last, .. }) = self.tried(incident, MAX_EXACT)
            && let Some(time) = self.written_time(incident, last)
        {
            let sentence = tried.sentence(|_| time.text.clone());
            report.summary = format!("{}; {sentence}", report.summary);
            report.times.push(time);
            report.tried = Some(tried);
        }
    }

    /// Returns the summary of an incident for Prometheus, followed by what has been tried.
    pub(crate) fn alert_text(&self, incident: &Incident) -> String {
        let Some(summary) = self.tried(incident, MAX_EXACT_IN_SERIES) else {
            return incident.summary.clone();
        };
        let time = self.written_time(incident, summary.last);
        let sentence = match time.filter(|_| summary.runs <= MAX_EXACT_IN_SERIES) {
            Some(time) => summary.tried.sentence(|_| time.text),
            None => summary.tried.text,
        };
        format!("{}; {sentence}", incident.summary)
    }

    /// Writes a time as the summary of an incident does.
    fn written_time(&self, incident: &Incident, time: u64) -> Option<WrittenTime> {
        let has_date = incident.times.iter().any(|time| time.has_date);
        let zone = &self.incidents.locale.get()?.zone;
        Some(WrittenTime::new(time, zone, has_date))
    }
}
