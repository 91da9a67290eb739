//! Tells the API what the rules do at the moment.

use super::{Director, runner::RuleRunner};
use crate::{
    api::notes::{ActionNotes, RuleNotes},
    board::ActionBoard,
};

impl Director {
    /// Publishes the hosts that each rule acts on, and the limits and failures that hinder it.
    pub(super) fn publish_effects(&self) {
        let live = &self.options.live;
        let runners = self.runners.iter();
        let watches = runners.clone().filter_map(|runner| runner.role.verdicts());
        let effects: Vec<_> = watches.filter_map(|watch| watch.effects.clone()).collect();
        ActionBoard::of(live).effects.store(effects.into());
        let limited = runners.clone().flat_map(RuleRunner::limit_notes);
        live.extensions.board::<ActionNotes>().set(RuleNotes {
            limited: limited.cloned().collect(),
            failing: runners.filter_map(RuleRunner::failure_note).collect(),
        });
    }
}
