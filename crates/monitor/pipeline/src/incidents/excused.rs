//! What a host suffered during its maintenance is no evidence afterwards.
//!
//! The host's own loss history stays as it is, because retries and sessions rely on it.

use foldhash::{HashMap, HashSet};
use heartprobe_live::{maintenance::window_of_host, readings::TargetReading, snapshot::Snapshot};
use heartprobe_rows::Observed;
use heartprobe_verdicts::{
    baseline::RttBaseline,
    loss::{LossHistory, WINDOW},
};
use probe_common::index::TargetIndex;

/// With fewer pings since its window, a host cannot show that it is better off than its scope.
pub const MIN_PINGS: u32 = 6;

/// This monitor's own hosts that had loss or delay in a window.
#[derive(Debug, Default)]
pub struct Excused {
    /// For hosts with loss: their [`recorded`] pings when they were last seen in a window.
    lossy: HashMap<TargetIndex, u16>,
    /// The degraded hosts that were in a window at the last update.
    degraded: HashSet<TargetIndex>,
}

/// Returns how many pings have entered the loss history of a host, modulo 2^16.
fn recorded(observed: &Observed, host: TargetIndex) -> u16 {
    let [answered, lost] = observed.target_states.tally(host);
    answered.wrapping_add(lost)
}

impl Excused {
    /// Follows the windows. Both lists of hosts are sorted.
    pub fn update(
        &mut self,
        own: &Snapshot<'_>,
        troubled: &[TargetIndex],
        degraded: &[TargetIndex],
    ) {
        let observed = &own.live.observed;
        let is_in_window = |host: &TargetIndex| window_of_host(&own.maintenance, *host).is_some();
        self.lossy.retain(|&host, &mut then| {
            u32::from(recorded(observed, host).wrapping_sub(then)) < WINDOW
                && troubled.binary_search(&host).is_ok()
        });
        let lossy = troubled.iter().copied().filter(is_in_window);
        self.lossy.extend(lossy.map(|host| (host, recorded(observed, host))));
        self.lossy.shrink_to(2 * self.lossy.len());

        for &host in self.degraded.iter().filter(|host| !is_in_window(host)) {
            observed.quality.learn(host, RttBaseline::doubted);
        }
        self.degraded = degraded.iter().copied().filter(is_in_window).collect();
    }

    /// Returns the hosts that have had fewer than so many `pings` since their window.
    pub fn with_fewer(&self, pings: u32, observed: &Observed) -> impl Iterator<Item = TargetIndex> {
        self.lossy.iter().filter_map(move |(&host, &then)| {
            (u32::from(recorded(observed, host).wrapping_sub(then)) < pings).then_some(host)
        })
    }

    /// Returns the pings from which to measure the loss of some hosts. The short histories of a few
    /// would dilute it.
    pub fn histories(&self, observed: &Observed, readings: &[TargetReading<'_>]) -> Vec<u64> {
        let is_whole = |reading: &&TargetReading<'_>| !self.lossy.contains_key(&reading.index);
        let is_enough = 2 * readings.iter().filter(is_whole).count() >= readings.len();
        let measured = readings.iter().filter(|reading| !is_enough || is_whole(reading));
        measured.map(|reading| self.loss(observed, reading).pings()).collect()
    }

    /// Returns the pings of a host since its last window.
    pub fn loss(&self, observed: &Observed, reading: &TargetReading<'_>) -> LossHistory {
        let since = |&then| recorded(observed, reading.index).wrapping_sub(then);
        match self.lossy.get(&reading.index).map(since) {
            Some(pings) => reading.loss().latest(pings.into(), reading.class.loss),
            None => reading.loss(),
        }
    }
}
