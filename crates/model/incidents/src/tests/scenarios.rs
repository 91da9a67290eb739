//! Outages as they happen, and the pages that they cause.

use std::sync::Arc;

use heartprobe_fleet::{Class, Fleet, TargetId, UnreadList};
use probe_common::index::ClassIndex;

use super::{
    fleet::{fleet, rack, site},
    routine::changed,
    world::World,
};
use crate::{IncidentKind, Rule, Severity, SeverityRule};

fn world() -> World {
    World::new(fleet(3_000, true), 1)
}

#[test]
fn rack_is_one_incident_within_22_seconds_that_names_its_switch() {
    let mut world = world();
    world.kill(rack(7));
    world.run(22);
    let [page] = &world.pages[..] else { panic!("{:?}", world.paged()) };
    assert_eq!(
        page.summary,
        "rack=7: 20 of 20 hosts down since 00:00 UTC; behind 140, which failed"
    );
    assert_eq!(page.evidence.behind, 19);
    assert_eq!(page.headline.labels.keys().collect::<Vec<_>>(), ["group", "rack", "row", "site"]);
    world.heal(rack(7));
    world.run(299);
    assert_eq!(world.open(), ["rack=7"]);
    world.run(2);
    assert!(world.open().is_empty());
}

#[test]
fn hosts_that_die_before_and_beside_a_site_keep_their_own_incidents() {
    let mut world = world();
    for cause in [5..6, site(0), 1_505..1_506] {
        world.kill(cause);
        world.run(22);
    }
    assert_eq!(world.paged(), ["target=all/5", "site=0", "target=all/1505"]);
    world.heal(site(0).filter(|&host| host != 5));
    world.run(310);
    assert_eq!(world.open(), ["target=all/5", "target=all/1505"]);
    assert_eq!(world.pages.len(), 3);
}

#[test]
fn outage_that_grows_opens_one_more_incident_which_refers_to_the_first() {
    let mut world = world();
    for cause in [rack(7), site(0)] {
        world.kill(cause);
        world.run(60);
    }
    assert_eq!(world.open(), ["rack=7", "site=0"]);
    assert_eq!(world.pages[1].follows, [world.pages[0].headline.reference()]);
}

#[test]
fn members_that_stay_down_get_their_own_incidents_first() {
    let mut world = world();
    world.kill(site(0));
    world.run(60);
    world.heal(site(0).filter(|host| !rack(7).contains(host) && *host != 505));
    world.run(30);
    world.kill([1_505]);
    world.run(280);
    assert_eq!(world.open(), ["target=all/1505", "rack=7", "target=all/505"]);
    let summary = &world.monitors[0].ended[0].summary;
    assert!(
        summary.starts_with("site=0: 1,000 of 1,000 hosts were down from ")
            && summary
                .ends_with("; not over for some: separate incidents follow for rack=7 and 505"),
        "{summary}"
    );
}

#[test]
fn many_scattered_members_share_a_successor() {
    let mut world = world();
    world.kill(site(0));
    world.run(60);
    world.heal(site(0).filter(|host| host % 30 != 1));
    world.run(400);
    assert_eq!((world.open(), world.pages.len()), (vec!["site=0".to_owned()], 2));
    assert_eq!((world.pages[1].headline.rule, world.pages[1].affected), (Rule::StillDown, 34));
}

#[test]
fn few_slow_hosts_in_each_of_several_sites_are_one_incident() {
    let slow = |sites| (0..sites).flat_map(site).filter(|host| host % 33 == 1);
    for (sites, expected) in [(1, "site=0"), (4, "other")] {
        let mut world = World::new(fleet(12_000, false), 1);
        world.harm(slow(sites), IncidentKind::Slow);
        world.run(30);
        assert_eq!(world.open(), [expected]);
    }
}

#[test]
fn hosts_that_boot_are_no_second_outage_unless_they_stay_zombies() {
    let mut world = world();
    world.kill(rack(7));
    world.run(60);
    world.harm(rack(7), IncidentKind::Zombie);
    world.run(60);
    world.heal(rack(7).skip(1));
    world.run(230);
    assert_eq!(world.paged(), ["rack=7"]);
    world.run(80);
    assert_eq!(world.open(), ["target=all/140"]);
    assert_eq!(world.pages[1].headline.kind, IncidentKind::Zombie);
}

#[test]
fn hosts_that_get_worse_keep_a_degraded_rack_open_only_if_no_other_recovers() {
    use IncidentKind::{Down, Flapping, Loss, Mtu, Slow, Zombie};
    for (kind, worse, hosts, expected) in [
        (Loss, Down, 1, 2),
        (Loss, Down, 15, 2),
        (Mtu, Zombie, 1, 2),
        (Slow, Loss, 1, 2),
        (Flapping, Down, 1, 2),
        (Loss, Down, 20, 1),
    ] {
        let mut world = World::new(fleet(400, false), 1);
        world.harm(rack(7), kind);
        world.run(60);
        world.harm(rack(7).take(hosts), worse);
        world.run(60);
        world.heal(rack(7).skip(hosts));
        world.run(310);
        assert_eq!(world.monitors[0].ended.len(), expected - 1, "{kind:?} {hosts}");
        world.harm(rack(7).skip(hosts), kind);
        world.run(60);
        let pages = world.pages.iter().filter(|incident| incident.headline.kind == kind);
        assert_eq!(pages.count(), expected, "{kind:?} {hosts}");
    }
}

#[test]
fn switch_with_a_single_host_is_one_incident() {
    let mut world = World::new(fleet(22, true), 1);
    world.kill(20..22);
    world.run(22);
    assert_eq!(world.paged(), ["parent=all/20"]);
}

#[test]
fn small_page_covers_late_verdicts_only_behind_a_parent_that_has_just_died() {
    let behind = |first| (first..3_000).step_by(28);
    let fleet = changed(&fleet(3_000, false), |fleet| {
        let group = "all".into();
        let target = "0".into();
        fleet
            .classes
            .push(Class { parents: [TargetId { group, target }].into(), ..Class::default() });
        for host in (7..3_000).step_by(7) {
            fleet.targets[host].as_mut().unwrap().class = ClassIndex(1);
        }
    });
    let pages = |seconds_since_parent| {
        let mut world = World::new(fleet.clone(), 3);
        world.kill([0]);
        world.run(seconds_since_parent);
        world.kill(behind(7));
        world.run(30);
        world.kill([14, 21, 28].into_iter().flat_map(behind));
        world.run(60);
        world.paged()
    };
    assert_eq!(pages(0), ["parent=all/0"]);
    // This parent only ignores pings, since its hosts went on answering.
    assert_eq!(pages(600), ["target=all/0", "parent=all/0", "parent=all/0"]);
}

#[test]
fn hosts_beyond_the_limit_share_one_incident_but_a_rack_has_room() {
    let mut world = world();
    world.settings.max_open = 10;
    for host in (0..12).map(|number| 245 * number + 2) {
        world.kill([host]);
        world.run(20);
    }
    world.kill(rack(7));
    world.run(22);
    assert_eq!(world.open()[9..], ["other", "rack=7"]);
    assert_eq!(world.monitors[0].tracker.open()[9].affected, 3);
}

#[test]
fn important_host_does_not_hide_in_an_incident_that_pages_nobody() {
    let mut world = World::new(fleet(3_000, false), 1);
    let lab = |role: u32| SeverityRule {
        groups: Vec::new(),
        labels: [("role".into(), role.to_string().into())].into(),
        kinds: Vec::new(),
        severity: Severity::Info,
    };
    world.settings.severities = (1..8).map(lab).collect();
    let (important, others): (Vec<_>, Vec<_>) =
        site(0).partition(|&host| super::fleet::has_label(&world.hosts.fleet, host, "role", 0));
    for hosts in [&others[..], &important[..1]] {
        world.kill(hosts.iter().copied());
        world.run(22);
    }
    assert_eq!(
        world.pages.iter().map(|page| page.headline.severity).collect::<Vec<_>>(),
        [Severity::Info, Severity::Critical]
    );
}

#[test]
fn incident_outlasts_a_restart_while_the_list_of_its_hosts_is_unread() {
    let mut world = World::new(fleet(60, false), 1);
    world.kill(rack(2));
    world.run(22);
    world.heal(rack(2));
    world.restart(0, true);
    let whole = world.hosts.fleet.clone();
    let unread =
        [UnreadList { group: "all".into(), source: "a list".into(), is_loading: false }].into();
    world.hosts.fleet = Arc::new(Fleet { unread, ..Fleet::clone(&fleet(40, false)) });
    world.run(600);
    assert_eq!(world.open(), ["rack=2"]);
    world.hosts.fleet = whole;
    world.run(310);
    assert!(world.open().is_empty());
}

#[test]
fn parts_of_a_site_that_has_flapped_page_at_once() {
    let mut world = world();
    for _ in 0..2 {
        world.kill(site(0));
        world.run(30);
        world.heal(site(0));
        world.run(10);
    }
    for cause in [505..506, rack(7)] {
        world.kill(cause);
        world.run(22);
    }
    assert_eq!(world.paged(), ["site=0", "target=all/505", "rack=7"]);
    world.run(260);
    assert_eq!(world.open(), ["target=all/505", "rack=7"]);
}

#[test]
fn rack_that_stays_down_succeeds_its_row() {
    let mut world = world();
    world.kill(0..100);
    world.run(30);
    world.heal(20..100);
    world.run(310);
    assert_eq!((world.open(), world.pages.len()), (vec!["rack=0".to_owned()], 2));
}

#[test]
fn maintenance_is_not_reported_as_a_recovery() {
    let mut world = world();
    world.kill(rack(7));
    world.run(30);
    world.hosts.maintenance = rack(7).collect();
    world.run(310);
    let summary = &world.monitors[0].ended[0].summary;
    assert!(summary.ends_with("; 20 not recovered, but in maintenance or removed"), "{summary}");
}

#[test]
fn wide_incident_knows_the_labels_of_its_members() {
    let mut world = world();
    world.kill(0..2_000);
    world.run(30);
    let open = world.monitors[0].tracker.open();
    let has = |name, value| open.iter().any(|incident| incident.values.contains(name, value));
    assert!(has("site", "1") && has("rack", "99"));
    assert!(!has("site", "2") && !has("team", "1"));
}

#[test]
fn saved_state_of_a_million_dead_hosts_is_within_the_readers_limit() {
    let mut world = World::new(fleet(1_024, false), 1);
    world.run(10);
    world.kill(0..1_024);
    world.run(60);
    let saved = serde_json::to_string(&world.monitors[0].tracker.save()).unwrap();
    assert_eq!(saved.matches(r#""is_announced":true"#).count(), 1_024);
    // Names and repeated outages take more.
    let size = 2 * 1_024 * saved.len() as u64;
    assert!(size < crate::SavedIncidents::MAX_JSON_BYTES, "{size}");
}
