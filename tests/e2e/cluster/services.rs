//! Services whose heartbeats not every monitor has heard.

use std::time::{Duration, SystemTime};

use heartprobe_tests::{
    cluster::{ALIVE, Cluster, HOST, SILENCE, configure, until_heard, until_live},
    config::{SLACK, after, fleet},
    daemon::{Daemon, State, heartprobe},
    process::{Process, poll},
    require_root,
    service::Service,
};
use rustix::process::Signal;
use serde_json::Value;

/// A host without pings.
const QUIET: &str = "198.19.0.3";

/// A host whose service never starts.
const BROKEN: &str = "198.19.0.4";

fn until(monitor: &Daemon<'_>, host: &str, states: [State; 2]) {
    monitor.until(&format!("{host} is {states:?}"), after(20) + SILENCE, |scrape| {
        [scrape.state(host), scrape.service_state(host, "app")] == states.map(Some)
    });
}

/// Returns the changes to `dead` or `zombie`. Unlike the log's lines, they have the verdict's time.
fn deaths_since(monitor: &Daemon<'_>, since: SystemTime) -> Vec<Value> {
    let since = humantime::format_rfc3339_millis(since);
    let page = monitor.json(&format!("events?state=dead,zombie&since={since}"));
    let events = page["events"].as_array().unwrap().iter();
    events.filter(|event| event["from"] != event["to"]).cloned().collect()
}

#[test]
fn services_that_only_a_dead_monitor_heard_are_unwatched() {
    require_root!();
    let cluster = Cluster::new(3);
    let fleet_side = &cluster.net.fleet;
    cluster.net.reject_pings(true);
    let addresses = cluster.addresses();
    let keys = "probe: icmp, services: [app], session_timeout: 3s, flapping: off, late_after:";
    let groups = fleet(&[HOST, ALIVE, QUIET, BROKEN]).replace("late_after:", keys)
        + &format!("    overrides: [{{match: {QUIET}, pings: off}}]\n");
    let [first, second, third] = [0, 1, 2].map(|number| {
        cluster.start_by(heartprobe(), number, &configure(number, &addresses, &groups))
    });
    // The monitors agree on these deaths before the agents start.
    until(&third, HOST, [State::Zombie, State::Dead]);
    let _to_first = [HOST, QUIET].map(|host| Service::of(host, "app").start(fleet_side));
    let to_second = Service::of(ALIVE, "app").start_to(fleet_side, "198.18.1.1");
    let others = [&second, &third];
    for monitor in others {
        until(monitor, HOST, [State::Up; 2]);
        until(monitor, ALIVE, [State::Up; 2]);
        until(monitor, QUIET, [State::Critical, State::Up]);
        until(monitor, BROKEN, [State::Zombie, State::Dead]);
    }
    let killed = SystemTime::now();

    let first = first.restart_unready(Signal::KILL, || {
        for monitor in others {
            until(monitor, HOST, [State::Up, State::Unknown]);
            until(monitor, QUIET, [State::Unknown; 2]);
            monitor.holds(BROKEN, State::Zombie, 4);
        }
        let is_unwatched = || {
            let incidents = second.json("incidents").to_string();
            incidents.contains(&format!("{HOST} unreachable")).then_some(())
        };
        let found = poll(Duration::from_mins(2), is_unwatched);
        assert!(found.is_some(), "{}", second.json("incidents"));
        for monitor in others {
            assert_eq!(deaths_since(monitor, killed), [""; 0], "{}", monitor.log());
        }

        to_second.stop();
        for monitor in others {
            until(monitor, ALIVE, [State::Zombie, State::Dead]);
            let both = || (deaths_since(monitor, killed).len() == 2).then_some(());
            assert!(poll(SLACK, both).is_some(), "{}", monitor.log());
        }
    });
    let returned = SystemTime::now();
    for monitor in others {
        until(monitor, HOST, [State::Up; 2]);
    }
    for monitor in others {
        assert_eq!(deaths_since(monitor, returned), [""; 0], "{}\n{}", monitor.log(), first.log());
    }
}

#[test]
fn failure_from_a_monitors_last_run_counts_only_if_it_is_the_newest_beat() {
    require_root!();
    let cluster = Cluster::new(3);
    let _hosts = cluster.start_hosts();
    let addresses = cluster.addresses();
    let groups = fleet(&[HOST, ALIVE]) + "    services: [app]\n    session_timeout: 1h\n";
    let [first, second, third] = [0, 1, 2].map(|number| {
        cluster.start_by(heartprobe(), number, &configure(number, &addresses, &groups))
    });
    let beat = |host: &str, report: &str, to: usize| {
        let mut beat = heartprobe();
        beat.args(["beat", "--host", host, "--service", "app", report, "--to", &addresses[to]]);
        let mut beat = Process::start(&cluster.net.fleet, &mut beat);
        assert_eq!(beat.exit(SLACK).code(), Some(0), "{}", beat.stderr());
    };
    until_heard(&second, 2);
    until_heard(&first, 2);
    beat(ALIVE, "--ack", 1);
    cluster.set_reachable(1, false);
    until_live(&first, 2);
    for host in [HOST, ALIVE] {
        beat(host, "--failed", 0);
        until(&first, host, [State::Zombie, State::Dead]);
    }

    // The third monitor stays away, so that one vote stands against one.
    let first = first.restart_unready(Signal::TERM, || {
        drop(third);
        // While the old stream is open, the kernel can retransmit the votes of the last run.
        until_heard(&second, 0);
        cluster.set_reachable(1, true);
        beat(HOST, "--ack", 1);
        until(&second, HOST, [State::Up; 2]);
    });
    for monitor in [&second, &first] {
        until(monitor, ALIVE, [State::Zombie, State::Dead]);
        until(monitor, HOST, [State::Up; 2]);
    }
    let deaths = second.lines_with("-> dead");
    assert!(!deaths.iter().any(|line| line.contains(HOST)), "{}", second.log());
}
