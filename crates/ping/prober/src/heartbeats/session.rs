//! The session of one service: its policy, its sender, and its lost beats.

use std::{
    hint::black_box,
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{BeatsFrom, Claim, ExpectedService, Service};
use heartprobe_rows::{
    engine::Arrival,
    sessions::{Sessions, SharedDetails},
};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{
    session::{RECHECK, SETTLED, Senders, SilenceLimits},
    verdict::State,
};
use probe_common::{
    beat::BeatFate,
    host::AckPermit,
    index::{InterfaceIndex, ServiceIndex, TargetIndex},
    row::{
        Row, WINDOW,
        session::{NewestBeat, is_later, sender_time},
    },
    wire::Message,
};

use super::rare::{DuplicateSender, Rare};
use crate::interruptions::BeatRhythm;

/// How far the remembered time of a sender may lag behind its newest beat.
const MAX_SENDER_LAG: Duration = Duration::from_hours(24);

const MILLISECOND: u64 = 1_000_000;

/// One service. A large fleet has a million of these, so what few of them need is in [`Rare`].
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(crate) struct ServiceSession {
    pub(crate) target: TargetIndex,
    expected: Arc<ExpectedService>,
    pub(crate) beats_from: BeatsFrom,
    /// When a reload last made its policy stricter, or else since when it is configured.
    pub(crate) stricter_since: Moment,
    /// Whether a reload has done that.
    is_stricter: bool,
    /// Until when its beats may have been missed: no monitor ran, or all parents of its host were dead while it was silent.
    pub(crate) hidden: Moment,
    /// Whether it was still hidden at its last check.
    pub(super) is_hidden: bool,
    /// When the last beat arrived that was looked at.
    pub(crate) checked: Moment,
    /// The parts of [`Self::arrival`], other than the source.
    has_arrival: bool,
    arrival_interface: InterfaceIndex,
    arrived: Moment,
    /// Whether the pongs of its host use the link of its beats, so that both should move together.
    pub(super) shares_link: bool,
    /// Whether the link of its last beat has failed, and its host has been heard since.
    pub(super) is_vouched_for: bool,
    pub(super) name: [u64; 2],
    address: Option<IpAddr>,
    /// When to check it next; 0: never.
    pub(super) next_check: Moment,
    /// Whether it has been placed since its last check.
    pub(super) is_newly_placed: bool,
    /// The epoch of its sender; 0: it has sent nothing yet.
    pub(super) epoch: u32,
    /// Other threads get these and the epoch by [`Self::publish`].
    pub(super) details: SharedDetails,
    /// Whether its newest beat came from another monitor, and has not been judged yet.
    pub(crate) is_from_peer: bool,
    /// Whether the first beat of its session asked for an ack.
    pub(crate) wants_acks: bool,
    /// How long before `first_arrival` the current sender began to beat, ms.
    sender_age: u32,
    pub(super) rare: Rare,
    /// The first beat of the current sender that counts.
    pub(super) first_seq: u32,
    /// When that beat arrived.
    first_arrival: Moment,
    /// Missing beats up to this number count as lost.
    pub(super) settled: u32,
    /// The number of the newest beat at an earlier check, and a [time](wrapping_millis) by which
    /// it had arrived.
    settling: u32,
    settling_since: u32,
    /// The newest beat at the last look, and how many in a row have been late since.
    pub(super) checked_seq: u32,
    pub(super) slow: u8,
    /// The row's count before the first beat, and how many beats were lost until then.
    pub(super) beats_before: u32,
    pub(super) lost_before: u32,
}

/// How a beat arrived at a socket.
#[derive(Clone, Copy)]
pub(super) struct LastArrival {
    pub(super) source: IpAddr,
    pub(super) interface: InterfaceIndex,
    pub(super) at: Moment,
}

impl From<Arrival> for LastArrival {
    fn from(arrival: Arrival) -> Self {
        Self {
            source: arrival.source.ip().to_canonical(),
            interface: arrival.interface,
            at: arrival.at,
        }
    }
}

/// Returns a time in ms that wraps after 49 days, which suffices for measuring seconds.
const fn wrapping_millis(time: Moment) -> u32 {
    (time.0 / MILLISECOND) as u32
}

impl ServiceSession {
    /// No host has the broadcast address.
    const NO_SOURCE: IpAddr = IpAddr::V4(Ipv4Addr::BROADCAST);

    pub(super) fn new(service: &Service, now: Moment) -> Self {
        Self {
            target: service.target,
            expected: service.expected.clone(),
            beats_from: BeatsFrom::default(),
            stricter_since: now,
            is_stricter: false,
            hidden: Moment(0),
            is_hidden: false,
            checked: Moment(0),
            has_arrival: false,
            arrival_interface: InterfaceIndex::default(),
            arrived: Moment(0),
            shares_link: false,
            is_vouched_for: false,
            name: service.identity,
            address: None,
            next_check: Moment(0),
            is_newly_placed: false,
            epoch: 0,
            details: SharedDetails::default(),
            is_from_peer: false,
            wants_acks: false,
            sender_age: 0,
            rare: Rare::default(),
            first_seq: 0,
            first_arrival: now,
            settled: 0,
            settling: 0,
            settling_since: 0,
            checked_seq: 0,
            slow: 0,
            beats_before: 0,
            lost_before: 0,
        }
    }

    /// Continues the session that an earlier run of the monitor knew, at `now`. `row` has its newest beat, and `lost` beats
    /// were lost so far.
    pub(super) fn resume(&mut self, row: &Row, lost: u32, now: Moment) {
        let newest = row.newest_beat();
        self.first_seq = newest.seq;
        self.settled = newest.seq;
        self.settling = newest.seq;
        self.settling_since = wrapping_millis(now);
        self.checked_seq = newest.seq;
        self.lost_before = lost;
        // The newest one has been counted.
        self.beats_before = row.received().wrapping_sub(1);
        if newest.at != 0 {
            let last = Moment(newest.at);
            self.stricter_since = last;
            self.checked = last;
            self.first_arrival = last;
            self.hidden = now;
        }
    }

    /// Returns since when it is configured, or any earlier time once a later beat has arrived.
    pub(crate) fn begun(&self) -> Moment {
        if self.is_stricter { self.rare.begun } else { self.stricter_since }
    }

    /// Returns when the current sender began to beat, or 49 days ago at the most. A sender that
    /// has returned after being replaced is that old.
    pub(super) fn sender_since(&self) -> Moment {
        self.first_arrival.saturating_sub(u64::from(self.sender_age) * MILLISECOND)
    }

    /// Returns the address of its host.
    pub(super) const fn address(&self) -> Option<IpAddr> {
        self.address
    }

    /// Sets the address of its host, and returns the previous one.
    pub(super) fn replace_address(&mut self, address: Option<IpAddr>) -> Option<IpAddr> {
        let arrival = self.arrival();
        let before = std::mem::replace(&mut self.address, address);
        self.set_arrival(arrival);
        before
    }

    /// Returns how the last beat arrived that came to a socket.
    pub(super) fn arrival(&self) -> Option<LastArrival> {
        let source = self.rare.other_source.or(self.address)?;
        let arrival = LastArrival { source, interface: self.arrival_interface, at: self.arrived };
        self.has_arrival.then_some(arrival)
    }

    pub(super) fn set_arrival(&mut self, arrival: Option<LastArrival>) {
        self.has_arrival = arrival.is_some();
        let Some(LastArrival { source, interface, at }) = arrival else {
            return;
        };
        self.arrival_interface = interface;
        self.arrived = at;
        let other_source = (self.address != Some(source)).then_some(source);
        if self.rare.other_source != other_source {
            self.rare.edit().other_source = other_source;
        }
    }

    /// Shows other threads what is known of its senders.
    pub(super) fn publish(&self, number: ServiceIndex, sessions: &Sessions) {
        sessions.remember(number, self.epoch, &self.details);
    }

    /// Loads it into the CPU's cache.
    #[inline]
    pub(super) fn prefetch(&self) {
        black_box((self.arrived, self.name[0], self.stricter_since, self.next_check, self.slow));
    }

    /// Returns whether the service's own sender may have this address.
    pub(super) fn admits(&self, source: IpAddr) -> bool {
        self.beats_from == BeatsFrom::Any || self.has_address(source)
    }

    /// Returns the only source whose beats are certainly the service's own; `None`: any.
    pub(crate) fn required_source(&self) -> Option<IpAddr> {
        let is_bound = self.beats_from == BeatsFrom::Target || self.rare.sources.namesake.is_some();
        is_bound.then(|| self.address.unwrap_or(Self::NO_SOURCE))
    }

    /// Returns whether the service's host has this address.
    pub(super) fn has_address(&self, source: IpAddr) -> bool {
        self.address == Some(source)
            || self.rare.sources.addresses.as_ref().is_some_and(|all| all.contains(&source))
    }

    /// Returns whether the last beat at a socket came from an address of the service's host.
    pub(super) fn sends_from_own_address(&self) -> bool {
        self.arrival().is_some_and(|last| self.has_address(last.source))
    }

    /// Returns the service's claim, if its host has a namesake.
    pub(crate) fn claim(&self) -> Option<Claim> {
        self.rare.sources.namesake.map(|(claim, _)| claim)
    }

    /// Returns whether a namesake of its host has the same service.
    pub(super) fn is_contested(&self) -> bool {
        matches!(self.claim(), Some(Claim::First | Claim::Later))
    }

    /// Returns the identity by which monitors tell each other of its beats.
    pub(super) fn cluster_identity(&self) -> [u64; 2] {
        match self.rare.sources.namesake {
            Some((_, key)) if self.is_contested() => [key, self.name[1]],
            _ => self.name,
        }
    }

    /// Returns whether no beat can count, because the name of the host is not resolved.
    pub(crate) fn lacks_address(&self) -> bool {
        self.beats_from == BeatsFrom::Target && self.address.is_none()
    }

    /// Returns what the acks of the newest beat in `row` say.
    pub(super) fn ack_permit(&self, row: &Row) -> AckPermit {
        let limits = self.policy_limits(row.newest_beat().session);
        let millis = |time: u64| u32::try_from(time / 1_000_000).unwrap_or(0);
        AckPermit { interval: millis(limits.interval), timeout: millis(limits.timeout) }
    }

    /// Returns the limits for a sender that asks for a session timeout of `asked` ms.
    pub(super) fn policy_limits(&self, asked: u32) -> SilenceLimits {
        self.expected.policy.limits(asked)
    }

    /// Sets the policy at `now`. The `newest` beat may have asked for a session timeout.
    pub(super) fn set_policy(&mut self, service: &Service, newest: NewestBeat, now: Moment) {
        let before = self.policy_limits(newest.session);
        let after = service.policy.limits(newest.session);
        if after.timeout < before.timeout || after.overdue < before.overdue {
            let begun = self.begun();
            if begun > Moment(newest.at) {
                self.rare.edit().begun = begun;
            }
            self.is_stricter = true;
            self.stricter_since = now;
        }
        self.expected = service.expected.clone();
    }

    /// Returns the limits of silence after `newest`. Silence that was announced, or that an earlier policy allowed, is not held
    /// against the service.
    pub(crate) fn limits(&self, newest: NewestBeat, state: State) -> SilenceLimits {
        let mut limits = self.policy_limits(newest.session);
        let last = Moment(newest.at).max(self.begun());
        let allowed = self.stricter_since.since(last);
        limits.timeout += allowed;
        limits.announced = self.details.restart.until(newest.seq).since(last);
        if state == State::Up {
            limits.overdue += allowed;
        }
        limits
    }

    /// Returns the service's senders, updated from the newest beat in `row`, because the kernel receives most beats without notifying
    /// the prober.
    pub(super) fn senders(&mut self, row: &Row) -> &mut Senders {
        let senders = &mut self.details.edit().senders;
        senders.remember(row.boot(), row.newest_beat().time);
        senders
    }

    /// Returns false for a replayed beat. Unlike [`Self::senders`], it does not allocate.
    pub(super) fn admits_sender(&self, beat: &Message, row: &Row) -> bool {
        let time = sender_time(beat.time);
        let is_same_boot = beat.boot != 0 && beat.boot == row.boot();
        self.details.senders.admit(beat.boot, time)
            && (!is_same_boot || is_later(time, row.newest_beat().time))
    }

    /// Keeps the remembered time of the sender recent, because times that are 417 days apart
    /// compare in the wrong order. An update allocates, so most calls skip it.
    pub(super) fn follow_sender_time(&mut self, row: &Row) {
        let latest = self.details.senders.latest(row.boot());
        let limit = latest.wrapping_add(sender_time(nanos(MAX_SENDER_LAG)));
        if latest != 0 && is_later(row.newest_beat().time, limit) {
            self.senders(row);
        }
    }

    /// Returns whether the sender of the newest beat is certainly still running at `now`: it has been beating for longer than one
    /// interval, and no beat is missing. A sender that beats once and exits does not qualify.
    pub(super) fn is_running(&self, newest: NewestBeat, now: Moment) -> bool {
        Moment(newest.at).since(self.sender_since()) >= self.max_gap(newest)
            && !self.is_late(newest, now)
    }

    /// Assumes that a hidden service stayed hidden until a punctual poll before `now`. This poll
    /// may be late, and nothing shows when the hiding ended.
    pub(super) fn extend_hiding(&mut self, state: State, now: Moment) {
        if self.is_hidden && state == State::Unknown {
            self.hidden = self.hidden.max(now.saturating_sub(nanos(RECHECK)));
        }
    }

    /// Returns whether neither the judge nor the sweep has applied the newest beat.
    pub(super) fn is_unchecked(&self, newest: NewestBeat) -> bool {
        // A new sender may have the number of the last one.
        Moment(newest.at) > self.checked
            && (newest.seq != self.checked_seq || newest.seq == self.first_seq)
    }

    /// Returns whether the beat after the newest should have arrived by `now`.
    pub(super) fn is_late(&self, newest: NewestBeat, now: Moment) -> bool {
        now.since(Moment(newest.at)) >= self.max_gap(newest)
    }

    /// Returns the longest time between two beats of a regular sender, ns.
    fn max_gap(&self, newest: NewestBeat) -> u64 {
        self.policy_limits(newest.session).interval * 5 / 4
    }

    /// Returns how often its sender has been seen to beat.
    pub(super) fn rhythm(&self, newest: NewestBeat) -> BeatRhythm {
        BeatRhythm::new(
            self.policy_limits(newest.session),
            Moment(newest.at).since(self.first_arrival),
            newest.seq.wrapping_sub(self.first_seq),
        )
    }

    /// Records a beat of a duplicate sender from this source at `now`. Returns the sources of both senders once they have overlapped
    /// for longer than a session. A short overlap is normal when a running service is replaced.
    pub(super) fn record_duplicate(
        &mut self,
        source: IpAddr,
        timeout: u64,
        now: Moment,
    ) -> Option<[IpAddr; 2]> {
        let duplicate = self.rare.edit().duplicate.get_or_insert_with(|| {
            Box::new(DuplicateSender { source, since: now, last: now, reported: false })
        });
        duplicate.source = source;
        duplicate.last = now;
        duplicate.reported |= now.since(duplicate.since) >= timeout;
        let is_reported = duplicate.reported;
        let current = self.arrival()?.source;
        is_reported.then_some([current, source])
    }

    /// Processes a beat in which another process announces a restart of this service at `now`. The service's own sender may keep
    /// beating; `row` has its newest beat.
    pub(super) fn announce(&mut self, beat: &Message, row: &Row, now: Moment) -> BeatFate {
        // An older beat is a replay from before the last restart.
        let senders = self.senders(row);
        let time = sender_time(beat.time);
        if !senders.admit(beat.boot, time) {
            return BeatFate::Stale;
        }
        senders.remember(beat.boot, time);
        // The announcement is no sign that the service is back.
        if row.session() != 0 {
            let restart = &mut self.details.edit().restart;
            restart.announce_for_other(beat.target, now);
        }
        BeatFate::Ok
    }

    /// Begins the session of a sender, whose first beat arrived at `now`. `is_back`: it has sent beats before. Returns whether
    /// the service has restarted.
    pub(super) fn begin(&mut self, first: &Message, is_back: bool, row: &Row, now: Moment) -> bool {
        let epoch = self.epoch;
        let is_same = epoch == first.epoch;
        let is_another = !is_same && epoch != 0;
        let mut lost = self.missing(row, 0);
        if is_same {
            lost += first.seq.wrapping_sub(row.newest_beat().seq) - 1;
        } else if is_another && !is_back {
            // A sender begins with number 1. If the first beat has a much higher one, the earlier beats went to another monitor.
            let before = Some(first.seq - 1).filter(|&before| before < WINDOW);
            lost = lost.saturating_add(before.unwrap_or(0));
        }
        // The row will lose the boot and the time of its last sender.
        if row.boot() != 0 && (!is_same || row.boot() != first.boot) {
            self.senders(row);
        }
        if is_another {
            self.details.edit().senders.retire(epoch);
        }
        self.sender_age = if is_same {
            u32::try_from(now.since(self.sender_since()) / MILLISECOND).unwrap_or(u32::MAX)
        } else if is_back {
            u32::MAX
        } else {
            0
        };
        self.epoch = first.epoch;
        self.details.keep_only_senders();
        if self.rare.stray_epoch == first.epoch {
            self.rare.edit().stray_until = Moment(0);
        }
        self.wants_acks = first.wants_ack();
        self.first_seq = first.seq;
        self.first_arrival = now;
        self.settled = first.seq;
        self.settling = first.seq;
        self.settling_since = wrapping_millis(now);
        self.beats_before = row.received();
        self.lost_before = lost;
        if is_same || is_back {
            row.resume_session(first, now.0);
        } else {
            row.open_session(first, now.0);
        }
        is_another && !is_back
    }

    /// Returns whether its newest beat reported a failure.
    pub(crate) fn has_failed(&self, newest: NewestBeat) -> bool {
        let failed = self.details.failed;
        failed != 0 && failed == newest.seq
    }

    /// Forgets a restart that others have announced, if that is over at `now` or the service `is_back` after a silence.
    pub(crate) fn forget_restart(&mut self, is_back: bool, now: Moment) {
        let mut restart = self.details.restart;
        restart.forget(is_back, now);
        if restart != self.details.restart {
            self.details.edit().restart = restart;
        }
    }

    /// Marks gaps as final if later beats arrived long enough before `now`.
    pub(crate) fn settle(&mut self, last: NewestBeat, now: Moment) {
        let waited = wrapping_millis(now).wrapping_sub(self.settling_since);
        if now.since(Moment(last.at)) >= nanos(SETTLED) {
            self.settled = last.seq;
        } else if u64::from(waited) * MILLISECOND >= nanos(SETTLED) {
            self.settled = self.settling;
            self.settling = last.seq;
            self.settling_since = wrapping_millis(now);
        }
    }

    /// Returns how many of its beats are lost: missing, and too old to arrive.
    pub(crate) fn lost(&self, row: &Row) -> u32 {
        self.missing(row, row.gaps(self.settled))
    }

    /// Returns how many of its beats are missing, except for the latest `may_arrive`, which may still be in transit.
    pub(super) fn missing(&self, row: &Row, may_arrive: u32) -> u32 {
        if self.epoch == 0 {
            return 0;
        }
        let sent = row.newest_beat().seq.wrapping_sub(self.first_seq).wrapping_add(1);
        let came = row.received().wrapping_sub(self.beats_before);
        let missing = sent.saturating_sub(came).saturating_sub(may_arrive);
        self.lost_before.saturating_add(missing)
    }
}

#[test]
fn million_sessions_take_160_mb() {
    assert_eq!(size_of::<Option<ServiceSession>>(), 160);
}
