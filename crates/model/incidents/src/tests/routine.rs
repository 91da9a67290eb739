//! Routine work pages little: reboots, autoscaling and stale inventory.

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, Origin};

use super::{
    fleet::{fleet, rack, site},
    messy::{DAY, MINUTE, Trial, fleet_with_web, web},
    world::World,
};
use crate::Severity;

pub fn changed(fleet: &Fleet, change: impl FnOnce(&mut Fleet)) -> Arc<Fleet> {
    let mut fleet = fleet.clone();
    change(&mut fleet);
    fleet.into()
}

pub fn with_incident_after(fleet: &Fleet, seconds: u64) -> Arc<Fleet> {
    changed(fleet, |fleet| {
        fleet
            .classes
            .iter_mut()
            .for_each(|class| class.incident_after = Duration::from_secs(seconds));
    })
}

pub fn discovered(fleet: &Fleet) -> Arc<Fleet> {
    changed(fleet, |fleet| {
        fleet.targets.iter_mut().flatten().for_each(|target| target.origin = Origin::Listed);
    })
}

pub fn without(fleet: &Fleet, hosts: impl IntoIterator<Item = u32>) -> Arc<Fleet> {
    changed(fleet, |fleet| {
        hosts.into_iter().for_each(|host| fleet.targets[host as usize] = None);
    })
}

/// Starts a monitor, and after a minute adds hosts that do not answer for `length`.
fn add_silent(
    fleet: &Arc<Fleet>,
    hosts: impl Iterator<Item = u32> + Clone,
    length: Option<u64>,
) -> Trial {
    let mut trial = Trial::new(&without(fleet, hosts.clone()));
    trial.run_until(MINUTE).replay.set_fleet(fleet);
    trial.fail(hosts, None, MINUTE, length);
    trial
}

#[test]
fn stale_inventory_is_one_ticket_and_hides_no_death() {
    for fleet in [fleet(3_000, false), discovered(&fleet(3_000, false))] {
        let mut trial = add_silent(&fleet, site(1).step_by(13).chain([5, 2_005]), None);
        let later = [2, 1_002, 2_002];
        (1..).zip(later).for_each(|(step, host)| trial.kill([host], 3 * step * MINUTE));
        assert_eq!(trial.run_until(DAY).pages(), later.map(|host| format!("{host}: down")));
        assert_eq!(
            trial.messages(Severity::Warning),
            ["fleet: 79 of 3,000 hosts down, never answered"]
        );
    }
}

#[test]
fn typos_and_scopes_that_never_answer_page() {
    let mut trial = add_silent(&fleet(3_000, true), rack(7).chain([505, 1_505]), None);
    assert_eq!(
        trial.run_until(DAY).pages(),
        ["rack=7: 20 of 20 hosts down; behind 140, which failed", "505: down", "1505: down"]
    );
}

#[test]
fn stale_host_that_answers_and_dies_pages() {
    let mut trial =
        add_silent(&fleet(3_000, false), [7, 500, 1_000, 2_000].into_iter(), Some(9 * MINUTE));
    trial.kill([500, 1_000, 2_000], MINUTE);
    trial.kill([7], 11 * MINUTE);
    assert_eq!(trial.run_until(DAY).pages(), ["7: down"]);
    assert_eq!(trial.replay.open()[0].successors, []);
}

#[test]
fn host_that_dies_while_the_monitor_restarts_is_not_stale() {
    let mut world = World::new(discovered(&fleet(400, false)), 1);
    world.restart(0, true);
    world.kill([7]);
    world.run(30);
    assert_eq!(world.paged(), ["target=all/7"]);
}

#[test]
fn rolling_reboot_pages_five_times_at_most_and_counts_the_host_that_stays_down() {
    for (at_once, length, pause) in
        [(5, 60, 0), (5, 30, 10), (5, 240, 90), (1, 45, 5), (2, 90, 30), (25, 120, 30)]
    {
        for stuck in [0, 7, 120, 199] {
            let mut trial = Trial::new(&fleet_with_web());
            for (number, host) in (0..).zip(web(0..200)) {
                let start = MINUTE + number / at_once * (length + pause);
                trial.fail([host], None, start, (number != stuck).then_some(length - number % 7));
            }
            let pages = trial.run_until(DAY).pages();
            assert!(pages.len() <= 5, "{at_once} for {length} s, {stuck}: {pages:#?}");
            assert_eq!(trial.messages(Severity::Warning).len(), 1);
            assert!(
                trial
                    .ended
                    .iter()
                    .any(|incident| incident.summary.contains(" hosts restarted in "))
            );
            let [open] = &trial.replay.open()[..] else { panic!("{pages:#?}") };
            assert_eq!((open.affected, open.headline.severity), (1, Severity::Critical));
        }
    }
}

#[test]
fn restart_or_failover_during_a_rolling_reboot_keeps_the_backoff() {
    for monitors in [1, 3] {
        let mut world = World::with_backoff(fleet_with_web(), monitors);
        for batch in 0..12 {
            world.kill(web(batch * 5..batch * 5 + 5));
            world.run(40);
            if batch == 6 {
                world.restart(0, true);
                world.monitors[0].is_away = monitors > 1;
            }
            world.run(20);
            world.heal(0..3_000);
            world.run(10);
        }
        let severities = world.pages.iter().map(|page| page.headline.severity);
        assert_eq!(
            severities.collect::<Vec<_>>(),
            [Severity::Critical, Severity::Critical, Severity::Critical, Severity::Warning]
        );
    }
}

#[test]
fn autoscaler_pages_for_no_boot_and_no_removal() {
    let whole = with_incident_after(&discovered(&fleet_with_web()), MINUTE);
    let without = |hosts: &[u32]| without(&whole, hosts.iter().copied());
    let extra: Vec<_> = web(0..10).collect();
    let mut trial = Trial::new(&without(&extra));
    trial.run_until(10 * MINUTE).replay.set_fleet(&whole);
    trial.fail(extra[1..].to_vec(), None, 10 * MINUTE, Some(MINUTE));
    trial.kill([extra[0]], 10 * MINUTE);
    assert_eq!(trial.run_until(15 * MINUTE - 1).opened, []);
    for gone in 1..10 {
        let time = (10 + 15 * gone as u64) * MINUTE;
        trial.kill([extra[gone]], time);
        trial.run_until(time + 20).replay.set_fleet(&without(&extra[1..=gone]));
    }
    assert_eq!(trial.run_until(DAY).pages(), [""; 0]);
    assert_eq!(trial.messages(Severity::Warning), ["fleet: 1 of 3,000 hosts down, never answered"]);
}

#[test]
fn incident_after_delays_only_single_hosts_and_services() {
    let mut trial = Trial::new(&with_incident_after(&fleet(3_000, true), 2 * MINUTE));
    trial.fail([5], None, MINUTE, Some(100));
    trial.kill([505], 10 * MINUTE);
    trial.kill(rack(70), 11 * MINUTE + 20);
    trial.fail([905], Some("db"), 20 * MINUTE, None);
    trial.run_until(DAY);
    let opened = trial
        .opened
        .iter()
        .map(|(time, incident)| (time / 30 * 30, incident.headline.scope_text()));
    assert_eq!(
        opened.collect::<Vec<_>>(),
        [(690, "rack=70"), (720, "target=all/505"), (1_320, "service=all/905/db")]
            .map(|(time, scope)| (time, scope.to_owned()))
    );
    assert_eq!(trial.opened[1].1.headline.since_text, "00:10 UTC");
}

#[test]
fn long_outage_names_its_days_and_keeps_its_labels() {
    let mut trial = Trial::new(&fleet(3_000, false));
    trial.fail(rack(7), None, 10 * MINUTE, Some(21 * DAY + MINUTE));
    // A replay steps only when something happens.
    trial.kill([2_000], 2 * DAY);
    trial.run_until(3 * DAY);
    let first = trial.opened[0].1.clone();
    assert!(first.summary.contains("since 00:10 UTC"), "{first:?}");
    let mut open = trial.replay.open().into_iter();
    let later = open.find(|incident| incident.headline == first.headline).unwrap();
    assert!(later.summary.contains("since 1970-01-01 00:10 UTC"), "{later:?}");
    let last = &trial.run_until(22 * DAY).ended[0].summary;
    assert!(last.contains("from 1970-01-01 00:10 UTC to 1970-01-22 00:11 UTC"), "{last}");
}
