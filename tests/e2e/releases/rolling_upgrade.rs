//! A cluster of the previous release is upgraded during an outage, one monitor at a time.
//! `cargo xtask test --only upgrade` builds that release.

mod fleet;
mod rules;

use std::{collections::BTreeMap, env, process::Command, thread, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, hears},
    daemon::{Daemon, heartprobe, heartprobe_at},
    metrics::Scrape,
    process::eventually,
    racks::host,
    require_root,
};
use rustix::process::Signal;

use self::fleet::{FLAKY_PAGER, Fleet, HOSTS, STEADY_PAGER, hosts_of};
use crate::paging::silence::Pager;

/// An unwatched host takes a minute to get its incident.
const WITHIN: Duration = Duration::from_mins(2);

/// What a monitor logs if it cannot read a message or a file.
const COMPLAINTS: [&str; 8] = [
    "unknown variant",
    "invalid message",
    "unreadable",
    "cannot read",
    "cannot use",
    "set aside",
    "damaged",
    "panicked",
];

#[derive(Clone, Copy, Debug)]
enum Version {
    Old,
    New,
}

impl Version {
    fn program(self) -> Command {
        let old =
            || env::var_os("HEARTPROBE_OLD_BIN").expect("cargo xtask sets HEARTPROBE_OLD_BIN");
        match self {
            Self::Old => heartprobe_at(old().as_ref()),
            Self::New => heartprobe(),
        }
    }
}

struct Trial<'net> {
    monitors: Vec<Daemon<'net>>,
    fleet: Fleet<'net>,
    pager: Pager,
    /// The id of each incident that every version must have, by its scope.
    open: BTreeMap<String, String>,
    /// The beginning of each line that the rules must have written, exactly once.
    actions: Vec<String>,
    dead: Vec<String>,
}

/// Returns the ids of a monitor's open incidents by their scopes.
fn incidents(monitor: &Daemon<'_>) -> BTreeMap<String, String> {
    let page = monitor.json("incidents");
    let all = page["incidents"].as_array().unwrap().iter();
    all.map(|one| ["scope", "id"].map(|field| one[field].as_str().unwrap().to_owned()).into())
        .collect()
}

impl<'net> Trial<'net> {
    fn start(cluster: &'net Cluster) -> Self {
        let fleet = Fleet::start(cluster);
        let start =
            |number| cluster.start_by(Version::Old.program(), number, &fleet.config(number));
        let trial = Self {
            pager: fleet.start_pager(STEADY_PAGER),
            monitors: (0..3).map(start).collect(),
            fleet,
            open: BTreeMap::new(),
            actions: Vec::new(),
            dead: Vec::new(),
        };
        trial.until_agreed();
        trial
    }

    fn logs(&self) -> String {
        let logs: String = self.monitors.iter().map(Daemon::log).collect();
        format!("{logs}\ndone: {:#?}", self.fleet.actions())
    }

    #[track_caller]
    fn until(&self, what: &str, condition: impl Fn() -> bool) {
        let holds = eventually(WITHIN, || {
            thread::sleep(Duration::from_millis(250));
            condition()
        });
        assert!(holds, "not in time: {what}\n{}", self.logs());
    }

    /// Waits until all monitors follow one leader, and have the right verdicts and incidents.
    fn until_agreed(&self) {
        let alive = u64::from(HOSTS) - self.dead.len() as u64;
        for monitor in &self.monitors {
            self.until("all monitors are heard, and have one leader", || {
                let [own, first] = [monitor, &self.monitors[0]].map(|one| one.json("cluster"));
                own["leader"].is_string()
                    && own["leader"] == first["leader"]
                    && hears(monitor, &monitor.scrape(), 2)
            });
            self.until("the old agents answer, beat and measure the mesh", || {
                let scrape = monitor.scrape();
                scrape.sum("heartprobe_targets", &[("group", "web"), ("state", "up")]) == alive
                    && scrape.sum("heartprobe_services", &[("state", "up")]) == alive
                    && scrape.sum("heartprobe_mesh_agents", &[("state", "reporting")]) > 0
            });
            self.until("incidents keep their ids", || {
                let own = incidents(monitor);
                self.open.iter().all(|(scope, id)| own.get(scope) == Some(id))
            });
        }
    }

    fn until_done(&mut self, action: String) {
        let is_done = || self.fleet.actions().iter().any(|line| line.starts_with(&action));
        self.until(&action, is_done);
        self.actions.push(action);
    }

    fn until_paged(&mut self, scope: &str) {
        self.until_done(format!("start {scope}"));
        self.pager.until(&["start ", &format!(" {scope}:")]);
        let id = |monitor| incidents(monitor).remove(scope);
        self.until("the incident has one id", || {
            let first = id(&self.monitors[0]);
            first.is_some() && self.monitors.iter().all(|monitor| id(monitor) == first)
        });
        // Different labels would be two alerts in Prometheus.
        let labels = |monitor: &Daemon<'_>| {
            let scrape = monitor.scrape();
            let wanted = [("id", &*id(&self.monitors[0]).unwrap())];
            scrape.all("heartprobe_incident_affected", &wanted).next().unwrap().labels.clone()
        };
        for monitor in &self.monitors[1..] {
            assert_eq!(labels(monitor), labels(&self.monitors[0]));
        }
        self.open.insert(scope.to_owned(), id(&self.monitors[0]).unwrap());
    }

    /// Starts the flaky pager for as long as it takes to get the queued page of a scope.
    fn expect_queued_page(&self, scope: &str) {
        let pager = self.fleet.start_pager(FLAKY_PAGER);
        let page = format!("start critical {scope}:");
        self.until(&format!("the queued {page}"), || !pager.with(&page).is_empty());
    }

    /// Kills hosts, and expects their page and restarts despite what happens `meanwhile`.
    fn kill(&mut self, hosts: Vec<String>, scope: &str, meanwhile: fn(&mut Self)) {
        self.fleet.kill(&hosts);
        self.dead.extend_from_slice(&hosts);
        meanwhile(self);
        self.until_paged(scope);
        for host in hosts {
            self.until_done(format!("restart {host}"));
        }
        self.let_pings_pass(3);
    }

    /// Gives a wrong action the time to happen.
    fn let_pings_pass(&self, pings: u64) {
        let sent = |scrape: Scrape| scrape.pings(&host(5, 1)).unwrap();
        let enough = sent(self.monitors[0].scrape()) + pings;
        self.until("more pings", || sent(self.monitors[0].scrape()) >= enough);
    }

    /// Replaces the program of a monitor, which keeps its configuration and its storage.
    fn upgrade(&mut self, number: usize) {
        println!("mon-{number} gets the new version");
        self.assert_no_complaint();
        let monitor = self.monitors.remove(number);
        let monitor = monitor.restart_by(Version::New.program(), Signal::TERM);
        self.monitors.insert(number, monitor);
        self.until_agreed();
        self.let_pings_pass(8);
        self.assert_commands_work(number);
    }

    #[track_caller]
    fn run(&self, number: usize, version: Version, arguments: &str, code: i32) -> String {
        let namespace = self.fleet.cluster.namespace(number);
        let output =
            namespace.enter(|| version.program().args(arguments.split(' ')).output().unwrap());
        assert_eq!(
            output.status.code(),
            Some(code),
            "{version:?} {arguments}: {output:?}\n{}",
            self.logs()
        );
        String::from_utf8(output.stdout).unwrap()
    }

    fn assert_commands_work(&self, number: usize) {
        for version in [Version::Old, Version::New] {
            let run = |arguments: &str, code, expected: &str| {
                let printed = self.run(number, version, arguments, code);
                assert!(printed.contains(expected), "{version:?} {arguments}: {printed}");
            };
            run("status --nagios", 2, "HEARTPROBE CRITICAL");
            run("incidents --since 1h", 0, "rack=r1");
            for id in incidents(&self.monitors[number]).values() {
                run(&format!("incidents {id}"), 0, id);
            }
            run("targets --state dead", 0, &host(1, 1));
            run("events --state dead", 0, &host(1, 1));
            run("report --since 1h", 0, "web");
            run("jobs", 1, "failed with status 1");
            run("maintenance list", 0, "cabling");
            run("cluster status", 0, "mon-2");
            // A new leader takes the archive over at its next poll, after up to 10 s.
            self.until("the archive lists the rack", || {
                let printed = self.run(number, version, "incidents --all-clusters", 0);
                printed.contains("rack=r1")
            });
        }
    }

    fn assert_no_complaint(&self) {
        let logs = self.logs();
        for complaint in COMPLAINTS {
            assert!(!logs.contains(complaint), "{complaint}\n{logs}");
        }
    }

    /// Waits until the archive has so many outages, and so many of them are open.
    fn until_archived(&self, all: usize, open: usize) {
        let sql = "SELECT count(*), count(*) - count(ended) FROM heartprobe.outages WHERE group_name <> 'lost'";
        let expected = format!("{all}|{open}");
        self.until(&format!("the archive has {expected} outages"), || {
            self.fleet.database.read(sql).unwrap() == expected
        });
    }
}

#[test]
#[ignore = "needs the previous release: cargo xtask test --only upgrade"]
fn upgrade_during_an_outage_repeats_and_hides_nothing() {
    require_root!("nginx", "openssl", "postgres");
    let cluster = Cluster::new(3);
    let mut trial = Trial::start(&cluster);
    trial.run(0, Version::Old, "maintenance add rack=r4 --for 1h --reason cabling", 0);
    trial.fleet.run_job("false");
    trial.until_paged("job=backup");
    trial.kill(hosts_of(1), "rack=r1", |_| {});

    let scope = format!("target=web/{}", host(0, 1));
    trial.kill(vec![host(0, 1)], &scope, |trial| trial.upgrade(0));
    // The old followers open this ticket first, because they have run for longer.
    trial.until_done("start unwatched=".to_owned());
    trial.upgrade(1);
    trial.upgrade(2);
    trial.expect_queued_page("rack=r1");
    trial.until_done("start certificate=".to_owned());
    trial.until_archived(5, 5);
    trial.until("the archive has the unreachable host", || {
        let sql = "SELECT count(*) FROM heartprobe.outages WHERE group_name = 'lost'";
        trial.fleet.database.read(sql).unwrap() == "1"
    });
    trial.assert_commands_work(0);

    for scope in trial.open.keys() {
        let messages = trial.pager.with(&format!(" {scope}:"));
        let is_open = messages.iter().all(|line| line.starts_with("start "));
        assert!(is_open, "{messages:#?}\n{}", trial.logs());
    }

    let dead = std::mem::take(&mut trial.dead);
    trial.fleet.revive(&dead);
    trial.fleet.run_job("true");
    for scope in std::mem::take(&mut trial.open).keys() {
        trial.until_done(format!("end {scope}"));
        trial.pager.until(&["end ", &format!(" {scope}:")]);
    }
    trial.until_archived(dead.len(), 0);
    trial.assert_no_complaint();
    // Each expected action has been seen, so any further one is a repetition or is wrong.
    assert_eq!(trial.fleet.actions().len(), trial.actions.len(), "{}", trial.logs());
}
