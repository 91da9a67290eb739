//! After a pause of the monitor, a `dead` host may long be back. So the tracker waits for new pings.

use std::time::Duration;

use heartprobe_fleet::Class;
use heartprobe_time::BootTime;

/// A shorter gap between two turns can be a slow step.
const MIN_PAUSE: Duration = Duration::from_secs(10);

/// A group with a long interval must not hold up the pages of the others.
const MAX_WAIT: Duration = Duration::from_secs(20);

/// The time from a reply's timeout to its verdict.
const MARGIN: Duration = Duration::from_secs(1);

pub struct PauseWait {
    last_turn: BootTime,
    resumed: Option<BootTime>,
}

impl PauseWait {
    pub const fn new(now: BootTime) -> Self {
        Self { last_turn: now, resumed: None }
    }

    /// Notes a turn of the tracker's loop, and returns whether its step must wait. A further pause
    /// does not extend the wait, or a starved monitor would never page.
    pub fn waits(&mut self, classes: &[Class], now: BootTime) -> bool {
        if now.since(std::mem::replace(&mut self.last_turn, now)) > MIN_PAUSE {
            self.resumed.get_or_insert(now);
        }
        self.resumed.take_if(|resumed| {
            let longest = classes.iter().map(Class::time_to_recover).max().unwrap_or_default();
            now.since(*resumed) >= (longest + MARGIN).min(MAX_WAIT)
        });
        self.resumed.is_some()
    }
}

#[test]
fn repeated_pauses_do_not_extend_the_wait() {
    let mut pause = PauseWait::new(BootTime(0));
    let classes = [Class::default()];
    let mut seconds = vec![5, 60, 66, 67, 100, 130];
    seconds.retain(|second| pause.waits(&classes, BootTime(second * 1_000_000_000)));
    assert_eq!(seconds, [60, 66, 100]);
}

#[test]
fn repeated_pauses_by_slow_steps_delay_each_step_by_a_bounded_time() {
    let classes = [Class { interval: Duration::from_mins(1), ..Class::default() }];
    let mut pause = PauseWait::new(BootTime(0));
    let mut steps = vec![11, 30, 31, 42, 61, 62, 73, 93];
    steps.retain(|second| !pause.waits(&classes, BootTime(second * 1_000_000_000)));
    assert_eq!(steps, [31, 62, 93]);
}
