//! An agent and a monitor: real processes on both sides, and what becomes of the verdict when one of them ends.

use std::{
    fs,
    process::Command,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    agent::{Agent, CHECK, HOST, MONITOR, RUN, SESSION, Work, monitor, monitor_with, until_up},
    config::{SLACK, after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    dns::Dns,
    net::{Net, WIRE},
    process::{Process, poll},
    repository, require_root,
};
use rustix::process::Signal;

/// Clients without heartprobe, each for a service of its own name.
const EXAMPLES: [&str; 2] = ["beat.py", "beat.sh"];

fn until_within(daemon: &Daemon<'_>, state: State, begin: Instant, within: Duration) {
    daemon.until(&format!("{state:?}"), within + SLACK, |scrape| scrape.state(HOST) == Some(state));
    eprintln!("{state:?} after {:?}, bound {within:?}", begin.elapsed());
}

#[test]
fn killed_process_on_a_live_host_is_a_zombie() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let mut work = Work::start(&net, files.path());
    let daemon = monitor(&net, "agent, work");
    let agent = Agent::start(&net, &work.check());
    until_up(&daemon, &["agent", "work"], &agent);

    work.process.signal(Signal::KILL);
    let death = Instant::now();
    work.process.exit(RUN);
    until_within(&daemon, State::Zombie, death, SESSION + CHECK);
    let scrape = daemon.holds(HOST, State::Zombie, 3);
    assert_eq!(scrape.service_state(HOST, "work"), Some(State::Dead));
    assert_eq!(scrape.service_state(HOST, "agent"), Some(State::Up));
    assert_eq!(scrape.service("beats_lost_total", HOST, "work"), Some(0));
    agent.until_logged("work");

    let _again = Work::start(&net, files.path());
    until_up(&daemon, &["agent", "work"], &agent);
}

#[test]
fn hanging_agent_is_a_zombie_and_a_missing_one_is_dead() {
    require_root!();
    let net = Net::new();
    let daemon = monitor(&net, "agent");
    let reflect = format!("reflect: {{xdp: [{WIRE}], xdp_mode: generic}}");
    let mut agent = Agent::start(&net, &reflect);
    agent.until_logged(&format!("the kernel answers pings on {WIRE}"));
    until_up(&daemon, &["agent"], &agent);

    agent.process.signal(Signal::STOP);
    until_within(&daemon, State::Zombie, Instant::now(), SESSION + CHECK);
    daemon.holds(HOST, State::Zombie, 4);
    agent.process.signal(Signal::CONT);
    until_up(&daemon, &["agent"], &agent);

    agent.process.signal(Signal::KILL);
    let death = Instant::now();
    agent.process.exit(RUN);
    until_within(&daemon, State::Dead, death, SESSION + after(3));
    let scrape = daemon.holds(HOST, State::Dead, 4);
    assert_eq!(scrape.changes_to("zombie"), 1, "{}", daemon.log());

    // Another process of the same boot: a restart, and no stranger.
    let agent = Agent::start_with(&net, "", &["--xdp", WIRE]);
    agent.until_logged(&format!("the kernel answers pings on {WIRE}"));
    until_up(&daemon, &["agent"], &agent);
    let scrape = daemon.scrape();
    assert_eq!(scrape.service("restarts_total", HOST, "agent"), Some(1));
}

#[test]
fn hanging_agent_that_answers_pings_itself_is_dead() {
    require_root!();
    let net = Net::new();
    let daemon = monitor(&net, "agent");
    let agent = Agent::start(&net, "");
    until_up(&daemon, &["agent"], &agent);
    agent.process.signal(Signal::STOP);
    until_within(&daemon, State::Dead, Instant::now(), SESSION + after(3));
    let scrape = daemon.holds(HOST, State::Dead, 4);
    assert_eq!(scrape.changes_to("zombie"), 0, "{}", daemon.log());
    agent.process.signal(Signal::CONT);
    until_up(&daemon, &["agent"], &agent);
}

#[test]
fn agent_reports_a_monitor_that_does_not_receive_it() {
    require_root!();
    let net = Net::new();
    let daemon = monitor(&net, "agent");
    let agent = Agent::start(&net, "");
    until_up(&daemon, &["agent"], &agent);
    let acked = daemon
        .until("acks", after(4), |scrape| scrape.count("heartprobe_acks_total", &[]) >= Some(3));
    assert_eq!(acked.beats("stranger"), 0);
    // Beats get there and no ack comes back: who should give it does not run.
    daemon.signal(Signal::STOP);
    agent.until_logged("no ack from");
    daemon.signal(Signal::CONT);
    agent.until_logged("acks beats again");
    let scrape = daemon.holds(HOST, State::Up, 4);
    assert_eq!(scrape.changes_to("zombie") + scrape.changes_to("dead"), 0);
}

#[test]
fn agent_reports_a_wrong_key() {
    require_root!();
    let net = Net::new();
    // It is pinged, and expects no service of it.
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let agent = Agent::start(&net, "");
    daemon.until_state(HOST, State::Up);
    agent.until_logged("does not know the service agent of this host");
    daemon.until_logged("not configured");
    daemon.until("its beats are counted", after(4), |scrape| scrape.beats("stranger") >= 3);
}

fn beat(net: &Net, arguments: &[&str]) -> Process {
    let mut command = heartprobe();
    command.args(["beat", "--to", MONITOR, "--host", HOST]).args(arguments);
    Process::start(&net.fleet, &mut command)
}

#[test]
fn exit_code_of_a_beat_says_whether_it_was_acked() {
    require_root!();
    let net = Net::new();
    let daemon = monitor(&net, "backup");
    let code = |arguments: &[&str]| {
        let quick = ["--ack-timeout", "300ms"];
        let mut process = beat(&net, &[arguments, &quick].concat());
        process.exit(RUN).code()
    };
    assert_eq!(code(&["--service", "backup", "--ack"]), Some(0));
    daemon.until("it is heard", after(4), |scrape| {
        scrape.service("beats_total", HOST, "backup") == Some(1)
    });
    // Another one at once is another sender, and heard as well.
    assert_eq!(code(&["--service", "backup", "--ack"]), Some(0));
    assert_eq!(code(&["--service", "unknown", "--ack"]), Some(1));
    assert_eq!(code(&["--service", "unknown"]), Some(0), "it was sent");
    assert_eq!(code(&["--service"]), Some(2));

    let files = folder();
    let key = files.path().join("key");
    fs::write(&key, "000102030405060708090a0b0c0d0e0f\n").expect("the folder is ours");
    let key = key.to_str().expect("a plain path");
    assert_eq!(code(&["--service", "backup", "--ack", "--key", key]), Some(1));
    let scrape = daemon.scrape();
    assert!(scrape.beats("forged") >= 1 && scrape.beats("stranger") >= 2);

    daemon.signal(Signal::STOP);
    assert_eq!(code(&["--service", "backup", "--ack"]), Some(1));
    daemon.signal(Signal::CONT);
    assert_eq!(code(&["--service", "backup", "--ack"]), Some(0));
}

#[test]
fn wrapped_command_sends_beats_while_it_runs() {
    require_root!();
    let net = Net::new();
    let _agent = Agent::start(&net, "");
    let daemon = monitor(&net, "agent, job");
    let started = Instant::now();
    let wrapped = ["--service", "job", "--interval", "200ms", "--ack", "--"];
    let mut job = beat(&net, &[&wrapped[..], &["sh", "-c", "sleep 4; exit 7"]].concat());
    daemon.until_service(HOST, "job", State::Up, after(4));
    daemon.until_state(HOST, State::Up);
    let code = job.exit(RUN).code();
    assert_eq!(code, Some(7), "{}", job.stderr());
    assert!(started.elapsed() >= Duration::from_secs(4));
    let beats = daemon.scrape().service("beats_total", HOST, "job");
    assert!(beats >= Some(15), "{beats:?}");
    until_within(&daemon, State::Zombie, Instant::now(), SESSION);
    let killed = ["sh", "-c", "kill -TERM $$"];
    let mut job = beat(&net, &[&wrapped[..], &killed].concat());
    assert_eq!(job.exit(RUN).code(), Some(128 + 15));
}

#[test]
fn failed_job_is_dead_at_once() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let config = format!(
        "groups: [{{name: test, pings: off, session_timeout: 26h, services: [agent, work, job], targets: [{HOST}]}}]\n"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let until = |service, state| daemon.until_service(HOST, service, state, after(4));
    let run = |arguments: &[&str], expected| {
        let mut job = beat(&net, &[&["--service", "job"], arguments].concat());
        assert_eq!(job.exit(RUN).code(), Some(expected), "{}", job.stderr());
    };
    run(&["--exit-status", "--", "true"], 0);
    until("job", State::Up);
    run(&["--exit-status", "--", "false"], 1);
    until("job", State::Dead);
    run(&["--ack"], 0);
    until("job", State::Up);
    run(&["--failed"], 0);
    until("job", State::Dead);

    let mut work = Work::start(&net, files.path());
    let agent = Agent::start(&net, &format!("report: at-once\n{}", work.check()));
    until("agent", State::Up);
    until("work", State::Up);
    work.process.signal(Signal::KILL);
    work.process.exit(RUN);
    until("work", State::Dead);
    daemon.until_logged("work: process is not running");
    agent.until_logged("work does not work, reporting its failure");
    let _again = Work::start(&net, files.path());
    until("work", State::Up);
}

#[test]
fn beats_of_other_clients_are_accepted() {
    require_root!("python3", "bash");
    let net = Net::new();
    let files = folder();
    let digits = "000102030405060708090a0b0c0d0e0f";
    fs::write(files.path().join("key"), digits).expect("the folder is ours");
    let key = files.path().join("key");
    let config = format!(
        "keys: {{current: key}}\ngroups:\n- {{name: pushed, pings: off, session_timeout: 1m, services: [{}], targets: [web-1]}}\n",
        EXAMPLES.join(", ")
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let examples = repository("examples");
    for name in EXAMPLES {
        let mut command = Command::new(examples.join(name));
        command
            .args(["--to", "198.18.0.1:4863", "--host", "web-1", "--service", name])
            .arg("--key")
            .arg(&key);
        if name == "beat.py" {
            command.arg("--ack");
        }
        let mut client = Process::start(&net.fleet, &mut command);
        assert_eq!(client.exit(RUN).code(), Some(0), "{}", client.stderr());
        daemon.until_service("web-1", name, State::Up, after(4));
    }
    daemon.until_state("web-1", State::Up);
}

#[test]
fn senders_follow_a_monitor_to_its_new_address() {
    require_root!();
    let net = Net::new();
    let dns = Dns::start(&net.fleet);
    // Nobody has this address. The monitor's session would end before a lookup that waits for ten seconds.
    dns.set("mon.example.org", "198.18.0.9");
    let daemon = monitor_with(&net, "agent, web", "9s");
    let files = folder();
    let file = files.path().join("agent.yml");
    let config =
        format!("host: {HOST}\nmonitors: [mon.example.org]\nbeat_interval: 200ms\nsocket: off\n");
    fs::write(&file, config).unwrap();
    let agent =
        Process::start(&net.fleet, dns.heartprobe().args(["agent", "--config.file"]).arg(file));
    let arguments =
        format!("beat --to mon.example.org --host {HOST} --service web --interval 200ms --ack");
    let _sender = Process::start(&net.fleet, dns.heartprobe().args(arguments.split(' ')));
    poll(RUN, || agent.stderr().contains("no ack from").then_some(()))
        .expect("it has used the old address");
    dns.set("mon.example.org", MONITOR);
    for service in ["agent", "web"] {
        daemon.until_service(HOST, service, State::Up, RUN);
    }
    assert_eq!(daemon.scrape().changes_to("zombie"), 0, "{}", daemon.log());
}

#[test]
fn host_stays_dead_when_another_takes_its_address() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let agent = |name: &str, address: &str| {
        let file = files.path().join(name);
        let config = format!(
            "host: {name}\nmonitors: [{MONITOR}]\nbeat_interval: 200ms\nsocket: off\n\
             reflect: {{listen: ['{address}:4862']}}\n"
        );
        fs::write(&file, config).unwrap();
        Process::start(&net.fleet, heartprobe().args(["agent", "--config.file"]).arg(file))
    };
    // The witness's heartbeats leave from that address too, and must not look like a rename.
    let config = format!(
        "{}  - {{name: virtual, targets: [{{name: vip, address: {HOST}}}]}}\n  \
         - {{name: web, targets: [{{name: web-9, address: {HOST}}}]}}\n  \
         - {{name: nat, probe: icmp, targets: [{{name: witness, address: {HOST}}}]}}\n  \
         - {{name: db, services: [agent], session_timeout: 1s, targets: [{{name: db-1, address: {HOST}}}]}}\n",
        fleet(&["198.19.0.1"])
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let until_db = |daemon: &Daemon<'_>, state| {
        daemon.until(&format!("{state:?}"), RUN, |scrape| {
            [scrape.state("db-1"), scrape.service_state("db-1", "agent")] == [Some(state); 2]
        })
    };
    let db = agent("db-1", HOST);
    until_db(&daemon, State::Up);
    let _witness = agent("witness", "198.19.0.1");
    drop(db);
    let web = agent("web-9", HOST);
    let stays_dead = |daemon: &Daemon<'_>| {
        daemon.until_logged("another host answers at 198.18.0.2:4862");
        until_db(daemon, State::Dead);
        daemon.until_state("vip", State::Up);
        // Long enough for a witness to be asked about a dead host.
        let scrape = daemon.holds("db-1", State::Dead, 10);
        assert_eq!(scrape.service_state("db-1", "agent"), Some(State::Dead));
    };
    stays_dead(&daemon);
    let daemon = daemon.restart(Signal::TERM);
    stays_dead(&daemon);
    assert_eq!(daemon.lines_with("db-1: dead -> "), [""; 0]);

    drop(web);
    let _db = agent("db-1", HOST);
    until_db(&daemon, State::Up);
}
