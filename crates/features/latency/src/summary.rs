//! Delay, loss and availability of a series during one step, and their twelve bytes on disk.

use crate::record::{OBSERVED_BITS, RATIO_BITS, RECORD, Record, most, seal, unseal};

/// The percentiles of round-trip times that are kept.
pub const PERCENTILES: [u8; 5] = [5, 25, 50, 75, 95];

/// The fraction of all pings that each percentile stands for when steps are merged. Each lies in the
/// middle of its fraction, or every merge would move it. The outer ones also suit a host's minute,
/// where they are the extremes of twelve samples.
const MASSES: [f64; 5] = [0.1, 0.3, 0.2, 0.3, 0.1];

/// The bits of a round-trip time.
const RTT_BITS: u32 = 10;

/// Round-trip times are logarithms from 1 µs, with so many steps for each doubling: right to 0.8 %, up to 4.8 s.
const RTT_STEPS: f64 = 46.0;

/// One step of one series. Fractions are of 1.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Summary {
    /// The [`PERCENTILES`] of the round-trip times, ns; `None`: there was no reply. They end at
    /// 4.29 s, which stands for all longer times.
    pub rtts: Option<[u32; 5]>,
    /// The fraction of pings that live hosts lost; `None`: there was no reply.
    pub loss: Option<f64>,
    /// The fraction of the step in which the hosts were judged, and not in maintenance.
    pub observed: f64,
    /// The fraction of that time in which they were down.
    pub down: f64,
    /// Whether most of it was maintenance.
    pub is_maintenance: bool,
}

impl Summary {
    /// Merges the summaries of parts of a step, each with its fraction of the step. Percentiles are those of the mixture.
    pub fn merge(parts: &[(Self, f64)]) -> Self {
        let sum = |of: &dyn Fn(&Self) -> f64| {
            parts.iter().map(|(part, length)| of(part) * length).sum::<f64>()
        };
        // Hosts in maintenance are not observed, but still answer.
        let pings = |part: &Self| (part.observed * (1.0 - part.down)).max(0.02);
        let rtts =
            parts.iter().filter_map(|(part, length)| Some((part.rtts?, pings(part) * length)));
        let mut rtts: Vec<_> = rtts
            .flat_map(|(rtts, weight)| rtts.into_iter().zip(MASSES.map(|mass| mass * weight)))
            .collect();
        rtts.sort_unstable_by_key(|(rtt, _)| *rtt);
        let all: f64 = rtts.iter().map(|(_, weight)| weight).sum();
        let ranked = |last: u32, percent: f64| {
            let mut left = all * percent / 100.0;
            let found = rtts.iter().find(|(_, weight)| {
                left -= weight;
                left <= 0.0
            });
            found.map_or(last, |(rtt, _)| *rtt)
        };
        // With an even number of parts, a percentile often lies exactly between two times.
        let percentile = |last, percent: u8| {
            let [lower, upper] = [-1e-6, 1e-6].map(|side| ranked(last, f64::from(percent) + side));
            lower.midpoint(upper)
        };
        let with_loss = sum(&|part| part.loss.map_or(0.0, |_| pings(part)));
        let observed = sum(&|part| part.observed);
        Self {
            rtts: rtts.last().map(|&(last, _)| PERCENTILES.map(|one| percentile(last, one))),
            loss: (with_loss > 0.0)
                .then(|| sum(&|part| part.loss.unwrap_or(0.0) * pings(part)) / with_loss),
            observed,
            down: sum(&|part| part.down * part.observed) / observed.max(f64::MIN_POSITIVE),
            is_maintenance: parts.iter().any(|(part, _)| part.is_maintenance),
        }
    }
}

impl Record for Summary {
    fn merge(parts: &[(Self, f64)]) -> Self {
        Self::merge(parts)
    }

    fn encode(&self, key: u64, time: u64) -> [u8; RECORD] {
        let mut word = 0_u128;
        let mut push = |value: f64, bits: u32| {
            word = word << bits | (value.round() as u128).min((1 << bits) - 1);
        };
        for rtt in self.rtts.map_or([None; 5], |rtts| rtts.map(Some)) {
            push(
                rtt.map_or(0.0, |rtt| 1.0 + (f64::from(rtt) / 1e3).max(1.0).log2() * RTT_STEPS),
                RTT_BITS,
            );
        }
        // Square roots keep small fractions precise. The loss is never 0, so no record looks like a hole.
        push(
            self.loss.map_or(1.0, |loss| 2.0 + loss.sqrt() * (most(RATIO_BITS) - 2.0)),
            RATIO_BITS,
        );
        push(self.down.sqrt() * most(RATIO_BITS), RATIO_BITS);
        push(self.observed * most(OBSERVED_BITS), OBSERVED_BITS);
        push(self.is_maintenance.into(), 1);
        seal(word, key, time)
    }

    fn decode(record: &[u8; RECORD], key: u64, time: u64) -> Option<Self> {
        let mut word = unseal(record, key, time).filter(|&word| word != 0)?;
        let mut pop = |bits: u32| {
            let value = word as u32 & ((1 << bits) - 1);
            word >>= bits;
            value
        };
        let is_maintenance = pop(1) == 1;
        let observed = f64::from(pop(OBSERVED_BITS)) / most(OBSERVED_BITS);
        let down = (f64::from(pop(RATIO_BITS)) / most(RATIO_BITS)).powi(2);
        let loss = pop(RATIO_BITS)
            .checked_sub(2)
            .map(|root| (f64::from(root) / (most(RATIO_BITS) - 2.0)).powi(2));
        let mut steps = [(); 5].map(|()| pop(RTT_BITS));
        steps.reverse();
        let rtt = |steps: u32| (((f64::from(steps) - 1.0) / RTT_STEPS).exp2() * 1e3) as u32;
        Some(Self {
            rtts: (steps[0] > 0).then(|| steps.map(rtt)),
            loss,
            observed,
            down,
            is_maintenance,
        })
    }
}
