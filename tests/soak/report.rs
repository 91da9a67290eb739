//! What the soak has found.

use std::{
    collections::HashMap,
    fmt,
    ops::Range,
    time::{Duration, SystemTime},
};

use heartprobe_rig::quantiles::quantile;
use heartprobe_tests::daemon::{Daemon, State};
use heartprobe_verdicts::audit::{Mistake, Span};

use crate::{
    judge::{Detection, Judge, Rules, Sighting},
    targets::Targets,
    truth::{EVERYBODY, Truth},
};

/// How many mistakes are told one by one.
const SHOWN: usize = 20;

/// Mistakes and times.
#[derive(Default)]
pub struct Report {
    mistakes: Vec<(Mistake, String)>,
    /// How many verdicts nobody can judge, because the hosts themselves answered late.
    late: usize,
    verdicts: usize,
    detections: Vec<Detection>,
    /// For how long the monitor was disturbed, and how long the soak took.
    disturbed: [Duration; 2],
}

/// Changes that the monitor has recorded, by target: the new state, and when.
pub type RecordedEvents = HashMap<usize, Vec<(State, Duration)>>;

impl Report {
    /// Judges all that was seen and recorded. `injected` has each fault with its time.
    pub fn new(
        truth: &Truth,
        rules: Rules,
        seen: &[Vec<Sighting>],
        recorded: &RecordedEvents,
        injected: &[(Duration, &str)],
    ) -> Self {
        let disturbances = truth.disturbances();
        let late = truth.late();
        let mut report = Self { disturbed: [total(&disturbances), truth.now()], ..Self::default() };
        for (target, (sightings, silences)) in seen.iter().zip(truth.silences()).enumerate() {
            let own = disturbances.iter().filter(|(who, _)| who.contains(&target));
            let (of_all, own): (Vec<_>, Vec<_>) = own.partition(|(who, _)| *who == EVERYBODY);
            let [of_all, own] =
                [of_all, own].map(|those| those.iter().map(|(_, span)| *span).collect());
            let judge = Judge::new(rules, of_all, own, sightings);
            let moments = sightings
                .iter()
                .flat_map(|seen| [(seen.state, seen.first), (seen.state, seen.last)]);
            let recorded = recorded.get(&target).into_iter().flatten();
            let moments = moments.chain(recorded.map(|&(state, at)| {
                let span = Span { from: at, until: at };
                (Some(state), span)
            }));
            for (state, at) in moments {
                let Some(state) = state else { continue };
                report.verdicts += 1;
                let Some(mistake) = judge.mistake(state, at, &silences) else {
                    continue;
                };
                let before = Span { from: at.from.saturating_sub(rules.detects()), ..at };
                if late.iter().any(|late| late.meets(before)) {
                    report.late += 1;
                    continue;
                }
                let fault = injected.iter().rfind(|(time, _)| *time <= at.until);
                let silence = silences.iter().rfind(|silence| silence.from <= at.until);
                let told = format!(
                    "{mistake:?}: target {target} is {state:?} {at}; last silent {}; last fault: {}",
                    silence.map_or("never".into(), ToString::to_string),
                    fault.map_or("none".into(), |(time, name)| format!(
                        "{name}, {:.1} s",
                        time.as_secs_f64()
                    )),
                );
                report.mistakes.push((mistake, told));
            }
            let found = silences.iter().filter_map(|&silence| judge.detection(silence, sightings));
            report.detections.extend(found);
        }
        report
    }

    /// Returns whether every verdict was true.
    pub fn is_good(&self) -> bool {
        self.mistakes.is_empty()
    }

    fn count(&self, wanted: Mistake) -> usize {
        let is_wanted = |mistake: &&(Mistake, String)| mistake.0 == wanted;
        self.mistakes.iter().filter(is_wanted).count()
    }
}

/// Returns the time covered by those that affected everybody.
fn total(disturbances: &[(Range<usize>, Span)]) -> Duration {
    let of_all = disturbances.iter().filter(|(who, _)| *who == EVERYBODY);
    let mut spans: Vec<_> = of_all.map(|(_, span)| *span).collect();
    spans.sort_by_key(|span| span.from);
    let mut total = Duration::ZERO;
    let mut end = Duration::ZERO;
    for span in spans {
        total += span.until.saturating_sub(span.from.max(end));
        end = end.max(span.until);
    }
    total
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (_, mistake) in self.mistakes.iter().take(SHOWN) {
            writeln!(f, "{mistake}")?;
        }
        writeln!(
            f,
            "{} verdicts: {} false dead, {} missed dead, {} others that nothing explains",
            self.verdicts,
            self.count(Mistake::FalseDead),
            self.count(Mistake::MissedDead),
            self.count(Mistake::Unexplained),
        )?;
        if self.late > 0 {
            writeln!(f, "{} more not judged: this machine was too slow for the hosts", self.late)?;
        }
        let [disturbed, all] = self.disturbed.map(|time| time.as_secs());
        writeln!(f, "the monitor was disturbed for {disturbed} of {all} s")?;
        for (disturbed, name) in [(false, "undisturbed"), (true, "during a fault")] {
            let all = self.detections.iter();
            let mut delays: Vec<_> =
                all.filter(|found| found.disturbed == disturbed).map(|found| found.delay).collect();
            delays.sort();
            let at = |share| quantile(&delays, share).map_or(f64::NAN, |delay| delay.as_secs_f64());
            writeln!(
                f,
                "{} deaths found {name}: p50 {:.1} s, p99 {:.1} s, max {:.1} s",
                delays.len(),
                at(0.5),
                at(0.99),
                at(1.0)
            )?;
        }
        Ok(())
    }
}

/// Adds all changes of targets to critical and dead that the monitor has recorded since this time; a few may be there twice.
pub fn add_events(
    events: &mut RecordedEvents,
    monitor: &Daemon<'_>,
    truth: &Truth,
    targets: Targets,
    since_time: Duration,
) {
    let age = truth.now().saturating_sub(since_time).as_secs() + 1;
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let began = now.saturating_sub(truth.now());
    let mut after = String::new();
    loop {
        let path = format!("events?state=critical,dead&since={age}s&limit=1000{after}");
        let page = monitor.json(&path);
        for event in page["events"].as_array().expect("a list of events") {
            let text = |field: &str| event[field].as_str().unwrap_or_default();
            let state = match text("to") {
                "dead" => State::Dead,
                _ => State::Critical,
            };
            let target = targets.number(text("group"), text("target"));
            if let (Some(target), true) = (target, event["service"].is_null()) {
                let at = since(time_of_day(text("time")).expect("a time"), began);
                events.entry(target).or_default().push((state, at));
            }
        }
        match page["next"].as_str() {
            Some(next) => after = format!("&after={next}"),
            None => return,
        }
    }
}

const DAY: u128 = 24 * 3600 * 1000;

/// Returns the time from `began` (since the Unix epoch) to the next moment with this time of day.
fn since(time_of_day: Duration, began: Duration) -> Duration {
    let before = began.as_millis() % DAY;
    Duration::from_millis(((time_of_day.as_millis() + DAY - before) % DAY) as u64)
}

/// Returns the time of day in a time as in RFC 3339, of UTC.
fn time_of_day(time: &str) -> Option<Duration> {
    let (_, time) = time.trim_end_matches('Z').split_once('T')?;
    let seconds =
        time.split(':').try_fold(0.0, |sum, part| Some(sum * 60.0 + part.parse::<f64>().ok()?))?;
    Some(Duration::from_secs_f64(seconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_disturbances_count_once() {
        let span = |from, until| {
            let [from, until] = [from, until].map(Duration::from_secs);
            (EVERYBODY, Span { from, until })
        };
        let spans = [span(5, 7), span(1, 3), span(2, 4), span(2, 3)];
        assert_eq!(total(&spans), Duration::from_secs(5));
    }

    #[test]
    fn times_of_events_are_counted_from_the_start() {
        let at = time_of_day("2026-12-22T00:00:01.500Z").unwrap();
        // Two seconds before midnight.
        let began = Duration::from_secs(86_400 * 7 - 2);
        assert_eq!(since(at, began), Duration::from_millis(3_500));
    }
}
