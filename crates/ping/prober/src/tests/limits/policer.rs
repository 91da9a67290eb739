//! One site of a large fleet loses pings, so the fleet's budget does not limit its retries.

use heartprobe_fleet::{Class, Probe};
use heartprobe_verdicts::verdict::State;

use super::network::{Bursts, Site};

const OTHERS: u32 = 2_816;

fn site(hosts: u32, probe: Probe) -> Site {
    let mut site = Site::new(OTHERS + hosts, Class { probe, ..Class::default() });
    site.network.is_remote = |host| host >= OTHERS;
    site.network.delay = 5_000_000;
    site.run(20);
    site
}

#[test]
fn policer_that_drops_a_tenth_reads_below_35_percent() {
    for probe in [Probe::Icmp, Probe::Heartprobe] {
        for (hosts, burst) in [(100, 50.0), (40, 5.0)] {
            let mut site = site(hosts, probe);
            site.network.policer = Some(f64::from(hosts) / 5.0 * 0.9);
            site.network.policer_burst = burst;
            assert_eq!(site.run(60).false_deaths, 0);
            site.network.remote_pings = 0;
            let (cost, loss) = site.run_with_loss(200);
            let load = f64::from(site.network.remote_pings) / f64::from(40 * hosts);
            assert!(
                cost.false_deaths == 0 && (0.1..0.35).contains(&loss) && load < 2.5,
                "{probe:?}, {hosts} hosts: loss {loss}, load {load}, {cost:?}"
            );

            site.network.is_alive = |host| host != OTHERS + 7;
            site.run(17);
            assert_eq!(site.count(State::Dead), 1);
        }
    }
}

#[test]
fn site_with_random_loss_keeps_its_retries() {
    for (probe, percent) in [(Probe::Icmp, 30), (Probe::Heartprobe, 45)] {
        let mut site = site(100, probe);
        site.network.loss_percent = percent;
        site.network.bursts = Some(Bursts { seed: 0, millis: 10, are_shared: false });
        let (cost, loss) = site.run_with_loss(300);
        // Without early retries, a tenth of the 6,000 pings would make a host critical.
        assert!(cost.false_deaths == 0 && cost.criticals < 15, "{probe:?}: {cost:?}");
        assert!((100.0 * loss - percent as f64).abs() < 2.0, "{loss}");
    }
}
