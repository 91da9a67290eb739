//! `heartprobe simulate`: a fleet on this machine, and what is said of the monitor that probes it.

use std::{
    fs,
    process::{Command, Output},
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::{heartprobe, heartprobe_as_nobody},
    net::Net,
    process::{Process, poll},
    require_root,
};
use rustix::process::{Pid, Signal, kill_process};

/// A simulation of some seconds, and what each takes before and after; on a busy machine.
const WITHIN: Duration = Duration::from_mins(1);

fn simulate(arguments: &[&str]) -> Command {
    let mut command = heartprobe();
    command.arg("simulate").args(arguments);
    command
}

/// Runs a simulation that must end with exit code 0. Returns its report, and all that it printed.
fn succeeds(words: &str, arguments: &[&str]) -> (String, String) {
    let net = Net::new();
    let mut process = Process::start(&net.monitor, simulate(arguments).args(words.split(' ')));
    let code = process.exit(WITHIN).code();
    let all = process.stdout() + &process.stderr();
    assert_eq!(code, Some(0), "{all}");
    (process.stdout(), all)
}

/// Returns the line of the report that begins with this word.
fn line<'a>(report: &'a str, word: &str) -> &'a str {
    let line = report.lines().find(|line| line.starts_with(word));
    line.unwrap_or_else(|| panic!("no line `{word}`:\n{report}"))
}

/// Returns the monitor that a simulation has started.
fn monitor(printed: &str) -> Option<Pid> {
    let rest = printed.split_once("monitor: process ")?.1;
    Pid::from_raw(rest.split(';').next()?.parse().ok()?)
}

/// Waits until a line of the table tells of this second or a later one, and returns the monitor.
fn until_second(process: &Process, second: i32) -> Pid {
    let is_reached = |line: &str| {
        let time = line.trim_start().split_once(" s ");
        time.is_some_and(|(time, _)| time.parse().is_ok_and(|time: i32| time >= second))
    };
    let started = poll(WITHIN, || {
        let printed = process.stdout();
        monitor(&printed).filter(|_| printed.lines().any(is_reached))
    });
    started.unwrap_or_else(|| panic!("{}{}", process.stdout(), process.stderr()))
}

/// Returns whether a process has not ended. One that nobody has waited for yet has no command line any more.
fn is_running(process: Pid) -> bool {
    let file = format!("/proc/{}/cmdline", process.as_raw_nonzero());
    fs::read(file).is_ok_and(|line| !line.is_empty())
}

#[test]
fn every_simulated_fate_is_reported_correctly() {
    require_root!();
    let (report, all) = succeeds(
        "--targets 2000 --interval 500ms --for 8s --look 250ms --dead 20 --flapping 20 \
         --lossy 5% --loss 20% --late 20 --outage 100@1s+6s",
        &[],
    );
    let fleet = line(&report, "fleet");
    for part in [
        "2000 hosts",
        "1740 well",
        "20 dead",
        "20 flapping",
        "100 lossy",
        "20 late",
        "100 in the outage",
    ] {
        assert!(fleet.contains(part), "{part}: {fleet}");
    }
    assert!(line(&report, "verdicts").contains("0 false, 0 missing, 0 late"), "{all}");
    let number = |word| -> u32 {
        let number = line(&report, word).split_whitespace().nth(1).unwrap();
        number.trim_end_matches(',').parse().unwrap()
    };
    assert!(number("detection") >= 100, "{all}");
    assert!((1..number("pings")).contains(&number("pongs")), "{all}");
    assert!(line(&report, "stop").contains("took"), "{all}");
    assert!(line(&report, "capacity").contains(" every 500ms"), "{all}");
    // Each state is seen in the lines before, and the monitor's own log is passed on.
    let log = &all[report.len()..];
    assert!(log.contains("probing 2000 targets"), "{all}");
    assert!(!is_running(monitor(&report).unwrap()));
}

#[test]
fn every_fate_is_reported_for_stamp_and_icmp_over_ipv6() {
    require_root!();
    for (probe, with, engines) in [
        ("stamp", "engine: af-xdp", "af-xdp, receive tc"),
        ("icmp", "xdp: off", "socket, receive socket"),
    ] {
        let (report, _) = succeeds(
            "--targets 300 --interval 500ms --for 4s --dead 5 --late 5 --ipv6",
            &["--probe", probe, "--with", with],
        );
        assert_eq!(line(&report, "engine"), format!("engine     transmit {engines}"));
    }
}

#[test]
fn heartbeats_are_acknowledged_and_dead_services_make_zombies() {
    require_root!();
    let (report, all) = succeeds(
        "--targets 200 --services 2 --zombies 20 --interval 500ms --for 17s --dead 5 --flapping 5 \
         --lossy 20 --loss 20%",
        &[],
    );
    assert!(line(&report, "zombies").contains(" 20 of 20: "), "{all}");
    assert!(!line(&report, "heartbeats").contains(" 0 "), "{all}");
    assert!(line(&report, "acks").ends_with("; 0 wrong, 0 missing"), "{all}");
}

#[test]
fn several_monitors_agree() {
    require_root!();
    let (report, all) = succeeds(
        "--monitors 4 --targets 400 --interval 500ms --for 8s --dead 5 --outage 50@1s+5s",
        &[],
    );
    assert_eq!(line(&report, "cluster"), "cluster    4 monitors; 3 probe each host");
    assert!(report.contains("50 dead: p50"), "the outage is found: {all}");
}

#[test]
fn killed_monitor_starts_again_without_a_false_verdict() {
    require_root!();
    let (_, all) =
        succeeds("--targets 2000 --interval 500ms --for 12s --dead 50 --restart 3s", &[]);
    assert!(all.contains("0 false, 0 missing"), "{all}");
    assert!(all.contains("targets keep their verdicts"), "{all}");
}

#[test]
fn overloaded_monitor_is_reported_by_exit_code_1() {
    require_root!();
    let net = Net::new();
    let mut command = simulate(&["--targets", "200", "--interval", "250ms", "--for", "4s"]);
    let mut process = Process::start(&net.monitor, &mut command);
    let monitor = until_second(&process, 0);
    // For some intervals it gets no processor at all.
    let stopped = Instant::now();
    kill_process(monitor, Signal::STOP).unwrap();
    poll(WITHIN, || (stopped.elapsed() > Duration::from_secs(1)).then_some(()));
    kill_process(monitor, Signal::CONT).unwrap();
    let code = process.exit(WITHIN).code();
    let report = process.stdout();
    assert_eq!(code, Some(1), "{report}{}", process.stderr());
    let pace = line(&report, "pace").split_whitespace().nth(1).unwrap();
    assert_ne!(pace, "100%", "{report}");
    assert!(line(&report, "margin").contains(" none;"), "{report}");
    assert!(line(&report, "not good").contains("pace of pings: "), "{report}");
}

#[test]
fn failed_start_of_a_monitor_ends_the_simulation() {
    require_root!();
    let net = Net::new();
    let mut process = Process::start(&net.monitor, &mut simulate(&["--with", "no-such-key: 1"]));
    assert_eq!(process.exit(WITHIN).code(), Some(1));
    for said in ["unknown key", "the monitor ended"] {
        assert!(process.stderr().contains(said), "{}", process.stderr());
    }
}

#[test]
fn simulation_always_cleans_up() {
    require_root!();
    for signal in [Signal::TERM, Signal::INT, Signal::KILL] {
        let net = Net::new();
        let mut process = Process::start(&net.monitor, &mut simulate(&["--targets", "200"]));
        let monitor = until_second(&process, i32::MIN);
        assert!(is_running(monitor));
        process.signal(signal);
        let status = process.exit(WITHIN);
        if signal != Signal::KILL {
            let report = process.stdout();
            assert!(report.contains("verdicts   0 false"), "{report}");
            assert_eq!(status.code(), Some(0), "{report}{}", process.stderr());
        }
        let gone = poll(WITHIN, || (!is_running(monitor)).then_some(()));
        assert!(gone.is_some(), "{signal:?}: the monitor runs on");
    }
}

#[test]
fn invalid_options_and_missing_tools_are_reported() {
    let run = |arguments: &[&str]| -> Output { simulate(arguments).output().unwrap() };
    for (arguments, said) in [
        (&["--targets", "0"][..], "--targets"),
        (&["--dead", "60%", "--late", "60%"], "too few for"),
        (&["--dead", "much"], "invalid share"),
        (&["--outage", "10@5s"], "invalid outage"),
        (&["--outage", "10@5s+1s"], "--outage: verdicts take up to"),
        (&["--interval", "100ms", "--timeout", "1s"], "--timeout"),
        (&["--delay", "2s"], "--delay"),
        (&["--services", "200"], "2000000 services"),
        (&["--zombies", "1"], "add --services"),
        (&["--services", "1", "--zombies", "100%"], "too few for"),
    ] {
        let refused = run(arguments);
        let error = String::from_utf8_lossy(&refused.stderr).into_owned();
        assert_eq!(refused.status.code(), Some(2), "{arguments:?}: {error}");
        assert!(error.contains(said), "{arguments:?}: {error}");
    }
    let config = run(&["--targets", "5", "--with", "engine: socket", "--print-config"]);
    assert!(config.status.success());
    let config = String::from_utf8(config.stdout).unwrap();
    assert!(config.starts_with("engine: socket\nkeys: none\ndefaults: {interval: 1s"), "{config}");
}

#[test]
fn lack_of_root_is_reported() {
    require_root!();
    let refused = heartprobe_as_nobody().arg("simulate").output().unwrap();
    let error = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert_eq!(refused.status.code(), Some(1));
    assert!(error.contains("needs root"), "{error}");
}
