//! Several probers that share a fleet.

use std::{
    cell::Cell,
    process::Command,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    cgroup::Cgroup,
    daemon::{Daemon, State, heartprobe},
    net::Net,
    peer::Host,
    require_root,
};

/// Hosts that are there, far apart in the order of targets.
const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.3.7", "198.19.7.255"];

fn config(top: &str, interval: &str, crowd: &str) -> String {
    format!(
        "{top}\nengine: socket\ngroups:\n  - {{name: hosts, interval: 200ms, timeout: 100ms, late_after: 90ms, targets: [{}]}}\n  \
         - {{name: crowd, interval: {interval}, timeout: 50ms, late_after: 40ms, targets: [{crowd}]}}\n",
        HOSTS.join(", ")
    )
}

#[test]
fn two_probers_report_the_same_as_one() {
    require_root!();
    let net = Net::new();
    let hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &config("probers: 2", "200ms", "198.18.64.0/23"));
    let threads = daemon.threads();
    assert!(threads.iter().any(|thread| thread == "prober-1"), "{threads:?}");
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    let dead = [("group", "crowd"), ("state", "dead")];
    let after = Duration::from_secs(10);
    daemon.until("nobody else answers", after, |scrape| {
        scrape.metric("heartprobe_targets", &dead) == Some(510.0)
    });
    drop(hosts);
    for host in HOSTS {
        daemon.until_state(host, State::Dead);
    }

    // Half of them go, and others come in their place.
    daemon.reload(&config("probers: 2", "200ms", "198.18.65.0/24, 198.18.68.0/24"));
    daemon.until("the new ones are dead, too", after, |scrape| {
        scrape.metric("heartprobe_targets", &dead) == Some(508.0)
    });
}

#[test]
fn prober_is_added_before_the_first_falls_behind() {
    require_root!();
    if std::thread::available_parallelism().unwrap().get() < 2 {
        eprintln!("skipped: one CPU has work for one prober alone");
        return;
    }
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &config("", "200ms", "198.18.64.0/18"));
    let after = Duration::from_mins(1);
    let load = Cell::new((200, Instant::now()));
    daemon.until("two probers share the fleet", after, |scrape| {
        let shares = daemon.lines_with("2 probers share the fleet now");
        let busy = scrape.metric("heartprobe_prober_busy_ratio", &[("prober", "0")]);
        let (interval, since) = load.get();
        // A fast machine needs more pings to keep a prober busy.
        let is_idle = busy.is_some_and(|busy| busy < 0.7);
        if shares.is_empty() && is_idle && since.elapsed() > Duration::from_secs(3) {
            let interval = (interval * 85 / 100).max(60);
            eprintln!("the prober is not busy ({busy:?}), so the interval becomes {interval} ms");
            daemon.reload(&config("", &format!("{interval}ms"), "198.18.64.0/18"));
            load.set((interval, Instant::now()));
        }
        !shares.is_empty()
    });
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
}

#[test]
fn no_prober_is_added_beyond_the_cpu_quota() {
    require_root!();
    let net = Net::new();
    let quota = Cgroup::with_one_cpu_of_time();
    let mut program = Command::new("sh");
    program.args(["-c", "echo $$ > \"$0\" && exec \"$@\""]);
    program.arg(quota.processes()).arg(heartprobe().get_program());
    let daemon = Daemon::run_by(program, &net.monitor, &config("", "60ms", "198.18.64.0/18"));
    daemon.until("the quota is named", Duration::from_mins(1), |_| {
        !daemon.lines_with("may use no more CPUs").is_empty()
    });
    assert!(!daemon.threads().contains(&"prober-1".to_owned()));
}
