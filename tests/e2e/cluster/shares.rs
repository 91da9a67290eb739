//! Monitors that share a fleet: each observes a part of it, and the others take over when one dies.

use std::time::{Duration, Instant};

use heartprobe_tests::{
    cluster::{Cluster, configure},
    config::SLACK,
    daemon::{Daemon, State, heartprobe},
    metrics::Scrape,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

/// Hosts that answer, and how many they are.
const ALIVE: (&str, u64) = ("198.19.0.0/26", 62);
/// Hosts that do not.
const DEAD: (&str, u64) = ("198.18.64.0/28", 14);
/// Within this time after a monitor's death the others have its hosts: it is noticed, and is so for a second.
const TAKEN_OVER: Duration = Duration::from_secs(4);

/// Monitors that share a fleet, and its hosts.
struct SharedFleet {
    cluster: Cluster,
    observers: u64,
    groups: String,
    _reflector: Process,
}

impl SharedFleet {
    fn new(monitors: u8, observers: u64, groups: &str) -> Self {
        let cluster = Cluster::new(monitors);
        let mut reflector = heartprobe();
        reflector.args(["reflect", "--listen", "0.0.0.0:4862"]);
        Self {
            _reflector: Process::start(&cluster.net.fleet, &mut reflector),
            cluster,
            observers,
            groups: groups.into(),
        }
    }

    /// Starts the monitor with this number.
    fn start(&self, number: usize) -> Daemon<'_> {
        let observers = self.observers;
        let groups = &self.groups;
        let rest = format!("  observers: {observers}\nengine: socket\nxdp: off\n{groups}");
        let config = configure(number, &self.cluster.addresses(), &rest);
        self.cluster.start_by(heartprobe(), number, &config)
    }

    fn start_all(&self) -> Vec<Option<Daemon<'_>>> {
        let numbers = 0..self.cluster.addresses().len();
        numbers.map(|number| Some(self.start(number))).collect()
    }
}

/// Returns how many targets the monitors hold to be in this state, all together.
fn count(scrapes: &[Scrape], state: &str) -> u64 {
    let counts = scrapes.iter();
    let counts = counts.map(|scrape| scrape.sum("heartprobe_share_targets", &[("state", state)]));
    counts.sum()
}

fn scrapes(monitors: &[Option<Daemon<'_>>]) -> Vec<Scrape> {
    monitors.iter().flatten().map(Daemon::scrape).collect()
}

/// Waits until each host has its observers and no others, and returns how long that took. `check` looks at all monitors in
/// between.
fn until_shared(
    monitors: &[Option<Daemon<'_>>],
    expected: [u64; 2],
    within: Duration,
    check: impl Fn(&[Scrape]),
) -> Duration {
    let since = Instant::now();
    let is_shared = || {
        let scrapes = scrapes(monitors);
        check(&scrapes);
        let all: u64 =
            scrapes.iter().map(|scrape| scrape.sum("heartprobe_share_targets", &[])).sum();
        let counts = [count(&scrapes, "up"), count(&scrapes, "dead")];
        (counts == expected && all == expected.iter().sum::<u64>()).then_some(())
    };
    poll(within, is_shared).unwrap_or_else(|| {
        let scrapes = scrapes(monitors);
        let states = ["pending", "up", "critical", "dead", "unknown"];
        let counts = states.map(|state| (state, count(&scrapes, state)));
        let logs: Vec<_> = monitors.iter().flatten().map(Daemon::log).collect();
        panic!("not within {within:?}: {expected:?}, but {counts:?}\n{}", logs.join("\n"))
    });
    since.elapsed()
}

fn groups() -> String {
    format!(
        "defaults: {{interval: 500ms, timeout: 400ms, late_after: 350ms}}\ngroups:\n  \
         - {{name: alive, targets: [{}]}}\n  - {{name: dead, targets: [{}]}}\n",
        ALIVE.0, DEAD.0
    )
}

/// Kills each of some monitors, and brings it back.
fn kill_one_after_the_other(monitors: u8, observers: u64) {
    let fleet = SharedFleet::new(monitors, observers, &groups());
    let mut monitors = fleet.start_all();
    let expected = [ALIVE.1 * observers, DEAD.1 * observers];
    until_shared(&monitors, expected, Duration::from_secs(20), |_| {});
    for killed in [0, 1] {
        let before: Vec<u64> = changes(&monitors);
        let daemon = monitors[killed].take().expect("it runs");
        let own = daemon.scrape().sum("heartprobe_share_targets", &[]);
        assert!(own > 0 && own < ALIVE.1 + DEAD.1, "it has a share: {own}");
        daemon.signal(Signal::KILL);
        let took = until_shared(&monitors, expected, TAKEN_OVER + SLACK, |scrapes| {
            // Nobody is lost on the way, and who was dead is still dead.
            for state in ["critical", "unknown", "zombie", "pending"] {
                assert_eq!(count(scrapes, state), 0, "{state}, after {killed} was killed");
            }
        });
        println!("{observers} observers: taken over within {took:?}");
        let mut after = changes(&monitors);
        after.insert(killed, before[killed]);
        assert_eq!(after, before, "no verdict has changed");
        drop(daemon);
        monitors[killed] = Some(fleet.start(killed));
        until_shared(&monitors, expected, Duration::from_secs(20), |_| {});
    }
}

/// Returns how many verdicts each monitor has changed to one that is not good.
fn changes(monitors: &[Option<Daemon<'_>>]) -> Vec<u64> {
    let scrapes = scrapes(monitors);
    let changes = scrapes.iter().map(|scrape| {
        let states = ["critical", "dead", "unknown", "zombie"];
        states.iter().map(|state| scrape.changes_to(state)).sum()
    });
    changes.collect()
}

#[test]
fn hosts_of_a_killed_monitor_keep_their_verdicts() {
    require_root!();
    kill_one_after_the_other(3, 1);
}

#[test]
fn every_monitor_knows_the_whole_fleet() {
    require_root!();
    let fleet = SharedFleet::new(4, 3, &groups());
    let monitors = fleet.start_all();
    let expected = [ALIVE.1 * 3, DEAD.1 * 3];
    until_shared(&monitors, expected, Duration::from_secs(20), |_| {});
    for (number, monitor) in monitors.iter().flatten().enumerate() {
        let ask = |arguments: &[&str]| {
            let mut command = heartprobe();
            let command = command.args(arguments);
            let output = fleet.cluster.namespace(number).enter(|| command.output());
            let output = output.expect("it runs");
            let text = String::from_utf8_lossy(&output.stdout).into_owned();
            (output.status.code(), text)
        };
        let status = || ask(&["status", "--group", "dead", "--nagios"]);
        let all_dead =
            format!("targets: {0} dead; critical group=dead: {0} of {0} hosts down", DEAD.1);
        let knows = || status().1.contains(&all_dead).then_some(());
        assert!(poll(SLACK, knows).is_some(), "{}", status().1);
        assert_eq!(status().0, Some(2));
        let (_, list) = ask(&["targets", "--group", "dead", "--csv"]);
        let dead = list.lines().filter(|line| line.contains(",dead,"));
        assert_eq!(dead.count() as u64, DEAD.1, "{list}");
        // While another monitor is behind schedule, this one observes all targets.
        let all = || ask(&["targets", "--limit", "1000", "--output", "json"]).1;
        let lists_others = || all().contains(r#""elsewhere":true"#).then_some(());
        assert!(poll(Duration::from_mins(1), lists_others).is_some(), "{}", all());
        let (_, events) = ask(&["events", "--state", "dead", "--csv"]);
        let is_listed = |host| events.contains(&format!(",198.18.64.{host},"));
        assert!((1..=DEAD.1).all(is_listed), "{events}");

        let scrape = monitor.scrape();
        let counted =
            ["up", "dead"].map(|state| scrape.sum("heartprobe_targets", &[("state", state)]));
        assert_eq!(counted, [ALIVE.1, DEAD.1]);
    }
}

#[test]
fn rolling_restart_changes_no_verdict() {
    require_root!();
    let hosts = 4094;
    let groups = "defaults: {interval: 2s, timeout: 1500ms}\ngroups: [{name: all, targets: [198.19.0.0/20]}]";
    let fleet = SharedFleet::new(3, 2, groups);
    let mut monitors = fleet.start_all();
    let long = Duration::from_secs(30);
    until_shared(&monitors, [2 * hosts, 0], long, |_| {});
    let check = |scrapes: &[Scrape]| {
        for state in ["critical", "dead", "unknown", "zombie"] {
            assert_eq!(count(scrapes, state), 0, "{state}");
        }
        assert!(count(scrapes, "up") >= hosts, "each host has an observer");
    };
    for number in 0..monitors.len() {
        let mut daemon = monitors[number].take().expect("it runs");
        daemon.signal(Signal::TERM);
        daemon.exit(SLACK);
        drop(daemon);
        check(&scrapes(&monitors));
        monitors[number] = Some(fleet.start(number));
        until_shared(&monitors, [2 * hosts, 0], long, check);
    }
}

/// Returns the only monitor that observes the host, and its state there.
fn observer(monitors: &[Option<Daemon<'_>>], host: &str) -> Option<(usize, State)> {
    let state = |daemon: &Option<Daemon<'_>>| daemon.as_ref()?.scrape().state(host);
    let mut states = monitors.iter().map(state).enumerate();
    let (number, state) = states.find(|(_, state)| state.is_some())?;
    Some((number, state?))
}

#[test]
fn zombie_keeps_its_verdict_with_its_next_observer() {
    require_root!();
    let groups = "defaults: {interval: 500ms, timeout: 400ms, late_after: 350ms}\n\
                  groups: [{name: web, services: [app], session_timeout: 2s, targets: [{name: web-1, address: 198.19.0.1}]}]";
    let fleet = SharedFleet::new(3, 1, groups);
    let mut monitors = fleet.start_all();
    let until = |monitors: &[Option<Daemon<'_>>], wanted: State| {
        let is_so = || observer(monitors, "web-1").filter(|&(_, state)| state == wanted);
        let found = poll(Duration::from_secs(15), is_so);
        found.unwrap_or_else(|| panic!("not {wanted:?}: {:?}", observer(monitors, "web-1"))).0
    };
    let beat = || {
        let mut beat = heartprobe();
        beat.args(["beat", "--host", "web-1", "--service", "app", "--interval", "200ms"]);
        beat.args((0..3).flat_map(|number| ["--to".into(), format!("198.18.{number}.1")]));
        Process::start(&fleet.cluster.net.fleet, &mut beat)
    };
    let beats = beat();
    until(&monitors, State::Up);
    for daemon in monitors.iter().flatten() {
        let stranger = [("fate", "stranger")];
        let ok = [("fate", "ok")];
        let scrape = daemon
            .until("beats arrive", SLACK, |scrape| scrape.sum("heartprobe_beats_total", &ok) > 0);
        assert_eq!(scrape.sum("heartprobe_beats_total", &stranger), 0);
    }
    drop(beats);
    let first = until(&monitors, State::Zombie);
    let daemon = monitors[first].take().expect("it runs");
    daemon.signal(Signal::KILL);
    let second = until(&monitors, State::Zombie);
    assert_ne!(first, second);
    // It answers, and the session of its service would have ended by now.
    let since = Instant::now();
    poll(Duration::from_secs(4), || {
        let state = observer(&monitors, "web-1").map(|(_, state)| state);
        assert_eq!(state, Some(State::Zombie), "after {:?}", since.elapsed());
        None::<()>
    });
    // Every monitor knows the verdict, why it is so, and who says so.
    for daemon in monitors.iter().flatten() {
        let page = daemon.get("/api/v1/cluster/votes?target=web-1");
        let page = page.expect("it answers");
        assert_eq!(page.status, 200, "{}", page.body);
        let targets: Value = serde_json::from_str(&page.body).expect("it is JSON");
        let target = &targets[0];
        assert_eq!(target["state"], "zombie", "{target}");
        assert_eq!(target["cause"], "the host is reachable, but app sends no heartbeats");
        assert_eq!(target["votes"][second]["state"], "zombie", "{target}");
    }
    let _beats = beat();
    until(&monitors, State::Up);
}

#[test]
fn observers_agree_while_monitors_come_and_go() {
    require_root!();
    kill_one_after_the_other(5, 2);
}
