//! Plays many scenarios, and shrinks those that fail.

use std::{
    env, fmt, fs,
    hash::{DefaultHasher, Hasher as _},
    num::NonZero,
    path::Path,
    sync::Mutex,
    thread,
};

use crate::{
    check::{self, Comparison, Continuity, Violation, silences},
    fleet::{HOSTS, has, members},
    play::{Record, play},
    scenario::{Event, Scenario, Seconds},
};

/// A scenario that was played and checked.
pub struct Trial {
    pub scenario: Scenario,
    pub record: Record,
    /// The earliest first.
    pub violations: Vec<Violation>,
}

impl Trial {
    pub fn of(scenario: Scenario) -> Self {
        let record = play(&scenario);
        if let Some(folder) = env::var_os("HEARTPROBE_RECORD") {
            write_record(Path::new(&folder), &scenario, &record);
        }
        let mut violations = check::all(&scenario, &record);
        if let Some(comparison) = Comparison::of(&scenario, &record) {
            violations.extend(comparison.check(&record, &play(&comparison.alone)));
        }
        if let Some(plain) = silences::without_silences(&scenario, &record) {
            violations.extend(silences::compare_drains(&record, &play(&plain)));
        }
        if let Some(continuity) = Continuity::of(&scenario, &record) {
            violations.extend(continuity.check(&record, &play(&continuity.steady)));
        }
        violations.sort();
        Self { violations, scenario, record }
    }

    /// Simplifies the scenario for as long as it breaks the promise of its first violation.
    pub fn shrink(mut self) -> Self {
        let promise = self.violations[0].promise;
        // A success changes the list of candidates, so the search goes round until none is left.
        let mut next = 0;
        let mut failures = 0;
        loop {
            let first = self.violations.iter().find(|violation| violation.promise == promise);
            let mut candidates = simpler(&self.scenario, first.map_or(0, |violation| violation.at));
            if failures >= candidates.len() {
                return self;
            }
            next %= candidates.len();
            let trial = Self::of(candidates.swap_remove(next));
            if trial.violations.iter().any(|found| found.promise == promise) {
                self = trial;
                failures = 0;
            } else {
                next += 1;
                failures += 1;
            }
        }
    }
}

impl fmt::Display for Trial {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.scenario)?;
        for message in self.record.lines() {
            writeln!(f, "> {message}")?;
        }
        self.violations.iter().try_for_each(|violation| writeln!(f, "> {violation}"))
    }
}

/// Writes all messages of a scenario to a file, so that `diff -r` can compare two builds.
fn write_record(folder: &Path, scenario: &Scenario, record: &Record) {
    let mut hasher = DefaultHasher::new();
    hasher.write(scenario.to_string().as_bytes());
    let file = folder.join(format!("{}-{:016x}", scenario.seed, hasher.finish()));
    fs::create_dir_all(folder).unwrap();
    fs::write(file, format!("{scenario}\n{record:#?}\n")).unwrap();
}

/// Returns the scenarios that are one step simpler. What follows the `failure` goes first.
fn simpler(scenario: &Scenario, failure: Seconds) -> Vec<Scenario> {
    let mut all = Vec::new();
    let mut add = |change: &dyn Fn(&mut Scenario)| {
        let mut changed = scenario.clone();
        change(&mut changed);
        all.extend((changed != *scenario).then_some(changed));
    };
    add(&|new| {
        new.events.retain(|event| event.start <= failure);
        for event in &mut new.events {
            let rest = failure - event.start;
            event.times = event.times.min(rest / (event.length + event.gap) + 1);
            event.length = event.length.min(rest + 30);
        }
    });
    add(&|new| {
        new.settings.monitors = 1;
        new.settings.observers = None;
        new.events.retain(|event| has(event.monitors, 0));
        for event in &mut new.events {
            event.monitors = Event::EVERYWHERE;
        }
    });
    for index in (0..scenario.events.len()).rev() {
        add(&|new| drop(new.events.remove(index)));
    }
    add(&|new| new.settings.observers = None);
    add(&|new| new.settings.incident_after = None);
    add(&|new| new.settings.owners = false);
    add(&|new| new.settings.lists_late = 0);
    add(&|new| new.settings.min_up = None);
    add(&|new| new.settings.service_rules = false);
    add(&|new| new.settings.on_failure = false);
    add(&|new| (new.settings.report, new.settings.on_failure) = (None, false));
    for (index, event) in scenario.events.iter().enumerate() {
        let mut replace = |by: Event| add(&|new| new.events[index] = by.clone());
        replace(Event { times: event.times.div_ceil(2), ..event.clone() });
        if event.length > 60 {
            replace(Event { length: event.length / 2, ..event.clone() });
        }
        if let Some(host) = members(event.hosts).nth(1)
            && let narrow = event.on_hosts(&HOSTS[host].name)
            && narrow.hosts != event.hosts
        {
            replace(narrow);
        }
    }
    all
}

/// Plays the scenarios on all CPUs, and passes each trial to `judge`.
pub fn for_each(scenarios: impl Iterator<Item = Scenario> + Send, judge: impl Fn(Trial) + Sync) {
    let scenarios = Mutex::new(scenarios);
    let next = || scenarios.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| std::iter::from_fn(next).map(Trial::of).for_each(&judge));
        }
    });
}
