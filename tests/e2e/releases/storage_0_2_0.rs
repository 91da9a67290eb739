//! A storage folder that version 0.2.0 has written. `answers.json` and `metrics.txt` have parts of what that version answered just before
//! it was stopped. Change none of these files.
//!
//! In its two minutes one host was down for a while, one was removed, and two were in maintenance. At the end the rack r1 and one host
//! of r2 were down, the job `backup` had failed, and a rule had announced these three incidents.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    metrics::Scrape,
    net::Net,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::paging::incidents::{json, until_open};

const WITHIN: Duration = Duration::from_secs(40);

/// When the monitor was stopped, and the offset of its monotonic clock, ns since the Unix epoch.
const STOPPED: u64 = 1_798_521_844_094_537_314;
const CLOCK_OFFSET: u64 = 1_798_520_538_599_597_212;

const DEAD_RACK: &str = "198.19.1.0/24";
const DEAD_HOST: &str = "198.19.2.3";

/// The open incidents with their ids, in the order of [`until_open`].
const OPEN: [(&str, &str); 3] = [
    ("down rack=r1", "a40737dd3668"),
    ("down target=web/198.19.2.3", "c84329f169c8"),
    ("job job=backup", "285568ad236f"),
];

fn released(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("e2e/releases/storage_0_2_0").join(name)
}

pub fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?}");
}

pub fn replace_in(file: &Path, old: &str, new: &str) {
    let text = fs::read_to_string(file).unwrap();
    assert!(text.contains(old), "{old}: {text}");
    fs::write(file, text.replace(old, new)).unwrap();
}

/// Copies the storage, and moves what expires: the verdicts get this age, and maintenance lasts for years.
fn copy_storage(to: &Path, age: Duration) {
    run(Command::new("cp").arg("-RT").arg(released("storage")).arg(to));
    // Its time says until when the history is complete, and git does not keep it.
    let events = File::open(to.join("events/1798521702257.events")).unwrap();
    events.set_modified(SystemTime::UNIX_EPOCH + Duration::from_nanos(STOPPED)).unwrap();

    let saved = (SystemTime::UNIX_EPOCH + age).elapsed().unwrap().as_nanos() as u64;
    let verdicts = to.join("verdicts.json");
    run(Command::new("gzip").arg("-d").arg(to.join("verdicts.json.gz")));
    for time in [STOPPED, CLOCK_OFFSET] {
        replace_in(&verdicts, &time.to_string(), &(time + saved - STOPPED).to_string());
    }
    run(Command::new("gzip").arg(verdicts));

    replace_in(&to.join("maintenance.json"), "2026-12-29T07:21:48Z", "2100-01-01T00:00:00Z");
}

/// Starts the fleet as it was left, and a monitor on the storage in `files`. The rule writes its messages to a file there.
fn resume(net: &Net, files: tempfile::TempDir) -> (Process, Daemon<'_>) {
    let reflector = Process::start(&net.fleet, heartprobe().arg("reflect"));
    for hosts in [DEAD_RACK, DEAD_HOST] {
        net.fleet.ip(&format!("route add blackhole {hosts} table local"));
    }
    let config = fs::read_to_string(released("storage/heartprobe.yml")).unwrap();
    // A new period counts from now, so no job is overdue however old these files get.
    let config = config
        .replace("every: 30d", "every: 31d")
        .replace("/tmp/messages", files.path().join("messages").to_str().unwrap());
    (reflector, Daemon::run_in(files, &net.monitor, &config))
}

/// Asserts that an answer has all that the released one had. It may have more fields.
#[track_caller]
pub fn assert_has(answer: &Value, released: &Value, place: &str) {
    match released {
        Value::Object(fields) => {
            for (name, field) in fields {
                assert_has(&answer[name], field, &format!("{place} {name}"));
            }
        }
        Value::Array(items) => {
            assert_eq!(answer.as_array().map(Vec::len), Some(items.len()), "{place}: {answer:#}");
            for (number, item) in items.iter().enumerate() {
                assert_has(&answer[number], item, &format!("{place} {number}"));
            }
        }
        _ => assert_eq!(answer, released, "{place}"),
    }
}

/// Waits until a healthy host has been sent so many more pings.
pub fn let_pings_pass(daemon: &Daemon<'_>, pings: u64) {
    let sent = |scrape: &Scrape| scrape.pings("198.19.3.2").unwrap();
    let enough = sent(&daemon.scrape()) + pings;
    daemon.until("more pings", WITHIN, |scrape| sent(scrape) >= enough);
}

/// Asserts that exactly the released incidents are open, and that Prometheus sees the same alerts.
#[track_caller]
fn assert_continued(daemon: &Daemon<'_>) {
    let open = until_open(daemon, &OPEN.map(|(name, _)| name));
    let ids: Vec<_> = open.iter().map(|incident| &incident["id"]).collect();
    assert_eq!(ids, OPEN.map(|(_, id)| id), "{}", daemon.log());
    let before = Scrape::parse(&fs::read_to_string(released("metrics.txt")).unwrap());
    let now = daemon.scrape();
    for (_, id) in OPEN {
        let [before, now] = [&before, &now].map(|scrape| {
            let wanted = [("id", id)];
            let samples = scrape.all("heartprobe_incident_affected", &wanted);
            samples.map(|sample| (sample.labels.clone(), sample.value)).collect::<Vec<_>>()
        });
        assert_eq!(now, before, "other labels would be another alert");
    }
}

/// Upgrades a monitor whose verdicts have this age.
fn incidents_continue_after(age: Duration) {
    let net = Net::new();
    let files = folder();
    copy_storage(files.path(), age);
    let messages = files.path().join("messages");
    let (_reflector, daemon) = resume(&net, files);
    // Longer than it takes to judge every host, to open an incident, and to resolve one.
    let_pings_pass(&daemon, 16);
    assert_continued(&daemon);
    assert_eq!(daemon.lines_with("incident opened"), [""; 0]);

    // Now from the files that this version has written.
    let daemon = daemon.restart(Signal::TERM);
    let_pings_pass(&daemon, 6);
    assert_continued(&daemon);

    for hosts in [DEAD_RACK, DEAD_HOST] {
        net.fleet.ip(&format!("route del blackhole {hosts} table local"));
    }
    let mut beat = heartprobe();
    beat.args("beat --to 127.0.0.1 --job backup".split(' '));
    assert!(Process::start(&net.monitor, &mut beat).exit(WITHIN).success());
    until_open(&daemon, &[]);
    let all = json(&daemon, "incidents?since=2026-12-29T05:22:10Z");
    let mut ids: Vec<_> = all["incidents"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| one["id"].as_str().unwrap())
        .collect();
    ids.sort_unstable();
    assert_eq!(ids, [OPEN[2].1, OPEN[0].1, OPEN[1].1], "{all:#}");
    let text = || fs::read_to_string(&messages).unwrap_or_default();
    poll(WITHIN, || (text().lines().count() >= OPEN.len()).then_some(()));
    let mut sent: Vec<_> = text().lines().map(str::to_owned).collect();
    sent.sort_unstable();
    assert_eq!(sent, ["end job=backup", "end rack=r1", "end target=web/198.19.2.3"]);
}

#[test]
fn incidents_of_0_2_0_continue_after_an_upgrade() {
    require_root!();
    incidents_continue_after(Duration::ZERO);
}

#[test]
fn incidents_of_0_2_0_continue_although_its_verdicts_have_expired() {
    require_root!();
    incidents_continue_after(Duration::from_hours(2));
}

#[test]
fn storage_of_0_2_0_is_opened_whole() {
    require_root!();
    let net = Net::new();
    let files = folder();
    copy_storage(files.path(), Duration::ZERO);
    let (_reflector, daemon) = resume(&net, files);
    let_pings_pass(&daemon, 2);
    let answers: Value =
        serde_json::from_slice(&fs::read(released("answers.json")).unwrap()).unwrap();
    for (path, released) in answers.as_object().unwrap() {
        assert_has(&json(&daemon, path), released, path);
    }
    assert!(daemon.scrape().pongs("198.19.3.2") > Some(140), "counters go on");
    daemon.logged_once("2 targets keep their verdicts");
    for complaint in ["cannot use", "set aside", "too old", "damaged"] {
        assert_eq!(daemon.lines_with(complaint), [""; 0]);
    }
}

#[test]
fn damage_to_the_storage_is_logged_and_named_in_answers() {
    require_root!();
    let net = Net::new();
    let files = folder();
    copy_storage(files.path(), Duration::ZERO);
    let [events, roster, incidents, latency] = [
        "events/1798521702257.events",
        "roster/newer.1",
        "incidents/ended.jsonl",
        "latency/1m/1798521660.0",
    ];
    for (name, at) in [(events, 100), (roster, 10), (incidents, 1), (latency, 0)] {
        let file = files.path().join(name);
        let mut bytes = fs::read(&file).unwrap();
        bytes[at] ^= 0x55;
        fs::write(file, bytes).unwrap();
    }
    let (_reflector, daemon) = resume(&net, files);
    let is_damaged = |name: &str| format!("{name} is damaged");
    for name in [events, roster, incidents] {
        daemon.until_logged(&is_damaged(name));
    }
    let time = "since=2026-12-29T05:19:00Z&until=2026-12-29T05:24:00Z";
    let report = json(&daemon, &format!("report?{time}"));
    let graph = json(&daemon, &format!("latency?group=web&step=1m&{time}"));
    for name in [events, roster, incidents, latency] {
        let note = if name == latency { &graph["damage"] } else { &report["missing"] };
        assert!(note.to_string().contains(&is_damaged(name)), "{name}: {note}");
        daemon.logged_once(&is_damaged(name));
    }
}
