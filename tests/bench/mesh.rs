//! What the mesh costs a monitor with up to a million simulated agents, and what it costs real agents. Each is measured without the
//! mesh first.

mod agents;

use std::{
    fs,
    net::Ipv4Addr,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use heartprobe_rig::usage;
use heartprobe_tests::{
    daemon::{Daemon, folder},
    memory::Memory,
    net::Net,
    process::poll,
    sites::{HOSTS, Sites, write_key},
};
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};
use serde_json::json;

use self::agents::{FIRST, RACK, SimulatedAgents};
use crate::{
    Plan,
    cost::{cpu_time, thread_time},
    fleet::Fleet,
    progress,
    table::{self, bound, digits, megabytes, time},
};

const SITES: u32 = 5;

const WINDOW: Duration = Duration::from_secs(90);

/// A whole turn of the mesh. Agents that have joined together renew their assignments together, so a shorter time is not typical.
const TURN: Duration = Duration::from_mins(5);
const WITHIN: Duration = Duration::from_mins(5);

/// Measures and prints.
pub fn run(plan: &Plan) {
    if let Some(&hosts) = plan.sizes.last() {
        monitor(hosts);
    }
    real_agents();
}

/// Confines this thread, and the threads and processes that it starts from now on.
fn run_on(cpus: &CpuSet) {
    sched_setaffinity(None, cpus).expect("they were allowed");
}

/// Starts the agents on the first of `all` CPUs, and moves this thread to the others. Real agents have machines of their own: on one
/// core with them, the mesh's thread would starve for its low priority.
fn start_agents(fleet: &Fleet, hosts: u32, all: &CpuSet) -> SimulatedAgents {
    let (mut of_agents, mut of_monitor) = (CpuSet::new(), *all);
    let first = (0..CpuSet::MAX_CPU)
        .find(|&cpu| all.is_set(cpu))
        .unwrap_or(0);
    of_agents.set(first);
    if all.count() > 1 {
        of_monitor.unset(first);
    }
    run_on(&of_agents);
    let agents = SimulatedAgents::start(&fleet.net.fleet, hosts);
    run_on(&of_monitor);
    agents
}

fn write_list(list: &Path, hosts: u32) {
    let racks = (0..hosts.div_ceil(RACK)).map(|rack| {
        let addresses = (rack * RACK..hosts.min((rack + 1) * RACK)).map(|host| Ipv4Addr::from_bits(FIRST + host));
        json!({"targets": addresses.collect::<Vec<_>>(), "labels": {"site": format!("s{}", rack % SITES), "rack": format!("r{rack}")}})
    });
    fs::write(list, json!(racks.collect::<Vec<_>>()).to_string()).expect("the folder is ours");
}

fn monitor(hosts: u32) {
    progress("the mesh", hosts);
    let (fleet, lists) = (Fleet::without_reflector(), folder());
    let list = lists.path().join("hosts.json");
    write_list(&list, hosts);
    let config = |mesh: &str| {
        format!(
            "{mesh}keys: {{current: key}}\nengine: socket\ntopology: [site, rack]\nmetrics: {{detail: groups}}\n\
             defaults: {{interval: 60s, timeout: 4s, late_after: 4s, history: off}}\ngroups: [{{name: fleet, file_sd_configs: [{{files: [{}], refresh_interval: 1h}}]}}]\n",
            list.display()
        )
    };
    let all = sched_getaffinity(None).expect("a thread has CPUs");
    let agents = start_agents(&fleet, hosts, &all);
    let mut last_run = None;
    let mut rows = table::new(&[
        "",
        "agents",
        "reports a second",
        "its thread, % of a core",
        "all threads",
        "own memory",
        "lag p99",
        "missed pings",
        "series",
    ]);
    let mut memory = Vec::new();
    for (name, mesh, window) in [
        ("without a mesh", "", WINDOW),
        ("with it", "mesh: {}\n", TURN),
    ] {
        // Each starts with an empty storage: a reload or saved state would take memory of its own.
        drop(last_run.take());
        let storage = folder();
        write_key(storage.path());
        let daemon = &*last_run.insert(Daemon::run_unready(
            storage,
            &fleet.net.monitor,
            &config(mesh),
        ));
        let reporting = || {
            daemon
                .scrape()
                .sum("heartprobe_mesh_agents", &[("state", "reporting")])
        };
        daemon.until_targets(u64::from(hosts), "up", WITHIN);
        poll(WITHIN / 2, || {
            thread::sleep(Duration::from_secs(1));
            (mesh.is_empty() || reporting() == u64::from(hosts)).then_some(())
        });
        let (pid, reports) = (daemon.id(), || {
            daemon
                .scrape()
                .sum("heartprobe_mesh_reports_total", &[("fate", "ok")]) as f64
        });
        let read = || {
            [
                reports(),
                // Without a mesh there may be no such thread.
                100.0 * thread_time(pid, "mesh").max(0.0),
                100.0 * cpu_time(pid).expect("it runs"),
            ]
        };
        let (before, first) = (daemon.counts(), read());
        thread::sleep(window);
        let (counts, last) = (daemon.counts().since(&before), read());
        let [reports, own, all] =
            [0, 1, 2].map(|at| digits((last[at] - first[at]) / counts.time.as_secs_f64()));
        memory.push(Memory::of(pid).unwrap_or_default().own);
        let series = daemon
            .metrics()
            .lines()
            .filter(|line| line.starts_with("heartprobe_mesh"))
            .count();
        rows.add_row([
            name.to_owned(),
            reporting().to_string(),
            reports,
            own,
            all,
            megabytes(memory[memory.len() - 1]),
            bound(counts.lag.quantile(0.99)),
            counts.missed.to_string(),
            series.to_string(),
        ]);
    }
    run_on(&all);
    let daemon = last_run.expect("it has run");
    let false_incidents = daemon.lines_with("incident opened").len();
    let named = time_to_name_a_cut(&agents, &daemon);
    println!(
        "## The mesh at its monitor\n\n{rows}\n\n{} bytes for each of {hosts} simulated agents in racks of {RACK}, which lose 0.01 % of their pings. The \
         monitor pings each every 60 s. The kernel's work to receive a report counts for its sender. {false_incidents} false incidents; a rack that is \
         cut off is named after: {}.\n",
        digits((memory[1] - memory[0]) / f64::from(hosts)),
        named.map_or("never".to_owned(), |after| time(after.as_secs_f64())),
    );
}

fn time_to_name_a_cut(agents: &SimulatedAgents, daemon: &Daemon<'_>) -> Option<Duration> {
    let cut = Instant::now();
    agents.cut_off(7);
    poll(Duration::from_mins(1), || {
        daemon
            .lines_with("incident opened: rack=r7<>*")
            .pop()
            .map(|_| cut.elapsed())
    })
}

fn real_agents() {
    progress("the mesh on real agents", HOSTS as u32);
    let (net, folder) = (Net::new(), folder());
    let sites = Sites::start(&net, |_| "");
    write_key(folder.path());
    let daemon = Daemon::run_in(folder, &net.monitor, &Sites::config());
    let mut rows = table::new(&["an agent", "% of a core", "own memory", "sent, kB/s"]);
    for (name, mesh) in [("without a mesh", ""), ("with it", "mesh: {}\n")] {
        daemon.reload(&format!("{mesh}{}", Sites::config()));
        thread::sleep(WINDOW / 4);
        let sum =
            |of: &dyn Fn(u32) -> f64| sites.agents.iter().map(|agent| of(agent.id())).sum::<f64>();
        let read = || {
            [
                100.0 * sum(&|pid| cpu_time(pid).expect("it runs")),
                sites.sent_bytes() as f64 / 1e3,
            ]
        };
        let (began, first) = (Instant::now(), read());
        thread::sleep(WINDOW / 2);
        let (last, seconds) = (read(), began.elapsed().as_secs_f64());
        let [cpu, sent] = [0, 1].map(|at| digits((last[at] - first[at]) / seconds / HOSTS as f64));
        rows.add_row([
            name.to_owned(),
            cpu,
            megabytes(sum(&|pid| usage::memory(pid, "RssAnon:") as f64) / HOSTS as f64),
            sent,
        ]);
    }
    println!(
        "## The mesh on its hosts\n\n{rows}\n\nThe mean of {HOSTS} agents at the defaults. Their CPU time includes the routers on the way.\n"
    );
}
