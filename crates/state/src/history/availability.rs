//! How available targets were, from the events and the [roster](super::roster). Times are in ms since the Unix epoch.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    ops::Range,
    path::Path,
};

use heartprobe_core::{
    availability::{Availability, StateChange, StateTimeline},
    fleet::{Target, TargetId},
    time_set::{TimeSet, overlap},
    verdict::State,
};
use probe_common::index::TargetIndex;

use super::{
    NOTE_INTERVAL,
    files::files,
    record::{PastEvent, Record},
    roster::{self, Book, Present, Span},
    visit,
};
use crate::snapshot::Snapshot;

/// How long before an incident the outage of one of its hosts counts for it, ms: the host was critical then.
const LEAD: u64 = 60_000;

/// A target in a period in which it had the same labels.
#[derive(Debug)]
pub struct TargetPeriod<'a> {
    /// The same for all periods of a target; they count from 0.
    pub number: usize,
    /// Its group and name.
    pub id: TargetId,
    /// Its labels then.
    pub labels: &'a BTreeMap<String, String>,
    /// The target, if the period lasts until now.
    pub current: Option<(TargetIndex, &'a Target)>,
    /// What became of the period. [`FleetHistory::cause`] explains its cause.
    pub availability: Availability,
}

#[derive(Debug, Default)]
struct Course {
    timeline: StateTimeline,
    maintenance: Vec<Range<u64>>,
    /// The end of its last span of membership.
    member_until: u64,
}

/// The course of each target that the monitor has had in a window of time.
#[derive(Debug, Default)]
pub struct FleetHistory {
    window: Range<u64>,
    /// In order; the first one is the time before the history.
    gaps: Vec<Range<u64>>,
    observed: TimeSet,
    courses: Vec<Course>,
    /// By group and name.
    numbers: HashMap<Box<str>, HashMap<Box<str>, usize>>,
    causes: Vec<Box<str>>,
    cause_numbers: HashMap<Box<str>, u32>,
    members: Vec<Span>,
    /// Before this time only events tell which targets there were.
    roster_begun: u64,
}

/// Returns the dead parent that the cause of an `unknown` verdict names. Events have their causes only as text.
fn dead_parent(cause: &str) -> Option<&str> {
    cause
        .strip_prefix("behind ")?
        .split(", which is dead")
        .next()
}

/// Returns whether the cause of an `unknown` verdict is an outage: a dead parent, or a mass failure.
fn is_cut_off(cause: &str) -> bool {
    dead_parent(cause).is_some()
        || cause.contains(" do not answer: suspect ")
        || cause.starts_with("silent together")
}

impl FleetHistory {
    /// Reads the history in `folder` at `now`. This run of the monitor began at `began`: until its history is recorded, the one of
    /// the last run ends with that.
    ///
    /// # Errors
    /// If the disk fails, or there is no history.
    pub fn read(
        folder: &Path,
        snapshot: &Snapshot<'_>,
        window: Range<u64>,
        began: u64,
        now: u64,
    ) -> io::Result<Self> {
        let mut history = Self {
            window,
            ..Self::default()
        };
        history.read_events(folder, began, now)?;
        let complete = history.read_roster(&roster::folder(folder), snapshot, now)?;
        let gaps: TimeSet = history
            .gaps
            .iter()
            .cloned()
            .chain(std::iter::once(0..complete))
            .collect();
        history.observed = gaps.gaps_within(history.window.clone()).collect();
        Ok(history)
    }

    fn read_events(&mut self, folder: &Path, began: u64, now: u64) -> io::Result<()> {
        let files = files(folder)?;
        let Some(last) = files.last() else {
            return Err(io::Error::new(io::ErrorKind::NotFound, "there is none"));
        };
        // The one that was written when the window began tells which targets were well then.
        let first = files
            .partition_point(|file| file.begun <= self.window.start)
            .saturating_sub(1);
        self.gaps.push(0..files[first].begun);
        let (mut is_recorded, mut is_first, mut follows_gap) = (false, true, true);
        for file in &files[first..] {
            visit(file, |record| match record {
                Record::Start { at, known_until } => {
                    is_recorded |= at >= began;
                    follows_gap = is_first || known_until < at;
                    if std::mem::take(&mut is_first) {
                        self.gaps[0].end = at;
                    } else if follows_gap {
                        self.gaps.push(known_until..at);
                    }
                }
                Record::Event(event) if event.service.is_none() && !event.is_maintenance() => {
                    self.add(event, follows_gap);
                }
                Record::Event(_) => {}
            })?;
        }
        let known_until = last.known_until()?;
        if !is_recorded || known_until + 3 * (NOTE_INTERVAL.as_millis() as u64) < now {
            self.gaps.push(known_until..now.max(known_until + 1));
        }
        Ok(())
    }

    fn add(&mut self, event: PastEvent, follows_gap: bool) {
        let is_cut_off = event.to == Some(State::Unknown) && is_cut_off(&event.cause);
        let to = if is_cut_off {
            Some(State::Dead)
        } else {
            event.to
        };
        let mut cause = 0;
        if matches!(to, Some(State::Dead | State::Zombie)) {
            cause = *self
                .cause_numbers
                .entry(event.cause)
                .or_insert_with_key(|cause| {
                    self.causes.push(cause.clone());
                    self.causes.len() as u32 - 1
                });
        }
        // A new file repeats the states as if they had followed `pending`.
        let from = if event.id == 0 && !follows_gap {
            event.from.map(|_| State::Up)
        } else {
            event.from
        };
        let number = self.number(&event.group, &event.target);
        self.courses[number].timeline.change(
            StateChange {
                at: event.time,
                from,
                to,
                cause,
            },
            &self.gaps,
        );
    }

    fn number(&mut self, group: &str, target: &str) -> usize {
        if let Some(&number) = self.numbers.get(group).and_then(|group| group.get(target)) {
            return number;
        }
        self.numbers
            .entry(group.into())
            .or_default()
            .insert(target.into(), self.courses.len());
        self.courses.push(Course::default());
        self.courses.len() - 1
    }

    /// Returns from when on the roster is complete.
    fn read_roster(&mut self, folder: &Path, snapshot: &Snapshot<'_>, now: u64) -> io::Result<u64> {
        let mut books = Vec::new();
        // The books first: a span that ends meanwhile is then read twice, and not missed.
        for present in Present::of(&snapshot.fleet, &snapshot.maintenance) {
            books.push(present.update(present.read(folder)?, now));
        }
        self.roster_begun = books[0].0.begun;
        let (ended, complete) = roster::read_journal(folder, self.window.start)?;
        let latest = books
            .into_iter()
            .flat_map(|(open, ended, _)| ended.into_iter().chain(open.spans));
        for span in ended.into_iter().chain(latest) {
            for name in span.targets.lines() {
                let number = self.number(&span.group, name);
                let course = &mut self.courses[number];
                match span.book {
                    Book::Maintenance => course.maintenance.push(span.since..span.until),
                    Book::Members => course.member_until = span.until,
                }
            }
            if span.book == Book::Members {
                self.members.push(span);
            }
        }
        self.add_removed_before_roster();
        self.add_maintenance_of_parents(now);
        Ok(complete)
    }

    /// Adds the targets that only events know of.
    fn add_removed_before_roster(&mut self) {
        let known = self.numbers.iter().flat_map(|(group, targets)| {
            targets
                .iter()
                .map(move |(target, &number)| (group, target, number))
        });
        let mut removed: Vec<_> = known
            .filter(|&(.., number)| self.courses[number].member_until == 0)
            .collect();
        removed.sort_unstable();
        self.members
            .extend(removed.into_iter().map(|(group, target, number)| {
                let timeline = &self.courses[number].timeline;
                // Without an event of its removal, it left while the monitor was stopped.
                let stopped = || {
                    self.gaps
                        .iter()
                        .map(|gap| gap.start)
                        .find(|&start| start >= timeline.last_change())
                };
                let until = timeline
                    .removed()
                    .or_else(stopped)
                    .unwrap_or(u64::MAX)
                    .min(self.roster_begun);
                Span {
                    book: Book::Members,
                    since: 0,
                    until,
                    group: group.to_string(),
                    labels: BTreeMap::new(),
                    targets: target.to_string(),
                }
            }));
    }

    /// A target that is cut off by a parent in maintenance is in maintenance, too.
    fn add_maintenance_of_parents(&mut self, now: u64) {
        let of_parent = |cause: &str| -> TimeSet {
            let parents = dead_parent(cause).into_iter().flat_map(|parent| {
                self.numbers
                    .values()
                    .filter_map(move |group| group.get(parent))
            });
            parents
                .flat_map(|&parent| self.courses[parent].maintenance.iter().cloned())
                .collect()
        };
        let by_cause: Vec<_> = self.causes.iter().map(|cause| of_parent(cause)).collect();
        if by_cause.iter().all(|time| *time == TimeSet::default()) {
            return;
        }
        for course in &mut self.courses {
            let mut timeline = course.timeline.clone();
            timeline.end(State::Up, now, &self.gaps);
            course.maintenance.extend(
                timeline
                    .outages()
                    .flat_map(|(time, cause)| by_cause[cause as usize].within(time)),
            );
        }
    }

    /// Returns the parts of the window that have a record.
    pub const fn observed(&self) -> &TimeSet {
        &self.observed
    }

    /// Returns the text of an [`Availability::cause`].
    pub fn cause(&self, number: u32) -> &str {
        &self.causes[number as usize]
    }

    /// Returns for how long a target was down in the period of an incident.
    pub fn downtime(&self, id: &TargetId, period: &Range<u64>, now: u64) -> u64 {
        let Some(&number) = self
            .numbers
            .get(&*id.group)
            .and_then(|group| group.get(&*id.target))
        else {
            return 0;
        };
        let Course {
            timeline,
            maintenance,
            member_until,
        } = &self.courses[number];
        let mut timeline = timeline.clone();
        timeline.end(State::Up, now, &self.gaps);
        let outages: TimeSet = timeline.outages().map(|(time, _)| time).collect();
        let first = outages
            .within(0..now)
            .find(|outage| outage.end > period.start)
            .filter(|outage| outage.start < period.end);
        let end = if *member_until == 0 {
            period.end
        } else {
            period.end.min(*member_until)
        };
        let period = overlap(
            &(first.map_or(period.start, |outage| {
                outage.start.max(period.start.saturating_sub(LEAD))
            })..end),
            &self.window,
        );
        timeline
            .count(
                &period,
                &self.observed,
                &maintenance.iter().cloned().collect(),
                self.roster_begun,
            )
            .down
    }

    /// Calls `visit` for each period of each target in the window.
    pub fn visit<'a>(
        &'a self,
        snapshot: &'a Snapshot<'_>,
        now: u64,
        mut visit: impl FnMut(TargetPeriod<'a>),
    ) {
        let mut counted_until = vec![0; self.courses.len()];
        for span in &self.members {
            let group = (*span.group).into();
            for name in span.targets.lines() {
                let number = self.numbers[&*span.group][name];
                let period = overlap(
                    &(span.since.max(counted_until[number])..span.until),
                    &self.window,
                );
                if period.is_empty() {
                    continue;
                }
                counted_until[number] = period.end;
                let id = TargetId {
                    group: std::sync::Arc::clone(&group),
                    target: name.into(),
                };
                let index = snapshot.fleet.find(&id).filter(|_| span.until == u64::MAX);
                let course = &self.courses[number];
                let mut timeline = course.timeline.clone();
                timeline.end(
                    index.map_or(State::Up, |index| snapshot.verdict(index).state()),
                    now,
                    &self.gaps,
                );
                let maintenance = course.maintenance.iter().cloned().collect();
                let availability =
                    timeline.count(&period, &self.observed, &maintenance, self.roster_begun);
                if availability != Availability::default() {
                    let current =
                        index.and_then(|index| Some((index, snapshot.fleet.target(index)?)));
                    visit(TargetPeriod {
                        number,
                        id,
                        labels: &span.labels,
                        current,
                        availability,
                    });
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
