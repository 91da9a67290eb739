//! The production fleet with the default agent on each host, beside the same fleet without
//! services. Then the services of a site die, while their hosts still answer.

mod footprint;
mod sockets;

use std::{
    collections::HashSet,
    net::{IpAddr, Ipv4Addr},
    time::{Duration, Instant},
};

use heartprobe_rig::{
    agents::{Agents, AnswerRing, BeatLink},
    metrics,
    usage::cores,
};
use heartprobe_tests::{
    daemon::{Daemon, folder},
    net::{Net, WIRE},
};
use heartprobe_verdicts::{session::USUAL_TIMEOUT, verdict::State};

use self::footprint::Footprint;
use super::{
    INTERVAL, POLL,
    changes::UNTIL_PAGE,
    has_peers,
    hosts::Hosts,
    inventory::Inventory,
    print_incidents,
    setup::{PRIORITY, SCRAPE_INTERVAL, Setup, with_priority},
    start_alertmanager, start_browser,
};
use crate::{
    Plan,
    aims::{Aim, Aims, at_most, none},
    fleet::Fleet,
    progress,
    table::{digits, percent, time},
};

/// The monitor's end of the wire.
const MONITOR: IpAddr = IpAddr::V4(Ipv4Addr::new(198, 18, 0, 1));

/// A session, and a second to publish and read the verdict.
const ZOMBIE_TIME: Duration = USUAL_TIMEOUT.saturating_add(Duration::from_secs(1));

/// With more hosts, the monitor and the simulated agents leave Prometheus and the browser no CPU.
const MAX_HOSTS_PER_CORE: usize = 350_000;

/// Measures the largest size, and prints the table and the aims.
pub fn run(plan: &Plan) {
    if !has_peers(plan, "Heartbeats") {
        return;
    }
    let plain = Inventory::of(plan);
    println!(
        "Heartbeats: {} hosts with one service each, which dies on the {} hosts of a site\n",
        plain.hosts,
        plain.site_size()
    );
    let is_alone = plan.is_alone || plain.hosts as usize > MAX_HOSTS_PER_CORE * cores();
    if is_alone && !plan.is_alone {
        println!(
            "Too few cores for Prometheus and the browser: to count pages, lower --targets.\n"
        );
    }
    progress("a fleet without services", plain.hosts);
    let pings = with_fleet(plain, |net, _| {
        // The agents' link does the same.
        let _ = net.monitor.enter(|| heartprobe_rig::fleet::moderate(WIRE));
        with_monitor(net, plain, is_alone, |setup| Footprint::measure(setup, None))
    });
    progress("a fleet with services", plain.hosts);
    let inventory = Inventory { has_services: true, ..plain };
    let aims = with_fleet(inventory, |net, hosts| {
        let agents =
            start_agents(net, hosts.answers(), &inventory.addresses().collect::<Vec<_>>(), 1);
        agents.set_faults(hosts.beat_faults(0));
        with_monitor(net, inventory, is_alone, |setup| {
            let mut aims = measure(setup, hosts, &agents, inventory, &pings);
            if !is_alone {
                aims.push(one("page for the services", setup.pages.len()));
            }
            aims
        })
    });
    println!("{}", Aims(aims));
    sockets::run(plan);
}

fn with_fleet<T: Send>(inventory: Inventory, work: impl FnOnce(&Net, &Hosts) -> T + Send) -> T {
    let fleet = Fleet::without_reflector();
    let net = &fleet.net;
    Hosts::attach(net, inventory).with_faults(net, |hosts| work(net, hosts))
}

/// Calls `work` once a new monitor has judged all hosts.
fn with_monitor<T>(
    net: &Net,
    inventory: Inventory,
    is_alone: bool,
    work: impl FnOnce(&mut Setup<'_>) -> T,
) -> T {
    let lists = folder();
    let data = folder();
    let _alertmanager = (!is_alone).then(|| start_alertmanager(net, data.path()));
    let mut setup = Setup::start(net, inventory, lists.path(), is_alone);
    let _browser = (!is_alone).then(|| start_browser(net));
    setup.wait_until(Instant::now() + 2 * INTERVAL);
    work(&mut setup)
}

/// Starts so many services on each of these hosts.
pub fn start_agents(net: &Net, ring: AnswerRing, hosts: &[IpAddr], services: u32) -> Agents {
    let fleet = net.fleet.shared();
    let link = BeatLink::open(fleet, WIRE, net.monitor.shared(), MONITOR);
    let links = vec![link.expect("the queues are free")];
    // They stand for other machines, which a busy monitor cannot silence.
    with_priority(PRIORITY, || Agents::start(fleet, links, ring, hosts, services))
        .expect("the namespace is ours")
}

fn measure(
    setup: &mut Setup<'_>,
    hosts: &Hosts,
    agents: &Agents,
    inventory: Inventory,
    pings: &Footprint,
) -> Vec<Aim> {
    let sent = || agents.counts().expect("the agents run");
    let counts = setup.daemon.counts();
    let beats = sent();
    let began = Instant::now();
    let calm = Footprint::measure(setup, Some(agents));
    calm.print_beside(pings);
    let mut wrong = wrong_verdicts(&setup.daemon, hosts, &HashSet::new());

    let site = inventory.addresses().take(inventory.site_size() as usize);
    let zombies = site.filter(|&host| hosts.is_healthy(host)).collect();
    agents.set_faults(hosts.beat_faults(inventory.site_size()));
    setup.pages.clear();
    setup.symptom = "without agent";
    let killed = Instant::now();
    let mut found = count_zombies(setup, killed, ZOMBIE_TIME);
    wrong.extend(wrong_verdicts(&setup.daemon, hosts, &zombies));
    // A second page would come a scrape after the first.
    found.extend(count_zombies(setup, killed, ZOMBIE_TIME + UNTIL_PAGE + SCRAPE_INTERVAL));
    wrong.extend(wrong_verdicts(&setup.daemon, hosts, &zombies));
    print_incidents(&setup.daemon);

    let counts = setup.daemon.counts().since(&counts);
    let beats = sent().since(beats);
    let delayed = Duration::from_nanos(beats.delay).div_duration_f64(began.elapsed());
    let mut aims = vec![
        at_most("heartbeats that the agents had no time for", delayed, 0.1, percent),
        none("overflow after the start", counts.overflows as usize),
        none("unsent ping", counts.unsent as usize),
        none("wrong or missing ack", (beats.wrong_acks + beats.unacknowledged) as usize),
        none("false or missing verdict in three checks", wrong.len()),
        none("change to unknown", counts.changes_to[State::Unknown as usize] as usize),
    ];
    aims.extend(calm.aims_beside(pings, inventory.hosts));
    aims.extend([
        zombie_time(&found, zombies.len()),
        one("incident that pages for the services", paging_incidents(&setup.daemon)),
    ]);
    aims
}

fn one(what: &str, count: usize) -> Aim {
    (format!("one {what}"), count.to_string(), count == 1)
}

/// Returns the hosts that answer every ping, and are not reported as they are: zombie or up.
fn wrong_verdicts(
    daemon: &Daemon<'_>,
    hosts: &Hosts,
    zombies: &HashSet<IpAddr>,
) -> HashSet<IpAddr> {
    let mut wrong = zombies.clone();
    let read = metrics::read_some(daemon.metrics().as_bytes(), &["state"], |sample| {
        if sample.name == "heartprobe_target_state" && sample.value as u8 != State::Up as u8 {
            let host = sample.label("target")?.parse().ok()?;
            if sample.value as u8 == State::Zombie as u8 && zombies.contains(&host) {
                wrong.remove(&host);
            } else if hosts.is_healthy(host) {
                wrong.insert(host);
            }
        }
        Some(())
    });
    read.expect("its metrics are valid");
    wrong
}

/// Returns times since `killed`, up to `until`, with the number of zombies at each.
fn count_zombies(setup: &mut Setup<'_>, killed: Instant, until: Duration) -> Vec<(Duration, f64)> {
    let mut found = Vec::new();
    while killed.elapsed() < until {
        setup.wait_until(Instant::now() + POLL);
        let count = setup.daemon.json("summary")["groups"][0]["targets"]["zombie"].as_f64();
        found.push((killed.elapsed(), count.unwrap_or(0.0)));
    }
    found
}

/// Lossy and rebooting hosts come and go, so only the `least` number of zombies is known.
fn zombie_time(found: &[(Duration, f64)], least: usize) -> Aim {
    let all = found.last().map_or(0.0, |last| last.1).max(least as f64);
    let reached = found.iter().find(|(_, count)| *count >= 0.99 * all);
    at_most(
        &format!("time until 99 % of {} zombies are found", digits(all)),
        reached.map_or(f64::INFINITY, |(at, _)| at.as_secs_f64()),
        ZOMBIE_TIME.as_secs_f64(),
        time,
    )
}

/// Counts the open incidents that page about dead services.
fn paging_incidents(daemon: &Daemon<'_>) -> usize {
    let incidents = daemon.json("incidents");
    let incidents = incidents["incidents"].as_array().into_iter().flatten();
    incidents
        .filter(|incident| incident["severity"] == "critical")
        .filter(|incident| incident["kind"] == "zombie" || incident["kind"] == "service")
        .count()
}
