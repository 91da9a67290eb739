//! A command waits while its host is part of a mass failure of a gateway. Each site has one.

use crate::{
    check::{
        DETECTION, MINUTE,
        truth::{Truth, before},
    },
    fleet::{SITES, Set, with_label},
};

/// Returns by second the hosts that may be part of a mass failure, or were in the last minute.
pub fn by_second(truth: &Truth<'_>) -> Vec<Set> {
    // The default of `mass_failure_threshold`. A monitor with a shard counts only a sample.
    let threshold = if truth.scenario.settings.observers.is_some() { 40 } else { 60 };
    let mut all = vec![0; truth.seconds.len()];
    for site in SITES.map(|site| with_label("site", site)) {
        let mut hosts = 0;
        let mut size = 0;
        let mut last_joins = 0;
        let mut end = 0;
        for (now, facts) in (0..).zip(&truth.seconds) {
            let old = truth.always(before(now, 2 * DETECTION), |facts| facts.down);
            let silent = site & truth.ever(before(now, DETECTION), |facts| facts.maybe_down);
            let left_out = old | facts.in_any_window | facts.restarting;
            let counted = (site & facts.listed_everywhere & !left_out).count_ones();
            if 100 * (silent & !old).count_ones() >= threshold * counted.max(10) {
                size = counted;
                last_joins = now + MINUTE + DETECTION;
            }
            if now < last_joins {
                hosts |= silent;
            }
            // It ends below half of the threshold.
            if hosts != 0 && 200 * (hosts & silent).count_ones() >= threshold * size {
                end = now + MINUTE;
            }
            if now >= end.max(last_joins) {
                hosts = 0;
            }
            all[now as usize] |= hosts;
        }
    }
    all
}

#[test]
fn only_most_of_a_site_is_a_mass_failure() {
    let host = with_label("target", "web-1");
    for (faults, now, is_part) in [
        ("01:00 blackhole site=fra for=03:00", 200, true),
        ("01:00 blackhole site=fra for=01:00", 250, false),
        ("01:00 power-off rack=r1 for=03:00", 200, false),
        ("01:00 blackhole site=lon for=03:00", 200, false),
    ] {
        let scenario = format!("monitors=1\n{faults}").parse().unwrap();
        assert_eq!(by_second(&Truth::new(&scenario, 300))[now] & host != 0, is_part, "{faults}");
    }
}
