//! Which verdicts targets get, and when.

use std::time::{Duration, Instant};

use heartprobe_tests::{
    behaviour::{answer, lose, signed_lie, silent, slow},
    config::{INTERVAL, LATE, TIMEOUT, after, fleet},
    daemon::{Daemon, State},
    metrics::Scrape,
    net::Net,
    peer::Host,
    require_root,
};

/// The target of tests that need no more than one.
const HOST: &str = "198.19.0.1";

#[test]
fn answering_hosts_are_up_over_ipv4_and_ipv6() {
    require_root!();
    let net = Net::new();
    let hosts = [HOST, "2001:db8:1::1"];
    let _fleet = hosts.map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&hosts));
    for host in hosts {
        daemon.until_state(host, State::Up);
        let scrape = daemon.holds(host, State::Up, 4);
        assert_eq!(scrape.metric("heartprobe_target_up", &[("target", host)]), Some(1.0));
        let rtt = scrape.metric("heartprobe_target_rtt_seconds", &[("target", host)]);
        assert!(rtt.is_some_and(|rtt| rtt > 0.0 && rtt < TIMEOUT.as_secs_f64()), "{rtt:?}");
    }
    let scrape = daemon.scrape();
    assert_eq!(scrape.count("heartprobe_targets", &[("group", "test"), ("state", "up")]), Some(2));
    assert_eq!(scrape.changes(), 2, "each changed once, from pending to up");
}

#[test]
fn distant_host_is_up_and_one_that_becomes_slow_is_overloaded() {
    require_root!();
    let net = Net::new();
    let [far, near, strict] = [HOST, "198.19.0.2", "198.19.0.3"];
    let hosts = [far, near, strict].map(|host| Host::start(&net.fleet, host));
    let delay = Duration::from_millis(400);
    hosts[0].now(slow(delay));
    hosts[2].now(slow(delay));
    let config = format!(
        "groups: [{{name: test, interval: 1s, confirm_interval: 500ms, \
         targets: [{far}, {near}, {strict}], overrides: [{{match: {strict}, late_after: 250ms}}]}}]"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    let until = |daemon: &Daemon<'_>, states: [State; 3], pongs: u64| {
        daemon.until(&format!("{states:?}"), Duration::from_secs(40), |scrape| {
            [far, near, strict].map(|host| scrape.state(host)) == states.map(Some)
                && scrape.pongs(near) >= Some(pongs)
        })
    };
    let scrape = until(&daemon, [State::Up, State::Up, State::Overloaded], 14);
    assert!(scrape.pings(far) < Some(20), "a usual delay needs no confirming pings");

    hosts[1].now(slow(delay));
    let slowed = [State::Up, State::Overloaded, State::Overloaded];
    let pongs = until(&daemon, slowed, 0).pongs(near).unwrap();
    let daemon = daemon.restart(rustix::process::Signal::TERM);
    until(&daemon, slowed, pongs + 5);
}

#[test]
fn every_pong_is_counted_once_and_timed() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let config = fleet(&[HOST]).replace("interval:", "rtt_histogram: target, interval:");
    let daemon = Daemon::run(&net.monitor, &config);
    let of_target = |scrape: &Scrape| {
        let name = "heartprobe_target_rtt_histogram_seconds_count";
        scrape.count(name, &[("target", HOST)])
    };
    let scrape = daemon
        .until("ten pings answered and judged", after(11), |scrape| of_target(scrape) >= Some(10));
    // The last ones may not be judged yet.
    let pongs = scrape.pongs(HOST).map(|pongs| pongs.saturating_sub(2));
    assert!(of_target(&scrape) >= pongs, "{pongs:?}");
    // A scrape can fall between a ping and its pong, but a miscounted pong would keep the counters apart for good.
    daemon.until("as many pongs as pings", after(2), |scrape| {
        scrape.pings(HOST) >= Some(10) && scrape.pings(HOST) == scrape.pongs(HOST)
    });
    assert!(host.pings() >= 10);
    let timed = scrape.count("heartprobe_rtt_seconds_count", &[("group", "test")]);
    assert!(timed >= Some(10) && timed <= Some(host.pings()), "{timed:?}");
}

#[test]
fn critical_host_is_not_up() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    // By default the state lasts one interval, which a scrape can miss.
    let config = fleet(&[HOST]).replace("interval:", "dead_after: 1000, interval:");
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(HOST, State::Up);

    host.now(silent());
    let critical = daemon.until_state(HOST, State::Critical);
    assert!(critical.missed(HOST) >= Some(2));
    assert_eq!(critical.metric("heartprobe_target_up", &[("target", HOST)]), Some(0.0));
}

#[test]
fn dead_host_is_critical_first_and_recovers() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));

    host.now(silent());
    let death = Instant::now();
    let within = INTERVAL * 3 + TIMEOUT + Duration::from_secs(1);
    daemon.until("it is dead in the policy's time", within, |scrape| {
        scrape.state(HOST) == Some(State::Dead)
    });
    // The first ping missed may have been sent at the very moment of death, the third two intervals later.
    assert!(death.elapsed() >= INTERVAL * 2 + TIMEOUT / 2, "too soon: {:?}", death.elapsed());

    host.now(answer());
    let up = daemon.until_state(HOST, State::Up);
    assert_eq!(up.missed(HOST), Some(0));
    assert_eq!((up.changes_to("critical"), up.changes_to("dead"), up.changes_to("up")), (1, 1, 2));
}

#[test]
fn slow_host_is_overloaded_until_it_recovers() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));

    host.now(slow(LATE));
    let overloaded = daemon.until_state(HOST, State::Overloaded);
    let of_target = [("target", HOST)];
    assert_eq!(overloaded.metric("heartprobe_target_up", &of_target), Some(1.0), "it serves");
    assert!(overloaded.count("heartprobe_target_late_total", &of_target) >= Some(2));
    assert!(overloaded.fate("late") >= 2);

    host.now(answer());
    let up = daemon.until_state(HOST, State::Up);
    assert_eq!((up.changes_to("overloaded"), up.changes_to("up")), (1, 2));
    assert_eq!(up.changes_to("critical"), 0, "late is not missed");
}

#[test]
fn host_with_high_load_is_overloaded_and_its_boots_are_counted() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let config = fleet(&[HOST]).replace("late_after", "overload_cpu: 90%, late_after");
    let daemon = Daemon::run(&net.monitor, &config);
    let told = |cpu: u32, boot| {
        signed_lie(move |pong| {
            pong.health = cpu * 0x1_0000 + 5_000;
            pong.boot = boot;
        })
    };
    host.now(told(9_000, 1));
    daemon.until_state(HOST, State::Up);
    daemon.holds(HOST, State::Up, 3);
    host.now(told(9_100, 1));
    let scrape = daemon.until_state(HOST, State::Overloaded);
    let of_host = [("target", HOST)];
    let value =
        |scrape: &Scrape, name: &str| scrape.metric(&format!("heartprobe_target_{name}"), &of_host);
    assert_eq!(value(&scrape, "cpu_load_ratio"), Some(0.91));
    assert_eq!(value(&scrape, "memory_used_ratio"), Some(0.5));
    assert_eq!(value(&scrape, "late_total"), Some(0.0), "it was in time");
    assert_eq!(value(&scrape, "boots_total"), Some(0.0));

    // It dies, and comes back busy: it is back first of all.
    host.now(silent());
    daemon.until_state(HOST, State::Dead);
    host.now(told(9_100, 2));
    daemon.until("it is back", after(6), |scrape| scrape.changes_to("up") == 2);
    let scrape = daemon.until_state(HOST, State::Overloaded);
    assert_eq!(value(&scrape, "boots_total"), Some(1.0));
}

#[test]
fn single_lost_pong_changes_nothing() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let before = daemon.until_state(HOST, State::Up);

    host.now(lose(1));
    daemon.until("one ping is missed", after(2), |scrape| {
        assert_eq!(scrape.state(HOST), Some(State::Up));
        scrape.count("heartprobe_pings_missed_total", &[]) >= Some(1)
    });
    daemon.until("none is missed any more", after(2), |scrape| {
        assert_eq!(scrape.state(HOST), Some(State::Up));
        scrape.missed(HOST) == Some(0)
    });
    let scrape = daemon.holds(HOST, State::Up, 4);
    assert_eq!(scrape.changes(), before.changes());
    assert_eq!(scrape.count("heartprobe_pings_missed_total", &[]), Some(1));
}

#[test]
fn late_pong_is_stale_and_its_ping_missed() {
    require_root!();
    let net = Net::new();
    let (host, daemon) = Host::watched(&net, HOST, &fleet(&[HOST]));
    host.now(slow(TIMEOUT + LATE));
    daemon.until_state(HOST, State::Dead);
    let scrape = daemon.holds(HOST, State::Dead, 4);
    assert!(scrape.fate("stale") >= 3, "{}", scrape.fate("stale"));
}

#[test]
fn host_that_never_answers_is_dead() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    host.now(silent());
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST]));
    let dead = daemon.until_state(HOST, State::Dead);
    assert_eq!((dead.changes_to("up"), dead.changes_to("dead")), (0, 1));
    assert_eq!(dead.pongs(HOST), Some(0));
}

#[test]
fn groups_and_overrides_have_their_own_policy() {
    require_root!();
    let net = Net::new();
    let hosts = [HOST, "198.19.0.2", "198.19.0.3"];
    let slow_fleet = hosts.map(|host| Host::start(&net.fleet, host));
    for host in &slow_fleet {
        host.now(slow(LATE));
    }
    let daemon = Daemon::run(
        &net.monitor,
        "defaults: {interval: 250ms, timeout: 200ms, late_after: 80ms}\n\
         groups:\n\
         - {name: strict, targets: [198.19.0.1]}\n\
         - name: patient\n\
         \x20 late_after: 180ms\n\
         \x20 targets: [198.19.0.2, 198.19.0.3]\n\
         \x20 overrides: [{match: 198.19.0.3, late_after: 50ms}]\n",
    );
    daemon.until_state(HOST, State::Overloaded);
    daemon.until_state("198.19.0.3", State::Overloaded);
    daemon.until_state("198.19.0.2", State::Up);
    let targets = |group: &str, state: &str| {
        daemon.scrape().count("heartprobe_targets", &[("group", group), ("state", state)])
    };
    assert_eq!(
        (targets("strict", "overloaded"), targets("patient", "overloaded")),
        (Some(1), Some(1))
    );
    assert_eq!((targets("strict", "up"), targets("patient", "up")), (Some(0), Some(1)));
}

#[test]
fn flapping_host_is_logged_once() {
    require_root!();
    let net = Net::new();
    let other = "198.19.0.2";
    let hosts = [HOST, other].map(|host| Host::start(&net.fleet, host));
    let daemon = Daemon::run(&net.monitor, &fleet(&[HOST, other]));
    daemon.until_state(other, State::Up);
    for _ in 0..4 {
        hosts[0].now(answer());
        daemon.until_state(HOST, State::Up);
        hosts[0].now(silent());
        daemon.until_state(HOST, State::Dead);
    }
    let flapping = [("target", HOST)];
    assert_eq!(daemon.scrape().metric("heartprobe_target_flapping", &flapping), Some(1.0));
    // When this is logged, so would be all before it.
    hosts[1].now(silent());
    daemon.until_logged(&format!("{other}: critical -> dead"));
    let deaths = daemon.lines_with(&format!("{HOST}: critical -> dead"));
    assert!(deaths.len() < 4, "{deaths:?}");
    daemon.logged_once("is flapping");
}

#[test]
fn replies_after_the_timeout_are_named_as_the_cause() {
    require_root!();
    for receiver in ["", "xdp: off\n"] {
        let net = Net::new();
        let config = format!(
            "{receiver}groups: [{{name: test, interval: 1s, timeout: 500ms, targets: [{HOST}]}}]"
        );
        let host = Host::start(&net.fleet, HOST);
        host.now(slow(Duration::from_millis(750)));
        let daemon = Daemon::run(&net.monitor, &config);
        let line = daemon.until_logged_times("-> dead", 1, Duration::from_secs(30));
        assert!(line.contains("the host replies too late"), "{line}");
    }
}

#[test]
fn incident_of_slow_hosts_says_that_replies_come_after_the_timeout() {
    require_root!();
    for xdp in ["auto", "off"] {
        let net = Net::new();
        let hosts = (1..=6).map(|host| Host::start(&net.fleet, &format!("198.19.0.{host}")));
        let hosts: Vec<_> = hosts.collect();
        let config =
            format!("xdp: {xdp}\ngroups: [{{name: test, interval: 1s, targets: [198.19.0.0/29]}}]");
        let daemon = Daemon::run(&net.monitor, &config);
        daemon.until_targets(6, "up", Duration::from_mins(1));
        for host in &hosts {
            host.now(slow(Duration::from_millis(1_300)));
        }
        daemon.until_logged_times(
            "when the outage began, replies arrived after the timeout",
            1,
            Duration::from_mins(1),
        );
        let host = crate::paging::incidents::json(&daemon, "targets/test/198.19.0.1");
        assert!(host["overdue_rtt_seconds"].as_f64() >= Some(1.299), "{host}");
    }
}
