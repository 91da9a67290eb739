//! What the monitors of a cluster know of each other.

use heartprobe_tests::{
    cluster::{ALIVE, Cluster, HOST, SILENCE, configure, folder_with_key, until_heard, until_live},
    config::{after, fleet},
    daemon::{Daemon, heartprobe},
    metrics::Scrape,
    require_root,
};
use rustix::process::Signal;

#[test]
fn monitor_with_other_groups_is_named() {
    require_root!();
    let cluster = Cluster::new(2);
    let first = cluster.start(0);
    let other = fleet(&[HOST, ALIVE]).replace("name: test", "name: web");
    let config = configure(1, &cluster.addresses(), &other);
    let second = cluster.start_by(heartprobe(), 1, &config);
    until_live(&first, 2);
    until_fleet_differs(&first, "mon-1", true);
    until_fleet_differs(&second, "mon-0", true);
    second.reload(&configure(1, &cluster.addresses(), &fleet(&[HOST, ALIVE])));
    until_fleet_differs(&first, "mon-1", false);
    until_fleet_differs(&second, "mon-0", false);
}

fn until_fleet_differs(daemon: &Daemon<'_>, peer: &str, differs: bool) {
    let what = format!("the fleet of {peer} differs: {differs}");
    daemon.until(&what, after(8) + SILENCE, |scrape| {
        let labels = [("peer", peer)];
        scrape.count("heartprobe_cluster_fleet_differs", &labels) == Some(differs.into())
    });
}

/// Waits until a monitor counts so many monitors in a state.
fn until_members(daemon: &Daemon<'_>, state: &str, monitors: u64) {
    let what = format!("{monitors} monitors are {state}");
    daemon.until(&what, after(8) + SILENCE, |scrape| {
        scrape.count("heartprobe_cluster_members", &[("state", state)]) == Some(monitors)
    });
}

/// Waits until each of these monitors counts all of them as live.
fn until_all_live(monitors: &[Daemon<'_>]) {
    for monitor in monitors {
        until_members(monitor, "live", monitors.len() as u64);
    }
}

#[test]
fn five_monitors_notice_failures_and_returns() {
    require_root!();
    let cluster = Cluster::new(5);
    let mut monitors: Vec<_> = (0..5).map(|number| cluster.start(number)).collect();
    until_all_live(&monitors);
    for monitor in &monitors[..4] {
        monitor.until_logged("monitor mon-4 is connected");
    }

    monitors[4].signal(Signal::KILL);
    monitors[3].signal(Signal::STOP);
    for monitor in &monitors[..3] {
        until_members(monitor, "silent", 2);
        monitor.until_logged("monitor mon-4 is disconnected");
    }
    monitors[3].signal(Signal::CONT);
    monitors[4] = cluster.start(4);
    until_all_live(&monitors);

    // Only the end of a stream is logged, so each monitor needs one from the new process.
    for monitor in &monitors[..4] {
        monitor.until_logged_times("monitor mon-4 is connected", 2, after(8) + SILENCE);
    }
    let warnings = |monitor: &Daemon<'_>| monitor.lines_with("mon-4 is disconnected").len();
    let before: Vec<_> = monitors[..4].iter().map(warnings).collect();
    let mut last = monitors.pop().expect("there are five");
    last.signal(Signal::TERM);
    assert!(last.exit(after(8)).success());
    for monitor in &monitors {
        until_members(monitor, "left", 1);
        let age = [("peer", "mon-4")];
        monitor.until("nothing is shown of it", after(8), |scrape| {
            scrape.metric("heartprobe_cluster_peer_age_seconds", &age).is_none()
        });
        monitor.until_logged("monitor mon-4 has been stopped");
    }
    let after: Vec<_> = monitors.iter().map(warnings).collect();
    assert_eq!(before, after, "nobody is warned");
    let back = cluster.start(4);
    monitors.push(back);
    until_all_live(&monitors);
}

#[test]
fn monitors_find_each_other_after_a_partition() {
    require_root!();
    let cluster = Cluster::new(3);
    let monitors = [0, 1, 2].map(|number| cluster.start(number));
    until_all_live(&monitors);
    cluster.net.fleet.ip("link set hp0-2 down");
    until_members(&monitors[0], "live", 2);
    until_members(&monitors[1], "live", 2);
    until_members(&monitors[2], "live", 1);
    cluster.net.fleet.ip("link set hp0-2 up");
    until_all_live(&monitors);
}

#[test]
fn monitor_with_a_new_address_is_found() {
    require_root!();
    let cluster = Cluster::new(3);
    let [first, second, third] = [0, 1, 2].map(|number| cluster.start(number));
    for monitor in [&first, &second, &third] {
        until_members(monitor, "live", 3);
    }

    // The second one moves. Its name server is down, so the others still know its old address.
    drop(second);
    cluster.namespace(1).ip("addr del 198.18.1.1/24 dev hp0");
    cluster.namespace(1).ip("addr add 198.18.1.7/24 dev hp0");
    cluster.namespace(1).ip("route replace 198.18.0.0/15 via 198.18.1.2");
    let moved = cluster.start(1);
    for monitor in [&first, &moved, &third] {
        until_members(monitor, "live", 3);
    }

    // One that starts now, and knows only the first one's address, learns the others' from it.
    drop(third);
    let addresses = ["198.18.0.1", "198.18.1.1", "198.18.2.1"].map(String::from);
    let config = configure(2, &addresses, &fleet(&[HOST, ALIVE]));
    let third = cluster.start_by(heartprobe(), 2, &config);
    for monitor in [&first, &moved, &third] {
        until_members(monitor, "live", 3);
        until_heard(monitor, 2);
    }
}

#[test]
fn strangers_and_monitors_with_another_key_are_ignored() {
    require_root!();
    let cluster = Cluster::new(2);
    let first = cluster.start(0);
    let config = configure(1, &cluster.addresses(), &fleet(&[HOST, ALIVE]));
    let _stranger = Daemon::run_in(folder_with_key('2'), cluster.namespace(1), &config);
    let fate = |fate: &'static str| {
        move |scrape: &Scrape| scrape.count("heartprobe_cluster_datagrams_total", &[("fate", fate)])
    };
    first.until("another key is counted", after(8) + SILENCE, |scrape| {
        fate("forged")(scrape) >= Some(3)
    });
    let scrape = first.scrape();
    assert_eq!(fate("ok")(&scrape), Some(0));
    assert_eq!(scrape.count("heartprobe_cluster_members", &[("state", "live")]), Some(1));
}
