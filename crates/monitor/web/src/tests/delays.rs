//! Delay, jitter and loss in lists, for groups and on the map.

use heartprobe_rows::recent_pings::PingResult;
use heartprobe_rows::targets::Opinion;
use heartprobe_verdicts::{
    loss::{LossHistory, LossPolicy},
    verdict::State,
};
use serde_json::{Value, json};

use super::{targets::json, *};

/// Starts a server whose hosts had these round-trip times, ms. 0 is a lost ping.
fn pinged(hosts: &[Vec<u32>]) -> Server {
    let racks = (0..hosts.len()).map(|host| ("rack", (host % 2).to_string()));
    let exporter = crate::testing::labelled(racks);
    let observed = &exporter.live.observed;
    for (pings, index) in hosts.iter().zip((0..).map(TargetIndex)) {
        let mut loss = LossHistory::default();
        for &millis in pings {
            let rtt = (millis > 0).then_some(u64::from(millis) * 1_000_000);
            let seq = observed.table.rows()[index].open();
            if let Some(rtt) = rtt {
                observed.record_connection(index, seq, rtt, false);
            }
            observed.recent_pings.add(
                index,
                seq,
                rtt.map_or(PingResult::Missed, PingResult::Answered),
            );
            loss = loss.after(rtt.is_none().into(), rtt.is_some(), LossPolicy::default());
        }
        observed.target_states.restore_loss(index, loss);
    }
    Server::start(exporter)
}

/// Host 0 has never answered, 1 is slow, 2 jitters, 3 loses pings, and 4 was the slowest but died.
fn mixed() -> Server {
    let server = pinged(&[vec![], vec![90, 90], vec![10, 30, 10], vec![1, 0, 0, 2], vec![1, 900]]);
    let states = &server.exporter.live.observed.target_states;
    let dead = TargetIndex(4);
    let opinion = Opinion { state: State::Dead, beats: None };
    states.set(dead, states.get(dead), opinion);
    server
}

fn names(targets: &Value) -> String {
    let targets = targets.as_array().unwrap().iter();
    let names: Vec<_> = targets.map(|target| target["target"].as_str().unwrap()).collect();
    names.join(" ")
}

#[test]
fn worst_hosts_come_first_and_silent_ones_last() {
    let server = mixed();
    for (order, expected) in [
        ("rtt", "1 2 3 0 4"),
        ("slowest", "1 2 3 0 4"),
        ("jitter", "2 3 1 0 4"),
        ("loss", "3 1 2 0 4"),
        ("answered", "1 2 3 4 0"),
    ] {
        let page = json(&server, &format!("targets?order={order}"));
        assert_eq!(names(&page["targets"]), expected, "{order}");
    }
}

#[test]
fn jitter_and_sparkline_come_from_the_recent_pings() {
    let server = mixed();
    let millis = |seconds: &Value| seconds.as_f64().map(|seconds| (seconds * 1e3).round() as u32);
    let hosts = &json(&server, "targets?sparkline=2")["targets"];
    let jitters = [0, 1, 2, 3, 4].map(|host| millis(&hosts[host]["jitter_seconds"]));
    assert_eq!(jitters, [None, Some(0), Some(20), Some(1), None]);
    let sparkline = hosts[3]["sparkline"].as_array().unwrap().iter();
    assert_eq!(sparkline.map(millis).collect::<Vec<_>>(), [None, Some(2)]);
    assert_eq!(json(&server, "targets")["targets"][3].get("sparkline"), None);
    assert_eq!(server.get("/api/v1/targets?sparkline=-1").status, 400);

    server.exporter.live.observed.recent_pings.set_fleet_size(1_000_000);
    let host = &json(&server, "targets?sparkline=2")["targets"][2];
    assert_eq!((millis(&host["jitter_seconds"]), host.get("sparkline")), (None, None));
    assert_eq!(millis(&host["rtt_seconds"]), Some(10));
}

#[test]
fn group_has_percentiles_and_its_ten_slowest_hosts() {
    let server = pinged(&(1..=200).map(|millis| vec![millis]).collect::<Vec<_>>());
    let report = json(&server, "delays");
    let expected = json!([{
        "group": "web", "answering": 200, "loss": 0.0,
        "rtt_median_seconds": 0.1, "rtt_p99_seconds": 0.198,
    }]);
    assert_eq!(report["groups"], expected);
    assert_eq!(names(&report["slowest"]), "199 198 197 196 195 194 193 192 191 190");
    assert_eq!(names(&report["lossiest"]), "");
}

#[test]
fn figures_cover_the_selected_hosts_that_answer() {
    let server = mixed();
    assert_eq!(names(&json(&server, "delays")["slowest"]), "1 2 3");
    let rack = json(&server, "delays?label=rack=1");
    assert_eq!((&rack["targets"], &rack["total"]["loss"]), (&json!(2), &json!(0.25)));
    assert_eq!(names(&rack["lossiest"]), "3");
    let nobody = json(&server, "delays?label=rack=9");
    assert_eq!(nobody["total"]["rtt_median_seconds"], Value::Null);
    assert_eq!(server.get("/api/v1/delays?group=nobody").status, 404);
}

#[test]
fn map_has_a_step_for_each_host() {
    let server = mixed();
    let states = json(&server, "states?heat=rtt");
    let steps = states["groups"][0]["heat"].as_str().unwrap().bytes();
    let bounds =
        steps.map(|step| Some(&states["heat_bounds"][usize::from(step.checked_sub(b'0')?)]));
    assert_eq!(json!(bounds.collect::<Vec<_>>()), json!([null, 0.1, 0.01, 0.002, null]));
    assert_eq!(json(&server, "zones?heat=loss&label=rack=1")["zones"][0]["heat"], "05");
    assert_eq!(json(&server, "states")["groups"][0].get("heat"), None);
}

/// Rack 0 has a pinged host and a web server. Rack 1 has only a web server.
fn with_web_servers() -> Server {
    let server = pinged(&[vec![20], vec![0, 150], vec![0, 150]]);
    let live = &server.exporter.live;
    let mut settings = (**live.incidents.settings.load()).clone();
    settings.topology = vec!["rack".to_owned()];
    live.incidents.settings.store(settings.into());
    let mut fleet = heartprobe_fleet::Fleet::clone(&live.fleet.load());
    fleet.classes.push(heartprobe_fleet::Class {
        probe: heartprobe_fleet::Probe::Http,
        ..Default::default()
    });
    for host in [1, 2] {
        fleet.targets[host].as_mut().unwrap().class.0 = 1;
    }
    live.fleet.store(fleet.into());
    server
}

#[test]
fn web_servers_do_not_replace_pinged_hosts_in_maintenance() {
    let server = with_web_servers();
    let live = &server.exporter.live;
    let fleet = live.fleet.load_full();
    let name = fleet.target(TargetIndex(0)).unwrap().label().to_string();
    live.maintenance.add(maintenance_of(&name));
    let total = &json(&server, "delays?label=rack=0")["total"];
    let shown = ["answering", "rtt_p99_seconds", "loss"].map(|name| &total[name]);
    assert_eq!(json!(shown), json!([1, null, null]));
}

#[test]
fn web_servers_count_only_in_a_zone_without_pings() {
    let server = with_web_servers();
    for (filter, answering, p99, loss) in [
        ("label=rack=0", 2, 0.02, 0.0),
        ("label=rack=1", 1, 0.15, 0.5),
        ("label=rack!=2", 3, 0.15, 0.25),
        ("label=rack=0&group=web", 2, 0.15, 0.25),
    ] {
        let total = &json(&server, &format!("delays?{filter}"))["total"];
        let shown = ["answering", "rtt_p99_seconds", "loss"].map(|name| &total[name]);
        assert_eq!(json!(shown), json!([answering, p99, loss]), "{filter}");
    }
}
