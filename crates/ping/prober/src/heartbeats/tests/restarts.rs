//! Restarts of the monitor: recorded beats cannot be replayed after one either.

use proptest::{prelude::*, sample::Index};

use super::*;

/// Something happens to a service, a second after what was before.
#[derive(Clone, Debug)]
enum Step {
    /// One of its hosts sends the next beat.
    Beat(usize),
    /// The sender on one of them is another process from now on.
    SenderRestarts(usize),
    /// Somebody sends a beat again.
    Replay(Index),
    /// Its session ends.
    Silence,
    /// The monitor is killed, and another one has what it has saved.
    MonitorRestarts,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        8 => (0..3_usize).prop_map(Step::Beat),
        1 => (0..3_usize).prop_map(Step::SenderRestarts),
        8 => any::<Index>().prop_map(Step::Replay),
        1 => Just(Step::Silence),
        1 => Just(Step::MonitorRestarts),
    ]
}

impl BeatWorld {
    /// Returns another monitor, which continues with what this one has saved.
    fn restart(&self) -> Self {
        let next = Self::empty();
        let saved = self.sessions.save(&self.rows, FIRST);
        if let Some(saved) = &saved {
            next.sessions.restore(&next.rows, FIRST, NAMES[0], saved);
        }
        next.with_services()
    }
}

#[test]
fn short_stop_of_the_monitor_hides_only_a_beat_that_was_due() {
    const HOUR: u64 = 3_600 * SECOND;
    let mut before = BeatWorld::new();
    before.receive(beat(NAMES[0], 9, 1, 1), 9);
    let mut daily = service(0, NAMES[0]);
    let policy = &mut Arc::make_mut(&mut daily.expected).policy;
    policy.timeout = 26 * HOUR;
    policy.interval = 24 * HOUR;
    let hidden_until = |restarted: Moment, long_outage| {
        let mut after = BeatWorld::empty();
        let saved = before.sessions.save(&before.rows, FIRST).unwrap();
        let BeatWorld { services, rows, sessions, .. } = &mut after;
        sessions.restore(rows, FIRST, NAMES[0], &saved);
        let configured = Some((&daily, None, ClassIndex(0)));
        services.set(FIRST, configured, restarted, rows, sessions);
        let newest = sessions.row(rows, FIRST).newest_beat();
        let known = services.get(FIRST).unwrap();
        let limits = known.limits(newest, State::Up);
        limits.hidden_until(Moment(newest.at), known.hidden, long_outage)
    };
    let [noon, night] = [12, 24].map(|hour| Moment(hour * HOUR));
    assert_eq!(hidden_until(noon, Moment(0)), Moment(0));
    assert_eq!(hidden_until(noon, noon), noon, "no monitor ran for long");
    assert_eq!(hidden_until(night, Moment(0)), night);
}

proptest! {
    #[test]
    fn replays_are_no_sign_of_life_whatever_restarts(steps in prop::collection::vec(step(), 1..100)) {
        let mut world = BeatWorld::new();
        let mut senders = [(1, 0), (2, 0), (3, 0)];
        let mut sent = Vec::new();
        for (second, step) in (1..).zip(steps) {
            match step {
                Step::Beat(from) => {
                    let (epoch, seq) = &mut senders[from];
                    *seq += 1;
                    let boot = 7 + from as u32;
                    let beat = Message { boot, ..beat(NAMES[0], *epoch, *seq, second) };
                    let is_open = world.row(0).session() != 0;
                    let fate = world.receive(beat, 9);
                    // Two senders at a time are rivals, but nobody is taken for a replay.
                    prop_assert!(fate == BeatFate::Ok || is_open && fate == BeatFate::Rival, "{fate:?}");
                    sent.push(beat);
                }
                Step::SenderRestarts(from) => senders[from] = (senders[from].0 + 3, 0),
                Step::Replay(which) if !sent.is_empty() => {
                    let known = |world: &BeatWorld| (world.row(0).newest_beat(), world.row(0).session());
                    let before = known(&world);
                    world.receive(*which.get(&sent), 9);
                    prop_assert_eq!(known(&world), before, "a replay of {:?}", which.get(&sent));
                }
                Step::Replay(_) => {}
                Step::Silence => world.row(0).close_session(),
                Step::MonitorRestarts => {
                    let before = world.sessions.counts(&world.rows, FIRST);
                    world = world.restart();
                    prop_assert_eq!(world.sessions.counts(&world.rows, FIRST), before);
                }
            }
        }
    }
}
