//! False deaths by loss, with the default settings but without witnesses, which could only prevent more of them.

use heartprobe_fleet::{Class, Probe};

use super::{
    event, hold, host_hours,
    simulation::{
        Figures,
        scenario::{HostPlan, MILLISECOND, SECOND, Scenario, Trouble, usual_settings},
    },
    sum_of,
};

const HOSTS: u32 = 200;

fn settings(retries: bool) -> Class {
    Class { retries, witnesses: 0, ..Class::default() }
}

/// Returns a fleet whose hosts all have some trouble for so many seconds, after 10 s without.
fn troubled(seed: u64, class: &Class, seconds: u64, trouble: impl Fn(u32) -> Trouble) -> Scenario {
    let events: Vec<_> = (0..HOSTS).map(|host| event(11, 11 + seconds, trouble(host))).collect();
    Scenario {
        seed,
        hosts: (0..HOSTS).map(|number| HostPlan { number, group: 0 }).collect(),
        // A silence that began in time can still end in a death.
        end: (23 + seconds) * SECOND,
        ..Scenario::history([class.clone(), class.clone()], &events)
    }
}

/// Returns the deaths when all hosts of this class lose 30 % of their pings.
fn deaths_by_loss(class: &Class) -> u64 {
    hold(troubled(1, class, 300, |host| Trouble::Loss(host, 30))).deaths
}

#[test]
fn loss_causes_no_death_from_the_moment_it_begins() {
    for probe in [Probe::Heartprobe, Probe::Icmp] {
        let deaths = |retries| deaths_by_loss(&Class { probe, ..settings(retries) });
        assert!(deaths(false) > 150);
        assert_eq!(deaths(true), 0, "{probe:?}");
    }
}

#[test]
fn loss_causes_no_death_with_confirmation() {
    let confirm_interval = Some(std::time::Duration::from_millis(500));
    let deaths = |retries| deaths_by_loss(&Class { confirm_interval, ..settings(retries) });
    assert!(deaths(false) > 150);
    assert_eq!(deaths(true), 0);
}

/// The oracle holds each death to the documented time.
#[test]
fn death_on_a_lossy_path_is_found_in_time() {
    for loss in [0, 30, 50] {
        let mut scenario = troubled(1, &settings(true), 400, |host| Trouble::Loss(host, loss));
        scenario
            .events
            .extend((0..HOSTS).map(|host| event(150 + u64::from(host), 500, Trouble::Off(host))));
        assert_eq!(hold(scenario).deaths, u64::from(HOSTS));
    }
}

#[test]
fn only_silent_hosts_get_retries() {
    let pings = |retries, trouble: fn(u32) -> Trouble| {
        hold(troubled(1, &settings(retries), 100, trouble)).pings
    };
    let scheduled = pings(false, Trouble::Twice);
    assert_eq!(pings(true, Trouble::Twice), scheduled);
    let five_off = |host| {
        if host < 5 { Trouble::Off(host) } else { Trouble::Twice(host) }
    };
    assert_eq!(pings(true, five_off), scheduled + 5 * 10);
    // The budget is 50 a second, and the last host is dead after 15 s.
    let retries = pings(true, Trouble::Off) - scheduled;
    assert!((7 * 50..=15 * 50).contains(&retries), "{retries}");
}

#[test]
fn hosts_that_limit_icmp_are_not_harmed() {
    let run = |retries, seconds| {
        let class = Class { probe: Probe::Icmp, ..settings(retries) };
        hold(troubled(1, &class, 200, |host| Trouble::RateLimit(host, seconds * SECOND)))
    };
    assert_eq!(run(true, 1).pings, run(false, 1).pings);
    for seconds in [6, 9, 12] {
        let Figures { deaths, pings, .. } = run(true, seconds);
        assert_eq!(deaths, 0, "one reply in {seconds} s");
        let retries = pings - run(false, seconds).pings;
        assert!(retries <= 223 * u64::from(HOSTS), "more than one a second");
    }
}

#[test]
fn lost_heartbeats_make_few_zombies() {
    let deaths = |retries| {
        let class = Class { retries, ..usual_settings(15) };
        // Every fourth sender asks for acks, but none of the simulation repeats a heartbeat.
        let loss = |host| Trouble::Loss(host, if host % 4 == 1 { 0 } else { 30 });
        hold(troubled(1, &class, 400, loss)).service_deaths
    };
    let [without, with] = [false, true].map(deaths);
    assert!(without > 300 && with * 20 < without, "{with} of {without}");
}

/// Prints the table "Bursts of loss" of `docs/internals/benchmarks.md`.
#[test]
#[ignore = "takes minutes: cargo xtask simulate"]
fn false_deaths_by_loss() {
    let row = |name: &str, seconds: u64, seeds: u64, trouble: &(dyn Fn(u32) -> Trouble + Sync)| {
        let run = |retries, seeds| {
            let figures: Figures =
                sum_of(0..seeds, |seed| troubled(seed, &settings(retries), seconds, trouble));
            let hours = (seeds * u64::from(HOSTS) * seconds) as f64 / 3_600.0;
            let deaths = figures.deaths;
            let lasts = figures.dead_time as f64 / 1e9 / figures.deaths.max(1) as f64;
            eprintln!(
                "{name}, retries {retries}: {deaths} deaths in {hours:.0} host-hours, for {lasts:.1} s each"
            );
            (deaths, hours)
        };
        let (before, before_hours) = run(false, seeds.div_ceil(50));
        let (deaths, hours) = run(true, seeds);
        // With 95 % confidence there are fewer than three more than were seen.
        (deaths, before as f64 / before_hours * hours / (deaths + 3) as f64)
    };
    let independent = |percent| move |host| Trouble::Loss(host, percent);
    // Each of these seeds has 1,000 host-hours.
    let seeds = host_hours().div_ceil(1_000).max(1);
    assert_eq!(row("5 %", 18_000, seeds, &independent(5)).0, 0);
    assert!(row("30 %", 3_600, 100, &independent(30)).1 > 10_000.0);
    assert!(row("the first minute of 30 %", 60, 4_000, &independent(30)).1 > 10_000.0);
    row("50 %", 3_600, 50, &independent(50));
    row("80 %", 3_600, 50, &independent(80));
    for percent in [5, 30] {
        for millis in [100, 1_000, 5_000] {
            row(&format!("{percent} % in bursts of {millis} ms"), 3_600, 50, &|host| {
                Trouble::Bursts(host, percent, millis * MILLISECOND)
            });
        }
    }
}
