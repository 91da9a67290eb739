//! Incidents as alerts of Alertmanager, which has no status field: an alert is resolved if `endsAt` is past by Alertmanager's clock.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::{ActionPhase, orders::event::IncidentNotice};

/// How long an alert fires after the last request, as with the shipped rules after the last scrape. Without `endsAt` it would
/// resolve five minutes after the monitor stops.
const LIFETIME: Duration = Duration::from_hours(24);

/// How far Alertmanager's clock may be behind before an end is sent again. It ignores an end in its future, because of two
/// future ends the later one counts.
const TOLERANCE: Duration = Duration::from_secs(3);

/// Returns whether Alertmanager, whose clock showed `date`, may have ignored an end that was made at `now`.
pub fn is_behind(date: SystemTime, now: SystemTime) -> bool {
    date + TOLERANCE < now
}

/// Returns the alert of an incident at `now`.
pub fn alert(action: ActionPhase, notice: &IncidentNotice, now: SystemTime) -> Value {
    let incident = &notice.report;
    let mut annotations = json!({"summary": incident.summary});
    if let Some(output) = &notice.output {
        annotations["output"] = output.as_str().into();
    }
    let mut labels = incident.labels.clone();
    let own = [
        ("alertname", "HeartprobeIncident"),
        ("id", &incident.id),
        ("kind", incident.kind.name()),
        ("scope", &incident.scope),
        ("severity", incident.severity.name()),
    ];
    labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
    // As in the metrics, the first wave lacks the label.
    if incident.wave > 0 {
        labels.insert("incident_wave".to_owned(), incident.wave.to_string());
    }
    // Times in this form sort as text.
    let text = |time: SystemTime| {
        humantime::format_rfc3339_millis(time.max(SystemTime::UNIX_EPOCH)).to_string()
    };
    let end = match action {
        ActionPhase::Start => text(now + LIFETIME),
        ActionPhase::End => {
            let past = text(now - TOLERANCE - Duration::from_secs(1));
            let recovered = incident.until.clone().filter(|until| *until < past);
            recovered.unwrap_or(past)
        }
    };
    // Alertmanager refuses an end before the start.
    let start = incident.since.as_str().min(&end);
    json!({
        "labels": labels, "annotations": annotations,
        "startsAt": start, "endsAt": end, "generatorURL": incident.url,
    })
}
