//! Faults that depend on the source port: a bad member of a link bundle, and stale sessions.

use std::time::Duration;

use heartprobe_fleet::{Class, mix};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use super::{
    every,
    network::{PortLoss, RawFrames, Site},
};

const HOSTS: u32 = 200;

/// Returns the answered and the lost pings of all hosts so far.
fn tally(site: &Site) -> [u32; 2] {
    let states = &site.network.observed.target_states;
    [0, 1].map(|at| (0..HOSTS).map(|host| u32::from(states.tally(TargetIndex(host))[at])).sum())
}

/// Gives each host one dead path of four.
fn one_of_four(host: u32, port: u16) -> u64 {
    100 * u64::from(u32::from(port % 4) == host % 4)
}

/// Gives 16 hosts every choice of one or two dead paths of four.
fn up_to_two_of_four(host: u32, port: u16) -> u64 {
    100 * u64::from([host / 4, host % 4].contains(&u32::from(port % 4)))
}

#[test]
fn loss_of_one_member_of_a_bundle_does_not_fade() {
    for (paths, seconds) in [(1, 5), (1, 1), (4, 5)] {
        let mut site = Site::with_paths(HOSTS, every(Duration::from_secs(seconds)), paths);
        site.run(20);
        // Each port has a quarter of the hosts on that member.
        site.network.port_loss_percent = |host, port| {
            let shift = mix(u64::from(host / 4) << 16 | u64::from(port)) % 4;
            20 * u64::from(u64::from(host % 4) == shift)
        };
        for period in 0..6 {
            let before = tally(&site);
            assert_eq!(site.run(120 * seconds).false_deaths, 0);
            let [answered, lost] = [0, 1].map(|at| f64::from(tally(&site)[at] - before[at]));
            let loss = lost / (answered + lost);
            assert!(
                (0.04..0.06).contains(&loss),
                "{paths} paths, {seconds} s, period {period}: {loss}"
            );
        }
    }
}

#[test]
fn stale_sessions_cost_each_host_one_lost_ping_and_one_flow() {
    let firewalls: [(u32, PortLoss); 2] = [
        (HOSTS, |_, port| 100 * u64::from(port == 0)),
        (5, |host, port| 100 * u64::from(port == 0 && host < 5)),
    ];
    for (behind, firewall) in firewalls {
        for retries in [true, false] {
            let mut site = Site::new(HOSTS, Class { retries, ..Class::default() });
            site.run(20);
            site.network.port_loss_percent = firewall;
            let cost = site.run(1_000);
            assert_eq!(
                (cost.criticals, tally(&site)[1], cost.flows as u32),
                (0, behind, HOSTS + behind)
            );
        }
    }
}

#[test]
fn trial_is_a_single_miss_when_the_timeout_equals_the_interval() {
    let mut site = Site::new(HOSTS, every(Duration::from_secs(1)));
    site.run(20);
    site.network.port_loss_percent = |_, port| 100 * u64::from(port == 0);
    site.run(5);
    let lost = tally(&site)[1];
    assert_eq!((site.run(400).criticals, tally(&site)[1]), (0, lost));
}

#[test]
fn stale_sessions_on_all_paths_cause_no_death() {
    let mut site = Site::with_paths(HOSTS, Class::default(), 4);
    site.run(20);
    site.network.port_loss_percent = |_, port| 100 * u64::from(port < 4);
    assert_eq!(site.run(100).false_deaths, 0);
    assert_eq!(site.count(State::Up), HOSTS as usize);
}

#[test]
fn each_dead_path_of_four_is_a_quarter_of_loss() {
    let faults: [(PortLoss, f64); 3] = [
        (|_, port| 100 * u64::from(port % 4 == 1), 0.25),
        (|_, port| 100 * u64::from(port % 2 == 1), 0.5),
        (|_, port| 100 * u64::from(port % 4 < 2), 0.5),
    ];
    // A lone host gets all its retries, and a fleet has to share them.
    for (hosts, seconds, timeout, delay) in [
        (1, 5, 1_000, 0),
        (1, 5, 1_000, 230),
        (1, 1, 1_000, 46),
        (1, 1, 900, 137),
        (HOSTS, 5, 1_000, 46),
        (HOSTS, 1, 1_000, 0),
    ] {
        for (fault, truth) in faults {
            let class = Class {
                timeout: Duration::from_millis(timeout),
                ..every(Duration::from_secs(seconds))
            };
            let mut site = Site::with_paths(hosts, class, 4);
            site.network.delay = delay * 1_000_000;
            site.network.port_loss_percent = fault;
            assert_eq!(site.run(400 * seconds).false_deaths, 0);
            for loss in site.losses() {
                assert!(
                    (loss - truth).abs() < 0.01,
                    "{hosts} hosts, {seconds} s, {delay} ms: {loss} for {truth}"
                );
            }
            let paths = site.network.observed.paths.losses(TargetIndex(0));
            for (port, loss) in (0..).zip(paths) {
                assert_eq!(loss, Some(fault(0, port) as f64 / 100.0));
            }
        }
    }
}

#[test]
fn silent_host_is_tried_on_as_many_paths_as_it_gets_pings() {
    for (interval, confirm, delay) in
        [(5_000, 200, 0), (5_000, 50, 137), (400, 300, 0), (5_000, 500, 400)]
    {
        let class = Class {
            retries: false,
            confirm_interval: Some(Duration::from_millis(confirm)),
            ..every(Duration::from_millis(interval))
        };
        let mut site = Site::with_paths(16, class, 4);
        site.network.delay = delay * 1_000_000;
        site.run(20);
        // The third ping must find a path that works.
        site.network.port_loss_percent = up_to_two_of_four;
        assert_eq!(site.run(200).false_deaths, 0, "{interval}, {confirm}");
    }
}

#[test]
fn one_dead_path_does_not_make_a_slow_host_critical() {
    let class =
        Class { confirm_interval: Some(Duration::from_secs(10)), ..every(Duration::from_secs(30)) };
    for intervals in 2..6 {
        let mut site = Site::with_paths(4, class.clone(), 4);
        site.network.delay = 700_000_000;
        site.run(30 * intervals);
        site.network.port_loss_percent = one_of_four;
        assert_eq!(site.run(600).criticals, 0, "after {intervals} intervals");
    }
}

#[test]
fn dead_path_does_not_defeat_the_check_of_raw_frames() {
    let one_of_two: PortLoss = |host, port| 100 * u64::from(u32::from(port % 2) == host % 2);
    let two_of_four: PortLoss = |_, port| 100 * u64::from(port % 4 < 2);
    // A fleet runs short of retries, so most of its checks are scheduled pings.
    for (hosts, paths, fault) in
        [(2, 2, one_of_two), (1, 4, two_of_four), (HOSTS, 2, one_of_two), (HOSTS, 4, one_of_four)]
    {
        for confirm_interval in [None, Some(Duration::from_millis(200))] {
            let class = Class { confirm_interval, ..Class::default() };
            let mut site = Site::with_paths(hosts, class, paths);
            site.network.port_loss_percent = fault;
            site.run(60);
            site.network.raw_frames = RawFrames::Broken;
            let deaths = site.run(200).false_deaths;
            assert_eq!(deaths, 0, "{hosts} hosts, {paths} paths, {confirm_interval:?}");
        }
    }
}

#[test]
fn unsent_ping_does_not_use_up_the_turn_of_its_path() {
    let mut site = Site::with_paths(1, Class::default(), 4);
    site.network.refuses = |attempt| attempt % 4 == 0;
    site.run(200);
    let losses = site.network.observed.paths.losses(TargetIndex(0));
    assert_eq!(losses.collect::<Vec<_>>(), [Some(0.0); 4]);
}

#[test]
fn unsent_ping_does_not_send_the_next_one_back_to_a_dead_path() {
    let class = Class {
        retries: false,
        confirm_interval: Some(Duration::from_millis(200)),
        ..Class::default()
    };
    let mut site = Site::with_paths(16, class, 4);
    site.run(20);
    site.network.refuses = |attempt| mix(attempt).is_multiple_of(10);
    site.network.port_loss_percent = up_to_two_of_four;
    assert_eq!(site.run(1_000).false_deaths, 0);
}
