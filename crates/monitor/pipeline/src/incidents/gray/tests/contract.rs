//! The promises about the loss and delay of sites, on which `docs/reference/loss.md` relies.
//!
//! A site is a zone of the first label of `topology`. For sites of at least three hosts, apart from
//! rare bad luck:
//!
//! 1. Lasting loss well above 10 % on a site is critical within 36 intervals, whatever else is
//!    open. Short gaps count in full from the third one.
//! 2. Up to three lossy or slow sites get their own incidents, unless they are 80 % of the sites of
//!    a wider scope, or their parent is blamed. More sites can share an incident, which names the
//!    worst first. Light loss on most sites of a scope sometimes warns for the whole scope.
//! 3. An unchanged fault never counts as recovered. Loss or delay during maintenance alerts only if
//!    it goes on afterwards.
//! 4. A stated loss is within 25 % of the true loss, or within sampling error.

mod checker;
mod day;

use std::{collections::BTreeMap, env, time::SystemTime};

use heartprobe_live::maintenance::MaintenanceWindow;

use self::{
    checker::Checker,
    day::{Day, Link},
};
use super::*;

const INTERVAL: u64 = 5;
const LEARNING: u64 = 6 * MINUTE;

fn fleet_of(day: &Day) -> Arc<Fleet> {
    let mut sets = LabelSets::default();
    let target = |host: u32| {
        let site = host / day.size;
        let address = Ipv4Addr::new(10, 0, site as u8, (host % day.size) as u8);
        let rack = day.rack(host).map(|rack| ("rack", rack));
        let labels = rack.into_iter().chain([("site", site)]);
        let labels = labels.map(|(name, value)| (name.into(), value.to_string().into()));
        Some(Target {
            name: Name::Given(host.to_string().into()),
            address: Some((address, 0).into()),
            labels: sets.number(&labels.collect()),
            ..Target::default()
        })
    };
    let mut fleet = Fleet::of_group("net", (0..day.sites * day.size).map(target).collect());
    fleet.labels = sets.into_sets();
    Arc::new(fleet.succeed(&Fleet::default(), &[]))
}

fn window(site: u32) -> Arc<MaintenanceWindow> {
    Arc::new(MaintenanceWindow {
        id: site.to_string(),
        labels: [("site".into(), site.to_string())].into(),
        reason: String::new(),
        since: SystemTime::UNIX_EPOCH,
        until: MaintenanceWindow::never(),
        ended: false,
        plan: None,
        list: None,
        author: None,
    })
}

/// Pings the hosts whose turn it is, over the `link` of their site.
fn pass_second(monitor: &mut Monitor, day: &Day, link: impl Fn(u32) -> Link) {
    monitor.seconds += 1;
    let observed = &monitor.live.observed;
    let first = (monitor.seconds % INTERVAL) as u32;
    for host in (first..day.sites * day.size).step_by(INTERVAL as usize) {
        let index = TargetIndex(host);
        let policy = LossPolicy::default();
        let rtt = day.ping(host, link(host / day.size), monitor.seconds);
        let row = &observed.table.rows()[index];
        let seq = row.open();
        observed.target_states.record_loss(index, rtt.is_none().into(), rtt.is_some(), policy);
        if let Some(rtt) = rtt {
            row.record(seq, rtt, false, HEALTH_UNKNOWN, 0);
        }
    }
    monitor.step();
}

/// Returns the incidents as they opened, or the first broken promise.
fn play(day: &Day) -> Result<Vec<Arc<Incident>>, String> {
    let fleet = fleet_of(day);
    let mut monitor = Monitor::of_fleet(fleet.clone(), 1, day.seed);
    for _ in 0..LEARNING {
        pass_second(&mut monitor, day, |_| Link::Clean);
    }
    let mut covered = BTreeMap::new();
    for now in 0..day.length {
        let sites = (0..day.sites).filter(|&site| day.is_in_window(site, now));
        monitor.live.maintenance.configure(sites.map(window).collect());
        let known = monitor.opened.len();
        pass_second(&mut monitor, day, |site| day.link(site, now));
        let checker = Checker { day, fleet: &fleet, now };
        let open = monitor.tracker.open();
        let mut result =
            monitor.opened[known..].iter().try_for_each(|incident| checker.check_new(incident));
        if now % 7 == 0 {
            result = result.and_then(|()| checker.check_open(&open, &mut covered));
        }
        result.map_err(|breach| format!("{breach}, at {now} s of\n  {day:?}\n{}", list(&open)))?;
    }
    Ok(monitor.opened)
}

fn list(incidents: &[Arc<Incident>]) -> String {
    let line = |incident: &Arc<Incident>| {
        let opened = incident.headline.opened / 1_000 - LEARNING;
        format!("  {opened} s, {}: {}", incident.headline.severity.name(), incident.summary)
    };
    incidents.iter().map(line).collect::<Vec<_>>().join("\n")
}

/// Plays a day for each seed. Its incidents must keep the promises, and be as `expected`.
#[track_caller]
fn check(seeds: u64, day: impl Fn(u64) -> Day, expected: impl Fn(&[Arc<Incident>]) -> bool) {
    let number = |name, default: u64| env::var(name).map_or(default, |text| text.parse().unwrap());
    let first = number("HEARTPROBE_FIRST_SEED", 0);
    let breach = |seed| match play(&day(seed)) {
        Ok(opened) if expected(&opened) => None,
        Ok(opened) => Some(format!("unexpected with seed {seed}:\n{}", list(&opened))),
        Err(breach) => Some(breach),
    };
    let seeds = first..first + number("HEARTPROBE_SEEDS", seeds);
    let breaches: Vec<_> = seeds.filter_map(breach).collect();
    assert!(breaches.is_empty(), "{} seeds fail:\n{}", breaches.len(), breaches.join("\n"));
}

fn scopes(incidents: &[Arc<Incident>]) -> Vec<String> {
    let mut scopes: Vec<_> =
        incidents.iter().map(|incident| incident.headline.scope_text()).collect();
    scopes.sort();
    scopes
}

#[test]
fn promises_hold_on_random_days() {
    check(40, Day::random, |_| true);
}

#[test]
fn promises_hold_with_racks_and_far_hosts() {
    check(12, |seed| Day::random(seed).with_racks(), |_| true);
}

#[track_caller]
fn check_day(seed: u64) {
    if let Err(breach) = play(&Day::random(seed)) {
        panic!("{breach}");
    }
}

#[test]
fn site_that_returns_from_its_window_eases_no_wider_loss() {
    check_day(92);
}

#[test]
fn sites_stay_named_until_they_have_their_next_incident() {
    check_day(41);
}

#[test]
fn site_whose_loss_has_just_begun_does_not_recover() {
    check_day(261);
}

#[test]
fn first_jittery_hosts_warn_as_their_site() {
    check_day(193);
}

#[test]
fn four_lossy_sites_of_fifteen_page_without_a_warning() {
    let day = |seed| Day::new(seed, 15, 20, 700).with(0..4, 0..400, Link::Lossy(30));
    check(8, day, |opened| {
        opened.len() <= 4
            && opened.iter().all(|incident| incident.headline.severity == Severity::Critical)
    });
}

#[test]
fn four_lossy_sites_of_many_keep_their_labels() {
    let day = |seed| Day::new(seed, 15, 20, 200).with(0..4, 0..200, Link::Lossy(30));
    check(3, day, |opened| scopes(opened) == ["site=0", "site=1", "site=2", "site=3"]);
}

#[test]
fn three_lossy_sites_of_four_have_their_own_pages() {
    let day = |seed| Day::new(seed, 4, 20, 200).with(0..3, 0..200, Link::Lossy(30));
    check(4, day, |opened| scopes(opened) == ["site=0", "site=1", "site=2"]);
}

/// On this day the contrast is below 6, which would not separate racks.
#[test]
fn weak_evidence_keeps_a_healthy_site_out_of_light_loss() {
    let day = Day::new(8, 4, 20, 200).with(0..3, 0..200, Link::Lossy(6));
    assert_eq!(scopes(&play(&day).unwrap()), ["site=0", "site=1", "site=2"]);
}

#[test]
fn sites_that_turn_lossy_later_page_again() {
    for (sites, lossy) in [(15, 4), (60, 20)] {
        let day = |seed| {
            Day::new(seed, sites, 12, 500).with(0..lossy, 0..500, Link::Lossy(30)).with(
                lossy..2 * lossy,
                300..500,
                Link::Lossy(30),
            )
        };
        check(2, day, |opened| {
            let later = opened.iter().map(|incident| &incident.headline).filter(|headline| {
                headline.severity == Severity::Critical && headline.opened / 1_000 > LEARNING + 300
            });
            2 * later.map(|headline| headline.count).sum::<u32>() > 12 * lossy
        });
    }
}

#[test]
fn twenty_lossy_sites_of_sixty_are_no_storm() {
    let day = |seed| Day::new(seed, 60, 12, 200).with(0..20, 0..200, Link::Lossy(30));
    check(3, day, |opened| opened.len() <= 2);
}

#[test]
fn loss_that_grows_in_the_rest_of_a_recovered_incident_pages() {
    let day = |seed| {
        let sites = 0..[1, 4][seed as usize % 2];
        Day::new(seed, 15, 20, 900)
            .with(0..15, 0..200, Link::Lossy(6))
            .with(sites.clone(), 200..550, Link::Lossy(6))
            .with(sites, 550..900, Link::Lossy(30))
    };
    let is_true = |incident: &Arc<Incident>| {
        incident.headline.severity == Severity::Critical
            && matches!(incident.measurement, Some(Measurement::Loss { permille: 200.., .. }))
    };
    check(6, day, |opened| opened.iter().any(is_true));
}

#[test]
fn only_sites_that_still_lose_outlast_the_loss_of_all() {
    let day = |seed| {
        Day::new(seed, 15, 20, 450).with(0..15, 0..200, Link::Lossy(6)).with(
            0..2,
            200..450,
            Link::Lossy(6),
        )
    };
    check(4, day, |opened| {
        let mut later = scopes(&opened[1..]).into_iter();
        later.all(|scope| scope == "site=0" || scope == "site=1")
    });
}

#[test]
fn loss_of_the_uplink_that_grows_is_one_page() {
    let day = |seed| {
        let sites = [3, 15][seed as usize % 2];
        Day::new(seed, sites, 12, 700).with(0..sites, 0..500, Link::Lossy(7)).with(
            0..sites,
            500..700,
            Link::Lossy(25),
        )
    };
    check(4, day, |opened| opened.len() == 2);
}

#[test]
fn congested_and_rerouted_sites_have_their_own_warnings() {
    let day = |seed| {
        Day::new(seed, 3, 201, 1_200).with(1..2, 0..600, Link::Congested).with(
            2..3,
            60..720,
            Link::Rerouted(40),
        )
    };
    check(3, day, |opened| scopes(opened) == ["site=1", "site=2"]);
}

#[test]
fn fault_of_the_uplink_is_one_incident() {
    let links = [Link::Rerouted(50), Link::Congested, Link::Lossy(6), Link::Lossy(30)];
    let day = |seed| {
        let sites = [3, 5, 15][seed as usize % 3];
        Day::new(seed, sites, 20, 1_400).with(0..sites, 0..800, links[seed as usize % 4])
    };
    check(12, day, |opened| opened.len() == 1);
}

#[test]
fn fault_of_one_site_is_one_incident() {
    let links = [Link::Rerouted(50), Link::Congested, Link::Lossy(6), Link::Lossy(30)];
    let day = |seed| {
        let sites = [3, 5, 15][seed as usize % 3];
        Day::new(seed, sites, 20, 1_400).with(0..1, 0..800, links[seed as usize % 4])
    };
    check(12, day, |opened| scopes(opened) == ["site=0"]);
}

#[test]
fn fault_alerts_only_if_it_outlasts_its_window() {
    for (size, link) in [(12, Link::Lossy(30)), (12, Link::Rerouted(50)), (1, Link::Lossy(30))] {
        let day = |seed, end| {
            let day = Day::new(seed, 3, size, 700).with(0..1, 10..end, link);
            day.with_window(0, 0..400 + [1, 30, 75][seed as usize % 3])
        };
        check(3, |seed| day(seed, 400), <[_]>::is_empty);
        if size > 1 {
            check(3, |seed| day(seed, 700), |opened| scopes(opened) == ["site=0"]);
        }
    }
}

#[test]
fn bad_member_of_a_small_bundle_is_an_incident_of_its_site() {
    let day = |seed| Day::new(seed, 2, 60, 1_300).with(0..1, 0..1_000, Link::BadMember);
    check(8, day, |opened| opened.len() <= 3 && scopes(opened)[0] == "site=0");
}

#[test]
fn gaps_that_recur_count_in_full() {
    let day = |seed| Day::new(seed, 3, 12, 1_200).with(0..1, 0..900, Link::Gaps);
    // A warning comes first because two gaps are no series yet.
    check(6, day, |opened| opened.len() <= 2);
}

#[test]
fn young_loss_is_not_averaged_with_the_minutes_before_it() {
    check_day(116);
}
