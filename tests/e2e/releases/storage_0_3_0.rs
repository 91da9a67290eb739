//! A storage folder that version 0.3.0 has written. `answers.json` and `metrics.txt` have parts of
//! what that version answered just before it was stopped. Change none of these files.
//!
//! One host never answered, one was down for a while, and one was marked as known dead. At the end
//! the rack r1 and one host of r2 were down, and the job `backup` had failed with output.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_tests::{
    daemon::{Daemon, folder, reflect},
    metrics::Scrape,
    net::Net,
    repository, require_root,
    server::{Server, VALID},
};
use serde_json::{Map, Value};

use crate::{
    paging::incidents::until_recorded,
    releases::storage_0_2_0::{assert_has, let_pings_pass, replace_in, run},
};

const DEAD_RACK: &str = "198.19.1.0/24";

/// The files of a release that has lived through this story.
pub struct Recording {
    /// Relative to this file.
    pub folder: &'static str,
    /// When the monitor was stopped, or last recorded that it ran, ns since the Unix epoch.
    pub stopped: u64,
    /// The offset of its monotonic clock, likewise.
    pub clock_offset: u64,
    /// The end of the period that `answers.json` asks about.
    pub until: &'static str,
}

impl Recording {
    fn file(&self, name: &str) -> PathBuf {
        repository("tests/e2e/releases").join(self.folder).join(name)
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.file(name)).unwrap()
    }

    /// Returns the released answers of the API by their paths.
    pub fn answers(&self) -> Map<String, Value> {
        serde_json::from_str(&self.read("answers.json")).unwrap()
    }
}

/// Copies the storage, makes its verdicts fresh, and returns its configuration.
pub fn copy_storage(recording: &Recording, to: &Path) -> String {
    run(Command::new("cp").arg("-RT").arg(recording.file("storage")).arg(to));
    // Its time says until when the history is complete, and git does not keep it.
    for events in fs::read_dir(to.join("events")).unwrap() {
        let events = File::open(events.unwrap().path()).unwrap();
        events.set_modified(UNIX_EPOCH + Duration::from_nanos(recording.stopped)).unwrap();
    }
    let now = UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64;
    let verdicts = to.join("verdicts.json");
    run(Command::new("gzip").arg("-d").arg(to.join("verdicts.json.gz")));
    // A monitor that was killed has last saved them at their last change.
    let saved: Value = serde_json::from_slice(&fs::read(&verdicts).unwrap()).unwrap();
    for time in [saved["time"].as_u64().unwrap(), recording.clock_offset] {
        replace_in(&verdicts, &time.to_string(), &(time + now - recording.stopped).to_string());
    }
    run(Command::new("gzip").arg(verdicts));
    let config = fs::read_to_string(to.join("heartprobe.yml")).unwrap();
    // A new period counts from now, so no job is overdue however old these files get.
    config
        .replace("every: 30d", "every: 31d")
        .replace("/tmp/messages", to.join("messages").to_str().unwrap())
}

/// Returns the labels and values of the open incidents. Other labels would be another alert.
fn alerts(scrape: &Scrape) -> Vec<String> {
    let open = scrape.all("heartprobe_incident_affected", &[]).filter(|sample| sample.value > 0.0);
    let mut alerts: Vec<_> =
        open.map(|sample| format!("{:?} {}", sample.labels, sample.value)).collect();
    alerts.sort();
    alerts
}

/// Checks that exactly the released alerts fire, and that the log has no complaint about the
/// storage. Returns the scrape.
pub fn assert_same_alerts(recording: &Recording, daemon: &Daemon<'_>) -> Scrape {
    let scrape = daemon.scrape();
    let released = Scrape::parse(&recording.read("metrics.txt"));
    assert_eq!(alerts(&scrape), alerts(&released), "{}", daemon.log());
    for complaint in
        ["incident opened", "cannot read", "cannot use", "set aside", "too old", "damaged"]
    {
        assert_eq!(daemon.lines_with(complaint), [""; 0]);
    }
    scrape
}

/// The releases counted the outage of the known dead host as maintenance. Checks that this time
/// has moved to the downtime of a `row`, and removes the `released` figures that follow from it.
fn assert_silence_is_downtime(row: &Value, released: &mut Value) {
    let released = released.as_object_mut().unwrap();
    let [down, maintenance] = ["down_seconds", "maintenance_seconds"]
        .map(|key| row[key].as_f64().unwrap() - released.remove(key).unwrap().as_f64().unwrap());
    assert!(down > 60.0 && (down + maintenance).abs() < 0.001, "{row:#}");
    for key in ["availability", "mean_outage_seconds", "longest_outage_seconds", "cause"] {
        released.remove(key);
    }
}

#[test]
fn storage_of_0_3_0_is_opened_whole_and_its_incidents_continue() {
    require_root!();
    assert_continued(&Recording {
        folder: "storage_0_3_0",
        stopped: 1_798_601_835_252_258_202,
        clock_offset: 1_798_598_414_142_271_280,
        until: "2026-12-30T03:37:00Z",
    });
}

pub fn assert_continued(recording: &Recording) {
    let scrape = assert_continued_after_kill(recording);
    assert!(scrape.pongs("198.19.3.2") > Some(190), "counters go on");
}

/// Checks all that outlasts a kill, and returns a scrape of the new monitor.
pub fn assert_continued_after_kill(recording: &Recording) -> Scrape {
    let net = Net::new();
    let files = folder();
    let config = copy_storage(recording, files.path());
    let messages = files.path().join("messages");
    let _reflector = reflect(&net.fleet);
    let _shop = Server::start(&net.fleet, "198.19.4.1:443", Some(VALID));
    for hosts in [DEAD_RACK, "198.19.2.3", "198.19.3.5", "198.19.3.6"] {
        net.fleet.ip(&format!("route add blackhole {hosts} table local"));
    }
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    // Longer than it takes to judge every host, to open an incident, and to resolve one.
    let_pings_pass(&daemon, 16);

    for (path, released) in &mut recording.answers() {
        let answer = daemon.json(path);
        // Version 0.3.0 did not record which of its windows were silences.
        if path.starts_with("report?by=") && recording.folder != "storage_0_3_0" {
            assert_silence_is_downtime(&answer["total"], &mut released["total"]);
            assert_silence_is_downtime(&answer["groups"][1], &mut released["groups"][1]);
        }
        assert_has(&answer, released, path);
    }
    let behind = daemon.json(&format!("events?state=unknown&until={}", recording.until));
    assert_eq!(behind["events"][0]["behind"], true);
    let scrape = assert_same_alerts(recording, &daemon);
    net.fleet.ip(&format!("route del blackhole {DEAD_RACK} table local"));
    until_recorded(&messages, &["end rack=r1"]);
    scrape
}
