//! Finds a target by another [spelling](host_name) of its name. A group may have both `web` and
//! `Web`, so a name that is spelled exactly always wins.

use std::sync::Arc;

use heartprobe_values::host_name;
use probe_common::{index::TargetIndex, siphash::identity};

use super::{
    Fleet, Target, TargetId,
    numbers::{Numbers, hash},
};

/// Maps the identity in a heartbeat to that of the target which spells the name differently.
#[derive(Debug, Default)]
pub struct HostSpellings(Vec<(u64, u64)>);

impl HostSpellings {
    pub(super) fn of(fleet: &Fleet) -> Self {
        let mut pairs = Vec::new();
        for (_, target) in fleet.iter().filter(|(_, target)| target.name.text().is_some()) {
            let host = target.host();
            let own = identity(&host);
            pairs.push((own, own));
            let others = host_name::usual_spellings(&host);
            let others = others.iter().filter(|other| **other != host);
            pairs.extend(others.map(|other| (identity(other), own)));
        }
        pairs.sort_unstable();
        pairs.dedup();
        // A spelling that is a target's own, or that fits several names, stands for no other.
        let runs = pairs.chunk_by(|one, next| one.0 == next.0);
        let unique = runs.filter(|run| matches!(run, [(other, own)] if other != own));
        Self(unique.map(|run| run[0]).collect())
    }

    /// Returns the identity of the target's name for that of another spelling.
    pub fn get(&self, host: u64) -> Option<u64> {
        let at = self.0.binary_search_by_key(&host, |&(other, _)| other).ok()?;
        Some(self.0[at].1)
    }
}

impl Fleet {
    /// Returns the spellings that heartbeats may have, including the targets of other shards.
    pub fn host_spellings(&self) -> &Arc<HostSpellings> {
        let whole = self.whole();
        whole.index.host_spellings.get_or_init(|| {
            if whole.services.is_empty() { Arc::default() } else { HostSpellings::of(whole).into() }
        })
    }

    /// Finds the target whose name is normalized, or else the only one with another spelling.
    pub(super) fn find_respelled(&self, id: &TargetId) -> Option<TargetIndex> {
        let normal = host_name::normalize(&id.target);
        if *normal != *id.target {
            let normal = TargetId { group: id.group.clone(), target: (*normal).into() };
            if let Some(found) = self.find_as_spelled(&normal) {
                return Some(found);
            }
        }
        let unusual = self.index.unusual_spellings.get_or_init(|| self.index_unusual_spellings());
        let is_meant = |target: &Target| {
            self.group_of(target).name == id.group && self.is_spelling_of(target, &normal)
        };
        let alike = unusual.get(hash(&(&*id.group, &*normal))).map(TargetIndex);
        let mut found = alike.filter(|&index| self.target(index).is_some_and(is_meant));
        let first = found.next()?;
        found.next().is_none().then_some(first)
    }

    /// Returns whether `name` is some spelling of the target's name.
    pub(super) fn is_spelling_of(&self, target: &Target, name: &str) -> bool {
        target.label().with_text(|label| host_name::is_same(label, name))
            || self.plain_name(target).is_some_and(|plain| host_name::is_same(plain, name))
    }

    /// Indexes the few names that are not normalized, by their group and their normalized form.
    fn index_unusual_spellings(&self) -> Numbers {
        Numbers::new(self.iter().flat_map(|(index, target)| {
            let names = target.name.text().into_iter().chain(self.plain_name(target));
            names.filter_map(move |name| {
                let normal = host_name::normalize(name);
                (normal != name).then(|| (hash(&(&*self.group_of(target).name, &*normal)), index.0))
            })
        }))
    }
}
