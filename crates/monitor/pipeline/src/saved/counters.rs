//! Saves counters and histograms, so that Prometheus sees no reset, and what is known of the senders of beats: an attacker who has
//! recorded a beat cannot use it after a restart either.
//!
//! Only counters that are complete are used again. Those of a monitor that was killed would go back by some seconds. Prometheus
//! takes that for a reset and adds the whole counter once more, while it handles one that starts at 0 correctly.
//!
//! The file is a sequence of records (postcard), so it takes no memory for each target to write it.

mod sessions;
mod writer;

use std::{collections::HashMap, fmt::Write as _, io, iter, path::Path, sync::Arc};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_live::{exposition::Exporter, snapshot::Live};
use heartprobe_metrics::{GroupTotals, MonitorMetrics, SeriesId, SeriesTotal};
use heartprobe_os::clock;
use heartprobe_rows::{
    histograms::RttHistogram,
    outages,
    received::{ReceiveCounters, Received},
    sessions::{SavedSession, ServiceCounts},
    targets::TargetCounts,
};
use heartprobe_storage::file::{ReadError, SavedFile};
use heartprobe_time::Moment;
use heartprobe_verdicts::session::{CarriedSilence, PlannedRestart};
use probe_common::{
    beat::BeatFates,
    index::TargetIndex,
    maps::{Fates, Histogram, RTT_BOUNDS_NS},
};
use serde::{Deserialize, Serialize};

pub use self::sessions::SessionSaver;
use super::{SavedState, added::AddedTargets, by_this_clock, latest::Latest};
use crate::compat::SCHEDULED_PINGS;

pub(super) const FILE: SavedFile = SavedFile {
    name: "counters.gz",
    content: "counters",
    loss: "they start at 0",
    format: 3,
    most_bytes: 1 << 30,
};

/// The counters of an earlier run, as they were written.
pub struct SavedCounters(Vec<u8>);

#[derive(Serialize, Deserialize)]
enum Record<'a> {
    /// The first one.
    Start {
        /// See [`SavedFile::format`]. It must stay where it is.
        format: u32,
        /// When they were saved, ns since the Unix epoch.
        time: u64,
        /// The offset from the monotonic clock to the wall clock, see [`clock::offset`].
        offset: u64,
        /// Whether nothing was counted after this.
        is_complete: bool,
    },
    /// A metric of the monitor itself.
    Series(SeriesId, SeriesTotal),
    /// Pongs and beats by fate.
    Received(Fates, BeatFates),
    /// The next group, and the round-trip times of its pongs: by bucket, and their sum (ns).
    Group(&'a str, GroupTotals, [u64; RTT_BOUNDS_NS.len() + 1], u64),
    /// A target, in the group with this number.
    Target(u32, &'a str, TargetCounts),
    /// Round-trip times of the target before: the buckets that have any, and the sum (ns).
    TargetRtt(Vec<(u8, u32)>, u64),
    /// A service of the target before that has sent beats.
    Service(&'a str, SavedSession),
    /// A silent service of the target before, and its [`CarriedSilence`].
    Silence(&'a str, u64),
    /// The scheduled pings of the target before, and how many of them were missed.
    Scheduled(u32, u32),
}

impl Record<'_> {
    fn start(time: u64, is_complete: bool) -> Self {
        Self::Start { format: FILE.format, time, offset: clock::offset(), is_complete }
    }
}

impl SavedCounters {
    /// Reads what an earlier run has saved in `folder`. A file that cannot be used is set aside.
    pub(super) fn read(folder: &Path) -> Option<Self> {
        let saved = FILE.read(folder, Self::parse);
        let added = AddedTargets::read(folder);
        saved?.with_newer_sessions(folder).with_targets(&added.targets)
    }

    /// Adds targets without counts.
    fn with_targets(mut self, targets: &[TargetId]) -> Option<Self> {
        let head = self.records().flatten();
        let head = head.take_while(|record| !matches!(record, Record::Target(..)));
        let groups = head.filter_map(|record| match record {
            Record::Group(name, ..) => Some(Arc::from(name)),
            _ => None,
        });
        let groups: HashMap<Arc<str>, u32> = groups.zip(0..).collect();
        for id in targets {
            if let Some(&group) = groups.get(&id.group) {
                let record = Record::Target(group, &id.target, TargetCounts::default());
                postcard::to_extend(&record, &mut self.0).ok()?;
            }
        }
        Some(self)
    }

    /// Reads the content of an unpacked file.
    pub fn parse(content: Vec<u8>) -> Result<Self, ReadError> {
        let saved = Self(content);
        let Some(Ok(Record::Start { format, .. })) = saved.records().next() else {
            return Err(ReadError::NoHeader);
        };
        FILE.check_format(format)?;
        let is_valid = saved.records().all(|record| record.is_ok());
        is_valid.then_some(saved).ok_or(ReadError::Record)
    }

    fn records(&self) -> impl Iterator<Item = Result<Record<'_>, ReadError>> {
        let mut rest = &*self.0;
        iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let (record, after) = match postcard::take_from_bytes(rest) {
                Ok((record, after)) => (Ok(record), after),
                Err(_) => (Err(ReadError::Record), &[][..]),
            };
            rest = after;
            Some(record)
        })
    }

    /// Saves the targets and sessions in `folder` while the monitor runs, and the `earlier` ones of
    /// targets whose list is unread. Returns the time in the file.
    pub fn save(
        exporter: &Exporter,
        earlier: Option<&SavedState>,
        folder: &Path,
    ) -> io::Result<u64> {
        Self::replace(exporter, earlier, false, folder)
    }

    /// Saves the final counters too, after the probers have stopped.
    pub fn save_complete(
        exporter: &Exporter,
        earlier: Option<&SavedState>,
        folder: &Path,
    ) -> io::Result<()> {
        Self::replace(exporter, earlier, true, folder)?;
        sessions::FILES.remove(folder);
        Ok(())
    }

    fn replace(
        exporter: &Exporter,
        earlier: Option<&SavedState>,
        is_complete: bool,
        folder: &Path,
    ) -> io::Result<u64> {
        let time = clock::realtime();
        FILE.replace(folder, &|file| writer::write(exporter, earlier, time, is_complete, file))?;
        AddedTargets::remove(folder);
        Ok(time)
    }

    /// Returns when they were saved, ns since the Unix epoch, if a service was silent then.
    pub(super) fn time_of_silences(&self) -> Option<u64> {
        let mut records = self.records().flatten();
        let Record::Start { time, .. } = records.next()? else {
            return None;
        };
        records.any(|record| matches!(record, Record::Silence(..))).then_some(time)
    }

    /// Returns whether they were saved so long ago that beats may have been lost meanwhile.
    pub fn follows_long_stop(&self) -> bool {
        let Some(Record::Start { time, .. }) = self.records().flatten().next() else {
            return false;
        };
        // If the clock was set back, nobody knows how long the stop was.
        clock::realtime().abs_diff(time) > outages::SHORT
    }

    /// Restores the counters of the monitor and its groups. Call it before the first fleet is probed.
    pub fn restore_totals(
        &self,
        fleet: &Fleet,
        metrics: &MonitorMetrics,
        received: &ReceiveCounters,
    ) {
        let numbers = group_numbers(fleet);
        let mut sum =
            Received { rtt: vec![Histogram::default(); fleet.groups.len()], ..Received::default() };
        let mut series = HashMap::new();
        let mut groups = Vec::<(Arc<str>, _)>::new();
        for record in self.records().flatten() {
            match record {
                Record::Start { is_complete, .. } => {
                    if !is_complete {
                        tracing::info!(
                            "counters start at 0: the last run was killed, or could not save them"
                        );
                        return;
                    }
                }
                Record::Series(id, total) => drop(series.insert(id, total)),
                Record::Received(fates, beats) => (sum.fates, sum.beats) = (fates, beats),
                Record::Group(name, totals, buckets, sum_ns) => {
                    groups.push((name.into(), totals));
                    if let Some(&number) = numbers.get(name) {
                        sum.rtt[number as usize] = Histogram { buckets, sum_ns };
                    }
                }
                Record::Target(..)
                | Record::TargetRtt(..)
                | Record::Service(..)
                | Record::Silence(..)
                | Record::Scheduled(..) => break,
            }
        }
        metrics.set_totals(groups.into_iter(), series);
        received.add(&sum);
    }

    /// Restores the counters of the wanted targets and their services. Returns, by index, which targets the last run had. Call it
    /// after their verdicts are restored, and before they are probed.
    pub(super) fn restore_targets(
        &self,
        live: &Live,
        fleet: &Fleet,
        has_verdicts: bool,
        latest: &Latest,
        is_wanted: &dyn Fn(TargetIndex) -> bool,
    ) -> Vec<bool> {
        let mut targets = TargetFinder { fleet, next: TargetIndex(0), label: String::new() };
        let mut is_known = vec![false; fleet.targets.len()];
        let mut target = None;
        let mut count = 0;
        for (group, record) in self.target_records(has_verdicts) {
            if let Record::Target(_, name, _) = record {
                target = targets.find(&group, name).filter(|&index| is_wanted(index));
            }
            let Some(target) = target else { continue };
            match record {
                Record::Target(.., counts) => {
                    is_known[target.get()] = true;
                    if counts != TargetCounts::default() {
                        live.observed.target_states.set_counts(
                            live.observed.table.rows(),
                            target,
                            counts,
                        );
                        // A host that has become slow must not pass for a distant one.
                        if counts.late < counts.pongs / 2 {
                            live.observed.distances.set_near(target);
                        }
                        count += 1;
                    }
                }
                Record::TargetRtt(buckets, sum_ns) => {
                    live.observed.rtt_histograms.set(target, &from_sparse(&buckets, sum_ns));
                }
                Record::Service(name, mut session) => {
                    let mut services = fleet.services_of(target);
                    if let Some((index, service)) = services.find(|(_, known)| *known.name == *name)
                    {
                        let failed = &mut session.memory.details.failed;
                        let is_marked = *failed != 0 && *failed == session.seq;
                        let has_failed = latest.has_failed(live, fleet, index, is_marked);
                        *failed = if has_failed { session.seq } else { 0 };
                        let rows = live.observed.table.rows();
                        live.observed.sessions.restore(rows, index, service.identity, &session);
                    }
                }
                Record::Scheduled(pings, missed) => {
                    live.observed.target_states.set_scheduled(target, pings, missed);
                }
                Record::Silence(name, silence) => {
                    if let Some((index, _)) =
                        fleet.services_of(target).find(|(_, known)| *known.name == *name)
                        && !latest.has_silence_ended(live, fleet, index, silence)
                    {
                        live.observed.sessions.set_silence(
                            index,
                            Some(CarriedSilence(silence)),
                            clock::monotonic(),
                        );
                    }
                }
                _ => {}
            }
        }
        if count > 0 {
            tracing::info!(targets = count, "the counters of {count} targets continue");
        }
        is_known
    }

    /// Returns the records about targets and services as they count in this run, each with the name of its group. Without
    /// verdicts nobody knows who was alive, and services are pending until their next beat.
    fn target_records(&self, has_verdicts: bool) -> impl Iterator<Item = (Arc<str>, Record<'_>)> {
        let mut groups = Vec::<Arc<str>>::new();
        let mut group = None;
        let mut is_complete = false;
        let mut convert = None;
        self.records().flatten().filter_map(move |mut record| {
            if let Record::Silence(SCHEDULED_PINGS, counts) = record {
                record = Record::Scheduled(counts as u32, (counts >> 32) as u32);
            }
            match &mut record {
                Record::Start { time, offset, is_complete: all, .. } => {
                    is_complete = *all;
                    convert = has_verdicts.then(|| by_this_clock(*time, *offset));
                    return None;
                }
                Record::Group(name, ..) => {
                    groups.push((*name).into());
                    return None;
                }
                Record::Series(..) | Record::Received(..) => return None,
                Record::Target(number, _, counts) => {
                    group = groups.get(*number as usize).cloned();
                    if !is_complete {
                        *counts = TargetCounts::default();
                    }
                }
                Record::TargetRtt(..) | Record::Scheduled(..) if !is_complete => {
                    return None;
                }
                Record::TargetRtt(..) | Record::Scheduled(..) | Record::Silence(..) => {}
                Record::Service(_, SavedSession { counts, at, memory, .. }) => {
                    if !is_complete {
                        *counts = ServiceCounts::default();
                    }
                    (*at, memory.details.restart) = match &convert {
                        Some(convert) => (
                            convert(*at).min(clock::monotonic()),
                            memory.details.restart.by_clock(convert),
                        ),
                        None => (Moment(0), PlannedRestart::default()),
                    };
                }
            }
            Some((group.clone()?, record))
        })
    }

    /// Returns the records of the targets that `fleet` lacks while their discovery source is unread.
    fn missing_in<'a>(
        &'a self,
        fleet: &Fleet,
        has_verdicts: bool,
    ) -> impl Iterator<Item = Record<'a>> {
        let numbers = group_numbers(fleet);
        let mut is_missing = false;
        self.target_records(has_verdicts).filter_map(move |(group, mut record)| {
            if let Record::Target(number, name, _) = &mut record {
                let id = TargetId { group, target: (*name).into() };
                is_missing = fleet.is_incomplete(&id.group) && fleet.find(&id).is_none();
                *number = numbers.get(&*id.group).copied().unwrap_or(u32::MAX);
            }
            is_missing.then_some(record)
        })
    }
}

fn group_numbers(fleet: &Fleet) -> HashMap<&str, u32> {
    fleet.groups.iter().map(|group| &*group.name).zip(0..).collect()
}

/// Finds the targets of the last run in the fleet. It tries the next index first, because the order rarely changes and a million
/// lookups take a second.
struct TargetFinder<'a> {
    fleet: &'a Fleet,
    /// The one after the last that was found.
    next: TargetIndex,
    /// A buffer for its name.
    label: String,
}

impl TargetFinder<'_> {
    fn find(&mut self, group: &Arc<str>, name: &str) -> Option<TargetIndex> {
        let is_next = self.fleet.target(self.next).is_some_and(|target| {
            self.label.clear();
            // Writing to a string cannot fail.
            let _ = write!(self.label, "{}", target.label());
            self.label == name && self.fleet.group_of(target).name == *group
        });
        let found = if is_next {
            self.next
        } else {
            let group = group.clone();
            let target = name.into();
            self.fleet.find(&TargetId { group, target })?
        };
        self.next = TargetIndex(found.0 + 1);
        Some(found)
    }
}

/// Returns the histogram of a [`Record::TargetRtt`].
fn from_sparse(buckets: &[(u8, u32)], sum_ns: u64) -> RttHistogram {
    let mut rtt = RttHistogram { sum_ns, ..RttHistogram::EMPTY };
    for &(bucket, pongs) in buckets {
        if let Some(count) = rtt.buckets.get_mut(usize::from(bucket)) {
            *count = pongs;
        }
    }
    rtt
}
