//! A site's NAT gets a new address, so every port that was used recently is stale.

use std::time::Duration;

use heartprobe_fleet::Class;
use probe_common::index::TargetIndex;

use super::{
    every,
    network::{Bursts, RawFrames, Site},
};
use crate::tests::seeds;

const BEHIND_NAT: u32 = 126;

fn site(hosts: u32, class: Class) -> Site {
    let mut site = Site::new(hosts, class);
    site.network.is_remote = |host| host < BEHIND_NAT;
    site
}

#[test]
fn stale_nat_with_random_loss_costs_no_more_than_never_returning() {
    for (hosts, loss_percent) in [(1_148, 5), (1_148, 15), (BEHIND_NAT, 5), (BEHIND_NAT, 15)] {
        let [now, reference] = [false, true].map(|never_returns| {
            seeds().take(10).fold([0.0; 4], |sums, seed| {
                let mut site = site(hosts, Class::default());
                site.network.never_returns = never_returns;
                site.network.loss_percent = loss_percent;
                site.network.bursts = Some(Bursts { seed, millis: 10, are_shared: false });
                site.run(170);
                site.network.renumber_nat();
                let (cost, loss) = site.run_with_loss(60);
                let flows = cost.flows as u32 - (hosts - BEHIND_NAT);
                let missed = (loss * f64::from(12 * BEHIND_NAT)) as u32;
                let counts = [cost.false_deaths, cost.criticals, missed, flows];
                std::array::from_fn(|at| sums[at] + f64::from(counts[at]))
            })
        });
        // Retries leave at other times in the two runs, so the counts differ by chance.
        let is_no_worse =
            |at: usize| now[at] <= reference[at] + 2.0 * (now[at] + reference[at]).sqrt();
        assert!(
            now[0] == 0.0 && (1..4).all(is_no_worse),
            "{hosts} hosts, {loss_percent} %: {now:?} against {reference:?}"
        );
    }
}

#[test]
fn stale_nat_after_a_short_gap_makes_no_host_critical() {
    for hosts in [50, 1_148] {
        let mut site = site(hosts, Class::default());
        site.network.rtt = |second| (!(30..34).contains(&second)).then_some(1_000);
        site.run(54);
        site.network.renumber_nat();
        assert_eq!(site.run(400).criticals, 0, "{hosts} hosts");
    }
}

#[test]
fn stale_nat_costs_one_missed_ping_and_moves_no_host_to_the_sockets() {
    for seconds in [2, 5] {
        let mut site = site(5, every(Duration::from_secs(seconds)));
        site.network.raw_frames = RawFrames::Working;
        site.run(20);
        site.network.renumber_nat();
        site.run(1_000);
        let states = &site.network.observed.target_states;
        for host in (0..5).map(TargetIndex) {
            assert_eq!((states.scheduled_missed(host), states.tally(host)[1]), (1, 1));
        }
        assert_eq!(site.network.pings_by_socket, 5);
        assert_eq!(site.pings_missed(), 5);
    }
}
