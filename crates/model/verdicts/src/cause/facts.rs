//! A cause as fields, for the history, the API and scripts.

use serde::{Deserialize, Serialize};

use super::{details::BoxedDetails, kind::CauseKind};
use crate::check_failure::FailedCheck;

/// All that is known of a cause. It prints as the sentence for people. A new field needs a default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CauseFacts {
    /// The kind.
    pub kind: CauseKind,
    /// The first figure of the cause, or the HTTP status of a failed probe.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub number: Option<u64>,
    /// The number of all monitors, if `number` counts some of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<u8>,
    /// The services, the dead parent, or the hosts that reach the target.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<Box<str>>,
    /// Whether heartbeats of the host arrive with an invalid signature.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub wrong_key: bool,
    /// Why the checks of its services have not passed, as far as their agent has said.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<FailedCheck>,
    /// The fields that most causes lack.
    #[serde(flatten)]
    pub details: BoxedDetails,
}

impl CauseFacts {
    /// Creates the facts of a cause that has no kind, only a text.
    pub fn of_text(text: &str) -> Self {
        let mut facts = Self::default();
        if !text.is_empty() {
            facts.details.text = Some(text.into());
        }
        facts
    }

    /// Returns the name of the dead parent, if the cause has one.
    pub fn dead_parent(&self) -> Option<&str> {
        let name = self.names.first().map(|name| &**name);
        name.filter(|_| self.kind == CauseKind::Behind)
    }

    /// Returns the failed checks in one line, such as `app: HTTP 503`; empty without any.
    pub fn failed_checks(&self) -> String {
        let checks = self.checks.iter().map(FailedCheck::to_string);
        checks.collect::<Vec<_>>().join("; ")
    }
}

impl From<CauseKind> for CauseFacts {
    fn from(kind: CauseKind) -> Self {
        Self { kind, ..Self::default() }
    }
}
