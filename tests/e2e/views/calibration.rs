//! Compares what users read with what a delay line really did: the API, the history, the report, the
//! dashboards and the summary of `heartprobe run HOST...`. Times are in seconds.

mod links;
mod mesh;
mod panels;
mod paths;
mod stalls;
mod truth;

use std::{
    fs,
    process::Command,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_latency::PERCENTILES;
use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe, heartprobe_as_nobody},
    delay_line::{Arrival, DelayLine, LoggedPing},
    grafana::list,
    net::Net,
    process::{Process, eventually, poll},
    prometheus::{Prometheus, plain_job},
    require_root,
    seccomp::{Instead, deny},
};
use probe_common::siphash::Key;
use serde_json::Value;
use tempfile::TempDir;

use self::{
    links::Host,
    panels::Panels,
    stalls::{CpuWatch, MAX_STALLED},
    truth::{Bounds, Misses, Truth},
};

/// Until the end of the next full minute, on a busy machine.
const WITHIN: Duration = Duration::from_mins(4);

/// How far a figure may be from the truth. The larger of the two applies.
#[derive(Clone, Copy)]
struct Tolerance {
    relative: f64,
    absolute: f64,
}

const DELAY: Tolerance = tolerance(0.02, 0.000_2);
const JITTER: Tolerance = tolerance(0.1, 0.000_1);
const LOSS: Tolerance = tolerance(0.0, 0.01);
const DOWNTIME: Tolerance = tolerance(0.0, 0.2);
const EXACT: Tolerance = tolerance(0.0, 0.0);

const fn tolerance(relative: f64, absolute: f64) -> Tolerance {
    Tolerance { relative, absolute }
}

/// Collects all false figures, so that one run shows them.
#[derive(Default)]
struct Comparison {
    count: usize,
    errors: Vec<String>,
}

impl Comparison {
    /// Compares a figure. Where there is no truth, nothing may be shown.
    fn add(
        &mut self,
        place: &str,
        scope: &str,
        shown: Option<f64>,
        truth: Option<Bounds>,
        tolerance: Tolerance,
    ) {
        let margin = |value: f64| tolerance.absolute.max(tolerance.relative * value);
        let is_true = match (shown, truth) {
            (Some(shown), Some([low, high])) => {
                (low - margin(low)..=high + margin(high)).contains(&shown)
            }
            _ => shown.is_none() && truth.is_none(),
        };
        self.count += 1;
        if !is_true {
            self.errors.push(format!("{place}, {scope}: shows {shown:.6?}, truth {truth:.6?}"));
        }
    }

    /// The truth allows for the time between a ping's stamp and its departure. That must not excuse a
    /// monitor whose pings usually leave late.
    fn add_send_delay(&mut self, log: &[LoggedPing]) {
        let mut delays: Vec<_> = log.iter().map(|ping| ping.send_delay).collect();
        delays.sort_unstable();
        let median = delays[delays.len() / 2].as_secs_f64();
        self.add("stamp to wire", "median", Some(median), Some([0.0; 2]), DELAY);
    }

    /// The truth allows for pauses. That must not excuse a monitor that stalls by itself.
    fn add_stalls(&mut self, cpus: &CpuWatch, truth: &Truth) {
        let stalled = cpus.stalled(truth);
        let allowed = [0.0, MAX_STALLED];
        self.add("stalls", "sum", Some(stalled), Some(allowed), EXACT);
    }

    fn finish(self, min_count: usize) {
        let Self { count, errors } = self;
        assert!(
            errors.is_empty(),
            "{} of {count} figures are false:\n{}",
            errors.len(),
            errors.join("\n")
        );
        assert!(count >= min_count, "only {count} figures were compared");
    }
}

/// A minute of the history, by its start since the Unix epoch.
#[derive(Clone, Copy)]
struct Minute(u64);

impl Minute {
    /// Returns when one of its samples was taken. The recorder has a low priority.
    fn reading(self, number: u64) -> Bounds {
        [0, 2].map(|late| (self.0 + 5 * number + late) as f64)
    }

    fn quantile(self, truth: &Truth, scope: &str, quantile: f64) -> Option<Bounds> {
        let readings: Vec<_> = (1..=12).map(|number| self.reading(number)).collect();
        truth.judged_quantile(scope, &readings, 5.0, quantile)
    }

    fn loss(self, truth: &Truth, scope: &str) -> Option<Bounds> {
        truth.loss(scope, [self.reading(0), self.reading(12)], Misses::WhileAlive)
    }

    /// Returns its step in the history of a scope.
    fn step(self, daemon: &Daemon<'_>, scope: &str) -> Option<Value> {
        let selector = match scope.split_once('=')?.0 {
            "site" => format!("label={scope}"),
            "target" => format!("group={}&{scope}", links::hosts_of(scope).next()?.group),
            _ => scope.to_owned(),
        };
        let history =
            daemon.json(&format!("latency?{selector}&step=1m&{}", period(self.0, self.0 + 60)));
        history["steps"].get(0).cloned()
    }
}

fn period(since: u64, until: u64) -> String {
    let [since, until] = [since, until]
        .map(|time| humantime::format_rfc3339(UNIX_EPOCH + Duration::from_secs(time)));
    format!("since={since}&until={until}")
}

fn now() -> f64 {
    UNIX_EPOCH.elapsed().unwrap().as_secs_f64()
}

/// Starts the delay line, and returns it with a folder that has its key.
fn start_line(net: &Net, link: fn(Arrival) -> Option<Duration>) -> (DelayLine, TempDir) {
    let files = folder();
    fs::write(files.path().join("key"), "07".repeat(16)).unwrap();
    (DelayLine::with_key(&net.fleet, Key::from_bytes([7; 16]), link), files)
}

#[test]
fn monitor_shows_the_truth_with_ebpf() {
    require_root!("prometheus");
    calibrate_monitor("tc", "tc");
}

#[test]
fn monitor_shows_the_truth_without_ebpf() {
    require_root!("prometheus");
    calibrate_monitor("off", "socket");
}

/// Returns a program that shows one-way delays even on a machine without NTP, which is right here
/// because the line has the same clock. In this process alone, glibc's `adjtimex` succeeds without
/// reaching the kernel's clock, and so never reports `STA_UNSYNC`.
fn trusting_the_clock() -> Command {
    let mut program = heartprobe();
    deny(&mut program, libc::SYS_clock_adjtime, libc::CLOCK_REALTIME, Instead::Fail(0));
    program
}

fn calibrate_monitor(xdp: &str, receiver: &str) {
    let net = Net::new();
    let cpus = CpuWatch::start();
    let (line, files) = start_line(&net, links::play);
    let scraping = format!("global: {{scrape_interval: 1s}}\nscrape_configs:\n{}", plain_job());
    let prometheus = Prometheus::start_with_config(&net.monitor, &scraping);
    let daemon = Daemon::run_by_in(trusting_the_clock(), files, &net.monitor, &links::config(xdp));
    let earliest = now() + 8.0;
    assert!(eventually(WITHIN, || !panels::scrapes(&prometheus).is_empty()));
    let minute = Minute((earliest.max(now()) as u64).next_multiple_of(60));
    let is_recorded =
        || now() > minute.reading(12)[0] && minute.step(&daemon, "site=lan").is_some();
    assert!(eventually(WITHIN, is_recorded), "{}", daemon.log());
    assert_eq!(daemon.scrape().engine("receive"), Some(receiver));

    let asked = now();
    let targets = daemon.json("targets");
    let answered = now();
    let is_new =
        |scrapes: &Vec<Bounds>| scrapes.last().is_some_and(|last| last[0] > answered + 1.0);
    let scrapes = poll(WITHIN, || Some(panels::scrapes(&prometheus)).filter(is_new)).unwrap();
    // By then the log shows whether the last missed pings began an outage.
    let settled = now() + 5.0;
    assert!(eventually(WITHIN, || line
        .log()
        .last()
        .is_some_and(|ping| ping.time.as_secs_f64() > settled)));
    let truth = Truth::new(&line.log());
    let mut comparison = Comparison::default();
    comparison.add_send_delay(&line.log());
    comparison.add_stalls(&cpus, &truth);
    compare_targets(&targets, [asked, answered], &truth, &mut comparison);
    compare_history(&daemon, minute, &truth, &mut comparison);
    compare_downtime(&daemon, minute, &truth, &mut comparison);
    let panels = Panels {
        prometheus: &prometheus,
        truth: &truth,
        one_way: Truth::one_way(&line.log()),
        scrapes: &scrapes,
        minute,
    };
    panels.compare(&mut comparison);
    comparison.finish(2_000);
}

fn compare_targets(page: &Value, at: Bounds, truth: &Truth, comparison: &mut Comparison) {
    assert_eq!(list(&page["targets"]).count(), links::all_hosts().count());
    for target in list(&page["targets"]) {
        let host = &format!("target={}", target["target"].as_str().unwrap());
        for (field, bounds, tolerance) in [
            ("rtt_seconds", truth.quantile(host, &[at], 5.0, 0.5), DELAY),
            ("jitter_seconds", truth.jitter(host, at), JITTER),
            ("loss", truth.recent_loss(host, at), LOSS),
        ] {
            let shown = target[field].as_f64();
            if shown.is_some() || !truth.is_silent(host, at) {
                comparison.add(&format!("API, {field}"), host, shown, bounds, tolerance);
            }
        }
    }
}

fn compare_history(
    daemon: &Daemon<'_>,
    minute: Minute,
    truth: &Truth,
    comparison: &mut Comparison,
) {
    for scope in links::all_hosts().map(Host::scope).chain(links::scopes()) {
        let step = minute.step(daemon, &scope).unwrap();
        for (position, percent) in PERCENTILES.into_iter().enumerate() {
            let bounds = minute.quantile(truth, &scope, f64::from(percent) / 100.0);
            let shown = step["rtt_seconds"][position].as_f64();
            comparison.add(&format!("history, p{percent}"), &scope, shown, bounds, DELAY);
        }
        comparison.add(
            "history, loss",
            &scope,
            step["loss"].as_f64(),
            minute.loss(truth, &scope),
            LOSS,
        );
    }
}

fn compare_downtime(
    daemon: &Daemon<'_>,
    minute: Minute,
    truth: &Truth,
    comparison: &mut Comparison,
) {
    let start = minute.0;
    let end = minute.0 + 60;
    // The history counts a host's `critical` seconds in the minute of its death.
    let reports = [(start, end - 4), (start, end), (start - 4, end)]
        .map(|(since, until)| daemon.json(&format!("report?limit=100&{}", period(since, until))));
    for host in links::all_hosts() {
        let scope = host.scope();
        let name = host.address.to_string();
        let [low, reported, high] = reports.each_ref().map(|report| {
            let row = list(&report["targets"]).find(|row| row["target"] == name);
            row.unwrap()["down_seconds"].as_f64().unwrap()
        });
        let shown = minute.step(daemon, &scope).unwrap()["down"].as_f64().map(|down| 60.0 * down);
        comparison.add("history, downtime", &scope, shown, Some([low, high]), DOWNTIME);
        // A verdict follows each end of an outage by a ping or two.
        let seconds = truth.downtime(&scope, [start, end].map(|time| time as f64 - links::TIMEOUT));
        comparison.add(
            "report, downtime",
            &scope,
            Some(reported),
            Some(seconds),
            tolerance(0.0, 3.0),
        );
    }
}

#[test]
fn summary_shows_the_truth_with_ebpf() {
    require_root!();
    calibrate_summary(heartprobe, false);
}

#[test]
fn summary_shows_the_truth_without_ebpf() {
    require_root!();
    calibrate_summary(heartprobe_as_nobody, true);
}

fn calibrate_summary(program: fn() -> Command, uses_sockets: bool) {
    let runs = links::GROUPS.map(|(group, _)| {
        let net = Net::new();
        net.monitor.sysctl("net/ipv4/ping_group_range", "0 2147483647");
        let (line, files) = start_line(&net, links::play);
        let hosts: Vec<_> = links::hosts_of(&format!("group={group}")).collect();
        let mut command = program();
        command.args(["run", "-c", "40", "-i", "1s"]);
        if group == "heartprobe" {
            command.arg("--key").arg(files.path().join("key"));
        }
        command.args(hosts.iter().map(|host| host.address.to_string()));
        (Process::start(&net.monitor, &mut command), line, hosts, (net, files))
    });
    let mut comparison = Comparison::default();
    for (mut process, line, hosts, _kept) in runs {
        // One host never replies.
        assert_eq!(process.exit(WITHIN).code(), Some(1), "{}", process.stderr());
        let summary = process.stdout();
        let log = line.log();
        println!("{summary}{}", process.stderr());
        assert_eq!(process.stderr().contains("timed by sockets"), uses_sockets);
        comparison.add_send_delay(&log);
        for host in hosts {
            compare_row(&summary, host, &log, &mut comparison);
        }
    }
    comparison.finish(180);
}

fn compare_row(summary: &str, host: Host, log: &[LoggedPing], comparison: &mut Comparison) {
    let pings: Vec<_> = log.iter().filter(|ping| ping.arrival.host == host.address).collect();
    let rtts: Vec<_> = pings.iter().copied().filter_map(truth::rtt).collect();
    let sent = pings.len() as f64;
    let received = rtts.len() as f64;
    let fold = |first: f64, add: fn(f64, f64) -> f64| {
        [0, 1].map(|side| rtts.iter().map(|rtt| rtt[side]).fold(first, add))
    };
    let mean = fold(0.0, |sum, rtt| sum + rtt).map(|sum| sum / received);
    let squares = fold(0.0, |sum, rtt| sum + rtt * rtt);
    let [wire, stamped] = [0, 1].map(|side| (squares[side] / received - mean[side].powi(2)).sqrt());
    let row = summary.lines().find_map(|line| line.strip_prefix(&format!("{} ", host.address)));
    let mut cells = row.unwrap_or_default().split_whitespace();
    for (column, unit, bounds, tolerance) in [
        ("sent", 1.0, [sent; 2], EXACT),
        ("received", 1.0, [received; 2], EXACT),
        ("loss", 0.01, [1.0 - received / sent; 2], LOSS),
        ("min", 0.001, fold(f64::INFINITY, f64::min), DELAY),
        ("avg", 0.001, mean, DELAY),
        ("max", 0.001, fold(0.0, f64::max), DELAY),
        ("mdev", 0.001, [wire.min(stamped), wire.max(stamped)], JITTER),
    ] {
        let shown =
            cells.next().map(|cell| unit * cell.trim_end_matches('%').parse::<f64>().unwrap());
        comparison.add(
            &format!("summary, {column}"),
            &host.scope(),
            shown,
            (received > 0.0).then_some(bounds),
            tolerance,
        );
    }
}
