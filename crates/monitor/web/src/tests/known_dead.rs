//! A fleet in which hosts are down already: what is shown of them, and how people silence them.

use heartprobe_fleet::Name;
use heartprobe_live::verdicts::Verdict;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::ClassIndex;
use serde_json::{Value, json};

use super::*;

/// Returns the group `web` with a dead router `0`, a switch `1` behind it, the host `2` behind that, the host `3` that is `unknown`
/// for another reason, the host `4` that is up, and so many more dead hosts.
fn site(more: u32) -> Exporter {
    let behind = |parent: &str| Class {
        parents: [TargetId { group: "web".into(), target: parent.into() }].into(),
        ..Class::default()
    };
    let count = 5 + more;
    let target = |number: u32| Target {
        name: Name::Given(number.to_string().into()),
        class: ClassIndex(if number < 3 { number as u16 } else { 0 }),
        ..Target::default()
    };
    let live = Live::new(Table::in_memory(count).unwrap().into(), count as usize, 1);
    live.fleet.store(Arc::new(Fleet {
        classes: vec![Class::default(), behind("0"), behind("1")],
        ..Fleet::of_group("web", (0..count).map(target).map(Some).collect())
    }));
    for number in 0..count {
        let state = match number {
            1..=3 => State::Unknown,
            4 => State::Up,
            _ => State::Dead,
        };
        let verdict = Verdict::new(state, &Cause::NoResult, Moment(0));
        live.published.verdicts.set(TargetIndex(number), verdict);
    }
    Exporter { live: Arc::new(live), metrics: Arc::default(), sources: Vec::new() }
}

fn get(server: &Server, path: &str) -> Value {
    serde_json::from_slice(&server.get(&format!("/api/v1/{path}")).body).unwrap()
}

fn add(server: &Server, mut request: Value) -> Value {
    request["reason"] = "broken".into();
    // The line's end that follows belongs to the body.
    let length = request.to_string().len() + 2;
    let headers =
        format!("Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{request}");
    serde_json::from_slice(&server.ask("POST /api/v1/maintenance", &headers).body).unwrap()
}

fn end(server: &Server, window: &Value) -> Value {
    let line = format!("DELETE /api/v1/maintenance/{}", window["id"].as_str().unwrap());
    serde_json::from_slice(&server.ask(&line, "").body).unwrap()
}

#[track_caller]
fn assert_refused(server: &Server, request: Value, expected: &str) {
    let answer = add(server, request);
    assert!(answer["detail"].as_str().is_some_and(|detail| detail.contains(expected)), "{answer}");
}

#[test]
fn hosts_behind_a_dead_parent_are_marked_and_keep_their_state() {
    let mut server = Server::start(site(0));
    assert_eq!(get(&server, "states")["groups"][0]["states"], "46661");
    assert_eq!(get(&server, "states?behind=true")["groups"][0]["states"], "47761");
    assert_eq!(get(&server, "zones")["zones"][0]["states"], "46661");
    assert_eq!(get(&server, "zones?behind=true")["zones"][0]["states"], "47761");
    let group = &get(&server, "summary")["groups"][0];
    assert_eq!([&group["targets"]["unknown"], &group["behind"]], [3, 2]);
    let host = get(&server, "targets/web/2");
    assert!(host["state"] == "unknown" && host["behind"] == true, "{host}");
    let others = get(&server, "targets?state=unknown&behind=false");
    assert_eq!(others["targets"][0]["target"], "3");
    server.stop();
}

#[test]
fn until_up_takes_the_hosts_that_are_down_and_is_one_entry_however_many_they_are() {
    let mut server = Server::start(site(4_000));
    assert_refused(&server, json!({"hosts": "4", "until_up": true}), "use --for");
    let added = add(&server, json!({"hosts": "web", "until_up": true}));
    assert_eq!(added["targets"], 4_004, "{added}");
    assert_eq!(added["notices"][0], "left out, because not down: 1 of 4005 hosts");
    let listed = get(&server, "maintenance");
    assert!(listed[0]["targets"] == 4_004 && listed[0]["until_up"] == true && listed[1].is_null());
    assert_eq!(get(&server, "summary")["groups"][0]["known_dead"], 4_004);
    assert_eq!(get(&server, "states")["groups"][0]["known_dead"], 4_004);
    assert_eq!(end(&server, &added)[0]["targets"], 4_004);
    assert_eq!(get(&server, "maintenance"), json!([]));
    server.stop();
}

#[test]
fn incident_of_a_timed_window_must_be_open_and_have_hosts() {
    let mut server = Server::start(site(0));
    let incidents = &server.exporter.live.incidents;
    incidents.publish(vec![incident("a").into()], Vec::new());
    assert_refused(&server, json!({"incident": "a", "for": "1h"}), "has no hosts");
    assert_refused(&server, json!({"incident": "b", "for": "1h"}), "no open incident");
    server.stop();
}

#[test]
fn timed_window_for_an_incident_of_live_hosts_says_what_will_not_page() {
    let mut server = Server::start(site(0));
    let live = &server.exporter.live;
    let mut slow = incident("a");
    let fleet = live.whole_fleet();
    slow.keys = [fleet.key_of(fleet.target(TargetIndex(4)).unwrap())].into();
    live.incidents.publish(vec![slow.into()], Vec::new());
    let added = add(&server, json!({"incident": "a", "for": "1h"}));
    let notice = added["notices"][0].as_str().unwrap();
    assert!(notice.starts_with("1 of 1 hosts are alive, and will not page"), "{notice}");
    server.stop();
}

#[test]
fn silence_puts_no_host_into_maintenance_and_its_refusals_name_the_cause() {
    let mut server = Server::start(site(0));
    let live = &server.exporter.live;
    let fleet = live.whole_fleet();
    let mut rack = incident("a");
    rack.keys = [fleet.key_of(fleet.target(TargetIndex(0)).unwrap())].into();
    let mut recovered = incident("b");
    recovered.recovered = Some(1);
    live.incidents.publish(vec![rack.into(), recovered.into()], Vec::new());
    let silence = |id| json!({"incident": id, "until_up": true});
    let added = add(&server, silence("a"));
    assert!(added["silence"] == true && added["targets"] == 1, "{added}");
    assert!(live.overview().maintenance.is_empty());
    assert_eq!(get(&server, "maintenance")[0]["id"], added["id"]);
    assert_refused(&server, silence("a"), "incident a is already silenced by ");
    assert_refused(&server, silence("b"), "incident b has recovered");
    assert_refused(&server, silence("c"), "no open incident");

    // Another operator has silenced it on another monitor at the same moment.
    let twin = MaintenanceWindow::silence("twin".into(), "a", "too".into(), SystemTime::now());
    live.maintenance.add(twin);
    assert_eq!(end(&server, &added).as_array().unwrap().len(), 2);
    assert_eq!(get(&server, "maintenance"), json!([]));
    server.stop();
}

#[test]
fn mistyped_label_silences_no_host_and_a_mistyped_value_is_named() {
    let mut server = Server::start(site(0));
    for request in [
        json!({"hosts": "gruop!=db", "for": "1h"}),
        json!({"hosts": "gruop!=db", "until_up": true}),
        json!({"hosts": "gruop=", "for": "1h", "start": "2h"}),
    ] {
        assert_refused(&server, request, "did you mean group?");
    }
    assert_eq!(get(&server, "maintenance?planned=true"), json!([]));
    let added = add(&server, json!({"hosts": "target!=44", "for": "1h"}));
    assert_eq!(added["notices"][0], "target!=44 excludes no target; check its value");
    server.stop();
}

#[test]
fn maintenance_with_a_past_start_says_that_it_counts_from_now() {
    let mut server = Server::start(site(0));
    let past =
        humantime::format_rfc3339_seconds(SystemTime::now() - Duration::from_mins(30)).to_string();
    for (hosts, start, is_past) in
        [("4", &*past, true), ("target!=4", &past, true), ("4", "1m", false)]
    {
        let added = add(&server, json!({"hosts": hosts, "for": "1h", "start": start}));
        assert_eq!(
            added["notices"].to_string().contains("counts only from now"),
            is_past,
            "{added}"
        );
    }
    server.stop();
}

#[test]
fn end_closes_overlapping_occurrences_and_says_what_remains() {
    let mut server = Server::start(site(0));
    // Thirty occurrences hold at a time.
    let daily =
        json!({"hosts": "web", "for": "30days", "cron": "0 0 * * *", "start": "2001-01-01"});
    let daily = add(&server, daily);
    let other = add(&server, json!({"hosts": "4", "for": "1h"}));
    let notices = &end(&server, &daily)[0]["notices"];
    let id = other["id"].as_str().unwrap();
    assert_eq!(notices[0], format!("still in other maintenance, such as {id}: 1 of 5 hosts"));
    assert!(notices[1].as_str().unwrap().contains("begins again at"), "{notices}");
    // Midnight may pass during the test, and begin a new one.
    let current = server.exporter.live.maintenance.current();
    let recent = SystemTime::now() - Duration::from_mins(10);
    assert!(current.iter().all(|window| window.since > recent), "{current:?}");
    server.stop();
}

#[test]
fn rebound_page_changes_nothing_through_a_proxy_without_users() {
    let mut server = Server::start(site(0));
    server.access.send_replace(WebAccess { allows_changes: true, ..WebAccess::default() }.into());
    let window = add(&server, json!({"hosts": "4", "for": "1h"}));
    let headers = "Origin: http://rebound.example\r\nHeartprobe-Origin: http://rebound.example\r\n";
    assert_eq!(server.ask("DELETE /api/v1/maintenance/4", headers).status, 403);
    assert_eq!(end(&server, &window)[0]["targets"], 1);
    server.stop();
}

#[test]
fn end_by_id_leaves_the_window_of_a_group_with_that_name() {
    let mut server = Server::start(site(0));
    let maintenance = &server.exporter.live.maintenance;
    add(&server, json!({"hosts": "4", "for": "2days", "cron": "0 0 * * *", "start": "2001-01-01"}));
    let daily = (*maintenance.windows()[0]).clone();
    maintenance.configure([MaintenanceWindow { id: "web".to_owned(), ..daily }.into()].into());
    let other = add(&server, json!({"hosts": "web", "for": "1h"}));
    assert_eq!(end(&server, &json!({"id": "web"})).as_array().unwrap().len(), 1);
    let listed = get(&server, "maintenance");
    assert!(listed.as_array().unwrap().iter().any(|window| window["id"] == other["id"]));
    server.stop();
}

#[test]
fn preview_counts_the_hosts_behind_the_parents_of_a_timed_window() {
    let mut server = Server::start(site(0));
    for (query, behind) in [("0", 2), ("1", 1), ("4", 0), ("web", 0), ("0&until_up=true", 0)] {
        let preview = get(&server, &format!("maintenance-preview?hosts={query}"));
        assert_eq!(preview["behind"], behind, "{query}: {preview}");
    }
    server.stop();
}

#[test]
fn mark_notes_which_hosts_did_not_answer() {
    let mut server = Server::start(site(0));
    let live = &server.exporter.live;
    let zombie = Verdict::new(State::Zombie, &Cause::PortClosed, Moment(0));
    live.published.verdicts.set(TargetIndex(4), zombie);
    add(&server, json!({"hosts": "web", "until_up": true}));
    let windows = live.maintenance.current();
    let lists = windows.iter().filter_map(|window| window.list.as_ref());
    let lists: Vec<_> = lists.map(|list| (list.keys.len(), list.were_silent)).collect();
    assert_eq!(lists, [(1, false), (4, true)]);
    server.stop();
}
