//! Tells `status` and the web UI which actions a limit holds back.

use std::sync::Arc;

use arc_swap::ArcSwap;
use heartprobe_live::extension::Extension;
use serde_json::{Map, Value};

/// A sentence for each limit of a rule that is reached.
#[derive(Debug, Default)]
pub struct ReachedLimits(ArcSwap<Vec<String>>);

impl ReachedLimits {
    pub fn set(&self, notes: Vec<String>) {
        self.0.store(Arc::new(notes));
    }
}

impl Extension for ReachedLimits {
    fn add_to_summary(&self, fields: &mut Map<String, Value>, _is_whole_fleet: bool) {
        self.add_to_monitor(fields);
    }

    fn add_to_monitor(&self, fields: &mut Map<String, Value>) {
        let notes = self.0.load();
        if !notes.is_empty() {
            fields.insert("actions_limited".to_owned(), notes.as_slice().into());
        }
    }
}
