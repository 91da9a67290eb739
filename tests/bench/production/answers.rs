//! The part `answers`: how long each request and command takes for a small and a large fleet with
//! two services on each host. It asks while the fleet is calm, and again during a large outage.

mod questions;

use std::{
    fs,
    io::{Read as _, Write as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Stdio,
    thread,
    time::{Duration, Instant},
};

use heartprobe_rig::{
    agents::{BEAT_INTERVAL, Delivery},
    http::{Response, connect},
    monitor::poll,
    usage,
};
use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe, heartprobe_at},
    net::Net,
};

use self::questions::{COMMANDS, ROUTES};
use super::{WITHIN, heartbeats::start_agents, hosts::Hosts, inventory::Inventory};
use crate::{
    Plan,
    cost::cpu_time,
    fleet::Fleet,
    progress,
    table::{self, median, megabytes, percent, time},
};

const SMALL: u32 = 200;
const LARGE: u32 = 100_000;

/// How many clients of the Consul API ask at once.
const CLIENTS: usize = 50;

/// For how long the monitor's own CPU use is measured.
const IDLE: Duration = Duration::from_secs(10);

/// What was measured, and the figure.
type Figures = Vec<(String, String)>;

/// Measures this build, and the one of `--against` beside it.
pub fn run(plan: &Plan) {
    let mut programs = vec![("this", PathBuf::from(heartprobe().get_program()))];
    programs.extend(plan.against.clone().map(|other| ("other", other)));
    for hosts in [SMALL, plan.largest(LARGE)] {
        let mut head = vec![format!("{hosts} hosts")];
        let mut columns = Vec::new();
        for (name, program) in &programs {
            progress(&format!("the answers of {name} build"), hosts);
            head.extend(["calm", "outage"].map(|phase| format!("{name}, {phase}")));
            columns.extend(measure(program, hosts));
        }
        let mut table = table::new(&head.iter().map(String::as_str).collect::<Vec<_>>());
        for (row, (what, _)) in columns[0].iter().enumerate() {
            let figures = columns.iter().map(|column| &column[row].1);
            table.add_row([what].into_iter().chain(figures));
        }
        println!("{table}\n");
    }
}

/// Returns the figures of a calm fleet, and those after a service has died on four fifths of it.
fn measure(program: &Path, size: u32) -> [Figures; 2] {
    let inventory = Inventory { hosts: size, has_unique_label: false, has_services: true };
    let fleet = Fleet::without_reflector();
    let net = &fleet.net;
    let hosts = Hosts::attach(net, inventory);
    let addresses: Vec<_> = inventory.addresses().collect();
    let agents = start_agents(net, hosts.answers(), &addresses, 2);
    let lists = folder();
    inventory.write(lists.path(), 0);
    let daemon = Daemon::run_by(heartprobe_at(program), &net.monitor, &config(lists.path()));
    until_targets(&daemon, "up", addresses.len());
    thread::sleep(2 * BEAT_INTERVAL);
    let calm = ask_all(net, &daemon, program);

    let zombies = addresses.len() * 4 / 5;
    agents.set_faults(move |beat| {
        let is_dead = beat.service < 2 * zombies as u32 && beat.service % 2 == 1;
        if is_dead { Delivery::Stopped } else { Delivery::Sent }
    });
    until_targets(&daemon, "zombie", zombies);
    // The incident opens, and the rule drains the hosts.
    thread::sleep(4 * BEAT_INTERVAL);
    [calm, ask_all(net, &daemon, program)]
}

/// The first site is a group of its own, which the clients of the Consul API ask for.
fn config(lists: &Path) -> String {
    let group = |name: &str, files: &str| {
        let files = lists.join(files);
        format!("- {{name: {name}, file_sd_configs: [{{files: ['{}']}}]}}\n", files.display())
    };
    // The simulated hosts sign with a key of zeros.
    let key = lists.join("key");
    fs::write(&key, "0".repeat(32)).expect("the folder is ours");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).expect("the file is ours");
    format!(
        "keys: {{current: '{}'}}\ntopology: [site, row, rack]\n\
         defaults: {{services: [agent, service-1]}}\ngroups:\n{}{}\
         actions:\n- {{name: drain, states: [zombie], at_most: 100%, per_minute: 1000000, \
         agent_check: {{listen: '127.0.0.1:9864'}}}}\n",
        key.display(),
        group("web", "s0.json"),
        group("fleet", "s[1-9].json")
    )
}

fn until_targets(daemon: &Daemon<'_>, state: &str, count: usize) {
    let is_reached = || {
        thread::sleep(Duration::from_secs(1));
        let summary = daemon.json("summary");
        let groups = summary["groups"].as_array()?.iter();
        let found: u64 = groups.filter_map(|group| group["targets"][state].as_u64()).sum();
        (found >= count as u64).then_some(())
    };
    assert!(poll(WITHIN, is_reached).is_some(), "{}", daemon.json("summary"));
}

fn ask_all(net: &Net, daemon: &Daemon<'_>, program: &Path) -> Figures {
    let used = || cpu_time(daemon.id()).unwrap_or(f64::NAN);
    let before = used();
    thread::sleep(IDLE);
    let idle = (used() - before) / IDLE.as_secs_f64();
    let mut figures = vec![("CPU without requests".to_owned(), percent(idle))];

    let incidents = daemon.json("incidents");
    let incident = incidents["incidents"][0]["id"].as_str().unwrap_or("none");
    for route in ROUTES {
        let path = route.replace("ID", incident);
        let figure = time_of(|| daemon.get(&path).is_ok_and(|answer| is_answer(&answer)));
        figures.push((format!("`{route}`"), figure));
    }
    for line in COMMANDS {
        let figure = time_of(|| {
            let mut command = heartprobe_at(program);
            command.args(line.replace("ID", incident).split(' ')).stdin(Stdio::null());
            // The exit code of some commands is the state of the fleet.
            let output = net.monitor.enter(|| command.output());
            output.is_ok_and(|output| !output.stdout.is_empty() || output.status.success())
        });
        figures.push((format!("`heartprobe {line}`"), figure));
    }
    let what = format!("peak memory added by {CLIENTS} clients of the Consul API");
    figures.push((what, megabytes(memory_of_clients(net, daemon))));
    figures
}

/// A health check reports a failed host by its status.
fn is_answer(response: &Response<String>) -> bool {
    response.status == 200 || response.status == 503 && response.body.contains("zombie")
}

/// Returns the median time of three attempts, or a dash if one fails.
fn time_of(succeeds: impl Fn() -> bool) -> String {
    let mut times = Vec::new();
    for _ in 0..3 {
        let start = Instant::now();
        if !succeeds() {
            return "-".into();
        }
        times.push(start.elapsed().as_secs_f64());
    }
    time(median(times))
}

/// All clients ask before any of them reads its answer, as after a change of a verdict.
fn memory_of_clients(net: &Net, daemon: &Daemon<'_>) -> f64 {
    // This resets the peak (proc(5)).
    let reset = fs::write(format!("/proc/{}/clear_refs", daemon.id()), "5");
    reset.expect("the process is ours");
    let before = usage::memory(daemon.id(), "VmRSS:");
    let request = b"GET /v1/health/service/web HTTP/1.0\r\nHost: localhost\r\n\r\n";
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        let mut client = connect(net.monitor.shared(), Daemon::web()).expect("the monitor listens");
        client.set_read_timeout(Some(WITHIN)).expect("it is a socket");
        client.write_all(request).expect("the monitor listens");
        clients.push(client);
    }
    for client in &mut clients {
        let mut status = [0; 12];
        client.read_exact(&mut status).expect("the monitor answers");
        assert!(status.ends_with(b" 200"), "{}", String::from_utf8_lossy(&status));
    }
    usage::memory(daemon.id(), "VmHWM:").saturating_sub(before) as f64
}
