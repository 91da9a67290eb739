//! Mass failures: when most hosts that share an interface, a gateway or a group stop answering together, what they share is the
//! first suspect.
//!
//! Hosts are counted per interface, gateway and group. When a host dies, the hosts that recently fell silent are compared with each of
//! these sets, and the best match becomes the suspect. The time of falling silent is stored per host, so the counts stay right when
//! hosts leave the fleet or move within it.
//!
//! A mass failure begins when a host dies, and at least 60 % (`mass_failure_threshold`) of the
//! responsive hosts of one interface, gateway or group have fallen silent together. "Together"
//! means within the time from `critical` to `dead`, plus `interval` and `timeout`, which is 11 s by
//! default. The mass failure ends when fewer than half as many hosts are silent.
//!
//! This search is separate from that of incidents, because `hold` must decide before the verdicts
//! from which incidents are made.
//!
//! An update follows each batch of verdicts, so it looks only at the sets that have changed.

mod counts;
mod parts;
mod ranking;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    net::IpAddr,
};

use heartprobe_time::Moment;
use probe_common::index::{InterfaceIndex, TargetIndex};

pub use self::counts::MIN_HOSTS;
use self::{
    counts::{HostCounts, Step},
    parts::Parts,
    ranking::Ranking,
};
use super::{cause::Cause, verdict::State};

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
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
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

/// Finds mass failures.
#[derive(Debug, Default)]
pub struct MassFailures {
    parts: Parts,
    /// When each silent host stopped answering.
    stopped: HashMap<TargetIndex, Step>,
    suspects: Vec<Suspect>,
    /// An ascending serial number for each suspect. Unlike its index, it outlasts other suspects.
    serials: Vec<u64>,
    serial_of: HashMap<SharedPart, u64>,
    /// The indexes of the suspects whose hosts have changed since the last update.
    changed: BTreeSet<usize>,
}

impl MassFailures {
    /// Returns the suspects of the failures that last.
    pub fn suspects(&self) -> &[Suspect] {
        &self.suspects
    }

    /// Returns the index in [`Self::suspects`] of the suspect that covers a location.
    pub fn suspect_at(&self, location: &Location) -> Option<usize> {
        location.parts().filter_map(|part| self.index_of(part)).min()
    }

    fn index_of(&self, part: SharedPart) -> Option<usize> {
        self.serials.binary_search(self.serial_of.get(&part)?).ok()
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
        let mut locations = HashMap::new();
        for (host, location, reach) in hosts {
            let stopped = match reach {
                Reach::Silent => before.get(&host).copied(),
                Reach::New | Reach::Answers => None,
            };
            let counts = locations.entry(location).or_insert_with(HostCounts::of_location);
            counts.add(reach, stopped);
            self.stopped.extend(stopped.map(|step| (host, step)));
        }
        self.parts = Parts::new(locations);
        for suspect in &mut self.suspects {
            self.parts.set_suspected(suspect.part, true);
            suspect.silent = self.parts.silent_by_group(suspect.part);
        }
        self.changed = (0..self.suspects.len()).collect();
    }

    /// Moves a host that has joined or left the fleet, or changed within it. `None` is no location.
    pub fn relocate(&mut self, host: TargetIndex, [from, to]: [Option<Location>; 2], reach: Reach) {
        let stopped = self.stopped.remove(&host);
        let counted = (reach, stopped);
        let absent = (Reach::New, None);
        if let Some(location) = from {
            self.replace(&location, [counted, absent]);
        }
        if let Some(location) = to {
            self.replace(&location, [absent, counted]);
            self.stopped.extend(stopped.map(|step| (host, step)));
        }
        // The threshold of an empty location must not count for the others.
        if let Some(location) = from {
            self.parts.remove_if_empty(&location);
        }
    }

    /// Changes how one host counts at a location.
    fn replace(&mut self, location: &Location, change: [(Reach, Option<Step>); 2]) {
        let [before, after] = self.parts.replace(location, change);
        for part in location.parts() {
            if let Some(index) = self.index_of(part) {
                let silent = self.suspects[index].silent.entry(location.group).or_default();
                *silent = *silent + after - before;
                self.changed.insert(index);
            }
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
        for part in self.parts.unsuspected() {
            if let Some(since) = since(part) {
                self.add_suspect(part, since);
            }
        }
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
        let before = self.stopped.remove(&host);
        let stopped = (from == Reach::Answers && to == Reach::Silent).then(|| Step::of(now));
        self.replace(&location, [(from, before), (to, stopped)]);
        self.stopped.extend(stopped.map(|step| (host, step)));
    }

    /// Updates the suspects at `now`. New suspects are sought only after a death, by which time the other hosts of the failure have
    /// been noticed too.
    pub fn update(&mut self, has_died: bool, now: Moment) {
        if has_died {
            self.search(now);
        }
        self.review_changed();
    }

    /// Adds the best suspect for the unexplained hosts, until no further part has failed.
    fn search(&mut self, now: Moment) {
        let mut ranking = Ranking::default();
        loop {
            for part in self.parts.take_candidates(now) {
                ranking.set(part, self.parts.unexplained(part, now));
            }
            let Some(best) = ranking.best(self.parts.unexplained_stopped(now)) else {
                break;
            };
            self.add_suspect(best, now);
        }
    }

    fn add_suspect(&mut self, part: SharedPart, since: Moment) {
        let serial = self.serials.last().map_or(0, |last| last + 1);
        self.serials.push(serial);
        self.serial_of.insert(part, serial);
        self.changed.insert(self.suspects.len());
        self.parts.set_suspected(part, true);
        self.suspects.push(Suspect {
            part,
            hosts: 0,
            silent: self.parts.silent_by_group(part),
            since,
        });
    }

    /// Ends the failures that are over. A failure ends only below half the threshold, so that a
    /// count near the threshold does not start a new failure each time.
    fn review_changed(&mut self) {
        let mut ended = Vec::new();
        for index in std::mem::take(&mut self.changed) {
            let suspect = &mut self.suspects[index];
            let counts = self.parts.all(suspect.part, suspect.since);
            suspect.hosts = counts.answering + counts.silent;
            if !counts.have_failed(2) {
                self.parts.set_suspected(suspect.part, false);
                self.serial_of.remove(&suspect.part);
                ended.push(index);
            }
        }
        if !ended.is_empty() {
            remove_all(&mut self.suspects, &ended);
            remove_all(&mut self.serials, &ended);
        }
    }
}

/// Removes the items at these ascending indexes.
fn remove_all<T>(items: &mut Vec<T>, indexes: &[usize]) {
    let mut indexes = indexes.iter().peekable();
    let mut seen = 0;
    items.retain(|_| {
        seen += 1;
        indexes.next_if(|&&index| index < seen).is_none()
    });
}

#[cfg(test)]
mod reference_tests;
#[cfg(test)]
mod tests;
