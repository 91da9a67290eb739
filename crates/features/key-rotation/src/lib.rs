//! Counts and names the senders that still sign with the fleet's previous key.
//!
//! Only heartbeats and the reports of jobs can do so, because a reply has the key of its ping.
//! Nothing is stored: a sender counts once this run of the monitor has heard it.

#![forbid(unsafe_code)]

use std::{
    io,
    sync::{Arc, Weak},
};

use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle};
use heartprobe_live::{exposition::text::Text, extension::Extension, snapshot::Live};
use heartprobe_rows::key_id::KeyId;
use heartprobe_web::Routes;
use serde_json::{Map, Value, json};

/// How many senders the summary names. A rotation begins with the whole fleet.
const MAX_NAMES: usize = 100;

/// The feature.
#[derive(Clone, Debug, Default)]
pub struct KeyRotation {
    /// Weak, because the live state owns its extensions.
    live: Weak<Live>,
}

impl KeyRotation {
    /// Returns the number of senders with the previous key, and the names of the first ones.
    /// Returns `None` if there is no previous key.
    fn senders(&self) -> Option<(usize, Vec<String>)> {
        let live = self.live.upgrade()?;
        let sessions = &live.observed.sessions;
        let previous = sessions.previous_key.get()?;
        let fleet = live.snapshot_for_verdicts().fleet;
        let mut services =
            fleet.services().filter(|&(number, _)| sessions.uses_previous_key(number));
        let first = services.by_ref().take(MAX_NAMES).filter_map(|(_, service)| {
            let host = fleet.id_of(fleet.host_of(service)?);
            Some(format!("{} on {}/{}", service.name, host.group, host.target))
        });
        let mut names: Vec<_> = first.collect();
        for extension in live.extensions.all().iter() {
            names.extend(extension.users_of_key(previous));
        }
        let count = names.len() + services.count();
        names.truncate(MAX_NAMES);
        Some((count, names))
    }
}

impl Feature for KeyRotation {
    fn start(&mut self, monitor: &MonitorHandle, config: &FeatureConfig) -> anyhow::Result<Routes> {
        self.live = Arc::downgrade(&monitor.live);
        self.reload(config);
        monitor.live.extensions.add(Arc::new(self.clone()));
        Ok(Routes::default())
    }

    fn reload(&mut self, config: &FeatureConfig) {
        let [current, previous] = &config.keys;
        if let Some(live) = self.live.upgrade() {
            let previous = (previous != current).then(|| KeyId::of(previous));
            live.observed.sessions.previous_key.set(previous);
        }
    }
}

impl Extension for KeyRotation {
    fn write_series(&self, text: &mut Text<'_>) -> io::Result<()> {
        const NAME: &str = "heartprobe_previous_key_senders";
        text.family(NAME, "gauge", "Services and jobs that still sign with the previous key.");
        self.senders().map_or(Ok(()), |(count, _)| text.sample(NAME, [], count as u64))
    }

    fn add_to_summary(&self, fields: &mut Map<String, Value>, is_whole_fleet: bool) {
        if is_whole_fleet && let Some((senders, first)) = self.senders() {
            fields.insert("previous_key".into(), json!({"senders": senders, "first": first}));
        }
    }
}
