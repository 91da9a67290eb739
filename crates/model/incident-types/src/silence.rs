//! A silence says that somebody knows of an incident. It mutes messages and holds back commands,
//! and changes nothing that the incident records.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Incident;

/// Who has silenced an incident, and why. It is saved on disk: add fields with a default, and
/// rename none. Times are in ms since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Silence {
    /// Who has added it.
    pub author: Option<String>,
    /// Why, for people.
    pub reason: String,
    /// When it was added.
    pub since: u64,
    /// When somebody ended it before the recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<u64>,
}

/// The [key](heartprobe_fleet::Fleet::key_of) of a member, and the service if only that has failed.
pub type FaultKey = (u64, Option<Arc<str>>);

impl Incident {
    /// Returns its silence, unless somebody has ended that.
    pub fn silenced(&self) -> Option<&Silence> {
        self.silence.as_ref().filter(|silence| silence.until.is_none())
    }

    /// Returns whether it has ever been silenced. Its alert has then ended in Prometheus, where an
    /// id cannot fire twice. So it stays mute, and a successor pages after the silence.
    pub const fn is_muted(&self) -> bool {
        self.silence.is_some()
    }

    /// Returns whether its silence covers this fault now.
    pub fn silences(&self, key: u64, service: Option<&str>) -> bool {
        let faults = &self.silenced_faults;
        faults.binary_search_by(|fault| (fault.0, fault.1.as_deref()).cmp(&(key, service))).is_ok()
    }
}
