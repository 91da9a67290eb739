//! Lists of targets that have not been read yet. Their targets are unknown, which does not mean that there are none.
//!
//! A source is unread in three cases:
//!
//! * At startup, the first attempt to read the source takes over 2 s.
//! * An attempt has failed, and the monitor has no saved copy of the source.
//! * The source belongs to a new group.
//!
//! An HTTP request times out after `refresh_interval`, but gets at least 30 s and at most 10
//! minutes. The monitor retries HTTP and DNS sources with a backoff that starts at 1 s.

use std::{collections::BTreeSet, fmt, sync::Arc};

use super::Fleet;

/// A source of targets that has not been read since the monitor started, or since its group was added.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadList {
    /// The group that its targets will join.
    pub group: Arc<str>,
    /// Its path, URL or DNS name, without secrets.
    pub source: String,
    /// Whether the first attempt since the start of the monitor is still in progress.
    pub is_loading: bool,
}

impl fmt::Display for UnreadList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "list {} of group {} has not been read yet", self.source, self.group)
    }
}

impl Fleet {
    /// Returns whether a group may have targets that this fleet lacks.
    pub fn is_incomplete(&self, group: &str) -> bool {
        self.unread_list_of(group).is_some()
    }

    /// Returns the names of the groups without targets.
    pub fn empty_groups(&self) -> BTreeSet<&str> {
        let mut is_empty: Vec<_> = self.groups.iter().map(|group| !group.gone).collect();
        let mut left = is_empty.iter().filter(|&&is_empty| is_empty).count();
        for (_, target) in self.iter() {
            left -=
                usize::from(std::mem::take(&mut is_empty[self.class_of(target).group as usize]));
            if left == 0 {
                break;
            }
        }
        let groups = self.groups.iter().zip(is_empty);
        groups.filter_map(|(group, is_empty)| is_empty.then_some(&*group.name)).collect()
    }

    /// Returns a list of this group that has not been read.
    pub fn unread_list_of(&self, group: &str) -> Option<&UnreadList> {
        self.unread.iter().find(|list| *list.group == *group)
    }

    /// Returns an unread list that keeps the monitor from being ready. After a failed attempt, a list counts only if the fleet is
    /// empty: one broken list must not take a working monitor out of service.
    pub fn awaited_list(&self) -> Option<&UnreadList> {
        let mut unread = self.unread.iter();
        unread.find(|list| list.is_loading || self.iter().next().is_none())
    }
}
