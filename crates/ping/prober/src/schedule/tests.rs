use std::collections::{HashMap, HashSet};

use proptest::prelude::*;

use super::*;

const MS: u64 = 1_000_000;

fn collect(schedule: &mut Schedule, now: u64) -> Vec<(u32, u64)> {
    let mut due = Vec::new();
    schedule.due(Moment(now), |target, at| due.push((target.0, at.0)));
    due
}

#[test]
fn empty_schedule_is_never_due() {
    let mut schedule = Schedule::new();
    assert_eq!(schedule.next_due(), None);
    assert!(collect(&mut schedule, 1_000 * MS).is_empty());
}

#[test]
fn neighbours_are_not_pinged_in_order() {
    let mut schedule = Schedule::new();
    (0..1000).for_each(|target| schedule.set(TargetIndex(target), 1000 * MS, Moment(0)));
    let order: Vec<u32> = collect(&mut schedule, 1000 * MS).into_iter().map(|(t, _)| t).collect();
    let neighbours = order.windows(2).filter(|w| w[0].abs_diff(w[1]) == 1).count();
    assert!(neighbours < 10, "{neighbours} neighbours follow each other");
}

#[test]
fn stall_is_not_followed_by_a_burst() {
    let mut schedule = Schedule::new();
    (0..100).for_each(|target| schedule.set(TargetIndex(target), 100 * MS, Moment(0)));
    let due = collect(&mut schedule, 60_000 * MS);
    assert_eq!(due.len(), 100);
    assert!(due.iter().all(|&(_, at)| at > 59_900 * MS));
}

#[test]
fn delayed_pings_are_sent_in_portions() {
    let mut schedule = Schedule::new();
    // Whole runs, so that each slot has 96.
    (0..96_000).for_each(|target| schedule.set(TargetIndex(target), 1000 * MS, Moment(0)));
    let mut pings = 0;
    while schedule.next_due().is_some_and(|at| at.0 <= 150 * MS) {
        let share = collect(&mut schedule, 150 * MS).len();
        assert!((1..MAX_PINGS + 97).contains(&share), "{share}");
        pings += share;
    }
    assert_eq!(pings, 150 * 96);
}

/// Returns how often a second the loop is woken.
fn wakes(targets: u32, interval: u64) -> usize {
    let mut schedule = Schedule::new();
    (0..targets).for_each(|target| schedule.set(TargetIndex(target), interval, Moment(0)));
    while schedule.next_due().is_some_and(|at| at.0 <= interval) {
        collect(&mut schedule, interval);
    }
    let mut wakes = 0;
    while let Some(at) = schedule.next_due().map(|at| at.0).filter(|&at| at <= interval + 1000 * MS)
    {
        assert!(!collect(&mut schedule, at).is_empty());
        wakes += 1;
    }
    wakes
}

#[test]
fn small_fleet_wakes_rarely() {
    assert_eq!(wakes(1, 1000 * MS), 1);
    assert_eq!(wakes(1000, 1000 * MS), 32);
    assert!((60..65).contains(&wakes(10_000, 5000 * MS)));
    assert_eq!(wakes(32_000, 1000 * MS), 1000);
}

/// Returns the longest queue, in packets, at a link of `bits` per second that leads to `site`.
fn longest_queue(targets: u32, interval: u64, site: impl Fn(u32) -> bool, bits: u64) -> u64 {
    const FRAME_BITS: u64 = 106 * 8;
    let per_packet = FRAME_BITS * 1000 * MS / bits;
    let mut schedule = Schedule::new();
    (0..targets).for_each(|target| schedule.set(TargetIndex(target), interval, Moment(0)));
    let mut idle_at = 0;
    let mut longest = 0;
    while let Some(now) = schedule.next_due().filter(|at| at.0 <= 2 * interval) {
        schedule.due(now, |target, _| {
            if site(target.0) {
                idle_at = now.0.max(idle_at) + per_packet;
                longest = longest.max((idle_at - now.0).div_ceil(per_packet));
            }
        });
    }
    longest
}

#[test]
fn whole_fleet_fits_through_a_bottleneck() {
    for (targets, seconds, megabits) in
        [(1_000, 1, 2), (10_000, 5, 10), (100_000, 5, 100), (1_000_000, 60, 100)]
    {
        let queue = longest_queue(targets, seconds * 1000 * MS, |_| true, megabits * 1_000_000);
        assert!((1..=40).contains(&queue), "{targets} targets: {queue}");
    }
}

/// The 500 hosts of the site need a third of its link.
#[test]
fn small_site_of_a_large_fleet_fits_through_its_bottleneck() {
    for targets in [10_000, 200_000] {
        let queue = |site: &dyn Fn(u32) -> bool| longest_queue(targets, 5000 * MS, site, 256_000);
        let queues = [
            queue(&|target| target < 500),
            queue(&|target| target >= targets - 500),
            queue(&|target| target.is_multiple_of(targets / 500)),
        ];
        assert!(
            queues.iter().all(|queue| (1..=20).contains(queue)),
            "{targets} targets: {queues:?}"
        );
    }
}

#[test]
fn restart_keeps_the_rhythm_of_each_target() {
    let interval = 5_000 * MS;
    let rhythm = |started| {
        let mut schedule = Schedule::new();
        let set = |target| schedule.set(TargetIndex(target), interval, Moment(started));
        (0..10_000).for_each(set);
        let mut due = HashMap::new();
        while let Some(at) = schedule.next_due().filter(|at| at.0 <= started + 2 * interval) {
            for (target, at) in collect(&mut schedule, at.0) {
                let before = due.insert(target, at % interval);
                assert!(before.is_none_or(|before| before == at % interval));
            }
        }
        due
    };
    let before = rhythm(interval);
    assert_eq!(before.len(), 10_000);
    assert_eq!(before, rhythm(77_777 * MS));
}

#[test]
fn target_changes_its_interval() {
    let mut schedule = Schedule::new();
    schedule.set(TargetIndex(3), 100 * MS, Moment(0));
    schedule.set(TargetIndex(3), 10 * MS, Moment(0));
    collect(&mut schedule, 10 * MS);
    let pings: usize = (2..=11).map(|i| collect(&mut schedule, 10 * i * MS).len()).sum();
    assert_eq!(pings, 10);
    schedule.remove(TargetIndex(3));
    schedule.remove(TargetIndex(3));
    assert_eq!(schedule.next_due(), None);
}

proptest! {
    /// Every target once an interval, at the same phase each time, however the clock advances.
    #[test]
    fn each_target_is_due_once_per_interval(
        intervals in proptest::collection::vec(10..400u64, 1..60),
        steps in proptest::collection::vec(1..10 * MS, 100..600), start in 0..u64::from(u32::MAX) * 1000,
    ) {
        let mut schedule = Schedule::new();
        for (target, ms) in intervals.iter().enumerate() {
            schedule.set(TargetIndex(target as u32), ms * MS, Moment(start));
        }
        let mut now = start;
        let mut pings: HashMap<u32, Vec<u64>> = HashMap::new();
        for step in steps {
            now += step;
            for (target, at) in collect(&mut schedule, now) {
                prop_assert!(at <= now && at > start && now - at <= step, "due {at}, handed out at {now}");
                pings.entry(target).or_default().push(at);
            }
            prop_assert!(schedule.next_due().is_some_and(|at| at.0 > now));
        }
        for (target, ms) in intervals.iter().enumerate() {
            let times = pings.remove(&(target as u32)).unwrap_or_default();
            // Its first may have been due in a tick that had begun before.
            prop_assert!(times.len() as u64 >= (now - start).saturating_sub(nanos(MAX_TICK)) / (ms * MS));
            prop_assert!(times.windows(2).all(|w| w[1] - w[0] == ms * MS));
        }
    }

    /// A monitor that needs too long for each ping pings all targets in turn, only less often.
    #[test]
    fn overloaded_monitor_pings_all_targets_equally(count in 10..200u32, cost in 1..40u64) {
        let mut schedule = Schedule::new();
        (0..count).for_each(|target| schedule.set(TargetIndex(target), 1000 * MS, Moment(0)));
        let round = (u64::from(count) * cost).max(1000) * MS;
        let mut now = 0;
        let mut last = vec![0; count as usize];
        let mut pings = last.clone();
        while now < 5 * round {
            let turn = now;
            for (target, at) in collect(&mut schedule, turn) {
                prop_assert!(at <= turn && turn - at <= nanos(MAX_LAG));
                now += cost * MS;
                prop_assert!(now - last[target as usize] <= round + 500 * MS);
                last[target as usize] = now;
                pings[target as usize] += 1;
            }
            now += MS;
        }
        prop_assert!(pings.iter().max() <= pings.iter().min().map(|least| least + 1).as_ref(), "{:?}", pings);
    }

    /// However many there are and whichever left, no slot holds over one more than it must.
    #[test]
    fn slots_are_spread_evenly(count in 1..3000u32, removed in proptest::collection::vec(0..3000u32, 0..500)) {
        let mut schedule = Schedule::new();
        (0..count).for_each(|target| schedule.set(TargetIndex(target), 500 * MS, Moment(0)));
        let gone: HashSet<u32> = removed.into_iter().filter(|&target| target < count).collect();
        for &target in &gone {
            schedule.remove(TargetIndex(target));
        }
        (0..gone.len() as u32).for_each(|new| schedule.set(TargetIndex(count + new), 500 * MS, Moment(0)));
        let wheel = &schedule.wheels[0];
        let most = wheel.slots.iter().map(Vec::len).max().unwrap_or(0);
        prop_assert!(most <= (count as usize).div_ceil(wheel.slots.len()), "{most}");
    }

    /// Any part of the interval gets its share of the pings, within the few that a whole slot or two make.
    #[test]
    fn any_part_of_the_interval_has_its_share(count in 100..2000u32, from in 0..900usize) {
        let mut schedule = Schedule::new();
        (0..count).for_each(|target| schedule.set(TargetIndex(target), 1000 * MS, Moment(0)));
        let part = schedule.wheels[0].slots[from..from + 100].iter().map(Vec::len).sum::<usize>() as f64;
        let share = f64::from(count) / 10.0;
        prop_assert!((part - share).abs() <= 8.0, "{part} of {share}");
    }

    #[test]
    fn change_keeps_the_phase_of_other_targets(count in 2..300u32, gone in 0..300u32) {
        let mut schedule = Schedule::new();
        (0..count).for_each(|target| schedule.set(TargetIndex(target), 100 * MS, Moment(0)));
        let before: HashMap<u32, u64> = collect(&mut schedule, 100 * MS).into_iter().collect();
        schedule.remove(TargetIndex(gone % count));
        schedule.set(TargetIndex(count + 5), 100 * MS, Moment(100 * MS));
        for (target, at) in collect(&mut schedule, 200 * MS) {
            if let Some(earlier) = before.get(&target) {
                prop_assert_eq!(at - earlier, 100 * MS);
            }
        }
    }
}

#[test]
fn large_fleet_is_spread_evenly_in_runs() {
    let mut wheel = Wheel::new(100 * nanos(MIN_SLOT), 0);
    let slots: Vec<_> = (0..100_000).map(|target| wheel.insert(TargetIndex(target))).collect();
    let mut runs = slots.chunk_by(u16::eq).map(<[u16]>::len);
    assert!(runs.by_ref().take(1_600).all(|run| run == 1));
    assert!(runs.all(|run| run == 16));
    assert!(wheel.slots.iter().all(|slot| slot.len().abs_diff(1_000) <= 16));
}
