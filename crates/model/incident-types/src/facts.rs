//! What the cause of an incident says, as fields. Code reads these, and people read the text.

use heartprobe_verdicts::{cause::CauseKind, unknown_variant::or_default};
use jiff::{Timestamp, tz::TimeZone};
use serde::{Deserialize, Serialize};

/// The facts behind the cause of an incident. Each field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct IncidentFacts {
    /// For hosts that are down or unwatched: the kind of cause that most of them had when it opened.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<CauseKind>,
    /// Whether it is about one host, whose name another group also had when it opened.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
    /// What a group lacks, if the incident says that too few of its hosts work.
    #[serde(deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub lack: Option<Lack>,
    /// Whether its groups lack only services that have paged. It then starts no command with
    /// `groups` or `labels`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub only_services: bool,
    /// Whether heartbeats of its hosts arrived with an invalid signature.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_key: bool,
    /// Whether its hosts answered pings, while no heartbeat of their agents arrived.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub no_heartbeats: bool,
    /// Whether it opened for a round-trip time far above the usual one, not for late replies or load.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub slower_than_usual: bool,
    /// If the cause lists the first hosts: that list and what follows it, without the total.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub named: Option<String>,
    /// The cause for people, without the total. Without it, they are shown the label's words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
    /// The total at the moment of the page: how many hosts were down, and of how many.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tally: Option<[u32; 2]>,
    /// Whose hosts these are, if the total also counts those of other owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// For a fault of the monitor: the id of the group or the source that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// When a certificate expires, when a missed run was due, or since when a cluster is silent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<WrittenTime>,
    /// Marks a stored headline without facts, until they have been read from its words.
    #[doc(hidden)]
    #[serde(skip)]
    pub are_missing: bool,
}

impl IncidentFacts {
    /// Returns the facts of a cause that names a time.
    pub fn with_time(time: WrittenTime) -> Self {
        Self { time: Some(time), ..Self::default() }
    }
}

/// What a page says about its groups, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Lack {
    /// No host works.
    NoneWorking,
    /// Some hosts work, but fewer than `min_up`.
    TooFew,
    /// All hosts left healthy. Such a page starts no command with `groups` or `labels`.
    ScaledToZero,
}

/// The hosts with one value of the `owner_label`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Owner {
    /// The name of the label.
    pub label: String,
    /// Its value; `None` for the hosts without it.
    pub value: Option<String>,
}

impl std::fmt::Display for Owner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match &self.value {
            Some(value) => write!(f, "with {}={value}", self.label),
            None => write!(f, "without {}", self.label),
        }
    }
}

/// A time in a sentence, so that a reader can show it in another zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenTime {
    /// The words in the sentence, such as `22:05 UTC`.
    pub text: String,
    /// The time, ms since the Unix epoch.
    pub unix_ms: u64,
    /// Whether the words begin with the date.
    pub has_date: bool,
}

impl WrittenTime {
    /// Writes a time in a zone.
    pub fn new(unix_ms: u64, zone: &TimeZone, has_date: bool) -> Self {
        let time = Timestamp::from_millisecond(unix_ms as i64).unwrap_or_default();
        let format = if has_date { "%F %H:%M %Z" } else { "%H:%M %Z" };
        let time = time.to_zoned_datetime(zone.clone());
        Self { text: time.strftime(format).to_string(), unix_ms, has_date }
    }
}

/// A service that keeps failing, and so makes its hosts flap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashLoop {
    /// Its name.
    pub service: String,
    /// How often it has failed on the worst host.
    pub failures: u32,
    /// The time from the first to the last of these failures, ms.
    pub millis: u64,
}

/// The outages that make a host flap.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlapOutages {
    /// How many there were.
    pub count: u32,
    /// The time from the first to the last, ms.
    pub millis: u64,
    /// The services that failed in them, if the host mostly went on answering.
    pub services: Vec<String>,
}
