//! `heartprobe run HOST...`.

use std::{fs, process::Command, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, folder, heartprobe, heartprobe_as_nobody},
    http,
    metrics::Scrape,
    net::{Net, WIRE},
    process::{Process, eventually},
    require_root,
};
use rustix::process::Signal;

use crate::views::top::{SIZES, Screen};

const WITHIN: Duration = Duration::from_mins(1);

fn until_state(net: &Net, monitor: &Process, target: &str, state: State) {
    let scrape = || Scrape::of(&http::get(&net.monitor, Daemon::web(), "/metrics").ok()?);
    let is_seen = eventually(WITHIN, || {
        scrape().is_some_and(|scrape| scrape.state(target) == Some(state))
    });
    assert!(is_seen, "{target} is not {state:?}\n{}", monitor.stderr());
}

fn stop(mut monitor: Process) {
    monitor.signal(Signal::INT);
    assert_eq!(monitor.exit(WITHIN).code(), Some(0), "{}", monitor.stderr());
}

/// Returns the exit code and the error of a command that must fail.
fn refusal(net: &Net, command: &mut Command) -> (Option<i32>, String) {
    let mut process = Process::start(&net.monitor, command);
    (process.exit(WITHIN).code(), process.stderr())
}

#[test]
fn readme_command_pings_a_network_and_keeps_no_files() {
    require_root!();
    let (net, temporary) = (Net::new(), folder());
    net.monitor
        .ip(&format!("addr add 192.0.2.100/24 dev {WIRE}"));
    net.fleet.ip(&format!("addr add 192.0.2.10/24 dev {WIRE}"));
    let readme = fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../README.md")).unwrap();
    let (_, rest) = readme.split_once("cargo run -- run ").unwrap();
    let hosts = rest.split_whitespace().take_while(|word| *word != "#");
    let mut command = heartprobe();
    command
        .arg("run")
        .args(hosts)
        .env("TMPDIR", temporary.path());
    let monitor = Process::start(&net.monitor, &mut command);
    until_state(&net, &monitor, "192.0.2.10", State::Up);
    until_state(&net, &monitor, "192.0.2.11", State::Dead);
    assert!(monitor.stdout().contains("http://127.0.0.1:9862/ "));
    let has_ebpf = eventually(WITHIN, || monitor.stderr().contains("timed by eBPF (TC)"));
    let log = monitor.stderr();
    let warns_of_ebpf = |line: &str| line.contains("level=WARN") && line.contains("eBPF maps");
    assert!(has_ebpf && !log.lines().any(warns_of_ebpf), "{log}");
    stop(monitor);
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}

#[test]
fn closing_the_terminal_ends_the_run() {
    require_root!();
    let net = Net::new();
    let screen = Screen::run(&net, "run 127.0.0.1", SIZES[0]);
    screen.until("probing 1 target in 1 group\"");
    let is_serving = || http::get(&net.monitor, Daemon::web(), "/metrics").is_ok();
    assert!(eventually(WITHIN, is_serving));
    drop(screen);
    assert!(eventually(WITHIN, || !is_serving()));
}

#[test]
fn key_selects_signed_pings() {
    require_root!();
    let (net, files) = (Net::new(), folder());
    let command = |arguments: &str| {
        let mut command = heartprobe();
        command.current_dir(&files).args(arguments.split(' '));
        command
    };
    assert!(command("keygen --out key").status().unwrap().success());
    net.fleet.sysctl("net/ipv4/icmp_echo_ignore_all", "1");
    let _agent = Process::start(&net.fleet, &mut command("reflect --key key"));
    let monitor = Process::start(&net.monitor, &mut command("run --key key 198.19.0.1"));
    until_state(&net, &monitor, "198.19.0.1", State::Up);
    stop(monitor);
}

#[test]
fn ordinary_user_is_told_how_to_allow_icmp() {
    require_root!();
    let net = Net::new();
    let command = || {
        let mut command = heartprobe_as_nobody();
        command.args(["run", "127.0.0.1", "127.0.0.1"]);
        command
    };
    net.monitor.sysctl("net/ipv4/ping_group_range", "1 0");
    let (code, error) = refusal(&net, &mut command());
    assert!(
        code == Some(1) && error.contains("ping_group_range='0 2147483647'"),
        "{error}"
    );
    net.monitor
        .sysctl("net/ipv4/ping_group_range", "0 2147483647");
    let monitor = Process::start(&net.monitor, &mut command());
    until_state(&net, &monitor, "127.0.0.1", State::Up);
    stop(monitor);
}

#[test]
fn errors_name_the_argument() {
    require_root!();
    let net = Net::new();
    for (arguments, expected) in [
        ("127.0.0.1 192.0.2.7/24", "heartprobe: \"192.0.2.7/24\": "),
        ("a\"]}\n#", "heartprobe: \"a\\\"]}\\n#\": "),
        ("--key /missing 127.0.0.1", "heartprobe: --key: "),
        ("192.0.2.0/28 192.0.2.1", "list each host once"),
        ("--key key", "<HOST>"),
        ("heartprobe.yml", "write --config.file FILE"),
        ("hosts.csv", "looks like a file"),
        ("./hosts", "looks like a file"),
        ("--config.file a.yml 127.0.0.1", "cannot be used with"),
    ] {
        let (code, error) = refusal(&net, heartprobe().arg("run").args(arguments.split(' ')));
        assert!(
            code == Some(2) && error.contains(expected),
            "{arguments}: {error}"
        );
    }
}
