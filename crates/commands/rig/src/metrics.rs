//! Reads a scrape, and what a monitor has counted of its pings.

use std::{
    io::{self, BufRead},
    time::Duration,
};

use heartprobe_os::clock;
use heartprobe_values::sample::Sample;
use heartprobe_verdicts::verdict::State;

use crate::quantiles::Histogram;

/// Calls `take` with each sample of a scrape.
///
/// # Errors
/// Errors of `text`, lines that are not in the format, and samples for which `take` returns `None`.
pub fn read(text: impl BufRead, take: impl FnMut(&Sample<'_>) -> Option<()>) -> io::Result<()> {
    read_some(text, &[""], take)
}

/// Works like [`read`], but of the many samples `heartprobe_target_NAME` and
/// `heartprobe_service_NAME` it parses only those whose `NAME` begins with one of `wanted`.
pub fn read_some(
    mut text: impl BufRead,
    wanted: &[&str],
    mut take: impl FnMut(&Sample<'_>) -> Option<()>,
) -> io::Result<()> {
    let mut buffer = String::new();
    while text.read_line(&mut buffer)? > 0 {
        let line = buffer.trim_end();
        let is_wanted = |name: &str| wanted.iter().any(|wanted| name.starts_with(wanted));
        let is_sample = !line.is_empty()
            && !line.starts_with('#')
            && line
                .strip_prefix("heartprobe_target_")
                .or_else(|| line.strip_prefix("heartprobe_service_"))
                .is_none_or(is_wanted);
        if is_sample && Sample::parse(line).as_ref().and_then(&mut take).is_none() {
            let what = format!("not a sample: {line:.80}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, what));
        }
        buffer.clear();
    }
    Ok(())
}

/// What one or more monitors have counted, since their start or between two scrapes.
#[derive(Clone, Debug, Default)]
pub struct Counts {
    /// The monotonic time of the scrape, or the time between the two.
    pub time: Duration,
    /// Pongs that counted.
    pub pongs: u64,
    /// Pings that were missed.
    pub missed: u64,
    /// Pings that were due and not sent.
    pub unsent: u64,
    /// How often a receive buffer overflowed.
    pub overflows: u64,
    /// Changes of verdicts, by the new state: `[state as usize]`.
    pub changes_to: [u64; State::ALL.len()],
    /// How late pings left, s.
    pub lag: Histogram,
}

impl Counts {
    /// Returns zeros for a scrape at this moment.
    pub fn now() -> Self {
        Self { time: Duration::from_nanos(clock::monotonic().0), ..Self::default() }
    }

    /// Adds a sample if it is one of these counters. Returns `None` if its labels are invalid.
    pub fn add(&mut self, sample: &Sample<'_>) -> Option<()> {
        let counter = match sample.name {
            "heartprobe_pongs_total" if ["ok", "late"].contains(&sample.label("fate")?) => {
                &mut self.pongs
            }
            "heartprobe_pings_missed_total" => &mut self.missed,
            "heartprobe_pings_unsent_total" => &mut self.unsent,
            "heartprobe_receive_overflows_total" => &mut self.overflows,
            "heartprobe_state_changes_total" => {
                let name = sample.label("state")?;
                &mut self.changes_to[State::ALL.iter().position(|state| state.name() == name)?]
            }
            _ => return self.lag.add("heartprobe_ping_lag_seconds", sample),
        };
        *counter += sample.value as u64;
        Some(())
    }

    /// Returns what was counted since `before`. A counter that a restart has reset counts as zero.
    pub fn since(&self, before: &Self) -> Self {
        let changes =
            |state: usize| self.changes_to[state].saturating_sub(before.changes_to[state]);
        Self {
            time: self.time.saturating_sub(before.time),
            pongs: self.pongs.saturating_sub(before.pongs),
            missed: self.missed.saturating_sub(before.missed),
            unsent: self.unsent.saturating_sub(before.unsent),
            overflows: self.overflows.saturating_sub(before.overflows),
            changes_to: std::array::from_fn(changes),
            lag: self.lag.since(&before.lag),
        }
    }

    /// Returns the number of changes to any state.
    pub fn changes(&self) -> u64 {
        self.changes_to.iter().sum()
    }

    /// Returns the pings that were judged per second between two scrapes.
    pub fn rate(&self) -> f64 {
        (self.pongs + self.missed) as f64 / self.time.as_secs_f64()
    }
}
