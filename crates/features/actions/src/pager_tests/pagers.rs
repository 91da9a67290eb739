//! What wakes the person on call: through each built-in format, and through the shipped rules and routes.

use std::{
    collections::{BTreeMap, HashMap},
    time::UNIX_EPOCH,
};

use heartprobe_incidents::{Changes, Incident, Severity};
use heartprobe_live::incidents::IncidentBoard;
use heartprobe_time::Moment;
use serde_json::Value;

use crate::{ActionRule, MessageFormat, Orders, RoutingKey, decision::notices::Notices};

const RULES: &str = include_str!("../../../../../deploy/prometheus/heartprobe.rules.yml");
const ROUTES: &str = include_str!("../../../../../deploy/alertmanager/alertmanager.yml");

/// When a page arrived, in seconds, and its text from the scope on.
pub type Page = (u64, String);

pub struct Pagers {
    rule: ActionRule,
    formats: Vec<(MessageFormat, Vec<Page>)>,
    by_rules: Vec<Page>,
    /// The group of each firing alert. A paging service keeps one page for each group of Alertmanager.
    firing: HashMap<String, Vec<String>>,
}

impl Pagers {
    pub fn new() -> Self {
        let formats = [
            MessageFormat::Slack,
            MessageFormat::Teams,
            MessageFormat::Discord,
            MessageFormat::Ntfy,
            MessageFormat::PagerDuty(RoutingKey(String::new())),
            MessageFormat::Alertmanager,
        ];
        Self {
            rule: ActionRule::pager("pager"),
            formats: formats.map(|format| (format, Vec::new())).into(),
            by_rules: Vec::new(),
            firing: HashMap::new(),
        }
    }

    pub fn received(&self) -> impl Iterator<Item = (String, &[Page])> {
        let formats =
            self.formats.iter().map(|(format, pages)| (format!("{format:?}"), &pages[..]));
        formats.chain([("the shipped rules".to_owned(), &self.by_rules[..])])
    }

    pub fn hear(&mut self, second: u64, changes: &Changes) {
        let board = IncidentBoard::default();
        board.publish(changes.opened.clone(), Vec::new());
        let orders = Orders::new(8, true);
        let severities = [Severity::Critical];
        for event in
            Notices::default().due(&self.rule, &severities, &board.current(), &orders, Moment(0))
        {
            for (format, pages) in &mut self.formats {
                let body = format.body(std::slice::from_ref(&event), UNIX_EPOCH).unwrap();
                pages.push((second, shown_text(format, &body)));
            }
        }
        for incident in &changes.opened {
            let alert = alert_of(incident);
            let group_by = between(ROUTES, "group_by: [", "]").split(", ");
            let group: Vec<_> =
                group_by.map(|name| alert.get(name).cloned().unwrap_or_default()).collect();
            if alert["severity"] == "critical" {
                if self.firing.values().all(|other| *other != group) {
                    self.by_rules.push((second, incident.summary.clone()));
                }
                self.firing.insert(incident.headline.id.clone(), group);
            }
        }
        for incident in &changes.ended {
            self.firing.remove(&incident.headline.id);
        }
    }
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    text.split_once(start)
        .and_then(|(_, rest)| rest.split_once(end))
        .map_or("", |(inside, _)| inside)
}

/// Returns the sentence that a service shows for a body.
fn shown_text(format: &MessageFormat, body: &str) -> String {
    fn sentence(value: &Value) -> Option<&str> {
        match value {
            Value::String(text) => text.contains(" since ").then_some(text),
            Value::Array(items) => items.iter().find_map(sentence),
            Value::Object(fields) => fields.values().find_map(sentence),
            _ => None,
        }
    }
    let body = serde_json::from_str(body).unwrap_or_else(|_| Value::from(body));
    let text = match format {
        MessageFormat::PagerDuty(_) => sentence(&body["payload"]["summary"]),
        MessageFormat::Alertmanager => sentence(&body[0]["annotations"]["summary"]),
        _ => sentence(&body),
    };
    text.unwrap().trim_start_matches("CRITICAL ").lines().next().unwrap().to_owned()
}

/// Returns the labels of the one shipped rule that selects an incident. The rules themselves
/// are tested with Prometheus.
fn alert_of(incident: &Incident) -> BTreeMap<String, String> {
    let headline = &incident.headline;
    let mut labels = headline.labels.clone();
    let own = [
        ("kind", headline.kind.name().to_owned()),
        ("scope", headline.scope_text()),
        ("severity", headline.severity.name().to_owned()),
        ("cause", headline.cause.clone()),
        ("incident_wave", headline.wave.to_string()),
    ];
    labels.extend(own.map(|(name, value)| (name.to_owned(), value)));
    let selects = |rule: &&str| {
        let matchers = between(rule, "heartprobe_incident_affected{", "}");
        matchers.split(", ").all(|matcher| {
            let (name, value) = matcher.split_once("=\"").unwrap_or_default();
            let label = labels.get(name.trim_end_matches('!')).map_or("", String::as_str);
            !name.is_empty() && (label == value.trim_end_matches('"')) != name.ends_with('!')
        })
    };
    let [rule] = RULES.split("- alert: ").skip(1).filter(selects).collect::<Vec<_>>()[..] else {
        panic!("not exactly one rule selects {labels:?}");
    };
    labels.insert("alertname".to_owned(), rule.lines().next().unwrap().to_owned());
    labels
}
