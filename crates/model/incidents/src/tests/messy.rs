//! Outages in a fleet that is not healthy, or that arrive in steps, and the pages that they cause.

use std::{net::Ipv4Addr, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, Group};
use jiff::tz::TimeZone;
use probe_common::index::{ClassIndex, TargetIndex};

use super::{
    fleet::{fleet, rack, site},
    world::World,
};
use crate::{
    Incident, IncidentKind, IncidentSettings, Severity,
    replay::{Outage, Replay},
    text::Locale,
};

pub const MINUTE: u64 = 60;
pub const DAY: u64 = 86_400;

/// A monitor in virtual time. Times are in seconds.
pub struct Trial {
    pub replay: Replay,
    pub opened: Vec<(u64, Arc<Incident>)>,
    pub ended: Vec<Arc<Incident>>,
}

impl Trial {
    pub fn new(fleet: &Arc<Fleet>) -> Self {
        Self::with(
            fleet,
            IncidentSettings {
                topology: ["site", "row", "rack"].map(str::to_owned).into(),
                ..IncidentSettings::default()
            },
        )
    }

    pub fn with(fleet: &Arc<Fleet>, settings: IncidentSettings) -> Self {
        let locale = Locale { zone: TimeZone::UTC, url: String::new() };
        Self {
            replay: Replay::new(fleet, settings, locale, 0),
            opened: Vec::new(),
            ended: Vec::new(),
        }
    }

    pub fn fail(
        &mut self,
        hosts: impl IntoIterator<Item = u32>,
        service: Option<&str>,
        start: u64,
        length: Option<u64>,
    ) {
        for host in hosts {
            self.replay.add(&Outage {
                host: TargetIndex(host),
                kind: service.map_or(IncidentKind::Down, |_| IncidentKind::Service),
                service: service.map(Into::into),
                start: start * 1_000,
                end: length.map(|length| (start + length) * 1_000),
                is_judged: false,
            });
        }
    }

    pub fn kill(&mut self, hosts: impl IntoIterator<Item = u32>, start: u64) {
        self.fail(hosts, None, start, None);
    }

    pub fn run_until(&mut self, second: u64) -> &mut Self {
        while let Some((time, changes)) = self.replay.next_changes(second * 1_000) {
            self.opened.extend(changes.opened.into_iter().map(|new| (time / 1_000, new)));
            self.ended.extend(changes.ended);
        }
        self
    }

    /// Returns the summaries of the incidents with this severity as they opened, without times and totals.
    pub fn messages(&self, severity: Severity) -> Vec<String> {
        let opened = self.opened.iter().map(|(_, incident)| incident);
        let opened = opened.filter(|incident| incident.headline.severity == severity);
        opened
            .map(|incident| {
                let text = incident.lasting_summary.as_ref().unwrap_or(&incident.summary);
                text.replace(&format!(" since {}", incident.headline.since_text), "")
            })
            .collect()
    }

    pub fn pages(&self) -> Vec<String> {
        self.messages(Severity::Critical)
    }
}

/// Returns 3,000 hosts, of which every fifth is in the group `web`.
pub fn fleet_with_web() -> Arc<Fleet> {
    let mut fleet = Fleet::clone(&fleet(3_000, false));
    fleet.groups.push(Group { name: "web".into(), ..fleet.groups[0].clone() });
    fleet.classes.push(fleet.classes[0].clone());
    fleet.classes[1].group = 1;
    for target in fleet.targets.iter_mut().flatten().step_by(5) {
        target.class = ClassIndex(1);
    }
    fleet.into()
}

/// Returns some of the 600 hosts of `web`, scattered over all racks.
pub fn web(numbers: std::ops::Range<u32>) -> impl Iterator<Item = u32> {
    numbers.map(|number| number * 217 % 600 * 5)
}

#[test]
fn rack_pages_with_its_switch_however_long_after_its_first_hosts() {
    for later in [30, 5 * MINUTE, 21 * DAY] {
        let mut trial = Trial::new(&fleet(3_000, true));
        trial.kill(141..145, MINUTE);
        trial.kill(rack(7), MINUTE + later);
        assert_eq!(
            trial.run_until(30 * DAY).pages(),
            [
                "rack=7: 4 of 20 hosts down; affected: 141, 142, 143 and 144",
                "rack=7: 16 of 20 hosts down; behind 140, which failed"
            ]
        );
        let [(_, first), (paged, second)] = &trial.opened[..] else { unreachable!() };
        assert!(*paged <= MINUTE + later + 22 && second.headline.since >= (MINUTE + later) * 1_000);
        assert_eq!(
            (&second.follows[..], second.headline.wave),
            (&[first.headline.reference()][..], 1)
        );
    }
}

#[test]
fn site_that_pages_early_pages_once_although_the_next_step_is_late() {
    let mut world = World::new(fleet(3_000, false), 1);
    // Failures elsewhere delay the search for this host's scope until the site begins to fall silent.
    world.kill([0]);
    world.run(5);
    world.kill((1_000..3_000).step_by(101));
    world.run(3);
    world.kill(site(0));
    world.run(7);
    assert_eq!(world.paged(), ["site=0"]);
    assert!(world.pages[0].headline.count < 500);

    world.hosts.time += 7_000;
    world.run(MINUTE);
    let first = &world.monitors[0].tracker.open()[0];
    assert_eq!(first.affected, 1_000, "{:?}", world.paged());
    let mut pages = world.paged();
    pages.retain(|scope| scope.contains("site=0"));
    assert_eq!(pages, ["site=0"]);
}

#[test]
fn hosts_that_fail_just_after_a_page_get_their_own_although_the_next_step_is_late() {
    let mut world = World::new(fleet(3_000, false), 1);
    world.kill((0..1_000).step_by(7));
    for _ in 0..MINUTE {
        world.run(world.pages.is_empty().into());
    }
    assert_eq!(world.paged(), ["site=0"]);

    world.run(1);
    world.kill((1..1_000).step_by(7));
    world.hosts.time += 9_000;
    world.run(MINUTE);
    let counts = world.pages.iter().map(|page| page.headline.count);
    assert_eq!(counts.collect::<Vec<_>>(), [143, 143]);
}

#[test]
fn growth_pages_with_the_total_and_resolves_nothing() {
    let mut trial = Trial::new(&fleet_with_web());
    trial.kill(web(0..8), MINUTE);
    trial.kill(web(8..100), MINUTE + 40);
    trial.kill(web(100..309), MINUTE + 80);
    let totals = trial.run_until(DAY).opened.iter().map(|(_, incident)| &incident.headline.tally);
    assert_eq!(totals.collect::<Vec<_>>(), ["", "now 100 of 600 down", "now 309 of 600 down"]);
    assert_eq!(trial.ended, []);
}

#[test]
fn hosts_that_share_nothing_but_the_second_are_one_page() {
    let mut fleet = Fleet::clone(&fleet(54, false));
    fleet.targets.iter_mut().flatten().for_each(|target| target.labels = 0);
    let mut trial = Trial::new(&fleet.into());
    trial.kill((0..54).step_by(3), MINUTE);
    assert_eq!(
        trial.run_until(DAY).pages(),
        ["fleet: 18 of 54 hosts down; affected: 0, 3, 6, 9, 12, 15, 18, 21 and 10 more"]
    );
}

#[test]
fn targets_with_one_address_die_together() {
    let mut fleet = Fleet::clone(&fleet_with_web());
    for host in [5, 1_001, 2_002, 2_503] {
        fleet.targets[host].as_mut().unwrap().address =
            Some((Ipv4Addr::new(192, 0, 2, 1), host as u16).into());
    }
    let mut trial = Trial::new(&fleet.into());
    trial.kill([5, 1_001, 2_002], MINUTE);
    // It misses its first ping just before the page.
    trial.kill([2_503], MINUTE + 8);
    assert_eq!(trial.run_until(DAY).pages(), ["1001: down"]);
    assert_eq!(trial.replay.open()[0].affected, 4);
}

#[test]
fn new_death_is_named_however_many_hosts_are_down() {
    let mut fleet = Fleet::clone(&fleet(20_000, false));
    fleet.classes[0].incident_backoff = Duration::ZERO;
    let mut trial = Trial::new(&fleet.into());
    let host = |number: u32| number * 7_919 % 20_000;
    (0..3_100).for_each(|number| trial.kill([host(number)], 2 * MINUTE * u64::from(number + 1)));
    let pages = trial.run_until(5 * DAY).pages();
    let named = |page: &String| {
        page.split(|c: char| !c.is_ascii_digit()).map(str::to_owned).collect::<Vec<_>>()
    };
    assert!(
        (0..3_000)
            .all(|number| { pages[number as usize].starts_with(&format!("{}:", host(number))) })
    );
    let overflow: Vec<_> = pages[3_000..]
        .iter()
        .map(|page| page.split_once("newest: ").unwrap().1.to_owned())
        .collect();
    let overflow: Vec<_> = overflow.iter().flat_map(named).collect();
    assert!((3_000..3_100).all(|number| overflow.contains(&host(number).to_string())));
    assert_eq!(trial.replay.open().len(), 3_001);
}

#[test]
fn site_is_listed_with_its_real_times_if_one_host_stays_down() {
    let mut trial = Trial::new(&fleet(3_000, true));
    trial.fail(site(0), None, 10 * MINUTE, Some(5 * MINUTE));
    trial.kill([505], 10 * MINUTE);
    trial.run_until(18 * MINUTE);
    assert_eq!(trial.replay.open()[0].note, "mostly recovered at 00:15 UTC");
    trial.run_until(DAY);
    assert_eq!(
        trial.ended[0].summary,
        "site=0: 1,000 of 1,000 hosts were down from 00:10 UTC to 00:15 UTC; not over for some: a separate incident follows for 505"
    );
    assert_eq!(
        trial.replay.open()[0].summary,
        "505: down since 00:10 UTC; in group all, 1 of 3,000 hosts is down now"
    );
}

#[test]
fn flapping_site_is_one_incident_that_says_so_and_no_ticket_follows() {
    let mut world = World::new(fleet(3_000, true), 1);
    for _ in 0..8 {
        world.kill(site(0));
        world.run(14);
        world.heal(site(0));
        world.run(24);
    }
    world.harm(site(0), IncidentKind::Flapping);
    world.run(20 * MINUTE);
    world.heal(site(0));
    world.run(10 * MINUTE);
    assert_eq!(world.paged(), ["site=0"]);
    let summary = &world.monitors[0].ended[0].summary;
    assert!(summary.ends_with("; down 8 times in 5 min"), "{summary}");
}

#[test]
fn host_that_is_unknown_after_its_recovery_is_not_down_again() {
    let mut world = World::new(fleet(400, false), 1);
    let summary = |world: &mut World, seconds| {
        world.run(seconds);
        world.monitors[0].tracker.open()[0].summary.clone()
    };
    world.kill([7]);
    world.run(MINUTE);
    world.heal([7]);
    world.run(MINUTE);
    world.harm([7], IncidentKind::Unwatched);
    let unknown = summary(&mut world, 30);
    assert!(
        unknown.ends_with("; recovered in between, and then became unknown")
            && !unknown.contains("times"),
        "{unknown}"
    );
    world.kill([7]);
    let dead = summary(&mut world, 30);
    assert!(dead.ends_with("; down 2 times in 3 min"), "{dead}");
}

#[test]
fn incident_became_unknown_only_if_most_of_its_hosts_did() {
    for (first_dead, is_unknown) in [(61, false), (66, true)] {
        let mut world = World::new(fleet(400, false), 1);
        world.kill(60..70);
        world.run(MINUTE);
        world.heal(60..70);
        world.run(MINUTE);
        world.harm(60..first_dead, IncidentKind::Unwatched);
        world.kill(first_dead..66);
        world.run(30);
        let open = world.monitors[0].tracker.open();
        let outage = open.iter().find(|incident| incident.peak == 10).unwrap();
        let summary = &outage.summary;
        assert_eq!(summary.contains("became unknown"), is_unknown, "{summary}");
    }
}

#[test]
fn waves_of_one_scope_keep_their_identities_in_a_cluster() {
    let mut world = World::new(fleet(400, false), 3);
    for hosts in [60..64, 64..80] {
        world.kill(hosts);
        world.run(3 * MINUTE);
    }
    // The leader comes back without its storage.
    world.restart(0, false);
    world.run(MINUTE);
    world.heal(60..64);
    world.run(6 * MINUTE);
    assert_eq!(world.paged(), ["rack=3"; 2]);
    for monitor in &world.monitors {
        let open = monitor.tracker.open();
        assert_eq!(
            open.iter().map(|open| &open.headline).collect::<Vec<_>>(),
            [&world.pages[1].headline]
        );
        assert_eq!(open[0].affected, 16);
    }
}

#[test]
fn rejected_hosts_are_one_outage_whether_they_are_dead_or_zombies() {
    let mut world = World::new(fleet(400, false), 1);
    world.kill(rack(3).step_by(2));
    world.harm(rack(3).skip(1).step_by(2), IncidentKind::Zombie);
    world.run(20 * MINUTE);
    assert_eq!(world.paged(), ["rack=3"]);
    assert_eq!(world.monitors[0].tracker.open()[0].affected, 20);
}

#[test]
fn steps_of_the_wall_clock_neither_hide_nor_repeat_an_outage() {
    for step in [-7_200_000, 7_200_000] {
        let mut world = World::new(fleet(400, false), 1);
        world.wall_offset = 7_200_000;
        world.kill(60..64);
        world.run(30);
        world.wall_offset += step;
        world.run(2 * MINUTE);
        world.harm([70], IncidentKind::Zombie);
        world.kill([75]);
        world.run(30);
        world.heal(0..400);
        world.run(6 * MINUTE);
        let mut paged = world.paged();
        paged.sort();
        assert_eq!(paged, ["rack=3", "target=all/70", "target=all/75"]);
        let ended = &world.monitors[0].ended;
        assert!(
            ended.len() == 3
                && ended
                    .iter()
                    .all(|incident| incident.recovered >= Some(incident.headline.opened))
        );
    }
}

#[test]
fn slow_recovery_pages_at_each_halving_until_all_hosts_are_named() {
    let mut trial = Trial::new(&fleet(200, false));
    for (number, host) in (1..).zip(rack(2).chain([7, 150])) {
        trial.fail([host], None, MINUTE, Some(number * 10 * MINUTE));
    }
    let pages = trial.run_until(DAY).pages();
    assert_eq!(
        pages,
        [
            "rack=2: 20 of 20 hosts down",
            "fleet: 2 of 200 hosts down; affected: 7 and 150",
            "rack=2: 10 of 20 hosts down",
            "rack=2: 5 of 20 hosts down; affected: 55, 56, 57, 58 and 59"
        ]
    );
    assert_eq!(trial.replay.open(), []);
}

#[test]
fn hosts_that_a_second_outage_keeps_down_join_it_without_a_page() {
    let mut trial = Trial::new(&fleet_with_web());
    trial.fail(site(0), None, MINUTE, Some(20 * MINUTE));
    trial.kill(web(0..600), 10 * MINUTE);
    assert_eq!(trial.run_until(DAY).pages().len(), 2);
    let open = trial.replay.open();
    assert_eq!((open.len(), open[0].affected), (1, 600));
}
