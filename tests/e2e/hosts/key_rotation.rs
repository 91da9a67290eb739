//! The monitor shows who still uses the previous key, or a wrong one.

use std::fs;

use heartprobe_tests::{
    agent::{Agent, HOST, MONITOR, RUN},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;

use crate::paging::silence::Pager;

const SENDERS: &str = "heartprobe_previous_key_senders";

#[test]
fn senders_with_the_previous_key_are_counted_and_named() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let path = files.path().to_owned();
    for (name, digit) in [("old", "1"), ("new", "2")] {
        fs::write(path.join(name), digit.repeat(32)).unwrap();
    }
    let start = |namespace, arguments: &str| {
        Process::start(namespace, heartprobe().args(arguments.split(' ')).current_dir(&path))
    };
    let configure_agent = |keys| {
        // Without acks, eBPF counts the heartbeats, and the monitor's sockets see only the first.
        let config = format!(
            "keys: {{{keys}}}\nhost: {HOST}\nmonitors: [{MONITOR}]\nack: false\n\
             session_timeout: 6s\nsocket: off\n"
        );
        fs::write(path.join("agent.yml"), config).unwrap();
    };
    let config = |keys| {
        format!(
            "keys: {{{keys}}}\njobs: [{{name: backup, every: 1d, grace: 1h}}]\n\
             groups: [{{name: web, services: [agent], targets: [{HOST}]}}]\n"
        )
    };
    let run_job = |key| {
        let mut job = start(&net.fleet, &format!("beat --to {MONITOR} --job backup --key {key}"));
        assert!(job.exit(RUN).success(), "{}", job.stderr());
    };
    let daemon = Daemon::run_in(files, &net.monitor, &config("current: old"));
    let expect = |count, line: &str| {
        daemon.until(line, RUN, |scrape| scrape.count(SENDERS, &[]) == Some(count));
        let mut status = start(&net.monitor, "status");
        status.exit(RUN);
        assert!(status.stdout().contains(line), "{}", status.stdout());
    };
    configure_agent("current: old, previous: new");
    let agent = start(&net.fleet, "agent --config.file agent.yml");
    run_job("old");
    let scrape = daemon.until_service(HOST, "agent", State::Up, RUN);
    assert_eq!(scrape.count(SENDERS, &[]), None);

    daemon.reload(&config("current: new, previous: old"));
    expect(2, &format!("previous key: agent on web/{HOST}, job backup\n"));
    configure_agent("current: new");
    agent.signal(Signal::HUP);
    expect(1, "1 sender still uses the previous key: job backup\n");
    run_job("new");
    expect(0, "no sender");
    assert_eq!(daemon.scrape().changes_to("dead"), 0);
}

#[test]
fn page_and_cause_name_the_invalid_signatures_of_a_wrong_key() {
    const SILENT: &str = "198.18.64.1";
    require_root!();
    for settings in ["probe: heartprobe", "probe: icmp", "pings: off"] {
        let net = Net::new();
        let files = folder();
        fs::write(files.path().join("key"), "1".repeat(32)).unwrap();
        let config = |targets: &str| {
            format!(
                "keys: {{current: key}}
defaults: {{interval: 500ms, timeout: 450ms, session_timeout: 2s}}
actions: [{{name: pager, trigger: incidents, webhook: {{url: 'http://127.0.0.1:9080/'}}}}]
groups: [{{name: web, services: [agent, app], {settings}, targets: [{targets}]}}]\n"
            )
        };
        let _agent = Agent::start(&net, "");
        let pager = Pager::start(&[&net.monitor]);
        let daemon = Daemon::run_in(files, &net.monitor, &config(HOST));
        pager.until(&["start critical", "not signed with"]);

        daemon.reload(&config(&format!("{HOST}, {SILENT}")));
        daemon
            .until("another host is dead", RUN, |scrape| scrape.state(SILENT) == Some(State::Dead));
        for (host, mentions) in [(HOST, 1), (SILENT, 0)] {
            let cause = daemon.json(&format!("targets/web/{host}"))["cause"].to_string();
            assert_eq!(cause.matches("not signed with").count(), mentions, "{cause}");
        }
    }
}

#[test]
fn wrong_key_is_not_blamed_on_another_host_at_the_same_address() {
    require_root!();
    let net = Net::new();
    let files = folder();
    fs::write(files.path().join("key"), "1".repeat(32)).unwrap();
    let alone = format!(
        "keys: {{current: key}}
defaults: {{interval: 500ms, timeout: 450ms, session_timeout: 2s, probe: icmp}}
groups:
- {{name: db, services: [postgres], targets: [{{name: neighbour, address: {HOST}}}]}}\n"
    );
    let both = format!("{alone}- {{name: web, services: [agent], targets: [{HOST}]}}\n");
    let _agent = Agent::start(&net, "");
    let daemon = Daemon::run_in(files, &net.monitor, &both);
    let until_blamed = |host: &str, is_blamed: bool| {
        let path = format!("targets/{host}");
        let found = poll(RUN, || {
            let target = daemon.json(&path);
            let has_hint = target["cause"].to_string().contains("not signed with");
            (target["state"] == "zombie" && has_hint == is_blamed).then_some(())
        });
        assert!(found.is_some(), "{}", daemon.json(&path));
    };
    until_blamed(&format!("web/{HOST}"), true);
    until_blamed("db/neighbour", false);

    // No target has the agent's name now, so its heartbeats would count for the address.
    daemon.reload(&alone);
    until_blamed("db/neighbour", true);
}
