//! What happened, and how available the hosts were: `heartprobe events` and `heartprobe report`, also after a restart.

use std::{
    fs,
    process::Command,
    thread,
    time::{Duration, Instant, UNIX_EPOCH},
};

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::{Process, poll},
    racks::Racks,
    require_root,
};
use rustix::{
    fs::{CWD, Mode, mkfifoat},
    process::Signal,
};
use serde_json::Value;

const HOST: &str = "198.19.0.1";
const DEAD: &str = "198.19.0.2";

/// The time in which the history is noted to be complete, or tried again, and some slack.
const NOTED: Duration = Duration::from_secs(15);

/// Returns what a command that asks the monitor prints.
fn ask(net: &Net, arguments: &[&str]) -> String {
    let mut command = heartprobe();
    command.args(arguments);
    let output = net.monitor.enter(|| command.output()).unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn json(net: &Net, arguments: &[&str]) -> Value {
    let arguments = [arguments, &["--output", "json"]].concat();
    serde_json::from_str(&ask(net, &arguments)).unwrap()
}

#[test]
fn history_survives_a_killed_monitor() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, DEAD]));
    daemon.until_state(HOST, State::Up);
    daemon.until_state(DEAD, State::Dead);
    let dead = |net: &Net| json(net, &["events", "--state", "dead"])["events"].clone();
    let before = dead(&net);
    assert_eq!(before[0]["target"], DEAD);
    // It is on disk before long.
    let recorded = |scrape: &heartprobe_tests::metrics::Scrape| {
        scrape.count("heartprobe_events_recorded_timestamp_seconds", &[])
    };
    let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
    daemon.until("the event is recorded", NOTED, |scrape| recorded(scrape) > Some(now));

    let daemon = daemon.restart(Signal::KILL);
    assert_eq!(dead(&net), before);
    let list = ask(&net, &["events", "--target", DEAD, "--since", "1h"]);
    assert!(list.contains("critical -> dead"), "{list}");
    let nothing = ask(&net, &["events", "--until", "1h"]);
    assert_eq!(nothing, "no such events\n");

    let report = json(&net, &["report", "--since", "1h"]);
    let [worst, best] = [0, 1].map(|place| report["targets"][place].clone());
    assert_eq!((&worst["target"], &worst["outages"]), (&DEAD.into(), &1.into()));
    assert_eq!((&best["target"], &best["availability"]), (&HOST.into(), &1.0.into()), "{report}");
    assert_eq!(report["groups"][0]["down_seconds"], worst["down_seconds"]);
    let mut local = heartprobe();
    local.args(["report", "--since", "2001-02-03"]).env("TZ", "JST-9");
    let local = net.monitor.enter(|| local.output()).unwrap();
    assert!(local.stdout.starts_with(b"2001-02-02T15:00:00"), "{local:?}");
    let csv = ask(&net, &["report", "--csv"]);
    assert_eq!(csv.lines().count(), 4, "{csv}");

    let mut follow = heartprobe();
    follow.args(["events", "--follow", "--target", DEAD]);
    let follower = Process::start(&net.monitor, &mut follow);
    let until_shown = |text: &str| {
        let shown = poll(after(4), || follower.stdout().contains(text).then_some(()));
        assert!(shown.is_some(), "{text}\n{}", follower.stdout());
    };
    until_shown("critical -> dead");
    let _back = Host::start(&net.fleet, DEAD);
    daemon.until_state(DEAD, State::Up);
    until_shown("dead -> up");
}

#[test]
fn failing_disk_affects_only_the_history() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let events = folder.path().join("events");
    fs::write(&events, "no folder").unwrap();
    let daemon = Daemon::run_in(folder, &net.monitor, &fleet(&[DEAD]));
    daemon.until_logged("cannot save the events");
    daemon.until_state(DEAD, State::Dead);
    let list = ask(&net, &["events"]);
    assert!(list.contains("critical -> dead"), "from memory: {list}");
    fs::remove_file(events).unwrap();
    daemon.until("events are recorded again", NOTED, |scrape| {
        scrape.count("heartprobe_events_recorded_timestamp_seconds", &[]) > Some(0)
    });
    daemon.logged_once("cannot save the events");
}

#[test]
fn outage_during_a_full_disk_never_counts_as_uptime() {
    const RACK: &str = "198.19.0.0/25";
    require_root!("unshare");
    let net = Net::new();
    let folder = folder();
    let racks = Racks::start(&net, 0, 0);
    let events = folder.path().join("events");
    let events = events.display();
    let mount =
        format!("mkdir {events} && mount -t tmpfs -o size=64k none {events} && exec \"$0\" \"$@\"");
    let mut program = Command::new("unshare");
    program.args(["--mount", "sh", "-c", &mount]);
    program.arg(heartprobe().get_program());
    let config = format!("groups: [{{name: rack, probe: icmp, interval: 2s, targets: [{RACK}]}}]");
    let started = Instant::now();
    let daemon = Daemon::run_by_in(program, folder, &net.monitor, &config);
    let until_recorded = |after| {
        let metric = "heartprobe_events_recorded_timestamp_seconds";
        let scrape = daemon
            .until("events are recorded", 4 * NOTED, |scrape| scrape.count(metric, &[]) > after);
        scrape.count(metric, &[])
    };
    daemon.until_targets(126, "up", 4 * NOTED);
    until_recorded(Some(0));
    let filler = format!("/proc/{}/root{events}/filler", daemon.id());
    fs::write(&filler, vec![1; 64 << 10]).unwrap_err();

    racks.kill(RACK);
    daemon.until_targets(126, "dead", 4 * NOTED);
    let dead = Instant::now();
    daemon.until_logged("cannot save the events");
    // The outage spans several attempts to write.
    thread::sleep(2 * NOTED);
    let outage = dead.elapsed();
    let recorded = until_recorded(Some(0));
    racks.revive(RACK);
    daemon.until_targets(126, "up", 4 * NOTED);
    fs::remove_file(filler).unwrap();
    until_recorded(recorded);

    let total = daemon.json("report")["total"].take();
    let uptime = Duration::from_secs_f64(total["up_seconds"].as_f64().unwrap()) / 126;
    assert!(uptime + outage <= started.elapsed(), "{outage:?} {total}");
}

#[test]
fn hanging_disk_affects_only_the_history() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let events = folder.path().join("events");
    fs::create_dir(&events).unwrap();
    // Opening it blocks until the other end is opened.
    mkfifoat(CWD, events.join("1.events"), Mode::RWXU).unwrap();
    let mut daemon = Daemon::run_in(folder, &net.monitor, &fleet(&[DEAD]));
    daemon.until_state(DEAD, State::Dead);
    let list = ask(&net, &["events"]);
    assert!(list.contains("critical -> dead"), "from memory: {list}");
    daemon.signal(Signal::TERM);
    let status = daemon.exit(after(0) + Duration::from_secs(5));
    assert_eq!(status.code(), Some(0), "{}", daemon.log());
}

#[test]
fn maintenance_is_listed_only_on_request() {
    require_root!();
    let net = Net::new();
    let daemon = Daemon::run(&net.monitor, &fleet(&[DEAD]));
    daemon.until_state(DEAD, State::Dead);
    let add = ["maintenance", "add", DEAD, "--for", "1h", "--reason", "fan"];
    ask(&net, &add);
    let has_window = |arguments: &[&str]| ask(&net, arguments).contains("maintenance begins");
    let asked = || has_window(&["events", "--maintenance"]).then_some(());
    assert!(poll(NOTED, asked).is_some(), "{}", daemon.log());
    assert!(has_window(&["events", "--maintenance", "--csv"]));
    for format in [&[][..], &["--csv"], &["--output", "json"]] {
        assert!(!has_window(&[&["events"], format].concat()), "{format:?}");
    }
}
