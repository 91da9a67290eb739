//! Finds a shorter scenario that fails as well: fewer events, fewer hosts, less time.

use super::{FalseOpinion, run, scenario::Scenario};

/// So many scenarios are tried at the most.
const TRIES: usize = 3_000;

/// Returns the shortest scenario found that still fails, and how.
pub fn shrink(scenario: Scenario, failure: FalseOpinion) -> (Scenario, FalseOpinion) {
    let mut shortest = Shortest { scenario, failure, tries: 0 };
    loop {
        let before = shortest.scenario.clone();
        let end = shortest.failure.at;
        shortest.attempt(|scenario| scenario.end = end);
        shortest.drop_some(|scenario| &mut scenario.hosts);
        shortest.drop_some(|scenario| &mut scenario.events);
        for at in 0..shortest.scenario.events.len() {
            shortest.attempt(|scenario| {
                let event = &mut scenario.events[at];
                // An event without a length never happens.
                event.until = event.from + (event.until - event.from).div_ceil(2);
            });
        }
        if shortest.scenario == before || shortest.tries >= TRIES {
            return (shortest.scenario, shortest.failure);
        }
    }
}

struct Shortest {
    scenario: Scenario,
    failure: FalseOpinion,
    tries: usize,
}

impl Shortest {
    /// Keeps a change if the scenario still fails.
    fn attempt(&mut self, change: impl FnOnce(&mut Scenario)) -> bool {
        let mut scenario = self.scenario.clone();
        change(&mut scenario);
        scenario.forget_events_of_nobody();
        if scenario == self.scenario || self.tries >= TRIES {
            return false;
        }
        self.tries += 1;
        let Err(failure) = run(&scenario) else {
            return false;
        };
        self.scenario = scenario;
        self.failure = failure;
        true
    }

    /// Leaves out as many of these as it can: halves at first, then ever smaller parts (Zeller and Hildebrandt, ddmin).
    fn drop_some<T>(&mut self, of: impl Fn(&mut Scenario) -> &mut Vec<T>) {
        let mut size = of(&mut self.scenario).len().div_ceil(2);
        while size > 0 {
            let mut from = 0;
            while from < of(&mut self.scenario).len() {
                let dropped = self.attempt(|scenario| {
                    let all = of(scenario);
                    all.drain(from..(from + size).min(all.len()));
                });
                if !dropped {
                    from += size;
                }
            }
            size /= 2;
        }
    }
}
