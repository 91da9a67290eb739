//! Incidents in the formats of chat and paging services.
//!
//! With `output: on`, the output of a failed job follows the summary. Its beginning is cut so that
//! both fit into 800 characters.
//!
//! PagerDuty gets no updates, because a further `trigger` would reopen an alert that somebody has
//! resolved.
//!
//! An outage that goes on in another incident is `RESOLVED` only if at least half of its hosts have
//! recovered. The message then names the incidents of the others.

mod alertmanager;

use std::{
    fmt,
    time::{Duration, SystemTime},
};

use heartprobe_incidents::Severity;
use hyper::{
    Uri,
    header::{HeaderName, HeaderValue},
};
use serde_json::{Value, json};

use crate::{
    ActionError, ActionEvent, ActionPhase,
    orders::{event::IncidentNotice, pace::Quota},
};

/// The longest text, in characters. PagerDuty takes 1,024; at four bytes each it also fits ntfy's 4,096 bytes, and with every
/// character escaped Discord's 2,000 characters leave room for the link.
const MAX_TEXT: usize = 800;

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

/// The part of a message that is about one incident.
struct Entry<'a> {
    action: ActionPhase,
    notice: &'a IncidentNotice,
}

impl<'a> Entry<'a> {
    fn of(event: &'a ActionEvent) -> Option<Self> {
        Some(Self { action: event.action, notice: event.incident.as_deref()? })
    }

    /// Returns the word that it begins with.
    fn status(&self) -> String {
        let report = &self.notice.report;
        match self.action {
            ActionPhase::End if report.has_recovered() && !report.is_now_usual() => {
                "RESOLVED".to_owned()
            }
            ActionPhase::End => "CLOSED".to_owned(),
            ActionPhase::Start if self.notice.silence().is_some() => "SILENCED".to_owned(),
            ActionPhase::Start if self.notice.update => "UPDATE".to_owned(),
            ActionPhase::Start => report.severity.name().to_uppercase(),
        }
    }

    fn summary(&self) -> String {
        let report = &self.notice.report;
        let Some(silence) = self.notice.silence() else {
            return shortened(&report.summary, MAX_TEXT);
        };
        let summary = report.lasting_summary.as_ref().unwrap_or(&report.summary);
        shortened(&format!("{}; {silence}", shortened(summary, MAX_TEXT / 2)), MAX_TEXT)
    }

    /// Returns the summary, followed by as much of the end of the output as fits. The output is
    /// quoted, so that none of its lines can pass for another incident.
    fn summary_and_output(&self) -> String {
        let summary = self.summary();
        let room = MAX_TEXT.saturating_sub(summary.chars().count() + "\n> ".len());
        let Some(output) = self.notice.output.as_ref().filter(|_| room > 0) else {
            return summary;
        };
        let output = output.replace('\n', "\n> ");
        match output.char_indices().rev().nth(room) {
            Some((at, cut)) => format!("{summary}\n> …{}", &output[at + cut.len_utf8()..]),
            None => format!("{summary}\n> {output}"),
        }
    }

    fn text(&self) -> String {
        format!("{} {}", self.status(), self.summary_and_output())
    }

    fn is_urgent(&self) -> bool {
        self.action == ActionPhase::Start
            && !self.notice.update
            && self.notice.report.severity == Severity::Critical
    }
}

fn shortened(text: &str, most: usize) -> String {
    match text.char_indices().nth(most) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

impl MessageFormat {
    /// Returns how often an incident is sent again: Alertmanager forgets its alerts when it restarts.
    pub(crate) fn repeat(&self) -> Option<Duration> {
        (*self == Self::Alertmanager).then_some(Duration::from_mins(1))
    }

    /// Returns whether the service can be told of changes without paging. PagerDuty only has `trigger`, which opens an alert again
    /// that somebody has resolved.
    pub(crate) const fn takes_updates(&self) -> bool {
        !matches!(self, Self::PagerDuty(_))
    }

    /// Returns a rate that stays within the limit of the service.
    pub(crate) const fn quota(&self) -> Option<Quota> {
        let (burst, millis) = match self {
            // One a second.
            Self::Slack => (1, 1_000),
            // 25 in 300 s.
            Self::Teams => (5, 15_000),
            // Five in 2 s.
            Self::Discord => (3, 2_000),
            // 60 at once, then one in 5 or 10 s.
            Self::Ntfy => (10, 10_000),
            // 120 a minute.
            Self::PagerDuty(_) => (20, 600),
            Self::Alertmanager => return None,
        };
        let interval = Duration::from_millis(millis);
        Some(Quota { burst, interval })
    }

    /// Returns up to which total [`Self::size`] incidents are joined in one message.
    pub(crate) const fn capacity(&self) -> usize {
        match self {
            Self::Slack | Self::Ntfy => 4_000,
            // Teams takes 28 kB, and counts two bytes for a character.
            Self::Teams => 12_000,
            Self::Discord => 2_000,
            Self::PagerDuty(_) => 0,
            Self::Alertmanager => 64,
        }
    }

    /// Returns what an incident adds to a message: bytes of text, or one alert.
    pub(crate) fn size(&self, event: &ActionEvent) -> usize {
        Entry::of(event).map_or(1, |entry| match self {
            Self::Slack | Self::Discord | Self::Ntfy => self.lines(&entry).len() + 1,
            Self::Teams => teams_block(&entry).to_string().len() + 1,
            Self::PagerDuty(_) | Self::Alertmanager => 1,
        })
    }

    /// Returns an incident as text. Label values come from inventories, so they must not become markup or mentions.
    fn lines(&self, entry: &Entry<'_>) -> String {
        let text = entry.text();
        let url = &entry.notice.report.url;
        let escaped = match self {
            Self::Slack => text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;"),
            Self::Discord => {
                let escaped = text.chars().flat_map(|char| {
                    "\\*_~`|<[#".contains(char).then_some('\\').into_iter().chain([char])
                });
                escaped.collect()
            }
            _ => return text,
        };
        format!("{escaped}\n<{url}>")
    }

    /// Returns the body of a request at `now`, with the incidents in the given order.
    pub(crate) fn body(
        &self,
        events: &[ActionEvent],
        now: SystemTime,
    ) -> Result<String, ActionError> {
        let entries: Option<Vec<_>> = events.iter().map(Entry::of).collect();
        let entries = entries.ok_or(ActionError::NotAnIncident)?;
        let text = || {
            let lines: Vec<_> = entries.iter().map(|entry| self.lines(entry)).collect();
            lines.join("\n")
        };
        let body = match (self, &*entries) {
            (Self::Slack, _) => json!({"text": text(), "mrkdwn": false, "unfurl_links": false}),
            (Self::Discord, _) => json!({"content": text(), "allowed_mentions": {"parse": []}}),
            (Self::Teams, _) => teams(&entries),
            // The title has the status.
            (Self::Ntfy, [entry]) => return Ok(entry.summary_and_output()),
            (Self::Ntfy, _) => return Ok(text()),
            (Self::PagerDuty(key), [entry]) => pagerduty(key, entry),
            (Self::PagerDuty(_), _) => return Err(ActionError::PagerDutyBatch),
            (Self::Alertmanager, _) => entries
                .iter()
                .map(|entry| alertmanager::alert(entry.action, entry.notice, now))
                .collect(),
        };
        Ok(body.to_string())
    }

    /// Returns whether a body that was made at `now` meant something else to a receiver whose clock showed `date`.
    pub(crate) fn is_misdated(
        &self,
        events: &[ActionEvent],
        now: SystemTime,
        date: SystemTime,
    ) -> bool {
        *self == Self::Alertmanager
            && events.iter().any(|event| event.action == ActionPhase::End)
            && alertmanager::is_behind(date, now)
    }

    /// Returns the headers that belong to the format.
    pub(crate) fn headers(&self, events: &[ActionEvent]) -> Vec<(HeaderName, HeaderValue)> {
        let (Self::Ntfy, Some(worst)) = (self, events.first().and_then(Entry::of)) else {
            return Vec::new();
        };
        let title = match events.len() - 1 {
            0 => format!("heartprobe: {}", worst.status()),
            more => format!("heartprobe: {}, and {more} more", worst.status()),
        };
        let mut entries = events.iter().filter_map(Entry::of);
        let is_urgent = entries.any(|entry| entry.is_urgent());
        let headers = [
            ("content-type", "text/plain; charset=utf-8"),
            ("x-title", &title),
            ("x-priority", if is_urgent { "5" } else { "3" }),
            ("x-click", &worst.notice.report.url),
        ];
        let headers = headers
            .into_iter()
            .filter_map(|(name, value)| Some((HeaderName::from_static(name), value.parse().ok()?)));
        headers.collect()
    }

    /// Returns the URL that gets the requests.
    ///
    /// A URL that is copied from Discord has no version, and so means v6, whose `Retry-After` is in milliseconds. Without
    /// `wait=true`, Discord reports success for a message that it has not saved.
    pub(crate) fn endpoint(&self, url: &Uri) -> String {
        let url = url.to_string();
        if *self != Self::Discord {
            return url;
        }
        let (base, query) = url.split_once('?').unwrap_or((&url, ""));
        let upgraded = base.rsplit_once("/webhooks/").and_then(|(api, webhook)| {
            let (origin, version) = api.rsplit_once("/api")?;
            let is_old = ["", "/v6", "/v7", "/v8", "/v9"].contains(&version);
            is_old.then(|| format!("{origin}/api/v10/webhooks/{webhook}"))
        });
        let others = query.split('&');
        let others = others.filter(|pair| !pair.is_empty() && !pair.starts_with("wait="));
        let query: Vec<_> = others.chain(["wait=true"]).collect();
        let base = upgraded.as_deref().unwrap_or(base);
        format!("{base}?{}", query.join("&"))
    }
}

/// Returns a paragraph of a card that links to its incident. Unlike a `TextBlock`, a `TextRun` is not read as Markdown.
fn teams_block(entry: &Entry<'_>) -> Value {
    let link = json!({"type": "Action.OpenUrl", "url": entry.notice.report.url});
    json!({"type": "RichTextBlock", "inlines": [{"type": "TextRun", "text": entry.text(), "selectAction": link}]})
}

fn teams(entries: &[Entry<'_>]) -> Value {
    let title = match entries {
        [_] => "Open the incident",
        _ => "Open the first incident",
    };
    let url = entries.first().map(|entry| &entry.notice.report.url);
    let card = json!({
        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
        "body": entries.iter().map(teams_block).collect::<Value>(),
        "actions": [{"type": "Action.OpenUrl", "title": title, "url": url}],
    });
    json!({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": null, "content": card}]})
}

fn pagerduty(key: &RoutingKey, entry: &Entry<'_>) -> Value {
    let action = match entry.action {
        ActionPhase::Start if entry.notice.silence().is_some() => "acknowledge",
        ActionPhase::Start => "trigger",
        ActionPhase::End => "resolve",
    };
    let incident = &entry.notice.report;
    let summary = entry.summary();
    let mut details = incident.labels.clone();
    if let Some(output) = &entry.notice.output {
        details.insert("output".to_owned(), output.clone());
    }
    json!({
        "routing_key": key.0,
        "event_action": action,
        "dedup_key": format!("heartprobe-{}", incident.id),
        "payload": {
            "summary": summary, "source": incident.scope.chars().take(255).collect::<String>(), "severity": incident.severity,
            "timestamp": incident.since, "class": incident.kind, "custom_details": details,
        },
        "client": "heartprobe",
        "links": [{"href": incident.url, "text": "The incident"}],
    })
}

#[cfg(test)]
mod tests;
