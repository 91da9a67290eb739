use std::time::{Duration, UNIX_EPOCH};

use heartprobe_fleet::{Class, Group, LabelSets, Name, Target};
use heartprobe_time::calendar::{Recurrence, TimeZone};

use super::*;

const HOUR: Duration = Duration::from_hours(1);

/// Two groups, both of which have a `db-1`; `web-2` is in another rack.
fn fleet() -> Arc<Fleet> {
    let group = |name: &str| Group {
        name: name.into(),
        labels: [("dc".into(), "ams".into())].into(),
        gone: false,
        min_up: None,
    };
    let mut labels = LabelSets::default();
    let mut target = |name: &str, class: u16, rack: &str| {
        Some(Target {
            name: Name::Given(name.into()),
            class: probe_common::index::ClassIndex(class),
            labels: labels.number(&[("rack".into(), rack.into())].into()),
            ..Target::default()
        })
    };
    let targets = vec![
        target("web-1", 0, "r1"),
        target("web-2", 0, "r2"),
        target("db-1", 0, "r1"),
        target("db-1", 1, "r1"),
        target("rack=r1,b", 1, "r3"),
        target("spare ", 1, "r3"),
    ];
    let class = |group| Class { group, ..Class::default() };
    Arc::new(Fleet {
        groups: vec![group("web"), group("db")],
        classes: vec![class(0), class(1)],
        targets: targets.into(),
        labels: labels.into_sets(),
        ..Fleet::default()
    })
}

fn window(id: &str, hosts: &str, ends_in: Duration) -> MaintenanceWindow {
    let since = SystemTime::now();
    let id = id.to_owned();
    let reason = "a new disk".to_owned();
    let until = since + ends_in;
    match Hosts::parse(hosts, &fleet()).unwrap() {
        Hosts::Labels(labels) => MaintenanceWindow {
            id,
            labels,
            reason,
            since,
            until,
            ended: false,
            plan: None,
            list: None,
            author: None,
        },
        hosts @ Hosts::Selector(_) => {
            MaintenanceWindow::planned(id, hosts.plan(None).unwrap(), reason, since, Some(until))
        }
    }
}

#[test]
fn target_group_or_labels_select_targets() {
    let fleet = fleet();
    for (hosts, expected) in [
        ("web-1", vec![0]),
        ("db-1", vec![2, 3]),
        ("db/db-1", vec![3]),
        ("web", vec![0, 1, 2]),
        ("rack=r1", vec![0, 2, 3]),
        ("rack=r1, group=web", vec![0, 2]),
        ("dc=ams,target=web-2", vec![1]),
        ("dc=fra", vec![]),
        ("rack!=r1,group=web", vec![1]),
        ("target=~web-.*", vec![0, 1]),
        (r#"{rack = "r2"}"#, vec![1]),
        ("rack=r2,rack=r2", vec![1]),
        ("spare ", vec![5]),
        ("rack=r1,b", vec![4]),
        ("db/rack=r1,b", vec![4]),
    ] {
        let plan = Hosts::parse(hosts, &fleet).unwrap().plan(None).unwrap();
        let planned =
            MaintenanceWindow::planned(String::new(), plan, String::new(), UNIX_EPOCH, None);
        for window in [window("a", hosts, HOUR), planned] {
            let targets: Vec<_> = window.targets(&mut TargetSearch::new(&fleet)).iter().collect();
            assert_eq!(targets, expected, "{hosts}");
        }
    }
    for wrong in ["web-3", "db/web-1", "rack=r1 dc=ams", "rack=r1,rack=r2", ""] {
        assert!(Hosts::parse(wrong, &fleet).is_err(), "{wrong}");
    }
}

#[test]
fn posix_zone_is_saved_and_is_read_from_its_earlier_field() {
    let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
    let repeat = Repeat { cron: Recurrence::parse("0 2 * * *", zone).unwrap(), duration: HOUR };
    let mut written = serde_json::to_value(&repeat).unwrap();
    assert_eq!(serde_json::from_value::<Repeat>(written.clone()).unwrap(), repeat);
    written["zone_rule"] = written["time_zone"].take();
    assert_eq!(serde_json::from_value::<Repeat>(written).unwrap(), repeat);
}

/// Returns a window from 02:00 to 04:00 UTC of each day.
fn nightly() -> MaintenanceWindow {
    let repeat =
        Repeat { cron: Recurrence::parse("0 2 * * *", TimeZone::UTC).unwrap(), duration: 2 * HOUR };
    let plan = Hosts::parse("web", &fleet()).unwrap().plan(Some(repeat)).unwrap();
    MaintenanceWindow::planned("nightly".into(), plan, "patches".into(), UNIX_EPOCH, None)
}

#[test]
fn recurring_window_holds_each_night_and_one_night_can_be_ended() {
    let maintenance = Maintenance::default();
    maintenance.configure([nightly().into()].into());
    let midnight = UNIX_EPOCH + 24 * HOUR * 50_000;
    let hours = || {
        (0..48)
            .filter(|&hour| !maintenance.current_at(midnight + HOUR * hour).is_empty())
            .collect::<Vec<_>>()
    };
    assert_eq!(hours(), [2, 3, 26, 27]);
    let tonight = maintenance.upcoming(midnight).remove(0);
    assert_eq!((tonight.series(), tonight.since), ("nightly", midnight + 2 * HOUR));
    assert!(maintenance.add(MaintenanceWindow { ended: true, ..tonight }));
    assert_eq!(hours(), [26, 27]);
}

#[test]
fn later_window_waits_for_its_time() {
    let maintenance = Maintenance::default();
    let now = SystemTime::now();
    maintenance.add(MaintenanceWindow { since: now + HOUR, ..window("a", "rack!=r1", 2 * HOUR) });
    assert_eq!(
        [0, 3, 5].map(|halves| maintenance.current_at(now + HOUR / 2 * halves).len()),
        [0, 1, 0]
    );
}

#[test]
fn plan_is_saved() {
    let written = serde_json::to_string(&nightly()).unwrap();
    assert_eq!(serde_json::from_str::<MaintenanceWindow>(&written).unwrap(), nightly());
}

#[test]
fn target_is_the_same_with_and_without_its_group() {
    let [short, long] = ["web-1", "web/web-1"].map(|hosts| window("a", hosts, HOUR));
    assert_eq!(short.labels, long.labels);
    assert_eq!(short.to_string(), "web/web-1");
    for (hosts, name, is_called) in [
        ("web-1", "web-1", true),
        ("web-1", "web/web-1", true),
        ("web-1", "web", false),
        ("db/db-1", "db-1", true),
        ("db/db-1", "web/db-1", false),
        ("db-1", "db-1", true),
        ("db-1", "db/db-1", false),
        ("web", "web-1", false),
    ] {
        let window = window("a", hosts, HOUR);
        assert_eq!(window.is_called(name), is_called, "{hosts}, {name}");
    }
}

#[test]
fn maintenance_expires_or_is_ended_for_good() {
    let maintenance = Maintenance::default();
    let fleet = fleet();
    let number = |maintenance: &Maintenance| maintenance.targets(&fleet).len();
    assert!(!maintenance.add(window("over", "web", Duration::ZERO)));
    let whole = window("a", "web", HOUR);
    assert!(maintenance.add(whole.clone()) && !maintenance.add(whole.clone()));
    assert!(maintenance.add(window("b", "web-1", HOUR * 2)));
    assert_eq!(number(&maintenance), 3);
    assert_eq!(maintenance.targets(&fleet)[&TargetIndex(0)].id, "b");

    let ended = MaintenanceWindow { ended: true, ..whole.clone() };
    assert!(maintenance.add(ended));
    assert!(!maintenance.add(whole), "another monitor does not know yet");
    assert_eq!(number(&maintenance), 1);
    assert_eq!(maintenance.current().len(), 1);
    assert_eq!(maintenance.windows().len(), 2);
}

#[test]
fn number_of_entries_is_limited() {
    let maintenance = Maintenance::default();
    let add = |number: usize| maintenance.add(window(&number.to_string(), "web", HOUR));
    assert!((0..MOST_WINDOWS).all(add));
    assert!(!add(MOST_WINDOWS));

    let end =
        |id: &str| maintenance.add(MaintenanceWindow { ended: true, ..window(id, "web", HOUR) });
    assert!(end("7") && !end("unknown"));
    assert!(add(MOST_WINDOWS), "an ended one takes no room");
    assert!(!add(MOST_WINDOWS + 1));
    assert_eq!(maintenance.current().len(), MOST_WINDOWS);
}

#[test]
fn new_decision_beats_one_of_a_clock_that_is_ahead() {
    let maintenance = Maintenance::default();
    let mut ahead = Hold::default().followed_by(false);
    ahead.at += 3_600_000;
    maintenance.set_hold(ahead);
    for is_held in [true, false] {
        maintenance.decide(is_held);
        assert_eq!(maintenance.hold().is_held, is_held);
    }
    assert_eq!(maintenance.hold().at, ahead.at + 2);
}

/// Returns the list of the hosts with these numbers, which lasts until each is up.
fn known_dead(id: &str, hosts: &[u32]) -> MaintenanceWindow {
    let list = HostList {
        were_silent: false,
        service: None,
        hosts: "web/web-1".into(),
        keys: hosts.iter().copied().map(key).collect(),
        until_up: true,
    };
    list.into_windows(id, "broken", SystemTime::now(), None).remove(0)
}

fn key(host: u32) -> u64 {
    let fleet = fleet();
    fleet.key_of(fleet.target(TargetIndex(host)).unwrap())
}

fn covered(maintenance: &Maintenance) -> Vec<u32> {
    let targets = maintenance.targets(&fleet());
    let mut hosts: Vec<_> = targets.keys().map(|host| host.0).collect();
    hosts.sort_unstable();
    hosts
}

#[test]
fn list_has_no_time_limit_and_no_monitor_brings_a_host_back() {
    let maintenance = Maintenance::default();
    let whole = known_dead("a", &[0, 1, 3]);
    assert!(maintenance.add(whole.clone()) && !maintenance.add(whole.clone()));
    assert!(whole.is_called("web-1"));
    let in_ten_years = SystemTime::now() + HOUR * 24 * 3_650;
    assert_eq!(maintenance.current_at(in_ten_years).len(), 1);

    maintenance.release(&[("a@0", [key(0)].into())].into());
    assert_eq!(covered(&maintenance), [1, 3]);
    assert!(!maintenance.add(whole.clone()));
    assert!(maintenance.add(known_dead("a", &[0, 3])), "1 is up elsewhere");
    assert_eq!(covered(&maintenance), [3]);

    maintenance.release(&[("a@0", [key(3)].into())].into());
    assert!(!maintenance.add(whole));
    assert!(maintenance.current().is_empty());
    assert!(maintenance.windows()[0].until < in_ten_years, "it expires");
}

#[test]
fn parts_of_a_list_are_added_together_or_not_at_all() {
    let maintenance = Maintenance::default();
    let one = window("", "web", HOUR);
    let others =
        (1..MOST_WINDOWS).map(|number| MaintenanceWindow { id: number.to_string(), ..one.clone() });
    assert!(maintenance.add_all(others.collect()));
    assert!(!maintenance.add_all(vec![known_dead("a", &[0]), known_dead("b", &[1])]));
    assert_eq!(maintenance.windows().len(), MOST_WINDOWS - 1);
}

#[test]
fn overlapping_occurrences_end_together_and_the_next_one_begins() {
    let mut series = nightly();
    series.plan.as_mut().unwrap().repeat = Some(Repeat {
        cron: Recurrence::parse("0 * * * *", TimeZone::UTC).unwrap(),
        duration: 100 * HOUR,
    });
    let maintenance = Maintenance::default();
    maintenance.configure([series.into()].into());
    let midnight = UNIX_EPOCH + 24 * HOUR * 50_000;
    let now = midnight + HOUR / 2;
    let oldest = maintenance.upcoming(now).remove(0);
    assert!(maintenance.add(oldest.end_of_overlapping(now).unwrap()));
    assert!(maintenance.current_at(now).is_empty());
    assert_eq!(maintenance.upcoming(now)[0].since, midnight + HOUR);
    assert_eq!(maintenance.current_at(midnight + HOUR).len(), 1);

    let tonight = nightly().occurrence(midnight).unwrap();
    assert_eq!(tonight.end_of_overlapping(midnight + 3 * HOUR), None);
}

/// Returns the maintenance just after its clock was set forward by so many hours. Its window begins and ends so many hours
/// after the time that the clock showed before the step.
fn after_step(hours: i64, window: MaintenanceWindow, since: i64, until: i64) -> Maintenance {
    let maintenance = Maintenance::default();
    let now = maintenance.now();
    let before_step = |offset: i64| match offset - hours {
        later @ 0.. => now + HOUR * later as u32,
        earlier => now - HOUR * earlier.unsigned_abs() as u32,
    };
    let window =
        MaintenanceWindow { since: before_step(since), until: before_step(until), ..window };
    maintenance.windows.send_replace([window.into()].into());
    *maintenance.clock_offset.lock().unwrap().as_mut().unwrap() -= hours * 3_600_000;
    maintenance
}

/// Returns for how many hours the only window still holds, rounded.
fn hours_left(maintenance: &Maintenance) -> Option<u64> {
    let until = maintenance.current().first()?.until;
    let left = until.duration_since(SystemTime::now()).unwrap();
    Some((left + HOUR / 2).as_secs() / HOUR.as_secs())
}

#[test]
fn window_without_a_start_time_keeps_its_remaining_time_over_clock_steps() {
    let mut selector = window("a", "rack!=r1", HOUR);
    selector.plan.as_mut().unwrap().is_immediate = true;
    for window in [window("a", "web", HOUR), selector] {
        for step in [-5, 5] {
            let running = after_step(step, window.clone(), -1, 2);
            assert_eq!(hours_left(&running), Some(2), "{window}, {step} h");
            let over = after_step(step, window.clone(), -2, -1);
            assert_eq!(hours_left(&over), None, "{window}, {step} h");
        }
    }
}

#[test]
fn small_steps_add_up_and_move_a_window_like_a_leap_second() {
    let maintenance = after_step(0, window("a", "web", HOUR), -1, 2);
    let until = maintenance.current()[0].until;
    let set_back = || {
        *maintenance.clock_offset.lock().unwrap().as_mut().unwrap() += 600;
        maintenance.current()[0].until
    };
    assert_eq!(set_back(), until);
    assert_eq!(until.duration_since(set_back()).unwrap().as_secs(), 1);
}

#[test]
fn window_with_a_start_time_follows_the_clock() {
    let planned = || window("a", "rack!=r1", HOUR);
    assert_eq!(hours_left(&after_step(5, planned(), 4, 7)), Some(2));
    assert_eq!(hours_left(&after_step(-5, planned(), -1, 2)), None);
}

#[test]
fn correction_after_a_boot_with_an_early_clock_does_not_prolong_a_saved_window() {
    let saved = window("a", "web", HOUR);
    assert_eq!(hours_left(&after_step(900, saved, 899, 902)), Some(2));
}

#[test]
fn mistyped_conditions_are_found() {
    for (selector, expected) in [
        ("rakc!=r1", r#"no target has a label "rakc"; did you mean rack?"#),
        ("dc=ams,rakc!~r1|r2", r#"no target has a label "rakc"; did you mean rack?"#),
        ("owner=~.*", r#"no target has a label "owner"; correct that condition, or leave it out"#),
        ("rack!=r11", "rack!=r11 excludes no target; check its value"),
        ("rack!=r1,target!~wbe.*", "target!~wbe.* excludes no target; check its value"),
        ("rack!=r1,group!=db,target!~web.*,dc!=", ""),
    ] {
        let doubt = SelectorDoubt::find(&selector.to_owned().try_into().unwrap(), &fleet());
        assert_eq!(doubt.map_or_default(|doubt| doubt.to_string()), expected);
    }
}
