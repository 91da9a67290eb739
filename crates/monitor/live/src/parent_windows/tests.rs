use std::time::UNIX_EPOCH;

use heartprobe_fleet::{Class, Fleet, Name, Target, TargetId};
use heartprobe_rows::table::Table;
use heartprobe_verdicts::cause::Cause;

use super::*;
use crate::{maintenance::HostList, snapshot::Live};

/// Each host with its parents: a router, two switches, and hosts with one uplink or two.
const HOSTS: [&str; 10] = ["R", "AR", "BR", "aA", "bA", "cB", "dB", "xAB", "yAB", "zAB"];

fn id(name: char) -> TargetId {
    TargetId { group: "all".into(), target: name.to_string().into() }
}

fn with_windows(parents: &str) -> Live {
    let live = Live::new(Table::in_memory(10).unwrap().into(), 10, 1);
    let targets = (0..).zip(HOSTS).map(|(class, host)| Target {
        name: Name::Given(host[..1].into()),
        class: ClassIndex(class),
        ..Target::default()
    });
    let mut fleet = Fleet::of_group("all", targets.map(Some).collect());
    let class =
        |host: &str| Class { parents: host[1..].chars().map(id).collect(), ..Class::default() };
    fleet.classes = HOSTS.map(class).into();
    live.fleet.store(fleet.into());
    let list = HostList {
        were_silent: false,
        hosts: parents.into(),
        keys: parents.chars().map(|name| id(name).key()).collect(),
        until_up: false,
        service: None,
    };
    assert!(live.maintenance.add_all(list.into_windows("a", "", UNIX_EPOCH, None)));
    live
}

/// Sets the verdicts at a `second`, and returns the covered hosts that are not up.
fn covered(live: &Live, second: u64, dead: &str, unknown: &str) -> String {
    let now = Moment(second * 1_000_000_000);
    let verdicts = &live.published.verdicts;
    let hosts = (0..).map(TargetIndex).zip(HOSTS.map(|host| &host[..1]));
    for (host, name) in hosts.clone() {
        let state = match (dead.contains(name), unknown.contains(name)) {
            (true, _) => State::Dead,
            (_, true) => State::Unknown,
            _ => State::Up,
        };
        if verdicts.get(host).state() != state {
            verdicts.set(host, Verdict::new(state, &Cause::Missed(3), now));
        }
    }
    let overview = live.overview();
    let later = now + Duration::from_millis(1);
    live.extensions.board::<CutBoard>().update(&overview, later);
    let windows = ParentWindows::of(&overview);
    hosts
        .filter(|&(host, _)| !verdicts.get(host).state().is_up() && windows.cover(&overview, host))
        .map(|(_, name)| name)
        .collect()
}

#[test]
fn window_covers_hosts_if_most_of_those_without_another_path_are_silent() {
    for (windows, dead, unknown, expected) in [
        ("A", "A", "ab", "ab"),
        ("A", "A", "a", ""),
        ("A", "AB", "abcdxyz", "ab"),
        ("AB", "AB", "abcdxyz", "abcdxyz"),
        ("AB", "AB", "x", ""),
        ("R", "R", "ABabcdxyz", "ABabcdxyz"),
        // The router only ignores pings.
        ("R", "R", "Aab", ""),
        ("RA", "R", "Aab", "ab"),
        // The switch was dead before the router.
        ("R", "RA", "Babcdxyz", "Bcd"),
    ] {
        let actual = covered(&with_windows(windows), 1, dead, unknown);
        assert_eq!(actual, expected, "{windows} {dead} {unknown}");
    }
}

#[test]
fn cover_ends_a_minute_after_the_last_reboot_and_spares_no_earlier_death() {
    let live = with_windows("R");
    for (second, dead, unknown, expected) in [
        (1, "a", "", ""),
        (10, "Ra", "ABbcdxyz", "ABbcdxyz"),
        (30, "ABa", "bcdxyz", "ABbcdxyz"),
        (50, "RABa", "bcdxyz", "ABbcdxyz"),
        (109, "ac", "", "c"),
        (110, "ac", "", ""),
    ] {
        assert_eq!(covered(&live, second, dead, unknown), expected, "{second}");
    }
}

#[test]
fn slowest_host_behind_the_parent_decides_how_long_a_cut_takes_to_show() {
    let live = with_windows("A");
    let mut fleet = Fleet::clone(&live.whole_fleet());
    fleet.classes[4].interval = Duration::from_mins(1);
    fleet.classes[5].interval = Duration::from_mins(10);
    live.fleet.store(fleet.into());
    assert_eq!(covered(&live, 1, "A", "a"), "");
    assert_eq!(ParentWindows::of(&live.overview()).detection.as_secs(), 121);
}

#[test]
fn parent_that_announces_its_restart_cuts_hosts_off_like_a_dead_one() {
    for (cause, expected) in
        [(Cause::RestartAnnounced, true), (Cause::Missed(2), false), (Cause::KnownAlive, false)]
    {
        let live = with_windows("A");
        let [switch, host] = [1, 3].map(TargetIndex);
        assert_eq!(covered(&live, 1, "", "ab"), "");
        let verdict = Verdict::new(State::Critical, &cause, Moment(0));
        live.published.verdicts.set(switch, verdict);
        let overview = live.overview();
        let now = Moment(2_000_000_000);
        live.extensions.board::<CutBoard>().update(&overview, now);
        assert_eq!(overview.is_behind_dead_parent(host), expected, "{cause}");
        assert_eq!(ParentWindows::of(&overview).cover(&overview, host), expected, "{cause}");
    }
}

#[test]
fn late_host_ends_no_cover_unless_the_others_never_answered() {
    for (pongs, expected) in [(1, "ABabcdx"), (0, "")] {
        let live = with_windows("R");
        for row in live.observed.table.rows() {
            row.set_received(pongs);
        }
        assert_eq!(covered(&live, 1, "R", "ABabcd"), "ABabcd");
        assert_eq!(covered(&live, 120, "R", "ABabcdx"), expected);
        assert_eq!(covered(&live, 300, "R", "ABabcdx"), expected);
    }
}

#[test]
fn hosts_that_die_one_by_one_prove_no_cut() {
    let live = with_windows("R");
    for row in live.observed.table.rows() {
        row.set_received(1);
    }
    for count in 1..=7 {
        assert_eq!(covered(&live, 100 * count as u64, "R", &"ABabcdx"[..count]), "");
    }
}
