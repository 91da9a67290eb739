//! Racks that die one after another.

use std::sync::Arc;

use heartprobe_fleet::{Class, Fleet, Group, TargetId};
use probe_common::index::ClassIndex;

use super::{
    fleet::{fleet, rack},
    messy::{MINUTE, Trial},
    paging::pages,
    routine::{changed, with_incident_after},
    world::World,
};
use crate::IncidentSettings;

fn set_class(fleet: &mut Fleet, hosts: impl IntoIterator<Item = u32>, class: Class) {
    let index = ClassIndex(fleet.classes.len() as u16);
    fleet.classes.push(class);
    for host in hosts {
        fleet.targets[host as usize].as_mut().unwrap().class = index;
    }
}

/// The class of the group `switches`.
fn switch() -> Class {
    Class { group: 1, ..Class::default() }
}

/// Returns a fleet in which the first host of each rack is in the group `switches`.
fn with_switches(edit: impl Fn(&mut Fleet)) -> Arc<Fleet> {
    changed(&fleet(3_000, false), |fleet| {
        fleet.groups.push(Group::named("switches"));
        set_class(fleet, (0..150).map(|number| rack(number).start), switch());
        edit(fleet);
    })
}

fn settings() -> IncidentSettings {
    IncidentSettings { topology: vec!["site".into(), "rack".into()], ..IncidentSettings::default() }
}

#[test]
fn racks_after_the_third_page_as_their_site() {
    let mut trial = Trial::with(&fleet(3_000, true), settings());
    (1..8).for_each(|step| trial.kill(rack(step * 17 % 50), MINUTE * u64::from(step)));
    assert_eq!(
        pages(&mut trial),
        ["1 half rack=17", "2 half rack=34", "3 half rack=1", "9 spreading site=0"]
    );
    assert_eq!(trial.opened[3].1.headline.tally, "now 140 of 1,000 down");
}

#[test]
fn switch_of_a_further_rack_pages_with_its_hosts() {
    // The second site has eight racks. The order of the verdicts depends on the phase of the pings.
    let fleet = fleet(1_160, true);
    for phase in 0..5 {
        let mut trial = Trial::with(&fleet, settings());
        (0..6).for_each(|step| trial.kill(rack(50 + step), MINUTE + phase + 50 * u64::from(step)));
        let pages = pages(&mut trial);
        let further = pages[3..].iter().map(|page| page.split_once(' ').unwrap().1);
        assert_eq!(further.collect::<Vec<_>>(), ["spreading site=1"; 3]);
    }
}

#[test]
fn late_switches_of_the_third_rack_page_at_once() {
    let fleet = with_switches(|fleet| {
        let id = |host: u32| TargetId { group: "switches".into(), target: host.to_string().into() };
        let parents = (40..43).map(id).collect();
        set_class(fleet, 40..43, switch());
        set_class(fleet, 43..60, Class { parents, ..Class::default() });
    });
    let mut trial = Trial::with(&with_incident_after(&fleet, 5 * MINUTE), settings());
    trial.kill(rack(0), MINUTE);
    trial.kill(rack(1), 2 * MINUTE);
    trial.kill(43..55, 3 * MINUTE);
    trial.kill(55..60, 3 * MINUTE + 15);
    trial.kill(40..43, 3 * MINUTE + 30);
    let pages = pages(&mut trial);
    assert_eq!(pages[2], "3 half rack=2");
    assert!(pages.last().unwrap().starts_with("3 shared_cause"), "{pages:?}");
}

#[test]
fn pages_for_racks_start_no_backoff() {
    let mut trial = Trial::with(&with_switches(|_| ()), settings());
    for (minute, number) in [(1, 0), (2, 50), (20, 100)] {
        trial.kill(rack(number), minute * MINUTE);
    }
    trial.kill([rack(7).start], 22 * MINUTE);
    trial.kill([rack(9).start + 1], 23 * MINUTE);
    assert_eq!(
        pages(&mut trial)[3..],
        ["22 deadline target=switches/140", "23 deadline target=all/181"]
    );
}

#[test]
fn further_rack_without_a_backoff_pages_with_all_its_hosts() {
    let mut world = World::new(fleet(3_000, true), 1);
    world.settings.topology = vec!["site".into(), "rack".into()];
    for number in 0..4 {
        world.kill(rack(number * 5));
        world.run(MINUTE);
    }
    assert_eq!(world.paged()[3..], ["site=0"]);
    assert_eq!(world.pages[3].headline.count, 20);
}
