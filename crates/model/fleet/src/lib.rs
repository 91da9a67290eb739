//! The fleet: which targets are probed, in which groups, and by which policies. It never changes; a reload creates a new one.

#![forbid(unsafe_code)]

mod address;
mod beat_sources;
mod capacity;
mod change_counts;
mod changes;
mod chunks;
mod detail;
mod difference;
mod hash;
mod host_services;
mod id;
mod identity;
mod index;
mod labels;
pub mod matchers;
mod name_holders;
mod name_search;
mod namesakes;
mod numbers;
mod parents;
mod part;
mod patch;
pub mod pattern;
mod plan;
mod probe;
mod query;
pub mod relabel;
mod renumber;
pub mod retry;
mod search;
pub mod selector;
mod services;
mod set;
mod shared_addresses;
mod shared_names;
pub mod shares;
mod spellings;
mod target;
mod unknown_services;
mod unnumbered;
mod unread;
mod unwatched_services;
mod url_names;

use std::{sync::Arc, time::Duration};

use heartprobe_values::egress::{AddressFamily, Egress, HostAddresses};
use heartprobe_verdicts::{
    confirm::ConfirmPolicy,
    loss::LossPolicy,
    mass_failure::{MassFailureMode, MassFailurePolicy},
    verdict::Policy,
    witness::WITNESSES,
};
use probe_common::{
    index::{ServiceIndex, TargetIndex},
    maps,
};

pub use self::{
    address::TargetAddress,
    beat_sources::BeatSources,
    capacity::{Capacity, MOST_CLASSES, MOST_GROUPS},
    change_counts::ChangeCounts,
    chunks::ChunkedVec,
    detail::Detail,
    difference::{FleetChange, difference},
    hash::mix,
    host_services::ServicesByTarget,
    id::{ServiceId, ShownTarget, TargetId},
    identity::Identity,
    index::Index,
    labels::{LabelSet, LabelSets},
    name_holders::NameHolders,
    name_search::TargetNames,
    namesakes::AmbiguousName,
    parents::{ParentState, is_own_parent},
    part::{GroupDigest, Part},
    patch::{FleetPatch, PatchLimits},
    plan::{Stage, plan},
    probe::Probe,
    query::{
        BodyPattern, BodySearch, Dialogue, DnsQuery, Expectation, HttpQuery, LinePattern, Page,
        PatternError, Query, RedirectTls, Step, TlsHandle,
    },
    search::TargetSearch,
    services::{AUTO_GROUP, Adopted, BeatsFrom, ExpectedService, Service},
    set::TargetSet,
    shared_addresses::SharedAddresses,
    shared_names::{Claim, SharedNames},
    spellings::HostSpellings,
    target::{Alias, Label, Name, Origin, Target},
    unknown_services::UnknownServices,
    unread::UnreadList,
    unwatched_services::UnwatchedService,
};

/// All targets by their numbers, with their groups and classes.
#[derive(Clone, Debug, Default)]
pub struct Fleet {
    /// Increases with each fleet; 0: it has no numbers yet.
    pub version: u64,
    /// In the order of the configuration.
    pub groups: Vec<Group>,
    /// Each group with each of its policies.
    pub classes: Vec<Class>,
    /// Which targets have their own series.
    pub detail: Detail,
    /// Labels of single targets.
    pub labels: ChunkedVec<LabelSet>,
    /// By target number; `None` if the number is free.
    pub targets: ChunkedVec<Option<Target>>,
    /// By service number; `None` if the number is free.
    pub services: Vec<Option<Service>>,
    /// Finds targets by their ids.
    pub index: Index,
    /// Which part of the targets it has, where several monitors share them.
    pub part: Option<Arc<Part>>,
    /// The lists whose targets are missing in it.
    pub unread: Arc<[UnreadList]>,
    /// Decides whether the next fleet can be a patch of this one.
    pub patch_limits: PatchLimits,
}

/// Targets that share labels and a histogram.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Group {
    /// The value of the `group` label.
    pub name: Arc<str>,
    /// Further labels of all its targets, in the order of the configuration.
    pub labels: LabelSet,
    /// Whether the group was removed. It is then hidden, but keeps its number until another group needs it, in case it returns.
    pub gone: bool,
    /// Set if the group is elastic: it pages as a whole, and its hosts do not.
    pub min_up: Option<MinUp>,
}

/// When an elastic group pages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MinUp {
    /// How many hosts must work.
    pub hosts: u32,
    /// The group's `incident_after`.
    pub after: Duration,
}

impl Group {
    /// Returns the key that stands for a whole group among the keys of targets.
    pub fn key(name: &str) -> u64 {
        id::key(name, Label::Written(""))
    }

    /// Returns a group without labels.
    pub fn named(name: &str) -> Self {
        Self { name: name.into(), labels: Arc::default(), gone: false, min_up: None }
    }
}

/// A group with one policy: the settings of a target.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[expect(clippy::struct_excessive_bools, reason = "each is a setting of its own")]
pub struct Class {
    /// Index into [`Fleet::groups`].
    pub group: u32,
    /// How its targets are probed.
    pub probe: Probe,
    /// What is asked of the server, if the probe [measures one](Probe::measures_server).
    pub query: Option<Query>,
    /// Which address of a name is probed.
    pub family: AddressFamily,
    /// How its probes leave.
    pub egress: Egress,
    /// Time between two pings of a target.
    pub interval: Duration,
    /// Pongs that arrive after this time do not count.
    pub timeout: Duration,
    /// Pongs that arrive after this time are late.
    pub late_after: Duration,
    /// Whether a host that is far away gets more time than `late_after`.
    pub allows_for_distance: bool,
    /// How many pings in a row change a verdict.
    pub policy: Policy,
    /// Whether its targets are pinged. If not, only beats decide.
    pub pinged: bool,
    /// The services of each of its targets.
    pub services: Arc<[ExpectedService]>,
    /// The addresses from which the beats of these services count.
    pub beats_from: BeatsFrom,
    /// Time between confirming pings; `None`: there are none.
    pub confirm_interval: Option<Duration>,
    /// How many other hosts are asked to ping a silent target; 0: none.
    pub witnesses: u8,
    /// Whether each of its targets has a histogram of its own, beside that of the group.
    pub own_histogram: bool,
    /// The parents through which its targets are reached. One live parent is enough.
    pub parents: Arc<[TargetId]>,
    /// What is done when most of its targets fall silent together.
    pub mass_failure: MassFailureMode,
    /// The percentage of targets that makes a mass failure.
    pub mass_failure_threshold: u8,
    /// Enables flap detection.
    pub flapping: bool,
    /// Whether silent targets get [retries](crate::retry).
    pub retries: bool,
    /// When its targets are lossy.
    pub loss: LossPolicy,
    /// The size of IP packets that must reach its targets unfragmented; `None`: that is not checked.
    pub mtu: Option<u16>,
    /// After how many intervals the size is checked again.
    pub mtu_every: u32,
    /// Whether each of its targets has a history of delay and loss; `None`: if the fleet is small enough.
    pub history: Option<bool>,
    /// How long a single target or service must be down before its incident opens.
    pub incident_after: Duration,
    /// The same for targets that fail together.
    pub shared_incident_after: Duration,
    /// How much longer its targets wait while their group is in backoff.
    pub incident_backoff: Duration,
}

impl Default for Class {
    /// Returns the class of a target without any settings in the configuration.
    fn default() -> Self {
        Self {
            group: 0,
            probe: Probe::default(),
            query: None,
            family: AddressFamily::default(),
            egress: Egress::default(),
            interval: Duration::from_secs(5),
            timeout: Duration::from_secs(1),
            late_after: Duration::from_millis(250),
            allows_for_distance: true,
            policy: Policy::default(),
            pinged: true,
            services: Arc::default(),
            beats_from: BeatsFrom::default(),
            confirm_interval: None,
            witnesses: WITNESSES,
            own_histogram: false,
            parents: Arc::default(),
            mass_failure: MassFailureMode::default(),
            mass_failure_threshold: 60,
            flapping: true,
            retries: true,
            loss: LossPolicy::default(),
            mtu: None,
            mtu_every: 12,
            history: None,
            incident_after: Duration::ZERO,
            shared_incident_after: Duration::ZERO,
            incident_backoff: Duration::from_mins(5),
        }
    }
}

impl Class {
    /// Returns whether its targets fail when their names do not exist. Others are still probed at
    /// their last addresses.
    pub const fn checks_names(&self) -> bool {
        matches!(self.query, Some(Query::Http(HttpQuery { is_url: true, .. })))
    }

    /// Returns whether the DNS names of its targets must be resolved.
    pub fn needs_address(&self) -> bool {
        self.pinged || self.beats_from == BeatsFrom::Target
    }

    /// Returns the scheduled pings a second to each of its targets.
    pub fn ping_rate(&self) -> f64 {
        if self.pinged { self.interval.as_secs_f64().recip() } else { 0.0 }
    }

    /// Returns the heartbeats a second that the services on each of its targets should send.
    pub fn beat_rate(&self) -> f64 {
        let intervals = self.services.iter().map(|service| service.policy.limits(0).interval);
        intervals.map(|interval| 1e9 / interval as f64).sum()
    }

    /// Returns the settings for datagrams, whose [times](Probe::max_timeout) fit into 32 bits.
    pub fn probe_policy(&self) -> maps::ProbePolicy {
        let nanos = |time: Duration| u32::try_from(time.as_nanos()).unwrap_or(u32::MAX);
        maps::ProbePolicy {
            timeout_ns: nanos(self.timeout),
            late_after_ns: nanos(self.late_after),
            group: self.group,
            probe: self.probe.datagram().unwrap_or_default(),
        }
    }

    /// Returns how its silent targets are confirmed, if they are.
    pub fn confirmation(&self) -> Option<ConfirmPolicy> {
        let nanos = |time: Duration| time.as_nanos() as u64;
        let interval = self.confirm_interval?;
        Some(ConfirmPolicy::new(nanos(self.late_after), nanos(interval), self.policy))
    }

    /// Returns how many confirming pings a second each target gets if all become silent at once.
    pub fn most_confirming(&self) -> f64 {
        self.confirm_interval.map_or(0.0, |confirm| {
            let most = f64::from(self.policy.dead_after - 1);
            (most / self.interval.as_secs_f64()).min(1.0 / confirm.as_secs_f64())
        })
    }

    /// Returns the policy for mass failures; `None` if detection is off. The window covers the time from `critical` to `dead`, plus
    /// one interval in which all hosts are pinged.
    pub fn mass_failure_policy(&self) -> Option<MassFailurePolicy> {
        let Policy { critical_after, dead_after, .. } = self.policy;
        let intervals = dead_after.saturating_sub(critical_after.into()) + 1;
        let window = self.interval * intervals + self.timeout;
        (self.mass_failure != MassFailureMode::Off).then_some(MassFailurePolicy {
            threshold: self.mass_failure_threshold,
            window: window.as_nanos() as u64,
        })
    }

    /// Returns the longest time from a target's return until it is `up`.
    pub fn time_to_recover(&self) -> Duration {
        self.interval * u32::from(self.policy.up_after) + self.timeout
    }

    /// Returns the longest time from a healthy target's death until it has missed `pings` (at least 2) in a row.
    pub fn time_to_miss(&self, pings: u32) -> Duration {
        let plain = self.interval * pings + self.timeout;
        self.confirm_interval.map_or(plain, |confirm| {
            let confirmed = self.late_after + confirm * (pings - 2) + self.timeout;
            plain.min(self.interval + confirmed)
        })
    }
}

impl Fleet {
    /// Returns all targets with their numbers.
    #[inline]
    pub fn iter(&self) -> impl Iterator<Item = (TargetIndex, &Target)> {
        let targets = (0..).map(TargetIndex).zip(self.targets.iter());
        targets.filter_map(|(index, target)| Some((index, target.as_ref()?)))
    }

    /// Returns a target, if there is one with this number.
    #[inline]
    pub fn target(&self, index: TargetIndex) -> Option<&Target> {
        self.targets.get(index.get())?.as_ref()
    }

    /// Returns a service, if there is one with this number.
    #[inline]
    pub fn service(&self, index: ServiceIndex) -> Option<&Service> {
        self.services.get(index.get())?.as_ref()
    }

    /// Returns the DNS names of the targets that need an address, each with the shortest time
    /// between two pings that count towards a verdict.
    pub fn host_names(&self) -> std::vec::IntoIter<(&str, Duration)> {
        let names = self.targets.iter().flatten().filter_map(|target| {
            let class = self.class_of(target);
            let name = target.host_name()?;
            let has_namesake = self.shared_names().needs_address_of(name);
            if !class.needs_address() && !has_namesake {
                return None;
            }
            // The beats of a host that has moved are refused until its new address is known.
            let is_bound = (has_namesake || class.beats_from == BeatsFrom::Target)
                && !class.services.is_empty();
            let interval = class.confirm_interval.unwrap_or(class.interval);
            Some((name, if is_bound { Duration::ZERO } else { interval }))
        });
        // Collected here, because the async callers are compiled without optimization.
        names.collect::<Vec<_>>().into_iter()
    }

    /// Returns the next fleet, in which each named target has the current address of its name.
    #[must_use]
    pub fn at_addresses(mut self, resolve: impl Fn(&str) -> Option<HostAddresses>) -> Self {
        self.version += 1;
        let moved = self.iter().filter_map(|(number, target)| {
            let ip = resolve(target.host_name()?)?.of(self.class_of(target).family)?;
            (target.address.map(|at| at.ip()) != Some(ip)).then_some((number, ip))
        });
        for (number, ip) in moved.collect::<Vec<_>>() {
            if let Some(target) = &mut self.targets[number.get()] {
                target.move_to(ip);
            }
        }
        self
    }

    /// Returns the number of targets.
    pub fn len(&self) -> usize {
        self.iter().count()
    }

    /// Returns the value of a target's label. `group` counts as one.
    pub fn label_of<'a>(&'a self, target: &'a Target, name: &str) -> Option<&'a str> {
        match name {
            "group" => Some(&self.group_of(target).name),
            name => Some(&self.all_labels_of(target).find(|label| *label.0 == *name)?.1),
        }
    }

    /// Returns the labels of a target among the levels of a topology, from coarse to fine.
    pub fn zone_of<'a>(
        &'a self,
        target: &'a Target,
        topology: &'a [String],
    ) -> Vec<(&'a str, &'a str)> {
        topology
            .iter()
            .filter_map(|level| Some((&**level, self.label_of(target, level)?)))
            .collect()
    }

    /// Returns the group of a target.
    #[inline]
    pub fn group_of(&self, target: &Target) -> &Group {
        &self.groups[self.class_of(target).group as usize]
    }

    /// Returns the labels that a target has in addition to those of its group.
    #[inline]
    pub fn labels_of(&self, target: &Target) -> &[(Arc<str>, Arc<str>)] {
        self.label_set(target).map_or(&[], |set| set)
    }

    /// Returns the labels of a target's group, followed by the target's own. No name occurs in both.
    pub fn all_labels_of(&self, target: &Target) -> impl Iterator<Item = &(Arc<str>, Arc<str>)> {
        let group = self.group_of(target).labels.iter();
        group.chain(self.labels_of(target))
    }

    /// Returns a target's own labels as a shared set; `None` if it has none.
    #[inline]
    pub fn label_set(&self, target: &Target) -> Option<&LabelSet> {
        let index = (target.labels as usize).checked_sub(1)?;
        self.labels.get(index)
    }

    /// Returns the class of a target.
    #[inline]
    pub fn class_of(&self, target: &Target) -> &Class {
        &self.classes[target.class.get()]
    }
}

/// Copies labels into a collection of owned strings.
pub fn label_texts<'a, T: FromIterator<(String, String)>>(
    labels: impl Iterator<Item = &'a (Arc<str>, Arc<str>)>,
) -> T {
    labels.map(|(name, value)| (name.to_string(), value.to_string())).collect()
}

#[cfg(any(test, feature = "testing"))]
impl Fleet {
    /// Returns a fleet with one group and one class, which has these targets.
    pub fn of_group(name: &str, targets: Vec<Option<Target>>) -> Self {
        Self {
            groups: vec![Group::named(name)],
            classes: vec![Class::default()],
            targets: targets.into(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_names_get_new_addresses_and_others_keep_theirs() {
        let at = |name, address: &str| Target {
            name,
            address: address.parse().ok(),
            ..Target::default()
        };
        let targets = [
            at(Name::Dns("web-1.example.org:4863".into()), ""),
            at(Name::Dns("db.example.org".into()), "192.0.2.7:4862"),
            at(Name::Given("web-2".into()), "192.0.2.9:4862"),
        ];
        let fleet = Fleet::of_group("a", targets.map(Some).into());
        let moved =
            fleet.at_addresses(|name| name.starts_with("web").then(|| [192, 0, 2, 1].into()));
        let at =
            |number: usize| moved.targets[number].as_ref().unwrap().address.unwrap().to_string();
        assert_eq!([at(0), at(1), at(2)], ["192.0.2.1:4863", "192.0.2.7:4862", "192.0.2.9:4862"]);
    }
}
