//! The part of a host's state that outlasts its place in the fleet.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{downtime::Downtime, step::Clock};

/// Whether a host has ever answered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Past {
    NeverAnswered,
    /// It has been down since a start without history.
    Unknown,
    #[default]
    #[serde(other)]
    Answered,
}

/// What a host keeps when it is renamed or listed again, and across a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct History {
    #[serde(skip_serializing_if = "is_default")]
    pub past: Past,
    /// Until when it may be booting; zero once it has been up.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub boot: Clock,
    /// The host's clock. It runs whenever the host is not known to work.
    pub downtime: Downtime,
    /// The part of that time without any answer. Allowances count only this part, or a dead service
    /// would use up those of its host.
    #[serde(skip_serializing_if = "Downtime::is_unused")]
    pub silence: Downtime,
    /// The allowance for the reason of its present or last outage.
    #[serde(skip_serializing_if = "Duration::is_zero")]
    pub allowance: Duration,
    /// How often in a row it was removed before it had a verdict.
    #[serde(skip_serializing_if = "is_default")]
    pub unjudged_listings: u8,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl History {
    pub fn new(past: Past, boot: Clock) -> Self {
        Self { past, boot, ..Self::default() }
    }

    /// Returns whether the host has not been up since it was listed.
    pub const fn is_new(&self) -> bool {
        !self.boot.is_zero()
    }

    pub const fn note_answer(&mut self) {
        self.past = Past::Answered;
        self.boot = Clock::ZERO;
    }
}
