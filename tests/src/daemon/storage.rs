//! Waits for a monitor's storage, which background threads write. A kill loses what is unsaved.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_storage::{
    file::{StateFile, unpack},
    patches,
};
use serde_json::Value;

use super::Daemon;
use crate::{config::after, process::poll};

/// Until a write is complete, on a busy machine.
const WITHIN: Duration = Duration::from_secs(40);

/// Returns the latest version of a file with this content.
fn patched(file: &Path, content: Vec<u8>) -> Vec<u8> {
    patches::apply(&StateFile { name: "", content: "", loss: "" }, file, content)
}

impl Daemon<'_> {
    /// Waits until a rule has saved that it carried out its action on this subject.
    pub fn until_action_is_saved(&self, rule: &str, subject: &str) {
        self.until_action_is_saved_since(rule, subject, 0);
    }

    /// The same for a run at this time or later, in ms since the Unix epoch.
    pub fn until_action_is_saved_since(&self, rule: &str, subject: &str, since: u64) {
        let file = self.folder.path().join(format!("actions/{rule}.json"));
        let saved = || {
            let all: Vec<Value> =
                serde_json::from_slice(&patched(&file, fs::read(&file).ok()?)).ok()?;
            all.into_iter().find(|orders| {
                orders["newest"].to_string().contains(subject)
                    && orders["at"].as_u64().unwrap_or_default() >= since
                    && orders["waiting"].as_array().is_some_and(Vec::is_empty)
            })
        };
        poll(after(20), saved)
            .unwrap_or_else(|| panic!("{rule} has not saved {subject}\n{}", self.log()));
    }

    /// Waits until the storage has exactly the open incidents. Ended ones are written before them.
    pub fn until_incidents_are_saved(&self) {
        let file = self.folder.path().join("incidents/open.json.gz");
        let is_saved = || {
            let json = unpack(File::open(&file).ok()?, u64::MAX).ok()?;
            let file: Value = serde_json::from_slice(&patched(&file, json)).ok()?;
            let saved = ids(&file["open"], "/incident/headline/id");
            (saved == ids(&self.json("incidents")["incidents"], "/id")).then_some(())
        };
        poll(WITHIN, is_saved)
            .unwrap_or_else(|| panic!("the incidents are not saved\n{}", self.log()));
    }

    /// Waits until the history has all events up to now.
    pub fn until_events_are_saved(&self) {
        let now = UNIX_EPOCH.elapsed().expect("the clock is set").as_secs();
        self.until("the events are saved", WITHIN, |scrape| {
            scrape.sum("heartprobe_events_recorded_timestamp_seconds", &[]) > now
        });
    }
}

fn ids(incidents: &Value, pointer: &str) -> BTreeSet<String> {
    let id = |incident: &Value| incident.pointer(pointer).expect("an id").to_string();
    incidents.as_array().into_iter().flatten().map(id).collect()
}
