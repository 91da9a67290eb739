//! Whether the message about an incident has reached its receiver.

use serde::{Deserialize, Serialize};

/// What has become of one rule's first message about an incident. Deliveries sort worst first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Delivery {
    /// How far the message has come.
    pub state: DeliveryState,
    /// The name of the rule.
    pub rule: String,
}

/// How far a message has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DeliveryState {
    /// Every attempt so far has failed, or the receiver has refused the message.
    Failed,
    /// An operator holds the actions, and the rule is not a pager.
    Held,
    /// The message is not due yet, is queued, or is under way.
    Pending,
    /// The receiver has accepted the message, or the command has succeeded.
    Delivered,
    /// A state of a later release.
    #[serde(other)]
    Unknown,
}

impl DeliveryState {
    /// Returns its name in the API.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Failed => "failed",
            Self::Held => "held",
            Self::Pending => "pending",
            Self::Delivered => "delivered",
            Self::Unknown => "unknown",
        }
    }
}
