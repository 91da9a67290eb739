//! Asks the monitor repeatedly for the state of every target, and notes each change.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use heartprobe_rig::monitor;
use heartprobe_tests::{daemon::State, net::Namespace};
use heartprobe_verdicts::audit::Span;
use serde_json::Value;

use crate::{judge::Sighting, targets::Targets, truth::Truth};

/// Between two questions.
const LOOK: Duration = Duration::from_millis(200);

/// The monitor gives the same answer for so long.
const SHARED: Duration = Duration::from_millis(250);

/// What was seen so far.
pub struct Watcher<'a> {
    monitor: &'a Namespace,
    truth: &'a Truth,
    targets: Targets,
    /// The numbers of the targets that a file lists, and the fleet in which they are in this order.
    found: (u64, Vec<usize>),
}

impl<'a> Watcher<'a> {
    /// Returns one that has seen nothing.
    pub fn new(monitor: &'a Namespace, truth: &'a Truth, targets: Targets) -> Self {
        Self { monitor, truth, targets, found: (u64::MAX, Vec::new()) }
    }

    /// Looks until it is to stop, and returns what each target was seen as.
    pub fn run(mut self, stop: &AtomicBool) -> Vec<Vec<Sighting>> {
        let mut seen = vec![Vec::new(); self.targets.count()];
        while !stop.load(Relaxed) {
            let from = self.truth.now().saturating_sub(SHARED);
            // A monitor that does not run says nothing.
            if let Some(states) = self.look() {
                let until = self.truth.now();
                for (sightings, state) in seen.iter_mut().zip(states) {
                    note(sightings, state, Span { from, until });
                }
            }
            thread::sleep(LOOK);
        }
        seen
    }

    /// Returns the state of every target; `None` if there is no answer.
    fn look(&mut self) -> Option<Vec<Option<State>>> {
        let answer = self.get("/api/v1/states")?;
        let fleet = answer["fleet"].as_u64()?;
        if self.found.0 != fleet {
            let page = self.get(&format!("/api/v1/targets?group={}&limit=1000", Targets::FOUND))?;
            if page["fleet"].as_u64()? != fleet {
                return None;
            }
            let names = page["targets"].as_array()?.iter();
            let numbers = names.filter_map(|target| Targets::found(target["target"].as_str()?));
            self.found = (fleet, numbers.collect());
        }
        let mut states = vec![None; self.targets.count()];
        for group in answer["groups"].as_array()? {
            let name = group["group"].as_str()?;
            let letters = group["states"].as_str()?.bytes();
            for (place, letter) in letters.enumerate() {
                let target = match self.targets.first_of(name) {
                    Some(first) => first + place,
                    None => *self.found.1.get(place)?,
                };
                states[target] = State::of(u64::from(letter.wrapping_sub(b'0')));
            }
        }
        Some(states)
    }

    fn get(&self, path: &str) -> Option<Value> {
        let page = monitor::get(self.monitor.shared(), path).ok()?;
        serde_json::from_str(&std::io::read_to_string(page).ok()?).ok()
    }
}

fn note(sightings: &mut Vec<Sighting>, state: Option<State>, at: Span) {
    match sightings.last_mut() {
        Some(last) if last.state == state => last.last = at,
        _ => sightings.push(Sighting { state, first: at, last: at }),
    }
}
