//! The CPU time of the probes that connect, beside blackbox_exporter and a bare client.

mod bare_client;
mod servers;

use std::{
    net::Ipv4Addr,
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{daemon::Daemon, privilege, process::eventually};

use self::servers::{NAME, Servers};
use crate::{
    Plan,
    cost::cpu_time,
    fleet::{Fleet, addresses},
    peers::blackbox::{self, Module},
    progress,
    table::{self, digits, percent, time},
};

/// How many probes are made in a second.
const RATE: u32 = 1_000;

/// The size of the fleet of HTTPS URLs, at the default interval.
const URLS: u32 = 10_000;

/// A kind of probe.
#[derive(Clone, Copy)]
enum Kind {
    Tcp,
    Dns,
    Http,
    /// With the name of a chain, and the port that has it.
    Https(&'static str, u16),
}

const EC: Kind = Kind::Https("EC", 443);
const RSA: Kind = Kind::Https("RSA", 444);

impl Kind {
    fn name(self) -> String {
        match self {
            Self::Tcp => "TCP".to_owned(),
            Self::Dns => "DNS".to_owned(),
            Self::Http => "HTTP".to_owned(),
            Self::Https(chain, _) => format!("HTTPS, {chain} chain"),
        }
    }

    /// Returns a target, with `HOST` in place of its address.
    fn target(self) -> String {
        match self {
            Self::Tcp => "HOST:80".to_owned(),
            Self::Dns => "HOST:53".to_owned(),
            Self::Http => "http://HOST/".to_owned(),
            Self::Https(_, port) => format!("https://HOST:{port}/"),
        }
    }

    /// Returns the name of the probe, and its section. Both programs read the same keys.
    fn settings(self, servers: &Servers) -> String {
        match self {
            Self::Tcp => "tcp".to_owned(),
            Self::Dns => format!("dns, dns: {{query_name: {NAME}, query_type: A}}"),
            Self::Http => "http".to_owned(),
            Self::Https(..) => format!(
                "http, http: {{tls_config: {{ca_file: {}, server_name: {NAME}}}}}",
                servers.authorities().display()
            ),
        }
    }
}

/// What a program has done in a measurement.
struct Figures {
    /// Good probes a second.
    rate: f64,
    /// The CPU time for each of them, s.
    each: f64,
}

/// Measures and prints the tables.
pub fn run(plan: &Plan) {
    if let Err(missing) = privilege::check(&["dnsmasq", "nginx", "openssl", blackbox::PROGRAM]) {
        println!("Probes are not measured: {missing}\n");
        return;
    }
    let fleet = Fleet::without_reflector();
    let servers = Servers::start(&fleet.net);
    let mut costs = table::new(&[
        "CPU time of a probe",
        "heartprobe",
        "rate",
        "bare client",
        "blackbox_exporter",
        "rate",
        "share of the exporter's",
    ]);
    for kind in [Kind::Tcp, Kind::Dns, Kind::Http, EC, RSA] {
        progress(&kind.name(), RATE);
        let daemon = start(&fleet, &servers, kind, RATE, "interval: 1s, timeout: 900ms,");
        let own = watch(&daemon, plan.window);
        drop(daemon);
        let bare = fleet.net.monitor.enter(|| bare_client::measure(kind, plan.window));
        let exporter = exporter(&fleet, &servers, kind, plan.window);
        costs.add_row([
            kind.name(),
            time(own.each),
            digits(own.rate.round()),
            time(bare),
            time(exporter.each),
            digits(exporter.rate.round()),
            percent(own.each / exporter.each),
        ]);
    }
    println!("Probes that connect, at {RATE} a second\n\n{costs}\n");
    println!(
        "{URLS} HTTPS URLs at the default interval\n\n{}\n",
        many_urls(plan, &fleet, &servers)
    );
    println!(
        "- Each measurement takes {:?}. Rates are good probes a second.\n\
         - The times include the idle program, and what the kernel does for the server meanwhile.\n\
         - The bare client makes one probe at a time, checks the server's signature but no chain, \
         and records nothing.\n\
         - The servers are nginx and dnsmasq, on the same cores. TLS 1.3 uses X25519. The EC chain \
         has P-256 below P-384 twice, and the RSA chain 2,048 bits twice below 4,096.\n",
        plan.window
    );
}

fn many_urls(plan: &Plan, fleet: &Fleet, servers: &Servers) -> comfy_table::Table {
    let mut table = table::new(&["", "up", "rate", "of a core", "threads", "mean round-trip time"]);
    for kind in [EC, RSA] {
        progress(&kind.name(), URLS);
        let daemon = start(fleet, servers, kind, URLS, "");
        let round_trips = || {
            let scrape = daemon.scrape();
            ["sum", "count"].map(|part| {
                let value = scrape.metric(&format!("heartprobe_rtt_seconds_{part}"), &[]);
                value.expect("there is one group")
            })
        };
        let before = round_trips();
        let figures = watch(&daemon, plan.window);
        let after = round_trips();
        table.add_row([
            kind.name(),
            daemon.scrape().targets("up").to_string(),
            digits(figures.rate.round()),
            percent(figures.rate * figures.each),
            daemon.threads().iter().filter(|name| *name == "http-probes").count().to_string(),
            time((after[0] - before[0]) / (after[1] - before[1])),
        ]);
    }
    table
}

/// Starts a monitor, and waits for its first verdicts.
fn start<'a>(
    fleet: &'a Fleet,
    servers: &Servers,
    kind: Kind,
    targets: u32,
    times: &str,
) -> Daemon<'a> {
    let target = |host: Ipv4Addr| kind.target().replace("HOST", &host.to_string());
    let list: Vec<_> = addresses(targets).map(target).collect();
    let config = format!(
        "metrics: {{detail: groups}}\ngroups: [{{name: bench, {times} probe: {}, targets: {list:?}}}]",
        kind.settings(servers)
    );
    let daemon = Daemon::run(&fleet.net.monitor, &config);
    // A monitor that falls behind shows that in its figures.
    let _ = eventually(Duration::from_secs(30), || {
        thread::sleep(Duration::from_secs(1));
        daemon.scrape().targets("up") == u64::from(targets)
    });
    daemon
}

fn watch(daemon: &Daemon<'_>, window: Duration) -> Figures {
    let answers = || (Instant::now(), daemon.scrape().fate("ok"));
    let cpu = || cpu_time(daemon.id()).expect("the monitor runs");
    let before = answers();
    let cpu_before = cpu();
    thread::sleep(window);
    let used = cpu() - cpu_before;
    let after = answers();
    let rate = (after.1 - before.1) as f64 / (after.0 - before.0).as_secs_f64();
    Figures { rate, each: used / window.as_secs_f64() / rate }
}

fn exporter(fleet: &Fleet, servers: &Servers, kind: Kind, window: Duration) -> Figures {
    let module = Module {
        keys: &format!("prober: {}", kind.settings(servers)),
        target: &kind.target(),
        time: "probe_duration_seconds ",
    };
    let line = blackbox::measure_module(fleet, module, RATE, window).expect("the exporter runs");
    let good = line.pings - line.lost;
    Figures { rate: good / line.seconds, each: line.own / good }
}
