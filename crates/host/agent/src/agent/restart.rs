//! Restarts failing services. The logic that decides when takes the time as an argument.

pub(super) mod running;

use std::{collections::VecDeque, time::Duration};

use tokio::time::Instant;

use crate::checks::CommandCheck;

/// The time in which restarts are counted.
const HOUR: Duration = Duration::from_hours(1);

/// How often the time between two restarts doubles at most.
const DOUBLINGS: u32 = 6;

/// How a service is restarted.
#[derive(Clone, Debug)]
pub struct RestartConfig {
    /// What restarts it.
    pub command: CommandCheck,
    /// The unit that the command restarts, if it is known.
    pub unit: Option<String>,
    /// When.
    pub limits: RestartLimits,
}

/// The limits of restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestartLimits {
    /// How many checks in a row have to fail.
    pub failures: u32,
    /// How long a service gets to recover after the end of a restart. The time doubles with each
    /// consecutive restart that does not help.
    pub wait: Duration,
    /// How many restarts there are in an hour at most.
    pub per_hour: u32,
    /// How much of the host's memory has to be available, in percent; 0: it does not matter.
    pub min_available_memory: u8,
}

/// What to do after a check has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartStep {
    /// Nothing yet.
    Wait,
    /// Restart the service.
    Restart,
    /// Do not restart, for this reason. Each obstacle is returned only once.
    Refuse(RestartObstacle),
}

/// What keeps a service from being restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RestartObstacle {
    /// There were too many restarts. The next one is possible at this time.
    Exhausted(Instant),
    /// The host is short of memory, or it is not known whether it is.
    ShortOfMemory,
    /// Its unit was stopped cleanly.
    Stopped,
}

/// The restarts of a service.
#[derive(Clone, Debug, Default)]
pub struct RestartHistory {
    /// How many checks in a row have failed.
    failed: u32,
    /// How many restarts in a row have not helped.
    in_vain: u32,
    /// When the last restart ended, unless a check has passed since.
    ended: Option<Instant>,
    /// When it was restarted within the last hour.
    restarts: VecDeque<Instant>,
    /// The obstacle that was logged last, until there is another restart.
    logged: Option<RestartObstacle>,
    /// Whether its unit looked cleanly stopped at the last check.
    is_stopped: bool,
    /// Whether the last restart has failed, and the unit has looked stopped since. A start whose
    /// dependency fails leaves a unit so.
    is_left_stopped: bool,
}

impl RestartHistory {
    /// Notes that a check has passed.
    pub fn pass(&mut self) {
        self.failed = 0;
        self.in_vain = 0;
        self.ended = None;
        self.is_left_stopped = false;
    }

    /// Notes whether its unit looks cleanly stopped.
    pub fn set_stopped(&mut self, is_stopped: bool) {
        self.is_stopped = is_stopped;
        self.is_left_stopped &= is_stopped;
        if !is_stopped {
            self.logged.take_if(|logged| *logged == RestartObstacle::Stopped);
        }
    }

    /// Notes that the command of a restart has failed.
    pub fn note_failed_restart(&mut self) {
        self.is_left_stopped = true;
    }

    const fn was_stopped_on_purpose(&self) -> bool {
        self.is_stopped && !self.is_left_stopped
    }

    /// Returns whether the latest restart follows one that has not helped.
    pub const fn is_repeated(&self) -> bool {
        self.in_vain > 1
    }

    /// Notes that the command of a restart has begun. Waiting for a start by systemd does not
    /// count against `per_hour`, or deploys would use up the restarts.
    pub fn begin(&mut self, now: Instant) {
        self.restarts.push_back(now);
        self.is_left_stopped = false;
    }

    /// Notes that a restart has ended, with or without success.
    pub fn end(&mut self, now: Instant) {
        self.ended = Some(now);
    }

    /// Records a failed check at `now`, and returns what to do. `memory` is the host's available memory in percent.
    pub fn fail(&mut self, limits: RestartLimits, memory: Option<u8>, now: Instant) -> RestartStep {
        if self.was_stopped_on_purpose() {
            // Its next start gets as much time as after a check that has passed.
            self.pass();
            return self.refuse(RestartObstacle::Stopped);
        }
        self.failed = self.failed.saturating_add(1);
        if self.failed < limits.failures {
            return RestartStep::Wait;
        }
        let wait = limits.wait * (1 << self.in_vain.saturating_sub(1).min(DOUBLINGS));
        if self.ended.is_some_and(|ended| now < ended + wait) {
            return RestartStep::Wait;
        }
        if let Some(obstacle) = self.obstacle(limits, memory, now) {
            return self.refuse(obstacle);
        }
        self.logged = None;
        self.in_vain += 1;
        RestartStep::Restart
    }

    fn refuse(&mut self, obstacle: RestartObstacle) -> RestartStep {
        if self.logged.replace(obstacle) == Some(obstacle) {
            RestartStep::Wait
        } else {
            RestartStep::Refuse(obstacle)
        }
    }

    /// Returns what prevents a restart at `now`. `memory` is the host's available memory in percent.
    pub fn obstacle(
        &mut self,
        limits: RestartLimits,
        memory: Option<u8>,
        now: Instant,
    ) -> Option<RestartObstacle> {
        if self.was_stopped_on_purpose() {
            return Some(RestartObstacle::Stopped);
        }
        let exhausted = self.exhausted_until(limits, now);
        let needed = limits.min_available_memory;
        let is_short = needed > 0 && memory.is_none_or(|available| available < needed);
        exhausted
            .map(RestartObstacle::Exhausted)
            .or(is_short.then_some(RestartObstacle::ShortOfMemory))
    }

    /// Returns when it may be restarted again, if it was restarted too often within the last hour.
    fn exhausted_until(&mut self, limits: RestartLimits, now: Instant) -> Option<Instant> {
        while self.restarts.front().is_some_and(|&first| now >= first + HOUR) {
            self.restarts.pop_front();
        }
        // The limit may have been lowered.
        let over = self.restarts.len().checked_sub(limits.per_hour as usize)?;
        Some(*self.restarts.get(over)? + HOUR)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use proptest::prelude::*;

    use super::*;

    const LIMITS: RestartLimits = RestartLimits {
        failures: 3,
        wait: Duration::from_secs(30),
        per_hour: 3,
        min_available_memory: 10,
    };

    #[test]
    fn failing_restarts_slow_down_and_stop() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        let mut history = RestartHistory::default();
        let mut obstacles = Vec::new();
        let mut restarts = |history: &mut RestartHistory, seconds: Range<u64>| {
            let mut times = Vec::new();
            for second in seconds.step_by(5) {
                match history.fail(LIMITS, Some(10), at(second)) {
                    RestartStep::Wait => {}
                    RestartStep::Restart => {
                        times.push(second);
                        history.begin(at(second));
                        history.end(at(second));
                    }
                    RestartStep::Refuse(obstacle) => obstacles.push(obstacle),
                }
            }
            times
        };
        assert_eq!(restarts(&mut history, 0..15), [10]);
        assert!(!history.is_repeated());
        assert_eq!(restarts(&mut history, 15..1000), [40, 100]);
        assert!(history.is_repeated());
        assert_eq!(restarts(&mut history, 3600..3620), [3610]);

        history.pass();
        assert_eq!(history.fail(LIMITS, Some(10), at(9000)), RestartStep::Wait);
        history.pass();
        let again = restarts(&mut history, 9005..9040);
        assert_eq!(again, [9015], "as at first");
        assert_eq!(obstacles, [RestartObstacle::Exhausted(at(10) + HOUR)]);
    }

    #[test]
    fn wait_counts_from_the_end_of_a_restart() {
        let begin = Instant::now();
        let at = |seconds| begin + Duration::from_secs(seconds);
        for passes_meanwhile in [false, true] {
            let mut history = RestartHistory::default();
            let next = |history: &mut RestartHistory, from| {
                let restarts = |&second: &u64| {
                    history.fail(LIMITS, Some(10), at(second)) == RestartStep::Restart
                };
                (from..1000).find(restarts)
            };
            assert_eq!(next(&mut history, 0), Some(2));
            if passes_meanwhile {
                history.pass();
            }
            history.end(at(92));
            assert_eq!(next(&mut history, 92), Some(122));
        }
    }

    #[test]
    fn starts_that_were_only_waited_for_use_up_no_restart() {
        let mut history = RestartHistory::default();
        let mut now = Instant::now();
        for _ in 0..=LIMITS.per_hour {
            let steps = [(); 3].map(|()| history.fail(LIMITS, Some(10), now));
            assert_eq!(steps[2], RestartStep::Restart);
            history.end(now);
            history.pass();
            now += Duration::from_mins(1);
        }
    }

    #[test]
    fn start_after_a_stop_gets_all_its_failed_checks() {
        let now = Instant::now();
        let mut history = RestartHistory::default();
        let steps = [false, false, true, true, true, false, false, false].map(|is_stopped| {
            history.set_stopped(is_stopped);
            history.fail(LIMITS, Some(10), now)
        });
        let mut expected = [RestartStep::Wait; 8];
        expected[2] = RestartStep::Refuse(RestartObstacle::Stopped);
        expected[7] = RestartStep::Restart;
        assert_eq!(steps, expected);
    }

    #[test]
    fn host_short_of_memory_restarts_nothing() {
        let now = Instant::now();
        let mut history = RestartHistory::default();
        let mut fail = |limits, memory| history.fail(limits, memory, now);
        let refused = RestartStep::Refuse(RestartObstacle::ShortOfMemory);
        let steps = [Some(9), Some(9), Some(9), Some(0), None].map(|memory| fail(LIMITS, memory));
        let wait = RestartStep::Wait;
        assert_eq!(steps, [wait, wait, refused, wait, wait], "told once");
        assert_eq!(fail(LIMITS, Some(10)), RestartStep::Restart);

        let careless = RestartLimits { min_available_memory: 0, ..LIMITS };
        let obstacle = RestartHistory::default().obstacle(careless, None, now);
        assert_eq!(obstacle, None, "it does not matter");
    }

    proptest! {
        /// Whatever the checks find, there are never more restarts within an hour than allowed, and none without failures in a
        /// row.
        #[test]
        fn restarts_never_exceed_the_limit(outcomes in prop::collection::vec((any::<bool>(), 1_u64..600), 1..500)) {
            let mut history = RestartHistory::default();
            let mut now = Instant::now();
            let mut failed = 0;
            let mut restarts = Vec::new();
            for (passes, seconds) in outcomes {
                now += Duration::from_secs(seconds);
                if passes {
                    history.pass();
                    failed = 0;
                    continue;
                }
                failed += 1;
                if history.fail(LIMITS, Some(10), now) == RestartStep::Restart {
                    prop_assert!(failed >= LIMITS.failures);
                    history.begin(now);
                    restarts.push(now);
                    let recent = restarts.iter().filter(|&&at| now - at < HOUR).count();
                    prop_assert!(recent <= LIMITS.per_hour as usize);
                }
            }
        }
    }
}
