//! Summarizes whole periods of many series, for reports.
//!
//! The five percentiles of a 12-hour step blur a daily peak. So even a year is read by the hour,
//! unless the hours were removed or are too many to read. A notice then says so.

use std::{collections::HashSet, io, ops::Range, path::Path};

use heartprobe_live::snapshot::Live;
use serde::{Deserialize, Serialize};

use crate::{
    DamagedFiles, PingCounts, Series, Summary, TIERS, Tier,
    api::steps::{LatencyStep, counted_steps},
    board::{LatencyBoard, note_damage},
    counts::COUNTS_FOLDER,
    rank::{Order, rank, rank_by_network},
    read::{read, scan},
    record::Record,
    segment,
};

const HOURS: Tier = TIERS[2];
const HALF_DAYS: Tier = TIERS[3];

/// Enough steps for a day in minutes, or for two months in hours.
const MAX_STEPS: u64 = 1_500;

/// Enough steps for the graph of a month in hours.
const GRAPH_STEPS: u64 = 750;

/// About this many steps of all series are in memory at once.
const BATCH_STEPS: u64 = 300_000;

/// A long period with more hours than this, in all series together, is read in half days. The
/// request would time out otherwise.
const MAX_HOURS: u64 = 3_000_000;

const COARSE: &str =
    "median and p95 are partly estimated from 12-hour steps, which can hide daily peaks";

/// The result of [`summarize`].
#[derive(Debug, Default)]
pub struct PeriodSummaries {
    /// One for each series; none if the monitor records no history. `observed` is in seconds.
    pub summaries: Vec<Summary>,
    /// The pings of each series; `None` unless they were counted for the whole time of its summary.
    pub counts: Vec<Option<PingCounts>>,
    /// The graphs of the series with the most unreachable time and loss, the worst first.
    pub graphs: Vec<PeriodGraph>,
    /// The series whose delay and loss now include HTTP or TLS targets.
    pub with_requests: HashSet<Series>,
    /// Notices of damaged files and of estimates.
    pub notices: Vec<String>,
}

/// The steps of a zone or group in a period.
#[derive(Debug, Serialize, Deserialize)]
pub struct PeriodGraph {
    scope: String,
    step_seconds: u64,
    steps: Vec<LatencyStep>,
}

/// Merges the steps of each series that overlap `times`, and reads up to `graphs` graphs.
///
/// # Errors
/// If the folder of the history cannot be listed.
pub fn summarize(
    live: &Live,
    series: &[Series],
    times: &Range<u64>,
    graphs: usize,
    now: u64,
) -> io::Result<PeriodSummaries> {
    let board = live.extensions.board::<LatencyBoard>();
    let Some(folder) = board.folder.get() else {
        return Ok(PeriodSummaries::default());
    };
    let mut reader = PeriodReader::new(folder, times, series.len())?;
    let tier = board.tier_for(times, now, MAX_STEPS);
    let summaries = reader.summaries(series, tier)?;
    let counts = reader.sums::<PingCounts>(&folder.join(COUNTS_FOLDER), series, tier)?;
    let counts = counts.into_iter().zip(&summaries);
    let counts: Vec<_> =
        counts.map(|(counts, summary)| counts.covers(summary, 1).then_some(counts)).collect();
    let recorded = series.iter().zip(counts.iter().copied()).zip(&summaries);
    let recorded = recorded.filter(|(_, summary)| graphs > 0 && summary.observed > 0.0);
    let recorded: Vec<_> = recorded.map(|(counted, _)| counted).collect();
    let graphs = reader.graphs(&recorded, board.tier_for(times, now, GRAPH_STEPS), graphs)?;
    let notices = [note_damage(reader.damaged), reader.is_coarse.then(|| COARSE.to_owned())];
    Ok(PeriodSummaries {
        summaries,
        counts,
        graphs,
        with_requests: board.outline.load().with_requests.clone(),
        notices: notices.into_iter().flatten().collect(),
    })
}

struct PeriodReader<'a> {
    folder: &'a Path,
    /// The period, without the time before the first stored step.
    times: Range<u64>,
    /// Before this time, only half days are read.
    hours_since: u64,
    /// Whether a summary includes a half day.
    is_coarse: bool,
    damaged: DamagedFiles,
}

impl<'a> PeriodReader<'a> {
    fn new(folder: &'a Path, times: &Range<u64>, series: usize) -> io::Result<Self> {
        let mut starts = [times.end; TIERS.len()];
        for (start, tier) in starts.iter_mut().zip(TIERS) {
            *start = segment::list(folder, tier)?.first().map_or(*start, |name| name.first);
        }
        let [.., hours, half_days] = starts;
        let first = HALF_DAYS.floor(starts.into_iter().fold(times.end, u64::min));
        let times = times.start.max(first)..times.end;
        let length = times.end.saturating_sub(times.start) / HOURS.step;
        Ok(Self {
            folder,
            times,
            hours_since: if length > MAX_STEPS && length * series as u64 > MAX_HOURS {
                u64::MAX
            } else if half_days < HALF_DAYS.floor(hours) {
                hours.next_multiple_of(HALF_DAYS.step)
            } else {
                0
            },
            is_coarse: false,
            damaged: DamagedFiles::new(),
        })
    }

    /// Returns the tier to read from `start` on, and until when.
    fn part(&self, start: u64, wanted: Tier) -> (Tier, u64) {
        if wanted.step < HOURS.step {
            (wanted, u64::MAX)
        } else if start < self.hours_since {
            (HALF_DAYS, self.hours_since)
        } else {
            (HOURS, u64::MAX)
        }
    }

    fn summaries(&mut self, series: &[Series], wanted: Tier) -> io::Result<Vec<Summary>> {
        self.sums(self.folder, series, wanted)
    }

    /// Merges the records in `folder` into one for each series.
    fn sums<R: Record>(
        &mut self,
        folder: &Path,
        series: &[Series],
        wanted: Tier,
    ) -> io::Result<Vec<R>> {
        let hours = self.times.end.saturating_sub(self.times.start) / HOURS.step;
        let batch = BATCH_STEPS / hours.clamp(MAX_STEPS, 24 * HOURS.days);
        let mut sums = Vec::new();
        for batch in series.chunks(batch as usize) {
            let keys: Vec<_> = batch.iter().map(Series::key).collect();
            let mut steps = vec![Vec::new(); keys.len()];
            let mut start = self.times.start;
            while start < self.times.end {
                let (tier, end) = self.part(start, wanted);
                let part = start..end.min(self.times.end);
                let take = |at: usize, record: R, source: Tier| {
                    self.is_coarse |= source == HALF_DAYS;
                    steps[at].push((record, source.step as f64));
                };
                scan(folder, &keys, tier, part, &mut self.damaged, take)?;
                start = end;
            }
            sums.extend(steps.iter().map(|steps| R::merge(steps)));
        }
        Ok(sums)
    }

    fn graphs(
        &mut self,
        series: &[(&Series, Option<PingCounts>)],
        wanted: Tier,
        count: usize,
    ) -> io::Result<Vec<PeriodGraph>> {
        let tier = if self.is_coarse { HALF_DAYS } else { wanted };
        let folder = self.folder;
        let times = &self.times;
        let damaged = &mut self.damaged;
        let keys: Vec<_> = series.iter().map(|(series, _)| series.key()).collect();
        let mut ranked = rank(folder, &keys, tier, times.clone(), Order::Worst, damaged)?;
        rank_by_network(&mut ranked, |at| Some(series[at].1?.unreachable));
        let mut graphs = Vec::new();
        for (at, _) in ranked.into_iter().take(count) {
            let points = read(folder, keys[at], tier, times.clone(), damaged)?;
            graphs.push(PeriodGraph {
                scope: series[at].0.name().to_owned(),
                step_seconds: tier.step,
                steps: counted_steps(points, folder, keys[at], tier, times, damaged)?,
            });
        }
        Ok(graphs)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;

    #[test]
    fn half_days_replace_hours_that_are_gone_or_too_many() {
        let folder = tempfile::tempdir().unwrap();
        let series = [Series::group("web")];
        let store = Store::new(folder.path().into(), u64::MAX);
        let times = 3 * 86_400..73 * 86_400;
        let step = [(series[0].key(), Summary { observed: 1.0, ..Summary::default() })];
        for tier in [HOURS, HALF_DAYS] {
            for time in times.clone().step_by(tier.step as usize) {
                store.write(tier, time, &step).unwrap();
            }
        }
        let is_coarse = |count| {
            let mut reader = PeriodReader::new(folder.path(), &times, count).unwrap();
            let all = reader.summaries(&series, HALF_DAYS).unwrap()[0];
            assert_eq!(all.observed as u64, 70 * 86_400);
            reader.is_coarse
        };
        assert_eq!([1_000, 2_000].map(is_coarse), [false, true]);
        std::fs::remove_file(&segment::list(folder.path(), HOURS).unwrap()[0].path).unwrap();
        assert!(is_coarse(1));
    }

    #[test]
    fn failed_services_do_not_rank_a_graph() {
        let folder = tempfile::tempdir().unwrap();
        // The name, the loss, the downtime, and the unreachable time if the pings were counted.
        let groups = [
            ("zombies", 0.0, 0.9, Some(0.0)),
            ("lossy", 0.1, 0.0, Some(0.0)),
            ("uncounted", 0.0, 0.2, None),
            ("cut", 0.0, 0.3, Some(0.3)),
        ];
        let series = groups.map(|(name, ..)| Series::group(name));
        let mut step = Vec::new();
        let mut counted = Vec::new();
        for (series, (_, loss, down, unreachable)) in series.iter().zip(groups) {
            let summary = Summary { loss: Some(loss), observed: 1.0, down, ..Summary::default() };
            step.push((series.key(), summary));
            let counts =
                unreachable.map(|unreachable| PingCounts { unreachable, ..PingCounts::default() });
            counted.push((series, counts));
        }
        let store = Store::new(folder.path().into(), u64::MAX);
        store.write(HOURS, 86_400, &step).unwrap();
        let mut reader = PeriodReader::new(folder.path(), &(86_400..90_000), 4).unwrap();
        let graphs = reader.graphs(&counted, HOURS, 3).unwrap();
        let scopes: Vec<_> = graphs.iter().map(|graph| &graph.scope).collect();
        assert_eq!(scopes, ["group=cut", "group=uncounted", "group=lossy"]);
    }
}
