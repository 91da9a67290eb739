//! Why a check fails: from real agents to the page, the commands and the history of every monitor.

use std::{
    fs,
    io::{Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    path::Path,
    process::Command,
    time::Duration,
};

use heartprobe_tests::{
    beats::Hearing,
    browser::Browser,
    cluster::{Cluster, configure, until_live},
    daemon::{Daemon, State, folder, heartprobe},
    http,
    net::Net,
    process::{Process, eventually, poll},
    require_root,
};
use heartprobe_verdicts::agent_note::{AgentNote, RestartPhase};
use serde_json::{Value, json};

use crate::paging::silence::Pager;

const WITHIN: Duration = Duration::from_secs(40);

const DISK: &str = "disk /var/lib/app is full";
const CLIENTS: &str = "FATAL: sorry, too many clients already";

/// The host, the settings of its service `app`, and the reason that monitors show.
const HOSTS: [(&str, &str, &str); 5] = [
    (
        "web-1",
        "check: {http: 'http://127.0.0.1:8001/'}, timeout: 10s, report: at-once, output: on",
        "HTTP 503 (disk /var/lib/app is full)",
    ),
    (
        "web-2",
        "check: {http: 'http://127.0.0.1:8002/'}, timeout: 10s, report: at-once",
        "connection refused",
    ),
    (
        "web-3",
        "check: {http: 'http://127.0.0.1:8003/'}, timeout: 1s, report: at-once",
        "timed out after 1 s",
    ),
    ("web-4", "check: {command: [/dev/null]}, report: at-once", "cannot check: permission denied"),
    (
        "db-1",
        "check: {command: [sh, pg_isready]}, timeout: 5s, \
         on_failure: {command: ['false'], failures: 1, per_hour: 1, wait: 1s}",
        "sh exited with 2",
    ),
];

/// Returns the command that runs the agent of a host, with its files in this folder. `tap` gets
/// what the monitors get.
fn agent(files: &Path, tap: SocketAddr, (host, settings, _): (&str, &str, &str)) -> Command {
    let config = format!(
        "host: {host}\nmonitors: [198.18.0.1, 198.18.1.1, '{tap}']\nreflect: off\nsocket: off\n\
         restart_time: 0s\nservices: [{{name: app, interval: 200ms, {settings}}}]\n"
    );
    fs::write(files.join(host), config).unwrap();
    let mut agent = heartprobe();
    agent.args(["agent", "--config.file", host]).current_dir(files);
    agent
}

/// Waits until every monitor shows a host as expected.
fn until_all(monitors: &[Daemon<'_>], host: &str, is_right: impl Fn(&Value) -> bool) {
    for monitor in monitors {
        let target = || monitor.json(&format!("targets?text={host}"))["targets"][0].take();
        let has_come = eventually(WITHIN, || is_right(&target()));
        assert!(has_come, "{}\n{}", target(), monitor.log());
    }
}

#[test]
fn every_monitor_says_why_a_check_fails() {
    require_root!();
    let cluster = Cluster::new(2);
    let files = folder();
    let fleet = &cluster.net.fleet;
    let files = files.path();
    let pager = Pager::start(&[cluster.namespace(0), cluster.namespace(1)]);
    let _reflector = heartprobe_tests::daemon::reflect(fleet);
    let _full = http::serve(fleet, ([127, 0, 0, 1], 8001).into(), |mut stream| {
        let _ = stream.read(&mut [0; 4096]);
        let _ = stream.write_all(format!("HTTP/1.1 503 Busy\r\n\r\n{DISK}\nmore").as_bytes());
    });
    let _hanging = fleet.enter(|| TcpListener::bind("127.0.0.1:8003")).unwrap();
    let tap = fleet.enter(Hearing::new);
    let script = format!("[ ! -e broken ] || {{ echo '{CLIENTS}' >&2; exit 2; }}");
    fs::write(files.join("pg_isready"), script).unwrap();
    let mut agents =
        Vec::from(HOSTS.map(|host| Process::start(fleet, &mut agent(files, tap.at(), host))));

    // Each host has one observer, and a group of its own, so that it gets its own page.
    let groups = (1..).zip(HOSTS).map(|(number, (host, ..))| {
        format!("{{name: {host}, targets: [{{name: {host}, address: 198.19.0.{number}}}]}}")
    });
    let config = format!(
        "  observers: 1\ngroups: [{}]\nincidents: {{owner_label: group}}\n\
         defaults: {{interval: 1s, timeout: 900ms, late_after: 850ms, services: [app], \
         session_timeout: 3s, incident_after: 0s}}\n\
         actions: [{{name: pager, trigger: incidents, webhook: {{url: 'http://127.0.0.1:9080/'}}}}]\n",
        groups.collect::<Vec<_>>().join(", ")
    );
    let monitors = [0, 1].map(|number| {
        let config = configure(number, &cluster.addresses(), &config);
        cluster.start_by(heartprobe(), number, &config)
    });
    until_live(&monitors[0], 2);
    let is_up = |target: &Value| target["services"][0]["state"] == "up" && target["state"] == "up";
    until_all(&monitors, "db-1", is_up);

    tap.forget();
    fs::write(files.join("broken"), "").unwrap();
    for phase in [RestartPhase::Started, RestartPhase::Failed] {
        tap.until("the note of a restart", |message| {
            let note = AgentNote::decode(message).filter(|_| AgentNote::is_in(message));
            matches!(note, Some(AgentNote::Restart(restart)) if restart.phase == phase)
        });
    }
    until_all(&monitors, "db-1", |target| {
        target["actions"][0]["text"] == "the agent's restart of app failed once"
    });
    for (host, _, reason) in HOSTS {
        let cause = format!("app: {reason}");
        until_all(&monitors, host, |target| {
            target["cause"] == cause && target["services"][0]["cause"] == cause
        });
    }
    pager.until(&["start", "db-1", "sh exited with 2"]);
    let fields = json!([{"service": "app", "kind": "exit_code", "number": 2, "program": "sh"}]);
    for monitor in &monitors {
        let events = || monitor.json("events?target=db-1")["events"].take();
        let has_fields =
            |event: &Value| event["to"] == "zombie" && event["facts"]["checks"] == fields;
        let is_recorded =
            eventually(WITHIN, || events().as_array().unwrap().iter().any(has_fields));
        assert!(is_recorded, "{}", events());
        let scrape = monitor.scrape();
        for series in scrape.all("heartprobe_incident_affected", &[]) {
            assert!(!series.label("cause").unwrap().contains("exited"), "{series:?}");
        }
    }
    for (command, line) in [
        ("status", "app on web-3: timed out after 1 s"),
        ("targets", "app: connection refused"),
        ("services", "1 dead: cannot check: permission denied"),
        ("events --csv", ",app: sh exited with 2"),
        ("report", "app: sh exited with 2"),
        ("report --csv", ",app: sh exited with 2"),
    ] {
        let output = cluster.namespace(1).enter(|| heartprobe().args(command.split(' ')).output());
        let output = String::from_utf8(output.unwrap().stdout).unwrap();
        assert!(output.contains(line), "{output}");
    }

    // Without `output: on`, the line stays on its host.
    assert!(agents[4].stderr().contains(CLIENTS), "{}", agents[4].stderr());
    let trial = fleet.enter(|| agent(files, tap.at(), HOSTS[4]).arg("--check").output());
    let trial = String::from_utf8(trial.unwrap().stdout).unwrap();
    assert!(trial.contains(&format!("exited with 2; output: {CLIENTS}")), "{trial}");

    fs::remove_file(files.join("broken")).unwrap();
    until_all(&monitors, "db-1", is_up);
    drop(agents.pop());
    until_all(&monitors, "db-1", |target| target["state"] == "zombie");
    for monitor in &monitors {
        let targets = monitor.json("targets?text=db-1").to_string();
        assert!(!targets.contains("exit"), "{targets}");
    }
}

/// Returns a line of the greatest length that is sent, without a space.
fn wide_line() -> String {
    "W".repeat(119) + "!"
}

/// Starts a monitor that runs a command for a zombie and for its page, and an agent whose check
/// then fails with [`wide_line`]. Returns once both commands have written what they were told.
fn fail_with_output<'net>(net: &'net Net, files: &Path) -> (Daemon<'net>, Process, [String; 2]) {
    let at = files.display();
    let line = wide_line();
    let config = format!(
        "groups: [{{name: db, pings: off, services: [disk], targets: [db-1]}}]
actions:
  - {{name: restart, at_most: 100%, services: [disk], states: [dead],
      command: {{start: [sh, -c, 'echo \"$HEARTPROBE_EXPLANATION\" >>{at}/cause']}}}}
  - {{name: pager, trigger: incidents,
      command: {{start: [sh, -c, 'echo \"$HEARTPROBE_SUMMARY\" >>{at}/page']}}}}
"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let settings = format!(
        "{{host: db-1, monitors: [198.18.0.1], reflect: off, socket: off, report: at-once, output: on,
  services: [{{name: disk, interval: 500ms, timeout: 20s,
    check: {{command: [sh, -c, '[ ! -e broken ] || {{ echo {line}; exit 2; }}']}}}}]}}"
    );
    fs::write(files.join("agent.yml"), settings).unwrap();
    let mut agent = heartprobe();
    agent.args(["agent", "--config.file", "agent.yml"]);
    let agent = Process::start(&net.fleet, agent.current_dir(files));
    daemon.until_service("db-1", "disk", State::Up, WITHIN);
    fs::write(files.join("broken"), "").unwrap();
    let told = ["cause", "page"].map(|name| {
        let first_line = || {
            let text = fs::read_to_string(files.join(name)).ok()?;
            Some(text.split_once('\n')?.0.to_owned())
        };
        poll(2 * WITHIN, first_line).unwrap_or_else(|| panic!("no {name}\n{}", daemon.log()))
    });
    (daemon, agent, told)
}

#[test]
fn first_page_has_the_output_of_the_check() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let (_daemon, _agent, told) = fail_with_output(&net, files.path());
    for text in told {
        assert!(text.contains(&wide_line()), "{text}");
    }
}

#[test]
fn output_without_spaces_fits_into_the_web_ui() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let files = folder();
    let (daemon, _agent, _) = fail_with_output(&net, files.path());
    let incidents = daemon.json("incidents");
    let incident = format!("incidents/{}", incidents["incidents"][0]["id"].as_str().unwrap());
    let browser = Browser::start(&net.monitor);
    browser.emulate(1280, "light");
    for path in ["", "services", "report", "incidents", &incident, "targets/db/db-1"] {
        browser.open(&format!("http://{}/{path}", Daemon::web()));
        browser.until("document.body.innerText.includes('WWWW')");
        let excess = "const { scrollWidth, clientWidth } = document.documentElement; return scrollWidth - clientWidth";
        assert_eq!(browser.run(excess), 0, "/{path}");
    }
}
