//! What heartprobe has done about hosts and incidents, and what it does now.
//!
//! The feature `actions` writes both, and also stores and replicates the [log]. The log is separate
//! from the history of verdicts, whose files older releases must read after a rollback.

mod attempts;
pub mod effects;
mod episode;
pub mod log;
pub mod record;
#[cfg(test)]
mod tests;
pub mod timeline;
pub mod tried;

use std::sync::Arc;

use arc_swap::ArcSwap;

use self::{effects::RuleEffects, log::ActionLog};

/// The actions as readers see them.
#[derive(Debug, Default)]
pub struct ActionBoard {
    /// What has been done.
    pub log: ActionLog,
    /// The hosts that each rule acts on or holds back, in the order of the configuration.
    pub effects: ArcSwap<Vec<Arc<RuleEffects>>>,
}
