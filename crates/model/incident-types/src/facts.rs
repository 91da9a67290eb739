//! What the cause of an incident says, as fields. Code reads these, and people read the text.

use serde::{Deserialize, Serialize};

use crate::release::or_default;

/// The facts behind the cause of an incident. Each field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct IncidentFacts {
    /// What a group lacks, if the incident says that too few of its hosts work.
    #[serde(
        deserialize_with = "or_default",
        skip_serializing_if = "Option::is_none"
    )]
    pub lack: Option<Lack>,
    /// Whether heartbeats of its hosts arrived with an invalid signature.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_key: bool,
    /// Whether it opened for a round-trip time far above the usual one, not for late replies or load.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub slower_than_usual: bool,
    /// If the cause lists the first hosts: that list and what follows it, without the total.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub named: Option<String>,
    /// Whose hosts these are, if the total also counts those of other owners.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<Owner>,
    /// For a fault of the monitor: the id of the group or the source that has it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// Marks a stored headline without facts, until they have been read from its words.
    #[doc(hidden)]
    #[serde(skip)]
    pub are_missing: bool,
}

impl IncidentFacts {
    /// Returns the default for a field that an older release did not write.
    pub fn missing() -> Self {
        Self {
            are_missing: true,
            ..Self::default()
        }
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
