//! What an escape may cost when the last ping before a verdict leaves before any miss is judged.

use std::time::Duration;

use heartprobe_fleet::{Class, mix};

use super::network::{Bursts, Site};
use crate::tests::seeds;

fn confirming(millis: u64, retries: bool) -> Class {
    Class { confirm_interval: Some(Duration::from_millis(millis)), retries, ..Class::default() }
}

/// Returns the false deaths in 60,000 scheduled pings, with 1 % loss and one of four members dead.
fn deaths_beside_a_dead_member(seed: u64) -> u32 {
    let mut site = Site::with_paths(1_000, confirming(200, false), 4);
    site.network.delay = 20_000_000;
    site.run(30);
    for (host, ports) in (0..).zip(&mut site.network.dead_ports) {
        let hash = mix(seed << 32 | host);
        *ports = (hash & hash >> 32) as u32;
    }
    site.run(100);
    site.network.loss_percent = 1;
    site.network.bursts = Some(Bursts { seed, millis: 10, are_shared: false });
    site.run(300).false_deaths
}

#[test]
fn lost_ping_beside_a_dead_member_does_not_cost_the_working_ports() {
    let deaths: u32 = seeds().map(deaths_beside_a_dead_member).sum();
    // The rule of 0.7.0 has 31 a seed, and a last ping from a fresh port has 43.
    assert!(u64::from(deaths) <= 30 * seeds().end, "{deaths}");
}

#[test]
fn delay_spikes_take_at_most_one_more_flow() {
    for (paths, flows) in [(1, 2), (4, 4)] {
        for retries in [false, true] {
            let mut site = Site::with_paths(1, confirming(100, retries), paths);
            for millis in [20, 600].repeat(10) {
                site.network.delay = millis * 1_000_000;
                let cost = site.run(10);
                assert!(cost.flows <= flows, "{paths}, {retries}: {cost:?}");
            }
        }
    }
}
