//! Finds duplicate targets and services.

use std::{collections::BTreeMap, fmt, hash::BuildHasher as _, net::IpAddr};

use foldhash::{HashMap, HashSet, quality::RandomState};
use heartprobe_fleet::{Class, Identity, Query};
use heartprobe_yaml::{
    Node,
    problem::{Path, Place, Problems},
};

use super::ConfiguredTarget;

/// Lengthens the names of all URLs that share a digest. If one kept the short name, their histories
/// would depend on their order.
pub(super) fn rename_urls(targets: &mut [ConfiguredTarget], classes: &[Class]) {
    let page_of =
        |target: &ConfiguredTarget| classes[target.class.get()].query.as_ref().map(Query::page);
    let mut pages = HashMap::default();
    let mut shared = HashSet::default();
    for target in &*targets {
        if let (Some(page), Some(name)) = (page_of(target), &target.name)
            && *pages.entry(name).or_insert(page.path()) != page.path()
        {
            shared.insert(name.clone());
        }
    }
    for target in targets {
        if let (Some(page), Some(name)) = (page_of(target), &mut target.name)
            && shared.contains(name)
            && let Some(longer) = page.longer_name(name)
        {
            *name = longer.into();
        }
    }
}

/// Reports targets of one group that have the same host and port, and hosts that have the same name.
pub(super) fn find_targets(
    targets: &[ConfiguredTarget],
    classes: &[Class],
    items: &[Node],
    path: &Path<'_>,
    problems: &Problems,
) {
    let mut order = possible_duplicates(targets);
    let key = |&number: &u32| {
        let target = &targets[number as usize];
        // One server can have several paths and virtual hosts.
        let query = classes[target.class.get()].query.as_ref();
        let page = query.map(Query::page);
        (target.host.id(), (target.port, page), number)
    };
    order.sort_unstable_by(|a, b| key(a).cmp(&key(b)));
    let mut pairs: BTreeMap<(Place, Place), (usize, &ConfiguredTarget)> = BTreeMap::new();
    let alike = |a: &u32, b: &u32| {
        let (host, port, _) = key(a);
        let (other, other_port, _) = key(b);
        (host, port) == (other, other_port)
    };
    let mut note = |again: &'_ u32, first: &'_ u32| {
        let [again, first] = [again, first].map(|&number| &targets[number as usize]);
        let entry = pairs.entry((again.place, first.place));
        entry.or_insert((0, again)).0 += 1;
    };
    for run in order.chunk_by(alike).filter(|run| run.len() > 1) {
        run[1..].iter().for_each(|again| note(again, &run[0]));
    }
    // By its name a target can be taken for any other.
    let named = (0..).zip(targets).filter(|(_, target)| target.name.is_some());
    let names: HashMap<Identity<'_>, u32> =
        named.map(|(number, target)| (target.identity(), number)).collect();
    let host_of = |number: u32| {
        let (host, port, _) = key(&number);
        (host, port)
    };
    if !names.is_empty() {
        for (number, target) in (0..).zip(targets) {
            if let Some(&other) = names.get(&target.identity())
                && host_of(number) != host_of(other)
            {
                note(&number.max(other), &number.min(other));
            }
        }
    }
    if pairs.is_empty() {
        return;
    }
    let indexes: HashMap<Place, usize> = items.iter().map(|item| item.place).zip(0..).collect();
    for ((again, first), (count, example)) in pairs {
        let more = match count {
            1 => String::new(),
            _ => format!(" and {} more", count - 1),
        };
        let what = format!("duplicate target {}{more}", example.show());
        let index = indexes.get(&again).copied().unwrap_or(0);
        problems.add_duplicate(again, path.item(index), &what, first);
    }
}

/// Returns the numbers of the targets that may share their host and port. Hashing a long list is
/// much cheaper than sorting it.
fn possible_duplicates(targets: &[ConfiguredTarget]) -> Vec<u32> {
    let state = RandomState::default();
    let hash = |target: &ConfiguredTarget| state.hash_one((target.host.id(), target.port));
    let repeated = repeated_hashes(targets.iter().map(hash));
    (0..targets.len() as u32)
        .filter(|&number| repeated.contains(&hash(&targets[number as usize])))
        .collect()
}

fn repeated_hashes(hashes: impl Iterator<Item = u64>) -> HashSet<u64> {
    let mut seen = HashSet::default();
    hashes.filter(|&hash| !seen.insert(hash)).collect()
}

/// Reports services that have the same name and host, since a beat identifies its service by these two alone.
pub(super) fn find_services(targets: &[ConfiguredTarget], classes: &[Class], problems: &Problems) {
    // A target with invalid settings may have no class.
    let has_services = |target: &&ConfiguredTarget| {
        classes.get(target.class.get()).is_some_and(|class| !class.services.is_empty())
    };
    // Few targets share a host, and a map of all services would take a second for each million.
    let state = RandomState::default();
    let targets = targets.iter().filter(has_services);
    let hash = |target: &ConfiguredTarget| state.hash_one(target.beat_host());
    let shared = repeated_hashes(targets.clone().map(hash));
    let mut known: HashMap<_, Place> = HashMap::default();
    for target in targets.filter(|target| shared.contains(&hash(target))) {
        for service in classes[target.class.get()].services.iter() {
            let before = known.insert((target.beat_host(), &service.name), target.place);
            if let Some(before) = before {
                let what = format!(
                    "duplicate service {} of {}: the target at {} has it too, and a beat does not say which of them it is for; write services: [] in one of the groups",
                    service.name,
                    Shown(target.beat_host()),
                    problems.name(before)
                );
                problems.add(target.place, "services", what);
            }
        }
    }
}

struct Shown<'a>((Option<IpAddr>, &'a str));

impl fmt::Display for Shown<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            (Some(ip), _) => ip.fmt(f),
            (None, name) => f.write_str(name),
        }
    }
}
