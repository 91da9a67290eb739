//! Who leads a cluster, and who follows when the leader is gone.

use std::{
    fs,
    path::PathBuf,
    time::{Duration, Instant},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use heartprobe_tests::{
    behaviour::{answer, silent},
    cluster::{ALIVE, Cluster, HOST, configure, until_all_up},
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe},
    etcd::Etcd,
    http,
    peer::Host,
    process::poll,
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

/// Within this time another monitor leads when the leader is gone; docs/reference/cluster.md says 5 s. The rest is for slow machines.
const FOLLOWED: Duration = Duration::from_secs(15);

/// Three monitors of a cluster, asked one after the other who leads.
struct Monitors<'net> {
    cluster: &'net Cluster,
    /// What the configuration says of the leader.
    leader: String,
    /// Their groups.
    groups: String,
    all: [Option<Daemon<'net>>; 3],
    /// The newest fencing token.
    newest: u64,
}

impl<'net> Monitors<'net> {
    fn start(cluster: &'net Cluster, leader: String) -> Self {
        Self::start_with(cluster, leader, fleet(&[HOST, ALIVE]))
    }

    fn start_with(cluster: &'net Cluster, leader: String, groups: String) -> Self {
        let mut monitors = Self { cluster, leader, groups, all: [None, None, None], newest: 0 };
        (0..3).for_each(|number| monitors.run(number));
        monitors
    }

    fn run(&mut self, number: usize) {
        let rest = format!("{}{}", self.leader, self.groups);
        let config = configure(number, &self.cluster.addresses(), &rest);
        self.all[number] = Some(self.cluster.start_by(heartprobe(), number, &config));
    }

    fn kill(&mut self, number: usize) {
        self.all[number] = None;
    }

    fn report(&self, number: usize) -> Option<Value> {
        let monitor = self.all[number].as_ref()?;
        let answer = monitor.get("/api/v1/cluster").expect("it answers");
        Some(serde_json::from_str(&answer.body).expect("it is JSON"))
    }

    /// Returns the monitor that leads now, and its token, which is never older than that of a leader seen before.
    fn leader(&mut self, except: Option<usize>) -> Option<(usize, u64)> {
        let mut leader = None;
        for number in (0..3).filter(|&number| Some(number) != except) {
            let Some(report) = self.report(number).filter(|report| report["leads"] == true) else {
                continue;
            };
            let token = report["fencing_token"].as_u64().unwrap_or(0);
            assert!(token >= self.newest, "mon-{number} leads with an old token: {report}");
            self.newest = token;
            leader = Some((number, token));
        }
        leader
    }

    /// Waits until another one leads than this one, which cannot answer.
    fn until_followed(&mut self, gone: usize) -> (usize, u64) {
        let begin = Instant::now();
        let next = poll(FOLLOWED, || self.leader(Some(gone)));
        let next = next.unwrap_or_else(|| panic!("nobody follows mon-{gone}: {:?}", self.logs()));
        println!("mon-{} follows mon-{gone} after {:?}", next.0, begin.elapsed());
        next
    }

    fn until_led(&mut self) -> (usize, u64) {
        let leader = poll(FOLLOWED, || self.leader(None));
        leader.unwrap_or_else(|| panic!("nobody leads: {:?}", self.logs()))
    }

    /// Waits until all three know the same leader: at first they do not know each other.
    fn until_agreed(&mut self) -> usize {
        let leader = |number| Some(self.report(number)?["leader"].clone());
        let all_agree = || {
            let [first, others @ ..] = [0, 1, 2].map(leader);
            let is_known = first.as_ref().is_some_and(Value::is_string);
            (is_known && others.iter().all(|leader| *leader == first)).then_some(())
        };
        let agreed = poll(FOLLOWED, all_agree);
        assert!(agreed.is_some(), "{}", self.logs());
        self.until_led().0
    }

    fn until_nobody_leads(&mut self) {
        let alone = poll(FOLLOWED, || self.leader(None).is_none().then_some(()));
        assert!(alone.is_some(), "somebody leads: {:?}", self.logs());
    }

    fn signal(&self, number: usize, signal: Signal) {
        let monitor = self.all[number].as_ref();
        monitor.expect("it runs").signal(signal);
    }

    fn logs(&self) -> String {
        let logs = self.all.iter().flatten().map(Daemon::log);
        logs.collect()
    }
}

/// Where a rule notes each thing that it does.
struct ActionLog(TempDir);

impl ActionLog {
    fn new() -> Self {
        Self(folder())
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("log")
    }

    /// The rule, as the configuration has it.
    fn rule_that_notes(&self, what: &str) -> String {
        let path = self.path();
        let note = format!("[sh, -c, 'echo {what} >>{}']", path.display());
        format!("actions: [{{name: restart, command: {{start: {note}, end: {note}}}}}]\n")
    }

    /// Waits until it has done this, and nothing else.
    fn until(&self, expected: &str, monitors: &Monitors<'_>) {
        let done = || fs::read_to_string(self.path()).unwrap_or_default();
        let all_done = || (done() == expected).then_some(());
        poll(FOLLOWED * 2, all_done).unwrap_or_else(|| panic!("{:?}\n{}", done(), monitors.logs()));
    }
}

#[test]
fn another_monitor_leads_when_the_leader_dies() {
    require_root!();
    let cluster = Cluster::new(3);
    let mut monitors = Monitors::start(&cluster, String::new());
    let first = monitors.until_agreed();
    monitors.kill(first);
    let (second, _) = monitors.until_followed(first);
    let metric = |number: usize| {
        let monitor = monitors.all[number].as_ref()?;
        monitor.scrape().count("heartprobe_cluster_leader", &[])
    };
    let show = |arguments: &[&str]| {
        let mut command = heartprobe();
        let command = command.arg("cluster").args(arguments);
        let output = cluster.namespace(second).enter(|| command.output());
        let output = output.expect("it runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        (output.status.code(), text)
    };
    let (code, status) = show(&["status"]);
    assert_eq!(code, Some(1), "one monitor is gone: {status}");
    assert!(status.contains(&format!("leader: mon-{second}\n")), "{status}");
    let (_, votes) = show(&["votes", ALIVE]);
    let (_, json) = show(&["votes", ALIVE, "--output", "json"]);
    let json: Value = serde_json::from_str(&json).expect("it is JSON");
    assert_eq!(json[0]["votes"][first]["state"], Value::Null, "{votes}");
    assert!(json[0]["votes"][second]["state"].is_string(), "{votes}");
    assert_eq!(show(&["votes", "nobody"]).0, Some(2));
    println!("{status}\n{votes}");
    let third = 3 - first - second;
    assert_eq!((metric(second), metric(third)), (Some(1), Some(0)));

    // One of three is no majority.
    monitors.kill(second);
    monitors.until_nobody_leads();
}

#[test]
fn standby_takes_over_from_the_probing_leader() {
    require_root!();
    let cluster = Cluster::new(3);
    let _host = Host::start(&cluster.net.fleet, ALIVE);
    let mut monitors = Monitors::start(&cluster, "  mode: standby\n".to_owned());
    // HOST does not answer.
    let probes = |monitors: &Monitors<'_>, number: usize| {
        let monitor = monitors.all[number].as_ref()?;
        let scrape = monitor.scrape();
        let states = (scrape.state(ALIVE), scrape.state(HOST));
        assert_ne!(states.0, Some(State::Dead), "{}", monitor.log());
        Some(states)
    };
    let until_alone = |monitors: &Monitors<'_>, leader: usize| {
        let begin = Instant::now();
        let is_alone = || {
            let is_right = |number| match probes(monitors, number) {
                Some(states) if number == leader => states == (Some(State::Up), Some(State::Dead)),
                states => states.is_none_or(|states| states == (None, None)),
            };
            (0..3).all(is_right).then_some(())
        };
        let alone = poll(FOLLOWED, is_alone);
        let states = [0, 1, 2].map(|number| probes(monitors, number));
        assert!(alone.is_some(), "mon-{leader}: {states:?}\n{}", monitors.logs());
        println!("mon-{leader} alone probes after {:?}", begin.elapsed());
    };
    let first = monitors.until_agreed();
    until_alone(&monitors, first);
    // Each monitor led for a moment before it knew the others.
    let deaths = |monitors: &Monitors<'_>| {
        let deaths = |monitor: &Daemon<'_>| monitor.scrape().changes_to("dead");
        [0, 1, 2].map(|number| monitors.all[number].as_ref().map(deaths))
    };
    let before = deaths(&monitors);
    monitors.kill(first);
    let (second, _) = monitors.until_followed(first);
    until_alone(&monitors, second);
    let after = deaths(&monitors);
    assert_eq!(after[second], before[second], "a dead host stays dead");
}

#[test]
fn etcd_elects_only_one_leader() {
    require_root!("etcd");
    let cluster = Cluster::new(3);
    let mut etcd = Etcd::start(&cluster.net.fleet, 1);
    let leader = format!("  leader: {{etcd: {}}}\n", etcd.urls());
    let mut monitors = Monitors::start(&cluster, leader);
    let (first, _) = monitors.until_led();

    monitors.signal(first, Signal::STOP);
    let (second, _) = monitors.until_followed(first);
    monitors.signal(first, Signal::CONT);
    // It is asked at once: each look checks that nobody leads with an old token.
    let begin = Instant::now();
    while begin.elapsed() < Duration::from_secs(2) {
        monitors.leader(None);
    }

    // One that is told to stop resigns.
    let begin = Instant::now();
    monitors.signal(second, Signal::TERM);
    monitors.until_followed(second);
    println!("resigned within {:?}", begin.elapsed());
    monitors.run(second);

    etcd.kill(0);
    monitors.until_nobody_leads();
    etcd.run(0);
    let (last, _) = monitors.until_led();
    monitors.kill(last);
    monitors.until_followed(last);
}

#[test]
fn leader_steps_down_when_it_loses_its_key() {
    require_root!("etcd");
    let cluster = Cluster::new(3);
    let etcd = Etcd::start(&cluster.net.fleet, 1);
    let leader = format!("  leader: {{etcd: {}}}\n", etcd.urls());
    let mut monitors = Monitors::start(&cluster, leader);
    let (_, first) = monitors.until_led();
    let key = STANDARD.encode("/heartprobe/leader");
    etcd.call("kv/deleterange", &format!(r#"{{"key": "{key}"}}"#));
    let has_one_new_leader = || {
        let reports = (0..3).filter_map(|number| monitors.report(number));
        let tokens: Vec<_> =
            reports.filter_map(|report| report["fencing_token"].as_u64()).collect();
        matches!(tokens[..], [token] if token > first).then_some(())
    };
    assert!(poll(FOLLOWED, has_one_new_leader).is_some(), "{}", monitors.logs());

    etcd.call("kv/put", &format!(r#"{{"key": "{key}", "value": "{key}"}}"#));
    monitors.until_nobody_leads();
}

#[test]
fn leader_stays_while_most_etcd_servers_are_up() {
    require_root!("etcd");
    let cluster = Cluster::new(3);
    let mut etcd = Etcd::start(&cluster.net.fleet, 3);
    let leader = format!("  leader: {{etcd: {}}}\n", etcd.urls());
    let mut monitors = Monitors::start(&cluster, leader);
    let first = monitors.until_led();

    // All monitors ask this one, unless it does not answer.
    etcd.signal(0, Signal::STOP);
    let begin = Instant::now();
    while begin.elapsed() < Duration::from_secs(8) {
        monitors.leader(None);
    }
    assert_eq!(monitors.until_led(), first, "{}", monitors.logs());

    etcd.kill(1);
    monitors.until_nobody_leads();
    etcd.signal(0, Signal::CONT);
    etcd.run(1);
    monitors.until_led();
}

#[test]
fn etcd_accepts_a_password() {
    require_root!("etcd");
    let cluster = Cluster::new(3);
    let etcd = Etcd::start(&cluster.net.fleet, 1);
    // What the file of the cluster's key holds, which every monitor has beside its configuration.
    let password = "1".repeat(32);
    for (method, question) in [
        ("user/add", format!(r#"{{"name": "root", "password": "{password}"}}"#)),
        ("role/add", r#"{"name": "root"}"#.to_owned()),
        ("user/grant", r#"{"user": "root", "role": "root"}"#.to_owned()),
        ("enable", "{}".to_owned()),
    ] {
        etcd.call(&format!("auth/{method}"), &question);
    }
    let login = "username: root, password_file: cluster-key";
    let leader = format!("  leader: {{etcd: {}, {login}}}\n", etcd.urls());
    Monitors::start(&cluster, leader).until_led();
}

#[test]
fn leader_acts_on_hosts_that_only_others_observe() {
    require_root!("etcd");
    let cluster = Cluster::new(3);
    let etcd = Etcd::start(&cluster.net.fleet, 1);
    let names: Vec<_> = (1..=8).map(|host| format!("198.19.0.{host}")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let hosts = names.iter().map(|name| Host::start(&cluster.net.fleet, name));
    let hosts: Vec<_> = hosts.collect();
    let log = ActionLog::new();
    let rule = log.rule_that_notes("$HEARTPROBE_ACTION $HEARTPROBE_TARGET $HEARTPROBE_TOKEN");
    let options = format!("  leader: {{etcd: {}}}\n  observers: 1\n{rule}", etcd.urls());
    let mut monitors = Monitors::start_with(&cluster, options, fleet(&names));
    let (leader, token) = monitors.until_led();
    let observed = |monitors: &Monitors<'_>| {
        let scrapes = monitors.all.iter().flatten().map(Daemon::scrape);
        let observed = scrapes.map(|scrape| {
            let is_up = |name: &&&str| scrape.state(name) == Some(State::Up);
            names.iter().filter(is_up).copied().collect::<Vec<_>>()
        });
        observed.collect::<Vec<_>>()
    };
    let is_shared = || {
        let observed = observed(&monitors);
        (observed.iter().map(Vec::len).sum::<usize>() == names.len()).then_some(observed)
    };
    let observed = poll(FOLLOWED * 2, is_shared).unwrap_or_else(|| panic!("{}", monitors.logs()));
    let elsewhere = names.iter().position(|name| !observed[leader].contains(name));
    let elsewhere = elsewhere.expect("the leader has only its share");
    let name = names[elsewhere];

    hosts[elsewhere].now(silent());
    let start = format!("start {name} {token}\n");
    log.until(&start, &monitors);
    for monitor in monitors.all.iter().flatten() {
        let health = || monitor.get(&format!("/health/{name}")).ok();
        let is_dead = || health().filter(|answer| answer.status == 503);
        poll(FOLLOWED, is_dead).unwrap_or_else(|| panic!("{:?}\n{}", health(), monitor.log()));
        // A start that the next leader does not know to be done is carried out again.
        monitor.until("the start is known", FOLLOWED * 2, |scrape| {
            ["active", "waiting"]
                .map(|figure| scrape.sum(&format!("heartprobe_action_{figure}"), &[]))
                == [1, 0]
        });
    }

    monitors.kill(leader);
    let (_, token) = monitors.until_followed(leader);
    hosts[elsewhere].now(answer());
    log.until(&format!("{start}end {name} {token}\n"), &monitors);
}

#[test]
fn actions_of_all_monitors_are_suspended_through_one() {
    require_root!();
    let cluster = Cluster::new(3);
    let actions = "actions: [{name: restart, command: {start: ['true']}}]\n";
    let monitors = Monitors::start(&cluster, actions.to_owned());
    let at = Daemon::web();
    let answer = http::put(cluster.namespace(0), at, "/api/v1/actions/hold").expect("it answers");
    assert_eq!(answer.status, 200, "{}", answer.body);
    for monitor in monitors.all.iter().flatten() {
        monitor.until("actions are held", FOLLOWED * 2, |scrape| {
            scrape.count("heartprobe_actions_suspended", &[("reason", "held")]) == Some(1)
        });
    }
}

#[test]
fn restart_continues_when_the_leader_is_killed() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let folder = folder();
    let [log, go_on] = ["log", "go-on"].map(|name| folder.path().join(name));
    let log_path = log.display();
    let go_on_path = go_on.display();
    // The first one outlives its monitor, which is killed meanwhile.
    let restart = format!(
        "echo begin >>{log_path}; for i in $(seq 600); do test -e {go_on_path} && break; sleep 0.1; done; echo end >>{log_path}"
    );
    let actions =
        format!("actions: [{{name: restart, command: {{start: [sh, -c, '{restart}']}}}}]\n");
    let mut monitors = Monitors::start(&cluster, actions);
    let leader = monitors.until_agreed();
    until_all_up(monitors.all.iter().flatten());
    let lines = || fs::read_to_string(&log).unwrap_or_default().lines().count();
    let until = |expected: usize, monitors: &Monitors<'_>| {
        let is_so = || (lines() == expected).then_some(());
        poll(FOLLOWED * 2, is_so).unwrap_or_else(|| panic!("{}\n{}", lines(), monitors.logs()));
    };
    host.now(silent());
    until(1, &monitors);
    monitors.kill(leader);
    until(2, &monitors);
    fs::write(&go_on, "").expect("the folder is ours");
    for monitor in monitors.all.iter().flatten() {
        monitor.until("it is done", FOLLOWED * 2, |scrape| {
            scrape.count("heartprobe_action_waiting", &[("rule", "restart")]) == Some(0)
        });
    }
    until(4, &monitors);
    let text = fs::read_to_string(&log).expect("it is ours");
    assert_eq!(text.matches("begin").count(), 2, "one for each leader: {text}");
}
