//! From the failure of a site to the page, with default timings and the shipped files of Prometheus and Alertmanager.

use std::{
    fs,
    io::{BufRead as _, BufReader, Write as _},
    net::{Ipv4Addr, SocketAddr, TcpListener},
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    http,
    metrics::Scrape,
    privilege,
    process::poll,
    prometheus::{Prometheus, alertmanager},
    repository,
};
use serde_json::{Value, json};

use crate::{
    Plan,
    aims::Aims,
    cost::thread_time,
    fleet::{Engine, Fleet},
    progress,
    table::{self, bound, digits, time},
};

const RACK: u32 = 64;

/// Each site has a /15, of which the first one dies.
const SITE_ADDRESSES: u32 = 1 << 17;
const FIRST_SITE: &str = "10.0.0.0/15";

/// Covers a scrape and an evaluation.
const IDLE: Duration = Duration::from_secs(30);
const WITHIN: Duration = Duration::from_mins(2);
const LOOK: Duration = Duration::from_millis(50);

/// What one outage has shown. Times are seconds after the failure.
#[derive(Default)]
struct Outage {
    hosts: u32,
    all_dead: Option<f64>,
    open: Option<f64>,
    complete: Option<f64>,
    paged: Option<f64>,
    incidents: usize,
    /// Of a core, by the thread of incidents.
    idle: f64,
    /// One evaluation of all rules, s.
    rules: f64,
    /// The 99th percentile of the pings' lag, before and during the outage.
    lag: [String; 2],
}

/// Measures the smallest and the largest size, and prints the table and the aims.
pub fn run(plan: &Plan) {
    if let Err(missing) = privilege::check(&["prometheus", "prometheus-alertmanager"]) {
        return println!("Incidents: not measured: {missing}\n");
    }
    let mut table = table::new(&[
        "targets",
        "die",
        "all dead",
        "incident open",
        "has all hosts",
        "paged",
        "idle, % of a core",
        "all rules",
        "lag p99 before, during",
    ]);
    let mut aims = Vec::new();
    let mut sizes: Vec<_> = plan
        .sizes
        .first()
        .into_iter()
        .chain(plan.sizes.last())
        .copied()
        .collect();
    sizes.dedup();
    for targets in sizes {
        progress("an incident", targets);
        let outage = measure(targets);
        let shown = |seconds: Option<f64>| seconds.map_or("never".to_owned(), time);
        let times = [outage.all_dead, outage.open, outage.complete, outage.paged].map(shown);
        let costs = [
            digits(outage.idle * 100.0),
            time(outage.rules),
            outage.lag.join(", "),
        ];
        table.add_row(
            [targets, outage.hosts]
                .map(|count| count.to_string())
                .into_iter()
                .chain(times)
                .chain(costs),
        );
        let behind = outage
            .complete
            .zip(outage.all_dead)
            .map(|(complete, dead)| (complete - dead).max(0.0));
        for (aim, seconds, most) in [
            ("the incident is open", outage.open, 22.0),
            ("after the last verdict it has all hosts", behind, 1.0),
            ("the page arrives", outage.paged, 60.0),
            ("all rules are evaluated", Some(outage.rules), 0.5),
        ] {
            aims.push((
                format!("{targets} targets: {aim} within {most} s"),
                shown(seconds),
                seconds.is_some_and(|seconds| seconds <= most),
            ));
        }
        aims.push((
            format!("{targets} targets: one incident"),
            outage.incidents.to_string(),
            outage.incidents == 1,
        ));
        aims.push((
            format!("{targets} targets: idle under 1 % of a core"),
            digits(outage.idle * 100.0),
            outage.idle < 0.01,
        ));
    }
    println!(
        "Incidents: a site dies; the verdicts are the baseline\n\n{table}\n\n{}",
        Aims(aims)
    );
}

/// Returns the hosts of a site: a tenth of the fleet, in whole racks.
const fn site_size(targets: u32) -> u32 {
    targets.div_ceil(10).next_multiple_of(RACK)
}

/// Returns a list for `file_sd_configs` with five labels for each host.
fn inventory(targets: u32) -> String {
    let size = site_size(targets);
    let address = |host: u32| {
        Ipv4Addr::from_bits((10 << 24) + host / size * SITE_ADDRESSES + host % size + 1).to_string()
    };
    let items = (0..targets).step_by(RACK as usize / 4).map(|first| {
        let rack = first / RACK;
        let labels = json!({
            "site": format!("s{}", first / size), "row": format!("s{}w{}", first / size, rack / 16), "rack": format!("r{rack}"),
            "role": format!("role{}", first % RACK), "kernel": format!("6.{}", rack % 3),
        });
        json!({"targets": (first..targets.min(first + RACK / 4)).map(address).collect::<Vec<_>>(), "labels": labels})
    });
    items.collect::<Value>().to_string()
}

/// Answers Alertmanager's pending requests, and returns whether one was for the pager.
fn is_paged(receiver: &TcpListener) -> bool {
    let mut is_paged = false;
    while let Ok((mut stream, _)) = receiver.accept() {
        let mut request = String::new();
        let _ = BufReader::new(&stream).read_line(&mut request);
        let _ =
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
        is_paged |= request.starts_with("POST /pager");
    }
    is_paged
}

/// Returns how long Prometheus took for its last evaluation of all rules, s.
fn rule_time(fleet: &Fleet) -> f64 {
    let page = http::get(
        &fleet.net.monitor,
        SocketAddr::from(([127, 0, 0, 1], 9090)),
        "/metrics",
    )
    .expect("Prometheus runs");
    let scrape = Scrape::parse(&page.body);
    let groups = scrape.all("prometheus_rule_group_last_duration_seconds", &[]);
    groups.map(|group| group.value).sum()
}

fn measure(targets: u32) -> Outage {
    let (engine, files) = (Engine::fastest().0, folder());
    let fleet = Fleet::of(engine);
    let namespace = &fleet.net.monitor;
    // The reflector answers for local routes, so each site needs its own.
    for site in 0..16 {
        fleet
            .net
            .fleet
            .ip(&format!("route add local 10.{}.0.0/15 dev lo", 2 * site));
    }
    fleet.net.fleet.ip("route del local 10.0.0.0/11 dev lo");
    fs::write(files.path().join("hosts.json"), inventory(targets)).expect("the folder is ours");
    let config = format!(
        "{}metrics: {{detail: groups}}\ntopology: [site, row, rack]\ngroups: [{{name: fleet, file_sd_configs: [{{files: [hosts.json]}}]}}]\n",
        engine.config()
    );
    let daemon = Daemon::run_measured(heartprobe(), true, files, namespace, &config);
    let summary = || daemon.json("summary");
    poll(WITHIN, || {
        (summary()["groups"][0]["targets"]["up"] == targets).then_some(())
    })
    .expect("all hosts answer");

    let receiver = namespace
        .enter(|| TcpListener::bind("127.0.0.1:9080"))
        .expect("the namespace is ours");
    receiver.set_nonblocking(true).expect("a socket");
    let data = folder();
    let _alertmanager = alertmanager(
        namespace,
        &repository("deploy/alertmanager/alertmanager.yml"),
        data.path(),
    );
    let _prometheus = Prometheus::start_with_config(
        namespace,
        &format!(
            "global: {{scrape_interval: 15s, evaluation_interval: 15s}}\nrule_files: ['{}']\n\
             alerting: {{alertmanagers: [{{static_configs: [{{targets: ['127.0.0.1:9093']}}]}}]}}\n\
             scrape_configs: [{{job_name: heartprobe, static_configs: [{{targets: ['{}']}}]}}]\n",
            repository("deploy/prometheus/heartprobe.rules.yml").display(),
            Daemon::web()
        ),
    );
    let (start, cpu) = (daemon.counts(), thread_time(daemon.id(), "incidents"));
    thread::sleep(IDLE);
    let mut outage = Outage {
        hosts: site_size(targets).min(targets),
        idle: (thread_time(daemon.id(), "incidents") - cpu) / IDLE.as_secs_f64(),
        ..Outage::default()
    };
    assert!(
        !is_paged(&receiver),
        "a page without an outage\n{}",
        daemon.log()
    );

    let before = daemon.counts();
    fleet
        .net
        .fleet
        .ip(&format!("route del local {FIRST_SITE} dev lo"));
    let failure = Instant::now();
    while (outage.paged.is_none() || outage.complete.is_none()) && failure.elapsed() < WITHIN {
        thread::sleep(LOOK);
        let (summary, now) = (summary(), failure.elapsed().as_secs_f64());
        let (dead, first) = (
            &summary["groups"][0]["targets"]["dead"],
            &summary["incidents"][0],
        );
        for (moment, has_come) in [
            (&mut outage.all_dead, *dead == outage.hosts),
            (&mut outage.open, !first.is_null()),
            (&mut outage.complete, first["affected"] == outage.hosts),
            (&mut outage.paged, is_paged(&receiver)),
        ] {
            *moment = moment.or(has_come.then_some(now));
        }
        outage.incidents = outage
            .incidents
            .max(summary["incidents"].as_array().map_or(0, Vec::len));
    }
    outage.lag = [
        before.lag.since(&start.lag),
        daemon.counts().lag.since(&before.lag),
    ]
    .map(|lag| bound(lag.quantile(0.99)));
    outage.rules = rule_time(&fleet);
    outage
}
