//! Keeps a new monitor from taking another host for a dead one whose address was reused.
//!
//! A monitor refuses that other host only if the target has used its own name before. So monitors
//! share that fact, and withhold an `up` that they may have formed without it.
//!
//! Until a monitor has heard its peers, it casts no vote on a target that shares its address and
//! has not answered under its own name.

use std::{
    collections::{HashMap, HashSet},
    net::IpAddr,
    sync::Arc,
};

use heartprobe_cluster::evidence::{Evidence, EvidenceBoard};
use heartprobe_fleet::{Fleet, Probe};
use heartprobe_live::snapshot::Live;
use heartprobe_rows::Observed;
use heartprobe_verdicts::verdict::State;
use probe_common::{
    host::short_identity,
    index::{ServiceIndex, TargetIndex},
};

/// Which targets and services at shared addresses have used their own names.
pub(super) struct MatchedNames {
    observed: Arc<Observed>,
    board: Arc<EvidenceBoard>,
    fleet: Arc<Fleet>,
    /// The targets whose match may be of an old address, until the probers have applied `fleet`.
    moved: HashSet<TargetIndex>,
    /// The subjects of `fleet`, by their keys.
    subjects: HashMap<u64, SharedAddressSubject>,
    /// The keys whose match this monitor shares.
    shared: HashSet<u64>,
    /// The keys whose match came from a peer, each with the count of its host's pongs until then.
    learned: HashMap<u64, u32>,
}

/// A target at an address with several names, or one of its services.
#[derive(Clone, Copy)]
struct SharedAddressSubject {
    /// Covers the address, because a match says nothing about the host at another one.
    key: u64,
    target: TargetIndex,
    service: Option<ServiceIndex>,
    ip: IpAddr,
    /// The short identity of the target's name.
    name: u32,
}

impl MatchedNames {
    pub fn new(live: &Live) -> Self {
        Self {
            observed: live.observed.clone(),
            board: live.extensions.board(),
            fleet: Arc::default(),
            moved: HashSet::new(),
            subjects: HashMap::new(),
            shared: HashSet::new(),
            learned: HashMap::new(),
        }
    }

    pub fn set_fleet(&mut self, fleet: Arc<Fleet>) {
        for index in fleet.changed_targets(&self.fleet) {
            let [old, new] = [&self.fleet, &fleet].map(|version| version.target(index)?.address);
            if old.zip(new).is_some_and(|(old, new)| old != new) {
                self.moved.insert(index);
            }
        }
        self.fleet = fleet;
        let first_service = self.observed.target_states.capacity();
        let services = (first_service..).take(self.fleet.services.len());
        let rows = (0..self.fleet.targets.len() as u32).chain(services);
        let has_any = !self.fleet.shared_addresses().is_empty();
        let subjects = rows.take_while(|_| has_any).filter_map(|row| self.subject(row));
        let subjects = subjects.map(|subject| (subject.key, subject)).collect();
        for (key, old) in std::mem::replace(&mut self.subjects, subjects) {
            if self.subjects.contains_key(&key) {
                continue;
            }
            if self.shared.remove(&key) {
                self.board.set(Evidence::NameMatched, key, false);
            }
            // The prober runs ahead, so the match may have been learned after it applied the move.
            if self.learned.remove(&key).is_some() && self.moved.contains(&old.target) {
                self.set_matched(old, false);
            }
        }
    }

    /// Returns `true` once, when the probers have applied all moves.
    pub fn settles(&mut self) -> bool {
        let settles =
            !self.moved.is_empty() && self.observed.probers.has_settled(self.fleet.version);
        if settles {
            self.moved = HashSet::new();
        }
        settles
    }

    /// Shares the match of a row while this monitor's `vote` on it is not `up`.
    pub fn share(&mut self, row: u32, vote: State) {
        let Some(subject) = self.subject(row) else {
            return;
        };
        let applies = !vote.is_up() && self.has_matched(subject);
        let has_changed = if applies {
            !self.moved.contains(&subject.target) && self.shared.insert(subject.key)
        } else {
            self.shared.remove(&subject.key)
        };
        if has_changed {
            self.board.set(Evidence::NameMatched, subject.key, applies);
        }
    }

    /// Takes over the matches of all peers.
    pub fn learn_all(&mut self) {
        for key in self.board.matched_names() {
            if let Some(&subject) = self.subjects.get(&key) {
                self.learn(subject);
            }
        }
    }

    /// Takes over a peer's match. From then on, the prober refuses the other hosts at the address.
    fn learn(&mut self, subject: SharedAddressSubject) {
        if !self.has_matched(subject)
            && self.board.has_peer_with(Evidence::NameMatched, subject.key)
        {
            self.set_matched(subject, true);
            self.learned.insert(subject.key, self.pongs(subject));
        }
    }

    /// Returns whether an opinion may rest on the messages of another host. Until this monitor
    /// `has_joined`, its peers may know any name.
    pub fn doubts(&mut self, row: u32, opinion: State, has_joined: bool) -> bool {
        let Some(subject) = self.subject(row) else {
            return false;
        };
        self.learn(subject);
        if matches!(opinion, State::Pending | State::Dead | State::Unknown) {
            return false;
        }
        let fleet = self.fleet.clone();
        let observed = self.observed.clone();
        let rows = observed.table.rows();
        let target = subject.target;
        let is_rival = |host| fleet.shared_addresses().are_rivals(subject.ip, [subject.name, host]);
        let learned = self.learned.get(&subject.key).copied();
        if let Some(service) = subject.service {
            let [sender, _] = observed.sessions.row(rows, service).identity();
            return is_rival(sender as u32) && (learned.is_some() || !has_joined);
        }
        let class = fleet.target(target).map(|target| fleet.class_of(target));
        let Some(class) = class.filter(|class| class.pinged) else {
            return fleet.services_of(target).any(|(service, _)| {
                self.doubts(observed.sessions.row_index(service).0, opinion, has_joined)
            });
        };
        if class.probe != Probe::Heartprobe || !observed.target_states.get(target).state.is_up() {
            return false;
        }
        let check = &observed.table.hosts()[target];
        match learned {
            Some(pongs) => pongs == self.pongs(subject) || check.other_name().is_some_and(is_rival),
            None => !has_joined && !check.has_matched(),
        }
    }

    fn subject(&self, row: u32) -> Option<SharedAddressSubject> {
        let fleet = &self.fleet;
        let addresses = self.fleet.shared_addresses();
        if addresses.is_empty() {
            return None;
        }
        let first_service = self.observed.target_states.capacity();
        let service = row.checked_sub(first_service).map(ServiceIndex);
        let (target, service_key) = match service {
            Some(service) => fleet
                .service(service)
                .map(|service| (service.target, fleet.service_key(service)))?,
            None => (TargetIndex(row), None),
        };
        let host = fleet.target(target)?;
        let address = host.address?;
        let name = short_identity(&host.host());
        // Heartbeats do not depend on the probe's port.
        let ip = address.ip();
        let port = service.map_or(address.port(), |_| 0);
        addresses.contains(ip, name).then(|| SharedAddressSubject {
            key: service_key.unwrap_or_else(|| fleet.key_of(host))
                ^ u64::from(short_identity(&format!("{ip} {port}"))),
            target,
            service,
            ip,
            name,
        })
    }

    fn has_matched(&self, subject: SharedAddressSubject) -> bool {
        match subject.service {
            Some(service) => self.observed.sessions.is_named(service),
            None => self.observed.table.hosts()[subject.target].has_matched(),
        }
    }

    fn set_matched(&self, subject: SharedAddressSubject, has_matched: bool) {
        match subject.service {
            Some(service) => self.observed.sessions.set_named(service, has_matched),
            None => self.observed.table.hosts()[subject.target].set_matched(has_matched),
        }
    }

    fn pongs(&self, subject: SharedAddressSubject) -> u32 {
        self.observed.table.rows()[subject.target].received()
    }
}
