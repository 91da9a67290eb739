//! Keys are changed by reloads alone: at every moment two are valid, and no verdict changes.

use heartprobe_tests::{
    behaviour::silent,
    cluster::{ALIVE, Cluster, HOST, SILENCE, configure, until_all_up, until_heard},
    config::{after, fleet},
    daemon::State,
    require_root,
};

#[test]
fn cluster_changes_its_key_without_a_restart() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let monitors = [0, 1, 2].map(|number| cluster.start(number));
    until_all_up(&monitors);
    host.now(silent());
    for monitor in &monitors {
        monitor.until("it is dead", after(8) + SILENCE, |scrape| {
            scrape.state(HOST) == Some(State::Dead)
        });
    }
    let changes = || monitors.each_ref().map(|monitor| monitor.scrape().changes());
    let changed = changes();

    let interruptions = || {
        let told = ["is disconnected", "cannot send to monitor"];
        let lines = told.map(|text| monitors.each_ref().map(|monitor| monitor.lines_with(text)));
        lines.concat().concat()
    };
    let interrupted = interruptions();
    let reload_all = |keys: &str| {
        for (number, monitor) in monitors.iter().enumerate() {
            let config = configure(number, &cluster.addresses(), &fleet(&[HOST, ALIVE]));
            let reloads = monitor.lines_with("configuration reloaded").len();
            monitor.write("new-key", &"2".repeat(32));
            monitor.reload(&config.replace("current: cluster-key", keys));
            monitor.until_logged_times("configuration reloaded", reloads + 1, after(8));
            for monitor in &monitors {
                until_heard(monitor, 2);
                monitor.holds(HOST, State::Dead, 1);
            }
        }
    };
    reload_all("current: cluster-key, previous: new-key");
    reload_all("current: new-key, previous: cluster-key");
    reload_all("current: new-key");
    assert_eq!(interruptions(), interrupted);
    assert_eq!(changes(), changed, "no verdict is lost meanwhile");
    for monitor in &monitors {
        assert_eq!(monitor.lines_with("requires a restart"), [""; 0]);
    }

    // Who still has only the old key is cut off.
    let [first, second, third] = &monitors;
    let old = configure(2, &cluster.addresses(), &fleet(&[HOST, ALIVE]));
    third.reload(&old);
    for monitor in [first, second] {
        until_heard(monitor, 1);
    }
    first.until_logged("monitor mon-2 is disconnected");
    third.until("it hears nobody", after(8) + SILENCE, |scrape| {
        scrape.state(HOST) == Some(State::Unknown)
            && scrape.count("heartprobe_cluster_members", &[("state", "live")]) == Some(1)
    });
}
