//! What the mesh costs a monitor with up to a million simulated agents, and what it costs real agents. Each is measured without the
//! mesh first.

mod agents;

use std::{
    fs,
    net::Ipv4Addr,
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::{Daemon, folder},
    memory::Memory,
    net::Net,
    process::poll,
    sites::{HOSTS, Sites, write_key},
};
use serde_json::json;

use self::agents::{FIRST, RACK, SimulatedAgents};
use crate::{
    Plan,
    agent::{run_time, status},
    counts::Counts,
    fleet::Fleet,
    progress,
    table::{self, digits, megabytes, time},
};

const SITES: u32 = 5;

/// A whole turn of the mesh is five minutes, and assignments are renewed every 90 s.
const WINDOW: Duration = Duration::from_secs(90);
const WITHIN: Duration = Duration::from_mins(5);

/// Measures and prints.
pub fn run(plan: &Plan) {
    if let Some(&hosts) = plan.sizes.last() {
        monitor(hosts);
    }
    real_agents();
}

/// Returns for how long a thread of a process has run.
fn thread_time(pid: u32, name: &str) -> f64 {
    let tasks = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten()
        .flatten();
    let times = tasks.filter_map(|task| {
        let read = |file| fs::read_to_string(task.path().join(file)).ok();
        let nanos = read("schedstat")?.split(' ').next()?.parse::<f64>().ok();
        nanos.filter(|_| read("comm").is_some_and(|comm| comm.trim_end() == name))
    });
    times.sum::<f64>() / 1e9
}

fn monitor(hosts: u32) {
    progress("the mesh", hosts);
    let (fleet, folder) = (Fleet::without_reflector(), folder());
    write_key(folder.path());
    let racks = (0..hosts.div_ceil(RACK)).map(|rack| {
        let addresses = (rack * RACK..hosts.min((rack + 1) * RACK)).map(|host| Ipv4Addr::from_bits(FIRST + host));
        json!({"targets": addresses.collect::<Vec<_>>(), "labels": {"site": format!("s{}", rack % SITES), "rack": format!("r{rack}")}})
    });
    fs::write(
        folder.path().join("hosts.json"),
        json!(racks.collect::<Vec<_>>()).to_string(),
    )
    .expect("the folder is ours");
    let config = |mesh: &str| {
        format!(
            "{mesh}keys: {{current: key}}\nengine: socket\ntopology: [site, rack]\nmetrics: {{detail: groups}}\n\
             defaults: {{interval: 30s, timeout: 4s, late_after: 4s, history: off}}\ngroups: [{{name: fleet, file_sd_configs: [{{files: [hosts.json]}}]}}]\n"
        )
    };
    let agents = SimulatedAgents::start(&fleet.net.fleet, hosts);
    let mut daemon = Daemon::run_unready(folder, &fleet.net.monitor, &config(""));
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
    for (name, mesh) in [("without a mesh", ""), ("with it", "mesh: {}\n")] {
        if !mesh.is_empty() {
            // A reload would keep a second fleet for a while.
            daemon.configure(&config(mesh));
            daemon = daemon.restart_unready(rustix::process::Signal::TERM, || {});
        }
        let reporting = || {
            daemon
                .scrape()
                .sum("heartprobe_mesh_agents", &[("state", "reporting")])
        };
        daemon.until("all are up", WITHIN, |scrape| {
            scrape.sum("heartprobe_targets", &[("state", "up")]) == u64::from(hosts)
        });
        poll(WITHIN, || {
            thread::sleep(Duration::from_secs(1));
            (mesh.is_empty() || reporting() == u64::from(hosts)).then_some(())
        });
        thread::sleep(WINDOW / 2);
        let (pid, reports) = (daemon.id(), || {
            daemon
                .scrape()
                .sum("heartprobe_mesh_reports_total", &[("fate", "ok")]) as f64
        });
        let read = || {
            [
                reports(),
                100.0 * thread_time(pid, "mesh"),
                100.0 * run_time(pid).as_secs_f64(),
            ]
        };
        let (before, first) = (Counts::of(&daemon), read());
        thread::sleep(WINDOW);
        let (after, last) = (Counts::of(&daemon), read());
        let [reports, own, all] = [0, 1, 2]
            .map(|at| digits((last[at] - first[at]) / (after.at - before.at).as_secs_f64()));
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
            after.lag.since(&before.lag).quantile(0.99),
            (after.missed - before.missed).to_string(),
            series.to_string(),
        ]);
    }
    let (false_incidents, cut) = (daemon.lines_with("incident opened").len(), Instant::now());
    agents.cut_off(7);
    let named = poll(Duration::from_mins(1), || {
        daemon
            .lines_with("incident opened: rack=r7<>*")
            .pop()
            .map(|_| cut.elapsed())
    });
    println!(
        "## The mesh at its monitor\n\n{rows}\n\n{} bytes for each of {hosts} simulated agents in racks of {RACK}, which lose 0.01 % of their pings. The \
         monitor pings each every 30 s. The kernel's work to receive a report counts for its sender. {false_incidents} false incidents; a rack that is \
         cut off is named after: {}.\n",
        digits((memory[1] - memory[0]) / f64::from(hosts)),
        named.map_or("never".to_owned(), |after| time(after.as_secs_f64())),
    );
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
                100.0 * sum(&|pid| run_time(pid).as_secs_f64()),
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
            megabytes(sum(&|pid| status(pid, "RssAnon:")) / HOSTS as f64),
            sent,
        ]);
    }
    println!(
        "## The mesh on its hosts\n\n{rows}\n\nThe mean of {HOSTS} agents at the defaults. Their CPU time includes the routers on the way.\n"
    );
}
