//! Samples round-trip times into the hosts' baselines, and remembers when they rose and fell. Only
//! hosts with a recent rise take memory.

use std::time::Duration;

use foldhash::HashMap;
use heartprobe_fleet::Fleet;
use heartprobe_incidents::{Edge, Timing};
use heartprobe_rows::Observed;
use heartprobe_verdicts::baseline::{RttBaseline, SlowPolicy, Slowness};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

/// A rise is kept for this many samples after its end, so that the tracker can ask for it.
const KEPT_SAMPLES: u8 = 10;

/// A time in which a host was slower than usual. It is saved on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rise {
    /// Seconds since the Unix epoch; 0: not known well enough.
    start: u32,
    end: u32,
    is_now_usual: bool,
    #[serde(skip)]
    samples_since_end: u8,
}

/// The rises of this monitor's own hosts.
#[derive(Debug, Default)]
pub struct Delays {
    pub rises: HashMap<TargetIndex, Rise>,
    /// The times of the first and the last sample, and of the last one before a restart, in ms
    /// since the Unix epoch.
    first_sample: Option<u64>,
    pub last_sample: u64,
    pub last_run: u64,
}

impl Delays {
    /// Samples the last reply of each host at `time`.
    pub fn sample(&mut self, observed: &Observed, fleet: &Fleet, policy: &SlowPolicy, time: u64) {
        let first_sample = *self.first_sample.get_or_insert(time);
        for (host, target) in fleet.iter() {
            let (seq @ 1.., rtt) = observed.pong(host) else {
                continue;
            };
            let class = fleet.class_of(target);
            let mut policy = *policy;
            // The time of a connection includes the server's work, which varies by more than a path.
            if class.probe.is_connection() {
                policy.rise = None;
            }
            let before = observed.quality.baseline(host);
            observed
                .quality
                .learn(host, |baseline| baseline.after(seq, Duration::from_nanos(rtt), &policy));
            let after = observed.quality.baseline(host);
            if before.is_raised() || after.is_raised() {
                // The change lies between this reply and the one that was sampled before.
                let earliest = self.last_sample.saturating_sub(class.interval.as_millis() as u64);
                let earliest = if earliest < first_sample { self.last_run } else { earliest };
                let is_known =
                    Duration::from_millis(time.abs_diff(earliest)) <= 2 * Timing::MAX_ERROR;
                let changed = if is_known { earliest.midpoint(time) / 1_000 } else { 0 };
                self.note(host, before, after, changed as u32);
            } else if before.usual().is_none() && after.usual().is_some() {
                // Learning has just ended. If the same delay would now count as high, it rose at
                // an unknown time before.
                let repeated = after.after(seq ^ 1, Duration::from_nanos(rtt), &policy);
                if repeated.is_raised() {
                    self.rises.insert(host, Rise::default());
                }
            }
        }
        self.last_sample = time;
        self.rises.retain(|&host, rise| {
            rise.samples_since_end += u8::from(!observed.quality.baseline(host).is_raised());
            rise.samples_since_end <= KEPT_SAMPLES
        });
        self.rises.shrink_to(2 * self.rises.len());
    }

    fn note(&mut self, host: TargetIndex, before: RttBaseline, after: RttBaseline, changed: u32) {
        let rise = self.rises.entry(host).or_default();
        if !before.is_raised() {
            let continues_undated = rise.start == 0 && rise.samples_since_end == 1;
            *rise = Rise { start: if continues_undated { 0 } else { changed }, ..Rise::default() };
        } else if after.has_adopted(before) {
            rise.is_now_usual = true;
        } else if before.is_fully_raised() && !after.is_fully_raised() {
            rise.end = changed;
        } else if !after.is_raised() && before.slowness() != Slowness::Slow {
            self.rises.remove(&host);
        }
    }

    /// Returns when most of these hosts became slow, or ceased to be; `None` if they were not
    /// slower than usual, but overloaded.
    pub fn date(&self, hosts: &[TargetIndex], edge: Edge) -> Option<Timing> {
        let rises: Vec<_> = hosts.iter().filter_map(|host| self.rises.get(host)).collect();
        if 2 * rises.len() <= hosts.len() {
            return None;
        }
        let usual = rises.iter().filter(|rise| rise.is_now_usual).count();
        let mut times: Vec<_> = match edge {
            Edge::End if 2 * usual > rises.len() => return Some(Timing::Usual),
            Edge::End => rises.iter().map(|rise| rise.end).collect(),
            Edge::Start => rises.iter().map(|rise| rise.start).collect(),
        };
        times.sort_unstable();
        Some(match times[times.len() / 2] {
            0 => Timing::Noticed,
            seconds => Timing::Dated(u64::from(seconds) * 1_000),
        })
    }
}
