//! The reasons of failed checks in incidents.

use std::sync::Arc;

use heartprobe_fleet::Service;
use heartprobe_verdicts::{
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    session::SessionPolicy,
};
use probe_common::index::TargetIndex;

use super::{
    fleet::{fleet, rack},
    world::World,
};
use crate::IncidentKind;

/// Sets the status with which the checks of a rack fail: `most` on two thirds of its hosts.
fn fail(world: &mut World, most: u32, body: &str) {
    for host in rack(1) {
        let status = if host % 3 == 0 { 404 } else { most };
        let failure = CheckFailure::new(CheckFailureKind::HttpStatus, status, b"", body.as_bytes());
        let service = "app".into();
        world.hosts.checks.insert(host, FailedCheck { service, failure });
    }
}

fn world_with_a_service() -> World {
    let mut fleet = fleet(1_000, false);
    let policy = SessionPolicy { timeout: 0, interval: 0, critical_after: 2 };
    let app = Service::new(TargetIndex(0), "app".into(), [1, 2], policy);
    Arc::make_mut(&mut fleet).services = vec![Some(app)];
    World::new(fleet, 1)
}

#[test]
fn relapse_with_another_reason_keeps_the_first_one() {
    let world = &mut world_with_a_service();
    for status in [500, 503, 503] {
        fail(world, status, "");
        world.harm(rack(1), IncidentKind::Zombie);
        world.run(60);
        world.heal(rack(1));
        world.run(120);
    }
    world.run(600);
    assert_eq!(world.pages.len(), 1);
    let summary = &world.monitors[0].ended[0].summary;
    let end = "intermittently from 00:00 UTC to 00:07 UTC; down 3 times in 7 min; \
        first reason: app: HTTP 500; last reason: app: HTTP 503";
    assert!(summary.ends_with(end), "{summary}");
}

#[test]
fn relapse_says_which_outage_had_the_only_known_reason() {
    for (explained, end) in [(0, "first"), (1, "last")] {
        let world = &mut world_with_a_service();
        for outage in 0..2 {
            if outage == explained {
                fail(world, 500, "");
            }
            world.harm(rack(1), IncidentKind::Zombie);
            world.run(60);
            world.hosts.checks.clear();
            world.heal(rack(1));
            world.run(120);
        }
        world.run(600);
        let summary = &world.monitors[0].ended[0].summary;
        let end = format!(" min; {end} reason: app: HTTP 500");
        assert!(summary.ends_with(&end), "{summary}");
    }
}

#[test]
fn incident_follows_the_most_common_reason_without_a_new_page() {
    let world = &mut world_with_a_service();
    let reason = |world: &mut World| {
        world.run(10);
        let open = world.monitors[0].tracker.open();
        assert_eq!(open[0].headline, world.pages[0].headline);
        let (_, reason) = open[0].summary.split_once("most common reason: app: ")?;
        Some(reason.to_owned())
    };
    fail(world, 503, "12:00 full");
    world.harm(rack(1), IncidentKind::Zombie);
    world.run(300);
    assert!(world.pages[0].summary.ends_with("HTTP 503 (12:00 full)"));
    fail(world, 503, "12:01 full");
    assert_eq!(reason(world).unwrap(), "HTTP 503 (12:00 full)");
    world.hosts.checks.clear();
    assert_eq!(reason(world), None, "the agents have died");
    fail(world, 500, "");
    let first = rack(1).start;
    world.hosts.checks.retain(|&host, _| host == first);
    assert_eq!(reason(world), None, "one host does not stand for all");
    fail(world, 500, "");
    assert_eq!(reason(world).unwrap(), "HTTP 500");

    world.hosts.checks.clear();
    world.heal(rack(1));
    world.run(900);
    assert_eq!(world.pages.len(), 1);
    assert!(world.monitors[0].ended[0].summary.contains("HTTP 500"));
}

#[test]
fn closing_message_has_the_reason_of_most_hosts_and_the_first_reason_stays() {
    let world = &mut world_with_a_service();
    fail(world, 500, "");
    world.harm(rack(1), IncidentKind::Zombie);
    world.run(60);
    fail(world, 503, "");
    world.run(60);
    // The check of the last host has status 404.
    world.heal(rack(1).filter(|&host| host != 21));
    world.run(60);
    assert!(world.monitors[0].tracker.open()[0].summary.contains("HTTP 404"));
    world.run(300);
    let ended = &world.monitors[0].ended[0];
    assert!(ended.summary.contains("most common reason: app: HTTP 503"), "{}", ended.summary);
    assert_eq!(ended.first_check.as_ref().unwrap().to_string(), "app: HTTP 500");
}

#[test]
fn incident_of_dead_hosts_has_no_reason_of_a_check() {
    let world = &mut world_with_a_service();
    world.kill(rack(1));
    world.run(60);
    fail(world, 503, "");
    world.harm(rack(1), IncidentKind::Zombie);
    world.run(60);
    let open = &world.monitors[0].tracker.open()[0];
    assert_eq!((open.headline.kind, &open.check), (IncidentKind::Down, &None));
}
