//! Incidents in the formats of chat and paging services.

use std::{fmt, time::Duration};

use heartprobe_incidents::Severity;
use heartprobe_state::{action_event::IncidentNotice, incidents::report::IncidentReport};
use hyper::header::{HeaderName, HeaderValue};
use serde_json::{Value, json};

use super::{ActionEvent, ActionPhase};

/// The longest text, in characters. PagerDuty takes 1,024; at four bytes each it also fits ntfy's 4,096 bytes, and with every
/// character escaped Discord's 2,000 characters leave room for the link.
const LONGEST_TEXT: usize = 800;

/// A service whose payload is built in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageFormat {
    /// An incoming webhook of Slack.
    Slack,
    /// A workflow of Microsoft Teams, which takes an Adaptive Card.
    Teams,
    /// A webhook of Discord.
    Discord,
    /// A topic of ntfy.
    Ntfy,
    /// PagerDuty's Events API v2.
    PagerDuty(RoutingKey),
    /// Alertmanager's `/api/v2/alerts`.
    Alertmanager,
}

/// The integration key of a PagerDuty service.
#[derive(Clone, PartialEq, Eq)]
pub struct RoutingKey(pub String);

impl fmt::Debug for RoutingKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RoutingKey")
    }
}

/// Returns the word that a message begins with.
fn status(event: &ActionEvent, notice: &IncidentNotice) -> String {
    match event.action {
        ActionPhase::End => "RESOLVED".to_owned(),
        ActionPhase::Start if notice.update => "UPDATE".to_owned(),
        ActionPhase::Start => notice.report.severity.name().to_uppercase(),
    }
}

fn shortened(text: &str) -> String {
    match text.char_indices().nth(LONGEST_TEXT) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

impl MessageFormat {
    /// Returns how often an open incident is sent again: Alertmanager resolves an alert after five minutes without news.
    pub(super) fn repeat(&self) -> Option<Duration> {
        (*self == Self::Alertmanager).then_some(Duration::from_mins(1))
    }

    /// Returns the body of a request. Label values come from inventories, so they must not become markup or mentions.
    pub(super) fn body(&self, event: &ActionEvent) -> Result<String, String> {
        let notice = event
            .incident
            .as_deref()
            .ok_or("format needs trigger: incidents")?;
        let incident = &notice.report;
        let (summary, url) = (shortened(&incident.summary), &incident.url);
        let text = format!("{} {summary}", status(event, notice));
        let body = match self {
            Self::Slack => {
                let text = text
                    .replace('&', "&amp;")
                    .replace('<', "&lt;")
                    .replace('>', "&gt;");
                json!({"text": format!("{text}\n<{url}>"), "mrkdwn": false, "unfurl_links": false})
            }
            Self::Discord => {
                let escaped = text.chars().flat_map(|char| {
                    "\\*_~`|<[#"
                        .contains(char)
                        .then_some('\\')
                        .into_iter()
                        .chain([char])
                });
                json!({"content": format!("{}\n<{url}>", escaped.collect::<String>()), "allowed_mentions": {"parse": []}})
            }
            Self::Teams => teams(&text, url),
            Self::Ntfy => return Ok(summary),
            Self::PagerDuty(key) => pagerduty(key, event.action, incident, &summary),
            Self::Alertmanager => alertmanager(incident, event),
        };
        Ok(body.to_string())
    }

    /// Returns the headers that belong to the format.
    pub(super) fn headers(&self, event: &ActionEvent) -> Vec<(HeaderName, HeaderValue)> {
        let (Self::Ntfy, Some(notice)) = (self, event.incident.as_deref()) else {
            return Vec::new();
        };
        let is_urgent = event.action == ActionPhase::Start
            && !notice.update
            && notice.report.severity == Severity::Critical;
        let headers = [
            ("content-type", "text/plain; charset=utf-8"),
            ("x-title", &format!("heartprobe: {}", status(event, notice))),
            ("x-priority", if is_urgent { "5" } else { "3" }),
            ("x-click", &notice.report.url),
        ];
        let headers = headers
            .into_iter()
            .filter_map(|(name, value)| Some((HeaderName::from_static(name), value.parse().ok()?)));
        headers.collect()
    }
}

fn teams(text: &str, url: &str) -> Value {
    // Unlike a TextBlock, a TextRun is not read as Markdown.
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
        "body": [{"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": text}]}],
        "actions": [{"type": "Action.OpenUrl", "title": "Open the incident", "url": url}],
    });
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card}]})
}

fn pagerduty(
    key: &RoutingKey,
    action: ActionPhase,
    incident: &IncidentReport,
    summary: &str,
) -> Value {
    json!({
        "routing_key": key.0,
        "event_action": if action == ActionPhase::Start { "trigger" } else { "resolve" },
        "dedup_key": format!("heartprobe-{}", incident.id),
        "payload": {
            "summary": summary, "source": incident.scope.chars().take(255).collect::<String>(), "severity": incident.severity,
            "timestamp": incident.since, "class": incident.kind, "custom_details": incident.labels,
        },
        "client": "heartprobe",
        "links": [{"href": incident.url, "text": "The incident"}],
    })
}

fn alertmanager(incident: &IncidentReport, event: &ActionEvent) -> Value {
    let mut labels = incident.labels.clone();
    let own = [
        ("alertname", "HeartprobeIncident"),
        ("id", &incident.id),
        ("kind", incident.kind.name()),
        ("scope", &incident.scope),
        ("severity", incident.severity.name()),
    ];
    labels.extend(own.map(|(name, value)| (name.to_owned(), value.to_owned())));
    let mut alert = json!({"labels": labels, "annotations": {"summary": incident.summary}, "startsAt": incident.since, "generatorURL": incident.url});
    if event.action == ActionPhase::End {
        // Alertmanager refuses an end before the start, which another monitor's clock may have set.
        alert["endsAt"] = event.time.as_str().max(&incident.since).into();
    }
    json!([alert])
}

#[cfg(test)]
mod tests {
    use heartprobe_state::metrics::testing::incident;

    use super::*;
    use crate::incident_event;

    fn event(action: ActionPhase, summary: &str) -> ActionEvent {
        let report = IncidentReport {
            summary: summary.to_owned(),
            ..(&incident("a1")).into()
        };
        incident_event("tell", action, report, false)
    }

    fn json(format: &MessageFormat, action: ActionPhase, summary: &str) -> Value {
        serde_json::from_str(&format.body(&event(action, summary)).unwrap()).unwrap()
    }

    #[test]
    fn label_values_are_neither_markup_nor_mentions() {
        let summary = "rack=<!channel> @everyone [a](b) \"&\"";
        let body = |format| json(&format, ActionPhase::Start, summary);
        let link = "\n<http://mon-1:9862/incidents/a1>";
        assert_eq!(
            body(MessageFormat::Slack)["text"],
            format!("CRITICAL rack=&lt;!channel&gt; @everyone [a](b) \"&amp;\"{link}")
        );
        let discord = body(MessageFormat::Discord);
        assert_eq!(
            discord["content"],
            format!("CRITICAL rack=\\<!channel> @everyone \\[a](b) \"&\"{link}")
        );
        assert_eq!(discord["allowed_mentions"], json!({"parse": []}));
        let card = &body(MessageFormat::Teams)["attachments"][0]["content"];
        assert_eq!(
            card["body"][0]["inlines"][0],
            json!({"type": "TextRun", "text": format!("CRITICAL {summary}")})
        );
    }

    #[test]
    fn long_summary_fits_the_limit_of_each_service() {
        let length = |text: &Value| text.as_str().unwrap().chars().count();
        assert!(
            length(
                &json(
                    &MessageFormat::Discord,
                    ActionPhase::Start,
                    &"*".repeat(5_000)
                )["content"]
            ) <= 2_000
        );
        let wide = "😀".repeat(5_000);
        let pagerduty = MessageFormat::PagerDuty(RoutingKey("k".into()));
        assert!(
            length(&json(&pagerduty, ActionPhase::Start, &wide)["payload"]["summary"]) <= 1_024
        );
        assert!(
            MessageFormat::Ntfy
                .body(&event(ActionPhase::Start, &wide))
                .unwrap()
                .len()
                <= 4_096
        );
    }

    #[test]
    fn end_resolves_what_the_start_has_triggered() {
        let phases = [ActionPhase::Start, ActionPhase::End];
        let [start, end] = phases.map(|phase| {
            json(
                &MessageFormat::PagerDuty(RoutingKey("k".into())),
                phase,
                "down",
            )
        });
        assert_eq!(
            [&start["event_action"], &end["event_action"]],
            ["trigger", "resolve"]
        );
        assert_eq!(
            [&start["dedup_key"], &end["dedup_key"]],
            ["heartprobe-a1"; 2]
        );
        assert_eq!(
            [
                &start["routing_key"],
                &start["payload"]["severity"],
                &start["payload"]["source"]
            ],
            ["k", "critical", "rack=r7"]
        );
        let [start, end] = phases.map(|phase| json(&MessageFormat::Alertmanager, phase, "down"));
        assert_eq!(start[0]["labels"], end[0]["labels"]);
        assert!(
            start[0]["endsAt"].is_null()
                && end[0]["endsAt"].as_str() >= end[0]["startsAt"].as_str()
        );
    }

    #[test]
    fn only_a_new_critical_incident_is_urgent_in_ntfy() {
        let priority = |phase| {
            let headers = MessageFormat::Ntfy.headers(&event(phase, "down"));
            headers
                .into_iter()
                .find(|(name, _)| name == "x-priority")
                .unwrap()
                .1
        };
        assert_eq!(
            [ActionPhase::Start, ActionPhase::End].map(priority),
            ["5", "3"]
        );
    }
}
