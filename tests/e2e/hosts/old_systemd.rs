//! The units' commands, as systemd 239 of RHEL 8 runs them. That version has no credentials, and
//! its `@system-service` lacks the newer system calls.

use std::{fs, process::Command};

use heartprobe_tests::{
    agent::{HOST, MONITOR, RUN},
    daemon::{Daemon, State, folder, heartprobe},
    http,
    metrics::Scrape,
    net::Net,
    process::{Process, eventually},
    repository, require_root,
};

const DENIED: &str = "clone3,close_range,epoll_pwait2,faccessat2,openat2,pidfd_open,rseq";

/// Returns the command of a unit, with the folder `etc` in place of `/etc/heartprobe`.
fn command_of(unit: &str, etc: &str, flags: &str) -> Command {
    let text = fs::read_to_string(repository(&format!("deploy/{unit}.service"))).unwrap();
    let value = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap();
    let line = value("ExecStart=")
        .replace("$$", "$")
        .replace("/etc/heartprobe", etc)
        .replace("/usr/bin/heartprobe", heartprobe().get_program().to_str().unwrap());
    let errno = value("SystemCallErrorNumber=");
    // With -D, the program is the test's own child, and ends with the test.
    let mut strace = Command::new("strace");
    strace
        .args(["-Df", "--seccomp-bpf", "--output=/dev/null"])
        .args([format!("--trace={DENIED}"), format!("--inject={DENIED}:error={errno}")])
        .args(["sh", "-c", &format!("exec {line} {flags}")])
        .env_remove("CREDENTIALS_DIRECTORY");
    strace
}

#[test]
fn units_work_without_credentials_and_new_system_calls() {
    require_root!("strace");
    let net = Net::new();
    let files = folder();
    let write = |name, text| fs::write(files.path().join(name), text).unwrap();
    let keys = "keys: {current: key}";
    write("key", "1".repeat(32));
    write(
        "heartprobe.yml",
        format!("{keys}\ngroups: [{{name: a, services: [work], targets: [{HOST}]}}]"),
    );
    write(
        "agent.yml",
        format!(
            "{keys}\nhost: {HOST}\nmonitors: [{MONITOR}]\nsocket: off\nreflect: off\n\
             services: [{{name: work, check: {{command: ['true']}}}}]"
        ),
    );
    let etc = files.path().to_str().unwrap();
    let units = [
        (&net.fleet, "heartprobe-reflect", ""),
        (&net.fleet, "heartprobe-agent", ""),
        (&net.monitor, "heartprobe", &format!("--storage.path {etc}")),
    ]
    .map(|(namespace, unit, flags)| Process::start(namespace, &mut command_of(unit, etc, flags)));
    let are_up = eventually(3 * RUN, || {
        let page = http::get(&net.monitor, Daemon::web(), "/metrics").ok();
        page.as_ref().and_then(Scrape::of).is_some_and(|scrape| {
            [scrape.state(HOST), scrape.service_state(HOST, "work")] == [Some(State::Up); 2]
        })
    });
    assert!(are_up, "{}", units.each_ref().map(Process::stderr).concat());
}
