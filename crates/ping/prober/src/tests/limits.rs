//! What silent hosts cost a network with limits, and what its limits do to verdicts.

mod escapes;
mod nat;
mod network;
mod policer;
mod ports;
mod reachable;
mod sockets;

use std::time::Duration;

use heartprobe_fleet::{Class, Probe};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

use self::network::Site;

fn every(interval: Duration) -> Class {
    let timeout = interval.min(Duration::from_secs(1));
    Class {
        interval,
        timeout,
        late_after: timeout / 4,
        allows_for_distance: false,
        ..Class::default()
    }
}

#[test]
fn policer_causes_no_death_and_at_most_half_as_many_pings_again() {
    for probe in [Probe::Icmp, Probe::Heartprobe] {
        for (hosts, passes) in [(1_000, 180), (1_000, 140), (200, 28), (50, 7)] {
            let mut site = Site::new(hosts, Class { probe, ..Class::default() });
            site.network.is_alive = |host| host % 50 != 0;
            site.run(20);
            site.network.policer = Some(passes.into());
            let cost = site.run(300);
            let most = hosts / 5 + (hosts / 10).max(50);
            assert!(cost.false_deaths == 0 && cost.pings <= most, "{probe:?}, {passes}: {cost:?}");

            site.network.is_alive = |host| host % 50 != 0 && host != 7;
            site.run(17);
            assert_eq!(site.count(State::Dead), hosts as usize / 50 + 1);
        }
    }
}

#[test]
fn dying_hosts_leave_retries_for_lossy_ones() {
    let mut site = Site::new(2_000, Class::default());
    site.network.loss_percent = 30;
    assert_eq!(site.run(300).false_deaths, 0);
    site.network.is_alive = |host| host >= 200;
    assert_eq!(site.run(17).false_deaths, 0);
    assert_eq!(site.count(State::Dead), 200);
}

#[test]
fn dying_site_leaves_retries_for_the_other_sites() {
    let survivors: [fn(u32) -> bool; 2] = [|host| host < 512, |host| host < 256];
    let mut false_deaths = Vec::new();
    for (hosts, is_alive, dead) in [(1_024, survivors[0], 512), (2_560, survivors[1], 2_304)] {
        for (loss_percent, policer) in [(30, None), (0, Some(f64::from(hosts) / 5.0 * 0.7))] {
            let mut site = Site::new(hosts, Class { probe: Probe::Icmp, ..Class::default() });
            site.network.loss_percent = loss_percent;
            site.network.policer = policer;
            site.run(127);
            site.network.is_alive = is_alive;
            let during = site.run(17).false_deaths;
            assert!(site.count(State::Dead) >= dead);
            false_deaths.push(during + site.run(30).false_deaths);
        }
    }
    assert_eq!(false_deaths, [0; 4]);
}

#[test]
fn silent_host_takes_at_most_five_flows_and_recovers_at_once() {
    for millis in [100, 1_000, 5_000, 8_000, 30_000] {
        let mut site = Site::new(1, every(Duration::from_millis(millis)));
        site.run(60);
        site.network.is_alive = |_| false;
        let flows = site.run(600).flows;
        assert!((3..=5).contains(&flows), "{millis} ms: {flows}");
        site.network.is_alive = |_| true;
        site.run(millis / 1_000 + 2);
        assert_eq!(site.count(State::Up), 1);
    }
}

#[test]
fn vacant_addresses_share_ten_requests_a_second() {
    let mut site = Site::new(254, Class::default()).on_link(|host| host < 30);
    site.run(280);
    site.network.is_alive = |host| host < 31;
    site.run(7);
    assert_eq!(site.count(State::Up), 31, "a host may take five minutes to boot");
    site.run(30);
    let requests = site.run(600).requests;
    assert!((9..=12).contains(&requests), "{requests}");
    assert_eq!(site.count(State::Dead), 223);

    site.network.is_alive = |_| false;
    site.run(17);
    assert_eq!(site.count(State::Dead), 254);
    site.run(600);
    site.network.is_alive = |host| host < 60;
    (31..60).for_each(|host| site.network.learn(host));
    site.run(7);
    assert_eq!(site.count(State::Up), 60, "known hosts do not wait for their turn");
}

#[test]
fn mostly_empty_network_fits_into_the_table_and_is_searched_every_five_minutes() {
    let mut site = Site::new(4_094, Class::default()).on_link(|host| host % 100 == 0);
    assert!(site.run(25).neighbours <= 922);
    assert_eq!([State::Up, State::Unknown].map(|state| site.count(state)), [41, 0]);
    assert!(site.run(40).neighbours <= 922);
    assert_eq!(site.count(State::Dead), 4_094 - 41);
    site.run(270);
    let requests = site.run(300).requests;
    assert!(requests < 50, "{requests}");
    site.network.is_alive = |host| host % 20 == 0;
    site.run(300);
    assert_eq!(site.count(State::Up), 205);
}

#[test]
fn hosts_beyond_the_neighbour_table_are_unknown_until_it_grows() {
    let mut site = Site::new(1_524, Class::default()).on_link(|_| true);
    for seconds in [25, 600] {
        let cost = site.run(seconds);
        assert_eq!((cost.neighbours, cost.false_deaths), (922, 0));
        assert_eq!([State::Up, State::Unknown].map(|state| site.count(state)), [922, 602]);
    }
    site.network.observed.neighbours.lock().set_limit(false, 4_096);
    site.run(3);
    assert_eq!(site.count(State::Up), 1_524);
}

#[test]
fn hosts_with_a_long_interval_share_the_neighbour_table() {
    let mut site = Site::new(3_000, every(Duration::from_mins(5))).on_link(|_| true);
    assert!(site.run(900).neighbours <= 922);
    assert_eq!(site.count(State::Up), 3_000);
}

#[test]
fn retries_and_confirming_pings_do_not_inflate_a_burst_of_loss() {
    for confirm_interval in [None, Some(Duration::from_millis(200))] {
        let mut site = Site::new(1, Class { confirm_interval, ..every(Duration::from_secs(1)) });
        site.network.rtt = |second| (!(5..7).contains(&(second % 20))).then_some(1_000);
        site.run(102);
        let states = &site.network.observed.target_states;
        let target = TargetIndex(0);
        assert!(states.pings(target) > 110);
        assert_eq!((states.scheduled(target), states.scheduled_missed(target)), (100, 10));
    }
}

#[test]
fn each_ping_keeps_its_own_result_when_the_timeout_equals_the_interval() {
    const MILLIS: [Option<u32>; 9] =
        [Some(1), None, Some(6), Some(1), Some(3), None, None, Some(2), Some(2)];
    for retries in [false, true] {
        let class = Class { retries, own_histogram: true, ..every(Duration::from_secs(1)) };
        let mut site = Site::new(1, class);
        // The first ping leaves in second 1.
        site.network.rtt = |second| Some((*MILLIS.get(second as usize - 1)?)? * 1_000_000);
        site.run(12);
        let observed = &site.network.observed;
        let pings = observed.recent_pings.get(TargetIndex(0));
        let millis = |rtt: Duration| (rtt.as_secs_f64() * 1e3).round() as u32;
        let pings: Vec<_> = pings.map(|ping| ping.rtt().map(millis)).collect();
        assert_eq!(pings[..MILLIS.len()], MILLIS, "retries: {retries}");
        if !retries {
            assert_eq!(observed.rtt_histograms.get(TargetIndex(0)).sum_ns, 15_000_000);
        }
    }
}

#[test]
fn history_and_prometheus_count_the_same_bursts_of_loss() {
    let bursts: [fn(u64) -> Option<u32>; 3] = [
        |second| (second % 10 != 5).then_some(1_000),
        |second| (!(5..7).contains(&(second % 20))).then_some(1_000),
        |second| (!(5..8).contains(&(second % 30))).then_some(1_000),
    ];
    for confirm_interval in [None, Some(Duration::from_millis(200))] {
        for rtt in bursts {
            let mut class = Class { confirm_interval, ..every(Duration::from_secs(1)) };
            // Otherwise the longer bursts would be outages.
            class.policy.dead_after = 20;
            let mut site = Site::new(1, class);
            site.network.rtt = rtt;
            assert_eq!(site.run(602).false_deaths, 0);
            for loss in site.losses() {
                assert!((loss - 0.1).abs() < 0.002, "{confirm_interval:?}: {loss}");
            }
        }
    }
}
