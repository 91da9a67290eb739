//! Random seeds, and the timelines in `timelines/`.

mod fixed_seeds;

use std::{collections::BTreeSet, env, fs, path::Path, sync::Mutex};

use crate::{
    play::play,
    scenario::{Fault, Scenario},
    search::{self, Trial},
};

fn variable<T: std::str::FromStr>(name: &str) -> Option<T> {
    let value = env::var(name).ok().filter(|value| !value.is_empty())?;
    Some(value.parse().unwrap_or_else(|_| panic!("invalid {name}: {value}")))
}

/// Returns the scenarios that the options of `cargo xtask simulate` ask for. The options only skip
/// seeds, so a seed always stands for the same scenario.
fn wanted_scenarios() -> impl Iterator<Item = Scenario> {
    let fault = |name| Fault::named(name).unwrap_or_else(|| panic!("unknown fault {name}"));
    let names: String = variable("HEARTPROBE_FAULTS").unwrap_or_default();
    let faults: Vec<_> = names.split_terminator(',').map(fault).collect();
    let sizes = variable("HEARTPROBE_MIN_MONITORS").unwrap_or(1)
        ..=variable("HEARTPROBE_MAX_MONITORS").unwrap_or(5);
    let is_wanted = move |scenario: &Scenario| {
        let has = |&fault: &Fault| scenario.events.iter().any(|event| event.fault == fault);
        sizes.contains(&scenario.settings.monitors) && faults.iter().all(has)
    };
    let mut seeds = variable("HEARTPROBE_FIRST_SEED").unwrap_or(0)..;
    (0..variable("HEARTPROBE_SEEDS").unwrap_or(1)).map(move |_| {
        let mut next = seeds.by_ref().take(1_000_000).map(Scenario::random);
        next.find(&is_wanted).expect("no seed has these faults and this many monitors")
    })
}

#[test]
fn promises_hold_in_random_worlds() {
    if let Some(file) = variable::<String>("HEARTPROBE_TIMELINE") {
        let text = fs::read_to_string(file).unwrap();
        let trial = Trial::of(text.parse().unwrap());
        println!("{trial}");
        let expected = expectations(&text);
        return assert_eq!(outcome(&trial, &expected), expected);
    }
    let failures = Mutex::new(Vec::new());
    search::for_each(wanted_scenarios(), |trial| {
        for violation in &trial.violations {
            println!("seed {}: {violation}", trial.scenario.seed);
        }
        if !trial.violations.is_empty() {
            failures.lock().unwrap().push(trial);
        }
    });
    let mut failures = failures.into_inner().unwrap();
    failures.sort_by_key(|trial| trial.scenario.seed);
    let count = failures.len();
    let shrunk = variable("HEARTPROBE_SHRINK").unwrap_or(1);
    for (number, trial) in failures.into_iter().enumerate() {
        if number < shrunk {
            println!("\n{}", trial.shrink());
        } else if shrunk == 0 {
            println!("\n{trial}");
        }
    }
    assert!(count == 0, "{count} seeds fail");
}

#[test]
fn seed_reproduces_exactly() {
    let timeline = "seed=5 monitors=3 observers=2 resolve_after=00:30 owners=true
        00:20 power-off rack=r1+web-20+db-9 for=01:00
        00:38 kill on=1,2 for=00:03";
    let scenario = timeline.parse().unwrap();
    let record = play(&scenario);
    assert!(record.messages.len() > 5, "{record:?}");
    assert_eq!(record, play(&scenario));
}

#[test]
fn timeline_is_read_as_it_was_written() {
    for scenario in (0..200).map(Scenario::random) {
        assert_eq!(scenario.to_string().parse::<Scenario>().unwrap(), scenario);
    }
}

/// Returns the lines of a timeline that say what must happen. Printed messages begin with a time.
fn expectations(timeline: &str) -> Vec<&str> {
    let lines = timeline.lines().filter_map(|line| line.strip_prefix("> "));
    lines.filter(|line| line.get(2..3) != Some(":")).collect()
}

/// Describes a trial in the form of the `expected` lines.
fn outcome(trial: &Trial, expected: &[&str]) -> Vec<String> {
    let broken = trial.violations.iter().map(|violation| format!("breaks {:?}", violation.promise));
    let counted = expected.iter().filter_map(|line| line.split_once(" times "));
    let counts = counted.map(|(_, text)| {
        let messages = trial.record.lines();
        format!("{} times {text}", messages.filter(|message| message.contains(text)).count())
    });
    broken.chain(counts).collect()
}

/// Plays the timelines of a folder whose positions are `wanted`, so that no test takes minutes.
fn play_timelines(folder: &str, wanted: impl Fn(usize) -> bool) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("timelines").join(folder);
    let mut failures = Vec::new();
    let files: BTreeSet<_> =
        fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    for (_, file) in files.into_iter().enumerate().filter(|(position, _)| wanted(*position)) {
        let text = fs::read_to_string(&file).unwrap();
        let trial = Trial::of(text.parse().unwrap());
        let expected = expectations(&text);
        assert!(!expected.is_empty(), "{} expects nothing", file.display());
        let actual = outcome(&trial, &expected);
        if actual != expected {
            failures.push(format!(
                "{}\n{trial}expected {expected:?}\nbut got  {actual:?}",
                file.display()
            ));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn timelines_of_one_monitor_1() {
    play_timelines("alone", |position| position % 3 == 0);
}

#[test]
fn timelines_of_one_monitor_2() {
    play_timelines("alone", |position| position % 3 == 1);
}

#[test]
fn timelines_of_one_monitor_3() {
    play_timelines("alone", |position| position % 3 == 2);
}

#[test]
fn timelines_of_clusters_1() {
    play_timelines("cluster", |position| position % 5 == 0);
}

#[test]
fn timelines_of_clusters_2() {
    play_timelines("cluster", |position| position % 5 == 1);
}

#[test]
fn timelines_of_clusters_3() {
    play_timelines("cluster", |position| position % 5 == 2);
}

#[test]
fn timelines_of_clusters_4() {
    play_timelines("cluster", |position| position % 5 == 3);
}

#[test]
fn timelines_of_clusters_5() {
    play_timelines("cluster", |position| position % 5 == 4);
}

/// The seed decides whether the kill comes before or after each write that follows the page.
#[test]
fn kill_just_after_a_page_neither_loses_nor_doubles_the_incident() {
    let scenario = |seed| {
        let monitors = if seed == 0 { 3 } else { 1 };
        let timeline = format!(
            "seed={seed} monitors={monitors} resolve_after=00:30
            00:35 power-off rack=r2 for=01:00
            00:45 kill-after-page for=00:15"
        );
        timeline.parse().unwrap()
    };
    search::for_each((0..6).map(scenario), |trial| {
        let messages = trial.record.messages.iter();
        let notices: Vec<_> = messages.filter(|message| message.body.incident.is_some()).collect();
        let page = notices[0];
        let last = notices[notices.len() - 1];
        assert!(page.is_page() && (45..59).contains(&page.received), "no kill\n{trial}");
        assert!(notices.iter().all(|message| message.body.target == page.body.target), "{trial}");
        assert!(last.is_recovery() && trial.violations.is_empty(), "{trial}");
    });
}
