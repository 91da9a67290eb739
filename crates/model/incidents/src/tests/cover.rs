//! An incident covers only what it has announced.

use std::time::Duration;

use super::{
    fleet::{fleet, rack, site},
    messy::{DAY, MINUTE, Trial},
    routine::{changed, with_incident_after},
    world::World,
};
use crate::{IncidentKind, PagingState, Rule};

/// Returns when the pages for a `fault` at second 300 are sent, with their rules and summaries.
fn pages_for(trial: &mut Trial, fault: fn(&mut Trial)) -> Vec<(u64, Rule, String)> {
    fault(trial);
    let pages = trial.run_until(DAY).opened.iter();
    let pages = pages.filter(|(time, page)| *time >= 300 && page.headline.rule != Rule::StillDown);
    pages.map(|(time, page)| (*time, page.headline.rule, page.summary.clone())).collect()
}

#[test]
fn fault_pages_as_if_the_outage_before_it_had_not_happened() {
    let faults: [fn(&mut Trial); 4] = [
        |trial| trial.kill([505], 300),
        |trial| trial.kill(rack(8), 300),
        |trial| trial.fail([505], Some("postgres"), 300, None),
        // Each outage of this loop is shorter than `incident_after`.
        |trial| (0..9).for_each(|round| trial.fail([505], None, 300 + 70 * round, Some(55))),
    ];
    for (incident_after, stragglers) in [(0, 0), (0, 10), (120, 0), (120, 10)] {
        let fleet = changed(&fleet(3_000, true), |fleet| {
            for class in &mut fleet.classes {
                class.incident_after = Duration::from_secs(incident_after);
            }
        });
        let stragglers = || (0..stragglers).map(|number| 7 + 97 * number);
        for (number, fault) in faults.into_iter().enumerate() {
            let [alone, later] = [0..0, site(0)].map(|dark| {
                let mut trial = Trial::new(&fleet);
                trial.kill(stragglers(), MINUTE);
                let others = dark.filter(|&host| stragglers().all(|other| other != host));
                trial.fail(others, None, MINUTE, Some(150));
                pages_for(&mut trial, fault)
            });
            assert_eq!(alone.len(), 1, "fault {number}: {alone:?}");
            assert_eq!(later, alone, "fault {number} with incident_after {incident_after}");
        }
    }
}

#[test]
fn relapse_needs_more_than_half_of_the_peak() {
    for (hosts, pages) in [(10, 2), (11, 1)] {
        let mut trial = Trial::new(&fleet(400, false));
        trial.fail(rack(3), None, MINUTE, Some(30));
        trial.fail(rack(3).take(hosts), None, 3 * MINUTE, Some(MINUTE));
        assert_eq!(trial.run_until(DAY).pages().len(), pages, "{hosts} hosts");
    }
}

#[test]
fn relapse_pages_only_if_it_lasts_for_resolve_after() {
    for hosts in [7..8, rack(3), site(0)] {
        for (length, pages) in [(280, 1), (330, 2)] {
            let mut trial = Trial::new(&fleet(3_000, true));
            trial.fail(hosts.clone(), None, MINUTE, Some(30));
            trial.fail(hosts.clone(), None, 5 * MINUTE, Some(length));
            let opened = &trial.run_until(DAY).opened;
            assert_eq!(opened.len(), pages, "{hosts:?} for {length} s");
            for (time, page) in &opened[1..] {
                assert!((600..625).contains(time), "{time}");
                assert_eq!(page.affected as usize, hosts.len());
            }
        }
    }
}

#[test]
fn relapsed_host_is_shown_as_waiting_and_keeps_its_deadline_across_a_restart() {
    let fleet = fleet(400, false);
    let key = fleet.key_of(fleet.targets[7].as_ref().unwrap());
    let mut world = World::new(fleet, 1);
    world.kill([7]);
    world.run(MINUTE);
    world.heal([7]);
    world.run(4 * MINUTE);
    world.kill([7]);
    world.run(2 * MINUTE);
    world.restart(0, true);
    world.run(3 * MINUTE);
    assert_eq!(world.monitors[0].tracker.paging().get(key).unwrap().state, PagingState::Waiting);
    world.run(20);
    assert_eq!(world.paged(), ["target=all/7"; 2]);
    assert_eq!(world.open().len(), 1);
}

#[test]
fn hosts_that_have_never_come_back_make_no_relapse() {
    let mut trial = Trial::new(&fleet(3_000, false));
    trial.fail(rack(0), None, MINUTE, Some(MINUTE));
    trial.fail(site(0).skip(20), None, MINUTE, Some(120 * MINUTE));
    trial.kill([7], 4 * MINUTE);
    let [_, (time, page)] = &trial.run_until(DAY).opened[..] else { panic!("{:?}", trial.pages()) };
    assert_eq!((time / MINUTE, page.headline.scope_text()), (4, "target=all/7".to_owned()));
}

#[test]
fn rack_that_dies_behind_a_flapping_link_pages_while_the_link_flaps() {
    for cut in 0..2 {
        let mut trial = Trial::new(&fleet(3_000, false));
        for round in 0..30 {
            trial.fail(site(0), None, MINUTE + 240 * round, Some(30));
        }
        let death = MINUTE + 240 * cut + 5;
        trial.kill(rack(3), death);
        let [_, (time, page)] = &trial.run_until(DAY).opened[..] else {
            panic!("{:?}", trial.pages());
        };
        assert_eq!((page.headline.scope_text(), page.affected), ("rack=3".to_owned(), 20));
        assert!(*time < death + 6 * MINUTE, "{time}");
        assert_eq!(trial.ended[0].repeats, 29);
    }
}

#[test]
fn replay_sees_each_dead_service_of_a_host() {
    let mut trial = Trial::new(&fleet(400, false));
    trial.fail([7], Some("app"), MINUTE, None);
    trial.fail([7], Some("sidecar"), MINUTE, None);
    assert_eq!(
        trial.run_until(DAY).pages(),
        ["7: not serving; the services app and sidecar are down"]
    );
}

#[test]
fn single_host_relapses_only_with_its_symptom() {
    for (service, pages) in [(None, 1), (Some("postgres"), 2)] {
        let mut trial = Trial::new(&fleet(400, false));
        trial.fail([7], None, MINUTE, Some(30));
        trial.fail([7], service, 3 * MINUTE, Some(MINUTE));
        assert_eq!(trial.run_until(DAY).pages().len(), pages, "{service:?}");
    }
}

#[test]
fn released_host_has_not_paged_and_does_not_continue_the_outage() {
    let fleet = changed(&fleet(400, false), |fleet| {
        fleet.classes[0].incident_after = Duration::from_mins(1);
        fleet.classes[0].incident_backoff = Duration::from_mins(5);
    });
    let key = fleet.key_of(fleet.targets[65].as_ref().unwrap());
    let mut world = World::with_backoff(fleet, 1);
    world.kill(rack(3));
    world.run(2 * MINUTE);
    world.heal(rack(3).skip(1));
    world.run(MINUTE);
    world.kill([65]);
    world.run(30);
    let paging = |world: &World| world.monitors[0].tracker.paging().get(key).unwrap();
    assert_eq!(paging(&world).state, PagingState::Waiting);
    world.run(MINUTE);
    assert_eq!(paging(&world).incident.unwrap().headline.scope_text(), "target=all/65");
    let outage = &world.monitors[0].tracker.open()[0];
    assert_eq!((outage.affected, outage.successors.len()), (1, 0));
}

#[test]
fn hosts_that_their_page_has_named_need_no_successor() {
    let mut trial = Trial::new(&fleet(400, false));
    trial.fail(61..65, None, MINUTE, Some(MINUTE));
    trial.kill([65], MINUTE);
    let pages = trial.run_until(DAY).pages();
    assert_eq!(pages, ["rack=3: 5 of 20 hosts down; affected: 61, 62, 63, 64 and 65"]);
}

#[test]
fn rack_loses_pings_soon_after_its_site_did() {
    for (again, expected) in [(rack(7), &["site=0", "rack=7"][..]), (site(0), &["site=0"])] {
        let mut world = World::new(fleet(3_000, false), 1);
        world.harm(site(0), IncidentKind::Loss);
        world.run(MINUTE);
        world.heal(site(0));
        world.run(MINUTE);
        world.harm(again, IncidentKind::Loss);
        world.run(30);
        assert_eq!(world.paged(), expected);
    }
}

#[test]
fn mild_symptom_that_outlasts_an_outage_gets_one_incident_after_resolve_after() {
    let mut world = World::new(fleet(3_000, false), 1);
    world.kill(site(0));
    world.run(MINUTE);
    world.harm(rack(3), IncidentKind::Mtu);
    world.run(5 * MINUTE - 1);
    assert_eq!(world.paged().len(), 1);
    world.run(7);
    assert_eq!(world.paged()[1..], ["rack=3"]);
    assert_eq!(world.pages[1].headline.kind, IncidentKind::Mtu);
}

#[test]
fn summary_blames_no_parent_that_answers() {
    let mut trial = Trial::new(&fleet(400, true));
    trial.fail(60..70, None, MINUTE, Some(MINUTE));
    trial.fail(70..80, None, MINUTE, Some(3 * MINUTE));
    assert_eq!(
        trial.run_until(3 * MINUTE).replay.open()[0].summary,
        "rack=3: 10 of 20 hosts down since 00:01 UTC; 60 answers again; 10 of the 20 affected hosts \
         had recovered by 00:02 UTC; remaining: 70, 71, 72, 73, 74, 75, 76, 77 and 2 more"
    );
    let summary = &trial.run_until(DAY).ended[0].summary;
    assert!(summary.ends_with("; behind 60, which failed"), "{summary}");
}

#[test]
fn summary_names_the_rack_that_remains() {
    let mut trial = Trial::new(&fleet(3_000, true));
    let remaining: Vec<_> = rack(7).chain([505]).collect();
    trial.fail(site(0).filter(|host| !remaining.contains(host)), None, MINUTE, Some(MINUTE));
    trial.kill(remaining, MINUTE);
    let summary = &trial.run_until(3 * MINUTE).replay.open()[0].summary;
    assert!(summary.ends_with("; remaining: rack=7 and 505"), "{summary}");
}

#[test]
fn later_blip_does_not_hide_the_death_of_a_released_host() {
    // The blip ends before any verdict or after all, and begins after the death or with it.
    for (death, length) in [(200, 10), (260, 10), (200, 30)] {
        let mut trial = Trial::new(&with_incident_after(&fleet(400, false), 2 * MINUTE));
        trial.fail(rack(3), None, MINUTE, Some(30));
        trial.kill([65], death);
        trial.fail(rack(3).filter(|&host| host != 65), None, 260, Some(length));
        let [_, (time, page)] = &trial.run_until(DAY).opened[..] else {
            panic!("{:?}", trial.pages());
        };
        assert_eq!(page.headline.scope_text(), "target=all/65");
        assert!(*time <= death + 2 * MINUTE + 20, "{time} after a death at {death}");
    }
}

#[test]
fn rack_that_flaps_is_one_incident_however_short_its_outages_are() {
    for length in 6..20 {
        let mut trial = Trial::new(&fleet(400, false));
        trial.fail(rack(3), None, MINUTE, Some(30));
        for round in 0..5 {
            trial.fail(rack(3), None, 2 * MINUTE + 41 * round, Some(length));
        }
        assert_eq!(trial.run_until(DAY).pages().len(), 1, "{length} s");
    }
}
