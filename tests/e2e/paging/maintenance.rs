//! People work on hosts, and tell the monitors.

use std::{fs, path::Path, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent},
    cluster::{ALIVE, Cluster, HOST, configure, until_live},
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe},
    net::{Namespace, Net},
    peer::Host,
    process::poll,
    require_root,
};
use rustix::{
    fs::{CWD, Mode, mkfifoat},
    process::Signal,
};

use crate::paging::incidents::{json, printed, until_open};

/// Until everybody knows, on a busy machine.
const WITHIN: Duration = Duration::from_secs(20);

/// A reason with its author, as commands show them.
const NOTE: &str = "a new disk (added by ann via sudo)";

/// Runs `heartprobe maintenance` beside a monitor as Ann's sudo does, and returns its exit code and
/// what it prints.
fn maintenance(namespace: &Namespace, arguments: &[&str]) -> (Option<i32>, String) {
    let mut command = heartprobe();
    let command = command.arg("maintenance").args(arguments).env("SUDO_USER", "ann");
    let output = namespace.enter(|| command.output()).unwrap();
    let text = [output.stdout, output.stderr].concat();
    (output.status.code(), String::from_utf8(text).unwrap())
}

/// Logs which hosts are restarted, and lists those in service in a file.
fn config(folder: &Path) -> String {
    let folder = folder.display();
    format!(
        "defaults: {{interval: 250ms, timeout: 200ms, late_after: 80ms}}
groups: [{{name: web, targets: [{HOST}, {ALIVE}, 198.19.0.3]}}]
actions:
- name: restart
  at_most: 100%
  command: {{start: [sh, -c, 'echo $HEARTPROBE_TARGET >>{folder}/restarted']}}
- name: balance
  states: [dead, zombie, maintenance]
  file: {{path: {folder}/serving, template: {folder}/template}}
"
    )
}

#[test]
fn maintenance_prevents_actions_and_survives_a_restart() {
    require_root!();
    let net = Net::new();
    let hosts = [HOST, ALIVE, "198.19.0.3"].map(|host| Host::start(&net.fleet, host));
    let kept = folder();
    let template = "{% for target in targets %}{{ target.target }} {% endfor %}";
    fs::write(kept.path().join("template"), template).unwrap();
    let config = config(kept.path());
    let read = |file: &str| fs::read_to_string(kept.path().join(file)).unwrap_or_default();
    let until = |file: &str, expected: &str, daemon: &Daemon<'_>| {
        let is_so = || (read(file) == expected).then_some(());
        poll(WITHIN, is_so).unwrap_or_else(|| panic!("{:?}\n{}", read(file), daemon.log()));
    };

    let first = folder();
    let state = first.path().join("maintenance.json");
    let mut daemon = Daemon::run_in(first, &net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    until("serving", &format!("{HOST} {ALIVE} 198.19.0.3 "), &daemon);
    let add = ["add", HOST, "--for", "1h", "--reason", "a new disk"];
    let (code, told) = maintenance(&net.monitor, &add);
    assert_eq!(code, Some(0), "{told}");
    let meant = format!("these are: web/{HOST}\n");
    assert!(told.ends_with(&meant), "{told}");
    until("serving", &format!("{ALIVE} 198.19.0.3 "), &daemon);

    // It outlives a monitor that is killed.
    let second = folder();
    let copied = || {
        let text = fs::read_to_string(&state).ok()?;
        text.contains("a new disk").then(|| fs::write(second.path().join("maintenance.json"), text))
    };
    poll(WITHIN, copied).unwrap().unwrap();
    daemon.signal(Signal::KILL);
    daemon.exit(WITHIN);
    let daemon = Daemon::run_in(second, &net.monitor, &config);
    daemon.until_state(HOST, State::Up);

    // The host is dead and shown so, but only another one is restarted.
    hosts[0].now(silent());
    let scrape = daemon.until_state(HOST, State::Dead);
    let in_maintenance = [("target", HOST)];
    assert_eq!(scrape.count("heartprobe_target_maintenance", &in_maintenance), Some(1));
    let dead = [("group", "web"), ("state", "dead")];
    assert_eq!(scrape.count("heartprobe_maintenance_targets", &dead), Some(1));
    let dead = daemon.get("/api/v1/targets?state=dead").unwrap().body;
    assert!(dead.contains(r#""maintenance":"a new disk""#), "{dead}");
    hosts[1].now(silent());
    until("restarted", &format!("{ALIVE}\n"), &daemon);

    let (_, list) = maintenance(&net.monitor, &["list"]);
    assert!(list.contains(NOTE), "{list}");
    for arguments in [&["targets", "--state", "dead"][..], &["ask", HOST]] {
        let output = net.monitor.enter(|| heartprobe().args(arguments).output()).unwrap();
        let shown = String::from_utf8(output.stdout).unwrap();
        assert!(shown.contains(NOTE), "{arguments:?}: {shown}");
    }
    let (code, told) = maintenance(&net.monitor, &["end", HOST]);
    assert_eq!(code, Some(0));
    assert!(told.starts_with("ended: maintenance of ") && !told.contains("has begun"), "{told}");
    until("restarted", &format!("{ALIVE}\n{HOST}\n"), &daemon);
    assert_eq!(maintenance(&net.monitor, &["end", HOST]).0, Some(2));
    let add = ["add", "wbe", "--for", "1h", "--reason", "a typo"];
    let (code, told) = maintenance(&net.monitor, &add);
    assert!(code == Some(2) && told.contains("no target and no group"), "{told}");
}

#[test]
fn maintenance_reaches_all_monitors() {
    require_root!();
    let cluster = Cluster::new(3);
    let _hosts = [HOST, ALIVE].map(|host| Host::start(&cluster.net.fleet, host));
    let mut monitors = [0, 1].map(|number| Some(cluster.start(number)));
    let list = |number: usize| maintenance(cluster.namespace(number), &["list"]).1;
    let until = |number: usize, is_in: bool| {
        let is_so = || (list(number).contains(NOTE) == is_in).then_some(());
        poll(WITHIN, is_so).unwrap_or_else(|| panic!("mon-{number}: {}", list(number)));
    };
    monitors.iter().flatten().for_each(|monitor| until_live(monitor, 2));
    let add = ["add", HOST, "--for", "1h", "--reason", "a new disk"];
    let (code, told) = maintenance(cluster.namespace(0), &add);
    assert_eq!(code, Some(0), "{told}");
    until(1, true);

    // One that starts later learns it, too, and nobody brings back what was ended.
    monitors[0] = None;
    let third = cluster.start(2);
    until(2, true);
    assert_eq!(maintenance(cluster.namespace(2), &["end", HOST]).0, Some(0));
    until(1, false);
    monitors[0] = Some(cluster.start(0));
    until_live(&third, 3);
    assert!(!list(0).contains("a new disk"));
}

#[test]
fn known_dead_hosts_stay_silent_on_every_monitor_until_each_is_up() {
    require_root!();
    let cluster = Cluster::new(2);
    let hosts = [HOST, ALIVE].map(|host| Host::start(&cluster.net.fleet, host));
    let [first, second] = [0, 1].map(|number| cluster.start(number));
    until_live(&first, 2);
    let until_known_dead = |daemon: &Daemon<'_>, count: u64| {
        let is_so = || (json(daemon, "summary")["groups"][0]["known_dead"] == count).then_some(());
        poll(WITHIN, is_so).unwrap_or_else(|| panic!("not {count}\n{}", daemon.log()));
    };
    let tell = |arguments: &[&str]| maintenance(cluster.namespace(0), arguments);
    first.until_state(HOST, State::Up);
    let (code, told) = tell(&["add", HOST, "--until-up"]);
    assert!(code == Some(2) && told.contains("use --for"), "{told}");

    hosts[0].now(silent());
    let incident = format!("down target=test/{HOST}");
    let open = until_open(&first, &[&incident]);
    let id = open[0]["id"].as_str().unwrap();
    let shown = printed(cluster.namespace(0), &format!("incidents {id}"));
    assert!(shown.contains("first step") && shown.contains("from 0 of 2 monitors"), "{shown}");
    let (code, told) = tell(&["add", "--incident", id, "--until-up"]);
    assert_eq!(code, Some(0), "{told}");
    let on_second = || printed(cluster.namespace(1), "incidents");
    let has_spread = || on_second().contains("silenced by ann via sudo: known dead").then_some(());
    poll(WITHIN, has_spread).unwrap_or_else(|| panic!("{}", on_second()));
    assert_eq!(tell(&["add", HOST, "--until-up"]).0, Some(0));
    let listed = || printed(cluster.namespace(0), "incidents");
    let is_quiet = || Some(listed()).filter(|listed| !listed.contains("\nsince "));
    let listed = poll(WITHIN, is_quiet).unwrap_or_else(|| panic!("{}", listed()));
    assert!(!listed.contains(", recovered"), "{listed}");
    hosts[1].now(silent());
    first.until_state(ALIVE, State::Dead);
    assert_eq!(tell(&["add", ALIVE, "--until-up"]).0, Some(0));
    until_known_dead(&second, 2);
    let status = printed(cluster.namespace(1), "status");
    assert!(status.contains("2 known dead"), "{status}");

    let second = second.restart(Signal::KILL);
    until_live(&second, 2);
    second.until_state(HOST, State::Dead);
    until_known_dead(&second, 2);
    hosts[0].now(answer());
    for monitor in [&first, &second] {
        until_known_dead(monitor, 1);
    }
    hosts[0].now(silent());
    second.until_state(HOST, State::Dead);
    let scrape = second.scrape();
    let in_maintenance = |host| scrape.count("heartprobe_target_maintenance", &[("target", host)]);
    assert_eq!([HOST, ALIVE].map(in_maintenance), [None, Some(1)]);
}

#[test]
fn hanging_disk_delays_neither_start_nor_stop() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let folder = folder();
    let path = folder.path();
    fs::create_dir(path.join("actions")).unwrap();
    for file in ["maintenance.json", "verdicts.json.gz", "counters.gz", "actions/restart.json"] {
        // Reading it blocks until there is a writer.
        mkfifoat(CWD, path.join(file), Mode::RUSR | Mode::WUSR).unwrap();
    }
    fs::write(path.join("template"), "{{ targets | length }}").unwrap();
    let config = config(path);
    let mut daemon = Daemon::run_in(folder, &net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    daemon.until_logged("still reading");
    daemon.signal(Signal::TERM);
    assert_eq!(daemon.exit(WITHIN).code(), Some(0));
}

#[test]
fn planned_maintenance_begins_by_itself_on_every_monitor() {
    require_root!();
    let cluster = Cluster::new(2);
    let _hosts = cluster.start_hosts();
    let weekly =
        "maintenance: [{name: patches, hosts: 198.20.0.0/16, cron: '0 2 * * sun', duration: 2h}]";
    let [first, second] = [0, 1].map(|number| {
        let config = configure(
            number,
            &cluster.addresses(),
            &format!("{}\n{weekly}", fleet(&[HOST, ALIVE])),
        );
        cluster.start_by(heartprobe(), number, &config)
    });
    until_live(&second, 2);
    let tell = |arguments: &[&str]| maintenance(cluster.namespace(0), arguments);
    assert_eq!(
        tell(&["add", ALIVE, "--start", "2d", "--for", "1h", "--reason", "later"]).0,
        Some(0)
    );
    let (code, told) = tell(&[
        "add",
        r"target=~.*\.1",
        "--cron",
        "*/6 * * * * *",
        "--for",
        "3s",
        "--reason",
        "again",
    ]);
    assert_eq!(code, Some(0), "{told}");
    let planned =
        |daemon: &Daemon<'_>| json(daemon, "maintenance?planned=true").as_array().unwrap().len();
    assert!(poll(WITHIN, || (planned(&second) == 3).then_some(())).is_some());
    drop(first);
    let second = second.restart(Signal::TERM);
    let in_maintenance = |target| {
        second.scrape().count("heartprobe_target_maintenance", &[("target", target)]).is_some()
    };
    for expected in [false, true, false] {
        assert!(poll(WITHIN, || (in_maintenance(HOST) == expected).then_some(())).is_some());
        assert!(!in_maintenance(ALIVE));
    }
    let events = || printed(cluster.namespace(1), "events --maintenance");
    let has_both = || {
        Some(events()).filter(|events| {
            events.contains("maintenance begins")
                && events.contains("maintenance has ended: again (added by ann")
        })
    };
    assert!(poll(WITHIN, has_both).is_some(), "{}", events());
    assert!(
        !json(&second, "events").to_string().contains("maintenance"),
        "programs get them only if they ask"
    );

    let tell = |arguments: &[&str]| maintenance(cluster.namespace(1), arguments);
    assert!(tell(&["end", ALIVE]).1.contains("maintenance cancel"));
    assert!(tell(&["cancel", "patches"]).1.contains("is in the configuration"));
    assert_eq!([tell(&["cancel", ALIVE]).0, tell(&["cancel", r"target=~.*\.1"]).0], [Some(0); 2]);
    assert_eq!(planned(&second), 1);
}
