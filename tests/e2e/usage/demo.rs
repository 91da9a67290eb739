//! `heartprobe demo`, as root and as an ordinary user, with and without a terminal.

use std::{fs, os::unix::fs::PermissionsExt as _, process::Command, time::Duration};

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, heartprobe, heartprobe_as_nobody},
    http,
    metrics::Scrape,
    net::Net,
    process::{Process, eventually},
    require_root,
    seccomp::{Instead, deny},
};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::views::{
    top::{SIZES, Screen},
    web_access::begin_maintenance,
};

/// Longer than the story.
const WITHIN: Duration = Duration::from_mins(3);

const ALL_UP: &str = "2025 of 2025 hosts are up";

/// Starts the demo, and returns it with the folder for its temporary files.
fn start(net: &Net, mut program: Command) -> (Process, TempDir) {
    let temporary = folder();
    fs::set_permissions(&temporary, fs::Permissions::from_mode(0o777)).unwrap();
    program.arg("demo").env("TMPDIR", temporary.path());
    (Process::start(&net.monitor, program.env_remove("RUST_LOG")), temporary)
}

fn until_printed(demo: &Process, text: &str) {
    let is_printed = eventually(WITHIN, || demo.stdout().contains(text));
    assert!(is_printed, "no {text:?} in\n{}{}", demo.stdout(), demo.stderr());
}

#[test]
fn story_has_six_incidents_for_an_ordinary_user() {
    require_root!();
    let net = Net::new();
    let (mut demo, temporary) = start(&net, heartprobe_as_nobody());
    until_printed(&demo, "timed by sockets: eBPF needs root; run sudo ");
    until_printed(&demo, "timed out after 1 s");
    until_printed(&demo, "db-1777: drained by rule drain");
    until_printed(&demo, "db-1777: rule restart runs its command");
    until_printed(&demo, "db-1777: no longer drained by rule drain");
    until_printed(&demo, "resolved: job=");
    until_printed(&demo, "resolved: rack=r22");
    until_printed(&demo, "resolved: site=lon");
    let printed = demo.stdout();
    let incidents = printed.lines().filter_map(|line| {
        let (before, summary) = line.split_once(" incident: ")?;
        Some((before.rsplit(' ').next()?, summary.split(": ").next()?))
    });
    let expected = [
        ("critical", "rack=r07"),
        ("critical", "postgres on db-1777"),
        ("warning", "cache-0269"),
        ("critical", "rack=r22<>*"),
        ("warning", "backup failed with status 1"),
    ];
    // The reroute lasts through several scenes.
    let (reroutes, others): (Vec<_>, Vec<_>) =
        incidents.partition(|&(_, scope)| scope == "site=lon");
    assert_eq!(reroutes, [("warning", "site=lon")], "{printed}");
    assert_eq!(others, expected, "{printed}");
    assert_eq!(printed.matches("resolved: ").count(), 6, "{printed}");
    assert!(!printed.contains('\x1b'), "{printed:?}");

    let get = |path| http::get(&net.monitor, Daemon::web(), path).unwrap();
    let scrape = Scrape::of(&get("/metrics")).unwrap();
    for state in ["overloaded", "critical", "dead", "zombie"] {
        assert!(scrape.changes_to(state) > 0, "no host was {state}");
    }
    // Only the stored history knows of the reboot, which opened no incident.
    let events = get("/api/v1/events?target=web-1201&group=web");
    let events: Value = serde_json::from_str(&events.body).unwrap();
    assert!(
        events["events"].as_array().unwrap().iter().any(|event| event["to"] == "dead"),
        "{events}"
    );

    demo.signal(Signal::INT);
    assert_eq!((demo.exit(WITHIN).code(), &*demo.stderr()), (Some(0), ""));
    assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0);
}

#[test]
fn root_gets_ebpf_and_sigkill_leaves_nothing_in_the_network() {
    require_root!();
    let net = Net::new();
    let network = || {
        let links = net.monitor.ip("-oneline link").lines().count();
        (links, net.monitor.ip("-4 route show table all"))
    };
    let before = network();
    let mut program = heartprobe();
    // It needs no other program, such as `ip`.
    program.env("PATH", "/nonexistent");
    let (mut demo, _temporary) = start(&net, program);
    until_printed(&demo, "timed by eBPF (TC)");
    until_printed(&demo, ALL_UP);
    until_printed(&demo, " ms, 99th percentile ");
    until_printed(&demo, "slowest: ");
    let metrics = || http::get(&net.monitor, Daemon::web(), "/metrics");
    let scrape = Scrape::of(&metrics().unwrap()).unwrap();
    assert_eq!(scrape.sum("heartprobe_engine_info", &[("receive", "tc")]), 1);
    assert_eq!(network(), before);
    demo.signal(Signal::KILL);
    demo.exit(WITHIN);
    assert_eq!(network(), before);
    assert!(metrics().is_err());
}

#[test]
fn sockets_take_over_where_a_container_denies_a_system_call() {
    const BPF_MAP_CREATE: i32 = 0;
    require_root!();
    for (call, argument, errno, reason) in [
        (libc::SYS_unshare, libc::CLONE_NEWNET, libc::EPERM, "namespaces are denied; for eBPF"),
        (libc::SYS_bpf, BPF_MAP_CREATE, libc::ENOSYS, "this kernel has no eBPF"),
    ] {
        let net = Net::new();
        let mut program = heartprobe();
        deny(&mut program, call, argument, Instead::Fail(errno));
        let (demo, _temporary) = start(&net, program);
        until_printed(&demo, &format!("timed by sockets: {reason}"));
        until_printed(&demo, ALL_UP);
    }
}

#[test]
fn screen_stays_intact_while_a_rack_fails() {
    require_root!();
    for size in SIZES {
        let net = Net::new();
        let screen = Screen::run(&net, "demo", size);
        screen.until_shown(&[
            "http://127.0.0.1:9862",
            "timed by eBPF (TC)",
            "The switch of rack r07 fails. 81 hosts fall silent: one incident, not 81.",
            "critical rack=r07: 81 of 81 hosts down",
            "q quit",
        ]);
        screen.quit();
    }
}

#[test]
fn screen_shows_the_drain_and_the_restart_of_the_hung_service() {
    require_root!();
    let net = Net::new();
    let screen = Screen::run(&net, "demo", SIZES[1]);
    // Each wait is shorter than the time until the hang.
    for text in ["1/6", "2/6", "reboots", "3/6"] {
        screen.until_shown(&[text]);
    }
    screen.until_shown(&["action", "drained by rule drain"]);
    screen.until_shown(&["action", "rule restart"]);
    screen.quit();
}

#[test]
fn page_shows_the_timing_and_the_story() {
    require_root!("chromedriver", "chromium");
    let net = Net::new();
    let browser = Browser::start(&net.monitor);
    let (demo, _temporary) = start(&net, heartprobe());
    until_printed(&demo, ALL_UP);
    browser.open(&format!("http://{}/", Daemon::web()));
    browser.until("document.body.innerText.includes('Replies are timed by eBPF (TC)')");
    browser.until("document.querySelector('#story').innerText.includes('/6 ')");
    // Steps of a minute would take longer than the browser waits.
    browser.until(
        "document.querySelectorAll('.sites .median')[2].getAttribute('d').split('H').length > 3",
    );
}

#[test]
fn buttons_work_with_and_without_root() {
    require_root!("chromedriver", "chromium");
    for program in [heartprobe(), heartprobe_as_nobody()] {
        let net = Net::new();
        let browser = Browser::start(&net.monitor);
        let (demo, _temporary) = start(&net, program);
        until_printed(&demo, "hosts are up");
        browser.open(&format!("http://{}/?group=cache", Daemon::web()));
        begin_maintenance(&browser);
        let windows = http::get(&net.monitor, Daemon::web(), "/api/v1/maintenance").unwrap();
        assert!(windows.body.contains(r#""author":"root""#), "{}", windows.body);

        let mut command = heartprobe_as_nobody();
        command.args(["maintenance", "end", "cache"]);
        let ended = net.monitor.enter(|| command.output()).unwrap();
        assert!(ended.status.success(), "{ended:?}");
    }
}

#[test]
fn closing_the_terminal_removes_the_storage() {
    require_root!();
    let net = Net::new();
    let screen = Screen::run(&net, "demo", SIZES[0]);
    screen.until_shown(&["timed by"]);
    let temporary = screen.close();
    let has_storage =
        || fs::read_dir(&temporary).unwrap().any(|entry| entry.unwrap().path().is_dir());
    assert!(eventually(Duration::from_secs(30), || !has_storage()));
}

#[test]
fn healthy_fleet_shows_its_slow_rack() {
    require_root!();
    let net = Net::new();
    let screen = Screen::run(&net, "demo", SIZES[0]);
    screen.until_shown(&["median", "the lossiest and slowest", "rtt ms", "web-11", "▁"]);
    screen.quit();
}
