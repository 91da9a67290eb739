//! Counts how a fleet differs from the one before, for the people who changed it.

use std::{collections::BTreeSet, fmt, ops::AddAssign};

use probe_common::index::TargetIndex;

use super::{Class, Fleet, Query, Target};

/// How many targets have changed. A renamed target counts as removed and added.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangeCounts {
    added: u64,
    removed: u64,
    relabelled: u64,
    /// With another address or other settings. A target can also be relabelled.
    reconfigured: u64,
}

impl ChangeCounts {
    /// Compares two whole fleets.
    pub fn between(old: &Fleet, new: &Fleet) -> Self {
        let mut counts = Self::default();
        for index in new.changed_targets(old) {
            if let Some(before) = old.target(index)
                && counterpart(old, before, index, new).is_none()
            {
                counts.removed += 1;
            }
            let Some(after) = new.target(index) else {
                continue;
            };
            if let Some(before) = counterpart(new, after, index, old) {
                counts.relabelled += u64::from(!has_same_labels(old, before, new, after));
                counts.reconfigured += u64::from(!has_same_settings(old, before, new, after));
            } else if !is_starting(old, &new.group_of(after).name) {
                counts.added += 1;
            }
        }
        counts
    }

    /// Returns whether no target has changed.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// Returns whether the start has not read a group's lists yet. Their targets are not new then.
fn is_starting(fleet: &Fleet, group: &str) -> bool {
    fleet.unread.iter().any(|list| list.is_loading && *list.group == *group)
}

/// Returns the target of the `other` fleet that has the same id. It usually has the same index.
fn counterpart<'a>(
    fleet: &Fleet,
    target: &Target,
    index: TargetIndex,
    other: &'a Fleet,
) -> Option<&'a Target> {
    if let Some(found) = other.target(index)
        && found.label() == target.label()
        && other.group_of(found).name == fleet.group_of(target).name
    {
        return Some(found);
    }
    other.target(other.find(&fleet.id_of(target))?)
}

fn has_same_labels(old: &Fleet, before: &Target, new: &Fleet, after: &Target) -> bool {
    old.all_labels_of(before).eq(new.all_labels_of(after))
        || old.all_labels_of(before).collect::<BTreeSet<_>>() == new.all_labels_of(after).collect()
}

fn has_same_settings(old: &Fleet, before: &Target, new: &Fleet, after: &Target) -> bool {
    // The address of a DNS name changes by itself.
    let has_same_address = after.host_name().is_some() || before.address == after.address;
    let old_class = old.class_of(before);
    let new_class = new.class_of(after);
    has_same_address
        && before.name == after.name
        && (old_class == new_class || without_tls(old_class) == without_tls(new_class))
}

fn without_tls(class: &Class) -> Class {
    Class { query: class.query.clone().map(Query::without_tls), ..class.clone() }
}

impl AddAssign for ChangeCounts {
    fn add_assign(&mut self, other: Self) {
        self.added += other.added;
        self.removed += other.removed;
        self.relabelled += other.relabelled;
        self.reconfigured += other.reconfigured;
    }
}

impl fmt::Display for ChangeCounts {
    /// Writes `1 target added, 2 removed`, without the counts that are zero.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [
            (self.added, "added"),
            (self.removed, "removed"),
            (self.relabelled, "relabelled"),
            (self.reconfigured, "reconfigured"),
        ];
        let mut parts = parts.into_iter().filter(|&(count, _)| count > 0);
        match parts.next() {
            None => f.write_str("no target has changed")?,
            Some((1, what)) => write!(f, "1 target {what}")?,
            Some((count, what)) => write!(f, "{count} targets {what}")?,
        }
        parts.try_for_each(|(count, what)| write!(f, ", {count} {what}"))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{Name, TlsHandle, UnreadList};

    fn fleet(names: &[&str]) -> Fleet {
        let target = |&name: &&str| {
            let address = "192.0.2.1:4862".parse().ok();
            Some(Target { name: Name::Dns(name.into()), address, ..Target::default() })
        };
        Fleet::of_group("web", names.iter().map(target).collect())
    }

    fn text(old: &Fleet, new: &Fleet) -> String {
        ChangeCounts::between(old, new).to_string()
    }

    #[test]
    fn targets_are_compared_by_name_whatever_their_numbers() {
        let old = fleet(&["a", "b", "c"]);
        assert_eq!(text(&old, &fleet(&["c", "a", "b"])), "no target has changed");
        assert_eq!(text(&old, &fleet(&["c", "d"])), "1 target added, 2 removed");
    }

    #[test]
    fn slow_list_at_a_start_adds_nothing_but_that_of_a_new_group_does() {
        for (is_loading, expected) in [(true, "no target has changed"), (false, "1 target added")] {
            let list = UnreadList { group: "web".into(), source: "web.json".into(), is_loading };
            let old = Fleet { unread: [list].into(), ..fleet(&[]) };
            assert_eq!(text(&old, &fleet(&["a"])), expected);
        }
    }

    #[test]
    fn labels_and_settings_count_separately() {
        let labelled = |labels: [(&str, &str); 2]| {
            let mut fleet = fleet(&["a", "b"]);
            fleet.groups[0].labels = labels.map(|(name, value)| (name.into(), value.into())).into();
            fleet
        };
        let old = labelled([("rack", "r1"), ("site", "fra")]);
        let reordered = labelled([("site", "fra"), ("rack", "r1")]);
        assert_eq!(text(&old, &reordered), "no target has changed");
        let mut new = labelled([("rack", "r2"), ("site", "fra")]);
        assert_eq!(text(&old, &new), "2 targets relabelled");
        new.classes[0].interval *= 2;
        assert_eq!(text(&old, &new), "2 targets relabelled, 2 reconfigured");
    }

    #[test]
    fn dns_and_reloaded_certificates_change_nothing() {
        let secure = || {
            let mut fleet = fleet(&["a"]);
            let tls = Some(TlsHandle(Arc::new(())));
            fleet.classes[0].query =
                Some(Query::Http(crate::HttpQuery { tls, ..Default::default() }));
            fleet
        };
        let moved = secure().at_addresses(|_| Some([192, 0, 2, 9].into()));
        assert_eq!(text(&secure(), &moved), "no target has changed");
    }
}
