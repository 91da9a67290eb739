//! The cause of an incident of hosts, in the words of its label and in those for people.

use heartprobe_verdicts::{
    cause::{Cause, CauseFacts, CauseKind},
    host::AGENT,
};

use probe_common::wire::BEAT_PORT;

use crate::{IncidentFacts, Lack, text};

/// How the cause of an incident begins. A cause is written once, so each must stay true.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Opening {
    /// With nothing.
    None,
    /// With the cause of the verdict on its only host.
    Verdict(Cause),
    /// With the names of its first hosts.
    Names(String),
    /// The same, for hosts whose replies came after the timeout.
    OverdueNames(String),
    /// The same, and the number of hosts that left the inventory while they were down.
    RemovedNames(String, u32),
    /// With the names of the newest hosts beyond the limit of open incidents.
    Newest(String),
    /// With the name of the dead parent.
    Behind(String),
    /// The same, for a parent whose replies came after the timeout.
    BehindOverdue(String),
    /// With the news that the replies of its only host came after the timeout.
    OneOverdue,
    /// The same for several hosts.
    AllOverdue,
    /// With the news that its hosts have never answered, and their names if they are few.
    NeverAnswered(Option<String>),
    /// With the news that its group has no working host.
    NoneUp,
}

/// Why an incident of hosts has opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Explanation {
    /// How it begins.
    pub opening: Opening,
    /// The dead services that are listed after that.
    pub dead_services: Vec<String>,
    /// In the page of a service: the other dead services, each with its number of hosts.
    pub further_services: Vec<(String, u32)>,
    /// Whether heartbeats of most hosts arrive with an invalid signature.
    pub wrong_key: bool,
    /// Whether its hosts answer pings, while no heartbeat of their agents arrives.
    pub no_heartbeats: bool,
}

impl Opening {
    /// Returns the kind of cause, if the opening names one.
    fn kind(&self) -> Option<CauseKind> {
        match self {
            Self::Verdict(cause) => Some(cause.kind()),
            Self::Behind(_) | Self::BehindOverdue(_) => Some(CauseKind::Behind),
            _ => None,
        }
    }

    /// The label `cause` never changes these words, because silences and other monitors match them.
    fn label(&self) -> String {
        const OVERDUE: &str = "replies came after the timeout at first";
        match self {
            Self::None => String::new(),
            Self::Verdict(cause) => cause.words(),
            Self::Names(names) => names.clone(),
            Self::OverdueNames(names) => format!("{names}; {OVERDUE}"),
            Self::RemovedNames(names, removed) => {
                let removed = text::number(*removed);
                format!("{names}; {removed} removed from the inventory while down")
            }
            Self::Newest(names) => format!("newest: {names}"),
            Self::Behind(parent) => format!("behind {parent}"),
            Self::BehindOverdue(parent) => format!("behind {parent}; its {OVERDUE}"),
            Self::OneOverdue => format!("its {OVERDUE}"),
            Self::AllOverdue => OVERDUE.to_owned(),
            Self::NeverAnswered(Some(names)) => format!("no answer yet from {names}"),
            Self::NeverAnswered(None) => "none of them has answered yet".to_owned(),
            Self::NoneUp => "no host of the group has been up for five minutes".to_owned(),
        }
    }

    fn plain(&self) -> String {
        const OVERDUE: &str = "when the outage began, replies arrived after the timeout";
        match self {
            Self::Verdict(cause) => cause.to_string(),
            Self::OverdueNames(names) => format!("{names}; {OVERDUE}"),
            Self::RemovedNames(names, removed) => {
                let removed = text::number(*removed);
                format!("{names}; {removed} of these hosts left the inventory while down")
            }
            Self::BehindOverdue(parent) => {
                format!("when the outage began, their parent {parent} replied after the timeout")
            }
            Self::OneOverdue | Self::AllOverdue => OVERDUE.to_owned(),
            Self::Behind(parent) => format!("behind {parent}, which failed"),
            Self::NeverAnswered(Some(names)) => format!("{names} had never answered"),
            Self::NeverAnswered(None) => "none of these hosts had ever answered".to_owned(),
            Self::NoneUp => "the group has had no working host for five minutes".to_owned(),
            Self::None | Self::Names(_) | Self::Newest(_) => self.label(),
        }
    }
}

impl Explanation {
    /// Returns the value of the label `cause`, and the facts. Each list has at most `most` names.
    pub fn write(&self, most: usize) -> (String, IncidentFacts) {
        use Opening::{Names, OverdueNames, RemovedNames};
        let is_named = matches!(self.opening, Names(_) | OverdueNames(_) | RemovedNames(..));
        let has_key = self.verdict().is_some_and(Cause::has_wrong_key);
        let further = self.further(most);
        let join = |parts: [String; 2], wrong_key: &str| {
            let key = (self.wrong_key && !has_key).then(|| wrong_key.to_owned());
            let parts = parts.into_iter().chain(further.clone()).chain(key);
            let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
            parts.join("; ")
        };
        let services = text::names(self.dead_services.iter().cloned(), most);
        let dead = match self.dead_services.len() {
            0 => String::new(),
            1 => format!("{services} is dead"),
            _ => format!("{services} are dead"),
        };
        let label = join([self.opening.label(), dead], CauseFacts::WRONG_KEY_WORDS);
        let plain = join(self.plain(&services), CauseFacts::WRONG_KEY);
        let facts = IncidentFacts {
            kind: self.opening.kind(),
            lack: (self.opening == Opening::NoneUp).then_some(Lack::NoneWorking),
            wrong_key: self.wrong_key || has_key,
            no_heartbeats: self.no_heartbeats,
            named: is_named.then(|| label.clone()),
            explanation: Some(plain).filter(|plain| !plain.is_empty()),
            ..IncidentFacts::default()
        };
        let lead = if is_named { "namely " } else { "" };
        (format!("{lead}{label}"), facts)
    }

    /// Returns a clause such as `sidecar (on 2 hosts) is also down`.
    fn further(&self, most: usize) -> Option<String> {
        // Nothing is known about the services of an agent that is not heard.
        if self.further_services.is_empty() || self.no_heartbeats {
            return None;
        }
        let services = self.further_services.iter();
        let services = services.map(|(name, hosts)| format!("{name} (on {})", text::hosts(*hosts)));
        let verb = if services.len() == 1 { "is" } else { "are" };
        Some(format!("{} {verb} also down", text::names(services, most)))
    }

    const fn verdict(&self) -> Option<&Cause> {
        match &self.opening {
            Opening::Verdict(cause) => Some(cause),
            _ => None,
        }
    }

    /// Returns the opening and the dead `services` for people, who need nothing said twice.
    fn plain(&self, services: &str) -> [String; 2] {
        let verdict = self.verdict();
        let dead = match &self.dead_services[..] {
            // Nothing is known about the services.
            _ if self.no_heartbeats => format!(
                "pings are answered, so check that the agent runs and that no firewall blocks its \
                 heartbeats (UDP {BEAT_PORT} by default)"
            ),
            [only] if only == AGENT && verdict == Some(&Cause::PortClosed) => {
                let both = "the host is reachable, but its heartprobe agent is not running";
                return [both.to_owned(), String::new()];
            }
            [] => String::new(),
            [only] if verdict.and_then(Cause::dead_service) == Some(only.as_str()) => String::new(),
            [_] => format!("the service {services} is down"),
            _ => format!("the services {services} are down"),
        };
        match verdict {
            // A dead service matters more than the port or the probe that failed with it.
            Some(_) => [dead, self.opening.plain()],
            None => [self.opening.plain(), dead],
        }
    }
}

/// Returns the label `cause` and the facts for hosts that are `unreachable` or `unresolved`.
pub fn unwatched(
    location: &str,
    symptom: &str,
    obstacle: Option<&CauseFacts>,
) -> (String, IncidentFacts) {
    let write = |obstacle: Option<String>| match obstacle {
        Some(obstacle) => format!("{location} {symptom}: {obstacle}"),
        None => format!("{location} {symptom}"),
    };
    let facts = IncidentFacts {
        kind: obstacle.map(|obstacle| obstacle.kind),
        explanation: Some(write(obstacle.map(CauseFacts::to_string))),
        ..IncidentFacts::default()
    };
    (write(obstacle.map(CauseFacts::words)), facts)
}
