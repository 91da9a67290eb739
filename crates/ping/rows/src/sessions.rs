//! The state of each service in addition to its row. Written by the prober.

mod details;

use std::sync::{
    Arc,
    atomic::{
        AtomicBool, AtomicU8, AtomicU32, AtomicU64,
        Ordering::{Acquire, Relaxed, Release},
    },
};

use arc_swap::ArcSwapOption;
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    session::{CarriedSilence, SessionDetails, SessionMemory},
    verdict::State,
};
use probe_common::{
    index::{RowIndex, ServiceIndex},
    row::{
        Row,
        session::{NewestBeat, sender_nanos},
    },
    wire::Message,
};
use serde::{Deserialize, Serialize};
use zerocopy::FromZeros;

pub use self::details::SharedDetails;
use super::{
    key_id::SharedKeyId,
    relays::Relays,
    zeroed::{Chunked, Zeroed},
};

/// The state of all services.
#[derive(Debug)]
pub struct Sessions {
    /// The senders that `beats_from: target` does not restrict.
    pub relays: Relays,
    /// The fleet's previous key, during a key rotation.
    pub previous_key: SharedKeyId,
    entries: Zeroed<SessionEntry>,
    details: Chunked<ArcSwapOption<SessionDetails>>,
    /// Until when a beat that may be from a namesake of its host is reported. Most fleets never
    /// write it.
    ambiguous_until: Zeroed<AtomicU64>,
    /// The row of the first service; those before it belong to targets.
    first_row: u32,
}

#[derive(Debug, FromZeros)]
struct SessionEntry {
    state: AtomicU8,
    is_named: AtomicBool,
    died_with_namesake: AtomicBool,
    has_details: AtomicBool,
    key: SharedKeyId,
    /// The epoch of its sender; 0: it has sent nothing yet.
    epoch: AtomicU32,
    /// Lost beats, known by gaps in their sequence.
    lost: AtomicU32,
    /// How often its sender has restarted.
    restarts: AtomicU32,
    /// The silence that the next run has to carry, ns, and when it was counted; 0: never.
    silence: AtomicU64,
    silence_at: AtomicU64,
}

/// The state of a service that is saved across restarts of the monitor. Only services that have sent beats have one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedSession {
    /// What was counted of it.
    pub counts: ServiceCounts,
    /// When the newest beat came; 0: whether the service still lives is not known.
    pub at: Moment,
    /// The number of the newest beat.
    pub seq: u32,
    /// The other fields of the newest beat, as in [`NewestBeat`] and [`Message`].
    session: u32,
    time: u64,
    boot: u32,
    /// What the prober remembers.
    pub memory: SessionMemory,
}

/// What is counted of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServiceCounts {
    /// Beats received.
    pub beats: u32,
    /// Beats lost.
    pub lost: u32,
    /// Restarts of its sender.
    pub restarts: u32,
}

impl Sessions {
    /// Creates it for `services` services, whose rows start at `first_row`.
    pub fn new(services: usize, first_row: usize) -> Self {
        Self {
            relays: Relays::default(),
            previous_key: SharedKeyId::default(),
            entries: Zeroed::new(services),
            details: Chunked::new(services),
            ambiguous_until: Zeroed::new(services),
            first_row: first_row as u32,
        }
    }

    /// Returns the index of a service's row.
    #[inline]
    pub fn row_index(&self, service: ServiceIndex) -> RowIndex {
        RowIndex(self.first_row + service.0)
    }

    /// Returns the row of a service.
    #[inline]
    pub fn row<'a>(&self, rows: &'a [Row], service: ServiceIndex) -> &'a Row {
        &rows[self.row_index(service)]
    }

    /// Returns the state of a service as this monitor sees it.
    #[inline]
    pub fn state(&self, service: ServiceIndex) -> State {
        State::from_number(self.entries[service].state.load(Relaxed))
    }

    /// Returns what is counted of a service.
    pub fn counts(&self, rows: &[Row], service: ServiceIndex) -> ServiceCounts {
        ServiceCounts {
            beats: self.row(rows, service).received(),
            lost: self.lost(service),
            restarts: self.restarts(service),
        }
    }

    /// Returns the state to save for a service; `None` if it has not sent a beat.
    pub fn save(&self, rows: &[Row], service: ServiceIndex) -> Option<SavedSession> {
        let epoch = Some(self.epoch(service)).filter(|&epoch| epoch != 0)?;
        let details = SessionDetails::clone(&self.details(service));
        let row = self.row(rows, service);
        let NewestBeat { at, seq, session, time } = row.newest_beat();
        Some(SavedSession {
            counts: self.counts(rows, service),
            at: Moment(at),
            seq,
            session,
            time,
            boot: row.boot(),
            memory: SessionMemory { epoch, details },
        })
    }

    /// Restores what an earlier run saved for a service. Call this before the service is probed. The session is left closed, so the
    /// prober judges the next beat.
    pub fn restore(
        &self,
        rows: &[Row],
        service: ServiceIndex,
        identity: [u64; 2],
        saved: &SavedSession,
    ) {
        let SavedSession { counts, seq, .. } = *saved;
        let SessionMemory { epoch, details } = saved.memory.clone();
        let [host, name] = identity;
        let newest = Message {
            boot: saved.boot,
            session: saved.session,
            ..Message::beat(host, name, seq, epoch, sender_nanos(saved.time))
        };
        let row = self.row(rows, service);
        row.assign_service(identity);
        row.resume_session(&newest, saved.at.0);
        row.close_session();
        row.set_received(counts.beats);
        let entry = &self.entries[service];
        entry.lost.store(counts.lost, Relaxed);
        entry.restarts.store(counts.restarts, Relaxed);
        self.remember(service, epoch, &details.into());
    }

    /// Stores the silence to carry into the next run, as counted at `now`. Before the first check, it stores the silence carried into
    /// this run.
    pub fn set_silence(&self, service: ServiceIndex, silence: Option<CarriedSilence>, now: Moment) {
        let entry = &self.entries[service];
        entry.silence.store(silence.unwrap_or_default().0, Relaxed);
        entry.silence_at.store(silence.map_or(0, |_| now.0), Relaxed);
    }

    /// Returns the silence to carry into the next run at `now`, unless a beat has ended it.
    pub fn silence(
        &self,
        rows: &[Row],
        service: ServiceIndex,
        now: Moment,
    ) -> Option<CarriedSilence> {
        let entry = &self.entries[service];
        let at = entry.silence_at.load(Relaxed);
        (at > self.row(rows, service).newest_beat().at)
            .then(|| CarriedSilence(entry.silence.load(Relaxed) + now.since(Moment(at))))
    }

    /// Returns the epoch of a service's sender; 0 before its first beat.
    #[inline]
    pub fn epoch(&self, service: ServiceIndex) -> u32 {
        self.entries[service].epoch.load(Acquire)
    }

    /// Returns whether a service has sent a beat, in this run or an earlier one.
    #[inline]
    pub fn is_heard(&self, service: ServiceIndex) -> bool {
        self.epoch(service) != 0
    }

    /// Returns the details of a service's session.
    pub fn details(&self, service: ServiceIndex) -> SharedDetails {
        let has_details = self.entries[service].has_details.load(Acquire);
        let shown = has_details.then(|| self.details.get(service.get())?.load_full());
        SharedDetails(shown.flatten())
    }

    /// Publishes what the prober knows of a service, unless the `epoch` says that it is unheard.
    pub fn remember(&self, service: ServiceIndex, epoch: u32, details: &SharedDetails) {
        if epoch != 0 {
            self.set_details(service, details);
            self.entries[service].epoch.store(epoch, Release);
        }
    }

    fn set_details(&self, service: ServiceIndex, SharedDetails(details): &SharedDetails) {
        let has_details = &self.entries[service].has_details;
        if details.is_none() && !has_details.load(Relaxed) {
            return;
        }
        let shown = self.details.get_or_create(service.get());
        // A store waits for all threads, so skip it if nothing has changed.
        if shown.load().as_ref().map(Arc::as_ptr) != details.as_ref().map(Arc::as_ptr) {
            shown.store(details.clone());
        }
        has_details.store(details.is_some(), Release);
    }

    /// Returns how often the sender of a service has restarted.
    pub fn restarts(&self, service: ServiceIndex) -> u32 {
        self.entries[service].restarts.load(Relaxed)
    }

    /// Returns how many beats of a service are lost.
    pub fn lost(&self, service: ServiceIndex) -> u32 {
        self.entries[service].lost.load(Relaxed)
    }

    /// Returns whether a beat of the service has carried the configured name of its host.
    pub fn is_named(&self, service: ServiceIndex) -> bool {
        self.entries[service].is_named.load(Relaxed)
    }

    /// Sets [`Self::is_named`].
    pub fn set_named(&self, service: ServiceIndex, is_named: bool) {
        self.entries[service].is_named.store(is_named, Relaxed);
    }

    /// Returns the key of the service's last beat that arrived at a socket.
    pub fn key(&self, service: ServiceIndex) -> &SharedKeyId {
        &self.entries[service].key
    }

    /// Returns whether that key is the fleet's previous one.
    pub fn uses_previous_key(&self, service: ServiceIndex) -> bool {
        let previous = self.previous_key.get();
        previous.is_some() && self.key(service).get() == previous
    }

    /// Returns whether a recent beat may have come from the service's host or from a namesake.
    pub fn is_ambiguous(&self, service: ServiceIndex, now: Moment) -> bool {
        now.0 < self.ambiguous_until[service].load(Relaxed)
    }

    /// Sets until when [`Self::is_ambiguous`] holds.
    pub fn set_ambiguous(&self, service: ServiceIndex, until: Moment) {
        let word = &self.ambiguous_until[service];
        // Even a write of zero would take memory.
        if word.load(Relaxed) != until.0 {
            word.store(until.0, Relaxed);
        }
    }

    /// Stores the new state of a service. Only for the prober.
    pub fn set_state(&self, service: ServiceIndex, state: State) {
        self.entries[service].state.store(state as u8, Relaxed);
    }

    /// Sets [`Self::died_with_namesake`]. Only for the prober.
    pub fn set_died_with_namesake(&self, service: ServiceIndex) {
        self.entries[service].died_with_namesake.store(true, Relaxed);
    }

    /// Returns whether a service has been dead after the beats of a namesake had stopped.
    pub fn died_with_namesake(&self, service: ServiceIndex) -> bool {
        self.entries[service].died_with_namesake.load(Relaxed)
    }

    /// Stores how many beats of a service are lost; the count never decreases. Only for the prober.
    pub fn set_lost(&self, service: ServiceIndex, lost: u32) {
        let count = &self.entries[service].lost;
        // An atomic maximum would wait for all earlier writes.
        if lost > count.load(Relaxed) {
            count.store(lost, Relaxed);
        }
    }

    /// Counts a restart of a sender. Only for the prober.
    pub fn count_restart(&self, service: ServiceIndex) {
        self.entries[service].restarts.fetch_add(1, Relaxed);
    }

    /// Forgets a service, because its number may be reused. Only for the prober.
    pub fn clear(&self, service: ServiceIndex) {
        let entry = &self.entries[service];
        entry.state.store(State::Pending as u8, Relaxed);
        entry.died_with_namesake.store(false, Relaxed);
        self.set_named(service, false);
        self.set_silence(service, None, Moment(0));
        for count in [&entry.lost, &entry.restarts] {
            count.store(0, Relaxed);
        }
        self.set_ambiguous(service, Moment(0));
        self.forget_sender(service);
    }

    /// Undoes [`Self::remember`]. Only for the prober.
    pub fn forget_sender(&self, service: ServiceIndex) {
        self.key(service).set(None);
        self.entries[service].epoch.store(0, Relaxed);
        self.set_details(service, &SharedDetails::default());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn service_rows_follow_those_of_targets() {
        let sessions = Sessions::new(2, 5);
        let rows: Vec<Row> = (0..7).map(|_| Row::default()).collect();
        let service = ServiceIndex(1);
        sessions.row(&rows, service).assign_service([1, 2]);
        assert_eq!(rows[6].identity(), [1, 2]);
        assert_eq!(sessions.row_index(service), RowIndex(6));
        sessions.set_state(service, State::Dead);
        sessions.set_lost(service, 5);
        sessions.set_lost(service, 4);
        sessions.count_restart(service);
        let told =
            |service| (sessions.state(service), sessions.lost(service), sessions.restarts(service));
        assert_eq!(told(service), (State::Dead, 5, 1));
        sessions.clear(service);
        assert_eq!(told(service), told(ServiceIndex(0)));
    }
}
