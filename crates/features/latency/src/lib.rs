//! The history of delay and loss: a [`Summary`] for each series and step, in steps that grow with
//! age. See `docs/reference/loss.md`.
//!
//! [`Samples`] collects one minute, the [`Store`] writes it and merges it into coarser steps, and [`read`] returns a series. A
//! thread samples the rows of the probers. Times are in seconds since the Unix epoch.
//!
//! Steps are dated by the wall clock. If the clock is set forward, the graph has a gap. If it is
//! set back, the repeated minutes replace the earlier ones.
//!
//! Killing the monitor loses at most the current minute. A minute with less than 15 s of samples is
//! a gap.
//!
//! A slow, full or damaged disk causes gaps in the graph, and nothing else. The monitor logs
//! damaged files, and names them below the graph and in the field `damage` of the API's response.
//!
//! The history has its own store. `RRDtool` and Whisper keep a file for each series, so a minute of
//! 10,000 hosts dirties 10,000 pages. Embedded databases such as tsink store each of the eight
//! numbers of a step as a series, and promise no size.

#![forbid(unsafe_code)]

mod api;
mod board;
mod counts;
mod endpoints;
mod feature;
mod outline;
mod period;
mod rank;
mod read;
mod record;
mod recorder;
mod samples;
mod segment;
mod series;
mod store;
mod summary;

pub use self::{
    board::Series,
    counts::PingCounts,
    endpoints::PingEndpoints,
    feature::Latency,
    period::{PeriodGraph, PeriodSummaries, summarize},
    read::{Point, read},
    recorder::fine::record_fine_steps,
    samples::{HostState, Samples},
    store::Store,
    summary::{PERCENTILES, Summary},
};

/// Files in which steps were lost.
pub type DamagedFiles = std::collections::BTreeSet<std::path::PathBuf>;

/// The name of its folder, in the storage folder.
pub const FOLDER: &str = "latency";

/// What a series takes when all tiers are full, bytes.
pub const SERIES_SIZE: u64 = 200_000;

/// One resolution of the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tier {
    /// The length of a step, as people write it. It is also the name of its folder.
    pub name: &'static str,
    /// The length of a step in seconds.
    pub step: u64,
    /// For how many days it is kept.
    pub days: u64,
    /// The steps in one file.
    rows: u64,
}

/// All tiers, the finest first. Each step is a whole number of the finer ones.
pub const TIERS: [Tier; 4] = [
    Tier::new("1m", 60, 2, 240),
    Tier::new("15m", 900, 14, 96),
    Tier::new("1h", 3_600, 366, 240),
    Tier::new("12h", 43_200, 366, 60),
];

/// The steps that only the demo records. They are not merged into the other tiers.
const FINE_TIER: Tier = Tier::new("5s", 5, 0, 60);

/// For how many seconds they are kept.
const FINE_SPAN: u64 = 900;

impl Tier {
    const fn new(name: &'static str, step: u64, days: u64, rows: u64) -> Self {
        Self { name, step, days, rows }
    }

    /// Returns the finest tier that still has `since` at `now`, and at most `points` steps from then to `until`.
    pub fn fitting([since, until]: [u64; 2], now: u64, points: u64) -> Self {
        let fits = |tier: &Self| {
            now.saturating_sub(since) <= tier.days * 86_400
                && until.saturating_sub(since) <= points * tier.step
        };
        TIERS.into_iter().find(fits).unwrap_or(TIERS[TIERS.len() - 1])
    }

    /// Returns this tier and then the finer ones, which have the steps that it lacks so far.
    fn sources(self) -> impl Iterator<Item = Self> {
        let finer = TIERS.into_iter().filter(move |tier| tier.step < self.step);
        std::iter::once(self).chain(finer.rev())
    }

    /// Returns when the step with this time begins.
    pub const fn floor(self, time: u64) -> u64 {
        time - time % self.step
    }
}

#[cfg(test)]
mod quarter_tests;
#[cfg(test)]
mod tests;
