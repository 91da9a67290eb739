//! What an incident says has been tried: "drained; rule restart ran twice, last at 12:54".

use heartprobe_incidents::{Incident, IncidentKind, WrittenTime};
use heartprobe_live::{
    action_reports::TriedActions,
    incidents::{
        IncidentBoard, Incidents,
        report::{IncidentReport, rfc3339},
    },
};

use super::{
    ActionBoard,
    attempts::{Attempts, HostCount, MAX_EXACT},
    drains::{self, Drains},
    episode::has_several_hosts,
};

/// Each new text is a new series in Prometheus, so the text stops changing after so many attempts.
const MAX_EXACT_IN_SERIES: u32 = 5;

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
        let drains = Drains::of(&records);
        let is_open = incident.headline.ended.is_none();
        let counted = records.iter().enumerate();
        let counted =
            counted.filter(|(position, one)| !(is_open && drains.is_past(*position, one)));
        let all = Attempts::of(counted.map(|(_, record)| &**record));
        let known = incident.members.len().max(incident.keys.len());
        let host_count = if !has_several_hosts(incident) {
            HostCount::Omitted
        } else if known >= incident.peak as usize || incident.headline.short_group().is_some() {
            HostCount::Exact
        } else {
            HostCount::AtLeast
        };
        let peak = drains::peak(&records);
        let parts = all.iter().map(|attempts| {
            let host_count = match host_count {
                HostCount::Exact if attempts.drained() > peak => HostCount::UpTo(peak),
                other => other,
            };
            let text = attempts.text(host_count, max_exact);
            (attempts.last, attempts.runs, text)
        });
        let ends = drains.ends();
        let last_end = ends.iter().map(|end| end.time).max();
        // The hosts that have passed to another incident may be drained still.
        let last_end = if incident.successors.is_empty() { last_end } else { None };
        let ended = last_end.map(|time| {
            let has_further = is_open && self.has_drains_in(&incident.groups);
            let text = drains::ended_text(has_several_hosts(incident), has_further);
            if !is_open {
                return (time, text.to_owned());
            }
            // The limit applies now. No record says whether it also ended the drains.
            let limit = ends.iter().find_map(|end| Some(self.limit_on(end)?.text(&end.rule)));
            (time, limit.map_or_else(|| text.to_owned(), |limit| format!("{limit}; {text}")))
        });
        let returns = ended.into_iter().chain(drains.failed_returns(has_several_hosts(incident)));
        let mut parts: Vec<_> = parts.chain(returns.map(|(time, text)| (time, 1, text))).collect();
        if is_open {
            let waiting = self.waiting_rules(&incident.groups).into_iter();
            parts.extend(waiting.map(|text| (incident.headline.since, 1, text)));
        }
        parts.sort_by_key(|&(last, ..)| last);
        let &(last, runs, _) = parts.last()?;
        let texts: Vec<_> = parts.into_iter().map(|(.., text)| text).collect();
        Some(TriedSummary {
            tried: TriedActions { text: texts.join("; "), last: rfc3339(last), repeated: runs > 1 },
            last,
            runs,
        })
    }

    /// Adds what has been tried to a report, and also to its summary, which is all that a page shows.
    pub fn add_tried_to_page(
        &self,
        report: &mut IncidentReport,
        incident: &Incident,
        all: &IncidentBoard,
    ) {
        if let Some(TriedSummary { tried, last, .. }) =
            self.tried(incident, &all.current(), MAX_EXACT)
            && let Some(time) = written_time(incident, last, all)
        {
            let sentence = tried.sentence(|_| time.text.clone());
            report.summary = format!("{}; {sentence}", report.summary);
            report.times.push(time);
            report.tried = Some(tried);
        }
    }

    /// Returns what has been tried, as it follows the summary of an incident in Prometheus.
    pub(super) fn alert_note(&self, incident: &Incident, all: &IncidentBoard) -> Option<String> {
        let summary = self.tried(incident, &all.current(), MAX_EXACT_IN_SERIES)?;
        let time = written_time(incident, summary.last, all);
        Some(match time.filter(|_| summary.runs <= MAX_EXACT_IN_SERIES) {
            Some(time) => summary.tried.sentence(|_| time.text),
            None => summary.tried.text,
        })
    }
}

/// Writes a time as the summary of an incident does.
fn written_time(incident: &Incident, time: u64, all: &IncidentBoard) -> Option<WrittenTime> {
    let has_date = incident.times.iter().any(|time| time.has_date);
    Some(WrittenTime::new(time, &all.locale.get()?.zone, has_date))
}
