//! Groups that run short of hosts, and the waits of small shared outages and of stale inventory.

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, MinUp, Name};

use super::{
    fleet::rack,
    messy::{DAY, MINUTE, Trial},
    paging::{pages, with_ldap},
    routine::{changed, with_incident_after, without},
};

fn elastic(hosts: u32) -> Arc<Fleet> {
    changed(&with_ldap(0..30), |fleet| {
        fleet.groups[1].min_up = Some(MinUp {
            hosts,
            after: Duration::from_mins(2),
        });
    })
}

#[test]
fn elastic_group_pages_only_below_its_minimum() {
    let mut trial = Trial::new(&elastic(10));
    trial.kill(0..20, MINUTE);
    trial.fail([20], None, 10 * MINUTE, Some(MINUTE));
    trial.fail([20], None, 30 * MINUTE, Some(10 * MINUTE));
    assert_eq!(pages(&mut trial), ["32 min_up group=ldap"]);
    assert_eq!((trial.opened.len(), trial.ended.len()), (1, 1));
    assert_eq!(
        trial.opened[0].1.headline.cause,
        "9 of 30 hosts working, but min_up is 10"
    );
}

#[test]
fn empty_group_pages_unless_it_may_be_empty() {
    for (fleet, expected) in [
        (with_ldap(0..30), "15 none_up group=ldap"),
        (elastic(1), "12 min_up group=ldap"),
        (elastic(0), ""),
    ] {
        let mut trial = Trial::new(&fleet);
        trial
            .run_until(10 * MINUTE)
            .replay
            .set_fleet(&without(&fleet, 0..30));
        assert_eq!(pages(&mut trial).concat(), expected);
        assert!(trial.ended.is_empty());
    }
}

#[test]
fn group_is_scaled_to_zero_only_if_its_hosts_left_healthy_and_it_has_no_minimum() {
    let (fixed, emptied) = (with_ldap(0..30), 60 * MINUTE);
    for (fleet, failing_host_left, expected) in [
        (&fixed, None, true),
        (&fixed, Some(emptied - 10 * MINUTE), true),
        (&fixed, Some(emptied - MINUTE), false),
        (&fixed, Some(emptied), false),
        (&elastic(1), None, false),
    ] {
        let mut trial = Trial::new(fleet);
        if let Some(left) = failing_host_left {
            trial.kill([0], MINUTE);
            trial.run_until(left).replay.set_fleet(&without(fleet, [0]));
        }
        trial
            .run_until(emptied)
            .replay
            .set_fleet(&without(fleet, 0..30));
        let (_, page) = trial.run_until(DAY).opened.last().unwrap();
        assert_eq!(
            [
                page.headline.is_scaled_to_zero(),
                page.summary.contains("min_up: 0")
            ],
            [expected; 2],
            "{failing_host_left:?}: {}",
            page.summary
        );
    }
}

#[test]
fn group_that_scaled_to_zero_pages_again_if_it_gets_a_minimum_or_its_hosts_never_boot() {
    let fleet = with_ldap(0..30);
    let replaced = changed(&fleet, |fleet| {
        for (number, target) in fleet.targets.iter_mut().flatten().take(30).enumerate() {
            target.name = Name::Given(format!("new-{number}").into());
        }
    });
    for (next, boot, expected) in [
        (
            &without(&elastic(1), 0..30),
            None,
            &[(15, true), (60, false)][..],
        ),
        (&replaced, Some(DAY), &[(15, true), (65, false)]),
        (&fleet, Some(DAY), &[(15, true), (65, false)]),
        (&replaced, Some(4 * MINUTE), &[(15, true)]),
        (&fleet, Some(4 * MINUTE), &[(15, true)]),
    ] {
        let mut trial = Trial::new(&fleet);
        trial
            .run_until(10 * MINUTE)
            .replay
            .set_fleet(&without(&fleet, 0..30));
        trial.run_until(60 * MINUTE).replay.set_fleet(next);
        if boot.is_some() {
            trial.fail(0..30, None, 60 * MINUTE - 10, boot);
        }
        let opened = trial.run_until(DAY).opened.iter();
        let opened: Vec<_> = opened
            // The silence is dated ten seconds before the listing, so round to the nearest minute.
            .map(|(time, own)| ((time + 30) / MINUTE, own.headline.is_scaled_to_zero()))
            .collect();
        assert_eq!(opened, expected, "{:?}", trial.pages());
    }
}

#[test]
fn last_host_of_a_pair_pages_at_once() {
    let mut trial = Trial::new(&with_ldap([1, 1_001]));
    trial.kill([1], MINUTE);
    trial.fail([1_001], None, 60 * MINUTE, Some(MINUTE));
    assert_eq!(
        pages(&mut trial),
        ["6 deadline target=ldap/1", "60 last_host target=ldap/1001"]
    );
}

#[test]
fn small_shared_outage_waits_but_half_of_a_rack_does_not() {
    for (minutes, due) in [(3, 33), (60, 35)] {
        let mut trial = Trial::new(&changed(&with_ldap([]), |fleet| {
            fleet.classes[0].shared_incident_after = Duration::from_mins(minutes);
        }));
        trial.fail(20..25, None, MINUTE, Some(2 * MINUTE));
        trial.kill(40..45, 30 * MINUTE);
        trial.kill(rack(9), 60 * MINUTE);
        assert_eq!(
            pages(&mut trial),
            [&format!("{due} shared_cause rack=2"), "60 half rack=9"]
        );
    }
}

#[test]
fn stale_inventory_notifies_of_growth_twice_an_hour() {
    let (whole, new) = (with_ldap([]), [100, 700, 1_300]);
    let mut trial = Trial::new(&without(&whole, new));
    for (listed, minute) in [(1, 10), (2, 20), (3, 25)] {
        trial
            .run_until(minute * MINUTE)
            .replay
            .set_fleet(&without(&whole, new[listed..].to_vec()));
        trial.kill([new[listed - 1]], minute * MINUTE);
    }
    let tickets = trial
        .run_until(DAY)
        .opened
        .iter()
        .map(|(time, own)| (time / MINUTE, own.affected));
    assert_eq!(tickets.collect::<Vec<_>>(), [(15, 1), (45, 3)]);
    assert_eq!(trial.replay.open().len(), 1);
}

#[test]
fn new_host_at_the_address_of_another_groups_dead_host_gets_its_time_to_boot() {
    let [before, after] = [with_ldap(0..30), with_ldap(1..30)].map(|fleet| {
        changed(&with_incident_after(&fleet, 2 * MINUTE), |fleet| {
            fleet.targets[0].as_mut().unwrap().name = Name::Address;
        })
    });
    for (gap, expected) in [(100, 1), (150, 0)] {
        let mut trial = Trial::new(&before);
        trial.kill([0], MINUTE);
        trial
            .run_until(2 * MINUTE)
            .replay
            .set_fleet(&without(&before, [0]));
        trial.run_until(2 * MINUTE + gap).replay.set_fleet(&after);
        // It is silent from its first ping on.
        trial.fail([0], None, 2 * MINUTE + gap - 10, Some(3 * MINUTE));
        assert_eq!(pages(&mut trial).len(), expected, "after {gap} s");
    }
}
