//! The median of a single host in steps of 15 minutes.

use std::{ops::Range, path::Path};

use crate::{DamagedFiles, HostState, Samples, Store, TIERS, read, tests::heavy_tail};

const START: u64 = 20_000 * 86_400;

fn record(store: &mut Store, minutes: Range<u64>, link: fn(u64) -> u32) {
    for minute in minutes {
        let mut samples = Samples::default();
        for ping in 12 * minute..12 * (minute + 1) {
            samples.add(HostState::Up, Some(link(ping)), [1, 0]);
        }
        let rtts = samples.few_rtts().unwrap();
        let series = [(1, samples.take(1.0).unwrap())];
        store.append(START + 60 * minute, &series).unwrap();
        store.keep_rtts(vec![(1, rtts)]);
    }
}

fn assert_median(folder: &Path, quarter: u64, truth: u32) {
    let start = START + 900 * quarter;
    let points = read(folder, 1, TIERS[1], start..start + 900, &mut DamagedFiles::new());
    let median = points.unwrap()[0].summary.rtts.unwrap()[2];
    assert!(median.abs_diff(truth) < truth / 100, "quarter {quarter}: {median}, not {truth}");
}

#[test]
fn median_of_a_quarter_is_right_to_one_percent() {
    let links: [fn(u64) -> u32; 2] = [heavy_tail, |ping| heavy_tail(ping) - 19_000_000];
    for link in links {
        let folder = tempfile::tempdir().unwrap();
        let mut store = Store::new(folder.path().into(), u64::MAX);
        record(&mut store, 0..721, link);
        for quarter in 0..48 {
            let mut truth: Vec<_> = (180 * quarter..180 * (quarter + 1)).map(link).collect();
            truth.sort_unstable();
            assert_median(folder.path(), quarter, truth[89].midpoint(truth[90]));
        }
    }
}

#[test]
fn quarter_includes_the_minutes_before_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let start = || Store::new(folder.path().into(), u64::MAX);
    record(&mut start(), 0..10, |_| 10_000_000);
    record(&mut start(), 10..16, |_| 50_000_000);
    assert_median(folder.path(), 0, 10_000_000);
}
