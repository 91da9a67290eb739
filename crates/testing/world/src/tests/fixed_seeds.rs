//! The seeds and the long timelines of `--only seeds`. Several tests use several cores.

use super::play_timelines;
use crate::{check::Promise, scenario::Scenario, search::Trial};

const SEEDS: u64 = 189;
const PARTS: usize = 7;

/// The promises that seeds break by a known fault, each with the timeline that shows the fault.
const KNOWN_FAULTS: &[(u64, Promise, &str)] = &[];

fn play_seeds(first: u64) {
    let mut failures = Vec::new();
    for seed in (first..SEEDS).step_by(PARTS) {
        let trial = Trial::of(Scenario::random(seed));
        let known: Vec<_> = KNOWN_FAULTS.iter().filter(|fault| fault.0 == seed).collect();
        let broken = trial.violations.iter().map(|violation| violation.promise);
        if !broken.eq(known.iter().map(|fault| fault.1)) {
            failures.push(format!("{trial}but its known faults are {known:?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_1() {
    play_seeds(0);
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_2() {
    play_seeds(1);
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_3() {
    play_seeds(2);
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_4() {
    play_seeds(3);
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_5() {
    play_seeds(4);
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_6() {
    play_seeds(5);
}

#[test]
#[ignore = "runs with --only seeds"]
fn part_7() {
    play_seeds(6);
}

#[test]
#[ignore = "runs with --only seeds"]
fn long_timelines() {
    play_timelines("long", |_| true);
}
