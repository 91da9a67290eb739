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

/// One rule's first message about an incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notification {
    /// The name of the rule.
    pub rule: String,
    /// How far the message has come.
    pub state: DeliveryState,
    /// When it was delivered, or else first attempted; `null` if no attempt is recorded.
    pub time: Option<String>,
}

/// When an incident opened, and whom the monitor's rules have told.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notifications {
    /// When it opened. Prometheus can alert from then on, which the monitor does not see.
    pub opened: String,
    /// The messages.
    pub messages: Vec<Notification>,
}

impl Notifications {
    /// Returns a text such as `pager at 03:12, chat failed at 03:12`. `write` formats a time.
    pub fn sentence(&self, write: impl Fn(&str) -> String) -> String {
        if self.messages.is_empty() {
            return format!("opened at {}, no message recorded", write(&self.opened));
        }
        let messages = self.messages.iter().map(|Notification { rule, state, time }| {
            let time = time.as_deref().map_or_default(|time| format!(" at {}", write(time)));
            match state {
                DeliveryState::Delivered => format!("{rule}{time}"),
                _ => format!("{rule} {}{time}", state.name()),
            }
        });
        messages.collect::<Vec<_>>().join(", ")
    }
}
