//! Mass failures: when most hosts that share an interface, a gateway or a group stop answering together, what they share is the
//! first suspect.
//!
//! Hosts are counted by all that they share. When one of them dies, those that stopped answering lately are compared with the
//! hosts of each interface, gateway and group, and the best match is the suspect. Only of hosts that stopped answering is
//! remembered when: so a failure is judged correctly also when some of them leave the fleet, or are in another place there.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, btree_map::Entry},
    net::IpAddr,
};

use heartprobe_time::Moment;
use probe_common::index::{InterfaceIndex, TargetIndex};

use super::{cause::Cause, verdict::State};

/// How many hosts must have answered before: of fewer, some that die by chance are soon the most.
const LEAST_HOSTS: u32 = 10;

/// What is done about mass failures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum MassFailureMode {
    /// They are told in addition to the verdicts.
    #[default]
    Tell,
    /// Their hosts are also `unknown` in place of `dead` as long as they last.
    Hold,
    /// They are not looked for.
    Off,
}

/// When hosts that stop answering are a mass failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MassFailurePolicy {
    /// The least share of the hosts that answered before, in percent.
    pub threshold: u8,
    /// The time from when the first of them stops answering until it is dead, and until the others are noticed, ns.
    pub window: u64,
}

/// Something that hosts share. Of two that explain a failure equally well, the first is the suspect.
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
    /// It answers, or did when the monitor could tell.
    Answers,
    /// It does not answer.
    Silent,
}

impl Reach {
    /// Returns what a verdict tells.
    pub fn of(state: State, cause: &Cause) -> Self {
        let is_excused =
            cause.proves_life() || matches!(cause, Cause::RestartAnnounced | Cause::Failed(_));
        match state {
            State::Pending => Self::New,
            State::Dead => Self::Silent,
            State::Critical if !is_excused => Self::Silent,
            State::Unknown if matches!(cause, Cause::MassFailure(_)) => Self::Silent,
            // Who was dead is never unknown for another reason.
            _ => Self::Answers,
        }
    }
}

/// When a host stopped answering, in steps of 67 ms: a million of them fall silent in a few steps.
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
    /// How many of the silent ones stopped answering when. The others never answered.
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

/// What most hosts share that stopped answering together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Suspect {
    /// It.
    pub part: SharedPart,
    /// How many hosts share it.
    pub hosts: u32,
    /// How many of them do not answer now, by group.
    pub silent: BTreeMap<u32, u32>,
    /// When it became one.
    pub since: Moment,
}

impl Suspect {
    /// Counts its hosts. Returns whether it still is one: until fewer than half of the threshold are silent, so that those in
    /// between begin no new failure each time.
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
    /// How many stopped answering together, or later.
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

    /// Returns whether they are enough, and those that stopped answering reach the threshold if each counts so much.
    fn have_failed(&self, weight: u32) -> bool {
        let answered = self.answering + self.stopped;
        answered >= LEAST_HOSTS && is_share(weight * self.stopped, answered, self.threshold)
    }
}

/// Returns whether `some` are at least so many percent of `all`.
fn is_share(some: u32, all: u32, percent: u8) -> bool {
    u64::from(some) * 100 >= u64::from(all) * u64::from(percent)
}

/// Finds mass failures.
#[derive(Debug, Default)]
pub struct MassFailures {
    locations: HashMap<Location, HostCounts>,
    /// When which of the silent hosts stopped answering.
    stopped: HashMap<TargetIndex, Step>,
    suspects: Vec<Suspect>,
}

impl MassFailures {
    /// Returns the suspects of the failures that last.
    pub fn suspects(&self) -> &[Suspect] {
        &self.suspects
    }

    /// Returns the number of the suspect, as in [`Self::suspects`], that hosts of a location share.
    pub fn suspect_at(&self, location: &Location) -> Option<usize> {
        let mut suspects = self.suspects.iter();
        suspects.position(|suspect| location.has(suspect.part))
    }

    /// Returns whether a host of a location that dies at `now` belongs to the failure of its suspect. One that dies later has its
    /// own reason.
    pub fn explain_death(&self, location: &Location, now: Moment) -> bool {
        let suspect = self.suspect_at(location).map(|at| &self.suspects[at]);
        suspect.is_some_and(|suspect| now.since(suspect.since) <= location.policy.window)
    }

    /// Counts all hosts again, because there are others, or they are reached otherwise.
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

    /// Notes since when these hosts are silent, as another run of the monitor knew it, for the next [`Self::recount`].
    pub fn remember(&mut self, silent: impl Iterator<Item = (TargetIndex, Moment)>) {
        for (host, since) in silent {
            self.stopped.entry(host).or_insert(Step::of(since));
        }
    }

    /// Goes on with the failures that another run of the monitor knew: `since` returns when a part became their suspect.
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

    /// Updates the suspects at `now`. New ones are looked for when a host has died: by then others that fail with it are noticed,
    /// too.
    pub fn update(&mut self, has_died: bool, now: Moment) {
        while has_died && let Some(suspect) = self.next_suspect(now) {
            self.suspects.push(suspect);
        }
        let locations = &self.locations;
        self.suspects.retain_mut(|suspect| suspect.count(locations));
    }

    /// Returns the best explanation at `now` for the hosts that stopped answering lately and have none yet.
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
        // Of all hosts that share the part or stopped answering, as many as possible should do both.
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
