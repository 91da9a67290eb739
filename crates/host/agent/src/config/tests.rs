use heartprobe_yaml::manual::{accepted_keys, documented_keys};

use super::*;
use crate::agent::restart::RestartLimits;

/// Reads a configuration without key files.
fn read(text: &str) -> Result<AgentConfig, String> {
    let mut problems = Problems::new(path::Path::new("agent.yml"));
    let folder = path::Path::new("/nonexistent");
    let agent = parse(text.as_bytes(), folder, &mut problems);
    problems.into_result(agent).map_err(|errors| errors.to_string())
}

/// Returns the errors of an invalid configuration.
#[track_caller]
fn says(text: &str) -> String {
    read(text).expect_err("it should be refused")
}

#[test]
fn minimal_configuration_is_accepted() {
    let agent = read("monitors: [mon-1.example.org]").unwrap();
    assert_eq!(agent.host, status::host_name());
    assert_eq!(agent.reflect, Some(ReflectorConfig::default()));
    assert_eq!(&*agent.monitors[0].text, "mon-1.example.org");
    assert_eq!(agent.socket.as_deref(), Some(SOCKET.as_ref()));
    assert!(agent.ack && !agent.keyed && agent.services.is_empty());
    assert_eq!(agent.beat_interval, Duration::from_secs(5));
    assert_eq!(agent.session, Duration::ZERO);
    assert_eq!(agent.restart_time, Duration::from_mins(5));
}

#[test]
fn complete_configuration_is_accepted() {
    let agent = read(
        r#"
host: web-1
reflect: {listen: ["0.0.0.0:4862", "[::1]:4862"], xdp: [eth0], xdp_mode: native, stamp: 862}
monitors: ["mon-1.example.org", "192.0.2.1:4863"]
ack: false
session_timeout: 30s
report: at-once
services:
  - {name: nginx, check: {systemd: nginx.service}, interval: 5s, timeout: 1s, report: after-timeout}
  - {name: db, check: {pid_file: /run/db.pid}, on_failure: {restart: db.service}}
  - {name: queue, check: {process: rabbit}, on_failure: {command: [/bin/restart, -f], failures: 1, wait: 1m, per_hour: 9, min_available_memory: 10%}}
  - {name: port, check: {tcp: "[::1]:80"}}
  - {name: page, check: {http: "http://localhost:8080/health"}}
  - {name: script, check: {command: [/bin/check, --deep]}, interval: 1m}
  - {name: backup, check: {file: {path: stamp, fresh: 10m}}}
"#,
    )
    .unwrap();
    let places = agent.reflect.unwrap();
    assert_eq!((places.listen.len(), places.xdp_mode), (2, XdpMode::Native));
    assert_eq!(places.xdp, ["eth0"]);
    assert_eq!(places.stamp.map(NonZeroU16::get), Some(862));
    assert_eq!(agent.host, "web-1");
    assert!(!agent.ack);
    assert_eq!(agent.beat_interval, Duration::from_secs(10));
    let first = &agent.services[0];
    assert_eq!(first.interval, Duration::from_secs(5));
    assert_eq!(first.timeout, Duration::from_secs(1));
    assert!(!first.reports_at_once && agent.services[1].reports_at_once);
    let restarts: Vec<_> = { agent.services.iter() }
        .filter_map(|service| {
            let restart = service.on_failure.as_ref()?;
            let RestartLimits { failures, wait, per_hour, min_available_memory } = restart.limits;
            Some((
                restart.command.argv.join(" "),
                failures,
                wait.as_secs(),
                per_hour,
                min_available_memory,
            ))
        })
        .collect();
    let by_systemd = "systemctl --no-ask-password restart -- db.service".into();
    assert_eq!(restarts, [(by_systemd, 3, 30, 3, 0), ("/bin/restart -f".into(), 1, 60, 9, 10)]);
    let checks: Vec<String> =
        { agent.services.iter() }.map(|service| service.check.to_string()).collect();
    assert_eq!(
        checks,
        [
            "systemd nginx.service",
            "pid_file /run/db.pid",
            "process rabbit",
            "tcp [::1]:80",
            "http http://localhost:8080/health",
            "command /bin/check --deep",
            "file /nonexistent/stamp, fresh 10m",
        ]
    );
    for word in ["off", "false"] {
        let off = read(&format!("{{monitors: [a], reflect: {word}, socket: {word}}}")).unwrap();
        assert_eq!((off.reflect, off.socket), (None, None));
    }
}

#[test]
fn path_of_a_program_is_relative_to_the_file() {
    for (program, found) in [
        ("bin/check", "/nonexistent/bin/check"),
        ("/bin/check", "/bin/check"),
        ("check", "check"),
        // This exists only in the working directory.
        ("src/lib.rs", "/nonexistent/src/lib.rs"),
    ] {
        let service = format!("{{name: a, check: {{command: [{program}, a/b]}}}}");
        let agent = read(&format!("{{monitors: [m], services: [{service}]}}")).unwrap();
        let check = agent.services[0].check.to_string();
        assert_eq!(check, format!("command {found} a/b"));
    }
}

#[test]
fn errors_name_their_place() {
    for (text, said) in [
        ("services: []", "agent.yml:1:1: monitors: missing"),
        ("monitors: []", "monitors: expected at least one monitor"),
        ("monitors: [a, a]", "agent.yml:1:15: monitors[1]: duplicate monitor a"),
        ("monitors: [192.0.2.0/24]", "is a network; list the monitors one by one"),
        ("{monitors: [a], beat_intervall: 5s}", "did you mean beat_interval?"),
        ("{monitors: [a], interval: 5s}", "the keys here are keys, host"),
        ("{monitors: [a], session_timeout: 50ms}", "expected 100ms to 7days"),
        (
            "{monitors: [a], session_timeout: 5s, beat_interval: 6s}",
            "beat_interval: 6s is out of range: expected 10ms to 5s",
        ),
        ("{monitors: [a], beat_interval: 5}", "write 5s or 5ms"),
        ("{monitors: [a], ack: maybe}", "expected one of true, false, on, off"),
        ("{monitors: [a], reflect: of}", "did you mean off?"),
        ("{monitors: [a], reflect: {listen: [eth0]}}", "invalid address \"eth0\""),
        ("{monitors: [a], reflect: {xdp_mode: nativ}}", "did you mean native?"),
        ("{monitors: [a], host: ''}", "host: empty"),
    ] {
        let all = says(text);
        assert!(all.contains(said), "{text}\n{said:?} is not in {all:?}");
    }
}

#[test]
fn service_errors_are_reported() {
    for (service, said) in [
        ("{check: {process: a}}", "services[0].name: missing"),
        ("{name: a}", "services[0].check: missing"),
        ("{name: agent, check: {process: a}}", "the agent's own beats"),
        ("{name: a, check: {}}", "expected exactly one of systemd, pid_file"),
        ("{name: a, check: {process: a, tcp: 'a:1'}}", "expected exactly one of"),
        ("{name: a, check: {sytemd: a}}", "did you mean systemd?"),
        ("{name: a, check: nginx}", "found a single value"),
        ("{name: a, check: {tcp: localhost}}", "has no port; write HOST:PORT"),
        (
            "{name: a, check: {http: 'ftp://a/'}}",
            "services[0].check.http: invalid URL: expected http://HOST:PORT/PATH",
        ),
        (
            "{name: a, check: {command: curl -f x}}",
            "expected a list, since no shell reads the command: [curl, -f, x]",
        ),
        (
            "{name: a, check: {command: 'curl -f \"$URL\" || exit 1'}}",
            r#"no shell reads the command: [sh, -c, "curl -f \"$URL\" || exit 1"]"#,
        ),
        ("{name: a, check: {command: []}}", "expected a program"),
        ("{name: a, check: {file: {path: /x}}}", "file.fresh: missing"),
        ("{name: a, check: {file: /x}}", "expected KEY: VALUE"),
        ("{name: a, check: {process: a}, interval: 1ms}", "interval: 1ms is out of range"),
        ("{name: a, check: {process: a}, timeout: 0s}", "timeout: 0s is out of range"),
        ("{name: a, check: {process: a}, intervall: 1s}", "did you mean interval?"),
        (
            "{name: a, check: {process: a}, on_failure: {failures: 2}}",
            "services[0].on_failure: expected either restart or command",
        ),
        (
            "{name: a, check: {process: a}, on_failure: {restart: a, per_hour: 0}}",
            "on_failure.per_hour",
        ),
        (
            "{name: a, check: {process: a}, on_failure: {restart: a, min_available_memory: 1GB}}",
            "on_failure.min_available_memory: invalid percentage \"1GB\"",
        ),
        (
            "{name: a, check: {process: a}, on_failure: {command: a b}}",
            "expected a list, since no shell reads the command: [a, b]",
        ),
    ] {
        let all = says(&format!("monitors: [m]\nservices:\n  - {service}\n"));
        assert!(all.contains(said), "{service}\n{said:?} is not in {all:?}");
        assert!(all.starts_with("agent.yml:3:"), "{all}");
        assert_eq!(all.lines().count(), 1, "{all}");
    }
    let twice = "monitors: [m]\nservices:\n  - &a {name: a, check: {process: a}}\n  - *a\n";
    assert!(says(twice).contains("already defined at agent.yml:3:"));
}

/// The page describes all keys, and no others.
#[test]
fn documentation_describes_every_key() {
    let mut documented = documented_keys(include_str!("../../../../../docs/reference/agent.md"));
    // The table of metrics also begins with names.
    documented.retain(|key| !key.starts_with("heartprobe_"));
    assert_eq!(documented, accepted_keys(&says));
}

#[test]
fn deployed_example_is_accepted() {
    let example = include_str!("../../../../../deploy/agent.yml");
    let agent = read(&example.replace("\nkeys:\n  current: key\n", "\n")).unwrap();
    assert!(!agent.services.is_empty());
    // Its comments are valid, too, except for the missing key files.
    let bare = |line: &str| match line.strip_prefix('#') {
        Some(rest) if !rest.starts_with(' ') || rest.starts_with("  ") => rest.to_owned(),
        _ => line.to_owned(),
    };
    let with_all: Vec<_> = example.lines().map(bare).collect();
    let said = says(&with_all.join("\n"));
    assert_eq!(said.lines().count(), 2, "{said}");
    assert!(said.lines().all(|line| line.contains(": keys.")), "{said}");
}
