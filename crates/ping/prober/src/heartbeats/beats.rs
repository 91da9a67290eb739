//! Beats that arrive at the sockets: which service each belongs to, whether it counts, and the answer to its sender.

use std::{hint::black_box, net::IpAddr};

use heartprobe_fleet::{Adopted, BeatsFrom};
use heartprobe_rows::{engine::Arrival, sessions::Sessions};
use heartprobe_time::Moment;
use heartprobe_verdicts::{state_query, verdict::State};
use probe_common::{
    beat::{Beat, BeatFate},
    index::ServiceIndex,
    row::{
        Row,
        session::{sender_nanos, sender_time},
    },
    wire::Message,
};

use super::{Heartbeats, warnings::BeatWarning};

/// How many interfaces are remembered by which beats have arrived: containers add and remove them often.
const INTERFACES: usize = 64;

impl Heartbeats {
    /// Loads what [`Self::receive`] reads for the senders with these identities into the CPU's cache.
    pub(crate) fn prefetch_senders(
        &self,
        identities: &[[u64; 2]],
        rows: &[Row],
        sessions: &Sessions,
    ) {
        for number in self.owners.prefetch(identities) {
            self.prefetch_service(number, rows, sessions);
        }
    }

    /// Side by side, these cache misses take the time of one.
    fn prefetch_service(&self, number: ServiceIndex, rows: &[Row], sessions: &Sessions) {
        black_box((sessions.row(rows, number).class(), sessions.state(number)));
        self.get(number).inspect(|known| known.prefetch());
    }

    /// Judges a beat that arrived at a socket with a valid tag, and records it if it counts. Also returns the answer, if its
    /// sender asked for one.
    pub(crate) fn receive(
        &mut self,
        beat: &Beat,
        arrival: Arrival,
        rows: &[Row],
        sessions: &Sessions,
    ) -> (BeatFate, Option<Message>) {
        let source = arrival.source.ip().to_canonical();
        let services = self.known.view(rows, sessions);
        let number = match self.owners.match_namesakes(beat, source, services) {
            Some(found) => match self.apply_match(&found, (beat, arrival), rows, sessions) {
                Ok(number) => Some(number),
                Err(fate) => return (fate, self.answer(beat, fate, None)),
            },
            None => self.owners.find(beat.message(), source, arrival.at, services),
        };
        if let Some(number) = number {
            // The batch's prefetch misses the services that are found by their address.
            self.prefetch_service(number, rows, sessions);
        }
        if let Some(service) = number
            && self.get(service).is_some_and(|known| !known.admits(source))
            && !sessions.relays.contain(source)
        {
            self.warnings.add(BeatWarning::WrongSource { service, source }, arrival.at);
            return (BeatFate::Forged, None);
        }
        let is_query = beat.message().seq == 0;
        let fate = match number {
            _ if !is_query && self.is_copy(beat, number, arrival.at, rows, sessions) => {
                BeatFate::Rival
            }
            // Senders beat to all monitors, and this service belongs to another monitor's shard.
            None if self.owners.is_elsewhere(beat.identity()[0], source) => BeatFate::Ok,
            // The service may be configured, so neither the log nor its sender must say otherwise.
            None if self.is_incomplete => return (BeatFate::Stranger, None),
            None if !is_query => {
                self.report_unknown(beat, source, arrival.at, rows, sessions);
                BeatFate::Stranger
            }
            // A sender that is not configured would be adopted.
            None if !self.unknown.are_adopted() => BeatFate::Stranger,
            Some(number) if !is_query => self.record(number, beat, arrival, rows, sessions),
            _ => BeatFate::Duplicate,
        };
        // A routine beat changes only the row. Any other one may change what the sweep cannot see.
        let is_routine = fate.is_recorded()
            && !beat.message().announces_restart()
            && self.opened.last().copied() != number;
        if let Some(number) = number.filter(|_| !is_routine)
            && let Some(known) = self.get(number)
        {
            known.publish(number, sessions);
            if self.sweep.is_regular(number) {
                self.schedule_check(number, arrival.at);
            }
        }
        let row = number.map(|number| sessions.row(rows, number));
        let mut answer = self.answer(beat, fate, number.zip(row));
        if let Some(number) = number.filter(|_| is_query) {
            answer = answer.map(|ack| state_query::with_state(ack, sessions.state(number)));
        }
        (fate, answer)
    }

    /// Returns the answer to a beat, if its sender asked for one.
    fn answer(
        &mut self,
        verified: &Beat,
        fate: BeatFate,
        service: Option<(ServiceIndex, &Row)>,
    ) -> Option<Message> {
        let beat = verified.message();
        if !beat.wants_ack() {
            return None;
        }
        if !beat.wants_details() {
            return fate.is_recorded().then(|| beat.ack());
        }
        let adopts = self.unknown.are_adopted();
        let known = service.and_then(|(number, row)| Some((self.get_mut(number)?, row)));
        match (fate, known) {
            (fate, Some((known, row))) if fate.is_recorded() => {
                Some(verified.ack(known.ack_permit(row)))
            }
            (BeatFate::Stale, Some((known, row))) => Some(Message {
                time: sender_nanos(known.senders(row).latest(beat.boot)),
                ..beat.refusal(fate)
            }),
            (BeatFate::Ok, _) => Some(beat.ack_elsewhere()),
            (fate, _) if fate.is_recorded() => Some(beat.ack()),
            // It may be adopted in a moment.
            (BeatFate::Stranger, _) if adopts => None,
            (fate, _) => Some(beat.refusal(fate)),
        }
    }

    fn record(
        &mut self,
        number: ServiceIndex,
        beat: &Beat,
        arrival: Arrival,
        rows: &[Row],
        sessions: &Sessions,
    ) -> BeatFate {
        let row = sessions.row(rows, number);
        let message = beat.message();
        if message.announces_restart()
            && let Some(known) = self.get_mut(number)
        {
            let is_others = match row.session() {
                0 => sessions.state(number) == State::Dead,
                epoch => epoch != message.epoch && !known.details.senders.is_retired(message.epoch),
            };
            if is_others {
                return known.announce(message, row, arrival.at);
            }
        }
        let services = self.known.view(rows, sessions);
        self.owners.bind(number, beat.identity(), services);
        let applied = beat.apply(row, arrival.at.0);
        let fate = applied.unwrap_or_else(|_| self.open(number, beat, arrival, row, sessions));
        if fate.is_recorded() && !self.interfaces.contains(&arrival.interface) {
            self.interfaces.truncate(INTERFACES - 1);
            self.interfaces.insert(0, arrival.interface);
        }
        if fate.is_recorded()
            && let Some(known) = self.get_mut(number)
        {
            let last = known.arrival();
            known.set_arrival(Some(arrival.into()));
            let mut has_changed =
                last.is_none_or(|last| last.source != arrival.source.ip().to_canonical());
            if known.name == beat.identity() {
                sessions.set_named(number, true);
            }
            let is_newest = row.newest_beat().seq == message.seq;
            if fate == BeatFate::Ok && is_newest {
                has_changed |= sessions.key(number).get() != arrival.key;
                sessions.key(number).set(arrival.key);
            }
            let restarts = message.announces_restart() && fate == BeatFate::Ok;
            if restarts && is_newest {
                let restart = &mut known.details.edit().restart;
                restart.announce(message.target, message.seq, arrival.at);
            }
            if message.reports_failure() && is_newest {
                known.details.edit().failed = message.seq;
            }
            let is_news = has_changed || (restarts || message.reports_failure()) && is_newest;
            if is_news && self.opened.last() != Some(&number) {
                self.opened.push(number);
            }
        }
        fate
    }

    /// Returns whether a beat that matches this service only by its source address is a copy. It is if the sender was found at another
    /// address and still beats from there, or if the beat is no newer than those from there.
    fn is_copy(
        &self,
        beat: &Beat,
        number: Option<ServiceIndex>,
        now: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) -> bool {
        let Some(other) = self.owners.by_alias(beat.identity(), self.known.view(rows, sessions))
        else {
            return false;
        };
        // Another host must not silence a bound service by using the same name.
        let service = number.and_then(|number| self.get(number));
        if service.is_some_and(|service| service.beats_from == BeatsFrom::Target) {
            return false;
        }
        let row = sessions.row(rows, other);
        let Some(known) = self.get(other).filter(|_| number != Some(other)) else {
            return false;
        };
        let epoch = beat.message().epoch;
        let beats_there = row.session() == epoch && known.is_running(row.newest_beat(), now);
        beats_there || !known.admits_sender(beat.message(), row)
    }

    /// Opens the session of a new sender, unless its beat is a replay.
    fn open(
        &mut self,
        number: ServiceIndex,
        beat: &Beat,
        arrival: Arrival,
        row: &Row,
        sessions: &Sessions,
    ) -> BeatFate {
        let message = beat.message();
        let source = arrival.source.ip().to_canonical();
        let Some(known) = self.known.get_mut(number) else {
            return BeatFate::Stranger;
        };
        let newest = row.newest_beat();
        let is_same = known.epoch == message.epoch;
        let resumes = is_same && message.seq.wrapping_sub(newest.seq).cast_signed() > 0;
        if is_same && !resumes && known.has_failed(newest) {
            // Its session ended by that report, not by silence: earlier beats may still arrive.
            return row.record_beat(message, arrival.at.0);
        }
        if is_same && !resumes || !known.admits_sender(message, row) {
            let service = number;
            self.warnings.add(BeatWarning::Stale { service, source }, arrival.at);
            return BeatFate::Stale;
        }
        let is_back = !is_same && known.details.senders.is_retired(message.epoch);
        // A host has one boot at a time. A boot that began before the last beat of another boot is a second machine, or a replay.
        let is_second = !is_same
            && ![0, row.boot()].contains(&message.boot)
            && message.time > arrival.at.since(Moment(newest.at));
        if (is_back || is_second) && row.session() != 0 && known.is_running(newest, arrival.at) {
            let senders = known.senders(row);
            senders.remember(message.boot, sender_time(message.time));
            let timeout = known.policy_limits(newest.session).timeout;
            if let Some(sources) = known.record_duplicate(source, timeout, arrival.at) {
                let service = number;
                self.warnings.add(BeatWarning::DuplicateSenders { service, sources }, arrival.at);
            }
            return BeatFate::Rival;
        }
        if known.begin(message, is_back, row, arrival.at) {
            sessions.count_restart(number);
        }
        sessions.set_lost(number, known.lost_before);
        self.opened.push(number);
        BeatFate::Ok
    }

    fn report_unknown(
        &mut self,
        beat: &Beat,
        source: IpAddr,
        now: Moment,
        rows: &[Row],
        sessions: &Sessions,
    ) {
        if self.unknown.are_adopted() {
            self.unknown.report(Adopted { identity: beat.identity(), source });
        } else {
            let services = self.known.view(rows, sessions);
            let knows_host = self.owners.target_of(beat.identity()[0], services).is_some();
            let warning = BeatWarning::UnknownService { source, knows_host };
            self.warnings.add(warning, now);
        }
    }
}
