//! How long a target was available, from the changes of its state. Times are in ms.

mod counter;
mod lapses;

use std::ops::{AddAssign, Range};

use heartprobe_time::time_set::TimeSet;
use serde::{Deserialize, Serialize};

use self::lapses::Lapse;
pub use self::{counter::PeriodCounter, lapses::LapseKind};
use super::verdict::State;

/// How long a target that discovery adds has to answer for the first time, ms.
pub const BOOT_TIME: u64 = 300_000;

/// How long a monitor that has started may take to find a target down again, ms.
const FIRST_VERDICT: u64 = 60_000;

/// The time that one or more targets spent in each condition. Each moment counts in exactly one field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    /// Time up. Includes `critical` periods that did not border on an outage.
    pub up: u64,
    /// Time dead, zombie or cut off. Includes `critical` periods directly before and after,
    /// and [lapses](LapseKind) beyond their allowance.
    pub down: u64,
    /// Time in maintenance, whatever the state, and in announced restarts within their allowance.
    pub maintenance: u64,
    /// Time in which the monitor could not judge the target, or the target was booting.
    pub unknown: u64,
    /// Time for which the monitor has no record.
    pub unobserved: u64,
    /// The number of outages.
    pub outages: u64,
    /// The longest outage.
    pub longest: u64,
    /// The [`StateChange::cause`] that covers most of the longest outage.
    pub cause: Option<u32>,
}

impl Availability {
    /// Returns the fraction of the known time that was up, from 0 to 1; `None` if no time is known.
    pub fn share(&self) -> Option<f64> {
        let known = self.up + self.down;
        (known > 0).then(|| self.up as f64 / known as f64)
    }

    /// Returns the fraction of the time that has a record, from 0 to 1; `None` if the target was never configured.
    pub fn observed(&self) -> Option<f64> {
        let observed = self.up + self.down + self.maintenance + self.unknown;
        (observed + self.unobserved > 0)
            .then(|| observed as f64 / (observed + self.unobserved) as f64)
    }

    /// Returns the total for `count` identical targets.
    pub const fn times(self, count: u64) -> Self {
        Self {
            up: self.up * count,
            down: self.down * count,
            maintenance: self.maintenance * count,
            unknown: self.unknown * count,
            unobserved: self.unobserved * count,
            outages: self.outages * count,
            ..self
        }
    }

    /// Returns the mean length of an outage; `None` if there was none.
    pub const fn mean_outage(&self) -> Option<u64> {
        self.down.checked_div(self.outages)
    }
}

impl AddAssign for Availability {
    fn add_assign(&mut self, other: Self) {
        self.up += other.up;
        self.down += other.down;
        self.maintenance += other.maintenance;
        self.unknown += other.unknown;
        self.unobserved += other.unobserved;
        self.outages += other.outages;
        if other.longest > self.longest {
            self.longest = other.longest;
            self.cause = other.cause;
        }
    }
}

/// The time that a report is about.
#[derive(Clone, Debug, Default)]
pub struct HistoryCoverage {
    /// The periods for which the monitor has a record.
    pub observed: TimeSet,
    /// The periods without a record.
    pub unobserved: TimeSet,
}

/// A recorded change of a target.
#[derive(Clone, Copy, Debug)]
pub struct StateChange {
    /// When.
    pub at: u64,
    /// The state before; `None`: it was not configured.
    pub from: Option<State>,
    /// The new state; `None`: it was removed. A target that is cut off counts as dead.
    pub to: Option<State>,
    /// The caller's number for the cause.
    pub cause: u32,
}

/// What a target was while it was not up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Condition {
    Down {
        outage: u32,
        cause: u32,
    },
    Unknown,
    /// In an announced restart, which counts as maintenance.
    Restarting,
    /// Not configured.
    Absent,
}

/// The history of one target. Methods with a `gaps` argument take all gaps in the record so far, in order; the first gap begins at 0.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StateTimeline {
    /// The periods in which the target was not up.
    stretches: Vec<(Range<u64>, Condition)>,
    /// Its state since `at`, and why.
    state: Option<State>,
    cause: u32,
    at: u64,
    /// How many gaps have been processed.
    gaps: usize,
    /// `critical` periods that did not follow an outage. The next state decides whether they began one.
    critical: Vec<Range<u64>>,
    /// The number of the last outage, and its cause while it lasts.
    outage: (u32, Option<u32>),
    /// While the target may be booting: the deadline, and the index of the first stretch since discovery added it.
    boot: Option<(u64, usize)>,
    /// Set if the current state is a lapse.
    lapse: Option<LapseKind>,
    /// The lapses so far. Only the end of the timeline shows which of them count.
    lapses: Vec<Lapse>,
}

impl Default for StateTimeline {
    fn default() -> Self {
        Self {
            stretches: Vec::new(),
            state: Some(State::Pending),
            cause: 0,
            at: 0,
            gaps: 0,
            critical: Vec::new(),
            outage: (0, None),
            boot: None,
            lapse: None,
            lapses: Vec::new(),
        }
    }
}

impl StateTimeline {
    /// Applies a change. A change dated before the end of the last gap gives the target's state after that gap.
    pub fn change(&mut self, change: StateChange, gaps: &[Range<u64>]) {
        if change.from.is_none() && self.at == 0 {
            self.state = None;
        }
        if change.from == Some(State::Pending) {
            self.bridge_gaps(gaps);
        }
        self.pass_gaps(gaps);
        self.pass(change.from, change.at);
        self.state = change.to;
        self.cause = change.cause;
        self.lapse = None;
    }

    /// Marks the last change as the start of a lapse, which is downtime if lapses add up.
    pub const fn begin_lapse(&mut self, kind: LapseKind) {
        self.lapse = Some(kind);
    }

    /// Marks the last change as an addition by discovery. The target counts as down only if [`BOOT_TIME`] passes without an answer.
    pub const fn begin_boot(&mut self) {
        self.boot = Some((self.at + BOOT_TIME, self.stretches.len()));
    }

    /// Marks the last change as the return of a host that was down when it was removed. It gets no time
    /// to boot, and its outage goes on unless it answers.
    pub fn resume_outage(&mut self, cause: u32) {
        self.outage = (self.outage.0.max(1), Some(cause));
    }

    /// Closes the timeline at `at`. `now` is the target's current state.
    pub fn end(&mut self, now: State, at: u64, gaps: &[Range<u64>]) {
        self.pass_gaps(gaps);
        self.pass(Some(now), at);
        self.end_boot(at);
        self.recover();
        self.count_lapses();
    }

    /// Turns the lapses beyond their allowance into downtime, and other restarts into maintenance.
    fn count_lapses(&mut self) {
        let known = self.stretches.len();
        for lapse in lapses::beyond_allowance(&self.lapses) {
            let Lapse { outage, cause, .. } = *lapse;
            self.stretches.push((lapse.time.clone(), Condition::Down { outage, cause }));
        }
        let restarts = self.lapses.iter().filter(|lapse| lapse.kind == LapseKind::Restart);
        self.stretches.extend(restarts.map(|lapse| (lapse.time.clone(), Condition::Restarting)));
        if self.stretches.len() > known {
            // Of the stretches of one period, the first that is downtime remains.
            self.stretches.sort_by_key(|(time, condition)| {
                (time.start, time.end, !matches!(condition, Condition::Down { .. }))
            });
            self.stretches.dedup_by_key(|(time, _)| time.clone());
        }
    }

    /// Returns the cause of its last change.
    pub const fn cause(&self) -> u32 {
        self.cause
    }

    /// Returns the time of its last change.
    pub const fn last_change(&self) -> u64 {
        self.at
    }

    /// Returns when it was removed, if that is its last change.
    pub fn removed(&self) -> Option<u64> {
        self.state.is_none().then_some(self.at)
    }

    /// Lets an outage continue where the record changes between monitors that have just started,
    /// which leaves an empty gap. The target was pending until then, and not up.
    fn bridge_gaps(&mut self, gaps: &[Range<u64>]) {
        let new = &gaps[self.gaps..];
        let is_down = match self.state {
            Some(State::Dead | State::Zombie) => true,
            Some(State::Up | State::Overloaded) | None => false,
            // A target is also pending while its shard moves.
            Some(State::Pending) if self.at > 0 => true,
            Some(_) => self.outage.1.is_some(),
        };
        for gap in new.iter().take_while(|_| is_down) {
            let is_early_change = gap.is_empty() && gap.start <= self.at + FIRST_VERDICT;
            if self.state == Some(State::Pending) && !is_early_change {
                return;
            }
            self.pass(Some(State::Pending), gap.start);
            self.state = Some(State::Pending);
            self.at = self.at.max(gap.end);
            self.gaps += 1;
        }
    }

    /// If the target is down at `now`, returns from when on a removal would leave that uncounted:
    /// from its addition if it still has time to boot, and otherwise from `now`.
    pub fn uncounted_since(&self, now: u64, gaps: &[Range<u64>]) -> Option<u64> {
        let boot = self.boot.filter(|&(deadline, _)| now <= deadline);
        let since = boot.map_or(now, |(deadline, _)| deadline - BOOT_TIME);
        // A gap in the record ends a lapse.
        let is_unreachable = self.lapse == Some(LapseKind::Unreachable)
            && self.gaps == gaps.len()
            && lapses::counts_as_down(&self.lapses, &(self.at..now));
        let is_dead = matches!(self.state, Some(State::Dead | State::Zombie));
        (is_dead || is_unreachable).then_some(since)
    }

    /// Returns when the target was down, unknown, restarting or not configured.
    pub fn not_up(&self) -> TimeSet {
        self.stretches.iter().map(|(time, _)| time.clone()).collect()
    }

    /// Counts the target as down wherever it was not up within `periods`. Call it after
    /// [`Self::end`].
    pub fn count_as_down(&mut self, periods: &TimeSet, cause: u32) {
        for (time, condition) in std::mem::take(&mut self.stretches) {
            if matches!(condition, Condition::Down { .. }) {
                self.stretches.push((time, condition));
                continue;
            }
            for part in periods.within(time.clone()) {
                let outage = match self.stretches.last() {
                    Some((before, Condition::Down { outage, .. })) if before.end == part.start => {
                        *outage
                    }
                    _ => {
                        self.outage.0 += 1;
                        self.outage.0
                    }
                };
                self.stretches.push((part, Condition::Down { outage, cause }));
            }
            let others = periods.gaps_within(time);
            self.stretches.extend(others.map(|part| (part, condition)));
        }
    }

    /// Skips new gaps. The target counts as up after a gap, unless the next change says otherwise.
    fn pass_gaps(&mut self, gaps: &[Range<u64>]) {
        let new = &gaps[std::mem::replace(&mut self.gaps, gaps.len())..];
        if let (Some(first), Some(last), Some(_)) = (new.first(), new.last(), self.state) {
            self.pass(Some(State::Up), first.start);
            if new.len() > 1 {
                // The target was up between the gaps.
                self.recover();
            }
            self.state = Some(State::Pending);
            self.at = self.at.max(last.end);
        }
    }

    /// Accounts for the time up to `until`, when the target left the state `left`. A new target's first answer is not recorded, so it
    /// is inferred from `left`.
    fn pass(&mut self, left: Option<State>, until: u64) {
        let state = match self.state {
            Some(State::Pending) if left != Some(State::Pending) => left.map(|_| State::Up),
            state => state,
        };
        let time = self.at..self.at.max(until);
        self.at = time.end;
        if matches!(state, Some(State::Up | State::Overloaded) | None) {
            self.end_boot(time.start);
        }
        if let (Some(kind), Some(State::Critical | State::Unknown)) = (self.lapse, state)
            && !time.is_empty()
        {
            self.lapses.push(Lapse {
                time: time.clone(),
                kind,
                outage: self.outage.0 + u32::from(self.outage.1.is_none()),
                cause: self.cause,
            });
        }
        let condition = match (state, self.outage) {
            (Some(State::Up | State::Overloaded), _) => return self.recover(),
            (Some(State::Critical), (_, None)) => return self.critical.push(time),
            // A target that was dead is down until it is up.
            (Some(State::Critical), (outage, Some(cause))) => Condition::Down { outage, cause },
            (Some(State::Dead | State::Zombie), (last, lasting)) => {
                self.outage = (last + u32::from(lasting.is_none()), Some(self.cause));
                let down = Condition::Down { outage: self.outage.0, cause: self.cause };
                self.stretches.extend(self.critical.drain(..).map(|time| (time, down)));
                down
            }
            (Some(State::Pending | State::Unknown), _) => Condition::Unknown,
            (None, _) => {
                self.recover();
                Condition::Absent
            }
        };
        if !time.is_empty() {
            self.stretches.push((time, condition));
        }
    }

    /// Counts the time since discovery added the target as unknown, unless the boot deadline had passed by `at`.
    fn end_boot(&mut self, at: u64) {
        if let Some((deadline, first)) = self.boot.take().filter(|&(deadline, _)| at <= deadline) {
            let is_earlier = |lapse: &Lapse| lapse.time.start < deadline - BOOT_TIME;
            self.lapses.truncate(self.lapses.partition_point(is_earlier));
            for (_, condition) in &mut self.stretches[first..] {
                *condition = Condition::Unknown;
            }
        }
    }

    fn recover(&mut self) {
        self.critical.clear();
        // The next outage must not share its number with a lapse before this recovery.
        let reserved = self.lapses.last().map_or(0, |lapse| lapse.outage);
        self.outage = (self.outage.0.max(reserved), None);
    }

    /// Returns when it was down, and why.
    pub fn outages(&self) -> impl Iterator<Item = (Range<u64>, u32)> + Clone {
        self.stretches.iter().filter_map(|(time, condition)| match *condition {
            Condition::Down { cause, .. } => Some((time.clone(), cause)),
            _ => None,
        })
    }

    /// Returns the end of the outage that was going on just before `at`, if there was one.
    pub fn end_of_outage(&self, at: u64) -> Option<u64> {
        let parts = self.stretches.iter().filter_map(|(time, condition)| match *condition {
            Condition::Down { outage, .. } => Some((outage, time)),
            _ => None,
        });
        let (last, _) = parts.clone().rfind(|(_, time)| time.start < at)?;
        let ends = parts.filter(|&(outage, _)| outage == last).map(|(_, time)| time.end);
        ends.max().filter(|&end| end >= at)
    }

    /// Returns the availability within `period`. From `configured` on, the target is known to exist even if its changes say otherwise,
    /// because a large reload can lose changes.
    pub fn count(
        &self,
        period: &Range<u64>,
        coverage: &HistoryCoverage,
        maintenance: &TimeSet,
        configured: u64,
    ) -> Availability {
        self.counter(coverage, maintenance, configured).count(period)
    }

    /// Prepares to [count](Self::count) many periods.
    #[doc(hidden)]
    pub fn counter<'a>(
        &'a self,
        coverage: &'a HistoryCoverage,
        maintenance: &'a TimeSet,
        configured: u64,
    ) -> PeriodCounter<'a> {
        PeriodCounter::new(&self.stretches, coverage, maintenance, configured)
    }
}

#[cfg(test)]
mod tests;
