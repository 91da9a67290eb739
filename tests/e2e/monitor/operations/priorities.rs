//! The priorities of the monitor's threads.

use std::{collections::BTreeSet, fs, process::Command, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure},
    daemon::{Daemon, heartprobe},
    process::eventually,
    require_root,
};
use rustix::process::getpriority_process;

const CONFIG: &str = "\
groups: [{name: web, targets: [198.19.0.1]}]
actions: [{name: pager, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/'}}]
";

const PINGS: &[&str] = &["prober", "publisher"];
/// Scrapes and webhooks inherit the priority of Tokio's workers.
const PAGES: &[&str] = &[
    "planner",
    "incidents",
    "saver",
    "known-dead",
    "actions",
    "cluster",
    "history",
    "tokio-rt-worker",
];
const BACKGROUND: &[&str] = &["catch-up", "latency"];

/// Returns the name and the nice value of each thread.
fn niceness(daemon: &Daemon<'_>) -> BTreeSet<(String, i32)> {
    let tasks = fs::read_dir(format!("/proc/{}/task", daemon.id())).unwrap();
    let threads = tasks.filter_map(|task| {
        let stat = fs::read_to_string(task.ok()?.path().join("stat")).ok()?;
        // proc_pid_stat(5): the nice value is the 17th field after the name.
        let (name, fields) = stat.split_once('(')?.1.rsplit_once(") ")?;
        Some((name.to_owned(), fields.split(' ').nth(16)?.parse().ok()?))
    });
    threads.collect()
}

#[test]
fn pages_yield_to_pings_but_not_to_ordinary_processes() {
    require_root!("nice");
    let cluster = Cluster::new(3);
    // From a shell, by the systemd unit, and at priorities of the operator's choice.
    for levels in [[0, 0, 10], [-10, 0, 0], [-15, -5, -5], [3, 3, 13]] {
        let mut nice = Command::new("nice");
        let change = levels[0] - getpriority_process(None).unwrap();
        nice.args(["-n", &change.to_string()]);
        nice.arg(heartprobe().get_program());
        let daemon = cluster.start_by(nice, 0, &configure(0, &cluster.addresses(), CONFIG));
        let expected: BTreeSet<_> = [PINGS, PAGES, BACKGROUND]
            .into_iter()
            .zip(levels)
            .flat_map(|(names, nice)| names.iter().map(move |&name| (name.to_owned(), nice)))
            .collect();
        // Each thread sets its own priority, once it runs.
        let is_set = || expected.is_subset(&niceness(&daemon));
        let is_set = eventually(Duration::from_secs(20), is_set);
        assert!(is_set, "{levels:?}: {:?}", niceness(&daemon));
    }
}
