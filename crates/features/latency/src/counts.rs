//! The pings of a group or zone during one step, and their twelve bytes on disk.
//!
//! A [`Summary`] has only fractions, and its downtime includes hosts whose services failed. A
//! carrier asks for numbers of pings, and only about the network. These records have files of their
//! own.

use crate::{
    Summary,
    record::{OBSERVED_BITS, RATIO_BITS, RECORD, Record, most, seal, unseal},
};

/// The subfolder of the history that has these records, in the same tiers and file format.
pub(crate) const COUNTS_FOLDER: &str = "pings";

/// Half a day of 397,000 pings a second fits, with a loss of 3 %.
const SENT_BITS: u32 = 34;
const LOST_BITS: u32 = 29;

/// The rounding error of an observed time, s: more than one unit of a 12-hour step, and less than
/// a missing minute.
const ROUNDING: f64 = 45.0;

/// One step of one group or zone.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct PingCounts {
    /// The pings that [`Summary::loss`] is a fraction of.
    pub sent: u64,
    /// How many of them were lost.
    pub lost: u64,
    /// As [`Summary::observed`], for the time that was counted.
    pub observed: f64,
    /// The fraction of that time in which pinged hosts were dead or cut off. Zombies reply.
    pub unreachable: f64,
}

impl PingCounts {
    /// Returns whether the pings were counted for as long as `summary` was observed. An `observed`
    /// of 1 stands for `seconds`.
    pub(crate) fn covers(&self, summary: &Summary, seconds: u64) -> bool {
        self.observed > 0.0 && (summary.observed - self.observed) * seconds as f64 <= ROUNDING
    }
}

impl Record for PingCounts {
    fn merge(parts: &[(Self, f64)]) -> Self {
        let mut sum = Self::default();
        for (part, length) in parts {
            sum.sent += part.sent;
            sum.lost += part.lost;
            sum.observed += part.observed * length;
            sum.unreachable += part.unreachable * part.observed * length;
        }
        sum.unreachable /= sum.observed.max(f64::MIN_POSITIVE);
        sum
    }

    /// A step with too many pings is stored as not counted.
    fn encode(&self, key: u64, time: u64) -> [u8; RECORD] {
        let fits = self.sent >> SENT_BITS == 0 && self.lost >> LOST_BITS == 0;
        let step = if fits { *self } else { Self::default() };
        let scaled = |fraction: f64, bits| (fraction.min(1.0) * most(bits)).round() as u64;
        let fields = [
            (step.sent, SENT_BITS),
            (step.lost, LOST_BITS),
            (scaled(step.observed, OBSERVED_BITS), OBSERVED_BITS),
            (scaled(step.unreachable.sqrt(), RATIO_BITS), RATIO_BITS),
        ];
        let push = |word: u128, (value, bits): (u64, u32)| word << bits | u128::from(value);
        seal(fields.into_iter().fold(0, push), key, time)
    }

    fn decode(record: &[u8; RECORD], key: u64, time: u64) -> Option<Self> {
        let mut word = unseal(record, key, time)?;
        let mut pop = |bits: u32| {
            let value = word as u64 & ((1 << bits) - 1);
            word >>= bits;
            value
        };
        let unreachable = (pop(RATIO_BITS) as f64 / most(RATIO_BITS)).powi(2);
        let observed = pop(OBSERVED_BITS) as f64 / most(OBSERVED_BITS);
        let lost = pop(LOST_BITS);
        Some(Self { sent: pop(SENT_BITS), lost, observed, unreachable })
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use crate::{DamagedFiles, Store, TIERS, Tier, api::steps::counted_steps, read};

    const KEY: u64 = 7;
    const START: u64 = 100 * 86_400;

    const SUMMARY: Summary =
        Summary { rtts: None, loss: Some(0.25), observed: 1.0, down: 0.0, is_maintenance: false };

    const MINUTE: PingCounts =
        PingCounts { sent: 2_424, lost: 606, observed: 1.0, unreachable: 0.0 };

    fn counts_of_steps(folder: &Path, tier: Tier) -> Vec<Option<(u64, u64)>> {
        let mut damaged = DamagedFiles::new();
        let times = START..START + 86_400;
        let points = read(folder, KEY, tier, times.clone(), &mut damaged).unwrap();
        let steps = counted_steps(points, folder, KEY, tier, &times, &mut damaged).unwrap();
        assert_eq!(damaged, DamagedFiles::new());
        let counts = steps.iter().map(|step| step.pings_sent.zip(step.pings_lost));
        counts.collect()
    }

    #[test]
    fn largest_counts_are_exact_and_larger_ones_are_left_out() {
        let stored = |counts: PingCounts| PingCounts::decode(&counts.encode(KEY, 60), KEY, 60);
        let largest = PingCounts {
            sent: (1 << SENT_BITS) - 1,
            lost: (1 << LOST_BITS) - 1,
            observed: 1.0,
            unreachable: 1.0,
        };
        assert_eq!(stored(largest), Some(largest));
        let sent = largest.sent + 1;
        let too_large = stored(PingCounts { sent, ..largest });
        assert!(!too_large.unwrap_or_default().covers(&SUMMARY, 60));
        assert_eq!(PingCounts::decode(&largest.encode(KEY, 60), KEY, 120), None);
    }

    #[test]
    fn every_tier_has_the_sum_of_its_minutes() {
        let folder = tempfile::tempdir().unwrap();
        for minutes in [0..400, 400..730] {
            // The monitor restarts in between.
            let mut store = Store::new(folder.path().into(), u64::MAX);
            for time in minutes.map(|minute| START + 60 * minute) {
                store.append_with_counts(time, &[(KEY, SUMMARY)], &[(KEY, MINUTE)]).unwrap();
            }
        }
        for tier in TIERS {
            let steps = counts_of_steps(folder.path(), tier).into_iter().flatten();
            let sum = steps.fold((0, 0), |sum, step| (sum.0 + step.0, sum.1 + step.1));
            assert_eq!(sum, (730 * 2_424, 730 * 606), "{}", tier.name);
        }
    }

    #[test]
    fn step_that_an_older_release_began_has_no_counts() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = Store::new(folder.path().into(), u64::MAX);
        for minute in 0..30 {
            let counts = Vec::from_iter((minute >= 5).then_some((KEY, MINUTE)));
            store.append_with_counts(START + 60 * minute, &[(KEY, SUMMARY)], &counts).unwrap();
        }
        assert_eq!(counts_of_steps(folder.path(), TIERS[1]), [None, Some((15 * 2_424, 15 * 606))]);
        // An older release sees only the other files.
        fs::remove_dir_all(folder.path().join(COUNTS_FOLDER)).unwrap();
        let mut damaged = DamagedFiles::new();
        let minutes = read(folder.path(), KEY, TIERS[0], 0..u64::MAX, &mut damaged).unwrap();
        assert_eq!((minutes.len(), damaged.len()), (30, 0));
    }

    #[test]
    fn counts_share_the_limit_of_the_history() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = Store::new(folder.path().into(), u64::MAX);
        store.append_with_counts(START, &[(KEY, SUMMARY)], &[(KEY, MINUTE)]).unwrap();
        let mut smaller = Store::new(folder.path().into(), 1);
        smaller.append(START + 60, &[]).unwrap();
        let minutes = folder.path().join(COUNTS_FOLDER).join(TIERS[0].name);
        assert_eq!(fs::read_dir(minutes).unwrap().count(), 0);
    }

    #[test]
    fn one_uncounted_minute_leaves_a_long_step_without_counts() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = Store::new(folder.path().into(), u64::MAX);
        for minute in 0..180 {
            let counts = Vec::from_iter((minute != 5).then_some((KEY, MINUTE)));
            store.append_with_counts(START + 60 * minute, &[(KEY, SUMMARY)], &counts).unwrap();
        }
        for tier in &TIERS[1..] {
            assert_eq!(counts_of_steps(folder.path(), *tier)[0], None, "{}", tier.name);
        }
    }

    #[test]
    fn counts_are_written_first_and_their_failure_costs_no_summary() {
        for (broken, intact) in [("", COUNTS_FOLDER), (COUNTS_FOLDER, "")] {
            let folder = tempfile::tempdir().unwrap();
            let mut store = Store::new(folder.path().into(), u64::MAX);
            let mut append =
                |time| store.append_with_counts(time, &[(KEY, SUMMARY)], &[(KEY, MINUTE)]);
            append(START).unwrap();
            let minutes = folder.path().join(broken).join(TIERS[0].name);
            fs::remove_dir_all(&minutes).unwrap();
            fs::write(minutes, "no folder").unwrap();
            append(START + 60).unwrap_err();
            // Both kinds of record have the same checksum.
            let intact = folder.path().join(intact);
            let mut damaged = DamagedFiles::new();
            let written = read(&intact, KEY, TIERS[0], 0..u64::MAX, &mut damaged).unwrap();
            assert_eq!(written.len(), 2, "{}", intact.display());
        }
    }
}
