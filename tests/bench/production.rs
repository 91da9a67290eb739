//! A fleet that resembles production, with default settings: some hosts are down, lossy, slow or rebooting, and discovery keeps
//! replacing hosts. Prometheus and Alertmanager run with the shipped files, and a browser has the page open. Then a site dies.

mod hosts;
mod inventory;
mod phase;

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::TcpListener,
    path::Path,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder, heartprobe},
    net::Net,
    privilege,
    process::poll,
    prometheus::{Prometheus, alertmanager},
    repository,
};
use rustix::process::Signal;

use self::{
    hosts::Hosts,
    inventory::Inventory,
    phase::{Phase, Reading},
};
use crate::{
    Plan,
    aims::Aims,
    bare,
    fleet::{Fleet, MOST},
    progress,
    table::{bound, digits, time},
};

/// The length of each phase, in which discovery changes the fleet once.
const PHASE: Duration = Duration::from_mins(1);

/// Covers the first verdicts and their incidents.
const SETTLE: Duration = Duration::from_secs(30);

/// How much lower the monitor's nice value is. Its background threads then have the priority of the other programs.
const PRIORITY: i32 = 10;

/// How many incidents are printed.
const LISTED: usize = 8;

const WITHIN: Duration = Duration::from_mins(2);
const POLL: Duration = Duration::from_millis(500);

/// When the outage of the site became known, in seconds after it began.
#[derive(Default)]
struct Outage {
    opened: Option<f64>,
    paged: Option<f64>,
    pages: usize,
}

/// The monitor, and the programs around it.
struct Setup<'a> {
    daemon: Daemon<'a>,
    prometheus: Prometheus<'a>,
    pager: TcpListener,
    lists: &'a Path,
    inventory: Inventory,
    changes: u32,
}

/// Measures the largest size, and prints the table and the aims.
pub fn run(plan: &Plan) {
    let peers = [
        "prometheus",
        "prometheus-alertmanager",
        "chromium",
        "chromedriver",
    ];
    if let Err(missing) = privilege::check(&peers) {
        return println!("Production: not measured: {missing}\n");
    }
    let inventory = Inventory {
        hosts: plan.largest(MOST),
    };
    progress("a fleet in production", inventory.hosts);
    let (fleet, stop) = (Fleet::without_reflector(), AtomicBool::new(false));
    let mut hosts = Hosts::attach(&fleet.net, inventory);
    let unanswered = bare::af_xdp(&fleet, plan.window / 3);
    hosts.start(false);
    let answered = bare::af_xdp_with_receiver(&fleet, plan.window / 3);
    hosts.start(true);
    let bare = [unanswered, answered].map(|line| line.own / line.pings);
    thread::scope(|scope| {
        scope.spawn(|| hosts::answer_late_hosts(&fleet.net, &stop));
        // A thread of its own, because it changes its priority.
        let measured = scope.spawn(|| measure(&fleet.net, &mut hosts, inventory, bare));
        let measured = measured.join();
        stop.store(true, Relaxed);
        measured.expect("the measurement ends");
    });
}

fn measure(net: &Net, hosts: &mut Hosts, inventory: Inventory, bare: [f64; 2]) {
    let (namespace, lists, data) = (&net.monitor, folder(), folder());
    inventory.write(lists.path(), 0);
    let config = format!(
        "topology: [site, row, rack]\ngroups: [{{name: fleet, file_sd_configs: [{{files: ['{}/*.json']}}]}}]\n",
        lists.path().display()
    );
    // In production the other programs have machines of their own, so here the monitor gets a higher priority.
    rustix::process::nice(-PRIORITY).expect("root may");
    let daemon = Daemon::run_measured(heartprobe(), true, folder(), namespace, &config);
    rustix::process::nice(PRIORITY).expect("anybody may");
    let is_judged = || {
        let targets = &daemon.json("summary")["groups"][0]["targets"];
        (targets["pending"].is_null() && !targets["dead"].is_null()).then_some(())
    };
    thread::sleep(SETTLE / 2);
    poll(WITHIN, is_judged).expect("all hosts are judged");

    let pager = namespace.enter(|| TcpListener::bind("127.0.0.1:9080"));
    let pager = pager.expect("the namespace is ours");
    pager.set_nonblocking(true).expect("a socket");
    let routes = repository("deploy/alertmanager/alertmanager.yml");
    let _alertmanager = alertmanager(namespace, &routes, data.path());
    let prometheus = Prometheus::start_with_config(namespace, &prometheus_config());
    // The browser takes half a core to draw the map, which Prometheus would lack for the scrape.
    rustix::process::nice(PRIORITY).expect("anybody may");
    let browser = Browser::start(namespace);
    rustix::process::nice(-PRIORITY).expect("root may");
    browser.open(&format!("http://{}/", Daemon::web()));
    thread::sleep(SETTLE);

    let mut setup = Setup {
        daemon,
        prometheus,
        pager,
        lists: lists.path(),
        inventory,
        changes: 0,
    };
    let start = Reading::take(&setup.daemon, hosts);
    setup.watch();
    let middle = Reading::take(&setup.daemon, hosts);
    let before = setup.phase("before the outage", [&start, &middle]);
    hosts.kill_first_site(net);
    let outage = setup.watch();
    let end = Reading::take(&setup.daemon, hosts);
    let during = setup.phase("during the outage", [&middle, &end]);

    let incidents = setup.daemon.json("incidents");
    let incidents = incidents["incidents"].as_array().into_iter().flatten();
    let incidents: Vec<_> = incidents
        .filter_map(|incident| {
            Some(format!(
                "* {}: {}",
                incident["severity"].as_str()?,
                incident["summary"].as_str()?
            ))
        })
        .take(LISTED)
        .collect();
    let asked = Instant::now();
    setup.daemon.signal(Signal::TERM);
    setup.daemon.exit(WITHIN);
    let stop = asked.elapsed().as_secs_f64();
    report(inventory, &[before, during], &outage, bare, stop);
    println!(
        "The most urgent incidents at the end:\n\n{}\n",
        incidents.join("\n")
    );
}

fn prometheus_config() -> String {
    format!(
        "global: {{scrape_interval: 15s, evaluation_interval: 15s}}\nrule_files: ['{}']\n\
         alerting: {{alertmanagers: [{{static_configs: [{{targets: ['127.0.0.1:9093']}}]}}]}}\n\
         scrape_configs: [{{job_name: heartprobe, static_configs: [{{targets: ['{}']}}]}}]\n",
        repository("deploy/prometheus/heartprobe.rules.yml").display(),
        Daemon::web()
    )
}

impl Setup<'_> {
    /// Lets a phase pass, and returns what was seen of an outage of the first site.
    fn watch(&mut self) -> Outage {
        let (start, mut outage) = (Instant::now(), Outage::default());
        self.changes += 1;
        thread::scope(|scope| {
            let (inventory, lists, changes) = (self.inventory, self.lists, self.changes);
            scope.spawn(move || {
                thread::sleep(PHASE / 2);
                inventory.write(lists, changes);
            });
            while start.elapsed() < PHASE {
                thread::sleep(POLL);
                let now = start.elapsed().as_secs_f64();
                let is_outage = |line: &String| line.contains("hosts down");
                let opened = outage.opened.is_none()
                    && self
                        .daemon
                        .lines_with("incident opened: site=s0:")
                        .iter()
                        .any(is_outage);
                let pages = pages(&self.pager).into_iter();
                outage.pages += pages.filter(|page| page.contains("site=s0:")).count();
                outage.opened = outage.opened.or(opened.then_some(now));
                outage.paged = outage.paged.or((outage.pages > 0).then_some(now));
            }
        });
        outage
    }

    fn phase(&self, name: &'static str, readings: [&Reading; 2]) -> Phase {
        let most = |series| {
            let query = format!("max_over_time({series}[{}s])", PHASE.as_secs());
            let value = self.prometheus.query(&query).pop();
            value
                .and_then(|value| value.parse().ok())
                .unwrap_or(f64::NAN)
        };
        let scrape = ["scrape_duration_seconds", "scrape_samples_scraped"].map(most);
        Phase::between(name, readings, scrape, &self.daemon)
    }
}

/// Answers Alertmanager's pending requests, and returns the bodies of those for the pager.
fn pages(receiver: &TcpListener) -> Vec<String> {
    let mut pages = Vec::new();
    while let Ok((mut stream, _)) = receiver.accept() {
        let _ = stream.set_read_timeout(Some(POLL));
        // The body is one line of JSON.
        let lines = BufReader::new(&stream).lines().map_while(Result::ok);
        let mut lines = lines.peekable();
        let is_page = lines
            .peek()
            .is_some_and(|line| line.starts_with("POST /pager"));
        pages.extend(lines.find(|line| line.starts_with('{')).filter(|_| is_page));
        let _ =
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    }
    pages
}

fn report(inventory: Inventory, phases: &[Phase; 2], outage: &Outage, bare: [f64; 2], stop: f64) {
    let [before, during] = phases;
    let limit = |aim: &str, seconds: Option<f64>, most: f64| {
        let is_met = seconds.is_some_and(|seconds| seconds <= most);
        (
            format!("{aim} within {most} s"),
            seconds.map_or("never".to_owned(), time),
            is_met,
        )
    };
    let lag = during.counts.lag.quantile(0.99);
    let wrong = before.false_verdicts + during.false_verdicts;
    let aims = vec![
        limit("the site's incident opens", outage.opened, 22.0),
        limit("its page arrives", outage.paged, 60.0),
        (
            "one page for the site".into(),
            outage.pages.to_string(),
            outage.pages == 1,
        ),
        limit("a scrape during the outage", Some(during.scrape[0]), 2.0),
        (
            "lag during the outage under 10 ms at p99".into(),
            bound(lag),
            lag.is_some_and(|lag| lag <= 0.01),
        ),
        ("no false verdict".into(), wrong.to_string(), wrong == 0),
        limit("the monitor stops", Some(stop), 5.0),
    ];
    println!(
        "Production: {} hosts, of which a site of {} dies\n\n{}\n\n\
         A bare AF_XDP loop takes {} for a frame that is dropped, and {} for one that is answered and received. \
         Before the outage a ping costs the monitor {} and {} times as much.\n\n{}",
        inventory.hosts,
        inventory.site_size(),
        phase::table(phases),
        time(bare[0]),
        time(bare[1]),
        digits(before.cpu_per_ping() / bare[0]),
        digits(before.cpu_per_ping() / bare[1]),
        Aims(aims)
    );
}
