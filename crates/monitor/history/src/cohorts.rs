//! Sorts targets into cohorts with the same past, so that a report counts each cohort once. Only a target with events needs a
//! cohort of its own. Times are in ms since the Unix epoch.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher},
    ops::Range,
    sync::Arc,
};

use heartprobe_fleet::{Fleet, Target, label_texts};
use heartprobe_live::{shared_fleet::JudgedFleet, snapshot::Snapshot};
use heartprobe_time::time_set::{TimeSet, overlap};
use heartprobe_verdicts::{availability::Availability, verdict::State};
use probe_common::index::{ServiceIndex, TargetIndex};

use super::{
    compat,
    interner::Interner,
    journal::{Span, SpanKind},
    names::TargetNumbers,
    roster::Membership,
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
}

/// Says by its name whether a label of a past period is kept.
#[derive(Clone)]
pub(super) struct LabelFilter(pub Arc<dyn Fn(&str) -> bool + Send + Sync>);

impl fmt::Debug for LabelFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LabelFilter")
    }
}

fn digest(labels: &BTreeMap<String, String>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(labels)
}

/// The whole fleet and its verdicts, also if this monitor observes only a shard.
#[derive(Debug)]
pub(super) struct WholeFleet {
    pub fleet: Arc<Fleet>,
    shared: Option<Arc<JudgedFleet>>,
}

impl WholeFleet {
    pub fn of(snapshot: &Snapshot<'_>) -> Self {
        let shared = snapshot.live.shared.get().map(|shared| shared.judged.load_full());
        let fleet = shared.as_ref().map_or(&snapshot.fleet, |judged| &judged.fleet).clone();
        Self { fleet, shared }
    }

    pub fn state(&self, target: TargetIndex, snapshot: &Snapshot<'_>) -> State {
        match &self.shared {
            Some(judged) => judged.verdicts.get(target).state(),
            None => snapshot.verdict(target).state(),
        }
    }

    pub fn service_state(&self, service: ServiceIndex, snapshot: &Snapshot<'_>) -> State {
        match &self.shared {
            Some(judged) => judged.service_verdicts.get(service).state(),
            None => snapshot.live.published.service_verdicts.get(service).state(),
        }
    }
}

/// A span without its targets. With churn there can be one for each host that ever existed.
#[derive(Debug)]
struct IndexedSpan {
    kind: SpanKind,
    time: Range<u64>,
    /// The number of its group and its kept labels.
    labels: u32,
    /// The [`digest`] of all its labels.
    digest: u64,
    /// For a span from another monitor: the number of its copy.
    copy: Option<u32>,
}

/// For each target, the spans of the roster that list it. Targets in the same spans share one chain of them.
#[derive(Debug, Default)]
pub(super) struct SpanIndex {
    spans: Vec<IndexedSpan>,
    labels: Interner<(String, BTreeMap<String, String>)>,
    /// `None` keeps all labels.
    filter: Option<LabelFilter>,
    /// The periods of all copies, in order.
    copied: Vec<Range<u64>>,
    /// Chain `n` is `links[n - 1]`: the chain before it, and an index into `spans`. Chain 0 is empty.
    links: Vec<(u32, u32)>,
    /// The chain of each target, by target number.
    chains: Vec<u32>,
}

impl SpanIndex {
    pub fn new(filter: LabelFilter) -> Self {
        Self { filter: Some(filter), ..Self::default() }
    }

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
            let Range { start: since, end: until } = overlap(&steady, time);
            self.link(Span { since, until, ..span }, Some(self.copied.len() as u32 - 1), numbers);
        }
    }

    /// Adds a span of the monitor's own roster, which must not be older than earlier spans of its kind.
    pub fn add(&mut self, span: Span, numbers: &mut TargetNumbers) {
        self.link(span, None, numbers);
    }

    fn link(&mut self, mut span: Span, copy: Option<u32>, numbers: &mut TargetNumbers) {
        if span.kind == SpanKind::Maintenance && compat::is_silence(&span.labels) {
            return;
        }
        let mut longer = BTreeMap::new();
        for name in span.targets.lines() {
            let number = numbers.of_listed(&span.group, name) as usize;
            if number >= self.chains.len() {
                self.chains.resize(numbers.len(), 0);
            }
            let chain = &mut self.chains[number];
            *chain = *longer.entry(*chain).or_insert_with(|| {
                self.links.push((*chain, self.spans.len() as u32));
                self.links.len() as u32
            });
        }
        let digest = digest(&span.labels);
        if let Some(LabelFilter(keeps)) = &self.filter {
            span.labels.retain(|name, _| keeps(name));
        }
        self.spans.push(IndexedSpan {
            kind: span.kind,
            time: span.since..span.until,
            labels: self.labels.number(&(span.group, span.labels)),
            digest,
            copy,
        });
    }

    fn chain(&self, number: u32) -> u32 {
        self.chains.get(number as usize).copied().unwrap_or(0)
    }

    /// Returns the spans of one kind that list a target, the newest first.
    fn of(&self, number: u32, kind: SpanKind) -> impl Iterator<Item = &IndexedSpan> {
        let link = |chain: u32| self.links.get((chain as usize).checked_sub(1)?);
        std::iter::successors(link(self.chain(number)), move |&&(before, _)| link(before))
            .map(|&(_, span)| &self.spans[span as usize])
            .filter(move |span| span.kind == kind)
    }

    /// Returns when a target was in maintenance.
    pub fn maintenance(&self, number: u32) -> impl Iterator<Item = Range<u64>> {
        self.of(number, SpanKind::Maintenance).flat_map(|span| {
            let time = span.time.clone();
            if span.copy.is_some() {
                return vec![time];
            }
            let copied = self.copied.iter();
            let replaced: TimeSet = copied.map(|copied| overlap(copied, &time)).collect();
            replaced.gaps_within(time).collect()
        })
    }

    /// Returns when the last span of membership of a target ended.
    pub fn last_member_time(&self, number: u32) -> Option<u64> {
        self.of(number, SpanKind::Members).map(|span| span.time.end).max()
    }

    /// Returns when a target was configured, and with which labels, the oldest period first. Periods can overlap.
    pub fn periods<'a>(
        &'a self,
        number: u32,
        fleet: &'a Fleet,
        members: &Membership,
    ) -> Vec<(Range<u64>, Labels<'a>)> {
        let index = TargetIndex(number);
        let current = fleet
            .target(index)
            .map(|target| (members.since(index)..u64::MAX, (Labels::Current(fleet, target), 0)));
        let mut own = Vec::from_iter(current);
        let mut copied = Vec::new();
        let mut replaced = Vec::new();
        for span in self.of(number, SpanKind::Members) {
            let (group, labels) = self.labels.get(span.labels);
            let period = (span.time.clone(), (Labels::Past(group, labels), span.digest));
            if let Some(copy) = span.copy {
                copied.push(period);
                replaced.push(self.copied[copy as usize].clone());
            } else {
                own.push(period);
            }
        }
        own.reverse();
        let without_digest = |(time, (labels, _))| (time, labels);
        if copied.is_empty() {
            return own.into_iter().map(without_digest).collect();
        }
        // Only copies need the digest of the current labels.
        if let Some((_, (Labels::Current(_, target), current))) = own.last_mut() {
            *current = digest(&label_texts(fleet.all_labels_of(target)));
        }
        let replaced: TimeSet = replaced.into_iter().collect();
        let own = own
            .into_iter()
            .flat_map(|(time, labels)| replaced.gaps_within(time).map(move |time| (time, labels)));
        let mut periods: Vec<_> = own.chain(copied).filter(|(time, _)| !time.is_empty()).collect();
        periods.sort_by_key(|(time, _)| time.start);
        // An outage across the edge of a copy would otherwise count twice.
        periods.dedup_by(|(next, labels), (time, same)| {
            let continues = time.end == next.start && labels.1 == same.1;
            if continues {
                time.end = next.end;
                *same = *labels;
            }
            continues
        });
        periods.into_iter().map(without_digest).collect()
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
        let mut cohorts = Vec::new();
        let mut places = HashMap::new();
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
                        let state = if is_pending { State::Pending } else { State::Up };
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

#[cfg(test)]
mod tests {
    use super::*;

    fn span(time: Range<u64>, host: u32, id: u32) -> Span {
        Span {
            kind: SpanKind::Members,
            since: time.start,
            until: time.end,
            group: "web".into(),
            labels: [("site".into(), "ams".into()), ("id".into(), id.to_string())].into(),
            targets: format!("web-{host}\n"),
        }
    }

    #[test]
    fn unneeded_labels_take_no_memory_but_still_separate_periods() {
        let mut index = SpanIndex::new(LabelFilter(Arc::new(|name| name == "site")));
        let mut numbers = TargetNumbers::new(Arc::default());
        for host in 0..100 {
            index.add(span(0..10, host, host), &mut numbers);
        }
        let copied = vec![span(10..20, 0, 0), span(10..20, 1, 999)];
        index.add_copy(&(10..20), copied, 0, &mut numbers);
        assert!(index.spans.iter().all(|span| span.labels == 0));
        let periods = |host| index.periods(host, numbers.fleet(), &Membership::default());
        assert_eq!([periods(0).len(), periods(1).len()], [1, 2]);
        assert_eq!(periods(99)[0].1.get("site"), Some("ams"));
    }
}
