//! Mass failures: when most hosts that share an interface, a gateway or a group stop answering together, what they share is the
//! first suspect.
//!
//! Hosts are counted per interface, gateway and group. When a host dies, the hosts that recently fell silent are compared with each of
//! these sets, and the best match becomes the suspect. The time of falling silent is stored per host, so the counts stay right when
//! hosts leave the fleet or move within it.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    net::IpAddr,
};

use heartprobe_time::Moment;
use probe_common::index::{InterfaceIndex, TargetIndex};

use super::{cause::Cause, verdict::State};

/// Minimum number of hosts that answered before the failure. Among fewer, chance deaths would soon form a majority.
const LEAST_HOSTS: u32 = 10;

/// What is done about mass failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum MassFailureMode {
    /// Mass failures are reported, and verdicts are unaffected.
    #[default]
    Tell,
    /// Mass failures are reported, and their hosts are `unknown` instead of `dead` while they last.
    Hold,
    /// Mass failures are not detected.
    Off,
}

/// When hosts that stop answering are a mass failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MassFailurePolicy {
    /// The minimum percentage of previously answering hosts that must fall silent.
    pub threshold: u8,
    /// How far apart hosts may fall silent and still belong to one failure, ns.
    pub window: u64,
}

/// Something that hosts share. If two explain a failure equally well, the earlier variant wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SharedPart {
    /// The gateway, and the interface that leads to it.
    Gateway(InterfaceIndex, IpAddr),
    /// The interface of this machine through which they are reached.
    Interface(InterfaceIndex),
    /// The group, by its number in the fleet.
    Group(u32),
}

/// All that a host shares with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Location {
    /// The interface through which it is reached; `None`: not known.
    pub interface: Option<InterfaceIndex>,
    /// Its gateway; `None`: there is none, or it is not known.
    pub gateway: Option<IpAddr>,
    /// Its group.
    pub group: u32,
    /// What counts as a mass failure there.
    pub policy: MassFailurePolicy,
}

impl Location {
    fn parts(&self) -> impl Iterator<Item = SharedPart> + use<> {
        let interface = self.interface.map(SharedPart::Interface);
        let gateway = self.interface.zip(self.gateway);
        let gateway = gateway.map(|(interface, at)| SharedPart::Gateway(interface, at));
        let group = Some(SharedPart::Group(self.group));
        [interface, gateway, group].into_iter().flatten()
    }

    fn has(&self, part: SharedPart) -> bool {
        self.parts().any(|own| own == part)
    }
}

/// Whether a host answers, as far as it matters here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It is not judged yet.
    New,
    /// The host answers, or did when the monitor last could judge it.
    Answers,
    /// It does not answer.
    Silent,
}

impl Reach {
    /// Classifies a verdict.
    pub fn of(state: State, cause: &Cause) -> Self {
        let is_excused =
            cause.proves_life() || matches!(cause, Cause::RestartAnnounced | Cause::Failed(_));
        match state {
            State::Pending => Self::New,
            State::Dead => Self::Silent,
            State::Critical if !is_excused => Self::Silent,
            State::Unknown if matches!(cause, Cause::MassFailure(_)) => Self::Silent,
            // A dead host becomes unknown only through a held mass failure, which is handled above.
            _ => Self::Answers,
        }
    }
}

/// When a host fell silent, in steps of 67 ms, so that a million hosts need only a few entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step(u32);

impl Step {
    const fn of(moment: Moment) -> Self {
        Self((moment.0 >> 26) as u32)
    }
}

/// The hosts of one location.
#[derive(Debug, Default)]
struct HostCounts {
    answering: u32,
    silent: u32,
    /// The number of hosts that fell silent in each step. Hosts that never answered are not included.
    stopped: BTreeMap<Step, u32>,
}

impl HostCounts {
    fn add(&mut self, reach: Reach, stopped: Option<Step>) {
        match reach {
            Reach::New => {}
            Reach::Answers => self.answering += 1,
            Reach::Silent => self.silent += 1,
        }
        if let Some(step) = stopped {
            *self.stopped.entry(step).or_default() += 1;
        }
    }

    fn remove(&mut self, reach: Reach, stopped: Option<Step>) {
        match reach {
            Reach::New => {}
            Reach::Answers => self.answering = self.answering.saturating_sub(1),
            Reach::Silent => self.silent = self.silent.saturating_sub(1),
        }
        if let Some(step) = stopped
            && let Entry::Occupied(mut count) = self.stopped.entry(step)
        {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

/// The suspected cause of a mass failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspect {
    /// What the silent hosts share.
    pub part: SharedPart,
    /// How many hosts share it.
    pub hosts: u32,
    /// How many of them do not answer now, by group.
    pub silent: BTreeMap<u32, u32>,
    /// When the failure was detected.
    pub since: Moment,
}

impl Suspect {
    /// Recounts the hosts, and returns whether the failure continues. It ends only below half the threshold, so that a count near the
    /// threshold does not start a new failure each time.
    fn count(&mut self, locations: &HashMap<Location, HostCounts>) -> bool {
        let mut part = PartCounts::default();
        self.hosts = 0;
        self.silent.clear();
        for (location, counts) in locations {
            if location.has(self.part) {
                part.add(location, counts, self.since);
                self.hosts += counts.answering + counts.silent;
                *self.silent.entry(location.group).or_default() += counts.silent;
            }
        }
        part.have_failed(2)
    }
}

/// The hosts that share a part.
#[derive(Debug, Default)]
struct PartCounts {
    answering: u32,
    /// How many hosts fell silent during or after the failure's window.
    stopped: u32,
    threshold: u8,
}

impl PartCounts {
    /// Adds the hosts of a location, for a failure that was noticed at `since`.
    fn add(&mut self, location: &Location, counts: &HostCounts, since: Moment) {
        let first = Step::of(since.saturating_sub(location.policy.window));
        self.answering += counts.answering;
        self.stopped += counts
            .stopped
            .range(first..)
            .map(|(_, count)| count)
            .sum::<u32>();
        self.threshold = self.threshold.max(location.policy.threshold);
    }

    /// Returns whether there are enough hosts, and the silent ones, multiplied by `weight`, reach the threshold.
    fn have_failed(&self, weight: u32) -> bool {
        let answered = self.answering + self.stopped;
        answered >= LEAST_HOSTS && reaches_percent(weight * self.stopped, answered, self.threshold)
    }
}

/// Returns whether `some` is at least `percent` % of `all`.
fn reaches_percent(some: u32, all: u32, percent: u8) -> bool {
    u64::from(some) * 100 >= u64::from(all) * u64::from(percent)
}

/// Finds mass failures.
#[derive(Debug, Default)]
pub struct MassFailures {
    locations: HashMap<Location, HostCounts>,
    /// When each silent host stopped answering.
    stopped: HashMap<TargetIndex, Step>,
    suspects: Vec<Suspect>,
}

impl MassFailures {
    /// Returns the suspects of the failures that last.
    pub fn suspects(&self) -> &[Suspect] {
        &self.suspects
    }

    /// Returns the index in [`Self::suspects`] of the suspect that covers a location.
    pub fn suspect_at(&self, location: &Location) -> Option<usize> {
        let mut suspects = self.suspects.iter();
        suspects.position(|suspect| location.has(suspect.part))
    }

    /// Returns whether a death at `now` belongs to the mass failure at its location. Deaths after the failure's window have their own
    /// cause.
    pub fn explain_death(&self, location: &Location, now: Moment) -> bool {
        let suspect = self.suspect_at(location).map(|at| &self.suspects[at]);
        suspect.is_some_and(|suspect| now.since(suspect.since) <= location.policy.window)
    }

    /// Recounts all hosts after the fleet or its routes have changed.
    pub fn recount(&mut self, hosts: impl Iterator<Item = (TargetIndex, Location, Reach)>) {
        let before = std::mem::take(&mut self.stopped);
        self.locations.clear();
        for (host, location, reach) in hosts {
            let stopped = match reach {
                Reach::Silent => before.get(&host).copied(),
                Reach::New | Reach::Answers => None,
            };
            let counts = self.locations.entry(location).or_default();
            counts.add(reach, stopped);
            self.stopped.extend(stopped.map(|step| (host, step)));
        }
    }

    /// Moves a host that has joined or left the fleet, or changed within it. `None` is no location.
    pub fn relocate(&mut self, host: TargetIndex, [from, to]: [Option<Location>; 2], reach: Reach) {
        let stopped = self.stopped.remove(&host);
        if let Some(location) = from {
            self.locations
                .entry(location)
                .or_default()
                .remove(reach, stopped);
        }
        if let Some(location) = to {
            self.locations
                .entry(location)
                .or_default()
                .add(reach, stopped);
            self.stopped.extend(stopped.map(|step| (host, step)));
        }
        // The threshold of an empty location must not count for the others.
        if let Some(location) = from
            && let HostCounts {
                answering: 0,
                silent: 0,
                ..
            } = self.locations[&location]
        {
            self.locations.remove(&location);
        }
    }

    /// Restores from an earlier run when these hosts fell silent. It takes effect at the next [`Self::recount`].
    pub fn remember(&mut self, silent: impl Iterator<Item = (TargetIndex, Moment)>) {
        for (host, since) in silent {
            self.stopped.entry(host).or_insert(Step::of(since));
        }
    }

    /// Restores the mass failures of an earlier run. `since` returns when a part became a suspect, if it was one.
    pub fn resume(&mut self, since: impl Fn(SharedPart) -> Option<Moment>) {
        let parts: BTreeSet<_> = self.locations.keys().flat_map(Location::parts).collect();
        let suspects = parts.into_iter().filter_map(|part| {
            Some(Suspect {
                part,
                hosts: 0,
                silent: BTreeMap::new(),
                since: since(part)?,
            })
        });
        self.suspects.extend(suspects);
    }

    /// Notes a new verdict on a host at `now`.
    pub fn change(
        &mut self,
        host: TargetIndex,
        location: Location,
        [from, to]: [Reach; 2],
        now: Moment,
    ) {
        if from == to {
            return;
        }
        let counts = self.locations.entry(location).or_default();
        counts.remove(from, self.stopped.remove(&host));
        let stopped = (from == Reach::Answers && to == Reach::Silent).then(|| Step::of(now));
        counts.add(to, stopped);
        self.stopped.extend(stopped.map(|step| (host, step)));
    }

    /// Updates the suspects at `now`. New suspects are sought only after a death, by which time the other hosts of the failure have
    /// been noticed too.
    pub fn update(&mut self, has_died: bool, now: Moment) {
        while has_died && let Some(suspect) = self.next_suspect(now) {
            self.suspects.push(suspect);
        }
        let locations = &self.locations;
        self.suspects.retain_mut(|suspect| suspect.count(locations));
    }

    /// Returns the best suspect for the hosts that fell silent recently and are not explained yet.
    fn next_suspect(&self, now: Moment) -> Option<Suspect> {
        let mut parts: BTreeMap<SharedPart, PartCounts> = BTreeMap::new();
        let mut all = PartCounts::default();
        for (location, counts) in &self.locations {
            if self.suspect_at(location).is_some() {
                continue;
            }
            all.add(location, counts, now);
            for part in location.parts() {
                parts.entry(part).or_default().add(location, counts, now);
            }
        }
        // Maximise the Jaccard index of the hosts that share the part and the hosts that fell silent.
        let is_better = |new: &PartCounts, best: &PartCounts| {
            let either = |counts: &PartCounts| u64::from(all.stopped) + u64::from(counts.answering);
            u64::from(new.stopped) * either(best) > u64::from(best.stopped) * either(new)
        };
        let failed = parts.iter().filter(|(_, counts)| counts.have_failed(1));
        let (&part, _) =
            failed.reduce(|best, new| if is_better(new.1, best.1) { new } else { best })?;
        Some(Suspect {
            part,
            hosts: 0,
            silent: BTreeMap::new(),
            since: now,
        })
    }
}

#[cfg(test)]
mod tests;
