//! What `heartprobe run --file` takes to start, beside the same hosts in a configuration file.

use std::{
    fs,
    time::{Duration, Instant},
};

use heartprobe_rig::{fleet::groups, monitor::is_ready, usage};
use heartprobe_tests::{
    daemon::{folder, heartprobe},
    process::{Process, eventually},
};

use crate::{
    Plan,
    aims::{Aims, at_most},
    cost,
    fleet::{Fleet, addresses},
    progress,
    table::{self, megabytes, time},
};

const MAX_HOSTS: u32 = 1_000_000;

/// The aim for so many hosts, s: a quarter of the CPU time of 0.6.0.
const MAX_CPU: f64 = 21.0 / 4.0;

/// Measures both ways to start, and prints the table.
pub fn run(plan: &Plan) {
    let size = plan.largest(u32::MAX).min(MAX_HOSTS);
    let hosts: Vec<_> = addresses(size).map(|host| host.to_string()).collect();
    let config = format!("defaults: {{probe: icmp}}\n{}", groups(&hosts));
    let mut table = table::new(&["", "CPU time", "elapsed", "peak memory"]);
    let mut add_row = |flag: &str, text: &str| {
        let name = format!("run {flag}");
        progress(&name, size);
        let [cpu, elapsed, memory] = measure(flag, text);
        table.add_row([name, time(cpu), time(elapsed), megabytes(memory)]);
        cpu
    };
    add_row("--config.file", &config);
    let cpu = add_row("--file", &hosts.join("\n"));
    println!("Start: {size} hosts, one on each line, until the monitor is ready\n\n{table}\n");
    if size == MAX_HOSTS {
        let aim = at_most("CPU time of run --file", cpu, MAX_CPU, time);
        println!("{}", Aims(vec![aim]));
    }
}

/// Gives `flag` a file with `text`. Returns CPU time and elapsed time, s, and peak memory, bytes.
fn measure(flag: &str, text: &str) -> [f64; 3] {
    let fleet = Fleet::without_reflector();
    let files = folder();
    let file = files.path().join("hosts");
    fs::write(&file, text).expect("the folder is ours");
    let mut command = heartprobe();
    command.args(["run", flag]).arg(&file);
    command.arg("--storage.path").arg(files.path());
    let started = Instant::now();
    let mut monitor = Process::start(&fleet.net.monitor, &mut command);
    let is_over = eventually(Duration::from_mins(2), || {
        monitor.ended().is_some() || is_ready(fleet.net.monitor.shared())
    });
    assert!(
        is_over && monitor.ended().is_none(),
        "the monitor did not become ready\n{}",
        monitor.stderr()
    );
    [
        cost::cpu_time(monitor.id()).expect("the monitor runs"),
        started.elapsed().as_secs_f64(),
        usage::memory(monitor.id(), "VmHWM:") as f64,
    ]
}
