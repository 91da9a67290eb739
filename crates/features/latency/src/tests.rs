//! The history as a whole, on a real file system and in virtual time.

use std::{
    fs,
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
};

use crate::{
    DamagedFiles, HostState, Point, SERIES_SIZE, Samples, Store, Summary, TIERS, Tier,
    board::note_damage,
    rank::{Order, rank},
    read,
    record::{RECORD, Record as _},
    segment,
};

/// A midnight.
const START: u64 = 20_000 * 86_400;
const HOUR: u64 = 3_600;

fn steady(millis: u32, loss: f64) -> Summary {
    Summary {
        rtts: Some([90, 95, 100, 110, 150].map(|percent| millis * percent * 10_000)),
        loss: Some(loss),
        observed: 1.0,
        ..Summary::default()
    }
}

fn record(
    store: &mut Store,
    minutes: impl IntoIterator<Item = u64>,
    series: impl Fn(u64) -> Vec<(u64, Summary)>,
) {
    for minute in minutes {
        store.append(START + 60 * minute, &series(minute)).unwrap();
    }
}

fn points(folder: &Path, key: u64, tier: usize) -> Vec<Point> {
    read(folder, key, TIERS[tier], START..START + 1_000 * HOUR, &mut DamagedFiles::new()).unwrap()
}

fn median(point: &Point) -> u32 {
    (point.summary.rtts.unwrap()[2] + 500_000) / 1_000_000
}

fn files(folder: &Path, tier: usize) -> Vec<PathBuf> {
    segment::list(folder, TIERS[tier]).unwrap().into_iter().map(|name| name.path).collect()
}

#[test]
fn record_of_format_1_is_read() {
    let summary = Summary { down: 0.25, is_maintenance: true, ..steady(48, 0.003) };
    let record = [198, 252, 63, 0, 138, 195, 185, 211, 50, 155, 108, 177];
    assert_eq!(summary.encode(7, START), record);
    let read = Summary::decode(&record, 7, START).unwrap();
    for (read, written) in read.rtts.unwrap().into_iter().zip(summary.rtts.unwrap()) {
        assert!(read.abs_diff(written) < written / 120, "{read} {written}");
    }
    assert!(
        (read.loss.unwrap() - 0.003).abs() < 2e-5
            && (read.down - 0.25).abs() < 3e-4
            && read.is_maintenance
    );
    assert_eq!(Summary::decode(&record, 8, START), None, "of another series");
    let silent = Summary::default();
    assert_eq!(Summary::decode(&silent.encode(7, START), 7, START), Some(silent));
}

#[test]
fn samples_of_many_hosts_keep_their_percentiles() {
    let mut samples = Samples::default();
    for sample in 0..120_000 {
        // Hosts of two sites alternate.
        let rtt = sample % 2 * 10_000 + sample / 2 % 10_000;
        samples.add(
            if sample % 10 == 0 { HostState::Down } else { HostState::Up },
            Some(rtt),
            [19, 1],
        );
    }
    let summary = samples.take(0.5).unwrap();
    for (found, right) in
        summary.rtts.unwrap().into_iter().zip([1_000, 5_000, 10_000, 15_000, 19_000])
    {
        assert!(found.abs_diff(right) < 600, "{summary:?}");
    }
    assert_eq!((summary.loss, summary.down, summary.observed), (Some(0.05), 0.1, 0.5));
    assert_eq!(samples.take(1.0), None);
}

/// Returns a time of a link with a median of 22 ms, a p95 of 61 ms and a p99 of 265 ms, ns.
pub(crate) fn heavy_tail(ping: u64) -> u32 {
    let uniform = (probe_common::siphash::identity(&ping.to_string()) % 100_000 + 1) as f64 / 1e5;
    (1e6 * (19.0 + 1.45 * uniform.powf(-1.115))) as u32
}

#[test]
fn merged_steps_keep_the_percentiles_of_a_heavy_tail() {
    const MINUTES: u64 = 720;
    let folder = tempfile::tempdir().unwrap();
    let pings = |hosts: u64, minute: u64, minutes: u64| {
        (12 * hosts * minute..12 * hosts * (minute + minutes)).map(heavy_tail)
    };
    let mut store = Store::new(folder.path().into(), u64::MAX);
    record(&mut store, 0..MINUTES, |minute| {
        let summary = |hosts| {
            let mut samples = Samples::default();
            for rtt in pings(hosts, minute, 1) {
                samples.add(HostState::Up, Some(rtt), [1, 0]);
            }
            (hosts, samples.take(1.0).unwrap())
        };
        vec![summary(1), summary(20)]
    });
    for (hosts, tier) in [1, 20].into_iter().flat_map(|hosts| [1, 2, 3].map(|tier| (hosts, tier))) {
        // Without the samples, as after a restart, minutes give a host's median no better.
        let max_error = if (hosts, tier) == (1, 1) { 0.03 } else { 0.02 };
        let mut ratios = Vec::new();
        for point in points(folder.path(), hosts, tier) {
            let mut truth: Vec<_> =
                pings(hosts, (point.time - START) / 60, TIERS[tier].step / 60).collect();
            truth.sort_unstable();
            let percentile = |percent| f64::from(truth[truth.len() * percent / 100]);
            let [_, _, median, _, p95] = point.summary.rtts.unwrap().map(f64::from);
            let place = format!("{hosts} hosts, tier {tier}: {point:?}");
            assert!(
                (median / percentile(50) - 1.0).abs() < max_error,
                "{} {place}",
                percentile(50)
            );
            assert!((percentile(90)..percentile(97)).contains(&p95), "{} {place}", percentile(95));
            ratios.push(p95 / percentile(95));
        }
        let mean = ratios.iter().sum::<f64>() / ratios.len() as f64;
        assert!((0.85..1.15).contains(&mean), "{hosts} hosts, tier {tier}: {mean}");
    }
}

#[test]
fn coarse_steps_are_complete_although_the_writer_is_killed_each_minute() {
    let folder = tempfile::tempdir().unwrap();
    let series = |minute| {
        let down = Summary { observed: 1.0, down: 1.0, ..Summary::default() };
        vec![(
            1,
            match minute {
                0..20 => steady(40, 0.3),
                60..66 => down,
                _ => steady(10, 0.0),
            },
        )]
    };
    for minute in 0..140 {
        record(&mut Store::new(folder.path().into(), u64::MAX), [minute], series);
    }
    assert_eq!([0, 1, 2, 3].map(|tier| points(folder.path(), 1, tier).len()), [140, 10, 3, 1]);
    let hours = points(folder.path(), 1, 2);
    let percent = |ratio: f64| (100.0 * ratio).round() as u32;
    let figures = |hour: &Point| {
        [
            median(hour),
            percent(hour.summary.loss.unwrap()),
            percent(hour.summary.down),
            percent(hour.summary.observed),
        ]
    };
    assert_eq!(
        hours.iter().map(figures).collect::<Vec<_>>(),
        [[11, 10, 0, 100], [10, 0, 10, 100], [10, 0, 0, 33]]
    );
    assert!(hours[0].summary.rtts.unwrap()[4] > 40_000_000, "the spread shows the slow third");
}

#[test]
fn series_come_and_go() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::new(folder.path().into(), u64::MAX);
    record(&mut store, 0..40, |minute| {
        (1 + minute / 10..=5 + minute).map(|key| (key, steady(key as u32, 0.0))).collect()
    });
    assert!((2..6).contains(&files(folder.path(), 0).len()));
    for (key, minutes) in [(1, 10), (5, 40), (30, 15), (99, 0)] {
        assert_eq!(
            points(folder.path(), key, 0).iter().map(median).collect::<Vec<_>>(),
            vec![key as u32; minutes]
        );
    }
    assert_eq!(points(folder.path(), 5, 1).len(), 3);
}

#[test]
fn damage_is_a_gap_and_writing_continues() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::new(folder.path().into(), u64::MAX);
    let series = |_| vec![(1, steady(10, 0.0))];
    record(&mut store, 0..10, series);
    let path = files(folder.path(), 0).remove(0);
    let file = fs::File::options().write(true).open(&path).unwrap();
    let length = file.metadata().unwrap().len();
    let row = 9 * RECORD as u64;
    file.write_all_at(b"junk", length - 5 * row).unwrap();
    file.set_len(length - row + 5).unwrap();
    fs::write(path.with_file_name("notes.txt"), "not a segment").unwrap();
    assert_eq!(points(folder.path(), 1, 0).len(), 8);
    record(&mut store, 10..12, series);
    assert_eq!(points(folder.path(), 1, 0).len(), 10);

    // A later version, which must survive.
    file.write_all_at(&[2], 4).unwrap();
    let before = fs::read(&path).unwrap();
    record(&mut store, 12..20, series);
    assert_eq!(points(folder.path(), 1, 0).len(), 8);
    assert_eq!(fs::read(&path).unwrap(), before);
}

#[test]
fn reader_and_writer_name_damaged_files_but_no_unfinished_ones() {
    let harms: [fn(&fs::File, u64); 7] = [
        |file, _| file.write_all_at(b"junk", 0).unwrap(),
        |file, length| {
            file.write_all_at(b"junk", length - 9 * RECORD as u64).unwrap();
        },
        |_, _| {},
        |file, length| file.set_len(length - 5).unwrap(),
        |file, length| file.set_len(length - 9 * RECORD as u64 + 8).unwrap(),
        |file, length| file.write_all_at(&vec![0; length as usize], 0).unwrap(),
        |file, _| file.set_len(0).unwrap(),
    ];
    for (number, harm) in harms.into_iter().enumerate() {
        let folder = tempfile::tempdir().unwrap();
        let mut store = Store::new(folder.path().into(), u64::MAX);
        let series = |_| vec![(1, steady(10, 0.0))];
        record(&mut store, [0, 1, 2, 7], series);
        let path = files(folder.path(), 0).remove(0);
        let file = fs::File::options().write(true).open(&path).unwrap();
        harm(&file, file.metadata().unwrap().len());
        let expected: DamagedFiles = (number < 2).then_some(path).into_iter().collect();
        let mut damaged = DamagedFiles::new();
        read(folder.path(), 1, TIERS[0], START..START + HOUR, &mut damaged).unwrap();
        assert_eq!(damaged, expected, "{number}");
        record(&mut store, [15], series);
        assert_eq!(store.take_damaged(), expected, "{number}");
        note_damage(expected);
        assert_eq!(heartprobe_storage::faults::lost(folder.path()), None, "{number}");
    }
}

#[test]
fn failed_disk_loses_only_its_minutes() {
    let parent = tempfile::tempdir().unwrap();
    let folder = parent.path().join("latency");
    let mut store = Store::new(folder.clone(), u64::MAX);
    fs::write(&folder, "no folder").unwrap();
    assert!(store.append(START, &[(1, steady(10, 0.0))]).is_err());
    fs::remove_file(&folder).unwrap();
    record(&mut store, 1..3, |_| vec![(1, steady(10, 0.0))]);
    assert_eq!(points(&folder, 1, 0).len(), 2);
}

#[test]
fn old_minutes_go_but_not_because_the_clock_jumps() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::new(folder.path().into(), u64::MAX);
    let series = |_| vec![(1, steady(10, 0.0))];
    record(&mut store, (0..100).chain(9_000_000..9_000_020).chain(100..200), series);
    assert_eq!(points(folder.path(), 1, 0).len(), 200);
    record(&mut store, 200..3 * 1_440, series);
    let minutes = points(folder.path(), 1, 0).len();
    assert!((2_860..=2_880 + 255).contains(&minutes), "{minutes}");
    assert_eq!(points(folder.path(), 1, 1).len(), 3 * 96);
}

/// A year, in minutes.
const AHEAD: u64 = 365 * 1_440;

#[test]
fn days_under_a_clock_that_was_ahead_do_not_displace_the_present() {
    // The first has room for all minutes, the second for a quarter of a day.
    for most_bytes in [u64::MAX, 40_000] {
        let folder = tempfile::tempdir().unwrap();
        let mut store = Store::new(folder.path().into(), most_bytes);
        let minutes = (AHEAD..AHEAD + 2_900).chain(0..40);
        record(&mut store, minutes, |_| vec![(1, steady(10, 0.0))]);
        assert_eq!(points(folder.path(), 1, 0).len(), 40, "{most_bytes}");
    }
}

#[test]
fn restart_completes_its_steps_although_the_clock_was_once_ahead() {
    let folder = tempfile::tempdir().unwrap();
    for run in [AHEAD..AHEAD + 2, 0..10, 20..40] {
        let mut store = Store::new(folder.path().into(), u64::MAX);
        record(&mut store, run, |_| vec![(1, steady(10, 0.0))]);
    }
    assert_eq!(points(folder.path(), 1, 1).len(), 3);
}

#[test]
fn minutes_that_the_clock_repeats_show_the_later_pass() {
    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::new(folder.path().into(), u64::MAX);
    record(&mut store, 0..60, |_| vec![(1, steady(10, 0.0))]);
    record(&mut store, 30..75, |_| vec![(1, steady(20, 0.0))]);
    let medians: Vec<_> = points(folder.path(), 1, 1).iter().map(median).collect();
    assert_eq!(medians, [10, 10, 20, 20, 20]);
}

#[test]
fn size_is_bounded() {
    let records: u64 = TIERS.iter().map(|tier| tier.days * 86_400 / tier.step + tier.rows).sum();
    assert!(
        records * RECORD as u64 * 21 / 20 < SERIES_SIZE * 95 / 100,
        "with room for keys, groups and zones"
    );

    let folder = tempfile::tempdir().unwrap();
    let mut store = Store::new(folder.path().into(), 100_000);
    record(&mut store, 0..=1_440, |_| (1..=10).map(|key| (key, steady(10, 0.0))).collect());
    let size: u64 = (0..4)
        .flat_map(|tier| files(folder.path(), tier))
        .map(|path| fs::metadata(path).unwrap().len())
        .sum();
    assert!((40_000..101_000).contains(&size), "{size}");
    assert_eq!(points(folder.path(), 1, 2).len(), 25, "the minutes go first");
}

#[test]
fn steps_grow_with_the_range_and_its_age() {
    let tier = |ago: u64, hours: u64| {
        Tier::fitting([START - ago * HOUR, START - (ago - hours) * HOUR], START, 1_500).name
    };
    assert_eq!(
        [(24, 24), (168, 168), (720, 720), (8_760, 8_760), (100, 1), (1_000, 1)]
            .map(|(ago, hours)| tier(ago, hours)),
        ["1m", "15m", "1h", "12h", "15m", "1h"]
    );
}

#[test]
fn series_are_ranked_by_the_steps_of_all_tiers() {
    // Far apart, so that their columns are read separately.
    const KEYS: [u64; 6] = [1, 2, 3, 500, 501, 9_999];
    let [well, stray, slow, lossy, dead, unrecorded] = KEYS;
    let folder = tempfile::tempdir().unwrap();
    let down = Summary { observed: 1.0, down: 1.0, ..Summary::default() };
    let summary = |key, minute| match key {
        _ if key == stray => steady(2, 0.0005),
        _ if key == slow && minute < 15 => steady(50, 0.0),
        _ if key == lossy => steady(3, 0.05),
        // Only the minutes have this outage yet.
        _ if key == dead && minute >= 30 => down,
        _ => steady(1, 0.0),
    };
    record(&mut Store::new(folder.path().into(), u64::MAX), 0..40, |minute| {
        (1..=501).map(|key| (key, summary(key, minute))).collect()
    });
    let ranked = |order, minutes: u64| {
        let times = START..START + 60 * minutes;
        let mut damaged = DamagedFiles::new();
        rank(folder.path(), &KEYS, TIERS[1], times, order, &mut damaged).unwrap()
    };
    let keys = |order, minutes| -> Vec<_> {
        ranked(order, minutes).iter().map(|&(at, _)| KEYS[at]).collect()
    };
    assert_eq!(keys(Order::Worst, 40), [dead, lossy, slow, stray, well, unrecorded]);
    assert_eq!(keys(Order::Worst, 30), [lossy, slow, stray, well, dead, unrecorded]);
    assert_eq!(keys(Order::Slowest, 40)[..3], [slow, lossy, stray]);
    let worst = ranked(Order::Worst, 40);
    assert!((worst[0].1.down() - 0.25).abs() < 1e-3, "{worst:?}");
    assert!((worst[1].1.loss() - 0.05).abs() < 1e-3, "{worst:?}");
}
