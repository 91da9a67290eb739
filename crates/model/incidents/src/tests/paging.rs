//! What the paging contract means for particular outages.

use std::{sync::Arc, time::Duration};

use heartprobe_fleet::{Class, Fleet, Group, Name};
use probe_common::index::{ClassIndex, TargetIndex};

use super::{
    fleet::{fleet, rack, site},
    messy::{DAY, MINUTE, Trial, fleet_with_web, web},
    routine::{changed, discovered, with_incident_after, without},
    world::World,
};
use crate::{IncidentSettings, PagingState, Rule, Severity};

const LDAP: [u32; 3] = [1, 1_001, 2_001];

/// Returns a fleet with `incident_after: 5m`, in which these hosts are the group `ldap`.
pub fn with_ldap(hosts: impl IntoIterator<Item = u32>) -> Arc<Fleet> {
    let fleet = changed(&discovered(&fleet(3_000, false)), |fleet| {
        fleet.groups.push(Group::named("ldap"));
        fleet.classes.push(Class { group: 1, ..Class::default() });
        for host in hosts {
            fleet.targets[host as usize].as_mut().unwrap().class = ClassIndex(1);
        }
    });
    with_incident_after(&fleet, 5 * MINUTE)
}

/// Returns the minute, the rule and the scope of each page of a day.
pub fn pages(trial: &mut Trial) -> Vec<String> {
    let opened = trial
        .run_until(DAY)
        .opened
        .iter()
        .map(|(time, incident)| (time / MINUTE, &incident.headline));
    let pages = opened.filter(|(_, headline)| headline.severity == Severity::Critical);
    pages
        .map(|(minute, headline)| format!("{minute} {} {}", headline.rule.name(), headline.scope))
        .collect()
}

#[test]
fn rack_or_site_pages_at_once_after_others_have_come_back() {
    let mut trial = Trial::new(&with_incident_after(&fleet(3_000, true), 5 * MINUTE));
    for (minute, hosts) in
        [(1, site(0)), (10, rack(60)), (12, rack(70)), (14, rack(80)), (16, site(2))]
    {
        trial.fail(hosts, None, minute * MINUTE, Some(8 * MINUTE));
    }
    assert_eq!(
        pages(&mut trial),
        [
            "1 half site=0",
            "10 half rack=60",
            "12 half rack=70",
            "14 half rack=80",
            "16 half site=2"
        ]
    );
    assert_eq!(trial.opened.len(), 5);
}

#[test]
fn primary_pages_at_once_and_by_name_while_its_group_is_in_backoff() {
    let fleet = changed(&fleet_with_web(), |fleet| {
        fleet.classes.push(Class {
            group: 1,
            incident_backoff: Duration::ZERO,
            ..Class::default()
        });
        fleet.targets[2_999].as_mut().unwrap().class = ClassIndex(2);
    });
    let mut trial = Trial::new(&fleet);
    for (number, host) in (0..).zip(web(0..200)) {
        trial.fail([host], None, (1 + number / 10) * MINUTE, Some(2 * MINUTE));
    }
    trial.kill([2_999], 10 * MINUTE + 30);
    let pages = trial.run_until(11 * MINUTE).pages();
    assert!(pages.len() == 4 && pages[3].contains("2999"), "{pages:#?}");
}

#[test]
fn page_of_a_backoff_first_names_the_host_that_stayed_down() {
    let mut trial = Trial::new(&fleet_with_web());
    for (number, host) in (0..).zip(web(0..200)) {
        trial.fail([host], None, (1 + number / 10) * MINUTE, Some(2 * MINUTE));
    }
    trial.kill([2_995], 10 * MINUTE + 30);
    let pages = trial.run_until(DAY).pages();
    assert!(pages[3].contains("affected: 2995, "), "{pages:#?}");
}

#[test]
fn patch_night_pages_once_and_only_for_the_stuck_host() {
    let mut trial = Trial::new(&changed(&fleet(200, false), |fleet| {
        fleet.classes[0].incident_after = Duration::from_mins(5);
        fleet.classes[0].shared_incident_after = Duration::from_mins(5);
    }));
    for batch in 0..4 {
        let hosts = (batch..200).step_by(10);
        trial.fail(hosts, None, MINUTE + 92 * u64::from(batch), Some(80));
    }
    trial.kill([199], MINUTE);
    assert_eq!(pages(&mut trial), ["6 deadline target=all/199"]);
}

#[test]
fn stuck_host_of_any_batch_in_rack_order_pages_alone() {
    for stuck in (0..160).step_by(7) {
        let mut trial = Trial::new(&changed(&fleet(200, false), |fleet| {
            fleet.classes[0].incident_after = Duration::from_mins(5);
            fleet.classes[0].shared_incident_after = Duration::from_mins(5);
            // A batch would now and then be half of the hosts with one kernel in its rack.
            let sets = fleet.labels.iter();
            let racks = sets.map(|set| set.iter().filter(|label| *label.0 == *"rack").cloned());
            fleet.labels = racks.map(Iterator::collect).collect();
        }));
        for batch in 0..40 {
            trial.fail(5 * batch..5 * batch + 5, None, MINUTE + 120 * u64::from(batch), Some(110));
        }
        trial.kill([stuck], MINUTE + 120 * u64::from(stuck / 5));
        assert_eq!(trial.run_until(DAY).pages(), [format!("{stuck}: down")]);
    }
}

#[test]
fn crash_loop_pages_at_most_once_for_each_host() {
    // Each host of `ldap` returns while the others are down, and is then its last working host.
    let of_ldap = [
        "1 half group=ldap",
        "3 last_host target=ldap/1",
        "3 last_host target=ldap/1001",
        "4 last_host target=ldap/2001",
    ];
    for (hosts, expected) in [(&LDAP[..], &of_ldap[..]), (&[7], &["8 deadline target=all/7"])] {
        let mut trial = Trial::new(&with_ldap(LDAP));
        for (number, &host) in (0..).zip(hosts) {
            (0..30).for_each(|round| {
                trial.fail([host], None, 60 + round * 120 + number * 37, Some(98));
            });
        }
        assert_eq!(pages(&mut trial), expected);
    }
}

#[test]
fn alert_keeps_firing_through_changes_of_the_inventory() {
    let whole = with_ldap(LDAP);
    let regrouped = changed(&whole, |fleet| fleet.groups[0].name = "new".into());
    let renamed = changed(&regrouped, |fleet| {
        fleet.targets[7].as_mut().unwrap().name = Name::Given("seven".into());
    });
    let mut trial = Trial::new(&whole);
    trial.kill([7], MINUTE);
    trial.run_until(10 * MINUTE).replay.set_fleet(&without(&whole, [7]));
    trial.run_until(10 * MINUTE + 3).replay.set_fleet(&whole);
    trial.kill([7], 10 * MINUTE + 3);
    trial.run_until(20 * MINUTE).replay.set_fleet(&regrouped);
    trial.run_until(30 * MINUTE).replay.set_fleet(&renamed);
    assert_eq!(pages(&mut trial), ["6 deadline target=all/7"]);
    let [open] = &trial.replay.open()[..] else { panic!("{:?}", trial.ended) };
    assert_eq!(open.summary, "7: down since 00:01 UTC");
    assert_eq!(open.members[0].to_string(), "new seven");
}

#[test]
fn alert_keeps_firing_if_its_group_is_renamed_during_a_restart() {
    let mut world = World::new(fleet(60, false), 1);
    world.kill(rack(1));
    world.run(30);
    world.restart(0, true);
    Arc::make_mut(&mut world.hosts.fleet).groups[0].name = "new".into();
    world.reload();
    world.run(10 * MINUTE);
    assert_eq!([world.paged(), world.open()], [["rack=1"]; 2]);
}

#[test]
fn group_pages_although_discovery_drops_each_dead_host() {
    let whole = with_ldap(LDAP);
    let mut trial = Trial::new(&whole);
    for gone in 1..=3 {
        let time = 2 * MINUTE * gone as u64;
        trial.kill([LDAP[gone - 1]], time);
        trial.run_until(time + 30).replay.set_fleet(&without(&whole, LDAP[..gone].to_vec()));
    }
    assert_eq!(pages(&mut trial), ["4 half group=ldap", "6 last_host target=ldap/2001"]);
    assert!(trial.ended.is_empty(), "no host works yet");
    trial.replay.set_fleet(&without(&with_ldap([7]), LDAP.to_vec()));
    let closing = &trial.run_until(2 * DAY).ended[0];
    assert_eq!(closing.note, "2 not recovered, but in maintenance or removed");
    assert!(closing.summary.starts_with("group=ldap: 2 of 3 hosts down since "), "{closing:?}");
}

#[test]
fn autoscaler_with_a_broken_image_pages_once_and_keeps_firing() {
    let whole = with_ldap(0..61);
    let generation = |number: u32| without(&whole, (0..60).filter(|host| host / 3 != number));
    let mut trial = Trial::new(&generation(0));
    // The old alert of a dead host does not stand for its group.
    trial.kill([60], 0);
    for number in 1..20 {
        let time = 3 * MINUTE * u64::from(number);
        trial.run_until(time).replay.set_fleet(&generation(number));
        trial.fail(3 * number..3 * number + 3, None, time, (number == 19).then_some(MINUTE));
    }
    assert_eq!(trial.ended, []);
    assert_eq!(pages(&mut trial), ["0 cold_start target=ldap/60", "8 none_up group=ldap"]);
    assert_eq!(trial.replay.open().len(), 1);
}

#[test]
fn rack_pages_behind_a_switch_that_has_long_ignored_pings() {
    let mut trial = Trial::new(&fleet(3_000, true));
    trial.kill([140, 141], MINUTE);
    trial.kill(rack(7), 600 * MINUTE);
    assert_eq!(pages(&mut trial)[1..], ["600 half rack=7"]);
}

#[test]
fn start_without_history_pages_once() {
    let mut trial = Trial::new(&with_ldap(LDAP));
    trial.kill(rack(7).chain(LDAP).chain((2..3_000).step_by(33)), 0);
    assert_eq!(pages(&mut trial), ["0 cold_start fleet"]);
    assert_eq!(trial.opened.len(), 1);
}

#[test]
fn slow_spread_pages_twelve_times_at_most_each_with_the_total() {
    for wait in [0, 2 * MINUTE, 5 * MINUTE] {
        let mut trial = Trial::new(&with_incident_after(&fleet_with_web(), wait));
        (2..).zip(web(0..100)).for_each(|(step, host)| trial.kill([host], 30 * step));
        assert!(pages(&mut trial).len() <= 12, "{:#?}", trial.pages());
        let mut total = 0;
        for (time, page) in &trial.opened {
            total += page.affected;
            // The last host to die may not have its verdict yet.
            let mut dead = [*time, time - 16].into_iter().map(|at| (at / 30 - 1).min(100));
            assert!(
                dead.any(|dead| page.summary.contains(&format!(" {dead} of 600 "))),
                "{time}: {}",
                page.summary
            );
        }
        assert_eq!(total, 100);
    }
}

#[test]
fn mixed_rack_pages_each_owner_once_with_the_labels_of_their_hosts() {
    for monitors in [1, 3] {
        let mut world = World::new(fleet(400, true), monitors);
        world.settings.owner_label = Some("kernel".into());
        world.kill(rack(3));
        world.run(10 * MINUTE);
        assert_eq!(world.paged(), ["rack=3"; 4]);
        let owners = world.pages.iter().map(|page| &page.headline.labels["kernel"]);
        assert_eq!(owners.collect::<Vec<_>>(), ["0", "1", "2", "3"]);
        assert_eq!(world.pages.iter().map(|page| page.affected).sum::<u32>(), 20);
        assert!(world.pages.iter().all(|page| {
            page.summary.starts_with("rack=3: 20 of 20 hosts down")
                && page.headline.cause.starts_with("behind 60; now 20 of 20 down, including")
        }));
    }
}

#[test]
fn each_dead_host_says_whether_it_has_paged() {
    let mut world = World::with_backoff(fleet(400, false), 1);
    for host in [5, 105, 205, 305] {
        world.kill([host]);
        world.run(MINUTE);
    }
    let fleet = &world.hosts.fleet;
    let index = world.monitors[0].tracker.paging();
    let [up, paged, waiting] =
        [6, 5, 305].map(|host| index.get(fleet.key_of(fleet.target(TargetIndex(host)).unwrap())));
    let paged = paged.unwrap();
    let waiting = waiting.unwrap();
    assert_eq!((up, paged.state), (None, PagingState::Paged));
    assert_eq!(paged.incident.unwrap().headline, world.pages[0].headline);
    assert_eq!(
        waiting.reason,
        "group all has alerted three times recently, so its next alert waits longer (incident_backoff)"
    );
    world.run(10 * MINUTE);
    let page = &world.pages[3].headline;
    assert_eq!(page.rule, Rule::Backoff);
    assert!(page.opened.abs_diff(waiting.due.unwrap()) <= 500);
}

#[test]
fn waiting_host_pages_although_each_monitor_loses_its_storage() {
    let mut world = World::with_backoff(fleet(400, false), 3);
    for hosts in [&[1, 102, 203, 304, 385][..], &[50], &[150], &[250]] {
        world.kill(hosts.iter().copied());
        world.run(MINUTE);
    }
    assert_eq!(world.paged(), ["fleet", "target=all/50", "target=all/150"]);
    for number in 0..3 {
        world.restart(number, false);
        world.run(30);
    }
    assert_eq!(world.paged()[3..], ["target=all/250"]);
}

#[test]
fn lone_hosts_of_a_group_with_one_deadline_share_a_page() {
    let mut trial = Trial::new(&with_ldap(LDAP));
    trial.kill([7, 2_500], MINUTE);
    assert_eq!(pages(&mut trial), ["6 deadline group=all"]);
    assert_eq!(trial.opened[0].1.affected, 2);
}

#[test]
fn total_counts_the_removed_hosts_of_all_owners() {
    let whole = with_ldap(LDAP);
    let settings =
        IncidentSettings { owner_label: Some("site".into()), ..IncidentSettings::default() };
    let mut trial = Trial::with(&whole, settings);
    trial.kill([LDAP[0]], MINUTE);
    trial.run_until(2 * MINUTE).replay.set_fleet(&without(&whole, [LDAP[0]]));
    trial.kill([LDAP[1]], 3 * MINUTE);
    let totals = trial.run_until(DAY).opened.iter().map(|(_, incident)| &incident.headline.tally);
    assert_eq!(
        totals.collect::<Vec<_>>(),
        ["now 2 of 3 down, including 1 with site=0", "now 2 of 3 down, including 1 with site=1"]
    );
}

#[test]
fn start_without_history_names_a_few_hosts() {
    let mut trial = Trial::new(&with_ldap(LDAP));
    trial.kill([1, 2_500], 0);
    assert_eq!(
        trial.run_until(DAY).pages(),
        ["fleet: 2 of 3,000 hosts down; 1 and 2500 had never answered"]
    );
}

#[test]
fn large_page_covers_the_hosts_whose_first_miss_was_excused() {
    let fleet = changed(&fleet(9_000, false), |fleet| {
        fleet.groups.push(Group::named("batch"));
        fleet.classes.push(Class { group: 1, ..Class::default() });
        for host in 0..3_600 {
            fleet.targets[host].as_mut().unwrap().class = ClassIndex(1);
        }
    });
    let with_rest_at = |start| {
        let mut trial = Trial::new(&fleet);
        trial.kill((0..3_600).step_by(3), MINUTE);
        trial.kill((1..3_600).step_by(3), start);
        let opened = &trial.run_until(10 * MINUTE).opened;
        (opened[0].0, opened.len())
    };
    let (paged, _) = with_rest_at(DAY);
    assert_eq!(with_rest_at(paged - 1), (paged, 1));
    assert_eq!(with_rest_at(paged + 7), (paged, 2));
}
