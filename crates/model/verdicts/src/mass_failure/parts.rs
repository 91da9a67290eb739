//! Keeps the sums of each interface, gateway and group current while single hosts change.
//!
//! A location is *unexplained* while none of its parts is a suspect.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use heartprobe_time::Moment;

use super::{
    Location, Reach, SharedPart,
    counts::{CountsByPolicy, HostCounts, PartCounts, Step},
};

/// The hosts by location and by part.
#[derive(Debug, Default)]
pub(super) struct Parts {
    locations: HashMap<Location, HostCounts>,
    sums: Sums,
}

#[derive(Debug, Default)]
struct Sums {
    parts: HashMap<SharedPart, Part>,
    unexplained: CountsByPolicy,
    suspected: HashSet<SharedPart>,
    /// The parts whose unexplained hosts have changed since their last check.
    candidates: BTreeSet<SharedPart>,
    /// The parts by the time of their last check.
    checked: BTreeSet<(Moment, SharedPart)>,
}

#[derive(Debug, Default)]
struct Part {
    checked: Moment,
    locations: HashSet<Location>,
    all: CountsByPolicy,
    unexplained: CountsByPolicy,
}

impl Sums {
    fn insert(&mut self, location: &Location, counts: &HostCounts) {
        for part in location.parts() {
            self.parts.entry(part).or_default().locations.insert(*location);
        }
        self.edit(location, |sum| sum.add_all(counts));
    }

    /// Edits all sums that include a location.
    fn edit(&mut self, location: &Location, edit: impl Fn(&mut HostCounts)) {
        for part in location.parts() {
            self.parts.entry(part).or_default().all.edit(location.policy, &edit);
        }
        self.edit_if_unexplained(location, edit);
    }

    fn edit_if_unexplained(&mut self, location: &Location, edit: impl Fn(&mut HostCounts)) {
        if location.parts().any(|part| self.suspected.contains(&part)) {
            return;
        }
        self.unexplained.edit(location.policy, &edit);
        for part in location.parts() {
            let sums = self.parts.entry(part).or_default();
            sums.unexplained.edit(location.policy, &edit);
            self.candidates.insert(part);
        }
    }

    fn locations(&self, part: SharedPart) -> impl Iterator<Item = &Location> {
        self.parts.get(&part).into_iter().flat_map(|part| &part.locations)
    }
}

impl Parts {
    pub fn new(locations: HashMap<Location, HostCounts>) -> Self {
        let mut sums = Sums::default();
        for (location, counts) in &locations {
            sums.insert(location, counts);
        }
        Self { locations, sums }
    }

    /// Changes how one host counts. Returns the location's silent hosts before and after.
    pub fn replace(
        &mut self,
        location: &Location,
        [from, to]: [(Reach, Option<Step>); 2],
    ) -> [u32; 2] {
        let counts = self.locations.entry(*location).or_insert_with(|| {
            let empty = HostCounts::of_location();
            self.sums.insert(location, &empty);
            empty
        });
        let before = counts.silent;
        let removed = counts.remove(from.0, from.1);
        counts.add(to.0, to.1);
        self.sums.edit(location, |sum| {
            sum.remove(removed.0, removed.1);
            sum.add(to.0, to.1);
        });
        [before, counts.silent]
    }

    pub fn remove_if_empty(&mut self, location: &Location) {
        let counts = self.locations.get(location);
        let Some(counts) = counts.filter(|counts| counts.answering + counts.silent == 0) else {
            return;
        };
        self.sums.edit(location, |sum| sum.remove_all(counts));
        self.locations.remove(location);
        for part in location.parts() {
            let locations = &mut self.sums.parts.entry(part).or_default().locations;
            locations.remove(location);
            if locations.is_empty()
                && let Some(gone) = self.sums.parts.remove(&part)
            {
                self.sums.checked.remove(&(gone.checked, part));
            }
        }
    }

    /// Notes that a part has become a suspect, or has ceased to be one.
    pub fn set_suspected(&mut self, part: SharedPart, is_suspected: bool) {
        let edit = if is_suspected { HostCounts::remove_all } else { HostCounts::add_all };
        // Only the locations that no other suspect explains are affected.
        self.sums.suspected.remove(&part);
        for location in self.sums.locations(part).copied().collect::<Vec<_>>() {
            let counts = &self.locations[&location];
            self.sums.edit_if_unexplained(&location, |sum| edit(sum, counts));
        }
        self.sums.suspected.extend(is_suspected.then_some(part));
    }

    pub fn unsuspected(&self) -> BTreeSet<SharedPart> {
        let parts = self.sums.parts.keys().copied();
        parts.filter(|part| !self.sums.suspected.contains(part)).collect()
    }

    /// Takes the parts that must be checked at `now`. An unchanged part can fail only at an earlier
    /// time than that of its last check. The verdicts of several probers are not in order.
    pub fn take_candidates(&mut self, now: Moment) -> BTreeSet<SharedPart> {
        let mut candidates = std::mem::take(&mut self.sums.candidates);
        let checked = &mut self.sums.checked;
        let later = checked.iter().rev().take_while(|&&(at, _)| at > now);
        candidates.extend(later.map(|&(_, part)| part));
        for &part in &candidates {
            if let Some(sums) = self.sums.parts.get_mut(&part) {
                checked.remove(&(std::mem::replace(&mut sums.checked, now), part));
                checked.insert((now, part));
            }
        }
        candidates
    }

    /// Counts all hosts of a part, for a failure that was noticed at `since`.
    pub fn all(&self, part: SharedPart, since: Moment) -> PartCounts {
        let part = self.sums.parts.get(&part);
        part.map_or_default(|part| part.all.total(since))
    }

    /// Counts the hosts at the unexplained locations of a part.
    pub fn unexplained(&self, part: SharedPart, now: Moment) -> PartCounts {
        let part = self.sums.parts.get(&part);
        part.map_or_default(|part| part.unexplained.total(now))
    }

    /// Returns how many hosts at unexplained locations have recently fallen silent.
    pub fn unexplained_stopped(&self, now: Moment) -> u32 {
        self.sums.unexplained.total(now).stopped
    }

    pub fn silent_by_group(&self, part: SharedPart) -> BTreeMap<u32, u32> {
        let mut silent = BTreeMap::new();
        for location in self.sums.locations(part) {
            *silent.entry(location.group).or_default() += self.locations[location].silent;
        }
        silent
    }
}
