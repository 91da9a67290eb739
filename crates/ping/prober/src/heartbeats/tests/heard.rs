//! Monitors that have missed some beats tell each other the newest ones.

use heartprobe_verdicts::heard_beat::HeardBeat;
use proptest::prelude::*;

use super::*;

impl BeatWorld {
    fn newest(&self, now: Moment) -> Option<HeardBeat> {
        let services = &self.services;
        services.newest_beat(FIRST, &self.rows, &self.sessions, now)
    }

    fn has_failed(&self) -> bool {
        self.services.has_failed(FIRST, self.row(0))
    }

    /// Does as the prober does with the dead.
    fn close(&self) {
        if self.has_failed() {
            self.row(0).close_session();
        }
    }

    fn compare(&mut self, told: &HeardBeat, now: Moment) -> Option<HeardBeat> {
        let Self { rows, sessions, .. } = self;
        let newer = self.services.compare_beat(told, rows, sessions, now);
        self.close();
        newer
    }
}

/// Has monitors that disagree tell each other their newest beats, until they agree.
fn agree(monitors: &mut [BeatWorld], now: Moment) {
    for _ in 0..monitors.len() {
        for (from, to) in [(0, 1), (1, 0), (1, 2), (2, 1), (2, 0), (0, 2)] {
            if monitors[from].has_failed() == monitors[to].has_failed() {
                continue;
            }
            if let Some(beat) = monitors[from].newest(now)
                && let Some(newer) = monitors[to].compare(&beat, now)
            {
                assert_eq!(monitors[from].compare(&newer, now), None);
            }
        }
    }
}

proptest! {
    #[test]
    fn newest_beat_counts_on_whichever_monitor_heard_it(
        beats in prop::collection::vec((any::<bool>(), any::<bool>(), any::<[bool; 3]>()), 1..20),
    ) {
        let mut monitors = [BeatWorld::new(), BeatWorld::new(), BeatWorld::new()];
        let mut epoch = 1;
        let mut seq = 0;
        let mut expected = false;
        for (second, (has_failed, is_new_sender, heard)) in (1..).zip(beats) {
            (epoch, seq) = if is_new_sender { (epoch + 1, 1) } else { (epoch, seq + 1) };
            let good = beat(NAMES[0], epoch, seq, second);
            let beat = if has_failed { good.with_failure() } else { good };
            for (monitor, _) in monitors.iter_mut().zip(heard).filter(|(_, heard)| *heard) {
                prop_assert_eq!(monitor.receive(beat, 9), BeatFate::Ok);
                monitor.close();
            }
            if heard.contains(&true) {
                expected = has_failed;
            }
            agree(&mut monitors, Moment(second * SECOND));
            prop_assert_eq!([0, 1, 2].map(|monitor| monitors[monitor].has_failed()), [expected; 3]);
        }
    }
}

#[test]
fn told_beat_counts_from_when_it_was_sent() {
    let [mut told, mut heard] = [BeatWorld::new(), BeatWorld::new()];
    told.receive(beat(NAMES[0], 9, 1, 1).with_failure(), 9);
    told.close();
    heard.receive(beat(NAMES[0], 9, 2, 2), 9);
    told.services.opened.clear();
    let newest = heard.newest(Moment(5 * SECOND)).unwrap();
    assert_eq!(told.compare(&newest, Moment(7 * SECOND)), None);
    assert_eq!(told.services.opened, [FIRST], "it is judged at once");
    assert_eq!(told.row(0).newest_beat().at, 4 * SECOND);
    // The same beat may still come by itself.
    assert_eq!(told.receive(beat(NAMES[0], 9, 2, 2), 9), BeatFate::Duplicate);
}

#[test]
fn beats_of_unknown_order_do_not_count() {
    let [mut old, mut new] = [BeatWorld::new(), BeatWorld::new()];
    let of_boot = |boot, epoch, second| Message { boot, ..beat(NAMES[0], epoch, 1, second) };
    let now = Moment(9 * SECOND);
    old.receive(of_boot(0, 3, 1).with_failure(), 9);
    new.receive(of_boot(0, 4, 2), 9);
    let [first, second] = [&old, &new].map(|world| world.newest(now).unwrap());
    assert_eq!(old.compare(&second, now), None);
    assert_eq!(new.compare(&first, now), None);
    assert!(old.has_failed() && !new.has_failed());

    // A monitor that has heard of both boots knows which one is the later.
    let [mut old, mut new] = [BeatWorld::new(), BeatWorld::new()];
    for world in [&mut old, &mut new] {
        world.receive(of_boot(7, 3, 50).with_failure(), 9);
        world.close();
    }
    new.receive(of_boot(8, 4, 2), 9);
    let [first, second] = [&old, &new].map(|world| world.newest(now).unwrap());
    assert_eq!(new.compare(&first, now), None);
    assert!(!new.has_failed());
    assert_eq!(old.compare(&second, now), None);
    assert!(!old.has_failed());
}
