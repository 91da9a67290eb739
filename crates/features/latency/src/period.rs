//! Summarizes whole periods of many series, for reports.

use std::{collections::HashSet, io, ops::Range};

use heartprobe_live::snapshot::Live;

use crate::{
    DamagedFiles, Series, Summary,
    board::{LatencyBoard, note_damage},
    read::scan,
};

/// Enough steps for a day in minutes, or for two months in hours.
const MAX_STEPS: u64 = 1_500;

/// The steps of this many series are in memory at once.
const BATCH: usize = 200;

/// The result of [`summarize`].
#[derive(Debug, Default)]
pub struct PeriodSummaries {
    /// One for each series; none if the monitor records no history. `observed` is in seconds.
    pub summaries: Vec<Summary>,
    /// The series whose delay and loss now include HTTP or TLS targets.
    pub with_requests: HashSet<Series>,
    /// A notice of the damaged files that affect them.
    pub damage: Option<String>,
}

/// Merges the steps of each series that overlap `times`.
///
/// # Errors
/// If the folder of the history cannot be listed.
pub fn summarize(
    live: &Live,
    series: &[Series],
    times: &Range<u64>,
    now: u64,
) -> io::Result<PeriodSummaries> {
    let board = live.extensions.board::<LatencyBoard>();
    let Some(folder) = board.folder.get() else {
        return Ok(PeriodSummaries::default());
    };
    let tier = board.tier_for(times, now, MAX_STEPS);
    let (mut summaries, mut damaged) = (Vec::new(), DamagedFiles::new());
    for batch in series.chunks(BATCH) {
        let keys: Vec<_> = batch.iter().map(Series::key).collect();
        let mut steps = vec![Vec::new(); keys.len()];
        scan(
            folder,
            &keys,
            tier,
            times.clone(),
            &mut damaged,
            |at, summary, source| {
                steps[at].push((summary, source.step as f64));
            },
        )?;
        summaries.extend(steps.iter().map(|steps| Summary::merge(steps)));
    }
    Ok(PeriodSummaries {
        summaries,
        with_requests: board.outline.load().with_requests.clone(),
        damage: note_damage(damaged),
    })
}
