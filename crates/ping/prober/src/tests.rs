//! Tests the prober as a whole, in virtual time.

mod interruptions;
mod limits;
mod links;
mod loss;
mod simulation;

use std::{
    env,
    ops::Range,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
    time::Instant,
};

use heartprobe_fleet::Class;
use heartprobe_verdicts::verdict::Policy;

use self::simulation::{
    Figures, run,
    scenario::{HostPlan, Incident, SECOND, Scenario, Trouble, usual_settings},
    shrink,
};

/// Runs a scenario. If it fails, panics with the shortest scenario that also fails.
fn hold(scenario: Scenario) -> Figures {
    run(&scenario).unwrap_or_else(|failure| {
        let seed = scenario.seed;
        let (shortest, failure) = shrink(scenario, failure);
        panic!("seed {seed}: {failure}\n{shortest}");
    })
}

/// Returns the seeds to try. `cargo xtask test --only seeds` asks for more.
fn seeds() -> Range<u64> {
    0..env::var("HEARTPROBE_SEEDS").map_or(3, |seeds| seeds.parse().unwrap())
}

#[test]
fn every_opinion_is_correct() {
    for seed in seeds() {
        hold(Scenario::busy(seed));
    }
}

#[test]
fn every_opinion_on_icmp_targets_is_correct() {
    for seed in seeds() {
        hold(Scenario::busy(seed).by_icmp());
    }
}

#[test]
fn every_opinion_with_retries_is_correct() {
    for seed in seeds() {
        hold(Scenario::busy(seed).with_retries());
    }
}

#[test]
fn dead_switch_is_one_death() {
    for seed in seeds() {
        hold(Scenario::behind_a_switch(seed).with_retries());
        hold(Scenario::behind_a_switch(seed));
    }
}

const fn link_down(link: usize) -> Trouble {
    Trouble::LinkDown { link, fails: true }
}

/// Returns an event from one second to another.
fn event(from: u64, until: u64, cause: Trouble) -> Incident {
    Incident { from: from * SECOND, until: until * SECOND, cause }
}

#[test]
fn shorter_session_timeout_counts_from_the_end_of_an_outage() {
    hold(Scenario::history(
        [usual_settings(60), usual_settings(3)],
        &[
            event(50, 1_000, link_down(0)),
            event(100, 1_100, Trouble::ServiceOff(0, 0)),
            event(990, 1_100, Trouble::Retuned(0)),
        ],
    ));
}

/// Returns the settings of a host that is judged by an hourly heartbeat alone, which may be 20 minutes late.
fn hourly_heartbeat() -> [Class; 2] {
    let mut settings = Class { pinged: false, ..usual_settings(80 * 60) };
    let mut service = settings.services[0].clone();
    service.policy.interval = 3_600 * SECOND;
    settings.services = [service].into();
    [settings.clone(), settings]
}

#[test]
fn short_outages_between_hourly_beats_delay_no_death() {
    let outage = |until| event(1_200, until, link_down(0));
    let stopped = event(100, 4_850, Trouble::ServiceOff(0, 0));
    let pause = event(1_800, 1_802, Trouble::Stall(0));
    let deaths = |events: &[Incident]| hold(Scenario::history(hourly_heartbeat(), events)).deaths;
    assert_eq!(deaths(&[stopped, outage(1_202), pause]), 1);
    assert_eq!(deaths(&[stopped, outage(1_800)]), 0, "a long one");
}

#[test]
fn long_session_survives_a_beat_that_was_lost_in_an_outage() {
    let events = [event(3_590, 3_610, link_down(0)), event(7_300, 7_400, Trouble::Twice(0))];
    assert_eq!(hold(Scenario::history(hourly_heartbeat(), &events)).deaths, 0);
}

#[test]
fn link_that_carries_only_beats_may_fail() {
    let settings = Class { pinged: false, ..usual_settings(3) };
    // Pings would leave by link 0.
    let mut scenario =
        Scenario::history([settings.clone(), settings], &[event(50, 80, link_down(1))]);
    scenario.hosts[0].number = 4;
    hold(scenario);
}

#[test]
fn service_that_never_sent_beats_may_use_a_failed_link() {
    let events = [
        event(50, 400, Trouble::Off(0)),
        event(100, 120, link_down(1)),
        // At its new address it is another host to the monitor.
        event(110, 400, Trouble::Moved(0)),
    ];
    let mut scenario = Scenario::history([usual_settings(3), usual_settings(3)], &events);
    // The beats of host 1 come by that link.
    let host = |number| HostPlan { number, group: 0 };
    scenario.hosts = (0..2).map(host).collect();
    hold(scenario);
}

#[test]
fn host_whose_beats_arrived_survives_an_outage() {
    let settings = usual_settings(15);
    let events = [event(50, 400, Trouble::Blocked(0)), event(200, 300, link_down(0))];
    let scenario = Scenario::history([settings.clone(), settings], &events);
    assert_eq!(hold(scenario).deaths, 0);
}

/// The host is dead by its pings, `critical` by its overdue beats after the reload, and dead again when its session ends.
#[test]
fn beats_alone_decide_after_pings_are_turned_off() {
    let unpinged = Class { pinged: false, ..usual_settings(60) };
    let events = [event(50, 400, Trouble::Off(0)), event(100, 400, Trouble::Retuned(0))];
    let deaths = |after| hold(Scenario::history([usual_settings(60), after], &events)).deaths;
    assert_eq!(deaths(unpinged), deaths(usual_settings(60)) + 1);
}

#[test]
fn beat_from_before_a_death_proves_nothing() {
    let policy = Policy { up_after: 3, ..Policy::default() };
    let settings = Class { policy, ..usual_settings(600) };
    hold(Scenario::history(
        [settings.clone(), settings],
        &[event(60, 110, Trouble::Off(0)), event(0, 130, Trouble::Twice(0))],
    ));
}

/// Seeds that have failed, each in its own way.
#[test]
fn every_opinion_is_correct_with_seeds_that_failed() {
    for seed in [793, 895, 1145, 2216, 2295, 2421, 2797, 3353, 4504, 4882, 5498] {
        hold(Scenario::busy(seed));
    }
}

/// As long as hosts answer in time, confirmation sends nothing; for a silent host it sends only what a death takes.
#[test]
fn confirmation_sends_no_more_pings_than_needed() {
    let settings = Class {
        confirm_interval: Some(std::time::Duration::from_millis(500)),
        retries: false,
        ..usual_settings(60)
    };
    let pings = |cause| {
        let events = [event(101, 500, cause)];
        hold(Scenario::history([settings.clone(), settings.clone()], &events)).pings
    };
    let well = pings(Trouble::Twice(0));
    assert!((99..=100).contains(&well), "{well}");
    let confirming = u64::from(settings.policy.dead_after) - 1;
    assert_eq!(pings(Trouble::Off(0)), well + confirming);
}

/// The monitor's path to a rack breaks, and one of its hosts dies after that.
#[test]
fn host_reached_by_witnesses_is_never_dead() {
    for confirm_interval in [None, Some(std::time::Duration::from_millis(500))] {
        let settings = Class { services: [].into(), confirm_interval, ..usual_settings(60) };
        let rack = (0..4).map(|host| event(50, 1_000, Trouble::Cut(host)));
        let mut events: Vec<_> = rack.collect();
        let deaths = |events: &[Incident]| {
            let mut scenario = Scenario::history([settings.clone(), settings.clone()], events);
            let host = |number| HostPlan { number, group: 0 };
            scenario.hosts = (0..12).map(host).collect();
            hold(scenario).deaths
        };
        assert_eq!(deaths(&events), 0);
        events.push(event(400, 600, Trouble::Off(1)));
        assert_eq!(deaths(&events), 1);
    }
}

/// Returns `--hours` of `cargo xtask simulate`.
fn host_hours() -> u64 {
    env::var("HEARTPROBE_HOST_HOURS").map_or(1_000_000, |hours| hours.parse().unwrap())
}

/// `cargo xtask simulate` runs this test, and those of clusters.
#[test]
#[ignore = "takes as long as it is told to"]
fn every_opinion_is_correct_in_long_runs() {
    let number = |name: &str| env::var(name).ok()?.parse().ok();
    let first: u64 = number("HEARTPROBE_FIRST_SEED").unwrap_or(0);
    let seeds: u64 = number("HEARTPROBE_SEEDS").unwrap_or(1_000);
    let host_hours = host_hours();
    hold_all("in trouble", first..first + seeds, Scenario::busy);
    hold_all("pinged by ICMP", first..first + seeds, |seed| Scenario::busy(seed).by_icmp());
    hold_all("behind a switch", first..first + seeds, Scenario::behind_a_switch);
    hold_all("with retries", first..first + seeds, |seed| Scenario::busy(seed).with_retries());
    hold_all("with retries, behind a switch", first..first + seeds, |seed| {
        Scenario::behind_a_switch(seed).with_retries()
    });
    let calm = host_hours.div_ceil(100_000);
    hold_all("mostly well", first..first + calm, |seed| {
        Scenario::calm(seed, 10_000, 10).with_retries()
    });
}

/// Runs a scenario for each seed, on all CPUs, and prints the totals.
fn hold_all(fleets: &str, seeds: Range<u64>, scenario: impl Fn(u64) -> Scenario + Sync) {
    let begin = Instant::now();
    let count = seeds.end - seeds.start;
    let sum = sum_of(seeds, scenario);
    eprintln!("fleets {fleets}: {count} seeds, {sum} in {:.1} s", begin.elapsed().as_secs_f64());
}

fn sum_of(seeds: Range<u64>, scenario: impl Fn(u64) -> Scenario + Sync) -> Figures {
    let next = AtomicU64::new(seeds.start);
    let work = || {
        let mut sum = Figures::default();
        loop {
            let seed = next.fetch_add(1, Relaxed);
            if seed >= seeds.end {
                return sum;
            }
            sum.add(&hold(scenario(seed)));
        }
    };
    let mut sum = Figures::default();
    thread::scope(|scope| {
        let cpus = thread::available_parallelism().map_or(1, usize::from);
        let threads: Vec<_> = (0..cpus).map(|_| scope.spawn(work)).collect();
        for thread in threads {
            sum.add(&thread.join().unwrap());
        }
    });
    sum
}
