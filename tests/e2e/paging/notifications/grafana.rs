//! Grafana's rules for incidents, against a live cluster. No test runs Grafana, so Prometheus
//! evaluates their queries, thresholds and summaries. Both use the same engine for templates.

use std::{fs, process::Command};

use heartprobe_tests::{
    cluster::{Cluster, configure, until_live},
    daemon::{Daemon, State, folder, heartprobe},
    grafana::{self, list},
    http,
    process::{Process, eventually},
    prometheus::Prometheus,
    racks::{Racks, rack},
    require_root,
};
use rustix::process::Signal;
use serde_json::{Value, json};

use super::{WITHIN, without_times};

const CONFIG: &str = "\
defaults: {interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off, incident_after: 0s}
incidents: {resolve_after: 2s}
jobs: [{name: backup, every: 30d}]
";
const APP: &str = "- {name: app, services: [shop], session_timeout: 3s, \
    targets: [{name: app-1, address: 198.19.99.1}]}\n";

/// Its check prints markup and a mention while the file `broken` exists.
const AGENT: &str = r#"
host: app-1
keys: none
monitors: [198.18.0.1, 198.18.1.1, 198.18.2.1]
reflect: off
socket: off
services:
  - name: shop
    interval: 200ms
    report: at-once
    output: on
    check: {command: [sh, -c, "[ ! -e broken ] || { echo '<b> @everyone'; exit 2; }"]}
"#;

const ALERTS: [&str; 3] = [
    "HeartprobeHostsDown rack=r01: 5 of 5 hosts down; behind tor-r01, which failed",
    "HeartprobeJobFailing backup failed with status 1",
    "HeartprobeServiceDead shop on app-1: down; sh exited with 2 (‹b› ＠everyone)",
];

/// Returns Grafana's rules for incidents as a file of rules for Prometheus.
fn rules() -> Value {
    let file = grafana::file("alerting/heartprobe.json");
    let rules = list(&file["groups"][0]["rules"]).map(|rule| {
        let query = rule["data"][0]["model"]["expr"].as_str().unwrap();
        let threshold = &rule["data"][1]["model"]["conditions"][0]["evaluator"]["params"][0];
        json!({
            "alert": rule["title"], "expr": format!("({query}) > {threshold}"), "for": rule["for"],
            "annotations": {"summary": rule["annotations"]["summary"]},
        })
    });
    json!({"groups": [{"name": "grafana", "rules": rules.collect::<Value>()}]})
}

/// Returns the command of a monitor that other machines can scrape.
fn monitor_program() -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"exec "$0" "$@" --web.listen-address 0.0.0.0:9862"#]);
    command.arg(heartprobe().get_program());
    command
}

/// Waits until Prometheus has exactly these alerts, each written as its name and its summary.
#[track_caller]
fn until_alerts(cluster: &Cluster, expected: &[&str]) {
    let alerts = || {
        let page = http::get(&cluster.net.fleet, ([127, 0, 0, 1], 9090).into(), "/api/v1/alerts");
        let page: Value = serde_json::from_str(&page.unwrap().body).unwrap();
        let alerts = list(&page["data"]["alerts"]).map(|alert| {
            let name = alert["labels"]["alertname"].as_str().unwrap();
            format!("{name} {}", without_times(alert["annotations"]["summary"].as_str().unwrap()))
        });
        let mut alerts: Vec<_> = alerts.collect();
        alerts.sort();
        alerts
    };
    assert!(eventually(WITHIN, || alerts() == expected), "{:#?}", alerts());
}

#[test]
fn each_fault_is_one_alert_with_its_sentence_despite_a_restart_and_failed_scrapes() {
    require_root!("prometheus", "nft");
    let cluster = Cluster::new(3);
    let fleet = &cluster.net.fleet;
    let racks = Racks::start(&cluster.net, 6, 4);
    let files = folder();
    let run = |arguments: &str| {
        let mut command = heartprobe();
        command.args(arguments.split(' ')).current_dir(files.path());
        Process::start(fleet, &mut command)
    };
    fs::write(files.path().join("agent.yml"), AGENT).unwrap();
    let _agent = run("agent --config.file agent.yml");
    let lists = format!("files: [{}/", files.path().display());
    let config = [CONFIG, &racks.configure(files.path()).replace("files: [", &lists), APP].concat();
    let start = |number| {
        let config = configure(number, &cluster.addresses(), &config);
        cluster.start_by(monitor_program(), number, &config)
    };
    let mut monitors: Vec<Daemon<'_>> = (0..3).map(start).collect();

    let rule_file = files.path().join("rules.yml");
    fs::write(&rule_file, rules().to_string()).unwrap();
    let targets: Value = cluster.addresses().iter().map(|host| format!("{host}:9862")).collect();
    let job = format!("- {{job_name: heartprobe, static_configs: [{{targets: {targets}}}]}}\n");
    let prometheus =
        Prometheus::start_with_only(fleet, &job, &format!("rule_files: [{rule_file:?}]"));
    for monitor in &monitors {
        until_live(monitor, 3);
        monitor.until_targets(u64::from(racks.targets()) + 1, "up", WITHIN);
        monitor.until_service("app-1", "shop", State::Up, WITHIN);
    }
    prometheus.until("sum(up)", &["3"]);

    racks.kill(&rack(1));
    fs::write(files.path().join("broken"), "").unwrap();
    let _job = run("beat --to 198.18.0.1 --job backup -- false");
    until_alerts(&cluster, &ALERTS);
    let until_all_report = || prometheus.until("count(heartprobe_incident_affected > 0)", &["9"]);
    until_all_report();

    monitors[0].until_incidents_are_saved();
    let restarted = monitors.remove(0).restart_by(monitor_program(), Signal::KILL);
    until_live(&restarted, 3);
    until_all_report();

    let block = "add table inet scrapes; \
        add chain inet scrapes out { type filter hook output priority 0; }; \
        add rule inet scrapes out tcp dport 9862 drop";
    fleet.run("nft", &[block]);
    prometheus.until("max(max_over_time(up[3s]))", &["0"]);
    until_alerts(&cluster, &ALERTS);
    fleet.run("nft", &["delete table inet scrapes"]);
    until_all_report();

    racks.revive(&rack(1));
    fs::remove_file(files.path().join("broken")).unwrap();
    let _job = run("beat --to 198.18.0.1 --job backup -- true");
    until_alerts(&cluster, &[]);
    // The value of this series is the time at which an alert began.
    prometheus.until("changes(ALERTS_FOR_STATE[1h])", &["0"; 3]);
}
