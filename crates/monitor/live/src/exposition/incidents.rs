//! The series of incidents. Alerts take their labels from a series that never changes them.

use std::{io, sync::Arc};

use heartprobe_incident_types::{Incident, summary_label::shorten};

use super::{monitor::IDENTITY, text::Text};
use crate::snapshot::Live;

const NAME: &str = "heartprobe_incident_affected";
const WAVE: &str = "incident_wave";
const SUMMARY: &str = "summary";
const NOTE: &str = "heartprobe_incident_note";
const TEXT: &str = "heartprobe_incident_text";

/// An alert of Prometheus cannot be acknowledged, so a silence ends it.
const fn is_alerting(incident: &Incident) -> bool {
    incident.headline.ended.is_none() && !incident.is_muted()
}

pub(super) fn write(
    text: &mut Text<'_>,
    incidents: &[Arc<Incident>],
    live: &Live,
) -> io::Result<()> {
    text.family(
        NAME,
        "gauge",
        "Hosts in an incident: at least 1 while it is open, 0 once it is silenced and for a while after its end.",
    );
    for incident in incidents {
        let headline = &incident.headline;
        let scope = headline.scope_text();
        let total = headline.total.to_string();
        let cause = shorten(&headline.cause);
        let own = [
            ("kind", headline.kind.name()),
            ("scope", &scope),
            ("severity", headline.severity.name()),
            ("id", &headline.id),
            ("total", &total),
            ("since", &headline.since_text),
            ("cause", &cause),
            ("url", &headline.url),
        ];
        // An incident without it keeps its labels, even a configured one of this name.
        let has_summary = !headline.summary.is_empty();
        let shared = headline.labels.iter().map(|(name, value)| {
            // As Prometheus resolves conflicts.
            let mut free = name.clone();
            while own.iter().any(|(name, _)| *name == free)
                || free == WAVE
                || free == SUMMARY && has_summary
                || free != *name && headline.labels.contains_key(&free)
            {
                free.insert_str(0, "exported_");
            }
            (free.into(), value.as_str().into())
        });
        text.push(&super::text::series(NAME, own));
        // The first wave lacks the label.
        let wave = (headline.wave > 0).then(|| (WAVE.into(), headline.wave.to_string().into()));
        let summary = has_summary.then(|| (SUMMARY.into(), headline.summary.as_str().into()));
        text.labels(&shared.chain(wave).chain(summary).collect::<Vec<_>>());
        text.number(if is_alerting(incident) { incident.affected.max(1) } else { 0 });
        text.end()?;
    }
    text.family(
        NOTE,
        "gauge",
        "What has happened in an open incident since it opened, in the label note. Always 1.",
    );
    for incident in incidents {
        if is_alerting(incident) && !incident.note.is_empty() {
            let labels = [("id", &*incident.headline.id), ("note", &*shorten(&incident.note))];
            text.sample(NOTE, labels, 1)?;
        }
    }
    text.family(
        TEXT,
        "gauge",
        "Hosts that an open incident affects now, with its sentence in the label text.",
    );
    // By the value, the rules prefer the monitor of a cluster that sees the worst.
    for incident in incidents.iter().filter(|incident| is_alerting(incident)) {
        let sentence = live.alert_text(incident);
        let labels = [("id", &*incident.headline.id), ("text", &*shorten(&sentence))];
        text.sample(TEXT, labels, incident.affected.into())?;
    }
    Ok(())
}

/// Writes what else the rules need of each open incident. As further labels of [`NAME`], these
/// would page again after an upgrade, and twice in a cluster of mixed versions.
pub(super) fn write_reported(
    text: &mut Text<'_>,
    incidents: &[Arc<Incident>],
    identity: &str,
    now: u64,
) -> io::Result<()> {
    let name = "heartprobe_incident_reported_timestamp_seconds";
    text.family(name, "gauge", "The current time, for each open incident.");
    let alerting = incidents.iter().filter(|incident| is_alerting(incident));
    for headline in alerting.map(|incident| &incident.headline) {
        let is_latency = headline.facts.slower_than_usual;
        let labels = [
            ("id", &*headline.id),
            ("kind", headline.kind.name()),
            ("symptom", if is_latency { "latency" } else { "" }),
            (IDENTITY, identity),
        ];
        text.sample(name, labels, now)?;
    }
    Ok(())
}
