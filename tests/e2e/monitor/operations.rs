//! The daemon in an operator's hands: started wrong, stopped, killed, started twice.

mod priorities;

use std::{
    fs,
    net::{SocketAddr, TcpListener, TcpStream},
    time::Duration,
};

use heartprobe_tests::{
    behaviour::{answer, silent},
    bpf::{programs_on_wire, xdp_mode},
    config::{after, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    http,
    metrics::Scrape,
    net::{Net, WIRE},
    peer::Host,
    process::{Process, poll},
    require_root,
    seccomp::{Instead, deny},
    service::Service,
    systemd::Notices,
};
use rustix::process::Signal;

const HOST: &str = "198.19.0.1";

/// Until something is done, on a busy machine.
const WITHIN: Duration = Duration::from_secs(20);

#[test]
fn killed_daemon_leaves_no_program_attached() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    for mode in ["native", "generic"] {
        let mut daemon = Daemon::run(&net.monitor, &format!("xdp: {mode}\n{}", fleet(&[HOST])));
        daemon.until_state(HOST, State::Up);
        assert_eq!(xdp_mode(&net.monitor).as_deref(), Some(mode));
        assert!(programs_on_wire(&net.monitor) >= 2, "receive and stamp\n{}", daemon.log());
        daemon.signal(Signal::KILL);
        daemon.exit(after(0));
        // The kernel frees what a dead process held a moment after it is reaped.
        let clean = poll(after(0), || (programs_on_wire(&net.monitor) == 0).then_some(()));
        assert!(clean.is_some(), "{} programs left", programs_on_wire(&net.monitor));
    }
}

#[test]
fn monitor_notifies_systemd() {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    fs::write(&file, format!("xdp: off\n{}", fleet(&["127.0.0.1"]))).unwrap();
    let mut command = heartprobe();
    let notices = Notices::of(&mut command);
    command.args(["run", "--web.listen-address", "127.0.0.1:0"]);
    command.arg("--storage.path").arg(folder.path());
    let mut monitor = Process::start_here(command.arg("--config.file").arg(file));
    notices.until_alive();
    monitor.signal(Signal::HUP);
    notices.until_reloaded();
    monitor.signal(Signal::TERM);
    notices.until_stopping();
    assert_eq!(monitor.exit(after(0)).code(), Some(0));
}

#[test]
fn second_monitor_with_the_same_folder_is_refused() {
    let folder = folder();
    let file = folder.path().join("heartprobe.yml");
    fs::write(&file, format!("xdp: off\n{}", fleet(&["127.0.0.1"]))).unwrap();
    let start = || {
        let mut command = heartprobe();
        let notices = Notices::of(&mut command);
        command.args(["run", "--web.listen-address", "127.0.0.1:0"]);
        command.arg("--storage.path").arg(folder.path());
        let monitor = Process::start_here(command.arg("--config.file").arg(&file));
        (monitor, notices)
    };
    let (mut first, notices) = start();
    notices.until_alive();
    let (mut second, _) = start();
    assert_eq!(second.exit(after(0)).code(), Some(1));
    let said = second.stderr();
    assert!(said.contains(&format!("(process {})", first.id())), "{said}");
    assert!(said.contains("--storage.path"), "{said}");
    first.signal(Signal::KILL);
    first.exit(after(0));
    let (_third, notices) = start();
    notices.until_alive();
}

/// `BPF_MAP_CREATE` of `enum bpf_cmd` in linux/bpf.h.
const BPF_MAP_CREATE: libc::c_int = 0;

#[test]
fn monitor_is_not_ready_while_it_starts() {
    require_root!();
    let net = Net::new();
    let mut program = heartprobe();
    // The start waits ten seconds for the maps.
    deny(&mut program, libc::SYS_bpf, BPF_MAP_CREATE, Instead::Hang);
    let config = format!("engine: auto\n{}", fleet(&[HOST]));
    let daemon = Daemon::try_run_by(program, &net.monitor, &config);
    let get = |path| poll(after(0), || daemon.get(path).ok()).expect("it answers");
    let starting = get("/metrics");
    assert_eq!(starting.status, 503);
    assert_eq!(starting.body, "heartprobe is starting\n");
    assert!(starting.headers.contains("refresh: "), "browsers ask again");
    assert_eq!(get("/-/healthy").status, 200);
    assert_eq!(get("/-/ready").status, 503);
    let ready =
        poll(Duration::from_secs(10) + after(0), || (get("/metrics").status == 200).then_some(()));
    assert!(ready.is_some(), "{}", daemon.log());
}

#[test]
fn monitor_stops_on_a_signal_and_detaches_its_programs() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    for signal in [Signal::TERM, Signal::INT] {
        let mut daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
        daemon.until_state(HOST, State::Up);
        daemon.signal(signal);
        let status = daemon.exit(after(0));
        assert_eq!(status.code(), Some(0), "{signal:?}\n{}", daemon.log());
        assert_eq!(programs_on_wire(&net.monitor), 0);
    }
}

#[test]
fn monitor_stops_despite_an_open_connection() {
    require_root!();
    let net = Net::new();
    let mut daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let _idle = net.monitor.enter(|| TcpStream::connect(Daemon::web())).unwrap();
    daemon.signal(Signal::TERM);
    assert_eq!(daemon.exit(after(0)).code(), Some(0));
}

#[test]
fn configuration_error_names_file_line_and_remedy() {
    require_root!();
    let net = Net::new();
    let config = "groups:\n  - name: web\n    intervall: 1s\n    targets: [198.19.0.1]\n";
    let mut daemon = Daemon::try_run(&net.monitor, config);
    assert_eq!(daemon.exit(after(0)).code(), Some(2), "{}", daemon.log());
    let said = daemon.logged_once("heartprobe.yml:3:");
    assert!(said.contains("intervall") && said.contains("did you mean interval?"), "{said:?}");
}

#[test]
fn missing_configuration_is_named() {
    require_root!();
    let net = Net::new();
    let mut program = heartprobe();
    program.args(["run", "--config.file", "no-such.yml"]);
    let mut process = Process::start(&net.monitor, &mut program);
    assert_eq!(process.exit(after(0)).code(), Some(2));
    assert_eq!(process.stderr().lines().filter(|line| line.contains("no-such.yml")).count(), 1);
}

#[test]
fn taken_web_port_is_a_fatal_error() {
    require_root!();
    let net = Net::new();
    let _taken = net.monitor.enter(|| TcpListener::bind(Daemon::web())).unwrap();
    let mut daemon = Daemon::try_run(&net.monitor, &fleet(&[HOST]));
    assert_eq!(daemon.exit(after(0)).code(), Some(1), "{}", daemon.log());
    let said = daemon.logged_once("127.0.0.1:9862");
    assert!(said.contains("--web.listen-address"), "what to do: {said:?}");
    assert_eq!(programs_on_wire(&net.monitor), 0);
}

#[test]
fn two_monitors_on_one_machine_do_not_interfere() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let first = Daemon::run(&net.monitor, &format!("xdp: native\n{}", fleet(&[HOST])));
    first.until_state(HOST, State::Up);
    let web = SocketAddr::from(([127, 0, 0, 1], 9863));
    let folder = folder();
    let file = folder.path().join("second.yml");
    fs::write(&file, fleet(&[HOST])).unwrap();
    let mut command = heartprobe();
    command
        .args(["run", "--web.listen-address", &web.to_string(), "--config.file"])
        .arg(&file)
        .arg("--storage.path")
        .arg(folder.path());
    let second = Process::start(&net.monitor, &mut command);

    let up = poll(after(4), || {
        let page = http::get(&net.monitor, web, "/metrics").ok()?;
        (Scrape::of(&page)?.state(HOST) == Some(State::Up)).then_some(())
    });
    assert!(up.is_some(), "{}", second.stderr());
    // Sockets already ping while the programs load.
    let has_ebpf = || second.stderr().contains("timed by eBPF (TC)").then_some(());
    assert!(poll(Duration::from_secs(30), has_ebpf).is_some(), "{}", second.stderr());
    let mut check = heartprobe();
    check.args(["check-kernel", WIRE]);
    let checked = net.monitor.enter(|| check.output()).unwrap();
    let told = String::from_utf8(checked.stdout).unwrap();
    assert!(told.contains("no native XDP: another XDP program"), "{told}");
    let scrape = first.holds(HOST, State::Up, 3);
    for fate in ["stale", "forged", "malformed"] {
        assert_eq!(scrape.fate(fate), 0, "{fate}");
    }
}

#[test]
fn missing_key_is_logged_at_start() {
    require_root!();
    let net = Net::new();
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    daemon.logged_once("all-zero key");
}

#[test]
fn dead_host_stays_dead_after_a_restart() {
    require_root!();
    let net = Net::new();
    let dead = "198.19.0.2";
    let _host = Host::start(&net.fleet, HOST);
    let mut daemon = Daemon::run(&net.monitor, &fleet(&[HOST, dead]));
    for signal in [Signal::TERM, Signal::KILL] {
        daemon.until_state(HOST, State::Up);
        let deaths = daemon.until_state(dead, State::Dead).changes_to("dead");
        daemon = daemon.restart(signal);
        assert_eq!(daemon.scrape().state(dead), Some(State::Dead));
        daemon.until_logged("1 targets keep their verdicts");
        daemon.holds(dead, State::Dead, 5);
        assert!(daemon.scrape().changes_to("dead") <= deaths);
    }
    // A host whose reflector is gone says so itself: it lives.
    net.reject_pings(true);
    daemon.until_state(dead, State::Zombie);
    daemon = daemon.restart(Signal::TERM);
    daemon.holds(dead, State::Zombie, 12);
    // It is as before: a host that answers again is up.
    let _back = Host::start(&net.fleet, dead);
    daemon.until_state(dead, State::Up);
}

#[test]
fn host_that_returned_while_the_monitor_was_stopped_is_not_restarted() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let [first, second] = [folder(), folder()];
    // It takes eight pings until it is up again, and no time until the rule acts.
    let fleet = fleet(&[HOST]).replace("defaults: {", "defaults: {up_after: 8, ");
    let left = first.path().join("verdicts.json.gz");
    let mut daemon = Daemon::run_in(first, &net.monitor, &fleet);
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    daemon.until_state(HOST, State::Dead);
    daemon.signal(Signal::TERM);
    daemon.exit(WITHIN);
    fs::copy(left, second.path().join("verdicts.json.gz")).unwrap();
    host.now(answer());

    let done = second.path().join("done");
    let script = format!("[sh, -c, 'echo $HEARTPROBE_ACTION >>{}']", done.display());
    let config = format!(
        "{fleet}actions: [{{name: a, at_most: 100%, for: 0s, command: {{start: {script}, end: {script}}}}}]\n"
    );
    let daemon = Daemon::run_in(second, &net.monitor, &config);
    daemon.until_logged("1 targets keep their verdicts");
    daemon.until_state(HOST, State::Up);
    let until_done = |expected: &str| {
        let read = || fs::read_to_string(&done).unwrap_or_default();
        poll(WITHIN, || (read() == expected).then_some(()))
            .unwrap_or_else(|| panic!("{}\n{}", read(), daemon.log()));
    };
    // The next time it is.
    host.now(silent());
    until_done("start\n");
    host.now(answer());
    until_done("start\nend\n");
}

/// Panics if a counter or histogram is lower than it was.
fn assert_continues(before: &Scrape, after: &Scrape) {
    for sample in before.counts() {
        let labels = sample.labels.iter();
        let labels: Vec<_> = labels.map(|(name, value)| (&**name, &**value)).collect();
        let now = after.metric(&sample.name, &labels);
        assert!(now >= Some(sample.value), "{now:?} after {sample:?}");
    }
}

#[test]
fn action_of_a_killed_monitor_is_ended_by_the_next() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let folder = folder();
    let done = folder.path().join("done");
    let file = done.display();
    let config = format!(
        "{}actions: [{{name: a, at_most: 100%, for: 0s, command: {{start: [sh, -c, 'sleep 0.3; echo start >>{file}'], end: [sh, -c, 'echo end >>{file}']}}}}]\n",
        fleet(&[HOST])
    );
    let daemon = Daemon::run_in(folder, &net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    let until_done = |daemon: &Daemon<'_>, last: &str| {
        let read = || fs::read_to_string(&done).unwrap_or_default();
        poll(WITHIN, || read().ends_with(last).then_some(()))
            .unwrap_or_else(|| panic!("{}\n{}", read(), daemon.log()));
    };
    until_done(&daemon, "start\n");
    host.now(answer());
    let daemon = daemon.restart(Signal::KILL);
    until_done(&daemon, "end\n");
}

#[test]
fn counters_and_sessions_continue_after_a_restart() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let services =
        "rtt_histogram: target, session_timeout: 1h, services: [web, backup], late_after:";
    let config = fleet(&[HOST]).replace("late_after:", services);
    let folder = folder();
    let saved = folder.path().join("counters.gz");
    let mut daemon = Daemon::run_in(folder, &net.monitor, &config);
    let [web, backup] = ["web", "backup"].map(|service| {
        let service = Service::of(HOST, service).by_hand();
        service.start(&net.fleet)
    });
    web.beats(10);
    backup.send(&backup.withhold().with_failure());
    let state = |scrape: &Scrape, service| scrape.service_state(HOST, service);
    daemon.until_service(HOST, "web", State::Up, after(4));
    daemon.until_service(HOST, "backup", State::Dead, after(4));
    daemon.until_state(HOST, State::Zombie);
    for (beats, signal) in [(10, Signal::TERM), (11, Signal::KILL)] {
        let before = daemon.until("all beats", after(4), |scrape| {
            scrape.service("beats_total", HOST, "web") == Some(beats)
        });
        daemon.holds(HOST, State::Zombie, 3);
        if signal == Signal::KILL {
            // A killed monitor forgets the senders that it has seen since it last saved them.
            fs::remove_file(&saved).unwrap();
            let is_saved = poll(Duration::from_secs(20), || saved.exists().then_some(()));
            assert!(is_saved.is_some(), "{}", daemon.log());
        }
        daemon = daemon.restart(signal);
        // Some are shown again with the first pong.
        let labels = [("target", HOST)];
        let after_pong = daemon.until("a pong", after(4), |scrape| {
            scrape.metric("heartprobe_target_rtt_seconds", &labels).is_some()
        });
        // Counters that went back by some seconds would be worse than new ones: Prometheus would count everything twice.
        let continues = signal == Signal::TERM;
        if continues {
            assert_continues(&before, &after_pong);
        }
        let counted = if continues { beats } else { 0 };
        // One was alive, and its next beat is not due yet. The other one has been dead for as long as anybody knows.
        let scrape = daemon.until_service(HOST, "web", State::Up, after(4));
        assert_eq!(state(&scrape, "backup"), Some(State::Dead));
        for beat in web.sent() {
            web.send(&beat);
        }
        let again = |scrape: &Scrape| scrape.beats("stale") + scrape.beats("duplicate");
        let refused = if continues { again(&before) } else { 0 };
        daemon.until("refused replays", after(4), |scrape| again(scrape) >= refused + beats);
        web.beat();
        let scrape = daemon.until("the next beat", after(4), |scrape| {
            scrape.service("beats_total", HOST, "web") == Some(counted + 1)
        });
        let [lost, restarts] = ["beats_lost_total", "restarts_total"];
        let counts = [lost, restarts].map(|name| scrape.service(name, HOST, "web"));
        assert_eq!(counts, [Some(0); 2]);
        assert_eq!(state(&scrape, "backup"), Some(State::Dead));
    }
}
