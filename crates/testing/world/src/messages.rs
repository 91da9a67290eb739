//! What the pager and the restarter receive, read as `docs/reference/actions.md` describes it.

use std::{collections::BTreeMap, fmt, time::UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::{
    fleet::{HOSTS, SERVICES, SPARE, SUFFIX},
    scenario::{Seconds, clock_time},
};

/// When each scenario begins, in Unix seconds. It is a midnight, so the minutes in messages are
/// those of the timeline.
pub const EPOCH: u64 = 1_704_067_200;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    pub received: Seconds,
    pub monitor: usize,
    pub body: Body,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Body {
    pub action: String,
    /// A host, or the id of an incident.
    pub target: String,
    pub to: String,
    pub time: String,
    /// `None` in an order to the restarter.
    pub incident: Option<Notice>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notice {
    pub kind: String,
    pub scope: String,
    pub severity: String,
    pub rule: String,
    pub affected: u32,
    pub total: u32,
    pub tally: String,
    pub summary: String,
    pub labels: BTreeMap<String, String>,
    pub update: bool,
    /// Its host is the monitor that opened the incident.
    pub url: String,
    pub tried: Option<Tried>,
}

/// What rules and agents have done. The summary ends with it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tried {
    pub text: String,
}

/// A restart by an agent's `on_failure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restart {
    pub at: Seconds,
    pub host: usize,
    pub service: usize,
}

impl fmt::Display for Restart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let host = &HOSTS[self.host].name;
        let service = SERVICES[self.service];
        write!(f, "{} {host} runs on_failure of {service}", clock_time(self.at))
    }
}

/// A silence that the operator has added.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    pub incident: String,
    pub since: Seconds,
    /// When the operator ends it, if a monitor takes that request.
    pub planned_end: Seconds,
    pub has_ended: bool,
}

impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} the operator silences [{}]", clock_time(self.since), self.incident)?;
        if self.has_ended {
            write!(f, ", and ends that at {}", clock_time(self.planned_end))?;
        }
        Ok(())
    }
}

/// What the commands on incidents and on postgres receive.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commands {
    pub sms: Vec<Message>,
    pub failover: Vec<Message>,
    /// This command has no `end`.
    pub revive: Vec<Message>,
}

impl Commands {
    pub fn lines(&self) -> impl Iterator<Item = String> {
        [("sms", &self.sms), ("failover", &self.failover), ("revive", &self.revive)]
            .into_iter()
            .flat_map(|(name, all)| {
                all.iter().map(move |message| {
                    let time = clock_time(message.received);
                    let Body { action, target, to, .. } = &message.body;
                    format!(
                        "{time} mon-{} runs {name} {action} to={to} [{target}]",
                        message.monitor + 1
                    )
                })
            })
    }

    pub fn unended(&self) -> Vec<&Message> {
        [unended(&self.sms), unended(&self.failover)].concat()
    }
}

impl Message {
    pub fn is_start(&self) -> bool {
        self.body.action == "start"
    }

    pub fn is_recovery(&self) -> bool {
        !self.is_start() && self.body.to == "up"
    }

    pub fn is_page(&self) -> bool {
        let notice = self.body.incident.as_ref();
        self.is_start()
            && notice.is_some_and(|notice| notice.severity == "critical" && !notice.update)
    }

    /// Returns when the monitor wrote the message. Retries can deliver it much later.
    pub fn written(&self) -> Seconds {
        let time = humantime::parse_rfc3339(&self.body.time).expect("a time in RFC 3339");
        (time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs() - EPOCH) as Seconds
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} mon-{} ", clock_time(self.received), self.monitor + 1)?;
        let Body { target, to, incident, .. } = &self.body;
        match incident {
            None if self.is_start() => write!(f, "restarts {target}"),
            None => write!(f, "releases {target}, which is {to}"),
            Some(notice) => {
                let verb = match () {
                    () if self.is_page() => "PAGES",
                    () if self.is_recovery() => "resolves",
                    () if !self.is_start() => "closes",
                    () if notice.update => "updates",
                    () => "files a ticket",
                };
                write!(f, "{verb} [{target}] {}", notice.summary)
            }
        }
    }
}

/// Returns the last start of each incident, and of each host's action, that no end has followed.
pub fn unended(messages: &[Message]) -> Vec<&Message> {
    let mut last = BTreeMap::new();
    for message in messages {
        last.insert(message.body.target.trim_end_matches(SUFFIX), message);
    }
    // The spare group is empty in the healed world, and the monitors are right to keep saying so.
    let is_true = |notice: &Notice| {
        notice.summary.contains(&format!("group {SPARE} has no targets"))
            || notice.scope == format!("group={SPARE}") && notice.total == 0
    };
    last.into_values()
        .filter(|message| message.is_start())
        .filter(|message| !message.body.incident.as_ref().is_some_and(is_true))
        .collect()
}
