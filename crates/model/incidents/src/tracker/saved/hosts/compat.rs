//! Reads the hosts that older releases have saved.
//!
//! A release without a register drops the field `has_register`, which shows that the register's
//! file is outdated. Such a release saves only the failing hosts.

use super::SavedHosts;
use crate::tracker::{
    inventory::records::HostRecord,
    values::{Past, START},
};

impl SavedHosts {
    /// Releases without a register also list the groups that were emptied long ago, which must not
    /// page now.
    pub(super) fn forget_emptied_groups(&mut self) {
        if !self.has_register {
            self.groups.none_up.retain(|_, time| time.since().is_some());
        }
    }

    /// Converts the keys of hosts that have never answered, which is all that 0.3.0 saves.
    pub fn of_unanswered(keys: &[u64]) -> Self {
        let mut record = HostRecord::default();
        record.history.past = Past::NeverAnswered;
        record.history.boot = START;
        Self {
            departed: keys.iter().map(|&key| (key, record.clone())).collect(),
            ..Self::default()
        }
    }

    /// Returns whether a host is saved as one that is not known to have answered.
    pub fn lacks_answer(&self, key: u64) -> bool {
        self.departed.records.iter().any(|(departed_key, record)| {
            *departed_key == key && record.history.past != Past::Answered
        })
    }
}
