//! Maintenance of hosts that were chosen once: those of an incident, or known dead hosts, which leave it one by one when they are up.
//!
//! A long list is split into parts, so that each fits into one message to another monitor. Each part is a window with the id
//! `ID@NUMBER`. A list only ever shrinks, so monitors agree by keeping the hosts that are on both copies.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime},
};

use serde::{Deserialize, Serialize};

use super::MaintenanceWindow;

/// The most hosts of one part. Each takes up to 21 bytes of a message, which holds 64 KiB.
const PART_SIZE: usize = 2_000;

/// How long the end of a list is kept for monitors that have missed it.
const END_KEPT: Duration = Duration::from_hours(30 * 24);

/// The targets of a window. It is saved on disk and sent to other monitors: add fields with a default, and rename none.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostList {
    /// How they were chosen, for people.
    pub hosts: String,
    /// The [keys](heartprobe_fleet::TargetId::key) of the targets, in ascending order.
    pub keys: Vec<u64>,
    /// Whether each target leaves the list when it is up.
    pub until_up: bool,
    /// Set if the targets answered, and only this service was down on them. Nothing else is excused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Set if the targets did not answer. Each also leaves when it has answered for `resolve_after`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub were_silent: bool,
}

impl HostList {
    /// Returns the windows for this list. Without `until` they have no end.
    pub fn into_windows(
        mut self,
        id: &str,
        reason: &str,
        since: SystemTime,
        until: Option<SystemTime>,
    ) -> Vec<MaintenanceWindow> {
        self.keys.sort_unstable();
        self.keys.dedup();
        let parts = self.keys.chunks(PART_SIZE).enumerate();
        let window = |(number, keys): (usize, &[u64])| MaintenanceWindow {
            id: format!("{id}@{number}"),
            labels: BTreeMap::new(),
            reason: reason.to_owned(),
            since,
            until: until.unwrap_or_else(MaintenanceWindow::never),
            ended: false,
            plan: None,
            list: Some(Box::new(self.with_keys(keys.to_vec()))),
            author: None,
        };
        parts.map(window).collect()
    }

    fn with_keys(&self, keys: Vec<u64>) -> Self {
        Self {
            hosts: self.hosts.clone(),
            keys,
            until_up: self.until_up,
            service: self.service.clone(),
            were_silent: self.were_silent,
        }
    }

    /// Returns whether the target with this key is on the list.
    pub fn contains(&self, key: u64) -> bool {
        self.keys.binary_search(&key).is_ok()
    }
}

impl MaintenanceWindow {
    /// Returns the service, if the window excuses only that.
    pub fn service(&self) -> Option<&str> {
        self.list.as_ref()?.service.as_deref()
    }

    /// Returns whether it has a list with this key.
    pub fn lists(&self, key: u64) -> bool {
        self.list.as_ref().is_some_and(|list| list.contains(key))
    }

    /// Returns the id, which for a part of a list is that of the whole list.
    pub fn whole_id(&self) -> &str {
        if self.list.is_some() { self.series() } else { &self.id }
    }

    /// Returns the entry that ends this window at `now`.
    #[must_use]
    pub fn ended_at(&self, now: SystemTime) -> Self {
        let mut ended = Self { ended: true, ..self.clone() };
        if let Some(list) = &mut ended.list {
            list.keys = Vec::new();
            ended.until = self.until.min(now + END_KEPT);
        }
        ended
    }

    /// Returns this window with only the listed targets that stay, ended at `now` if none does. `None` if all stay.
    pub(super) fn keeping(
        &self,
        stays: impl Fn(u64) -> bool,
        now: SystemTime,
    ) -> Option<Arc<Self>> {
        let list = self.list.as_ref()?;
        let keys: Vec<_> = list.keys.iter().copied().filter(|&key| stays(key)).collect();
        if keys.len() == list.keys.len() {
            return None;
        }
        Some(Arc::new(if keys.is_empty() {
            self.ended_at(now)
        } else {
            Self { list: Some(list.with_keys(keys).into()), ..self.clone() }
        }))
    }
}
