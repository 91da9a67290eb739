//! Restarts that are planned, or that the agent makes: monitors know of them, and nobody is reported dead for them.

use std::{
    fs,
    path::Path,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    agent::{Agent, HOST, MONITOR, RUN, SESSION, Work, monitor, monitor_with, until_up},
    behaviour::{answer, silent},
    config::{SLACK, after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::Net,
    peer::Host,
    process::{Process, eventually},
    require_root,
    service::Service,
};
use rustix::process::Signal;

/// Returns how often the agent has restarted its service.
fn restarts(files: &Path) -> usize {
    let lines = fs::read_to_string(files.join("restarts"));
    lines.unwrap_or_default().lines().count()
}

/// The monitor starts before the agent, so the host may rightly be dead before a test begins.
fn deaths(daemon: &Daemon<'_>) -> u64 {
    let scrape = daemon.scrape();
    scrape.changes_to("dead") + scrape.changes_to("zombie")
}

#[test]
fn failed_service_is_restarted_within_its_limit() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let works = files.path().join("works");
    fs::write(&works, "").expect("the folder is ours");
    let daemon = monitor(&net, "agent, work");
    // The service works as long as there is a file, and its restart makes it again.
    let at = files.path().display();
    let config = format!(
        "services:\n  - name: work\n    check: {{command: [test, -e, {at}/works]}}\n    interval: 200ms\n    timeout: 1s\n    \
         on_failure: {{command: [sh, -c, 'echo >>{at}/restarts; touch {at}/works'], failures: 2, per_hour: 1}}"
    );
    let agent = Agent::start(&net, &config);
    until_up(&daemon, &["agent", "work"], &agent);
    let before = deaths(&daemon);

    fs::remove_file(&works).expect("it was there");
    agent.until_logged("work was restarted");
    daemon.until_logged("work: up -> critical: a restart was announced");
    until_up(&daemon, &["agent", "work"], &agent);
    daemon.holds(HOST, State::Up, 4);
    assert_eq!((restarts(files.path()), deaths(&daemon)), (1, before), "{}", daemon.log());

    fs::remove_file(&works).expect("it was made again");
    agent.until_logged("work was restarted 1 times within an hour");
    daemon.until_state(HOST, State::Zombie);
    assert_eq!(restarts(files.path()), 1);
}

#[test]
fn slow_restart_is_neither_killed_nor_repeated() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let at = files.path().display();
    // The restart lasts until the test lets it end. Both services check the same program.
    let restart = format!(
        "[sh, -c, 'cd {at}; echo >>restarts; until [ -e ready ]; do sleep 0.1; done; touch works']"
    );
    let service = |name| {
        format!(
            "{{name: {name}, check: {{file: {{path: {at}/works, fresh: 1h}}}}, interval: 100ms, \
             on_failure: {{command: {restart}, failures: 1, wait: 2s}}}}"
        )
    };
    let config = format!("services: [{}, {}]", service("a"), service("b"));
    let agent = Agent::start(&net, &config);
    assert!(eventually(RUN, || restarts(files.path()) > 0));
    agent.process.signal(Signal::HUP);
    agent.until_logged("configuration reloaded");
    let is_repeated = eventually(Duration::from_secs(3), || restarts(files.path()) > 1);
    fs::write(files.path().join("ready"), "").unwrap();
    for line in ["was restarted", "a works", "b works"] {
        agent.until_logged(line);
    }
    let log = agent.process.stderr();
    assert!(!is_repeated && restarts(files.path()) == 1, "{log}");
}

#[test]
fn single_failed_check_ends_no_session_and_repeats_hasten_no_restart() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let at = files.path().display();
    // `work` fails only its second check, and `broken` fails all.
    let config = format!(
        "services:
  - name: work
    check: {{command: [sh, -c, 'echo >>{at}/work; test $(wc -l <{at}/work) != 2']}}
    interval: 4s
  - name: broken
    check: {{command: [sh, -c, 'echo >>{at}/broken; false']}}
    interval: 4s
    on_failure: {{command: [cp, {at}/broken, {at}/restarts], failures: 2}}"
    );
    let daemon = monitor_with(&net, "agent, work", "3s");
    let agent = Agent::start(&net, &config);
    until_up(&daemon, &["agent", "work"], &agent);
    let before = deaths(&daemon);
    let works_again = || agent.process.stderr().matches("work works").count() == 2;
    assert!(eventually(RUN, works_again), "{}", agent.process.stderr());
    until_up(&daemon, &["agent", "work"], &agent);
    assert_eq!(deaths(&daemon), before, "{}", daemon.log());
    agent.until_logged("broken was restarted");
    assert_eq!(restarts(files.path()), 4, "two checks and two repeats");
}

#[test]
fn service_that_returns_after_its_agent_is_not_reported_dead() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let work = Work::start(&net, files.path());
    let daemon = monitor(&net, "agent, work");
    let config = format!("report: at-once\n{}", work.check());
    let mut agent = Agent::start(&net, &config);
    until_up(&daemon, &["agent", "work"], &agent);
    let before = deaths(&daemon);
    agent.process.signal(Signal::TERM);
    agent.process.exit(RUN);
    drop(work);

    let agent = agent.restart(&net, &config);
    agent.until_logged("work does not work");
    daemon.until_state(HOST, State::Up);
    let scrape = daemon.holds(HOST, State::Up, 8);
    assert_eq!(scrape.service_state(HOST, "work"), Some(State::Critical));
    let _work = Work::start(&net, files.path());
    until_up(&daemon, &["agent", "work"], &agent);
    assert_eq!(deaths(&daemon), before, "{}", daemon.log());
}

#[test]
fn stopped_agent_announces_its_restart() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let work = Work::start(&net, files.path());
    let daemon = monitor(&net, "agent, work");
    let mut agent = Agent::start(&net, &work.check());
    until_up(&daemon, &["agent", "work"], &agent);
    let before = deaths(&daemon);
    agent.process.signal(Signal::TERM);
    assert_eq!(agent.process.exit(RUN).code(), Some(0));
    daemon.until_state(HOST, State::Critical);
    // Long enough for pings and sessions to make it dead.
    daemon.holds(HOST, State::Critical, 8);
    assert_eq!(deaths(&daemon), before, "{}", daemon.log());

    let config = format!("restart_time: 3s\n{}", work.check());
    let agent = agent.restart(&net, &config);
    until_up(&daemon, &["agent", "work"], &agent);
    agent.process.signal(Signal::TERM);
    let stopped = Instant::now();
    daemon.until("it is dead", Duration::from_secs(3) + SESSION + SLACK, |scrape| {
        scrape.state(HOST) == Some(State::Dead)
    });
    assert!(stopped.elapsed() >= Duration::from_secs(3), "{}", daemon.log());
}

#[test]
fn pings_that_an_announced_restart_misses_are_no_loss() {
    require_root!();
    let net = Net::new();
    let mut agent = Agent::start(&net, "");
    agent.until_logged("answering pings");
    // The misses of a dead host are never loss.
    let config = fleet(&[HOST]) + "    services: [agent]\n    dead_after: 200\n    retries: off\n";
    let daemon = Daemon::run(&net.monitor, &config);
    until_up(&daemon, &["agent"], &agent);
    daemon.holds(HOST, State::Up, 10);
    for (signal, is_loss) in [(Signal::TERM, false), (Signal::KILL, true)] {
        agent.process.signal(signal);
        agent.process.exit(RUN);
        daemon.until("it has missed 20 pings", RUN, |scrape| scrape.missed(HOST) >= Some(20));
        agent = agent.restart(&net, "");
        until_up(&daemon, &["agent"], &agent);
        let target = daemon.json(&format!("targets/test/{HOST}"));
        let loss = target["loss"].as_f64().unwrap();
        assert_eq!(loss > 0.25, is_loss, "{loss}\n{}", daemon.log());
    }
}

#[test]
fn host_that_replies_without_its_agent_shows_its_loss_during_a_restart() {
    require_root!();
    let net = Net::new();
    let address = "198.19.0.1";
    let config = fleet(&[address])
        + "    services: [agent]\n    session_timeout: 1s\n    dead_after: 200\n    retries: off\n";
    let agent = Service::of(address, "agent").start(&net.fleet);
    let (host, daemon) = Host::watched(&net, address, &config);
    daemon.until_service(address, "agent", State::Up, RUN);
    let bye = format!("beat --to {MONITOR} --host {address} --service agent --bye 1h");
    Process::start(&net.fleet, heartprobe().args(bye.split(' '))).exit(RUN);
    agent.stop();
    daemon.until_service(address, "agent", State::Critical, RUN);
    daemon.holds(address, State::Up, 15);

    host.now(silent());
    daemon.until("it has missed 20 pings", RUN, |scrape| scrape.missed(address) >= Some(20));
    host.now(answer());
    daemon.until_state(address, State::Up);
    let target = daemon.json(&format!("targets/test/{address}"));
    assert!(target["loss"].as_f64() > Some(0.25), "{target}");
}

#[test]
fn script_announces_the_restart_of_a_checked_service() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let mut work = Work::start(&net, files.path());
    let daemon = monitor(&net, "agent, work");
    let agent = Agent::start(&net, &work.check());
    until_up(&daemon, &["agent", "work"], &agent);
    let before = deaths(&daemon);

    let mut command = heartprobe();
    command.args(["beat", "--to", MONITOR, "--host", HOST, "--service", "work", "--bye", "1m"]);
    let mut bye = Process::start(&net.fleet, &mut command);
    assert_eq!(bye.exit(RUN).code(), Some(0), "{}", bye.stderr());
    daemon.holds(HOST, State::Up, 2);
    work.process.signal(Signal::KILL);
    work.process.exit(RUN);
    daemon.until_service(HOST, "work", State::Critical, after(4));
    daemon.holds(HOST, State::Up, 8);
    assert_eq!(deaths(&daemon), before, "{}", daemon.log());

    let mut work = Work::start(&net, files.path());
    until_up(&daemon, &["agent", "work"], &agent);
    // From now on the end of the service is not planned.
    work.process.signal(Signal::KILL);
    work.process.exit(RUN);
    daemon.until_state(HOST, State::Zombie);
    assert_eq!(daemon.scrape().beats("rival"), 0);
}

#[test]
fn another_host_can_announce_a_restart_unless_heartbeats_are_restricted() {
    require_root!();
    for (beats_from, state) in [("any", State::Critical), ("target", State::Dead)] {
        let net = Net::new();
        let address = "198.19.0.1";
        let config = format!(
            "{}    services: [agent]\n    session_timeout: 1s\n    beats_from: {beats_from}\n",
            fleet(&[address])
        );
        let (host, daemon) = Host::watched(&net, address, &config);
        let agent = Service::of(address, "agent").from(address).start(&net.fleet);
        daemon.until_service(address, "agent", State::Up, RUN);

        // This command sends from the address of another host.
        let bye = format!("beat --to {MONITOR} --host {address} --service agent --bye 1h");
        Process::start(&net.fleet, heartprobe().args(bye.split(' '))).exit(RUN);
        daemon.holds(address, State::Up, 2);
        agent.stop();
        host.now(silent());
        let scrape =
            daemon.until("it is long silent", RUN, |scrape| scrape.missed(address) >= Some(8));
        assert_eq!(scrape.state(address), Some(state), "{}", daemon.log());
    }
}
