//! Years of change in minutes: hosts, groups, services, jobs, rules and discovery sources come and
//! leave for good. The fleet keeps its size, so the monitor's use of resources must stay level.

mod generation;
mod usage;

use std::{
    env, fs,
    net::UdpSocket,
    ops::Range,
    os::unix::fs::PermissionsExt as _,
    path::Path,
    sync::{
        Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::Daemon, net::Net, process::eventually, server::Server, worker::locked,
};
use probe_common::{siphash::Key, wire::BEAT_PORT};
use rustix::process::Signal;

use self::{
    generation::{Generation, RECEIVER},
    usage::{Usage, UsageHistory},
};
use crate::{
    hosts::{self, HostSockets, Hosts},
    truth::Truth,
};

/// So many generations live at a time. Each round replaces the oldest.
const LIVING: usize = 20;

/// The shortest round. It lets a generation live long enough for outages, pages and recoveries.
const MIN_ROUND: Duration = Duration::from_millis(500);

/// How often the resources are measured.
const SAMPLES: usize = 12;

/// What people look at before each measurement. An answer may leave a cache behind.
const PAGES: [&str; 6] = ["targets", "services", "jobs", "incidents", "events", "latency/overview"];

/// The fewest rounds: the first third replaces the whole fleet, and the others are compared.
pub const MIN_ROUNDS: usize = 3 * LIVING;

/// Until the monitor has applied a round, on a busy machine.
const WITHIN: Duration = Duration::from_mins(1);

/// Each byte of the fleet's key.
const KEY_BYTE: u8 = 1;

fn key() -> Key {
    Key::from_bytes([KEY_BYTE; 16])
}

/// Plays the rounds, and returns whether the monitor stayed level.
pub fn run(rounds: usize) -> bool {
    let net = Net::new();
    let receiver = Server::start(&net.monitor, RECEIVER, None);
    let hosts = Hosts::new(hosts::MOST, key());
    let truth = Truth::new(0);
    let sockets = HostSockets::open(&net.fleet).expect("root may open raw sockets");
    let beats = net.fleet.enter(|| UdpSocket::bind("198.18.0.2:0"));
    let beats = beats.expect("the fleet has that address");
    let living = Mutex::new(0..LIVING);
    let stop = AtomicBool::new(false);
    // The kernel counts no written bytes on a tmpfs.
    let program = env::current_exe().expect("the soak has a path");
    let folder = tempfile::tempdir_in(program.parent().expect("it is in a folder"));
    let folder = folder.expect("the build's folder is writable");
    let path = folder.path().to_owned();
    let key_file = path.join("key");
    fs::write(&key_file, format!("{KEY_BYTE:02x}").repeat(16)).expect("the folder is ours");
    fs::set_permissions(key_file, fs::Permissions::from_mode(0o600)).expect("the file is ours");
    println!(
        "{} hosts; each of {rounds} reloads replaces {} of them, a group, a service, a job, a rule and a source",
        LIVING * generation::HOSTS,
        generation::HOSTS
    );
    thread::scope(|scope| {
        scope.spawn(|| hosts.serve(&sockets, &truth, &stop));
        scope.spawn(|| send_beats(&beats, &hosts, &living, &stop));
        for number in 0..LIVING {
            Generation(number).list(&path);
        }
        let daemon = Daemon::run_in(folder, &net.monitor, &generation::configuration(0..LIVING));
        let mut history = UsageHistory::default();
        let start = Instant::now();
        println!("{}", Usage::HEADER);
        for round in 1..=rounds {
            let began = Instant::now();
            // Hosts send heartbeats until the monitor has surely noticed that they have left.
            *locked(&living) = round.saturating_sub(3)..round + LIVING;
            play_round(&daemon, &path, &hosts, round..round + LIVING);
            thread::sleep(MIN_ROUND.saturating_sub(began.elapsed()));
            if round * SAMPLES % rounds < SAMPLES {
                for page in PAGES {
                    daemon.json(page);
                }
                let usage = Usage::of(&daemon, &path, round);
                println!("{}", history.add(usage, start.elapsed()));
            }
            // A report takes longer with each host that has left. Much later, a build without
            // optimisation would exceed its time limit on a busy machine.
            if round == MIN_ROUNDS {
                check_report(&daemon, round);
            }
        }
        let mut faults = history.growth();
        faults.extend(left_behind(&daemon, rounds - LIVING));
        if receiver.accepted() < rounds as u64 {
            faults.push("the outages have caused fewer messages than there were rounds".into());
        }
        if !faults.is_empty() {
            crate::keep(&daemon.log());
        }
        let daemon = daemon.restart(Signal::TERM);
        until_judged(&daemon, Generation(rounds + LIVING - 1));
        let heap = Usage::of(&daemon, &path, 0).heap / 1e6;
        println!("a new process on the same storage has a heap of {heap:.1} MB");
        stop.store(true, Relaxed);
        for fault in &faults {
            println!("FAILED: {fault}");
        }
        faults.is_empty()
    })
}

/// Replaces the generation before these with the last of them, and lets the others age.
fn play_round(daemon: &Daemon<'_>, folder: &Path, hosts: &Hosts, living: Range<usize>) {
    let newest = Generation(living.end - 1);
    for (age, number) in living.clone().rev().enumerate() {
        Generation(number).set_age(age, hosts);
    }
    newest.list(folder);
    daemon.configure(&generation::configuration(living.clone()));
    daemon.reload_and_wait();
    for file in Generation(living.start - 1).lists(folder) {
        fs::remove_file(file).expect("it is ours");
    }
    until_judged(daemon, newest);
}

/// Checks that a report covers the hosts of the generations that have left, and the living ones.
/// The newest generation may not be recorded yet.
fn check_report(daemon: &Daemon<'_>, generations: usize) {
    let count = daemon.json("report")["target_count"].as_u64();
    let listed = ((generations + LIVING - 1) * generation::HOSTS) as u64;
    assert!(count >= Some(listed), "{listed} hosts were listed, but the report has {count:?}");
}

/// Describes the series that still name a generation before this one. Those of ended incidents stay
/// for 15 minutes, and those of scopes describe the last whole minute.
fn left_behind(daemon: &Daemon<'_>, generation: usize) -> Option<String> {
    let metrics = daemon.metrics();
    let mut series = metrics.lines().filter(|line| {
        !line.starts_with("heartprobe_incident_")
            && !line.starts_with("heartprobe_scope_")
            && Generation::named_in(line).any(|named| named.0 < generation)
    });
    let first = series.next()?;
    let count = 1 + series.count();
    Some(format!("{count} series name what has left, such as {first}"))
}

/// Waits until a host of this generation is up.
fn until_judged(daemon: &Daemon<'_>, generation: Generation) {
    let group = generation.group();
    let is_judged = || {
        let summary = daemon.json("summary");
        let mut groups = summary["groups"].as_array().into_iter().flatten();
        groups.any(|known| known["group"] == *group && known["targets"]["up"].as_u64() > Some(0))
    };
    assert!(eventually(WITHIN, is_judged), "no host of {group} is up\n{}", daemon.json("summary"));
}

/// Sends a heartbeat for the service of each living host, once a second.
fn send_beats(socket: &UdpSocket, hosts: &Hosts, living: &Mutex<Range<usize>>, stop: &AtomicBool) {
    for seq in (1..).take_while(|_| !stop.load(Relaxed)) {
        let generations = locked(living).clone();
        let pause = Duration::from_secs(1) / generations.len() as u32;
        for number in generations {
            for beat in Generation(number).beats(hosts, seq) {
                let beat = beat.encode(&key()).to_bytes();
                // As on a real network, what does not get through is lost.
                let _ = socket.send_to(&beat, ("198.18.0.1", BEAT_PORT));
            }
            thread::sleep(pause);
        }
    }
}
