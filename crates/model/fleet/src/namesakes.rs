//! Gives distinct names to discovered hosts that share one, such as the `gw` of each site.
//! Users may still write the plain name, which means its [holder](NameHolders), or else the first
//! listed host.

use std::{collections::BTreeMap, fmt, sync::Arc};

use probe_common::index::TargetIndex;

use super::{
    Fleet, Identity, Name, NameHolders, Origin, Page, Query, Target, TargetId,
    numbers::{Numbers, hash},
};

/// The hosts of one group that discovery lists under one name. It prints as a warning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AmbiguousName {
    plain: TargetId,
    /// The full names of the holder and of another host, each with its list.
    hosts: [(Arc<str>, String); 2],
    is_holder_listed_first: bool,
}

/// By group and plain name.
pub(super) type AmbiguousNames = BTreeMap<TargetId, AmbiguousName>;

impl fmt::Display for AmbiguousName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let TargetId { group, target } = &self.plain;
        let [(first, first_list), (second, second_list)] = &self.hosts;
        let holder = if self.is_holder_listed_first {
            "the first listed"
        } else {
            "the host that had it before"
        };
        write!(
            f,
            "group {group}: several hosts are named {target}; that name means {holder}, \
             {first} in {first_list}, and not {second} in {second_list}. A host keeps the name \
             while it is listed. Give each host its own name"
        )
    }
}

impl Fleet {
    /// Renames the listed targets that share a name within their group, but not an endpoint, to
    /// `NAME@ENDPOINT`. None keeps the plain name, or its history would depend on their order.
    /// A name in the configuration stays that target's alone. Returns the renamed targets.
    ///
    /// Targets with services are not renamed. Their heartbeats carry the plain name, so a healthy
    /// host that is listed twice, or that sends from another address, would get dead services.
    pub fn rename_namesakes(&mut self) -> Vec<TargetIndex> {
        self.rename_listed_namesakes(NameHolders::default(), |_| "a list".into())
    }

    /// Works like [`Self::rename_namesakes`]. `list_of` names a target's list, for the warning.
    pub fn rename_listed_namesakes(
        &mut self,
        holders: NameHolders<'_>,
        list_of: impl Fn(TargetIndex) -> String,
    ) -> Vec<TargetIndex> {
        let namesakes = self.find_namesakes();
        let urls = self.longer_url_names(holders);
        let names =
            namesakes.iter().filter_map(|hosts| self.ambiguous_name(hosts, holders, &list_of));
        self.index.ambiguous_names =
            Arc::new(names.map(|name| (name.plain.clone(), name)).collect());
        let full_names = namesakes.iter().flatten();
        let full_names = full_names.filter_map(|&at| Some((at, full_name(self.target(at)?))));
        let renames: Vec<_> = full_names.chain(urls).collect();
        let mut repeated = self.patch_limits.repeated.to_vec();
        let mut renamed = Vec::new();
        for (index, distinct) in renames {
            let Some(target) = &mut self.targets[index.get()] else {
                continue;
            };
            // A change of any namesake can change the names of the others.
            repeated.push(hash(&Identity::of(target)));
            match &mut target.name {
                Name::Given(name) => *name = distinct.into(),
                Name::Alias(alias) => alias.name = distinct.into(),
                Name::Address | Name::Dns(_) => {}
            }
            renamed.push(index);
        }
        repeated.sort_unstable();
        self.patch_limits.repeated = repeated.into();
        renamed
    }

    fn ambiguous_name(
        &self,
        hosts: &[TargetIndex],
        holders: NameHolders<'_>,
        list_of: &impl Fn(TargetIndex) -> String,
    ) -> Option<AmbiguousName> {
        let first_listed = *hosts.first()?;
        let mut hosts = hosts.iter().filter_map(|&index| Some((index, self.target(index)?)));
        let first = hosts.clone().min_by_key(|(_, target)| holders.claim(self, target))?;
        let second = hosts.find(|(_, other)| other.endpoint() != first.1.endpoint())?;
        let group = self.groups.get(self.class_of(first.1).group as usize)?;
        Some(AmbiguousName {
            plain: TargetId { group: group.name.clone(), target: first.1.name.text()?.into() },
            hosts: [first, second].map(|(index, host)| (full_name(host).into(), list_of(index))),
            is_holder_listed_first: first.0 == first_listed,
        })
    }

    /// Returns the names that have become ambiguous, or mean another host, since an `older` fleet.
    pub fn ambiguous_names_since<'a>(
        &'a self,
        older: &'a Self,
    ) -> impl Iterator<Item = &'a AmbiguousName> {
        let names = self.index.ambiguous_names.values();
        names.filter(|name| older.holder_of(&name.plain) != Some(&name.hosts[0].0))
    }

    fn holder_of(&self, plain: &TargetId) -> Option<&Arc<str>> {
        Some(&self.index.ambiguous_names.get(plain)?.hosts[0].0)
    }

    /// Returns `gw` for `gw@192.0.2.1`, if that host holds the name.
    pub fn plain_name<'a>(&self, target: &'a Target) -> Option<&'a str> {
        let full = target.name.text()?;
        let (plain, _) = full.rsplit_once('@')?;
        let first = self.holder_of(&TargetId {
            group: self.group_of(target).name.clone(),
            target: plain.into(),
        })?;
        (**first == *full).then_some(plain)
    }

    /// Returns whether a user means this target by `name`, within its group.
    pub fn is_called(&self, target: &Target, name: &str) -> bool {
        let is_meant = || {
            let id = TargetId { group: self.group_of(target).name.clone(), target: name.into() };
            self.find_written(&id).and_then(|index| self.target(index)) == Some(target)
        };
        target.label().with_text(|label| label == name)
            || self.plain_name(target) == Some(name)
            || has_full_name(target, name)
            || self.is_spelling_of(target, name) && is_meant()
    }

    /// Returns the key that a discovered target had before a namesake came or left.
    pub(super) fn other_key(&self, target: &Target) -> Option<u64> {
        let has_name = matches!(target.name, Name::Given(_) | Name::Alias(_));
        (has_name && target.origin == Origin::Listed).then(|| {
            let name = self.plain_name(target).map_or_else(|| full_name(target), str::to_owned);
            let id = TargetId {
                group: self.group_of(target).name.clone(),
                target: name.as_str().into(),
            };
            id.key()
        })
    }

    /// Finds a target as a user writes it. Both `gw` and `gw@192.0.2.1` keep their meaning while
    /// namesakes come and go. Stored ids need [`Self::find`], which is exact.
    pub fn find_written(&self, id: &TargetId) -> Option<TargetIndex> {
        self.find_as_spelled(id).or_else(|| self.find_respelled(id))
    }

    pub(super) fn find_as_spelled(&self, id: &TargetId) -> Option<TargetIndex> {
        let find =
            |target: &str| self.find(&TargetId { group: id.group.clone(), target: target.into() });
        let exact_or_first = self.find(id).or_else(|| find(self.holder_of(id)?));
        exact_or_first.or_else(|| {
            let index = find(id.target.rsplit_once('@')?.0)?;
            has_full_name(self.target(index)?, &id.target).then_some(index)
        })
    }

    /// Returns the id of the target that a user means, or else the id as it is written.
    pub fn canonical_id(&self, written: TargetId) -> TargetId {
        let target = self.find_written(&written).and_then(|index| self.target(index));
        target.map_or(written, |target| self.id_of(target))
    }

    /// Returns the page that a probe asks for.
    pub(super) fn page_of(&self, target: &Target) -> Option<Page<'_>> {
        self.class_of(target).query.as_ref().map(Query::page)
    }

    /// Returns the targets that share a name, by name and in the order of the lists.
    fn find_namesakes(&self) -> Vec<Vec<TargetIndex>> {
        let key = |target: &Target| hash(&self.identity(target));
        let named = self.iter().filter(|(_, target)| target.name.text().is_some());
        let numbers = Numbers::new(named.map(|(index, target)| (key(target), index.0)));
        let entry = |number| Some((TargetIndex(number), self.target(TargetIndex(number))?));
        let may_be_renamed = |target: &Target| {
            target.origin == Origin::Listed && self.class_of(target).services.is_empty()
        };
        let mut seen = foldhash::HashSet::default();
        let mut namesakes = Vec::new();
        for (_, target) in numbers.repeated().into_iter().filter_map(entry) {
            let identity = self.identity(target);
            if !seen.insert(identity) {
                continue;
            }
            let alike = numbers.get(key(target)).filter_map(entry);
            let all: Vec<_> = alike.filter(|(_, other)| self.identity(other) == identity).collect();
            let endpoint = target.endpoint();
            if all.iter().all(|(_, other)| may_be_renamed(other))
                && all.iter().any(|(_, other)| other.endpoint() != endpoint)
            {
                namesakes.push(all.iter().map(|&(index, _)| index).collect());
            }
        }
        namesakes
    }
}

/// Returns the name that tells a target from its namesakes.
pub(super) fn full_name(target: &Target) -> String {
    match target.name {
        Name::Given(_) | Name::Alias(_) => format!("{}@{}", target.label(), target.endpoint()),
        // The name is the endpoint, so it is distinct already.
        Name::Address | Name::Dns(_) => target.label().to_string(),
    }
}

/// Returns whether a namesake would give the target this name.
fn has_full_name(target: &Target, name: &str) -> bool {
    target.origin == Origin::Listed
        && name.rsplit_once('@').is_some_and(|(plain, endpoint)| {
            target.name.text() == Some(plain) && target.endpoint() == endpoint
        })
}
