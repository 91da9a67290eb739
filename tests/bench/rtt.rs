//! The round-trip times that heartprobe and its peers report, on idle and on busy cores.
//!
//! All ping by ICMP, and the same network stack answers. Signed UDP has a table of its own, in
//! which only the responder differs.

use std::{fs, process::Command, thread, time::Duration};

use comfy_table::Table;
use heartprobe_rig::usage::cores;
use heartprobe_tests::{
    agent::{HOST, MONITOR},
    daemon::{Daemon, folder, heartprobe},
    net::WIRE,
    privilege,
    process::{Process, eventually},
};

use crate::{
    Plan,
    fleet::{Engine, Fleet, MOST},
    peers::{blackbox, fping, last_line, ping, smokeping},
    progress,
    round_trips::{Load, RoundTrips},
    table::{self, digits},
};

/// Small enough that an idle machine is idle.
const FLEET: Load = Load::each_second(1_000);

/// The largest fleet at the default interval. Its pings leave in batches, and no peer keeps up.
const LARGEST_FLEET: Load = Load { hosts: MOST, interval: Duration::from_secs(5) };

/// Slow enough that every tool sleeps between two pings.
const LONE_HOST: Load = Load { hosts: 1, interval: Duration::from_millis(40) };

/// With one interval, the time until each host has had its first verdict.
const WARM_UP: Duration = Duration::from_millis(1_500);

struct Peer {
    name: &'static str,
    program: &'static str,
    /// A fleet that does not overload it; `None` if it pings only one host.
    fleet: Option<Load>,
    measure: fn(&Fleet, Load, Duration) -> Result<RoundTrips, String>,
}

const PEERS: [Peer; 4] = [
    Peer { name: "iputils ping", program: "ping", fleet: None, measure: ping::round_trips },
    Peer { name: "fping", program: "fping", fleet: Some(FLEET), measure: fping::round_trips },
    Peer {
        name: "blackbox_exporter",
        program: blackbox::PROGRAM,
        fleet: Some(Load::each_second(100)),
        measure: blackbox::round_trips,
    },
    Peer {
        name: "smokeping_prober",
        program: smokeping::PROGRAM,
        // With 100 hosts it keeps the rate, but replies wait for milliseconds.
        fleet: Some(Load::each_second(10)),
        measure: smokeping::round_trips,
    },
];

/// Measures and prints the tables.
pub fn run(plan: &Plan) {
    let window = plan.window;
    let fleet = icmp_table(FLEET, |peer| peer.fleet, window);
    println!("Round-trip times by ICMP: a fleet, each host once a second\n\n{fleet}\n");
    if plan.sizes.contains(&LARGEST_FLEET.hosts) {
        // Such a fleet gets raw frames by default, and sockets would fall behind on busy cores.
        let mut largest = new_table();
        add_engine(&mut largest, Engine::fastest(), LARGEST_FLEET, window);
        let Load { hosts, interval } = LARGEST_FLEET;
        println!("Round-trip times by ICMP: {hosts} hosts, every {interval:?}\n\n{largest}\n");
    }
    let lone = icmp_table(LONE_HOST, |_| Some(LONE_HOST), window);
    let interval = LONE_HOST.interval;
    println!("Round-trip times by ICMP: a lone host, every {interval:?}\n\n{lone}\n");
    let mut signed = new_table();
    for (name, has_xdp) in [("default agent", false), ("XDP reflector", true)] {
        add_row(&mut signed, name, LONE_HOST, |fleet| signed_udp(fleet, has_xdp, window));
    }
    println!("Round-trip times by signed UDP: a lone host, with sockets and TC\n\n{signed}\n");
    println!(
        "- Each measurement takes {window:?}. Rates are pings a second.\n\
         - A higher rate keeps caches warm. Only the lone host has the same rate for all tools.\n\
         - Means are exact. A percentile with < is the bound of a bucket in the tool's histogram.\n\
         - Busy: {} processes of ordinary priority spin.\n",
        cores()
    );
}

fn new_table() -> Table {
    table::new(&[
        "",
        "set rate",
        "idle: rate",
        "mean",
        "p50",
        "p99",
        "busy: rate",
        "mean",
        "p50",
        "p99",
    ])
}

fn icmp_table(own: Load, load_of: fn(&Peer) -> Option<Load>, window: Duration) -> Table {
    let mut table = new_table();
    for engine in Engine::of_this_machine() {
        add_engine(&mut table, engine, own, window);
    }
    for peer in PEERS {
        if let Some(load) = load_of(&peer) {
            add_row(&mut table, peer.name, load, |fleet| {
                privilege::check(&[peer.program])?;
                (peer.measure)(fleet, load, window)
            });
        }
    }
    table
}

fn add_engine(table: &mut Table, engine: Engine, load: Load, window: Duration) {
    let config = Fleet::config(load.hosts, engine, load.interval, "groups");
    let config = config.replace("timeout:", "probe: icmp, timeout:");
    add_row(table, engine.name(), load, |fleet| Ok(monitor(fleet, &config, load, window)));
}

/// Measures on idle and on busy cores, each time in a new network.
fn add_row(
    table: &mut Table,
    name: &str,
    load: Load,
    measure: impl Fn(&Fleet) -> Result<RoundTrips, String>,
) {
    progress(name, load.hosts);
    let mut row = vec![name.to_owned(), digits(load.rate())];
    for spinners in [0, cores()] {
        let fleet = Fleet::without_reflector();
        // No tool's first ping should wait for ARP.
        fleet.net.monitor.run("fping", &["-q", HOST]);
        let _spinners: Vec<_> = (0..spinners).map(|_| spin(&fleet)).collect();
        row.extend(match measure(&fleet) {
            Ok(round_trips) => round_trips.cells(load),
            Err(reason) => {
                println!("{name}: not measured: {reason}");
                ["-", "not measured", "-", "-"].map(String::from)
            }
        });
    }
    table.add_row(row);
}

fn monitor(fleet: &Fleet, config: &str, load: Load, window: Duration) -> RoundTrips {
    let daemon = Daemon::run(&fleet.net.monitor, config);
    thread::sleep(load.interval + WARM_UP);
    RoundTrips::of_histogram(
        "heartprobe_rtt_seconds",
        window,
        || daemon.metrics(),
        |scrape| scrape.sum("heartprobe_pings_missed_total", &[]),
    )
}

/// Pings an agent. Without XDP, each reply waits for the agent to wake up.
fn signed_udp(fleet: &Fleet, has_xdp: bool, window: Duration) -> Result<RoundTrips, String> {
    let files = folder();
    let [key, file] = ["key", "agent.yml"].map(|name| files.path().join(name));
    fs::write(&key, "000102030405060708090a0b0c0d0e0f").expect("the folder is ours");
    let keys = format!("keys: {{current: '{}'}}\n", key.display());
    let (reflect, ready) = if has_xdp {
        // A veth drops the replies of native XDP unless its other end has XDP, too.
        let reflect = format!("reflect: {{xdp: [{WIRE}], xdp_mode: generic}}\n");
        (reflect, "the kernel answers")
    } else {
        (String::new(), "answering pings")
    };
    let config = format!("{keys}host: {HOST}\nmonitors: [{MONITOR}]\nsocket: off\n{reflect}");
    fs::write(&file, config).expect("the folder is ours");
    let mut command = heartprobe();
    command.args(["agent", "--config.file"]).arg(&file);
    let agent = Process::start(&fleet.net.fleet, &mut command);
    if !eventually(Duration::from_secs(20), || agent.stderr().contains(ready)) {
        return Err(last_line(&agent.stderr()));
    }
    let engine = Engine::SocketTc.config();
    let interval = LONE_HOST.interval;
    let config = format!(
        "{keys}{engine}defaults: {{interval: {interval:?}, timeout: {interval:?}}}\n\
         groups: [{{name: fleet, targets: [{HOST}]}}]\n"
    );
    Ok(monitor(fleet, &config, LONE_HOST, window))
}

/// Keeps one core busy at ordinary priority, until the result is dropped.
fn spin(fleet: &Fleet) -> Process {
    let mut shell = Command::new("sh");
    shell.args(["-c", "ulimit -t 120; while :; do :; done"]);
    Process::start(&fleet.net.fleet, &mut shell)
}
