//! What processes give up: their keys are not in core dumps, and neither strangers nor programs that they start get their rights.

use std::{
    fs,
    os::unix::fs::{MetadataExt as _, PermissionsExt as _},
    path::Path,
    process::Command,
    time::Duration,
};

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, folder, heartprobe, heartprobe_with_capabilities},
    net::Net,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";

/// No capabilities, as procfs shows them.
const NONE: &str = "0000000000000000";

/// Returns a field of `/proc/PID/status`, or of the same file of a thread.
fn field(process: &Path, name: &str) -> String {
    let status = fs::read_to_string(process.join("status")).unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.unwrap_or_else(|| panic!("no {name} in {status}")).trim_matches([':', '\t']).to_owned()
}

#[test]
fn commands_of_actions_get_no_capabilities() {
    require_root!("setpriv");
    let net = Net::new();
    let script = "grep ^CapEff /proc/self/status | tr -s '[:blank:]' ' '; stat --format 'memory of %U' /proc/$$/environ";
    let action = format!(
        "actions: [{{name: look, states: [dead], at_most: 100%, command: {{start: [sh, -c, \"{script}\"]}}}}]"
    );
    let config = format!("{}{action}\n", fleet(&[HOST]));
    let daemon = Daemon::run_by(heartprobe_with_capabilities(), &net.monitor, &config);
    let process = format!("/proc/{}", daemon.id());
    let process = Path::new(&process);
    assert_ne!(field(process, "CapEff"), NONE);
    // What cannot be dumped belongs to root (proc(5)).
    assert_eq!(process.join("environ").metadata().unwrap().uid(), 0);

    daemon.until_logged(&format!("CapEff: {NONE}"));
    daemon.until_logged("memory of nobody");
}

#[test]
fn reflector_keeps_no_rights() {
    require_root!();
    let net = Net::new();
    let folder = folder();
    let key = folder.path().join("key");
    fs::write(&key, "1".repeat(32)).unwrap();
    let mut command = heartprobe();
    command.args(["reflect", "--stamp", "--key"]).arg(&key);
    let reflector = Process::start(&net.fleet, &mut command);
    let ping = || {
        let mut ping = heartprobe();
        ping.args(["ping", "--count=1", "198.18.0.2", "--key"]);
        let mut ping = Process::start(&net.monitor, ping.arg(&key));
        ping.exit(after(20)).success().then_some(())
    };
    poll(after(20), ping).unwrap_or_else(|| panic!("no answer\n{}", reflector.stderr()));

    let has_none = |thread: &Path| {
        let capabilities = ["CapEff", "CapPrm"].map(|set| field(thread, set));
        field(thread, "NoNewPrivs") == "1" && capabilities == [NONE; 2]
    };
    let threads = || {
        let threads = fs::read_dir(format!("/proc/{}/task", reflector.id())).unwrap();
        threads.map(|thread| thread.unwrap().path())
    };
    assert!(threads().count() > 1);
    let all = poll(after(8), || threads().all(|thread| has_none(&thread)).then_some(()));
    let rights: Vec<_> =
        threads().map(|thread| fs::read_to_string(thread.join("status"))).collect();
    assert!(all.is_some(), "{rights:?}");
}

/// The chart's `hostNetwork` makes the monitor root, but without `CAP_FOWNER`.
#[test]
fn history_continues_in_the_files_of_another_user() {
    require_root!("setpriv");
    let net = Net::new();
    let storage = folder();
    fs::set_permissions(storage.path(), fs::Permissions::from_mode(0o777)).unwrap();
    let first_user = heartprobe_with_capabilities();
    let daemon = Daemon::run_by_in(first_user, storage, &net.monitor, &fleet(&[HOST]));
    let until_recorded = |daemon: &Daemon<'_>| {
        daemon.until("events are recorded", Duration::from_secs(40), |scrape| {
            scrape.sum("heartprobe_events_recorded_timestamp_seconds", &[]) > 0
        })
    };
    until_recorded(&daemon);
    let mut root = Command::new("setpriv");
    root.arg("--bounding-set=-all,+dac_override").arg(heartprobe().get_program());
    let daemon = daemon.restart_by(root, Signal::TERM);
    until_recorded(&daemon);
    assert!(!daemon.log().contains("set aside"), "{}", daemon.log());
}
