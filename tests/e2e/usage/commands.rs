//! The commands beside `run`, `agent` and `beat`: reflect, ping, keygen, check-config, demo, version.

use std::{fs, net::UdpSocket, path::Path, process::Output, time::Duration};

use heartprobe_tests::{
    behaviour::silent,
    bpf::xdp_mode,
    config::{SLACK, after, fleet},
    daemon::{Daemon, State, folder, heartprobe, heartprobe_as_nobody},
    net::{Namespace, Net, WIRE},
    peer::Host,
    process::{Process, poll},
    require_root,
};
use probe_common::siphash::Key;
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";

/// Runs a command to its end, without a network.
fn run(arguments: &[&str]) -> Output {
    heartprobe().args(arguments).output().unwrap()
}

/// Starts a command inside the namespace.
fn start(namespace: &Namespace, arguments: &[&str]) -> Process {
    Process::start(namespace, heartprobe().args(arguments))
}

/// Waits until a process has logged this.
fn until_said(process: &Process, text: &str) {
    let said = || process.stderr().contains(text).then_some(());
    poll(SLACK * 3, said).unwrap_or_else(|| panic!("not said: {text}\n{}", process.stderr()));
}

/// Makes a key file in the folder, and returns the key in it.
fn keygen(file: &Path) -> Key {
    let made = run(&["keygen"]);
    assert!(made.status.success(), "{made:?}");
    fs::write(file, &made.stdout).unwrap();
    let digits = String::from_utf8(made.stdout).unwrap();
    let digits = digits.trim();
    assert_eq!(digits.len(), 32, "{digits}");
    Key::from_bytes(u128::from_str_radix(digits, 16).unwrap().to_be_bytes())
}

#[test]
fn reflector_answers_from_the_pinged_address() {
    require_root!();
    let net = Net::new();
    let _reflector = start(&net.fleet, &["reflect"]);
    // All of them are addresses of this one host.
    let targets =
        [HOST, "198.19.77.7", "198.18.0.2", "2001:db8:1::1", "2001:db8:1::77", "2001:db8::2"];
    let daemon = Daemon::run(&net.monitor, &fleet(&targets));
    for target in targets {
        daemon.until_state(target, State::Up);
        daemon.holds(target, State::Up, 2);
    }
    assert_eq!(daemon.scrape().fate("forged"), 0);
}

#[test]
fn kernel_reflector_answers_a_whole_prefix() {
    require_root!();
    let net = Net::new();
    let mut reflector = start(&net.fleet, &["reflect", "--xdp", WIRE]);
    until_said(&reflector, "the kernel answers pings on hp0, XDP generic");
    assert_eq!(xdp_mode(&net.fleet).as_deref(), Some("generic"));
    // For sockets the pongs' checksums have to be right, too.
    for xdp in ["auto", "off"] {
        a_whole_prefix_is_up(&net, xdp);
    }
    reflector.signal(Signal::TERM);
    assert_eq!(reflector.exit(SLACK).code(), Some(0), "{}", reflector.stderr());
    assert_eq!(xdp_mode(&net.fleet), None);
}

#[test]
fn kernel_reflector_answers_only_for_addresses_of_its_host() {
    require_root!("nft");
    let net = Net::new();
    let reflector = start(&net.fleet, &["reflect", "--xdp", WIRE]);
    until_said(&reflector, "the kernel answers pings on hp0");
    // Only the program can answer now.
    let rule =
        "table inet t { chain c { type filter hook input priority 0; udp dport 4862 drop; }; }";
    net.fleet.run("nft", &[rule]);
    let behind = ["198.18.64.1", "2001:db8:2::1"];
    let daemon = Daemon::run(&net.monitor, &fleet(&[behind[0], behind[1], HOST]));
    daemon.until_state(HOST, State::Up);
    for (change, state) in
        [(None, State::Dead), (Some("add"), State::Up), (Some("del"), State::Dead)]
    {
        for host in behind {
            if let Some(change) = change {
                net.fleet.ip(&format!("addr {change} {host} dev lo"));
            }
            daemon.until(&format!("{host} is {state:?}"), after(8), |scrape| {
                scrape.state(host) == Some(state)
            });
        }
    }
}

#[test]
fn driver_reflector_answers_a_whole_prefix() {
    require_root!();
    let net = Net::new();
    let native = ["reflect", "--xdp", WIRE, "--xdp-mode", "native"];
    let reflector = start(&net.fleet, &native);
    until_said(&reflector, "the kernel answers pings on hp0, XDP native");
    assert_eq!(xdp_mode(&net.fleet).as_deref(), Some("native"));
    a_whole_prefix_is_up(&net, "native");

    // A veth delivers what XDP sent natively at its other end only where an XDP program is: another reflector, which lets
    // pongs pass.
    let passing = start(&net.monitor, &native);
    until_said(&passing, "the kernel answers pings on hp0, XDP native");
    a_whole_prefix_is_up(&net, "off");
}

fn a_whole_prefix_is_up(net: &Net, xdp: &str) {
    let targets = fleet(&["198.19.0.0/26", "2001:db8:1::/122"]);
    let daemon = Daemon::run(&net.monitor, &format!("xdp: {xdp}\n{targets}"));
    daemon.until(&format!("all are up (xdp: {xdp})"), after(4), |scrape| {
        scrape.count("heartprobe_targets", &[("group", "test"), ("state", "up")])
            == Some(scrape.all("heartprobe_target_state", &[]).count() as u64)
    });
    assert_eq!(daemon.scrape().fate("forged"), 0);
}

#[test]
fn reflector_answers_only_monitors_with_its_key() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let key = folder.path().join("key");
    keygen(&key);
    let _reflector = start(&net.fleet, &["reflect", "--key", key.to_str().unwrap()]);
    {
        let stranger = Daemon::run(&net.monitor, &fleet(&[HOST]));
        let dead = stranger.until_state(HOST, State::Dead);
        assert_eq!(dead.fate("forged"), 0, "a stranger gets no answer at all");
    }
    let config = format!("keys: {{current: key}}\n{}", fleet(&[HOST]));
    let daemon = Daemon::run_in(folder, &net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    daemon.holds(HOST, State::Up, 3);
}

#[test]
fn keys_rotate_without_a_gap() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let [old, new] = ["old", "new"].map(|name| folder.path().join(name));
    keygen(&old);
    keygen(&new);
    let path = |key: &Path| key.to_str().unwrap().to_owned();
    // One host has both keys, as in the middle of a rotation: it takes either, and answers with the ping's.
    let _both = start(&net.fleet, &["reflect", "--key", &path(&new), "--key", &path(&old)]);
    let with = |keys: &str| format!("keys: {{{keys}}}\n{}", fleet(&[HOST]));
    let daemon = Daemon::run_in(folder, &net.monitor, &with("current: old"));
    daemon.until_state(HOST, State::Up);
    daemon.reload(&with("current: new, previous: old"));
    daemon.holds(HOST, State::Up, 6);
    daemon.reload(&with("current: new"));
    daemon.holds(HOST, State::Up, 6);
    let scrape = daemon.scrape();
    assert_eq!((scrape.missed(HOST), scrape.fate("forged")), (Some(0), 0));
}

#[test]
fn previous_key_is_accepted_only_during_a_rotation() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let old = keygen(&folder.path().join("old"));
    keygen(&folder.path().join("new"));
    let host = Host::with_key(&net.fleet, HOST, old);
    let with = |keys: &str| format!("keys: {{{keys}}}\n{}", fleet(&[HOST]));
    let daemon = Daemon::run_in(folder, &net.monitor, &with("current: old"));
    daemon.until_state(HOST, State::Up);
    let heard = host.pings();
    daemon.reload(&with("current: new"));
    daemon.until_state(HOST, State::Dead);
    assert!(host.pings() <= heard + 8, "the old key signs no more");
}

#[test]
fn keygen_creates_a_new_key_each_time() {
    let [one, other] = [run(&["keygen"]), run(&["keygen"])].map(|made| made.stdout);
    assert_eq!(one.len(), 33, "32 hex digits and a line's end");
    assert_ne!(one, other);
}

#[test]
fn keygen_explains_why_it_cannot_create_the_file() {
    let folder = folder();
    let file = folder.path().join("key");
    let refused = |file: &Path| {
        let output = run(&["keygen", "--out", file.to_str().unwrap()]);
        assert_eq!(output.status.code(), Some(1), "{output:?}");
        String::from_utf8(output.stderr).unwrap()
    };
    let said = refused(&folder.path().join("missing/key"));
    assert!(said.contains("create its directory first"), "{said}");
    keygen(&file);
    let said = refused(&file);
    assert!(said.contains("--force overwrites it"), "{said}");
}

#[test]
fn ping_prints_each_pong_and_a_summary() {
    require_root!();
    let net = Net::new();
    let _hosts = [HOST, "2001:db8:1::1"].map(|host| Host::start(&net.fleet, host));
    let mute = Host::start(&net.fleet, "198.19.0.2");
    mute.now(silent());
    let ping = |hosts: &[&str]| {
        let mut command = heartprobe_as_nobody();
        command
            .args(["ping", "--count", "3", "--interval", "100ms", "--timeout", "500ms"])
            .args(hosts);
        let mut process = Process::start(&net.monitor, &mut command);
        let code = process.exit(Duration::from_secs(10)).code();
        (code, process.stdout())
    };

    let (code, printed) = ping(&[HOST, "2001:db8:1::1"]);
    assert_eq!(code, Some(0), "{printed}");
    for host in [HOST, "2001:db8:1::1"] {
        let pongs =
            printed.lines().filter(|line| line.contains(host) && line.contains("seq=")).count();
        assert_eq!(pongs, 3, "{printed}");
    }

    let (code, printed) = ping(&[HOST, "198.19.0.2"]);
    assert_eq!(code, Some(1), "{printed}");
    assert!(printed.contains("100% loss") || printed.contains("100% lost"), "{printed}");

    let (code, printed) = ping(&["not a host"]);
    assert_eq!(code, Some(2), "{printed}");
}

#[test]
fn check_config_warns_about_settings_that_cannot_work() {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    fs::write(folder.path().join("script"), "#!/bin/sh\n").unwrap();
    let script = folder.path().join("script").display().to_string();
    let config = format!(
        "groups: [{{name: web, pings: off, targets: [{HOST}, 198.19.0.2]}}]
actions:
  - {{name: a, command: {{start: [/no/such/program], end: [{script}]}}}}
  - {{name: b, file: {{path: /no/such/list, template: nginx, values: {{port: 80}}}}}}
  - {{name: c, command: {{start: [sh, -c, 'true']}}}}
"
    );
    fs::write(&file, config).unwrap();
    let output = run(&["check-config", "--config.file", file.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
    let said = String::from_utf8(output.stdout).unwrap();
    for warning in [
        "group web: pings are off and there are no services",
        "action a: command.start: there is no program /no/such/program",
        &format!("action a: command.end: {script} is not executable"),
        "action b: file.path: there is no folder /no/such",
    ] {
        assert!(said.contains(warning), "{warning}: {said}");
    }
    assert!(!said.contains("action c"), "{said}");
}

#[test]
fn check_config_prints_targets_and_checks_the_web_server() {
    let folder = folder();
    let path = |name: &str| folder.path().join(name).display().to_string();
    let list = r#"[{"targets": ["198.19.0.1:9100"], "labels": {"env": "prod"}}, {"targets": ["198.19.0.2:9100"]}]"#;
    for name in ["list.json", "same.json"] {
        fs::write(path(name), list).unwrap();
    }
    let config = "groups:
  - name: web
    probe: icmp
    file_sd_configs: [{files: [list.json]}, {files: [same.json]}]
    relabel_configs:
      - {source_labels: [env], regex: prod, action: keep}
      - {source_labels: [env], target_label: target, replacement: $1-1}
";
    fs::write(path("heartprobe.yml"), config).unwrap();
    fs::write(path("web.yml"), "basic_auth_user: {}").unwrap();
    let check = |option: &str, value: &str| {
        let file = path("heartprobe.yml");
        run(&["check-config", "--config.file", &file, option, value])
    };
    let output = check("--no-dns", "--targets");
    assert_eq!(
        String::from_utf8(output.stdout).unwrap(),
        "group  target  address     probe  labels\nweb    prod-1  198.19.0.1  icmp   env=prod\n"
    );
    // The monitor pings it once, too.
    let output = run(&["check-config", "--config.file", &path("heartprobe.yml")]);
    let said = String::from_utf8(output.stdout).unwrap();
    assert!(said.contains("\n1 target\n"), "{said}");
    let output = check("--web.config.file", &path("web.yml"));
    assert_eq!(output.status.code(), Some(2));
    let said = String::from_utf8(output.stderr).unwrap();
    assert!(said.contains("did you mean basic_auth_users?"), "{said}");
}

#[test]
fn action_is_tested_or_refused_with_a_reason() {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    let list = folder.path().join("list").display().to_string();
    let config = format!(
        "groups: [{{name: web, targets: [{HOST}, 198.19.0.2]}}]
actions:
  - {{name: list, file: {{path: {list}, template: nginx, values: {{port: 80}}}}}}
  - {{name: restart, command: {{start: ['true']}}}}
"
    );
    fs::write(&file, config).unwrap();
    let test = |arguments: &[&str]| {
        let always = ["actions", "test", "--target", HOST, "--config.file"];
        let arguments = [&always[..], &[file.to_str().unwrap()], arguments].concat();
        let output = run(&arguments);
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(text).unwrap())
    };
    for (arguments, code, answer) in [
        (&["list"][..], 2, "nothing was done: file can only be shown"),
        (&["list", "--dry-run"], 0, "is written without it"),
        (&["list", "--dry-run", "--end"], 0, "is written with it"),
        (&["restart"], 0, "done: runs: true"),
        (&["restart", "--end"], 0, "nothing to do: command.end is not set"),
    ] {
        let (exited, said) = test(arguments);
        assert_eq!(exited, Some(code), "{arguments:?}: {said}");
        assert!(said.contains(answer), "{arguments:?}: {said}");
    }
}

#[test]
fn check_config_and_run_accept_the_same_files() {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    let check = |config: &str| {
        fs::write(&file, config).unwrap();
        run(&["check-config", "--config.file", file.to_str().unwrap()])
    };
    let good = check(&fleet(&[HOST, "198.19.1.0/24"]));
    assert_eq!(good.status.code(), Some(0), "{good:?}");
    let said = String::from_utf8_lossy(&good.stdout).into_owned();
    assert!(said.contains("257") || said.contains("255"), "it counts the targets: {said}");
    // Four frames of 110 bytes and as many back, each second of 30 days; 17 series for each target.
    assert!(said.contains("2.3 GB"), "a host's month: {said}");
    assert!(said.contains("42 for 1 group, 4335 for 255 targets"), "{said}");
    assert!(!said.contains("confirmation"), "{said}");
    let beating = "keys: none\ngroups: [{name: a, pings: off, session_timeout: 15s, services: [agent, {name: backup, session_timeout: 26h, beat_interval: 1h}], targets: [laptop-1, laptop-2]}]";
    let said = String::from_utf8_lossy(&check(beating).stdout).into_owned();
    let has_line = |words: &[&str]| {
        let fits = |line: &str| line.split_whitespace().eq(words.iter().copied());
        said.lines().any(fits)
    };
    assert!(has_line(&["a", "agent", "2", "5s", "10s", "15s"]), "{said}");
    assert!(has_line(&["a", "backup", "2", "1h", "2h", "1day2h"]), "{said}");
    assert!(said.contains("heartbeats: 0.4 packets/s, 352.5 bit/s"), "{said}");
    assert!(said.contains(", 24 for 4 services"), "{said}");
    for (settings, is_warned) in [("", false), ("confirm_interval: 500ms, ", true)] {
        let held =
            format!("groups: [{{name: a, mass_failure: hold, {settings}targets: [{HOST}]}}]");
        let said = String::from_utf8_lossy(&check(&held).stdout).into_owned();
        assert_eq!(said.contains("hold comes too late"), is_warned, "{said}");
    }
    let confirmed = "groups: [{name: a, confirm_interval: 500ms, targets: [198.19.1.0/24]}]";
    let said = String::from_utf8_lossy(&check(confirmed).stdout).into_owned();
    assert!(said.contains("6s250ms") && said.contains("6s750ms"), "{said}");
    // Two pings for each of 254 hosts within 5 s.
    assert!(said.contains("up to 101.6 packets/s, 89.4 kbit/s more"), "{said}");

    for (bad, line) in [
        ("groups:\n  - name: a\n    interval: 5\n    targets: [198.19.0.1]\n", 3),
        (
            "defaults: {interval: 1s, timeout: 2s}\ngroups:\n  - {name: a, targets: [198.19.0.1]}\n",
            1,
        ),
        ("groups:\n  - name: a\n    targets:\n      - 198.19.0.1\n      - 198.19.0.1\n", 5),
    ] {
        let refused = check(bad);
        let said = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert_eq!(refused.status.code(), Some(2), "{bad}{said}");
        assert!(said.contains(&format!("heartprobe.yml:{line}:")), "{bad}{said}");
    }
}

#[test]
fn check_kernel_lists_programs_or_the_missing_privilege() {
    require_root!();
    let checked = run(&["check-kernel"]);
    let told = String::from_utf8_lossy(&checked.stdout);
    let simulate = told.lines().find(|line| line.starts_with("simulate "));
    let works = simulate.is_some_and(|line| line.ends_with(" ok"));
    assert!(works && checked.status.success(), "{checked:?}");

    let refused = heartprobe_as_nobody().arg("check-kernel").output().unwrap();
    assert_eq!(refused.status.code(), Some(1));
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(error.contains("CAP_BPF"), "{error}");
}

#[test]
fn demo_ends_and_prints_a_summary_without_a_terminal() {
    require_root!();
    let net = Net::new();
    let mut command = heartprobe_as_nobody();
    command.args(["demo", "--duration", "6s"]);
    let mut demo = Process::start(&net.monitor, &mut command);
    assert_eq!(demo.exit(Duration::from_secs(15)).code(), Some(0), "{}", demo.stderr());
    assert!(demo.stdout().contains("up"), "{}", demo.stdout());
    assert!(!demo.stdout().contains('\x1b'), "no escape sequences where there is no terminal");
}

#[test]
fn help_and_version_are_printed() {
    for command in [
        "init",
        "run",
        "reflect",
        "agent",
        "beat",
        "guard",
        "demo",
        "simulate",
        "ping",
        "check-config",
        "check-kernel",
        "keygen",
        "version",
    ] {
        let help = run(&[command, "--help"]);
        assert!(help.status.success() && help.stdout.len() > 100, "{command}: {help:?}");
    }
    let version = run(&["version"]);
    assert!(String::from_utf8_lossy(&version.stdout).contains(env!("CARGO_PKG_VERSION")));
    assert_eq!(run(&["no-such-command"]).status.code(), Some(2));
}

#[test]
fn reflector_reports_a_taken_port() {
    require_root!();
    let net = Net::new();
    let _taken = net.fleet.enter(|| UdpSocket::bind("0.0.0.0:4862")).unwrap();
    let mut reflector = start(&net.fleet, &["reflect"]);
    assert_eq!(reflector.exit(SLACK).code(), Some(1), "{}", reflector.stderr());
    assert!(reflector.stderr().contains("4862"), "{}", reflector.stderr());
}
