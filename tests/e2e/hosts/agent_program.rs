//! `heartprobe-agent`, the program for hosts, with a real monitor.

use std::{fs, path::Path, process::Command};

use heartprobe_tests::{
    agent::{HOST, MONITOR, RUN, monitor_with},
    config::after,
    daemon::{State, folder, heartprobe, heartprobe_at},
    net::Net,
    process::{Process, poll},
    require_root,
};

/// Returns the program that was built beside `heartprobe`.
pub fn heartprobe_agent() -> Command {
    heartprobe_at(&Path::new(heartprobe().get_program()).with_file_name("heartprobe-agent"))
}

#[test]
fn agent_program_answers_pings_and_sends_heartbeats() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let start = |arguments: &str| {
        let mut command = heartprobe_agent();
        command.args(arguments.split(' ')).current_dir(files.path());
        Process::start(&net.fleet, &mut command)
    };
    let config = format!("host: {HOST}\nmonitors: [{MONITOR}]\nsocket: agent.sock\n");
    fs::write(files.path().join("agent.yml"), config).unwrap();
    let daemon = monitor_with(&net, "agent, queue", "5m");

    let agent = start("agent --config.file agent.yml");
    let mut beat = start(&format!("beat --to {MONITOR} --host {HOST} --service queue --ack"));
    assert!(beat.exit(RUN).success(), "{}", beat.stderr());
    for service in ["agent", "queue"] {
        daemon.until_service(HOST, service, State::Up, after(20));
    }
    daemon.until_state(HOST, State::Up);
    let guard = || start("guard --socket agent.sock --service agent").exit(RUN);
    let allowed = poll(RUN, || guard().success().then_some(()));
    assert!(allowed.is_some(), "{}", agent.stderr());

    drop(agent);
    assert_eq!(guard().code(), Some(75));
    let ping = || {
        let mut command = heartprobe();
        command.args(["ping", "--count", "1", HOST]);
        Process::start(&net.monitor, &mut command).exit(RUN).success()
    };
    assert!(!ping());
    let reflector = start("reflect");
    let answered = poll(RUN, || ping().then_some(()));
    assert!(answered.is_some(), "{}", reflector.stderr());
}
