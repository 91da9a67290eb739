//! Targets in files of their own: whatever becomes of the files, the daemon follows them, and nobody waits for them.

use std::{fs, path::PathBuf, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, folder, heartprobe},
    dns::Dns,
    lease::Lease,
    metrics::Scrape,
    net::Net,
    peer::Host,
    process::poll,
    require_root,
};
use rustix::{
    fs::{CWD, Mode, mkfifoat},
    process::Signal,
};
use tempfile::TempDir;

const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];

/// In which the daemon has noticed a file, planned a fleet and judged it.
const NOTICED: Duration = Duration::from_secs(10);

/// Returns a configuration whose group `found` has its targets from `t/*.yml`, and `other` from `other/a.json`.
fn config(targets: &[&str]) -> String {
    format!(
        "defaults: {{interval: 250ms, timeout: 200ms, late_after: 80ms}}
groups:
- {{name: test, targets: [{}]}}
- {{name: found, labels: {{dc: ams}}, file_sd_configs: [{{files: ['t/*.yml']}}]}}
- {{name: other, file_sd_configs: [{{files: [other/a.json]}}]}}
",
        targets.join(", ")
    )
}

/// Folders of targets beside a configuration.
struct Files(PathBuf);

impl Files {
    /// In a folder that is to be the daemon's.
    fn new() -> (TempDir, Self) {
        let folder = folder();
        let files = Self(folder.path().to_owned());
        for name in ["t", "other"] {
            fs::create_dir(files.0.join(name)).unwrap();
        }
        (folder, files)
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.join(file), text).unwrap();
    }

    /// Lists these hosts in a file, which is replaced at once.
    fn list(&self, file: &str, hosts: &[&str]) {
        let quoted: Vec<_> = hosts.iter().map(|host| format!("\"{host}\"")).collect();
        self.write("new", &format!("[{{\"targets\": [{}]}}]", quoted.join(", ")));
        fs::rename(self.0.join("new"), self.0.join(file)).unwrap();
    }
}

/// Waits until these hosts are up and no others are targets.
fn until_only(daemon: &Daemon<'_>, what: &str, hosts: &[&str]) -> Scrape {
    daemon.until(what, NOTICED, |scrape| {
        let is_right = |host: &&str| {
            let wanted = hosts.contains(host).then_some(State::Up);
            scrape.state(host) == wanted
        };
        HOSTS.iter().all(is_right)
    })
}

#[test]
fn changes_of_a_target_file_are_followed() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let (folder, files) = Files::new();
    files.write(
        "t/a.yml",
        &format!("- targets: [{}]\n  labels: {{rack: r7, __meta_id: 3}}", HOSTS[0]),
    );
    let daemon = Daemon::run_in(folder, &net.monitor, &config(&[]));
    let scrape = until_only(&daemon, "the file of the start", &HOSTS[..1]);
    let labels = [("group", "found"), ("dc", "ams"), ("rack", "r7")];
    assert_eq!(scrape.metric("heartprobe_target_up", &labels), Some(1.0));
    assert!(!daemon.metrics().contains("__meta"));

    files.list("t/b.yml", &HOSTS[1..2]);
    let before = until_only(&daemon, "a second file", &HOSTS[..2]);
    assert!(before.pongs(HOSTS[0]) >= scrape.pongs(HOSTS[0]), "the first goes on");

    files.write("t/a.yml", "- targets: [198.19.0.1\n");
    daemon.until_logged("targets stay as they were");
    daemon.holds(HOSTS[0], State::Up, 4);
    let file = files.0.join("t/a.yml");
    let read_well = |scrape: &Scrape| {
        let labels = [("group", "found"), ("filename", file.to_str().unwrap())];
        scrape.count("heartprobe_file_sd_last_read_successful", &labels)
    };
    assert_eq!(read_well(&daemon.scrape()), Some(0));
    assert!(daemon.scrape().sum("heartprobe_file_sd_read_errors_total", &[]) > 0);

    files.list("t/a.yml", &HOSTS[2..]);
    let scrape = until_only(&daemon, "it is mended", &HOSTS[1..]);
    assert_eq!(read_well(&scrape), Some(1));
    daemon.logged_once("a.yml are up to date again");
    fs::remove_file(&file).unwrap();
    let scrape = until_only(&daemon, "it is gone", &HOSTS[1..2]);
    assert_eq!(read_well(&scrape), None);
    assert_eq!(scrape.changes_to("dead"), 0);

    // A file that exceeds the limit changes nothing, and all else goes on.
    files.write("t/c.yml", "- targets: [10.0.0.0/11]");
    daemon.until_logged("a monitor takes 1048576");
    daemon.reload(&config(&HOSTS[2..]).replace("'t/*.yml'", "t/b.yml"));
    until_only(&daemon, "a reload without it", &HOSTS[1..]);
}

#[test]
fn hosts_with_one_name_are_all_probed() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let (folder, files) = Files::new();
    let rule = "relabel_configs: [{target_label: target, replacement: db}]";
    let text = config(&[]).replace("['t/*.yml']}]", &format!("['t/*.yml']}}], {rule}"));
    files.list("t/a.yml", &HOSTS[..1]);
    files.list("t/b.yml", &HOSTS[1..2]);
    let daemon = Daemon::run_in(folder, &net.monitor, &text);
    let until_up = |host: &str| {
        daemon
            .until(host, NOTICED, |scrape| scrape.state(&format!("db@{host}")) == Some(State::Up));
    };
    HOSTS[..2].iter().copied().for_each(until_up);
    let is_probed = |scrape: &Scrape, file: &str| {
        let file = files.0.join(file);
        let labels = [("group", "found"), ("filename", file.to_str().unwrap())];
        scrape.count("heartprobe_file_sd_last_read_successful", &labels) == Some(1)
    };
    let scrape = daemon.scrape();
    assert!(is_probed(&scrape, "t/a.yml") && is_probed(&scrape, "t/b.yml"));

    files.list("t/a.yml", &[HOSTS[2], HOSTS[1], HOSTS[0]]);
    HOSTS[..3].iter().rev().copied().for_each(until_up);

    // One host that is listed twice has no namesake.
    files.list("t/a.yml", &HOSTS[1..2]);
    daemon.until("the name is plain", NOTICED, |scrape| scrape.state("db") == Some(State::Up));
}

#[test]
fn parent_missing_in_all_files_is_reported_once() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let (folder, files) = Files::new();
    let text = config(&HOSTS[..1]).replace("name: test", "name: test, parents: [found/switch-3]");
    let daemon = Daemon::run_in(folder, &net.monitor, &text);
    until_only(&daemon, "without any file", &HOSTS[..1]);
    files.list("t/a.yml", &HOSTS[1..]);
    until_only(&daemon, "with a file that does not list it", &HOSTS);
    daemon.logged_once("198.19.0.1: its parent found/switch-3 is not a target");
}

#[test]
fn rapidly_changing_files_delay_nothing() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let (folder, files) = Files::new();
    let daemon = Daemon::run_in(folder, &net.monitor, &config(&HOSTS[..1]));
    let before = daemon.until_state(HOSTS[0], State::Up);
    // As fast as a test may write: some hundred a second, none like the one before.
    for round in 0..2000 {
        let hosts: Vec<_> =
            (0..20).map(|host| format!("198.18.{}.{host}", 64 + round % 60)).collect();
        let hosts: Vec<&str> = hosts.iter().map(String::as_str).collect();
        files.list(&format!("t/{}.yml", round % 7), &hosts);
        std::thread::sleep(Duration::from_millis(5));
    }
    for file in 0..7 {
        files.list(&format!("t/{file}.yml"), &HOSTS[1..2]);
    }
    // The host is listed as soon as the first of these files is read.
    let scrape = daemon.until("the last ones count, each host once", NOTICED, |scrape| {
        let targets = |group| scrape.sum("heartprobe_targets", &[("group", group)]);
        HOSTS.map(|host| scrape.state(host)) == [Some(State::Up), Some(State::Up), None]
            && [targets("test"), targets("found")] == [1, 1]
    });
    let deaths = [("group", "test"), ("state", "dead")];
    assert_eq!(scrape.count("heartprobe_state_changes_total", &deaths), Some(0));
    assert_eq!(scrape.missed(HOSTS[0]), Some(0));
    assert!(scrape.pings(HOSTS[0]) > before.pings(HOSTS[0]));
    assert_eq!(daemon.lines_with("level=ERROR").len(), 0, "{}", daemon.log());
}

/// A file on a dead disk, DNS that is silent, a configuration that never comes: each alone, and all at once.
#[test]
fn hanging_source_delays_nothing_else() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let dns = Dns::start(&net.monitor);
    dns.silence(true);
    let (folder, files) = Files::new();
    files.list("t/a.yml", &["nobody.example.org"]);
    files.list("other/a.json", &HOSTS[1..2]);
    let text = config(&HOSTS[..1]);
    let daemon = Daemon::run_by_in(dns.heartprobe(), folder, &net.monitor, &text);
    until_only(&daemon, "with DNS that is silent", &HOSTS[..2]);

    let lease = Lease::take(&files.0.join("t/a.yml"));
    fs::rename(files.0.join("t/a.yml"), files.0.join("t/b.yml")).unwrap();
    let wanted = poll(NOTICED, || lease.is_wanted().then_some(()));
    wanted.expect("the daemon reads the file");
    files.list("other/a.json", &HOSTS[2..]);
    let hosts = [HOSTS[0], HOSTS[2]];
    until_only(&daemon, "with a file that hangs", &hosts);
    daemon.reload(&config(&HOSTS[..2]));
    until_only(&daemon, "a reload beside it", &HOSTS);

    let configuration = files.0.join("heartprobe.yml");
    fs::remove_file(&configuration).unwrap();
    mkfifoat(CWD, &configuration, Mode::RUSR | Mode::WUSR).unwrap();
    daemon.signal(Signal::HUP);
    files.list("other/a.json", &[]);
    until_only(&daemon, "with a configuration that does not come", &HOSTS[..2]);
    daemon.holds(HOSTS[0], State::Up, 4);

    // The blocked reader continues.
    fs::write(&configuration, config(&HOSTS[2..])).unwrap();
    until_only(&daemon, "the configuration comes", &HOSTS[2..]);
    fs::rename(files.0.join("t/b.yml"), files.0.join("t/c.yml")).unwrap();
    drop(lease);
    files.list("t/b.yml", &HOSTS[..1]);
    let scrape = until_only(&daemon, "the file comes", &[HOSTS[0], HOSTS[2]]);
    assert_eq!(scrape.changes_to("dead"), 0);
}

#[test]
fn check_config_reports_file_errors_and_counts_targets() {
    let (folder, files) = Files::new();
    files.write("heartprobe.yml", &config(&HOSTS[..1]));
    let check = || {
        let mut command = heartprobe();
        command.args(["check-config", "--no-dns", "--config.file"]);
        let output = command.arg(folder.path().join("heartprobe.yml")).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    };
    files.write("t/a.yml", "- targets: [198.18.0.0/24]\n");
    let (code, report, _) = check();
    assert_eq!(code, Some(0));
    assert!(report.contains("\n255 targets\n"), "{report}");
    assert!(report.contains("other/a.json"), "it is not there yet: {report}");

    assert!(!report.contains("parent"), "{report}");

    let text = config(&HOSTS[..1]).replace("name: test", "name: test, parents: [found/switch-3]");
    files.write("heartprobe.yml", &text);
    let (code, report, _) = check();
    assert_eq!(code, Some(0));
    assert!(
        report.contains("warning: test/198.19.0.1: its parent found/switch-3 is not a target"),
        "{report}"
    );

    let wrapped = "- {targets: [198.18.1.1], labels: {note: \"two\\nlines\"}}\n";
    files.write("t/b.yml", wrapped);
    assert_eq!(check().0, Some(0));

    files.write("t/b.yml", "- targets: [198.18.1.1, patch panel]\n");
    let (code, report, errors) = check();
    assert_eq!(code, Some(2));
    assert!(report.contains("256 targets"), "{report}");
    assert!(errors.contains("t/b.yml:1:25: [0].targets[1]: "), "{errors}");

    files.write("t/b.yml", "- targets:\n  - 198.18.1.300\n");
    let (code, _, errors) = check();
    assert_eq!(code, Some(2));
    assert!(errors.contains("t/b.yml:2:5: [0].targets[0]: "), "{errors}");
}
