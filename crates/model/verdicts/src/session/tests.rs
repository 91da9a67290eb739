use proptest::prelude::*;

use super::*;

const SECOND: u64 = 1_000_000_000;

const POLICY: SessionPolicy =
    SessionPolicy { timeout: 15 * SECOND, interval: 0, critical_after: 2 };

fn silence(beat: Option<u64>, counted: u64) -> Silence {
    Silence { beat, counted, outage: false, restarts: false }
}

#[test]
fn configured_timeout_overrides_the_sender() {
    let asks = SessionPolicy { timeout: 0, ..POLICY };
    assert_eq!(asks.limits(0).timeout, nanos(USUAL_TIMEOUT));
    assert_eq!(asks.limits(30_000).timeout, 30 * SECOND);
    assert_eq!(asks.limits(1).timeout, SECOND / 10, "nobody is looked at all the time");
    assert_eq!(asks.limits(u32::MAX).timeout, 7 * 86_400 * SECOND);
    assert_eq!(POLICY.limits(30_000).timeout, 15 * SECOND);
    assert_eq!(POLICY.limits(0).overdue, 10 * SECOND, "two beats of 5 s");
    let slow = SessionPolicy { interval: 14 * SECOND, ..POLICY };
    assert_eq!(slow.limits(0).overdue, 15 * SECOND, "no later than its end");
}

#[test]
fn missing_beats_are_critical_then_dead_until_the_next_beat() {
    let limits = POLICY.limits(0);
    let at = |before, age| judge(before, silence(Some(age), age), limits);
    assert_eq!(at(State::Pending, 0), (State::Up, Some(nanos(SETTLED))));
    assert_eq!(at(State::Up, 9 * SECOND), (State::Up, Some(SECOND)));
    assert_eq!(at(State::Up, 10 * SECOND), (State::Critical, Some(nanos(RECHECK))));
    assert_eq!(at(State::Critical, 15 * SECOND), (State::Dead, None));
    assert_eq!(at(State::Up, 16 * SECOND), (State::Dead, None));
    assert_eq!(at(State::Dead, SECOND).0, State::Up);
}

#[test]
fn healthy_service_is_checked_once_per_beat() {
    let limits = POLICY.limits(0);
    let mut now = 0;
    let mut looks = 0;
    while now < 100 * SECOND {
        // A beat comes every 5 s.
        let age = now % (5 * SECOND);
        let (state, again) = judge(State::Up, silence(Some(age), age), limits);
        assert_eq!(state, State::Up);
        assert!(looks == 0 || age == nanos(SETTLED), "{age}");
        now += again.unwrap();
        looks += 1;
    }
    assert_eq!(looks, 21, "and at its first beat");
}

#[test]
fn service_without_beats_is_dead_after_the_timeout() {
    let limits = POLICY.limits(0);
    let at = |counted| judge(State::Pending, silence(None, counted), limits);
    assert_eq!(at(0), (State::Pending, Some(15 * SECOND)));
    assert_eq!(at(14 * SECOND), (State::Pending, Some(SECOND)));
    assert_eq!(at(15 * SECOND), (State::Dead, None));
}

#[test]
fn beats_lost_in_an_outage_are_not_missed() {
    let limits = POLICY.limits(0);
    let outage = Silence { outage: true, ..silence(Some(20 * SECOND), 20 * SECOND) };
    assert_eq!(judge(State::Up, outage, limits).0, State::Unknown);
    assert_eq!(judge(State::Dead, outage, limits), (State::Dead, None));
    // It hears again: the last beat is as old as ever, but silence counts again.
    let again = |counted| silence(Some(60 * SECOND), counted);
    assert_eq!(
        judge(State::Unknown, again(SECOND), limits),
        (State::Unknown, Some(nanos(RECHECK)))
    );
    assert_eq!(judge(State::Up, again(SECOND), limits).0, State::Unknown);
    // After a short one there was no time to end in.
    let short = silence(Some(12 * SECOND), SECOND);
    assert_eq!(judge(State::Up, short, limits), (State::Up, Some(9 * SECOND)));
    assert_eq!(judge(State::Unknown, again(15 * SECOND), limits), (State::Dead, None));
    assert_eq!(judge(State::Dead, again(SECOND), limits).0, State::Dead, "an outage raises nobody");
}

#[test]
fn short_outage_hides_no_beat_of_a_job_that_is_not_due() {
    const HOUR: u64 = 3_600 * SECOND;
    let hidden_until = |[timeout, interval]: [u64; 2], outage, long| {
        let policy = SessionPolicy { timeout, interval, ..POLICY };
        let [last, outage, long] = [100, outage, long].map(|hour| Moment(hour * HOUR));
        policy.limits(0).hidden_until(last, outage, long).0 / HOUR
    };
    let daily = [26 * HOUR, 24 * HOUR];
    assert_eq!(hidden_until(daily, 121, 0), 0);
    assert_eq!(hidden_until(daily, 122, 0), 122, "it may come too early");
    assert_eq!(hidden_until(daily, 121, 110), 110, "a long one before it");
    assert_eq!(hidden_until(daily, 121, 121), 121);
    // Nobody knows when the next beat of these is due.
    for [timeout, interval] in [[26, 0], [26, 26], [26, 30]] {
        assert_eq!(hidden_until([timeout * HOUR, interval * HOUR], 101, 0), 101);
    }
    assert_eq!(hidden_until([20 * SECOND, 18 * SECOND], 100, 0), 100);
}

#[test]
fn announced_restart_is_critical_until_it_expires() {
    let mut plan = PlannedRestart::default();
    plan.announce(60_000, 7, Moment(100 * SECOND));
    assert_eq!((plan.until(7), plan.until(8)), (Moment(160 * SECOND), Moment(0)));
    assert!(plan.is_announced_by(7) && !plan.is_announced_by(8));
    let mut limits = POLICY.limits(0);
    limits.announced = 60 * SECOND;
    let at = |before, age| {
        let silence = Silence { restarts: true, ..silence(Some(age), age) };
        judge(before, silence, limits).0
    };
    for before in [State::Up, State::Critical, State::Dead] {
        assert_eq!(at(before, 0), State::Critical);
        assert_eq!(at(before, 59 * SECOND), State::Critical);
        assert_eq!(at(before, 60 * SECOND), State::Dead);
    }
    // An outage of the monitor in between does not prolong it.
    let counted = |counted| Silence { restarts: true, ..silence(Some(60 * SECOND), counted) };
    let after_outage = |time| judge(State::Critical, counted(time), limits).0;
    assert_eq!(after_outage(15 * SECOND), State::Dead);
    assert_eq!(after_outage(14 * SECOND), State::Unknown);
    // Somebody else announced a longer one, and the sender goes on until then.
    plan.announce_for_other(u32::MAX, Moment(0));
    assert_eq!(
        (plan.until(7), plan.until(8)),
        (Moment(nanos(MAX_RESTART)), Moment(nanos(MAX_RESTART)))
    );
    plan.forget(false, Moment(9 * SECOND));
    assert_eq!(plan.until(8), Moment(nanos(MAX_RESTART)));
    plan.forget(true, Moment(9 * SECOND));
    assert_eq!((plan.until(7), plan.until(8)), (Moment(160 * SECOND), Moment(0)));
}

#[test]
fn restarted_sender_is_accepted_and_a_replayed_one_is_not() {
    let mut senders = Senders::default();
    assert!(senders.admit(7, 100));
    senders.remember(7, 100);
    assert!(!senders.admit(7, 100) && !senders.admit(7, 50));
    assert!(senders.admit(7, 101), "the service was started again");
    assert!(senders.admit(8, 1), "the host was restarted");
    senders.remember(8, 1);
    assert!(!senders.admit(7, 100), "what was heard before the boot is not believed after it");
    assert!(senders.admit(7, 200), "two hosts that take turns under one name");
    senders.remember(0, 9);
    assert!(senders.admit(0, 1), "who tells no boot is believed");
    senders.remember(9, (1 << 48) - 1);
    assert!(senders.admit(9, 1), "time wraps");
    assert_eq!((senders.latest(7), senders.latest(6)), (100, 0));
}

#[test]
fn older_sender_is_recognised() {
    let mut senders = Senders::default();
    assert!(!senders.is_retired(0) && !senders.is_retired(5));
    for epoch in 5..9 {
        senders.retire(epoch);
    }
    assert!((5..9).all(|epoch| senders.is_retired(epoch)));
    senders.retire(9);
    assert!(!senders.is_retired(5), "long ago");
}

/// All that has happened to a service, in order.
#[derive(Debug, Default)]
struct PastSession {
    /// When its beats were received.
    beats: Vec<u64>,
    /// Outages of the monitor, from and until when.
    outages: Vec<[u64; 2]>,
    /// When it was looked at, and what had to be found.
    looks: Vec<(u64, State)>,
}

impl PastSession {
    /// Returns for how long the monitor has heard nothing although it could; `None` if it cannot hear now.
    fn heard_nothing(&self, now: u64) -> Option<u64> {
        let is_deaf = self.outages.iter().any(|&[from, until]| (from..until).contains(&now));
        let ended = self.outages.iter().map(|&[_, until]| until);
        let last = ended.chain(self.beats.iter().copied()).filter(|&at| at <= now).max();
        (!is_deaf).then(|| now - last.unwrap_or(0))
    }

    /// Looks at the service by the rules of `docs/reference/verdicts.md`, which are applied to all that has happened.
    fn look(&mut self, now: u64, limits: SilenceLimits) -> State {
        let age = self.beats.last().map(|last| now - last);
        let since = self.beats.last().copied().unwrap_or(0);
        let nothing = self.heard_nothing(now);
        let looks = self.looks.iter().rev().take_while(|(at, _)| *at >= since);
        let found = |state| looks.clone().any(|(_, found)| *found == state);
        let is_overdue = nothing.is_some_and(|time| time >= limits.overdue);
        let state = if age.is_some_and(|age| age < limits.overdue) {
            State::Up
        } else if found(State::Dead) || nothing.is_some_and(|time| time >= limits.timeout) {
            State::Dead
        } else if nothing.is_none() || found(State::Unknown) {
            State::Unknown
        } else if age.is_none() {
            State::Pending
        } else if age >= Some(limits.timeout) {
            State::Unknown
        } else if found(State::Critical) || is_overdue {
            State::Critical
        } else {
            State::Up
        };
        self.looks.push((now, state));
        state
    }
}

proptest! {
    /// Beats come, or the monitor is deaf for a while.
    #[test]
    fn session_follows_from_the_whole_history(
        steps in proptest::collection::vec((1..30 * SECOND, prop::option::weighted(0.3, 1..30 * SECOND)), 1..40),
    ) {
        let limits = POLICY.limits(0);
        let mut past = PastSession::default();
        let mut state = State::Pending;
        let mut now = 0;
        let mut look = Some(0);
        for (gap, outage) in steps {
            let next = now + gap;
            loop {
                let at = look.filter(|&at| at < next);
                now = at.unwrap_or(next);
                if at.is_none() {
                    let is_deaf = past.heard_nothing(now).is_none();
                    match outage {
                        Some(length) if !is_deaf => past.outages.push([now, now + length]),
                        None if !is_deaf => past.beats.push(now),
                        _ => {}
                    }
                    // The first beat of a session is noticed at once.
                    if outage.is_some() || is_deaf || !matches!(state, State::Dead | State::Pending) {
                        break;
                    }
                }
                let since = past.beats.last().copied();
                let silence = Silence {
                    beat: since.map(|at| now - at),
                    counted: past.heard_nothing(now).unwrap_or(now - since.unwrap_or(0)),
                    outage: past.heard_nothing(now).is_none(),
                    restarts: false,
                };
                let (after, again) = judge(state, silence, limits);
                prop_assert_eq!(after, past.look(now, limits), "at {}: {:?}", now, past);
                prop_assert!(again.is_none_or(|again| again > 0));
                state = after;
                look = again.map(|again| now + again);
                if at.is_none() {
                    break;
                }
            }
        }
    }

    /// Looked at when it asks to be, a service is dead exactly when its timeout has passed since the last beat, and never with
    /// beats in time.
    #[test]
    fn service_is_dead_exactly_after_the_timeout(gaps in proptest::collection::vec(1..20 * SECOND, 1..40)) {
        let limits = POLICY.limits(0);
        let mut state = State::Pending;
        let mut now = 0;
        let mut beat = None;
        let mut look = Some(limits.timeout);
        let since = |now: u64, beat: Option<u64>| silence(beat.map(|at| now - at), now - beat.unwrap_or(0));
        for gap in gaps {
            let next = now + gap;
            while let Some(at) = look.filter(|&at| at < next) {
                let last = beat.unwrap_or(0);
                let (after, again) = judge(state, since(at, beat), limits);
                let silent = at - last;
                prop_assert_eq!(after == State::Dead, silent >= limits.timeout);
                prop_assert_eq!(after == State::Critical, beat.is_some() && silent >= limits.overdue && silent < limits.timeout);
                prop_assert!(again.is_none_or(|again| again > 0));
                state = after;
                look = again.map(|again| at + again);
            }
            now = next;
            beat = Some(now);
            let (after, again) = judge(state, since(now, beat), limits);
            prop_assert_eq!(after, State::Up);
            state = after;
            look = again.map(|again| now + again);
        }
    }

    #[test]
    fn newest_boots_are_remembered(notes in proptest::collection::vec((1..40_u32, 0..50_u64), 0..200)) {
        let mut senders = Senders::default();
        let mut newest: Vec<(u32, u64)> = Vec::new();
        for (boot, time) in notes {
            senders.remember(boot, time);
            let known = newest.iter().position(|&(known, _)| known == boot);
            let latest = known.map_or(time, |at| newest.remove(at).1.max(time));
            newest.insert(0, (boot, latest));
            newest.truncate(BOOTS);
        }
        for &(boot, time) in &newest {
            prop_assert!(!senders.admit(boot, time));
            prop_assert!(senders.admit(boot, time + 1));
        }
    }
}

/// Returns after how many seconds a service is dead that fell silent at 0, if its monitor restarts at these seconds.
fn death_despite_restarts(restarts: impl Fn(u64) -> bool, is_age_known: bool) -> Option<u64> {
    const SECOND: u64 = 1_000_000_000;
    let policy = SessionPolicy { timeout: 8 * SECOND, interval: 5 * SECOND, critical_after: 2 };
    let mut started = 0;
    let mut carried = CarriedSilence::default();
    let mut saved = None;
    (1..100).find(|&now| {
        let (counted, next) = carried.add_to(
            (now - started) * SECOND,
            is_age_known.then_some(now * SECOND),
            policy.limits(0),
        );
        saved = next;
        if restarts(now) {
            started = now;
            carried = saved.unwrap_or_default();
        }
        counted >= policy.timeout
    })
}

#[test]
fn restarts_of_the_monitor_excuse_one_beat() {
    assert_eq!(death_despite_restarts(|_| false, true), Some(8));
    assert_eq!(death_despite_restarts(|now| now == 5, true), Some(13));
    assert_eq!(death_despite_restarts(|now| now % 5 == 0, true), Some(13));
    // The beat that was due at 5 s may be hidden by the second restart.
    assert_eq!(death_despite_restarts(|now| now % 3 == 0, true), Some(14));
    assert_eq!(death_despite_restarts(|now| now % 5 == 0, false), Some(16));
}
