//! A fleet that resembles production, with default settings: some hosts are down, lossy, slow or rebooting, and discovery keeps
//! replacing hosts. Prometheus and Alertmanager run with the shipped files, and a browser has the page open. Then a site dies.

pub mod answers;
mod changes;
pub mod heartbeats;
pub mod hosts;
pub mod inventory;
pub mod labels;
pub mod phase;
mod rounds;
pub mod routes;
mod setup;

use std::{
    path::Path,
    thread,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder},
    net::Net,
    privilege,
    process::Process,
    prometheus::alertmanager,
    repository,
};

use self::{
    hosts::Hosts,
    inventory::{Inventory, SINGLE_HOST},
    phase::{Phase, Reading},
    rounds::{PageDelay, Round},
    setup::{PRIORITY, SITE, Setup, with_priority},
};
use crate::{
    Plan,
    aims::{Aims, at_most},
    bare::{self, BareCost},
    fleet::Fleet,
    progress,
    table::{bound, megabytes, percent, time},
};

/// The default time between two pings of a host.
const INTERVAL: Duration = Duration::from_secs(5);

/// The length of each phase, in which discovery changes the fleet once.
const PHASE: Duration = Duration::from_mins(1);

/// Covers the first verdicts and their incidents.
const SETTLE: Duration = Duration::from_secs(30);

/// How often the bare loop and a new monitor take turns by default.
const ROUNDS: usize = 3;

/// How many incidents are printed.
const LISTED: usize = 8;

const WITHIN: Duration = Duration::from_mins(2);
const POLL: Duration = Duration::from_millis(500);

/// Measures the largest size, and prints the table and the aims.
pub fn run(plan: &Plan) {
    if !has_peers(plan, "Production") {
        return;
    }
    let inventory = Inventory::of(plan);
    println!(
        "Production: {} hosts, of which a site of {} dies\n",
        inventory.hosts,
        inventory.site_size()
    );
    let last = plan.rounds.unwrap_or(ROUNDS);
    let round = |number| {
        progress("a fleet in production", inventory.hosts);
        let fleet = Fleet::without_reflector();
        let mut hosts = Hosts::attach(&fleet.net, inventory);
        let rate = f64::from(inventory.hosts) / INTERVAL.as_secs_f64();
        let bare = bare::cpu_per_ping(&fleet, plan.window / 3, rate);
        println!(
            "Round {number}: a bare AF_XDP loop takes {} to send a ping and receive its reply, \
             and {} with the monitor's pacing.\n",
            time(bare.busy),
            time(bare.paced)
        );
        hosts.with_faults(&fleet.net, |hosts| {
            measure(&fleet.net, hosts, inventory, bare, number == last, plan.is_alone)
        })
    };
    let rounds: Vec<_> = (1..=last).map(round).collect();
    rounds::print_cost(&rounds);
    rounds::print_outage_cost(&rounds);
    if !plan.is_alone {
        rounds::print_requirements(&rounds);
    }
}

/// Returns whether the programs around the monitor are installed or not needed, and says if not.
fn has_peers(plan: &Plan, part: &str) -> bool {
    let peers = ["prometheus", "prometheus-alertmanager", "chromium", "chromedriver"];
    if plan.is_alone {
        println!("The monitor runs without Prometheus, Alertmanager and the browser.\n");
    } else if let Err(missing) = privilege::check(&peers) {
        println!("{part}: not measured: {missing}\n");
        return false;
    }
    true
}

fn start_alertmanager(net: &Net, data: &Path) -> Process {
    let routes = repository("deploy/alertmanager/alertmanager.yml");
    alertmanager(&net.monitor, &routes, data)
}

fn start_browser(net: &Net) -> Browser<'_> {
    // The browser takes half a core to draw the map, which Prometheus would lack for the scrape.
    let browser = with_priority(-PRIORITY, || Browser::start(&net.monitor));
    browser.open(&format!("http://{}/", Daemon::web()));
    browser
}

fn measure(
    net: &Net,
    hosts: &mut Hosts,
    inventory: Inventory,
    bare: BareCost,
    is_last: bool,
    is_alone: bool,
) -> Round {
    let lists = folder();
    let data = folder();
    let _alertmanager = (!is_alone).then(|| start_alertmanager(net, data.path()));
    let mut setup = Setup::start(net, inventory, lists.path(), is_alone);
    let _browser = (!is_alone).then(|| start_browser(net));
    thread::sleep(SETTLE);

    let began = SystemTime::now();
    net.fleet.ip(&format!("route add blackhole {SINGLE_HOST} table local"));
    let start = Reading::take(&setup.daemon, hosts);
    watch(&mut setup, inventory, 1);
    let middle = Reading::take(&setup.daemon, hosts);
    let before = Phase::between([&start, &middle], &setup);
    before.print("before the outage", calm_aims(&before));

    hosts.kill_first_site(net);
    setup.pages.clear();
    let killed = SystemTime::now();
    watch(&mut setup, inventory, 2);
    let during = Phase::between([&middle, &Reading::take(&setup.daemon, hosts)], &setup);
    let opened = setup.opened(SITE, killed);
    if is_alone {
        let memory = at_most("resident memory", during.memory as f64, 499e6, megabytes);
        during.print("during the outage", Aims(vec![memory]));
    } else {
        let aims = outage_aims(&during, killed, [opened, setup.pages.first().copied()]);
        during.print("during the outage", aims);
        // A second page may still be on its way.
        setup.wait_until(Instant::now() + changes::UNTIL_PAGE);
    }
    print_incidents(&setup.daemon);

    let scraped = setup.query("timestamp(up{job='heartprobe'})");
    let round = Round {
        bare,
        per_ping: [before.per_ping(), during.per_ping()],
        outside_probers: during.outside_probers(),
        site: PageDelay::new(opened, setup.pages.first().copied(), scraped),
        single_host: PageDelay::new(setup.opened(SINGLE_HOST, began), setup.single_page, scraped),
        memory: during.memory as f64,
        unsent: during.counts.unsent,
        pages: setup.pages.len(),
    };
    if is_last && !is_alone {
        changes::replace_one_host(&mut setup, hosts);
        changes::reload(&mut setup, hosts);
        changes::restart(setup, net, hosts);
    }
    round
}

/// Lets the phase with this number pass.
fn watch(setup: &mut Setup<'_>, inventory: Inventory, number: u32) {
    let lists = setup.lists;
    thread::scope(|scope| {
        scope.spawn(move || {
            thread::sleep(PHASE / 2);
            inventory.write(lists, number);
        });
        setup.wait_until(Instant::now() + PHASE);
    });
}

fn calm_aims(before: &Phase) -> Aims {
    Aims(vec![
        at_most(
            "CPU outside the probers, relative to theirs",
            before.outside_probers(),
            0.15,
            percent,
        ),
        at_most("resident memory", before.memory as f64, 500e6, megabytes),
    ])
}

fn outage_aims(during: &Phase, killed: SystemTime, moments: [Option<SystemTime>; 2]) -> Aims {
    let [opened, paged] = moments.map(|at| {
        let delay = at.and_then(|at| at.duration_since(killed).ok());
        delay.map_or(f64::INFINITY, |delay| delay.as_secs_f64())
    });
    let lag = during.counts.lag.quantile(0.99);
    Aims(vec![
        at_most("time until the site's incident opens", opened, 22.0, time),
        at_most("time until its page arrives", paged, 60.0, time),
        at_most("a scrape of alerts", during.scrapes[0][0], 2.0, time),
        at_most("a scrape of details", during.scrapes[1][0], 5.0 / 3.0, time),
        (
            "lag during the outage under 10 ms at p99".into(),
            bound(lag),
            lag.is_some_and(|lag| lag <= 0.01),
        ),
    ])
}

fn print_incidents(daemon: &Daemon<'_>) {
    println!("The most urgent incidents:\n");
    let incidents = daemon.json("incidents");
    for incident in incidents["incidents"].as_array().into_iter().flatten().take(LISTED) {
        let text = |field: &str| incident[field].as_str().unwrap_or_default();
        println!("* {}: {}", text("severity"), text("summary"));
    }
    println!("\nThe log of the site's incidents, and of pings that were not sent:\n");
    for text in [SITE, "unsent"] {
        for line in daemon.lines_with(text).iter().take(LISTED) {
            println!("* {line}");
        }
    }
    println!();
}
