//! The monitor, and the programs around it.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    path::Path,
    thread,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_rig::monitor::{is_ready, poll};
use heartprobe_tests::{
    daemon::{Daemon, folder},
    net::Net,
    prometheus::{Prometheus, jobs_for_large_fleets},
    repository,
};
use serde_json::Value;

use super::{
    INTERVAL, POLL, WITHIN,
    hosts::Hosts,
    inventory::{Inventory, SINGLE_HOST},
};

/// How much lower the monitor's nice value is, as in the shipped systemd unit.
pub const PRIORITY: i32 = 10;

pub const SCRAPE_INTERVAL: Duration = Duration::from_secs(15);

/// How the summaries of incidents about the first site begin.
pub const SITE: &str = "site=s0:";

/// A monitor whose pages are counted.
pub struct Setup<'a> {
    pub daemon: Daemon<'a>,
    prometheus: Option<Prometheus<'a>>,
    pub lists: &'a Path,
    /// When each page about the first site arrived.
    pub pages: Vec<SystemTime>,
    /// What else a page must say to count there.
    pub symptom: &'static str,
    /// When the first page about the single host arrived.
    pub single_page: Option<SystemTime>,
    pager: TcpListener,
}

impl<'a> Setup<'a> {
    pub fn start(net: &'a Net, inventory: Inventory, lists: &'a Path, is_alone: bool) -> Self {
        let pager = net.monitor.enter(|| TcpListener::bind("127.0.0.1:9080"));
        let pager = pager.expect("the namespace is ours");
        pager.set_nonblocking(true).expect("a socket");
        Self {
            daemon: start_monitor(net, inventory, lists),
            prometheus: (!is_alone)
                .then(|| Prometheus::start_with_config(&net.monitor, &prometheus_config())),
            lists,
            pages: Vec::new(),
            symptom: "",
            single_page: None,
            pager,
        }
    }

    /// Waits, and receives pages meanwhile.
    pub fn wait_until(&mut self, end: Instant) {
        while let Some(left) = end.checked_duration_since(Instant::now()) {
            thread::sleep(left.min(POLL));
            for page in pages(&self.pager) {
                if page.contains(SITE) && page.contains(self.symptom) {
                    self.pages.push(SystemTime::now());
                } else if page.contains(SINGLE_HOST) {
                    self.single_page.get_or_insert_with(SystemTime::now);
                }
            }
        }
    }

    /// Returns when the monitor logged the first outage of `subject` after `since`.
    pub fn opened(&self, subject: &str, since: SystemTime) -> Option<SystemTime> {
        let lines = self.daemon.lines_with("incident opened: ");
        lines
            .iter()
            .filter(|line| line.contains(subject) && line.contains(" down"))
            .filter_map(|line| line.strip_prefix("time=")?.split(' ').next())
            .filter_map(|time| humantime::parse_rfc3339(time).ok())
            .find(|&opened| opened >= since)
    }

    /// Returns the value of a query, or NaN.
    pub fn query(&self, query: &str) -> f64 {
        self.prometheus
            .as_ref()
            .and_then(|prometheus| prometheus.query(query).pop())
            .and_then(|value| value.parse().ok())
            .unwrap_or(f64::NAN)
    }
}

/// Gives the programs that `start` starts a nice value that is lower by `priority`.
pub fn with_priority<T>(priority: i32, start: impl FnOnce() -> T) -> T {
    rustix::process::nice(-priority).expect("root may");
    let started = start();
    rustix::process::nice(priority).expect("root may");
    started
}

/// Returns the monitor's configuration. More groups can be appended.
fn config(lists: &Path, has_services: bool) -> String {
    let services = if has_services { "services: [agent], " } else { "" };
    format!(
        "topology: [site, row, rack]\ngroups:\n- {{name: fleet, {services}file_sd_configs: [{{files: ['{}/*.json']}}]}}\n\
         - {{name: single, targets: [{SINGLE_HOST}]}}\n",
        lists.display()
    )
}

/// Reloads with one more group. It is empty, because the fleet may be at the limit of targets.
pub fn add_group(daemon: &Daemon<'_>, lists: &Path) {
    let group = "- {name: added, file_sd_configs: [{files: ['added-*.json']}]}\n";
    daemon.configure(&(config(lists, false) + group));
    daemon.reload_and_wait();
}

/// Writes the lists, starts a monitor, and waits until every host has a verdict.
pub fn start_monitor<'a>(net: &'a Net, inventory: Inventory, lists: &Path) -> Daemon<'a> {
    inventory.write(lists, 0);
    let config = config(lists, inventory.has_services);
    let started = Instant::now();
    let daemon = with_priority(PRIORITY, || Daemon::run_unready(folder(), &net.monitor, &config));
    poll(WITHIN, || is_ready(net.monitor.shared()).then_some(())).expect("all hosts are probed");
    println!("The monitor is ready after {:.1?}.", started.elapsed());
    let is_judged = || {
        let targets = &daemon.json("summary")["groups"][0]["targets"];
        (targets["pending"].is_null() && !targets["dead"].is_null()).then_some(())
    };
    thread::sleep(3 * INTERVAL);
    poll(WITHIN, is_judged).expect("all hosts are judged");
    daemon
}

/// Replaces one host, another in each turn. Returns the time until the API shows the new one as up.
pub fn replace_host(daemon: &Daemon<'_>, hosts: &Hosts, lists: &Path, turn: u32) -> Duration {
    let address = hosts.spare(turn);
    Inventory::replace_host(lists, turn, address);
    let start = Instant::now();
    let is_up = || {
        // Requests cost the monitor CPU time, too.
        thread::sleep(POLL / 5);
        let answer = daemon.get(&format!("/api/v1/targets/fleet/{address}")).ok()?;
        let target: Value = serde_json::from_str(&answer.body).ok()?;
        (target["state"] == "up").then_some(())
    };
    poll(WITHIN, is_up).expect("the new host is pinged");
    start.elapsed()
}

fn prometheus_config() -> String {
    format!(
        "global: {{scrape_interval: {SCRAPE_INTERVAL:?}, evaluation_interval: {SCRAPE_INTERVAL:?}}}\nrule_files: ['{}']\n\
         alerting: {{alertmanagers: [{{static_configs: [{{targets: ['127.0.0.1:9093']}}]}}]}}\n\
         scrape_configs:\n{}",
        repository("deploy/prometheus/heartprobe.rules.yml").display(),
        jobs_for_large_fleets()
    )
}

/// Answers Alertmanager's pending requests, and returns the bodies of those for the pager.
fn pages(receiver: &TcpListener) -> Vec<String> {
    let mut pages = Vec::new();
    while let Ok((mut stream, _)) = receiver.accept() {
        let _ = stream.set_read_timeout(Some(POLL));
        // The body is one line of JSON.
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let mut lines = lines.peekable();
        let is_page = lines.peek().is_some_and(|line| line.starts_with("POST /pager"));
        pages.extend(lines.find(|line| line.starts_with('{')).filter(|_| is_page));
        let _ =
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    }
    pages
}
