//! Several paths to a host, which routers choose by the source port; and firewalls that hold on to a port's stale session.

use std::{
    collections::HashSet,
    sync::{Arc, Mutex},
};

use heartprobe_tests::{
    behaviour::{Behaviour, answer},
    config::{after, fleet},
    daemon::{Daemon, State},
    net::Net,
    peer::Host,
    require_root,
};

const HOST: &str = "198.19.0.1";
const OTHER: &str = "198.19.0.2";

/// Answers what comes from the ports that this lets through.
fn through(mut passes: impl FnMut(u16) -> bool + Send + 'static) -> Behaviour {
    let mut answer = answer();
    Box::new(move |ping| if passes(ping.from.port()) { answer(ping) } else { Vec::new() })
}

#[test]
fn broken_path_is_reported_with_its_port_while_the_host_stays_up() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let _other = Host::start(&net.fleet, OTHER);
    let config = fleet(&[HOST, OTHER])
        .replace("interval: 250ms, timeout: 200ms", "interval: 50ms, timeout: 50ms");
    let config = config.replace("late_after: 80ms", "late_after: 40ms");
    let daemon =
        Daemon::run(&net.monitor, &format!("source_ports: 4\nsource_port: 41000\n{config}"));
    daemon.until_state(HOST, State::Up);
    let seen = Arc::new(Mutex::new(HashSet::new()));
    let ports = seen.clone();
    host.now(through(move |port| {
        ports.lock().unwrap().insert(port);
        port != 41_002
    }));
    let of_host = [("target", HOST)];
    let scrape = daemon.until("the path is told", after(24), |scrape| {
        scrape.metric("heartprobe_target_path_loss_ratio", &of_host) > Some(0.5)
    });
    assert_eq!(scrape.metric("heartprobe_target_path_source_port", &of_host), Some(41_002.0));
    assert_eq!(scrape.state(HOST), Some(State::Up));
    assert_eq!(scrape.changes_to("critical"), 0, "one miss at a time");
    let of_other = [("target", OTHER)];
    assert_eq!(scrape.metric("heartprobe_target_path_loss_ratio", &of_other), None);
    assert_eq!(*seen.lock().unwrap(), (41_000..41_004).collect());
    host.now(answer());
    daemon.until("the path is well again", after(40), |scrape| {
        scrape.metric("heartprobe_target_path_loss_ratio", &of_host).is_none()
    });
}

#[test]
fn stale_connection_does_not_keep_a_recovered_host_dead() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));
    // The firewall remembers each port that it saw while the host was away, and lets nothing of it through for ever.
    let stale = Arc::new(Mutex::new(HashSet::new()));
    let firewall = stale.clone();
    host.now(through(move |port| {
        firewall.lock().unwrap().insert(port);
        false
    }));
    daemon.until_state(HOST, State::Dead);
    let stale = stale.lock().unwrap().clone();
    assert!(stale.len() >= 3, "each miss took a fresh port: {stale:?}");
    host.now(through(move |port| !stale.contains(&port)));
    daemon.until_state(HOST, State::Up);
    daemon.holds(HOST, State::Up, 4);
}

#[test]
fn host_does_not_escape_to_a_port_that_it_has_just_used() {
    require_root!();
    let net = Net::new();
    let config = format!(
        "defaults: {{interval: 250ms, timeout: 200ms}}\ngroups: [{{name: test, targets: [{HOST}]}}]"
    );
    let (host, daemon) = Host::watched(&net, HOST, &config);
    let refused = Arc::new(Mutex::new(Vec::new()));
    let firewall = refused.clone();
    let mut seen = Vec::new();
    // One ping is lost. Once the host has left its port and returned, all sessions are stale.
    host.now(through(move |port| {
        let has_left = seen.iter().any(|&other| other != seen[0]);
        if !has_left || !seen.ends_with(&[seen[0]; 3]) {
            seen.push(port);
            return seen.len() > 1;
        }
        let is_stale = seen.contains(&port);
        firewall.lock().unwrap().extend(is_stale.then_some(port));
        !is_stale
    }));
    daemon
        .until("the first port has had trials", after(120), |_| refused.lock().unwrap().len() >= 5);
    daemon.holds(HOST, State::Up, 4);
    let refused = refused.lock().unwrap();
    assert!(refused.iter().all(|&port| port == refused[0]), "{refused:?}");
}
