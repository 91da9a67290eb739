//! Learns the usual round-trip time of a target, and detects when the target stays much slower. The state fits into one 64-bit word.
//!
//! The monitor learns a host's usual round-trip time from one sample every 30 s. Learning takes
//! `slow_after`. The monitor saves what it has learnt for its next run.
//!
//! A slow host recovers when it has been fast again for `slow_after`. If it stays slow for twelve
//! times `slow_after`, an hour by default, the new level becomes the usual one and the incident
//! ends. The usual time silently follows a drift of up to 1 % a minute. A host that is
//! much faster for `slow_after` was slow while its time was learnt, and gets the new one.
//!
//! All these times stretch if the host's `interval` is above a tenth of `slow_after`.

use std::time::Duration;

/// Round-trip times are stored as logarithms, with this many steps per doubling.
const STEPS: f64 = 1_024.0;

/// A target is slow once its high samples outnumber its normal ones by this many.
const SLOW_SAMPLES: u8 = 10;

/// After this many samples, a slow level becomes the new baseline. That is twelve times as long as it takes to become slow.
const ADOPTED: u8 = 12 * SLOW_SAMPLES;

/// How far a normal sample moves the usual time: 0.5 %. Equal steps up and down make it follow the median.
const DRIFT: u16 = 8;

/// When a target is slower than usual.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct SlowPolicy {
    /// A high round-trip time exceeds this multiple of the usual one.
    pub factor: f64,
    /// A high round-trip time also exceeds the usual one by this much.
    pub margin: Duration,
    /// A round-trip time this far above the usual one is high, whatever the factor and the margin.
    pub rise: Option<Duration>,
    /// How long round-trip times must stay high.
    pub after: Duration,
}

impl Default for SlowPolicy {
    fn default() -> Self {
        Self {
            factor: 2.0,
            margin: Duration::from_millis(5),
            rise: None,
            after: Duration::from_mins(5),
        }
    }
}

impl SlowPolicy {
    /// Returns the time between two samples.
    pub fn sample_interval(&self) -> Duration {
        self.after / SLOW_SAMPLES.into()
    }

    fn is_high(&self, rtt: Duration, usual: Duration) -> bool {
        rtt > usual.mul_f64(self.factor).max(usual + self.margin)
            || self.rise.is_some_and(|rise| rtt > usual + rise)
    }
}

/// How a target's round-trip time compares with its usual one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Slowness {
    /// As usual, or not known yet.
    Usual,
    /// High, but not for long enough.
    Rising,
    /// Much slower than usual.
    Slow,
}

/// What was learnt from the round-trip times of a target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RttBaseline {
    usual: u16,
    /// The mean of the last high samples.
    high: u16,
    /// The low bits of the last sample's sequence number.
    seq: u8,
    /// Samples so far, while there are too few to judge. Beyond [`SLOW_SAMPLES`], it counts the
    /// much faster ones in a row.
    learnt: u8,
    /// High samples minus the others, from 0 to [`SLOW_SAMPLES`].
    evidence: u8,
    /// Samples since it became slow; 0: it is not.
    slow_for: u8,
}

fn encode(rtt: Duration) -> u16 {
    ((rtt.as_nanos() as f64).max(2.0).log2() * STEPS).round() as u16
}

fn decode(steps: u16) -> Duration {
    Duration::from_nanos((f64::from(steps) / STEPS).exp2() as u64)
}

/// Moves `value` towards `sample` by 1/`fraction` of the distance, and up by one doubling at most, so that an outlier has little
/// effect.
fn towards(value: u16, sample: u16, fraction: u8) -> u16 {
    let way = (i32::from(sample) - i32::from(value)) / i32::from(fraction);
    (i32::from(value) + way.min(STEPS as i32)) as u16
}

impl RttBaseline {
    /// Returns the baseline after the reply to ping `seq`. A reply that was sampled before changes nothing.
    #[must_use]
    pub fn after(mut self, seq: u32, rtt: Duration, policy: &SlowPolicy) -> Self {
        let sample = encode(rtt);
        // Two pings can share the low bits of their sequence numbers by chance, so the round-trip time is mixed in.
        let seq = (seq ^ seq >> 8 ^ rtt.subsec_nanos()) as u8;
        if self.learnt > 0 && seq == self.seq {
            return self;
        }
        self.seq = seq;
        if self.learnt < SLOW_SAMPLES {
            self.learnt += 1;
            self.usual = match self.learnt {
                1 => sample,
                // The first replies wait for ARP and cold caches: lower ones count more.
                _ if sample < self.usual => towards(self.usual, sample, 2),
                learnt => towards(self.usual, sample, learnt),
            };
            return self;
        }
        let is_low = policy.is_high(decode(self.usual), rtt);
        self.learnt = if is_low { self.learnt.saturating_add(1) } else { SLOW_SAMPLES };
        if self.learnt >= 2 * SLOW_SAMPLES {
            self.learnt = SLOW_SAMPLES;
            self.usual = sample;
        }
        let is_high = policy.is_high(rtt, decode(self.usual));
        if is_high {
            self.high = match self.evidence {
                0 => sample,
                _ => towards(self.high, sample, 4),
            };
            self.evidence = self.evidence.saturating_add(1).min(SLOW_SAMPLES);
        } else {
            self.evidence = self.evidence.saturating_sub(1);
            self.usual =
                sample.clamp(self.usual.saturating_sub(DRIFT), self.usual.saturating_add(DRIFT));
        }
        self.slow_for = match (self.slow_for, self.evidence) {
            (_, 0) | (0, ..SLOW_SAMPLES) => 0,
            (slow_for, _) => slow_for.saturating_add(1),
        };
        // A target that is just recovering must not adopt the level that it has left.
        if self.slow_for > ADOPTED && is_high {
            self.usual = self.high;
            self.evidence = 0;
            self.slow_for = 0;
        }
        self
    }

    /// Returns the baseline of a target whose delay may have been repaired. One more high sample
    /// makes it [`Slowness::Rising`] again.
    #[must_use]
    pub fn doubted(self) -> Self {
        Self { evidence: self.evidence.min(SLOW_SAMPLES / 2 - 1), slow_for: 0, ..self }
    }

    /// Returns how the recent round-trip times compare with the baseline.
    pub const fn slowness(self) -> Slowness {
        if self.slow_for > 0 {
            Slowness::Slow
        } else if self.evidence >= SLOW_SAMPLES / 2 {
            Slowness::Rising
        } else {
            Slowness::Usual
        }
    }

    /// Returns whether there are high samples that normal ones have not outweighed yet.
    pub const fn is_raised(self) -> bool {
        self.evidence > 0
    }

    /// Returns whether the target is still slow, but more than halfway to its recovery.
    pub const fn is_fading(self) -> bool {
        self.slow_for > 0 && self.evidence < SLOW_SAMPLES / 2
    }

    /// Returns whether the target is slow, and shows no sign of recovery.
    pub const fn is_fully_raised(self) -> bool {
        self.evidence >= SLOW_SAMPLES
    }

    /// Returns whether the sample after `before` has made a slow level the usual one.
    pub const fn has_adopted(self, before: Self) -> bool {
        before.slow_for >= ADOPTED && self.slow_for == 0 && self.usual == self.high
    }

    /// Returns the usual round-trip time, once it is known.
    pub fn usual(self) -> Option<Duration> {
        (self.learnt >= SLOW_SAMPLES).then(|| decode(self.usual))
    }

    /// Returns the round-trip time of a target that is slower than usual.
    pub fn high(self) -> Option<Duration> {
        (self.slowness() != Slowness::Usual).then(|| decode(self.high))
    }

    /// Packs the baseline into one word; 0 if nothing was learnt.
    pub fn to_bits(self) -> u64 {
        let [a, b] = self.usual.to_le_bytes();
        let [c, d] = self.high.to_le_bytes();
        u64::from_le_bytes([a, b, c, d, self.seq, self.learnt, self.evidence, self.slow_for])
    }

    /// Returns the baseline of a word, see [`RttBaseline::to_bits`].
    pub const fn from_bits(bits: u64) -> Self {
        let [.., seq, learnt, evidence, slow_for] = bits.to_le_bytes();
        Self { usual: bits as u16, high: (bits >> 16) as u16, seq, learnt, evidence, slow_for }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Samples runs of so many times (µs), and returns the baseline after each sample.
    fn trace(runs: &[(usize, u64)]) -> Vec<RttBaseline> {
        let times = runs.iter().flat_map(|&(count, micros)| vec![micros; count]);
        let mut baseline = RttBaseline::default();
        let sample = |(micros, seq)| {
            let next = baseline.after(seq, Duration::from_micros(micros), &SlowPolicy::default());
            baseline = RttBaseline::from_bits(next.to_bits());
            next
        };
        times.zip(1..).map(sample).collect()
    }

    fn slow(runs: &[(usize, u64)]) -> Vec<usize> {
        let samples = trace(runs).into_iter().enumerate();
        let slow = samples.filter(|(_, baseline)| baseline.slowness() == Slowness::Slow);
        slow.map(|(at, _)| at).collect()
    }

    #[test]
    fn lasting_rise_is_slow_and_then_usual() {
        let runs = [(20, 9_000), (200, 48_000)];
        assert_eq!(slow(&runs), (29..149).collect::<Vec<_>>());
        let millis = |time: Option<Duration>| time.map(|time| (time.as_secs_f64() * 1e3).round());
        let trace = trace(&runs);
        assert_eq!([trace[40].high(), trace[40].usual()].map(millis), [Some(48.0), Some(9.0)]);
        assert_eq!([trace[219].high(), trace[219].usual()].map(millis), [None, Some(48.0)]);
    }

    #[test]
    fn recovery_takes_as_long_as_the_rise() {
        assert_eq!(slow(&[(20, 9_000), (15, 48_000), (20, 9_000)]), (29..44).collect::<Vec<_>>());
    }

    #[test]
    fn peaks_and_small_rises_are_not_slow() {
        assert_eq!(slow(&[(20, 9_000), (9, 900_000), (20, 9_000)]), [0; 0]);
        assert_eq!(slow(&[(20, 200), (50, 4_000)]), [0; 0], "within the margin");
        assert_eq!(slow(&[(20, 100_000), (50, 180_000)]), [0; 0], "within the factor");
    }

    #[test]
    fn slow_first_reply_hides_no_later_rise() {
        assert!(!slow(&[(1, 900_000), (12, 9_000), (12, 30_000)]).is_empty());
    }

    #[test]
    fn time_that_was_learnt_while_slow_yields_to_a_lasting_faster_one() {
        let usual = |runs: &[_]| trace(runs).last().unwrap().usual().unwrap().as_micros();
        let repaired = [(2, 2_000), (34, 3_000_000), (10, 1_200)];
        assert!((1_190..1_210).contains(&usual(&repaired)));
        assert!(!slow(&[&repaired[..], &[(10, 100_000)]].concat()).iter().all(|&at| at < 46));
        let often_cached =
            [[(20, 50_000)].as_slice(), &[(3, 1_000), (7, 50_000)].repeat(30)].concat();
        assert_eq!(slow(&often_cached), [0; 0]);
    }

    #[test]
    fn one_reply_counts_once() {
        let usual = *trace(&[(20, 9_000)]).last().unwrap();
        let again = |baseline: RttBaseline, _| {
            baseline.after(77, Duration::from_secs(1), &SlowPolicy::default())
        };
        assert_eq!((0..50).fold(usual, again).slowness(), Slowness::Usual);
    }
}
