//! What people and programs ask the monitor: `heartprobe status`, `heartprobe targets`, and `/api/v1`.

use std::{process::Command, time::Duration};

use heartprobe_tests::{
    cluster::{ALIVE, Cluster},
    config::fleet,
    daemon::{Daemon, State, heartprobe},
    net::Net,
    peer::Host,
    require_root,
};
use serde_json::Value;

const HOST: &str = "198.19.0.1";
const DEAD: &str = "198.19.0.2";

/// Returns the exit code and the output of a command that asks the monitor.
fn ask(net: &Net, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = heartprobe();
    command.args(arguments);
    let output = net.monitor.enter(|| command.output()).unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(text).unwrap())
}

fn get(daemon: &Daemon<'_>, path: &str) -> (u16, Value) {
    let page = daemon.get(&format!("/api/v1/{path}")).unwrap();
    (page.status, serde_json::from_str(&page.body).unwrap())
}

#[test]
fn dead_hosts_are_listed_for_people_and_programs() {
    require_root!();
    let net = Net::new();
    let (code, error) = ask(&net, &["status"]);
    assert_eq!(code, Some(3), "no monitor runs");
    assert!(error.contains("systemctl status heartprobe"), "{error}");
    for wrong in ["--url=127.0.0.1:9862", "--nobody"] {
        let (code, line) = ask(&net, &["status", "--nagios", wrong]);
        assert_eq!((code, line.lines().count()), (Some(3), 1), "{line}");
        assert!(line.starts_with("HEARTPROBE UNKNOWN: "), "{line}");
    }
    let _host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, DEAD]));
    daemon.until_state(HOST, State::Up);
    daemon.until_state(DEAD, State::Dead);

    daemon.until("the incident is open", Duration::from_secs(20), |scrape| {
        scrape.sum("heartprobe_incident_affected", &[]) == 1
    });
    let (code, status) = ask(&net, &["status"]);
    let (status, timing) = status.split_once("replies are timed by ").unwrap();
    let has_ebpf = daemon.scrape().engine("receive") != Some("socket");
    assert_eq!(timing.starts_with("eBPF ("), has_ebpf, "{timing}");
    let (before, after) = status.split_once(" since ").unwrap();
    assert_eq!((code, before), (Some(2), "critical 198.19.0.2: down"));
    assert!(
        after.contains("; no reply to 3 probes in a row\nfirst step: heartprobe incidents ")
            && after
                .ends_with("\ntest  targets  1 up, 1 dead\nwhy: heartprobe targets --state dead\n"),
        "{status}"
    );
    let (code, status) = ask(&net, &["status", "--group", "test", "--nagios"]);
    assert_eq!(code, Some(2), "{status}");
    assert!(
        status.starts_with(
            "HEARTPROBE CRITICAL: targets: 1 up, 1 dead; critical 198.19.0.2: down since "
        ),
        "{status}"
    );
    let (code, status) = ask(&net, &["status", "--label", "rack=r7"]);
    assert_eq!((code, &*status), (Some(3), "no such targets\n"));
    let (code, error) = ask(&net, &["status", "--group", "nobody"]);
    assert_eq!(code, Some(3), "{error}");
    let (code, list) = ask(&net, &["targets", "--state", "dead,zombie"]);
    assert_eq!(code, Some(0));
    assert!(list.contains(DEAD) && !list.contains(HOST), "{list}");
    assert!(list.contains("probes in a row"), "{list}");
    let (_, csv) = ask(&net, &["targets", "--csv"]);
    let states: Vec<_> = csv.lines().map(|line| line.split(',').nth(3)).collect();
    assert_eq!(states, ["state", "up", "dead"].map(Some), "{csv}");
    let (_, csv) = ask(&net, &["events", "--csv", "--state", "dead"]);
    assert!(csv.contains(&format!(",test,{DEAD},,critical,dead,")), "{csv}");
    let (code, error) = ask(&net, &["targets", "--state", "ded"]);
    assert_eq!(code, Some(2));
    assert!(error.contains("did you mean dead?"), "{error}");

    let (_, first) = get(&daemon, "targets?limit=1");
    assert_eq!(first["targets"][0]["target"], HOST);
    assert!(first["targets"][0]["rtt_seconds"].as_f64() > Some(0.0));
    let next = first["next"].as_str().unwrap();
    let (_, last) = get(&daemon, &format!("targets?limit=1&after={next}"));
    assert_eq!(last["targets"][0]["state"], "dead");
    assert_eq!(last["next"], Value::Null);
    let (_, one) = get(&daemon, &format!("targets/test/{DEAD}"));
    assert_eq!(one["cause"], last["targets"][0]["cause"]);

    let (_, events) = get(&daemon, "events?state=dead&since=1h");
    let event = &events["events"][0];
    assert_eq!((&event["target"], &event["to"]), (&DEAD.into(), &"dead".into()));
    assert_eq!(event["explanation"], one["cause"]);
    for unknown in ["targets/test/nobody", "targets?group=nobody"] {
        let (status, problem) = get(&daemon, unknown);
        assert_eq!((status, &problem["status"]), (404, &Value::from(404)));
    }
    for wrong in [
        "targets?limit=abc",
        "events?limit=0",
        "events?after=x",
        "targets?stat=dead",
        "targets/%ff/x",
        "cluster/votes",
    ] {
        let (status, problem) = get(&daemon, wrong);
        assert_eq!((status, &problem["status"]), (400, &Value::from(400)));
        assert_ne!(problem["detail"], "", "{wrong}");
    }
}

/// Makes a field that the description lacks an error. The published description allows further fields, for later versions.
fn forbid_further_fields(schema: &mut Value) {
    match schema {
        Value::Object(fields) => {
            // Each part of an `allOf` describes only some of the fields.
            let parts = fields.iter_mut().filter(|(key, _)| *key != "allOf");
            parts.for_each(|(_, part)| forbid_further_fields(part));
            let reference = fields.get("$ref").and_then(Value::as_str);
            if reference.is_some_and(|reference| reference.contains("/schemas/")) {
                fields.insert("unevaluatedProperties".into(), false.into());
            }
        }
        Value::Array(items) => items.iter_mut().for_each(forbid_further_fields),
        _ => {}
    }
}

#[test]
fn answers_are_as_described() {
    require_root!("schemathesis");
    let cluster = Cluster::new(2);
    let _host = Host::start(&cluster.net.fleet, ALIVE);
    let [daemon, _other] = [0, 1].map(|number| cluster.start(number));
    daemon.until_state(ALIVE, State::Up);
    daemon.until_state(HOST, State::Dead);
    let (_, dead) = get(&daemon, &format!("targets/test/{HOST}"));
    assert_eq!(dead["votes"][1]["state"], "dead", "{dead}");
    let config = concat!(env!("CARGO_MANIFEST_DIR"), "/schemathesis.toml");
    let folder = tempfile::tempdir().unwrap();
    let (_, mut description) = get(&daemon, "openapi.json");
    forbid_further_fields(&mut description);
    let strict = folder.path().join("openapi.json");
    std::fs::write(&strict, description.to_string()).unwrap();
    let mut command = Command::new("schemathesis");
    command
        .args(["--no-color", "--config-file", config, "run"])
        .args(["--seed", "1", "--max-examples", "20", "--request-timeout", "10"])
        .args(["--generation-database", "none"])
        .args(["--url", "http://127.0.0.1:9862"])
        .arg(&strict)
        .current_dir(folder.path());
    let output = cluster.net.monitor.enter(|| command.output()).unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{report}{}", daemon.log());
}
