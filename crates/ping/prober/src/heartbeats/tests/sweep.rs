//! Healthy services have no timers, and their verdicts keep their times.

use heartprobe_verdicts::verdict::Outcome;

use super::{
    reloads::{ReloadStage, ReloadWorld},
    *,
};

const TENTH: u64 = SECOND / 10;

/// A host that answers, with a service whose beats the kernel receives. Times are in tenths of a
/// second.
struct SweptWorld {
    world: ReloadWorld,
    tenths: u64,
}

impl SweptWorld {
    fn new() -> Self {
        Self::with("interval: 5s")
    }

    fn with(setting: &str) -> Self {
        let stage = ReloadStage {
            config: format!("groups: [{{name: a, {setting}, services: [web], targets: [x]}}]"),
            names: [1, 2, 3],
            beats: true,
        };
        let mut swept = Self { world: ReloadWorld::new(), tenths: 0 };
        swept.world.reload(&stage, swept.now());
        swept.ping(Outcome::Good);
        swept.beat();
        swept
    }

    fn now(&self) -> Moment {
        Moment(SECOND + self.tenths * TENTH)
    }

    fn ping(&mut self, outcome: Outcome) {
        let now = self.now();
        self.world.prober.judge(TargetIndex(0), ClassIndex(0), outcome, now);
    }

    fn beat(&mut self) {
        self.world.seq += 1;
        let who = ["x", "web"].map(identity);
        self.world.receive(who, [192, 0, 2, 1].into(), self.now());
        self.world.prober.judge_opened(self.now());
    }

    /// Lets time pass, and returns the state of the service.
    fn wait(&mut self, tenths: u64) -> State {
        for _ in 0..tenths {
            self.tenths += 1;
            self.world.prober.judge_sessions(self.now());
        }
        self.sessions().state(FIRST)
    }

    fn sessions(&self) -> &Sessions {
        &self.world.prober.context.observed.sessions
    }

    fn has_timer(&self) -> bool {
        self.world.prober.heartbeats.next_check().is_some()
    }
}

#[test]
fn service_without_a_timer_dies_on_time_in_any_phase_of_the_sweep() {
    for phase in 0..10 {
        let mut swept = SweptWorld::new();
        for _ in 0..3 {
            assert_eq!((swept.wait(50 + phase), swept.has_timer()), (State::Up, false));
            swept.beat();
        }
        assert_eq!(
            [99, 1, 49, 1].map(|tenths| swept.wait(tenths)),
            [State::Up, State::Critical, State::Critical, State::Dead]
        );
    }
}

#[test]
fn lost_beat_is_counted_two_seconds_after_the_next_one() {
    let mut swept = SweptWorld::new();
    swept.wait(53);
    swept.world.seq += 1;
    swept.beat();
    for (tenths, lost, has_timer) in [(19, 0, true), (1, 1, false)] {
        swept.wait(tenths);
        assert_eq!((swept.sessions().lost(FIRST), swept.has_timer()), (lost, has_timer));
    }
}

#[test]
fn beat_revives_a_host_that_ignores_pings() {
    let mut swept = SweptWorld::new();
    swept.wait(10);
    let now = swept.now();
    swept.world.prober.heartbeats.note_first_miss(TargetIndex(0), now);
    for _ in 0..3 {
        swept.ping(Outcome::Missed);
    }
    swept.wait(40);
    assert_eq!(swept.world.opinions().last(), Some(&State::Dead));
    swept.beat();
    swept.wait(10);
    assert_eq!(swept.world.opinions(), [State::Critical]);
}

#[test]
fn mass_failure_slows_the_polls_but_neither_recovery_nor_death() {
    let mut swept = SweptWorld::new();
    swept.world.prober.heartbeats.sweep.silent = 250_000;
    assert_eq!(swept.world.prober.heartbeats.recheck(), 5 * SECOND);
    assert_eq!(swept.wait(101), State::Critical);
    swept.beat();
    assert_eq!(
        [10, 139, 1].map(|tenths| swept.wait(tenths)),
        [State::Up, State::Critical, State::Dead]
    );
}

#[test]
fn swept_beat_does_not_overwrite_newer_health_when_it_is_judged() {
    let mut swept = SweptWorld::with("pings: off");
    swept.wait(50);
    swept.beat();
    swept.wait(10);
    // Another service has reported a reboot.
    let observed = swept.world.prober.context.observed.clone();
    let host = &observed.table.rows()[0];
    host.set_health(0, 8);
    assert_eq!((swept.wait(100), host.boot()), (State::Critical, 8));
}
