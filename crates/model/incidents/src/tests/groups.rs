//! Groups that run short of hosts, and the waits of small shared outages and of stale inventory.

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::{AUTO_GROUP, Class, Fleet, Group, MinUp, Name};
use probe_common::index::ClassIndex;

use super::{
    fleet::{fleet, rack},
    messy::{DAY, MINUTE, Trial, web},
    paging::{pages, with_ldap},
    routine::{changed, with_incident_after, without},
    world::World,
};
use crate::{IncidentKind, IncidentSettings};

fn elastic(hosts: u32) -> Arc<Fleet> {
    changed(&with_ldap(0..30), |fleet| {
        fleet.groups[1].min_up = Some(MinUp { hosts, after: Duration::from_mins(2) });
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
    assert_eq!(trial.opened[0].1.headline.cause, "9 of 30 hosts working, but min_up is 10");
}

#[test]
fn group_pages_again_if_it_stays_below_its_minimum_after_a_relapse() {
    for (lasts, expected) in [
        (4 * MINUTE, &["3 min_up group=ldap"][..]),
        (20 * MINUTE, &["3 min_up group=ldap", "12 min_up group=ldap"]),
    ] {
        let mut trial = Trial::new(&elastic(10));
        trial.kill(0..20, MINUTE);
        trial.fail([20], None, MINUTE, Some(4 * MINUTE));
        trial.fail([20], None, 7 * MINUTE, Some(lasts));
        assert_eq!(pages(&mut trial), expected);
    }
}

#[test]
fn ambiguous_names_have_their_group_in_pages_but_not_in_the_label() {
    let fleet = changed(&with_ldap(0..30), |fleet| {
        fleet.targets[3].as_mut().unwrap().name = Name::Given("2500".into());
    });
    let mut trial = Trial::new(&fleet);
    trial.kill([1_000, 2_500], MINUTE);
    trial.kill([3], 120 * MINUTE);
    trial.kill([50], 240 * MINUTE);
    assert_eq!(
        trial.run_until(DAY).pages(),
        [
            "group=all: 2 of 2,970 hosts down; affected: 1000 and all/2500",
            "ldap/2500: down",
            "50: down"
        ]
    );
    let label = trial.opened[0].1.headline.lasting_cause();
    assert_eq!(label, "namely 1000 and 2500");
}

#[test]
fn empty_group_pages_unless_it_may_be_empty() {
    for (fleet, expected) in [
        (with_ldap(0..30), "15 none_up group=ldap"),
        (elastic(1), "12 min_up group=ldap"),
        (elastic(0), ""),
    ] {
        let mut trial = Trial::new(&fleet);
        trial.run_until(10 * MINUTE).replay.set_fleet(&without(&fleet, 0..30));
        assert_eq!(pages(&mut trial).concat(), expected);
        assert!(trial.ended.is_empty());
    }
}

/// Returns a trial in which two hosts of a group have not paged yet, and two later fleets: one in
/// which that group is empty, and one without the group.
fn before_deletion(group: &str) -> (Trial, [Arc<Fleet>; 2]) {
    let fleet = changed(&with_ldap(web(0..30)), |fleet| {
        fleet.groups[1].name = group.into();
    });
    let mut trial = Trial::new(&fleet);
    let empty = without(&fleet, web(0..30));
    let deleted = changed(&empty, |fleet| fleet.groups[1].gone = true);
    trial.kill(web(0..2), MINUTE);
    trial.run_until(2 * MINUTE);
    (trial, [empty, deleted])
}

#[test]
fn deleted_group_does_not_page_for_its_failing_hosts() {
    let (mut trial, [_, deleted]) = before_deletion("ldap");
    trial.replay.set_fleet(&deleted);
    assert_eq!(pages(&mut trial), [""; 0]);
}

#[test]
fn adopted_hosts_page_although_their_group_has_vanished_with_them() {
    let (mut trial, [_, vanished]) = before_deletion(AUTO_GROUP);
    trial.replay.set_fleet(&vanished);
    assert_eq!(pages(&mut trial), ["2 half group=auto"]);
}

#[test]
fn deleted_group_ends_the_page_for_its_removed_hosts() {
    let (mut trial, [empty, deleted]) = before_deletion("ldap");
    trial.replay.set_fleet(&empty);
    assert!(trial.run_until(10 * MINUTE).ended.is_empty());
    trial.replay.set_fleet(&deleted);
    assert_eq!(trial.run_until(16 * MINUTE).ended.len(), 1);
    assert_eq!(pages(&mut trial), ["2 half group=ldap"]);
}

#[test]
fn group_is_scaled_to_zero_only_if_its_hosts_left_healthy_and_it_has_no_minimum() {
    let fixed = with_ldap(0..30);
    let emptied = 60 * MINUTE;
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
        trial.run_until(emptied).replay.set_fleet(&without(fleet, 0..30));
        let (_, page) = trial.run_until(DAY).opened.last().unwrap();
        assert_eq!(
            [page.headline.is_scaled_to_zero(), page.summary.contains("min_up: 0")],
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
        (&without(&elastic(1), 0..30), None, &[(15, true), (60, false)][..]),
        (&replaced, Some(DAY), &[(15, true), (65, false)]),
        (&fleet, Some(DAY), &[(15, true), (65, false)]),
        (&replaced, Some(4 * MINUTE), &[(15, true)]),
        (&fleet, Some(4 * MINUTE), &[(15, true)]),
    ] {
        let mut trial = Trial::new(&fleet);
        trial.run_until(10 * MINUTE).replay.set_fleet(&without(&fleet, 0..30));
        trial.run_until(60 * MINUTE).replay.set_fleet(next);
        if boot.is_some() {
            trial.fail(0..30, None, 60 * MINUTE - 10, boot);
        }
        let opened = trial.run_until(DAY).opened.iter();
        let opened: Vec<_> = opened
            // The silence is dated ten seconds before the listing, so round to the nearest minute.
            .map(|(time, incident)| ((time + 30) / MINUTE, incident.headline.is_scaled_to_zero()))
            .collect();
        assert_eq!(opened, expected, "{:?}", trial.pages());
    }
}

#[test]
fn last_host_of_a_pair_pages_at_once() {
    let mut trial = Trial::new(&with_ldap([1, 1_001]));
    trial.kill([1], MINUTE);
    trial.fail([1_001], None, 60 * MINUTE, Some(MINUTE));
    assert_eq!(pages(&mut trial), ["6 deadline target=ldap/1", "60 last_host target=ldap/1001"]);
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
        assert_eq!(pages(&mut trial), [&format!("{due} shared_cause rack=2"), "60 half rack=9"]);
    }
}

#[test]
fn stale_inventory_notifies_of_growth_twice_an_hour() {
    let whole = with_ldap([]);
    let new = [100, 700, 1_300];
    let mut trial = Trial::new(&without(&whole, new));
    for (listed, minute) in [(1, 10), (2, 20), (3, 25)] {
        trial.run_until(minute * MINUTE).replay.set_fleet(&without(&whole, new[listed..].to_vec()));
        trial.kill([new[listed - 1]], minute * MINUTE);
    }
    let tickets = trial
        .run_until(DAY)
        .opened
        .iter()
        .map(|(time, incident)| (time / MINUTE, incident.affected));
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
        trial.run_until(2 * MINUTE).replay.set_fleet(&without(&before, [0]));
        trial.run_until(2 * MINUTE + gap).replay.set_fleet(&after);
        // It is silent from its first ping on.
        trial.fail([0], None, 2 * MINUTE + gap - 10, Some(3 * MINUTE));
        assert_eq!(pages(&mut trial).len(), expected, "after {gap} s");
    }
}

/// Divides a fleet evenly into the groups `g0`, `g1` and so on.
fn in_groups(hosts: u32, groups: u32, min_up: Option<u32>) -> Arc<Fleet> {
    changed(&fleet(hosts, false), |fleet| {
        let min_up = min_up.map(|hosts| MinUp { hosts, after: Duration::ZERO });
        fleet.groups = (0..groups)
            .map(|number| Group { min_up, ..Group::named(&format!("g{number}")) })
            .collect();
        fleet.classes = (0..groups).map(|group| Class { group, ..Class::default() }).collect();
        for (host, target) in (0..).zip(fleet.targets.iter_mut().flatten()) {
            target.class = ClassIndex((host / (hosts / groups)) as u16);
        }
    })
}

#[test]
fn last_hosts_of_an_elastic_group_page_at_once() {
    let mut trial = Trial::new(&elastic(1));
    trial.kill(0..29, MINUTE);
    // Two lost pings of the last host do not end the excuse of the others.
    trial.fail([29], None, 10 * MINUTE, Some(9));
    trial.kill([29], 60 * MINUTE);
    assert_eq!(pages(&mut trial), ["60 last_host target=ldap/29"]);
    assert_eq!(trial.opened[0].1.headline.tally, "now 30 of 30 down in ldap");
}

#[test]
fn page_of_an_elastic_group_ends_once_enough_hosts_are_back() {
    for (back, open) in [(9, 1), (10, 0)] {
        let mut trial = Trial::new(&elastic(10));
        trial.fail(0..back, None, MINUTE, Some(10 * MINUTE));
        trial.kill(back..30, MINUTE);
        assert_eq!(pages(&mut trial), ["1 half group=ldap"]);
        assert_eq!(trial.replay.open().len(), open);
    }
}

#[test]
fn loss_in_an_elastic_group_counts_if_it_is_shared_or_leaves_too_few() {
    for (min_up, lossy, expected) in
        [(10, 30, "group=ldap"), (10, 1, ""), (30, 1, "target=ldap/0"), (0, 30, "")]
    {
        let mut world = World::new(elastic(min_up), 3);
        world.run(30);
        world.harm(0..lossy, IncidentKind::Loss);
        world.run(60);
        assert_eq!([world.paged().concat(), world.open().concat()], [expected; 2]);
    }
}

#[test]
fn up_to_three_short_groups_page_with_their_own_labels() {
    let mut trial = Trial::new(&in_groups(40, 20, Some(2)));
    trial.kill([0, 2, 4], MINUTE);
    let opened = trial.run_until(DAY).opened.iter();
    let mut groups: Vec<_> =
        opened.map(|(_, incident)| &*incident.headline.labels["group"]).collect();
    groups.sort_unstable();
    assert_eq!(groups, ["g0", "g1", "g2"]);
}

#[test]
fn group_that_has_left_a_shared_page_pages_after_its_own_wait() {
    let fleet = changed(&in_groups(40, 20, None), |fleet| {
        for group in &mut fleet.groups {
            group.min_up = Some(MinUp { hosts: 2, after: Duration::from_mins(1) });
        }
    });
    for (again, expected) in [(1, &["group=g0"][..]), (4, &[])] {
        let mut trial = Trial::new(&fleet);
        trial.fail((0..12).step_by(2), None, MINUTE, Some(2 * MINUTE));
        trial.fail((0..2 * again).step_by(2), None, 4 * MINUTE, Some(2 * MINUTE));
        let later = &trial.run_until(DAY).opened[1..];
        let scopes: Vec<_> = later.iter().map(|(_, page)| page.headline.scope_text()).collect();
        assert_eq!(scopes, expected);
        assert!(later.iter().all(|(time, _)| (5 * MINUTE..6 * MINUTE).contains(time)));
    }
}

#[test]
fn max_open_limits_the_pages_of_groups() {
    let settings = IncidentSettings { max_open: 3, ..IncidentSettings::default() };
    let mut trial = Trial::with(&in_groups(40, 20, Some(2)), settings);
    for group in 0..8 {
        trial.kill([2 * group], MINUTE + 20 * u64::from(group));
    }
    let open = trial.run_until(DAY).replay.open();
    let scopes: Vec<_> = open.iter().map(|incident| incident.headline.scope_text()).collect();
    assert_eq!(scopes, ["group=g0", "group=g1", "group=g2", "group=*"]);
    assert!(open[3].summary.contains("in g3, g4, g5, g6 and g7"), "{}", open[3].summary);
}

#[test]
fn groups_that_left_healthy_share_no_page_with_one_that_failed() {
    let fleet = with_incident_after(&in_groups(60, 6, None), 5 * MINUTE);
    let mut trial = Trial::new(&fleet);
    trial.kill([0], MINUTE);
    trial.run_until(2 * MINUTE).replay.set_fleet(&without(&fleet, 0..50));
    let opened = trial.run_until(DAY).opened.iter();
    let opened: Vec<_> = opened
        .map(|(_, incident)| (incident.groups.len(), incident.headline.is_scaled_to_zero()))
        .collect();
    assert_eq!(opened, [(1, false), (4, true)]);
}

#[test]
fn shared_page_continues_after_a_restart() {
    let mut world = World::new(in_groups(40, 20, Some(2)), 1);
    world.run(30);
    world.kill([0, 2, 4, 6]);
    world.run(40);
    world.restart(0, true);
    world.run(40);
    assert_eq!(world.paged(), ["group=*"]);
    assert_eq!(world.monitors[0].tracker.open()[0].groups.len(), 4);
}

#[test]
fn groups_of_a_dead_site_are_not_examined_again() {
    let mut world = World::new(in_groups(80, 20, None), 1);
    world.kill(0..40);
    world.run(6 * MINUTE);
    assert!(world.hosts.window_lookups.take() > 0);
    world.kill([70]);
    world.run(MINUTE);
    assert_eq!(world.hosts.window_lookups.get(), 0);
}

#[test]
fn group_that_only_restarts_a_host_is_not_taken_along() {
    let mut trial = Trial::new(&changed(&in_groups(4, 2, Some(2)), |fleet| {
        fleet.groups[1].min_up.as_mut().unwrap().after = Duration::from_mins(1);
    }));
    trial.kill([0], 10 * MINUTE);
    trial.fail([2], None, 10 * MINUTE, Some(40));
    assert_eq!(pages(&mut trial), ["10 min_up group=g0"]);
}
