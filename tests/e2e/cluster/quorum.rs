//! Three monitors that agree, each in a namespace of its own.

use std::{
    collections::VecDeque,
    net::{SocketAddr, TcpStream, UdpSocket},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use heartprobe_tests::{
    behaviour::{Behaviour, answer, silent},
    cluster::{ALIVE, Cluster, HOST, SILENCE, configure, until_all_up, until_heard, until_live},
    config::{SLACK, after, fleet},
    daemon::{Daemon, State, heartprobe},
    dns::Dns,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;

const DISPUTED: &str = "heartprobe_target_disputed";

/// Answers only the monitors with these numbers.
fn answer_only(monitors: &'static [u8]) -> Behaviour {
    let mut answer = answer();
    Box::new(move |ping| match ping.from {
        SocketAddr::V4(from) if monitors.contains(&from.ip().octets()[2]) => answer(ping),
        _ => Vec::new(),
    })
}

fn until(daemon: &Daemon<'_>, host: &str, state: State) {
    let within = after(8) + SILENCE;
    daemon
        .until(&format!("{host} is {state:?}"), within, |scrape| scrape.state(host) == Some(state));
}

/// Waits until monitors are told to disagree about the host, or no longer.
fn until_disputed(daemon: &Daemon<'_>, value: Option<f64>) {
    let within = after(8) + SILENCE;
    daemon.until(&format!("disputed: {value:?}"), within, |scrape| {
        scrape.metric(DISPUTED, &[("target", HOST)]) == value
    });
}

#[test]
fn host_is_dead_when_most_monitors_agree() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let monitors = [0, 1, 2].map(|number| cluster.start(number));
    until_all_up(&monitors);

    host.now(answer_only(&[1, 2]));
    monitors[0].until("it misses the host", after(8), |scrape| scrape.missed(HOST) >= Some(5));
    for monitor in &monitors {
        monitor.holds(HOST, State::Up, 4);
        until_disputed(monitor, Some(1.0));
        let disputed = monitor.scrape().metric(DISPUTED, &[("target", ALIVE)]);
        assert_eq!(disputed, None);
    }

    host.now(answer_only(&[2]));
    for monitor in &monitors {
        until(monitor, HOST, State::Critical);
        monitor.until_logged("reachable from 1 of 3 monitors");
        monitor.holds(HOST, State::Critical, 4);
    }

    host.now(silent());
    for monitor in &monitors {
        until(monitor, HOST, State::Dead);
        until_disputed(monitor, None);
    }
    host.now(answer());
    for monitor in &monitors {
        until(monitor, HOST, State::Up);
        let scrape = monitor.holds(ALIVE, State::Up, 1);
        assert_eq!(scrape.changes_to("dead"), 1, "{}", monitor.log());
    }
}

#[test]
fn newest_beat_counts_whichever_monitor_receives_it() {
    require_root!();
    let cluster = Cluster::new(3);
    let [_host, _alive] = cluster.start_hosts();
    let addresses = cluster.addresses();
    let groups = fleet(&[HOST, ALIVE]) + "    services: [backup]\n    session_timeout: 1h\n";
    let monitors = [0, 1, 2].map(|number| {
        let config = configure(number, &addresses, &groups);
        cluster.start_by(heartprobe(), number, &config)
    });
    until_all_up(&monitors);

    let beat = |report: &str, to: &[usize]| {
        let mut beat = heartprobe();
        beat.args(["beat", "--host", HOST, "--service", "backup", report]);
        beat.args(to.iter().flat_map(|&to| ["--to", &*addresses[to]]));
        let mut beat = Process::start(&cluster.net.fleet, &mut beat);
        assert_eq!(beat.exit(SLACK).code(), Some(0), "{}", beat.stderr());
    };
    beat("--ack", &[0, 1, 2]);
    for only in [0, 1] {
        beat("--failed", &[only]);
        for monitor in &monitors {
            until(monitor, HOST, State::Zombie);
            monitor.until_logged("backup reported failure");
        }
        beat("--ack", &[only + 1]);
        for monitor in &monitors {
            until(monitor, HOST, State::Up);
        }
    }
}

#[test]
fn failed_monitor_causes_no_false_verdict() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let [first, second, third] = [0, 1, 2].map(|number| cluster.start(number));
    until_all_up([&first, &second, &third]);

    // Nothing gets to the third any more: to it everybody is silent.
    cluster.set_reachable(2, false);
    until(&third, ALIVE, State::Unknown);
    until(&third, HOST, State::Unknown);
    host.now(silent());
    for monitor in [&first, &second] {
        until(monitor, HOST, State::Dead);
        monitor.holds(ALIVE, State::Up, 1);
    }
    assert_eq!(third.scrape().changes_to("dead"), 0, "{}", third.log());

    cluster.set_reachable(2, true);
    until(&third, ALIVE, State::Up);
    until(&third, HOST, State::Dead);
    until_heard(&first, 2);

    second.signal(Signal::KILL);
    until_live(&first, 2);
    first.holds(HOST, State::Dead, 4);
    third.signal(Signal::KILL);
    until(&first, HOST, State::Unknown);
    first.until_logged("too few monitors are in contact to confirm that (only 1 of 3)");
    first.holds(ALIVE, State::Up, 4);
    let again = cluster.start(1);
    until(&first, HOST, State::Dead);
    until(&again, HOST, State::Dead);
    let scrape = first.holds(ALIVE, State::Up, 1);
    assert_eq!(scrape.changes_to("dead"), 2, "{}", first.log());
}

#[test]
fn paused_monitor_causes_no_false_verdict() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let monitors = [0, 1, 2].map(|number| cluster.start(number));
    until_all_up(&monitors);

    let [first, second, stopped] = &monitors;
    stopped.signal(Signal::STOP);
    host.now(silent());
    until(first, HOST, State::Dead);
    until(second, HOST, State::Dead);
    stopped.signal(Signal::CONT);
    until(stopped, HOST, State::Dead);
    for monitor in &monitors {
        let scrape = monitor.holds(ALIVE, State::Up, 4);
        assert_eq!(scrape.changes_to("dead"), 1, "{}", monitor.log());
    }
}

#[test]
fn monitors_that_only_udp_reaches_are_named() {
    require_root!();
    let cluster = Cluster::new(3);
    let _hosts = cluster.start_hosts();
    let monitors = [0, 1, 2].map(|number| cluster.start(number));
    until_all_up(&monitors);
    let status = |number| {
        let mut command = heartprobe();
        let command = command.args(["cluster", "status"]);
        let output = cluster.namespace(number).enter(|| command.output());
        let output = output.expect("it runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.code(), text)
    };
    let filter = |change| {
        for number in 0..monitors.len() {
            for port in ["dport", "sport"] {
                let rule = format!("rule {change} ipproto tcp {port} 4864 blackhole");
                cluster.namespace(number).ip(&rule);
            }
        }
    };
    assert_eq!(status(0).0, Some(0), "{}", status(0).1);
    let in_sync = || (status(0).1.matches("in sync").count() == 3).then_some(());
    assert!(poll(3 * SILENCE, in_sync).is_some(), "{}", status(0).1);
    let version = concat!(" ", env!("CARGO_PKG_VERSION"), "\n");
    let has_versions = || (status(0).1.matches(version).count() == 3).then_some(());
    assert!(poll(3 * SILENCE, has_versions).is_some(), "{}", status(0).1);

    filter("add");
    for (number, monitor) in monitors.iter().enumerate() {
        monitor.until("no quorum", after(8) + SILENCE, |scrape| {
            scrape.count("heartprobe_cluster_quorum", &[]) == Some(0)
        });
        let (code, text) = status(number);
        assert_eq!(code, Some(1), "{text}");
        for part in ["most monitors: no", "only by UDP", "port 4864"] {
            assert!(text.contains(part), "{part}: {text}");
        }
        for page in ["cluster", "monitor", "summary"] {
            let answer = monitor.get(&format!("/api/v1/{page}"));
            let body = answer.expect("it answers").body;
            assert!(body.contains(r#""quorum":false"#), "{page}: {body}");
        }
        let is_logged = || monitor.lines_with("let TCP pass to port 4864").pop();
        let line = poll(Duration::from_secs(15), is_logged);
        assert!(line.is_some(), "{}", monitor.log());
    }

    filter("del");
    until_all_up(&monitors);
    assert_eq!(status(0).0, Some(0), "{}", status(0).1);
}

#[test]
fn monitor_that_only_others_reach_is_named() {
    require_root!();
    let cluster = Cluster::new(3);
    let _hosts = cluster.start_hosts();
    let monitors = [0, 1, 2].map(|number| cluster.start(number));
    until_all_up(&monitors);
    cluster.namespace(0).ip("route add blackhole 198.18.1.1/32");
    cluster.namespace(1).ip("route add blackhole 198.18.0.1/32");
    let status = || {
        let mut command = heartprobe();
        let command = command.args(["cluster", "status"]);
        let output = cluster.namespace(0).enter(|| command.output());
        String::from_utf8_lossy(&output.expect("it runs").stdout).into_owned()
    };
    let text =
        poll(4 * SILENCE, || Some(status()).filter(|text| text.contains("only through others")));
    let text = text.unwrap_or_else(|| panic!("{}", status()));
    assert!(text.contains("neither TCP nor UDP arrives from mon-1"), "{text}");
    assert!(!text.contains("only by UDP"), "{text}");
}

#[test]
fn idle_connections_do_not_block_monitors() {
    require_root!();
    let cluster = Cluster::new(3);
    let first = cluster.start(0);
    let (crowd, is_crowded) = mpsc::channel();
    let (end, is_ended) = mpsc::channel::<()>();
    thread::scope(|scope| {
        // It is dropped also when the test fails, so the strangers leave.
        let _end = end;
        scope.spawn(|| {
            cluster.namespace(2).enter(move || {
                let mut strangers = VecDeque::new();
                let pause = Duration::from_millis(5);
                while is_ended.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                    strangers.extend(TcpStream::connect("198.18.0.1:4864"));
                    if strangers.len() > 300 {
                        strangers.pop_front();
                        let _ = crowd.send(());
                    }
                }
            });
        });
        is_crowded.recv().expect("they connect");
        let _second = cluster.start(1);
        until_live(&first, 2);
    });
}

#[test]
fn monitors_find_each_other_while_a_name_server_is_down() {
    require_root!();
    let cluster = Cluster::new(3);
    let dns = Dns::start(&cluster.net.monitor);
    dns.set("mon-1.example.org", "198.18.1.1");
    dns.write("resolv.conf", "nameserver 127.0.0.2\nnameserver 127.0.0.1\n");
    // It takes questions and never answers.
    let down = || UdpSocket::bind("127.0.0.2:53");
    let _down = cluster.net.monitor.enter(down).expect("the port is free");
    let mut addresses = cluster.addresses();
    addresses[1] = "mon-1.example.org".into();
    let config = configure(0, &addresses, &fleet(&[HOST, ALIVE]));
    let _first = cluster.start_by(dns.heartprobe(), 0, &config);
    until_live(&cluster.start(1), 2);
}
