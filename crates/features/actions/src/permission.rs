//! What a monitor may do at a moment. Pure.

use heartprobe_live::leadership::Term;

/// What a monitor may do at a moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    /// Nothing: everything stays as it is. For that, the leader goes on repeating open alerts to Alertmanager.
    Nothing,
    /// Decide, and leave it to the leader to act.
    Decide,
    /// Decide and act.
    Act,
}

impl Permission {
    /// Returns what a monitor may do, given the operator's hold, its own fitness, and its term as the leader.
    pub const fn new(is_held: bool, is_fit: bool, term: Option<Term>) -> Self {
        match term {
            _ if is_held || !is_fit => Self::Nothing,
            Some(_) => Self::Act,
            None => Self::Decide,
        }
    }
}
