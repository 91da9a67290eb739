//! Sorts targets into cohorts with the same past, so that a report counts each cohort once. Only a target with events needs a
//! cohort of its own. Times are in ms since the Unix epoch.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::Arc,
};

use heartprobe_fleet::{Fleet, Target, label_texts};
use heartprobe_live::{shared_fleet::JudgedFleet, snapshot::Snapshot};
use heartprobe_time::time_set::{TimeSet, overlap};
use heartprobe_verdicts::{availability::Availability, verdict::State};
use probe_common::index::TargetIndex;

use super::{
    journal::{Span, SpanKind},
    names::TargetNumbers,
    roster::{Membership, UNTIL_UP},
};

/// Targets of one group that had the same labels and the same availability.
#[derive(Debug)]
pub struct Cohort<'a> {
    /// Their [numbers](TargetNumbers), in order.
    pub targets: Vec<u32>,
    /// The periods in which their labels stayed the same, the oldest first.
    pub periods: Vec<TargetPeriod<'a>>,
}

/// A period of each target of a cohort.
#[derive(Debug)]
pub struct TargetPeriod<'a> {
    /// Their group and labels then.
    pub labels: Labels<'a>,
    /// The availability of one target in the period. [`FleetHistory::cause`](super::FleetHistory::cause) explains its cause.
    pub availability: Availability,
}

/// The group and the labels of a period.
#[derive(Clone, Copy, Debug)]
pub enum Labels<'a> {
    /// Of a period that has ended.
    Past(&'a str, &'a BTreeMap<String, String>),
    /// The current group and labels of this target.
    Current(&'a Fleet, &'a Target),
}

impl<'a> Labels<'a> {
    /// Returns the name of the group.
    pub fn group(self) -> &'a str {
        match self {
            Self::Past(group, _) => group,
            Self::Current(fleet, target) => &fleet.group_of(target).name,
        }
    }

    /// Returns the value of a label. `group` counts as one.
    pub fn get(self, name: &str) -> Option<&'a str> {
        match self {
            _ if name == "group" => Some(self.group()),
            Self::Past(_, labels) => labels.get(name).map(String::as_str),
            Self::Current(fleet, target) => fleet.label_of(target, name),
        }
    }

    fn equals(self, other: Self) -> bool {
        let all = |labels: Self| match labels {
            Self::Past(_, labels) => labels.clone(),
            Self::Current(fleet, target) => label_texts(fleet.all_labels_of(target)),
        };
        all(self) == all(other)
    }
}

/// The whole fleet and its verdicts, also if this monitor observes only a shard.
#[derive(Debug)]
pub(super) struct WholeFleet {
    pub fleet: Arc<Fleet>,
    shared: Option<Arc<JudgedFleet>>,
}

impl WholeFleet {
    pub fn of(snapshot: &Snapshot<'_>) -> Self {
        let shared = snapshot
            .live
            .shared
            .get()
            .map(|shared| shared.judged.load_full());
        let fleet = shared
            .as_ref()
            .map_or(&snapshot.fleet, |judged| &judged.fleet)
            .clone();
        Self { fleet, shared }
    }

    pub fn state(&self, target: TargetIndex, snapshot: &Snapshot<'_>) -> State {
        match &self.shared {
            Some(judged) => judged.verdicts.get(target).state(),
            None => snapshot.verdict(target).state(),
        }
    }
}

/// For each target, the spans of the roster that list it. Targets in the same spans share one chain of them.
#[derive(Debug, Default)]
pub(super) struct SpanIndex {
    /// The spans, with their lists of names emptied. A span from another monitor has the period of its copy.
    spans: Vec<(Span, Option<Range<u64>>)>,
    /// The periods of all copies, in order.
    copied: Vec<Range<u64>>,
    /// Chain `n` is `links[n - 1]`: the chain before it, and an index into `spans`. Chain 0 is empty.
    links: Vec<(u32, usize)>,
    /// The chain of each target, by target number.
    chains: Vec<u32>,
}

impl SpanIndex {
    /// Adds the spans of a copy that covers `time`. They replace all maintenance in that time, and the membership of their targets.
    pub fn add_copy(
        &mut self,
        time: &Range<u64>,
        spans: Vec<Span>,
        skew: u64,
        numbers: &mut TargetNumbers,
    ) {
        self.copied.push(time.clone());
        for span in spans {
            let steady = span.since + skew..span.until.saturating_add(skew);
            let Range {
                start: since,
                end: until,
            } = overlap(&steady, time);
            self.link(
                Span {
                    since,
                    until,
                    ..span
                },
                Some(time.clone()),
                numbers,
            );
        }
    }

    /// Adds a span of the monitor's own roster, which must not be older than earlier spans of its kind.
    pub fn add(&mut self, span: Span, numbers: &mut TargetNumbers) {
        self.link(span, None, numbers);
    }

    fn link(&mut self, mut span: Span, copy: Option<Range<u64>>, numbers: &mut TargetNumbers) {
        let mut longer = BTreeMap::new();
        for name in std::mem::take(&mut span.targets).lines() {
            let number = numbers.of_listed(&span.group, name) as usize;
            if number >= self.chains.len() {
                self.chains.resize(numbers.len(), 0);
            }
            let chain = &mut self.chains[number];
            *chain = *longer.entry(*chain).or_insert_with(|| {
                self.links.push((*chain, self.spans.len()));
                self.links.len() as u32
            });
        }
        self.spans.push((span, copy));
    }

    fn chain(&self, number: u32) -> u32 {
        self.chains.get(number as usize).copied().unwrap_or(0)
    }

    /// Returns the spans of one kind that list a target, the newest first.
    fn of(&self, number: u32, kind: SpanKind) -> impl Iterator<Item = &(Span, Option<Range<u64>>)> {
        let link = |chain: u32| self.links.get((chain as usize).checked_sub(1)?);
        std::iter::successors(link(self.chain(number)), move |&&(before, _)| link(before))
            .map(|&(_, span)| &self.spans[span])
            .filter(move |(span, _)| span.kind == kind)
    }

    /// Returns when a target was in maintenance.
    pub fn maintenance(&self, number: u32) -> impl Iterator<Item = Range<u64>> {
        self.windows(number, |_| true)
    }

    /// Returns when a parent's maintenance covered its hosts. A parent that is known dead covers none.
    pub fn timed_maintenance(&self, number: u32) -> impl Iterator<Item = Range<u64>> {
        self.windows(number, |span| !span.labels.contains_key(UNTIL_UP))
    }

    fn windows(&self, number: u32, counts: fn(&Span) -> bool) -> impl Iterator<Item = Range<u64>> {
        self.of(number, SpanKind::Maintenance)
            .filter(move |(span, _)| counts(span))
            .flat_map(|(span, copy)| {
                let time = span.since..span.until;
                let copied = self.copied.iter().filter(|_| copy.is_none());
                let replaced: TimeSet = copied.map(|copied| overlap(copied, &time)).collect();
                replaced.gaps_within(time).collect::<Vec<_>>()
            })
    }

    /// Returns when the last span of membership of a target ended.
    pub fn last_member_time(&self, number: u32) -> Option<u64> {
        self.of(number, SpanKind::Members)
            .map(|(span, _)| span.until)
            .max()
    }

    /// Returns when a target was configured, and with which labels, the oldest period first. Periods can overlap.
    pub fn periods<'a>(
        &'a self,
        number: u32,
        fleet: &'a Fleet,
        members: &Membership,
    ) -> Vec<(Range<u64>, Labels<'a>)> {
        let index = TargetIndex(number);
        let current = fleet.target(index).map(|target| {
            let time = members.since(index)..u64::MAX;
            (time, Labels::Current(fleet, target))
        });
        let (mut own, mut copied, mut replaced) = (Vec::from_iter(current), Vec::new(), Vec::new());
        for (span, copy) in self.of(number, SpanKind::Members) {
            let period = (
                span.since..span.until,
                Labels::Past(&span.group, &span.labels),
            );
            if copy.is_some() {
                &mut copied
            } else {
                &mut own
            }
            .push(period);
            replaced.extend(copy.clone());
        }
        own.reverse();
        if copied.is_empty() {
            return own;
        }
        let replaced: TimeSet = replaced.into_iter().collect();
        let own = own
            .into_iter()
            .flat_map(|(time, labels)| replaced.gaps_within(time).map(move |time| (time, labels)));
        let mut periods: Vec<_> = own
            .chain(copied)
            .filter(|(time, _)| !time.is_empty())
            .collect();
        periods.sort_by_key(|(time, _)| time.start);
        // An outage across the edge of a copy would otherwise count twice.
        periods.dedup_by(|(next, labels), (time, same)| {
            let continues = time.end == next.start && labels.equals(*same);
            if continues {
                (time.end, *same) = (next.end, *labels);
            }
            continues
        });
        periods
    }

    /// Sorts the targets that have no events into cohorts, and returns the state and the numbers of each. Without events, a
    /// target is pending or up.
    pub fn quiet_cohorts(
        &self,
        has_events: &[bool],
        members: &Membership,
        whole: &WholeFleet,
        snapshot: &Snapshot<'_>,
    ) -> Vec<(State, Vec<u32>)> {
        let (mut cohorts, mut places) = (Vec::new(), HashMap::new());
        // Consecutive targets mostly share a cohort, so remembering the last cohort of up and of pending targets saves most lookups.
        let mut last = [None; 2];
        for (time, numbers) in members.runs(has_events.len() as u32) {
            for number in numbers {
                if has_events[number as usize] {
                    continue;
                }
                let index = TargetIndex(number);
                let (class, labels, is_pending) = match whole.fleet.target(index) {
                    Some(target) => {
                        let is_pending = whole.state(index, snapshot) == State::Pending;
                        (target.class.get(), target.labels, is_pending)
                    }
                    None => (usize::MAX, 0, false),
                };
                let key = (self.chain(number), time, class, labels);
                let place = match last[usize::from(is_pending)] {
                    Some((before, place)) if before == key => place,
                    _ => *places.entry((key, is_pending)).or_insert_with(|| {
                        let state = if is_pending {
                            State::Pending
                        } else {
                            State::Up
                        };
                        cohorts.push((state, Vec::new()));
                        cohorts.len() - 1
                    }),
                };
                last[usize::from(is_pending)] = Some((key, place));
                cohorts[place].1.push(number);
            }
        }
        cohorts
    }
}
