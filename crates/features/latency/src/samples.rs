//! Collects the samples of one series during a step.

use heartprobe_rows::packed_rtt::PackedRtt;

use crate::{PERCENTILES, PingCounts, Summary};

/// The maximum number of round-trip times per step. Beyond it, a random sample is kept.
const MAX_RTTS: usize = 1_024;

/// The samples of one host in a minute.
const RTTS_PER_HOST: usize = 12;

/// What a host was when it was sampled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostState {
    /// The host was up.
    Up,
    /// The host was down.
    Down,
    /// It was in maintenance.
    Maintenance,
    /// The monitor could not tell.
    Unknown,
}

/// The samples of a host, or of all hosts of a group or zone.
#[derive(Clone, Debug, Default)]
pub struct Samples {
    rtts: Vec<PackedRtt>,
    /// How many were offered, and how often those that are kept were halved.
    offered: u64,
    halvings: u32,
    answered: u64,
    lost: u64,
    /// By [`HostState`].
    states: [u32; 4],
    /// How much longer hosts were down than `states` say, in samples.
    correction: f64,
    /// The samples of pinged hosts that were reachable, and of those that were not.
    reach: [u32; 2],
}

impl Samples {
    /// Adds a sample of a host: its state, its newest round-trip time (ns), and its answered and lost pings since the last
    /// sample.
    pub fn add(&mut self, state: HostState, rtt: Option<u32>, [answered, lost]: [u16; 2]) {
        self.states[state as usize] += 1;
        self.answered += u64::from(answered);
        self.lost += u64::from(lost);
        let Some(rtt) = rtt else {
            return;
        };
        self.offered += 1;
        // Not every n-th one, which could always be a host of the same site.
        if self.offered.wrapping_mul(0x9e37_79b9_7f4a_7c15).leading_zeros() >= self.halvings {
            self.rtts.push(PackedRtt::new(rtt.into()));
        }
        if self.rtts.len() >= MAX_RTTS {
            self.rtts.sort_unstable();
            let mut is_kept = false;
            self.rtts.retain(|_| {
                is_kept = !is_kept;
                is_kept
            });
            self.halvings += 1;
        }
    }

    /// Moves the time of so many samples from up to down, or back if negative. Downtime that the
    /// step has no room for began in an earlier step, which is written, so it goes to a later one.
    pub(crate) fn correct_downtime(&mut self, samples: f64) {
        self.correction += samples;
    }

    /// Notes whether a pinged host was dead or cut off.
    pub(crate) fn note_reach(&mut self, is_unreachable: bool) {
        self.reach[usize::from(is_unreachable)] += 1;
    }

    /// Returns the pings so far; `None` without samples. `sampled` is as for [`Self::take`].
    pub(crate) fn counts(&self, sampled: f64) -> Option<PingCounts> {
        let [up, down, maintenance, unknown] = self.states.map(f64::from);
        let all = Some(up + down + maintenance + unknown).filter(|&all| all > 0.0)?;
        let [reachable, unreachable] = self.reach.map(f64::from);
        Some(PingCounts {
            sent: self.answered + self.lost,
            lost: self.lost,
            observed: sampled * (up + down) / all,
            unreachable: unreachable / (reachable + unreachable).max(1.0),
        })
    }

    /// Returns the round-trip times so far, unless they are more than one host gives in a minute.
    pub(crate) fn few_rtts(&self) -> Option<Vec<PackedRtt>> {
        (self.rtts.len() <= RTTS_PER_HOST).then(|| self.rtts.clone())
    }

    /// Returns the summary and starts again; `None` without samples. The monitor ran for the fraction `sampled` of the step.
    pub fn take(&mut self, sampled: f64) -> Option<Summary> {
        let [up, down, maintenance, unknown] = self.states.map(f64::from);
        let all = Some(up + down + maintenance + unknown).filter(|&all| all > 0.0)?;
        let pings = self.answered + self.lost;
        let summary = Summary {
            rtts: percentiles(&mut self.rtts),
            loss: (pings > 0).then(|| self.lost as f64 / pings as f64),
            observed: sampled * (up + down) / all,
            down: (down + self.correction).clamp(0.0, up + down) / (up + down).max(1.0),
            is_maintenance: 2.0 * maintenance >= all,
        };
        let mut rtts = std::mem::take(&mut self.rtts);
        rtts.clear();
        *self = Self { rtts, correction: (self.correction - up).max(0.0), ..Self::default() };
        Some(summary)
    }
}

/// Sorts the times and returns their [`PERCENTILES`] in nanoseconds, or `None` if there are none.
pub(crate) fn percentiles(rtts: &mut [PackedRtt]) -> Option<[u32; 5]> {
    rtts.sort_unstable();
    (!rtts.is_empty()).then(|| PERCENTILES.map(|percent| percentile(rtts, percent)))
}

/// Returns a percentile of sorted times, ns. Between two ranks it is their mean: the upper of the
/// two would make a host's median that of 54 % of its pings.
fn percentile(rtts: &[PackedRtt], percent: u8) -> u32 {
    let rank = rtts.len() * usize::from(percent);
    let [lower, upper] = [rank - 1, rank].map(|rank| rtts[rank / 100].nanos());
    lower.midpoint(upper) as u32
}
