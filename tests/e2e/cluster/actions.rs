//! Every monitor of a cluster shows what the rules have done, also after a restart.

use std::time::Duration;

use heartprobe_tests::{
    behaviour::{answer, silent},
    cluster::{ALIVE, Cluster, HOST, configure, until_all_up},
    config::fleet,
    daemon::{Daemon, folder, heartprobe},
    grafana::list,
    net::Namespace,
    process::{eventually, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

const WITHIN: Duration = Duration::from_mins(2);

/// The command fails once, as ssh does with a wrong key, and then runs in vain.
const RULES: &str = r#"
actions:
  - {name: drain, agent_check: {listen: "127.0.0.1:9864"}}
  - name: restart
    command: {start: [sh, -c, 'test -e "$0" || { touch "$0"; exit 255; }', FOLDER/tried]}
  - name: pager
    trigger: incidents
    for: 10s
    command: {start: [sh, -c, 'echo "$HEARTPROBE_SUMMARY" >>"$0"', FOLDER/pages]}
"#;

const TRIED: &str = "rule restart ran twice and failed once (sh failed: exit status: 255)";

fn texts(rows: &Value, field: &str) -> Vec<String> {
    let texts = list(rows).map(|row| row[field].as_str().unwrap().to_owned());
    texts.collect()
}

/// Returns the steps of a rule in the host's history, oldest first.
fn steps(monitor: &Daemon<'_>, rule: &str) -> Vec<String> {
    let page = monitor.json(&format!("events?target={HOST}&actions=true"));
    let actions = list(&page["events"]).map(|event| event["action"].clone());
    let actions: Value = actions.filter(|action| action["rule"] == rule).collect();
    texts(&actions, "step").into_iter().rev().collect()
}

#[track_caller]
fn until_steps(monitor: &Daemon<'_>, drain: &[&str], restart: &[&str]) {
    let both = || [steps(monitor, "drain"), steps(monitor, "restart")];
    let agrees = eventually(WITHIN, || both() == [drain, restart]);
    assert!(agrees, "{:?}\n{}", both(), monitor.log());
}

fn run(namespace: &Namespace, arguments: &[&str]) -> String {
    let output = namespace.enter(|| heartprobe().args(arguments).output());
    String::from_utf8(output.unwrap().stdout).unwrap()
}

#[test]
fn drain_and_failing_restart_are_in_the_page_and_on_every_monitor() {
    require_root!();
    let cluster = Cluster::new(3);
    let files = folder();
    let [host, _alive] = cluster.start_hosts();
    let rest = fleet(&[HOST, ALIVE]) + &RULES.replace("FOLDER", files.path().to_str().unwrap());
    let start = |number| {
        let config = configure(number, &cluster.addresses(), &rest);
        cluster.start_by(heartprobe(), number, &config)
    };
    let monitors = [0, 1, 2].map(start);
    until_all_up(&monitors);

    host.now(silent());
    let restarts = ["started", "failed", "repeated"];
    for (number, monitor) in monitors.iter().enumerate() {
        until_steps(monitor, &["started"], &restarts);
        let shows_effects = || {
            let row = run(cluster.namespace(number), &["targets", HOST]);
            row.contains("; drained since ") && row.contains(TRIED)
        };
        assert!(eventually(WITHIN, shows_effects), "{}", monitor.log());
        let events = monitor.json("events");
        assert!(list(&events["events"]).all(|event| event.get("action").is_none()));
    }
    let read_page = || std::fs::read_to_string(files.path().join("pages")).ok();
    let page = poll(WITHIN, || read_page().filter(|text| text.ends_with('\n'))).unwrap();
    assert!(page.contains("drained") && page.contains(TRIED), "{page}");
    for (number, monitor) in monitors.iter().enumerate() {
        assert!(monitor.metrics().contains(TRIED));
        assert!(run(cluster.namespace(number), &["status"]).contains(TRIED));
    }

    host.now(answer());
    let restarts = [&restarts[..], &["ended"]].concat();
    for monitor in &monitors {
        until_steps(monitor, &["started", "ended"], &restarts);
    }
    // Without peers, only the disk has the history.
    let [first, second, last] = monitors;
    drop((first, second));
    let last = last.restart(Signal::TERM);
    until_steps(&last, &["started", "ended"], &restarts);
    let incidents = last.json("incidents?since=1h&kind=down");
    let id = &texts(&incidents["incidents"], "id")[0];
    let timeline = run(cluster.namespace(2), &["incidents", id]);
    for row in [
        "drained by rule drain",
        "rule restart failed: sh failed: exit status: 255",
        "rule restart runs its command again",
        "rule pager runs its command",
        "no longer drained by rule drain",
    ] {
        assert!(timeline.contains(row), "{timeline}");
    }
}

#[test]
fn new_leader_counts_repeat_from_the_last_run() {
    const REPEAT: u64 = 20;
    require_root!();
    let cluster = Cluster::new(3);
    let files = folder();
    let [host, _alive] = cluster.start_hosts();
    let file = files.path().join("runs");
    let rest = format!(
        "{}\nactions: [{{name: restart, repeat: {REPEAT}s, \
         command: {{start: [sh, -c, 'date +%s >>{}']}}}}]\n",
        fleet(&[HOST, ALIVE]),
        file.display()
    );
    let start = |number| {
        let config = configure(number, &cluster.addresses(), &rest);
        cluster.start_by(heartprobe(), number, &config)
    };
    let monitors = [0, 1, 2].map(start);
    until_all_up(&monitors);
    host.now(silent());
    let until_runs = |count| {
        let runs = || {
            let text = std::fs::read_to_string(&file).ok()?;
            let times: Vec<u64> = text.lines().map(|line| line.parse().unwrap()).collect();
            (times.len() >= count).then_some(times)
        };
        poll(WITHIN, runs).unwrap_or_else(|| panic!("{}", monitors[1].log()))
    };
    let repeated = until_runs(2)[1];
    for monitor in &monitors {
        monitor.until_action_is_saved_since("restart", HOST, repeated * 1000);
    }
    let leads =
        |monitor: &&Daemon<'_>| monitor.scrape().count("heartprobe_cluster_leader", &[]) == Some(1);
    monitors.iter().find(leads).unwrap().signal(Signal::KILL);
    let runs = until_runs(3);
    // The times are rounded down to seconds.
    assert!(runs[2] + 1 >= runs[1] + REPEAT, "{runs:?}");
}

#[test]
fn script_of_the_manual_acts_on_a_dead_host_in_a_cluster() {
    require_root!();
    let page = include_str!("../../../docs/reference/actions.md");
    let case = &page[page.find("case $HEARTPROBE_CAUSE_KIND").unwrap()..];
    let (case, _) = case.split_once("esac").unwrap();
    let files = folder();
    let [script, told] = ["script", "told"].map(|name| files.path().join(name));
    let mut text = format!("{case}esac >>{}\n", told.display());
    for program in ["restart-service", "power-cycle", "logger"] {
        text = text.replace(program, &format!("echo {program}"));
    }
    std::fs::write(&script, text).unwrap();

    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let rule =
        format!("{{name: act, states: [dead], command: {{start: [sh, {}]}}}}", script.display());
    let rest = format!("{}actions: [{rule}]\n", fleet(&[HOST, ALIVE]));
    let monitors = [0, 1, 2].map(|number| {
        cluster.start_by(heartprobe(), number, &configure(number, &cluster.addresses(), &rest))
    });
    until_all_up(&monitors);
    host.now(silent());
    let read = || std::fs::read_to_string(&told).ok().filter(|text| text.ends_with('\n'));
    assert_eq!(poll(WITHIN, read), Some(format!("power-cycle test {HOST}\n")));
}
