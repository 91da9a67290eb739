//! Loss of a rack that is too light to show in two minutes of its pings.

use std::time::Duration;

use probe_common::index::TargetIndex;
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use super::fleet::{RACK, fleet, rack};
use crate::{
    Domains,
    loss::{LossFinder, episode_rate},
};

/// Pings of a host at the default interval.
const MINUTE: usize = 12;
const DAY: usize = 24 * 60 * MINUTE;

/// Pings a rack among 600 hosts, with a `loss` for each round and host. Returns for each round the
/// pings of the rack if it is found lossy.
fn rounds(
    seed: u64,
    threshold: f64,
    loss: impl Fn(usize, u32) -> f64,
) -> impl Iterator<Item = Option<Vec<u64>>> {
    let domains = Domains::new(&fleet(30 * RACK, false), |_| None);
    let mut random = SmallRng::seed_from_u64(seed);
    let mut finder = LossFinder::default();
    let mut hosts: Vec<_> = rack(0).map(|host| (TargetIndex(host), 0)).collect();
    (0..).map(move |round| {
        for (host, pings) in &mut hosts {
            *pings = *pings << 1 | u64::from(random.random_bool(loss(round, host.0)));
        }
        finder.set_time(Duration::from_secs(5 * round as u64));
        let found = finder.find(&domains, &hosts, &[], threshold).concat();
        assert!(found.is_empty() || found.len() == RACK as usize, "{found:?}");
        (!found.is_empty()).then(|| hosts.iter().map(|host| host.1).collect())
    })
}

#[test]
fn three_percent_are_found_within_15_minutes() {
    let time =
        |seed| rounds(seed, 2.0, |_, _| 0.03).take(60 * MINUTE).position(|found| found.is_some());
    let mut times: Vec<_> = (0..200).map(|seed| time(seed).unwrap()).collect();
    times.sort_unstable();
    // By chance, a rack that loses 3 % can stay near the threshold for a quarter of an hour.
    assert!(times[198] < 15 * MINUTE && times[199] < 25 * MINUTE, "{times:?}");
}

#[test]
fn threshold_can_be_below_one_percent() {
    assert!(rounds(1, 0.5, |_, _| 0.012).take(30 * MINUTE).any(|found| found.is_some()));
}

#[test]
fn three_percent_stay_found_and_never_look_critical() {
    for found in rounds(1, 2.0, |_, _| 0.03).skip(15 * MINUTE).take(DAY / 2) {
        let rate = episode_rate(&found.unwrap());
        assert!(rate.is_none_or(|rate| (0.01..0.06).contains(&rate)), "{rate:?}");
    }
}

#[test]
fn one_percent_is_not_found_in_a_week() {
    assert_eq!(rounds(1, 2.0, |_, _| 0.01).take(7 * DAY).position(|found| found.is_some()), None);
}

#[test]
fn interruptions_bad_hosts_and_past_loss_are_no_steady_loss() {
    let faults: [fn(usize, u32) -> f64; 3] = [
        |round, _| if round % (3 * MINUTE) < 2 { 1.0 } else { 0.003 },
        |_, host| if host < 2 { 0.4 } else { 0.003 },
        |round, _| if round < 5 * MINUTE { 0.3 } else { 0.003 },
    ];
    for (at, loss) in faults.into_iter().enumerate() {
        let later = rounds(1, 2.0, loss).skip(8 * MINUTE).take(120 * MINUTE);
        assert_eq!(later.flatten().count(), 0, "fault {at}");
    }
}
