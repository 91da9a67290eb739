//! Takes one monitor through an outage, and measures what that costs.

use std::{
    collections::BTreeMap,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use heartprobe_rig::usage;
use heartprobe_tests::daemon::{Daemon, folder};

use super::shape::Shape;
use crate::{
    fleet::{Fleet, MOST},
    production::{
        heartbeats::start_agents,
        hosts::Hosts,
        inventory::Inventory,
        phase::{cpu_outside_probers, threads},
    },
    table::percent,
};

const POLL: Duration = Duration::from_millis(200);
const WITHIN: Duration = Duration::from_mins(1);

/// After the last verdict: the time for its readers to follow, and the measurement.
const SETTLE: Duration = Duration::from_secs(2);
const CALM: Duration = Duration::from_secs(5);

/// Times are in seconds, and infinite if the monitor did not get there. Memory is in bytes.
pub struct Costs {
    pub start: f64,
    /// The only time that is not CPU time.
    pub verdicts: f64,
    pub probers: f64,
    pub others: f64,
    pub calm: ThreadLoad,
    pub replacements: f64,
    pub scrape: f64,
    pub report: f64,
    pub memory: f64,
    pub peak_memory: f64,
}

impl Costs {
    pub fn measure(shape: Shape) -> Self {
        during_outage(shape, |daemon, lists| {
            let used = || [threads(daemon)["prober"], cpu_outside_probers(daemon)];
            let killed = Instant::now();
            let before = used();
            // Requests cost CPU time, so polling begins only shortly before the last verdict.
            thread::sleep(3 * shape.interval());
            let judged = until_judged(daemon, "critical", &shape.verdicts());
            thread::sleep(SETTLE);
            let after = used();
            let calm = ThreadLoad::over(CALM, daemon);
            let replacements = (shape.replacements > 0)
                .then(|| cpu_of(daemon, || replace_hosts(daemon, shape, lists)));
            let memory = |field| usage::memory(daemon.id(), field) as f64;
            Self {
                start: before.iter().sum(),
                verdicts: judged.map_or(f64::INFINITY, |at| (at - killed).as_secs_f64()),
                probers: after[0] - before[0],
                others: after[1] - before[1],
                calm,
                replacements: replacements.unwrap_or(0.0),
                memory: memory("VmRSS:"),
                scrape: cpu_of(daemon, || answers(daemon, "/metrics")),
                report: cpu_of(daemon, || answers(daemon, "/api/v1/report?by=site")),
                peak_memory: memory("VmHWM:"),
            }
        })
    }
}

/// The cores that were used outside the probers.
pub struct ThreadLoad {
    /// Includes the threads that have ended.
    pub total: f64,
    by_name: BTreeMap<String, f64>,
}

impl ThreadLoad {
    pub fn over(window: Duration, daemon: &Daemon<'_>) -> Self {
        let before = threads(daemon);
        let total = cpu_outside_probers(daemon);
        thread::sleep(window);
        let mut after = threads(daemon);
        after.remove("prober");
        for (name, used) in &mut after {
            *used = (*used - before.get(name).unwrap_or(&0.0)).max(0.0) / window.as_secs_f64();
        }
        Self { total: (cpu_outside_probers(daemon) - total) / window.as_secs_f64(), by_name: after }
    }

    pub fn of(&self, thread: &str) -> f64 {
        self.by_name.get(thread).copied().unwrap_or(f64::NAN)
    }

    pub fn busiest(&self) -> String {
        let busiest = self.by_name.iter().max_by(|one, other| one.1.total_cmp(other.1));
        busiest.map_or_else(String::new, |(name, &cores)| format!("{name}, {}", percent(cores)))
    }
}

/// Starts a monitor, waits until all hosts are up, and silences the first site. `measure` also
/// gets the folder of the lists.
pub fn during_outage<T>(shape: Shape, measure: impl FnOnce(&Daemon<'_>, &Path) -> T) -> T {
    let fleet = Fleet::without_reflector();
    let lists = folder();
    // Every address of its ten sites answers.
    let sites = Inventory { hosts: MOST / 2, has_unique_label: false, has_services: false };
    let mut hosts = Hosts::attach(&fleet.net, sites);
    shape.write_lists(lists.path(), 0);
    let daemon = Daemon::run(&fleet.net.monitor, &shape.config(lists.path()));
    let agents = (shape.services > 0).then(|| {
        let addresses = (0..shape.hosts).map(|host| shape.address(host, 0).into());
        start_agents(&fleet.net, hosts.answers(), &addresses.collect::<Vec<_>>(), shape.services)
    });
    let up = until_judged(&daemon, "pending", &[("up", shape.hosts)]);
    assert!(up.is_some(), "not all hosts are up\n{}", daemon.log());
    hosts.kill_first_site(&fleet.net);
    if let Some(agents) = &agents {
        agents.set_faults(hosts.beat_faults(shape.dying * shape.services));
    }
    measure(&daemon, lists.path())
}

/// Returns when no host was in a `transient` state any more, and enough were in the final `states`.
pub fn until_judged(
    daemon: &Daemon<'_>,
    transient: &str,
    states: &[(&str, u32)],
) -> Option<Instant> {
    poll(|| {
        // A summary of many groups is too slow to poll.
        let page = daemon.json(&format!("targets?state={transient}&limit=1"));
        let now = page["targets"][0].is_null().then(Instant::now)?;
        let summary = daemon.json("summary");
        let groups = summary["groups"].as_array()?.iter();
        let count = |state: &str| -> u64 {
            groups.clone().filter_map(|group| group["targets"][state].as_u64()).sum()
        };
        states.iter().all(|&(state, hosts)| count(state) >= u64::from(hosts)).then_some(now)
    })
}

/// Repeatedly replaces all surviving hosts. Returns whether the monitor applied every change.
fn replace_hosts(daemon: &Daemon<'_>, shape: Shape, lists: &Path) -> bool {
    let survivors = shape.hosts - shape.dying;
    (1..=shape.replacements.div_ceil(survivors)).all(|turn| {
        let replaced = shape.replacements.min(turn * survivors);
        shape.write_lists(lists, replaced);
        let path = format!("/api/v1/targets/g0/{}", shape.address(shape.dying, replaced));
        poll(|| answers(daemon, &path).then_some(()))
            .and_then(|()| until_judged(daemon, "pending", &[("up", survivors)]))
            .is_some()
    })
}

fn answers(daemon: &Daemon<'_>, path: &str) -> bool {
    daemon.get(path).is_ok_and(|answer| answer.status == 200)
}

fn cpu_of(daemon: &Daemon<'_>, succeeds: impl FnOnce() -> bool) -> f64 {
    let before = cpu_outside_probers(daemon);
    if succeeds() { cpu_outside_probers(daemon) - before } else { f64::INFINITY }
}

fn poll<T>(check: impl Fn() -> Option<T>) -> Option<T> {
    let start = Instant::now();
    while start.elapsed() < WITHIN {
        thread::sleep(POLL);
        if let Some(found) = check() {
            return Some(found);
        }
    }
    None
}
