//! Writes minutes, merges them into the coarser tiers, and removes what is too old or too much.
//!
//! Coarser steps are merged from the files, so a kill loses only the minute that was being collected.
//!
//! At the limit of the size, the oldest `1h` steps go first.

use std::{
    collections::{BTreeMap, HashMap},
    fs, io,
    path::{Path, PathBuf},
};

use crate::{
    DamagedFiles, FINE_SPAN, FINE_TIER, PingCounts, Summary, TIERS, Tier,
    counts::COUNTS_FOLDER,
    record::Record,
    samples::percentiles,
    segment::{self, Segment, SegmentName},
};
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_rows::packed_rtt::PackedRtt;

/// The samples of a series in the current quarter of an hour.
#[derive(Debug, Default)]
struct Quarter {
    minutes: usize,
    rtts: Vec<PackedRtt>,
}

/// The writer of a folder.
#[derive(Debug)]
pub struct Store {
    folder: PathBuf,
    most_bytes: u64,
    /// The last minute that was written.
    last: Option<u64>,
    damaged: DamagedFiles,
    quarters: BTreeMap<u64, Quarter>,
}

impl Store {
    /// Creates the writer of a folder whose files may have so many bytes.
    pub const fn new(folder: PathBuf, most_bytes: u64) -> Self {
        Self {
            folder,
            most_bytes,
            last: None,
            damaged: DamagedFiles::new(),
            quarters: BTreeMap::new(),
        }
    }

    /// Writes the minute that begins at `time`, with the summary of each series by its key, which is not 0.
    ///
    /// # Errors
    /// If the disk fails. That minute is lost, and the next call continues.
    pub fn append(&mut self, time: u64, series: &[(u64, Summary)]) -> io::Result<()> {
        self.append_with_counts(time, series, &[])
    }

    /// Like [`Self::append`], with the numbers of pings of some series.
    pub(crate) fn append_with_counts(
        &mut self,
        time: u64,
        series: &[(u64, Summary)],
        counts: &[(u64, PingCounts)],
    ) -> io::Result<()> {
        let last = match self.last {
            None => self.last_on_disk(time)?,
            last => last,
        };
        let is_new_quarter = last.is_none_or(|last| TIERS[1].floor(last) != TIERS[1].floor(time));
        // First, so that a full disk can recover.
        if is_new_quarter || self.last.is_none() {
            self.prune(time)?;
        }
        // Before the summaries, so that neither a reader nor a restart finds a step without its
        // counts. A failure here must not cost the summaries.
        let counted = self.append_counts(last, time, counts);
        for (finer, tier, ended) in ended_steps(last, time) {
            let merged = self.merge(finer, tier, ended)?;
            self.write(tier, ended, &merged)?;
        }
        // After a step of the clock, repeated minutes replace the earlier ones.
        if is_new_quarter || last >= Some(time) {
            self.quarters.clear();
        }
        self.write(TIERS[0], time, series)?;
        self.last = Some(time);
        counted
    }

    /// Merges the counts of the steps that have ended since the `last` minute, and writes a minute.
    fn append_counts(
        &mut self,
        last: Option<u64>,
        time: u64,
        counts: &[(u64, PingCounts)],
    ) -> io::Result<()> {
        let folder = self.folder.join(COUNTS_FOLDER);
        for (finer, tier, ended) in ended_steps(last, time) {
            let parts = parts_of_step(&folder, finer, tier, ended, &mut self.damaged)?;
            let sums = parts.iter().map(|(&key, parts)| (key, PingCounts::merge(parts)));
            write_step(&folder, tier, ended, &sums.collect::<Vec<_>>())?;
        }
        write_step(&folder, TIERS[0], time, counts)
    }

    /// Returns the folders of the summaries and of the counts.
    fn folders(&self) -> [PathBuf; 2] {
        [self.folder.clone(), self.folder.join(COUNTS_FOLDER)]
    }

    /// Keeps the samples of the minute that was just appended, for its step of 15 minutes. The
    /// percentiles of a host's minutes can miss the median of that step by a tenth.
    pub(crate) fn keep_rtts(&mut self, series: Vec<(u64, Vec<PackedRtt>)>) {
        for (key, rtts) in series {
            let quarter = self.quarters.entry(key).or_default();
            quarter.minutes += 1;
            quarter.rtts.extend(rtts);
        }
    }

    /// Writes a step of [`FINE_TIER`], and removes the expired ones.
    pub(crate) fn append_fine(
        &self,
        time: u64,
        series: &[(u64, Summary)],
        counts: &[(u64, PingCounts)],
    ) -> io::Result<()> {
        for folder in self.folders() {
            for name in segment::list(&folder, FINE_TIER)? {
                if name.times(FINE_TIER).end + FINE_SPAN < time {
                    fs::remove_file(name.path)?;
                }
            }
        }
        let counted = write_step(&self.folder.join(COUNTS_FOLDER), FINE_TIER, time, counts);
        self.write(FINE_TIER, time, series).and(counted)
    }

    /// Returns the damaged files that it has met since the last call.
    pub fn take_damaged(&mut self) -> DamagedFiles {
        std::mem::take(&mut self.damaged)
    }

    /// Returns the last minute that was written until `time`. Later ones come from a clock that was ahead.
    fn last_on_disk(&self, time: u64) -> io::Result<Option<u64>> {
        let tier = TIERS[0];
        let names = segment::list(&self.folder, tier)?;
        let mut written = names
            .iter()
            .rev()
            .filter(|name| name.first <= time)
            .filter_map(|name| Some(name.open(tier, false)?.written()));
        Ok(written.find(|times| !times.is_empty()).map(|times| time.min(times.end - tier.step)))
    }

    /// Returns the step of a tier at `time`, from the steps of the finer one.
    fn merge(&mut self, finer: Tier, tier: Tier, time: u64) -> io::Result<Vec<(u64, Summary)>> {
        let parts = parts_of_step(&self.folder, finer, tier, time, &mut self.damaged)?;
        Ok(parts
            .into_iter()
            .map(|(key, parts)| {
                let mut summary = Summary::merge(&parts);
                // After a restart, only the files have the earlier minutes.
                if tier == TIERS[1]
                    && let Some(quarter) = self.quarters.get_mut(&key)
                    && quarter.minutes == parts.len()
                {
                    summary.rtts = percentiles(&mut quarter.rtts);
                }
                (key, summary)
            })
            .collect())
    }

    /// Writes one step of a tier, without merging or pruning.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn write(&self, tier: Tier, time: u64, series: &[(u64, Summary)]) -> io::Result<()> {
        write_step(&self.folder, tier, time, series)
    }

    /// Removes the oldest segments. Age is measured in recorded steps, so a wrong clock removes nothing. Segments after `now` have an
    /// allowance of their own: if the clock was ahead for days, they must not displace the present.
    fn prune(&mut self, now: u64) -> io::Result<()> {
        let folders = self.folders();
        let mut tiers = Vec::new();
        for (folder, tier) in folders.iter().flat_map(|folder| TIERS.map(|tier| (folder, tier))) {
            let mut kept = Vec::new();
            let mut seconds = [0; 2];
            for name in segment::list(folder, tier)?.into_iter().rev() {
                let seconds = &mut seconds[usize::from(name.first > now)];
                if *seconds >= tier.days * 86_400 {
                    fs::remove_file(&name.path)?;
                    continue;
                }
                name.inspect(tier, &mut self.damaged, |segment| {
                    let written = segment.written();
                    *seconds += written.end - written.start;
                });
                kept.push((fs::metadata(&name.path)?.len(), name));
            }
            sort_by_rank(&mut kept, |(_, name)| name.first.abs_diff(now).into());
            tiers.push(kept);
        }
        let size =
            |files: &Vec<(u64, SegmentName)>| files.iter().map(|(bytes, _)| bytes).sum::<u64>();
        while tiers.iter().map(size).sum::<u64>() > self.most_bytes
            && let Some((_, farthest)) =
                tiers.iter_mut().max_by_key(|files| size(files)).and_then(Vec::pop)
        {
            fs::remove_file(farthest.path)?;
        }
        Ok(())
    }
}

/// Returns the steps that have ended between the `last` minute and the one at `time`, the finest
/// first: the tier that each is merged from, its own tier, and its start.
fn ended_steps(last: Option<u64>, time: u64) -> impl Iterator<Item = (Tier, Tier, u64)> {
    TIERS.array_windows().filter_map(move |&[finer, tier]| {
        let start = tier.floor(last?);
        (start != tier.floor(time)).then_some((finer, tier, start))
    })
}

/// Returns the finer records within the step of a tier at `time`, by key, each with its fraction of the step.
fn parts_of_step<R: Record>(
    folder: &Path,
    finer: Tier,
    tier: Tier,
    time: u64,
    damaged: &mut DamagedFiles,
) -> io::Result<HashMap<u64, Vec<(R, f64)>>> {
    let times = time..time + tier.step;
    let mut steps = HashMap::new();
    segment::visit(folder, finer, &times, damaged, |segment| {
        let keys = segment.keys();
        let rows = segment.steps(&times).map(|step| (step, segment.read::<R>(step, 0, &keys)));
        steps.extend(rows.filter(|(_, row)| !row.is_empty()));
    })?;
    let mut parts: HashMap<u64, Vec<_>> = HashMap::new();
    for (key, record) in steps.into_values().flatten() {
        parts.entry(key).or_default().push((record, finer.step as f64 / tier.step as f64));
    }
    Ok(parts)
}

fn write_step<R: Record>(
    folder: &Path,
    tier: Tier,
    time: u64,
    series: &[(u64, R)],
) -> io::Result<()> {
    if series.is_empty() {
        return Ok(());
    }
    let names = segment::list(folder, tier)?;
    let current = names.iter().rfind(|name| name.first <= time);
    let current = current.filter(|name| name.times(tier).contains(&time));
    if let Some(segment) = current.and_then(|name| name.open(tier, true))
        && segment.write(time, series)?
    {
        return Ok(());
    }
    Segment::create(folder, tier, time, series.len())?.write(time, series).map(drop)
}
