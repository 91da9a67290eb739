//! The result of a replay, as text and as JSON.

use std::{collections::HashSet, time::Duration};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_incidents::{Incident, Pattern, Rule, Severity};
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_time::calendar::{self, TimeZone};
use heartprobe_values::duration::rounded;
use probe_common::index::TargetIndex;
use serde_json::{Value, json};

use super::Outages;
use crate::commands::words::counted;

const HOUR: u64 = 3_600_000;

#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
pub(super) enum Format {
    #[default]
    #[value(name = "table", alias = "text")]
    Text,
    Json,
}

/// A page or a ticket.
#[derive(Debug)]
pub(super) struct Notification {
    /// Ms since the Unix epoch.
    time: u64,
    severity: Severity,
    scope: String,
    rule: Rule,
    text: String,
    hosts: Vec<TargetIndex>,
}

impl Notification {
    pub fn new(time: u64, incident: &Incident, fleet: &Fleet) -> Self {
        let headline = &incident.headline;
        let mut hosts: Vec<_> = if headline.pattern == Pattern::Restarts {
            incident.members.iter().filter_map(|id| fleet.find(id)).collect()
        } else {
            incident.keys.iter().filter_map(|&key| fleet.find_key(key)).collect()
        };
        hosts.sort_unstable();
        Self {
            time,
            severity: headline.severity,
            scope: headline.scope_text(),
            rule: headline.rule,
            text: incident.summary.clone(),
            hosts,
        }
    }

    fn is_page(&self) -> bool {
        self.severity == Severity::Critical
    }
}

#[derive(Debug)]
pub(super) struct Outcome {
    /// In the order of time.
    pub notifications: Vec<Notification>,
    /// The host that stayed unannounced for longest.
    pub longest_wait: Option<(TargetId, Duration)>,
}

impl Outcome {
    /// Returns the warnings, a line for each page and ticket, and a summary.
    pub fn text(&self, outages: &Outages, zone: &TimeZone) -> String {
        let warnings = outages.warnings.iter();
        let mut lines: Vec<_> = warnings.map(|text| format!("warning: {text}")).collect();
        lines.extend(self.notifications.iter().map(|one| {
            let time = calendar::format(one.time, zone, "%F %T");
            let sort = if one.is_page() { "page" } else { "ticket" };
            format!("{time}  {sort:6}  {}  [{}]", one.text, one.rule.explanation())
        }));
        let pages = self.notifications.iter().filter(|one| one.is_page());
        let pages: Vec<_> = pages.map(|page| page.time).collect();
        let hosts: HashSet<_> = outages.known.iter().map(|outage| outage.host).collect();
        let period = outages.period();
        lines.push(format!(
            "{} and {} for {} of {} in {}",
            counted(pages.len(), "page"),
            counted(self.notifications.len() - pages.len(), "ticket"),
            counted(outages.known.len(), "outage"),
            counted(hosts.len(), "host"),
            rounded(period.end.saturating_sub(period.start)),
        ));
        let in_hour = |at: usize| pages[at..].partition_point(|&time| time < pages[at] + HOUR);
        if let Some(at) = (0..pages.len()).rev().max_by_key(|&at| in_hour(at)) {
            let time = calendar::format(pages[at], zone, "%F %R");
            let count = counted(in_hour(at), "page");
            lines.push(format!("the busiest hour began at {time}, and had {count}"));
        }
        lines.push(match &self.longest_wait {
            Some((TargetId { group, target }, wait)) => format!(
                "the longest time that a host stayed unannounced was {}, for {group}/{target}",
                rounded(wait.as_millis() as u64)
            ),
            None => "no host stayed unannounced".to_owned(),
        });
        lines.join("\n") + "\n"
    }

    pub fn json(&self, outages: &Outages, fleet: &Fleet) -> Value {
        // As in a file of outages, a name has its group only if several groups have that name.
        let name = |id: &TargetId| match fleet.named(&id.target).len() {
            1 => id.target.to_string(),
            _ => format!("{}/{}", id.group, id.target),
        };
        let notifications = self.notifications.iter().map(|one| {
            let hosts = one.hosts.iter().filter_map(|&host| fleet.target(host));
            json!({
                "time": rfc3339(one.time),
                "severity": one.severity,
                "scope": one.scope,
                "rule": one.rule.name(),
                "reason": one.rule.explanation(),
                "text": one.text,
                "hosts": hosts.map(|host| name(&fleet.id_of(host))).collect::<Value>(),
            })
        });
        let longest = self.longest_wait.as_ref();
        let longest =
            longest.map(|(id, wait)| json!({"host": name(id), "seconds": wait.as_secs_f64()}));
        json!({
            "notifications": notifications.collect::<Value>(),
            "longest_unannounced": longest,
            "warnings": outages.warnings,
        })
    }
}
