//! The beats of one service, and the answers of monitors to them. Pure: no clock, no socket.

use std::time::Duration;

use heartprobe_time::Moment;
use probe_common::{
    beat::BeatFate,
    siphash::identity,
    wire::{ELSEWHERE, Kind, Message},
};

/// An answer counts if it refers to one of this many latest beats. Monitors use the same window.
const WINDOW: u32 = 64;

/// The shortest time between two beats, whatever a monitor expects.
const SHORTEST: Duration = Duration::from_millis(10);

/// How often an unacknowledged beat is repeated before the next one is due. With two beats per session and 30 % loss, one session in
/// two million expires.
pub const REPEATS: u8 = 5;

/// Returns the time after which a beat without an ack is repeated, if beats are `interval` apart.
pub fn repeat_after(interval: Duration) -> Duration {
    (interval / u32::from(REPEATS + 1)).max(Duration::from_millis(50))
}

/// The state of the host, as its beats report it.
#[derive(Clone, Copy, Debug)]
pub struct HostHealth {
    /// As [`Message::health`].
    pub health: u32,
    /// As [`Message::boot`].
    pub boot: u32,
}

/// A monitor's answer to a beat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BeatAnswer {
    /// The beat was recorded.
    Acked(AckDetails),
    /// The beat was not recorded, for this reason.
    Refused(BeatFate),
}

/// The optional fields of an ack.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AckDetails {
    /// The beat interval that the monitor expects.
    pub interval: Option<Duration>,
    /// The monitor's session timeout for the service.
    pub session: Option<Duration>,
    /// Whether the monitor leaves the service to other monitors.
    pub elsewhere: bool,
}

/// The beats of one service.
#[derive(Clone, Debug)]
pub struct BeatSequence {
    /// The template for the next beat, without time and health.
    beat: Message,
    /// How far the time in the beats is ahead of the monotonic clock, ns.
    ahead: u64,
}

impl BeatSequence {
    /// Creates the beats of a service on a host. `session` is the timeout to ask for; zero: the monitor decides. `epoch` is
    /// random and not 0.
    pub fn new(host: &str, service: &str, session: Duration, wants_ack: bool, epoch: u32) -> Self {
        let beat = Message::beat(identity(host), identity(service), 0, epoch, 0);
        let beat = if wants_ack { beat.with_details() } else { beat };
        Self {
            beat: Message {
                session: u32::try_from(session.as_millis()).unwrap_or(u32::MAX),
                ..beat
            },
            ahead: 0,
        }
    }

    /// Returns the next beat, at `now`.
    pub fn next(&mut self, now: Moment, host: HostHealth) -> Message {
        // Numbers are unique within an epoch. When all are used, another epoch begins.
        if self.beat.seq == u32::MAX {
            self.start_over();
        }
        self.beat.seq += 1;
        self.current(now, host)
    }

    /// Returns the last beat as if it were sent at `now`, for the [notes](crate::agent_note).
    pub const fn current(&self, now: Moment, host: HostHealth) -> Message {
        Message { time: self.time_at(now), health: host.health, boot: host.boot, ..self.beat }
    }

    /// Continues the numbering of `before`, an earlier sequence of the same service. This also applies if the host was renamed, so a
    /// monitor that knows the host by its address still sees the same sender.
    #[must_use]
    pub fn after(mut self, before: &Self) -> Self {
        self.beat.epoch = before.beat.epoch;
        self.beat.seq = before.beat.seq;
        self.ahead = before.ahead;
        self
    }

    /// Interprets a message received at `now` as the answer to a recent beat; `None` if it is not one. The caller checks the tag and
    /// the source.
    ///
    /// A monitor refuses beats as stale if it has seen later ones from the same boot, which means that this machine was restored from
    /// a snapshot. The sequence then restarts with a time after the monitor's latest, see `docs/reference/wire.md`.
    pub fn answer(&mut self, message: &Message, now: Moment) -> Option<BeatAnswer> {
        let beat = &self.beat;
        let is_recent =
            message.seq != 0 && beat.seq.checked_sub(message.seq).is_some_and(|age| age < WINDOW);
        let who = |beat: &Message| (beat.received, beat.sent, beat.epoch);
        if !is_recent || who(message) != who(beat) {
            return None;
        }
        let answer = BeatAnswer::of(message)?;
        if answer == BeatAnswer::Refused(BeatFate::Stale) {
            self.catch_up(message.time, now);
            self.start_over();
        }
        Some(answer)
    }

    /// Returns how long before `now` the beat that `message` answers was sent.
    pub fn age(&self, message: &Message, now: Moment) -> Duration {
        Duration::from_nanos(self.time_at(now).saturating_sub(message.time))
    }

    /// Returns the time in a beat that is sent at `now`, ns.
    const fn time_at(&self, now: Moment) -> u64 {
        now.0.wrapping_add(self.ahead)
    }

    fn start_over(&mut self) {
        self.beat.epoch = self.beat.epoch.wrapping_add(1).max(1);
        self.beat.seq = 0;
    }

    /// Advances the time in future beats past `latest`. Monitors store that time in steps of 2^8 ns, modulo 2^56.
    fn catch_up(&mut self, latest: u64, now: Moment) {
        let behind = latest.wrapping_sub(self.time_at(now));
        let behind = (behind << 8).cast_signed() >> 8;
        if behind >= 0 {
            self.ahead = self.ahead.wrapping_add(behind.cast_unsigned() + (1 << 8));
        }
    }
}

impl BeatAnswer {
    /// Returns what an answer to a beat says; `None` if the message is not an answer.
    pub fn of(message: &Message) -> Option<Self> {
        match message.kind {
            Kind::Ack => {
                let time = |ms: u32| (ms != 0).then(|| Duration::from_millis(ms.into()));
                Some(Self::Acked(AckDetails {
                    interval: time(message.target).map(|interval| interval.max(SHORTEST)),
                    session: time(message.session),
                    elsewhere: message.flags & ELSEWHERE != 0,
                }))
            }
            Kind::Refusal => BeatFate::from_number(message.target).map(Self::Refused),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use probe_common::{
        row::session::{is_later, sender_time},
        wire::HEALTH_UNKNOWN,
    };
    use proptest::prelude::*;

    use super::*;

    const HOST: HostHealth = HostHealth { health: HEALTH_UNKNOWN, boot: 7 };

    fn sequence() -> BeatSequence {
        BeatSequence::new("web-1", "nginx", Duration::from_secs(15), true, 9)
    }

    #[test]
    fn beats_are_numbered_from_one_and_complete() {
        let mut sequence = sequence();
        for seq in 1..=3 {
            let beat = sequence.next(Moment(1000 + u64::from(seq)), HOST);
            assert_eq!((beat.kind, beat.seq, beat.epoch), (Kind::Beat, seq, 9));
            assert_eq!(beat.time, 1000 + u64::from(seq));
            assert_eq!(beat.received, identity("web-1"));
            assert_eq!(beat.sent, identity("nginx"));
            assert_eq!((beat.session, beat.boot, beat.target), (15_000, 7, 0));
            assert!(beat.wants_details());
        }
        let mut quiet = BeatSequence::new("a", "b", Duration::ZERO, false, 9);
        let beat = quiet.next(Moment(0), HOST);
        assert!(!beat.wants_ack() && beat.session == 0);
    }

    #[test]
    fn ack_answers_only_its_own_beats() {
        let mut sequence = sequence();
        let beat = sequence.next(Moment(5), HOST);
        let ack = beat.ack();
        let acked = Some(BeatAnswer::Acked(AckDetails {
            session: Some(Duration::from_secs(15)),
            ..AckDetails::default()
        }));
        assert_eq!(sequence.answer(&ack, Moment(6)), acked);
        assert_eq!(sequence.answer(&beat, Moment(6)), None, "a beat is no ack");
        let wrong = [
            Message { epoch: 8, ..ack },
            Message { seq: 2, ..ack },
            Message { seq: 0, ..ack },
            Message { received: 1, ..ack },
            Message { sent: 1, ..ack },
        ];
        for wrong in wrong {
            assert_eq!(sequence.answer(&wrong, Moment(6)), None, "{wrong:?}");
        }
        for _ in 0..WINDOW - 1 {
            sequence.next(Moment(6), HOST);
        }
        assert_eq!(sequence.answer(&ack, Moment(6)), acked);
        sequence.next(Moment(6), HOST);
        assert_eq!(sequence.answer(&ack, Moment(6)), None, "too long ago");
    }

    #[test]
    fn replies_carry_session_and_refusal() {
        let mut sequence = sequence();
        let beat = sequence.next(Moment(5), HOST);
        let details = AckDetails {
            interval: Some(Duration::from_secs(2)),
            session: Some(Duration::from_secs(9)),
            elsewhere: false,
        };
        let expecting = beat.ack_expecting(2000, 9000);
        let acked = sequence.answer(&expecting, Moment(6));
        assert_eq!(acked, Some(BeatAnswer::Acked(details)));
        assert_eq!(sequence.age(&expecting, Moment(8)), Duration::from_nanos(3));
        let elsewhere = sequence.answer(&beat.ack_elsewhere(), Moment(6));
        assert!(matches!(elsewhere, Some(BeatAnswer::Acked(ack)) if ack.elsewhere));
        let refused = sequence.answer(&beat.refusal(BeatFate::Stranger), Moment(6));
        assert_eq!(refused, Some(BeatAnswer::Refused(BeatFate::Stranger)));
        let unknown = Message { target: 99, ..beat.refusal(BeatFate::Stranger) };
        assert_eq!(sequence.answer(&unknown, Moment(6)), None);
        assert_eq!(sequence.next(Moment(7), HOST).seq, 2, "which changes nothing");
    }

    #[test]
    fn sequence_continues_after_a_change_of_session_or_name() {
        let mut before = sequence();
        before.next(Moment(5), HOST);
        let same = BeatSequence::new("web-1", "nginx", Duration::ZERO, false, 10);
        let beat = same.after(&before).next(Moment(6), HOST);
        assert_eq!((beat.epoch, beat.seq, beat.session), (9, 2, 0));
        let renamed = BeatSequence::new("web-2", "nginx", Duration::ZERO, false, 10);
        let beat = renamed.after(&before).next(Moment(6), HOST);
        assert_eq!((beat.epoch, beat.seq), (9, 2));
        assert_eq!(beat.received, identity("web-2"));
    }

    proptest! {
        /// After a snapshot was restored, one refusal is enough, however far the clock went back.
        #[test]
        fn stale_sender_restarts_with_a_later_epoch(now: u64, back in 0..1_u64 << 54) {
            let mut sequence = sequence();
            let beat = sequence.next(Moment(now), HOST);
            let latest = sender_time(now.wrapping_add(back));
            let refusal = Message { time: latest << 8, ..beat.refusal(BeatFate::Stale) };
            prop_assert_eq!(sequence.answer(&refusal, Moment(now)), Some(BeatAnswer::Refused(BeatFate::Stale)));
            let next = sequence.next(Moment(now), HOST);
            prop_assert_eq!((next.epoch, next.seq), (10, 1));
            prop_assert!(is_later(sender_time(next.time), latest));
            prop_assert_eq!(sequence.answer(&refusal, Moment(now)), None, "a replayed refusal changes nothing");
        }
    }

    #[test]
    fn used_up_epoch_is_followed_by_another() {
        let mut sequence = sequence();
        sequence.beat.seq = u32::MAX;
        sequence.beat.epoch = u32::MAX;
        let beat = sequence.next(Moment(5), HOST);
        assert_eq!((beat.epoch, beat.seq), (1, 1));
    }
}
