//! Matches beats by their source, if a host has several addresses or shares its name.
//!
//! A heartbeat may come from no address of the namesakes, as through NAT or by HTTP. It counts for
//! the first host, unless that host has sent from its own address since the monitor started. A
//! statically configured target is first, and the others follow by the name of their group.

use std::{
    collections::{BTreeSet, HashMap},
    net::IpAddr,
    sync::Arc,
};

use heartprobe_fleet::{BeatSources, BeatsFrom, Claim, SharedNames};
use heartprobe_rows::{engine::Arrival, sessions::Sessions};
use probe_common::{
    beat::{Beat, BeatFate},
    index::ServiceIndex,
    row::Row,
};

use super::{DirectoryChange, Heartbeats, ServiceSession};

/// Bounds the work for one beat, because each of thousands of sites may have an `sql-1`.
const MAX_COMPARED: usize = 64;

const LAST: ServiceIndex = ServiceIndex(u32::MAX);

/// Finds services by their [`BeatSources`].
#[derive(Default)]
pub(crate) struct SourceIndex {
    pub(crate) shared_names: Arc<SharedNames>,
    /// By each address of the host's DNS name, and the identity of the service.
    addresses: BTreeSet<(IpAddr, u64, ServiceIndex)>,
    /// The services of namesakes by identity. The flag sorts later claims last.
    namesakes: BTreeSet<([u64; 2], bool, ServiceIndex)>,
    /// The same services by [`ServiceSession::cluster_identity`].
    in_cluster: HashMap<[u64; 2], ServiceIndex>,
}

impl SourceIndex {
    fn insert(&mut self, number: ServiceIndex, known: &ServiceSession) {
        for &ip in known.rare.sources.addresses.as_deref().unwrap_or_default() {
            self.addresses.insert((ip, known.name[1], number));
        }
        if let Some(claim) = known.claim() {
            self.namesakes
                .insert((known.name, claim == Claim::Later, number));
            self.in_cluster.insert(known.cluster_identity(), number);
        }
    }

    pub(super) fn remove(&mut self, number: ServiceIndex, known: &ServiceSession) {
        for &ip in known.rare.sources.addresses.as_deref().unwrap_or_default() {
            self.addresses.remove(&(ip, known.name[1], number));
        }
        if let Some(claim) = known.claim() {
            self.namesakes
                .remove(&(known.name, claim == Claim::Later, number));
            self.in_cluster.remove(&known.cluster_identity());
        }
    }

    /// Returns the services with this identity on hosts whose DNS name has this address.
    pub(super) fn at(&self, ip: IpAddr, service: u64) -> impl Iterator<Item = ServiceIndex> {
        let range = (ip, service, ServiceIndex(0))..=(ip, service, LAST);
        self.addresses.range(range).map(|&(.., number)| number)
    }

    pub(super) fn namesakes(&self, identity: [u64; 2]) -> impl Iterator<Item = ServiceIndex> {
        let range = (identity, false, ServiceIndex(0))..=(identity, true, LAST);
        self.namesakes
            .range(range)
            .take(MAX_COMPARED)
            .map(|&(.., number)| number)
    }
}

/// The service for which a beat with a shared host name counts.
pub(super) enum Attribution {
    Service(ServiceIndex),
    /// None on this monitor. The beat has this fate.
    Nobody(BeatFate),
}

impl Heartbeats {
    /// Sets the sources of a service that [`Self::set`] has placed.
    pub(crate) fn set_sources(
        &mut self,
        number: ServiceIndex,
        sources: BeatSources,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let Some(Some(known)) = self.known.get_mut(number.get()) else {
            return;
        };
        // A namesake that leaves may take the entries for the common identity with it.
        if known.is_contested() {
            self.names.insert(known.name, number);
            if sessions.row(rows, number).identity() == known.name {
                self.directory.push(DirectoryChange::Insert(
                    known.name,
                    sessions.row_index(number),
                ));
            }
        }
        self.sources.remove(number, known);
        if known.rare.sources != sources {
            known.rare.edit().sources = sources;
        }
        self.sources.insert(number, known);
    }

    /// Finds the service that another monitor means.
    pub(super) fn find_for_peer(&self, identity: [u64; 2]) -> Option<ServiceIndex> {
        let namesake = self.sources.in_cluster.get(&identity);
        let number = namesake.copied().or_else(|| self.names.get(identity))?;
        (self.get(number)?.cluster_identity() == identity).then_some(number)
    }

    /// Decides between namesakes. Returns `None` if the beat's host has none.
    pub(super) fn attribute(
        &mut self,
        beat: &Beat,
        arrival: Arrival,
        rows: &[Row],
        sessions: &Sessions,
    ) -> Option<Attribution> {
        let (identity, source) = (beat.identity(), arrival.source.ip().to_canonical());
        let first = self.sources.namesakes(identity).next()?;
        let own = self
            .at(source, identity[1])
            .chain(self.sources.at(source, identity[1]))
            .find(|&number| self.get(number).is_some_and(|known| known.name == identity));
        let has_service = self.sources.shared_names.has_service_at(identity, source);
        if own.is_some() || has_service == Some(true) {
            self.correct_senders(own, beat, rows, sessions);
            if own.is_none() {
                // The host belongs to another shard.
                self.note_stray(beat, true, arrival.at, rows, sessions);
            }
            return Some(own.map_or(Attribution::Nobody(BeatFate::Ok), Attribution::Service));
        }
        let known = self.get(first)?;
        let is_unlisted = has_service.is_none();
        if is_unlisted && !known.is_contested() {
            return Some(Attribution::Service(first));
        }
        // A sender keeps its service when its route changes.
        let continued = self.sources.namesakes(identity).find(|&number| {
            self.get(number)
                .is_some_and(|known| known.memory.epoch == beat.message().epoch)
        });
        let may_be_first =
            is_unlisted && known.claim() != Some(Claim::Later) && !known.sends_from_own_address();
        let guess = continued.or(may_be_first.then_some(first));
        // An identity is adopted only once, so the service of this namesake stays unwatched.
        let is_unadopted = self.unknown.are_adopted();
        if guess.is_some() || is_unlisted || is_unadopted {
            let timeout = known.policy_limits(beat.message().session).timeout;
            sessions.set_ambiguous(guess.unwrap_or(first), arrival.at + 2 * timeout);
        }
        if continued.is_none() {
            self.note_stray(beat, !is_unlisted, arrival.at, rows, sessions);
        }
        Some(guess.map_or(Attribution::Nobody(BeatFate::Rival), Attribution::Service))
    }

    /// Undoes the guesses that a beat from the address of the service `own` proves wrong.
    fn correct_senders(
        &mut self,
        own: Option<ServiceIndex>,
        beat: &Beat,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        let message = beat.message();
        let mut is_first_beat = false;
        if let Some(number) = own
            && let Some(known) = self.get(number)
        {
            if known.memory.epoch == message.epoch
                || message.seq == 0
                || message.announces_restart()
            {
                return;
            }
            is_first_beat = known.memory.epoch == 0;
            if !known.sends_from_own_address() {
                // Otherwise the host would be refused as a clone of its namesake.
                sessions.row(rows, number).close_session();
            }
        }
        let others = self.sources.namesakes(beat.identity());
        for number in others.filter(|&number| Some(number) != own) {
            let Some(Some(known)) = self.known.get_mut(number.get()) else {
                continue;
            };
            let row = sessions.row(rows, number);
            // Containers share the boot of their machine, so it is only weak evidence.
            let is_same_boot =
                is_first_beat && row.boot() == message.boot && !known.sends_from_own_address();
            let may_be_wrong = known.is_contested() && known.beats_from == BeatsFrom::Any;
            if may_be_wrong && (known.memory.epoch == message.epoch || is_same_boot) {
                (known.memory, known.arrival) = Default::default();
                sessions.forget_sender(number);
                row.close_session();
            }
        }
    }
}
