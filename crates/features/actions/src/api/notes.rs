//! Tells `status` and the web UI which rules fail, and which a limit holds back.

use std::sync::Arc;

use arc_swap::ArcSwap;
use heartprobe_live::extension::Extension;
use serde_json::{Map, Value};

/// What hinders the rules, in sentences.
#[derive(Debug, Default)]
pub struct RuleNotes {
    /// One for each limit of a rule that is reached.
    pub limited: Vec<String>,
    /// One for each rule whose last attempt has failed.
    pub failing: Vec<String>,
}

/// The latest notes.
#[derive(Debug, Default)]
pub struct ActionNotes(ArcSwap<RuleNotes>);

impl ActionNotes {
    pub fn set(&self, notes: RuleNotes) {
        self.0.store(Arc::new(notes));
    }
}

impl Extension for ActionNotes {
    fn add_to_summary(&self, fields: &mut Map<String, Value>, _is_whole_fleet: bool) {
        self.add_to_monitor(fields);
    }

    fn add_to_monitor(&self, fields: &mut Map<String, Value>) {
        let notes = self.0.load();
        for (name, notes) in
            [("actions_limited", &notes.limited), ("actions_failing", &notes.failing)]
        {
            if !notes.is_empty() {
                fields.insert(name.to_owned(), notes.as_slice().into());
            }
        }
    }
}
