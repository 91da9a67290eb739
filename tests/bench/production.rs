//! A fleet that resembles production, with default settings: some hosts are down, lossy, slow or rebooting, and discovery keeps
//! replacing hosts. Prometheus and Alertmanager run with the shipped files, and a browser has the page open. Then a site dies.

mod changes;
mod hosts;
mod inventory;
pub mod labels;
mod phase;
pub mod routes;
mod setup;

use std::{
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    browser::Browser,
    daemon::{Daemon, folder},
    net::Net,
    privilege,
    prometheus::alertmanager,
    repository,
};

use self::{
    hosts::Hosts,
    inventory::Inventory,
    phase::{Phase, Reading},
    setup::{PRIORITY, Setup, with_priority},
};
use crate::{
    Plan,
    aims::{Aims, at_most},
    bare,
    fleet::Fleet,
    progress,
    table::{bound, time},
};

/// The default time between two pings of a host.
const INTERVAL: Duration = Duration::from_secs(5);

/// The length of each phase, in which discovery changes the fleet once.
const PHASE: Duration = Duration::from_mins(1);

/// Covers the first verdicts and their incidents.
const SETTLE: Duration = Duration::from_secs(30);

/// How many incidents are printed.
const LISTED: usize = 8;

const WITHIN: Duration = Duration::from_mins(2);
const POLL: Duration = Duration::from_millis(500);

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
    let inventory = Inventory::of(plan);
    progress("a fleet in production", inventory.hosts);
    let fleet = Fleet::without_reflector();
    let mut hosts = Hosts::attach(&fleet.net, inventory);
    let bare = bare::cpu_per_ping(&fleet, plan.window / 3);
    println!(
        "Production: {} hosts, of which a site of {} dies\n\n\
         A bare AF_XDP loop takes {} to send a ping and receive its reply.\n",
        inventory.hosts,
        inventory.site_size(),
        time(bare)
    );
    hosts.with_faults(&fleet.net, |hosts| {
        measure(&fleet.net, hosts, inventory, bare);
    });
}

fn measure(net: &Net, hosts: &mut Hosts, inventory: Inventory, bare: f64) {
    let (lists, data) = (folder(), folder());
    let routes = repository("deploy/alertmanager/alertmanager.yml");
    let _alertmanager = alertmanager(&net.monitor, &routes, data.path());
    let mut setup = Setup::start(net, inventory, lists.path());
    // The browser takes half a core to draw the map, which Prometheus would lack for the scrape.
    let browser = with_priority(-PRIORITY, || Browser::start(&net.monitor));
    browser.open(&format!("http://{}/", Daemon::web()));
    thread::sleep(SETTLE);

    let start = Reading::take(&setup.daemon, hosts);
    watch(&mut setup, inventory, 1);
    let middle = Reading::take(&setup.daemon, hosts);
    Phase::between([&start, &middle], &setup).print("before the outage", bare);

    hosts.kill_first_site(net);
    setup.pages.clear();
    let killed = Instant::now();
    let opened = watch(&mut setup, inventory, 2);
    let during = Phase::between([&middle, &Reading::take(&setup.daemon, hosts)], &setup);
    during.print("during the outage", bare);
    println!("{}", outage_aims(&during, killed, opened, &setup.pages));
    print_incidents(&setup.daemon);

    changes::replace_one_host(&mut setup, hosts);
    changes::reload(&mut setup, hosts);
    changes::restart(setup, net, hosts);
}

/// Lets the phase with this number pass. Returns when the first site's incident opened.
fn watch(setup: &mut Setup<'_>, inventory: Inventory, number: u32) -> Option<Instant> {
    let (start, lists, mut opened) = (Instant::now(), setup.lists, None);
    thread::scope(|scope| {
        scope.spawn(move || {
            thread::sleep(PHASE / 2);
            inventory.write(lists, number);
        });
        while start.elapsed() < PHASE {
            setup.wait_until(Instant::now() + POLL);
            opened = opened.or_else(|| {
                let lines = setup.daemon.lines_with("incident opened: site=s0:");
                lines
                    .iter()
                    .any(|line| line.contains("hosts down"))
                    .then(Instant::now)
            });
        }
    });
    opened
}

fn outage_aims(
    during: &Phase,
    killed: Instant,
    opened: Option<Instant>,
    pages: &[Instant],
) -> Aims {
    let after = |at: Option<Instant>| at.map_or(f64::INFINITY, |at| (at - killed).as_secs_f64());
    let lag = during.counts.lag.quantile(0.99);
    Aims(vec![
        at_most(
            "time until the site's incident opens",
            after(opened),
            22.0,
            time,
        ),
        at_most(
            "time until its page arrives",
            after(pages.first().copied()),
            60.0,
            time,
        ),
        (
            "one page for the site".into(),
            pages.len().to_string(),
            pages.len() == 1,
        ),
        at_most("a scrape during the outage", during.scrape[0], 2.0, time),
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
    for incident in incidents["incidents"]
        .as_array()
        .into_iter()
        .flatten()
        .take(LISTED)
    {
        let text = |field: &str| incident[field].as_str().unwrap_or_default();
        println!("* {}: {}", text("severity"), text("summary"));
    }
    println!();
}
