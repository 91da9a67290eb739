//! `cargo xtask soak`: the real monitor with thousands of hosts that live and die, while all that can go wrong around it does. In
//! the end each of its verdicts is compared with what was done. Then another monitor goes through
//! the [`churn`] of years.
//!
//! It runs as the first process of a pid namespace, with mounts of its own: however it ends, the kernel ends and removes all that
//! it has started.

mod churn;
mod deaths;
mod faults;
mod hosts;
mod judge;
mod monitor;
mod report;
mod targets;
mod truth;
mod watch;

use std::{
    env, io,
    path::Path,
    process::{Command, ExitCode, exit},
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use heartprobe_tests::{dns::Dns, memory::Memory, net::Net, privilege};
use probe_common::siphash::Key;
use rand::{SeedableRng as _, rngs::SmallRng, seq::SliceRandom as _};

use crate::{
    faults::FAULTS,
    hosts::{HostSockets, Hosts},
    judge::Rules,
    monitor::Monitor,
    report::{RecordedEvents, Report},
    targets::Targets,
    truth::Truth,
    watch::Watcher,
};

const USAGE: &str = "usage: heartprobe-soak MINUTES SEED HOSTS RELOADS; run: cargo xtask soak";

/// Pings a second that a build without optimisation sends on a slow machine.
const MAX_PINGS: usize = 10_000;

/// A folder that every Linux has (hier(7)), for a small disk.
const DISK: &str = "/mnt";

fn main() -> ExitCode {
    let arguments: Vec<u64> = env::args().skip(1).flat_map(|text| text.parse()).collect();
    let [minutes, seed, hosts, reloads] = arguments[..] else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    if let Err(missing) = privilege::check(&["ip", "ethtool", "mount", "unshare"]) {
        eprintln!("error: the soak needs network namespaces and eBPF: {missing}");
        return ExitCode::FAILURE;
    }
    if std::process::id() != 1 {
        eprintln!("error: nothing would clean up after an interrupted soak; run: cargo xtask soak");
        return ExitCode::FAILURE;
    }
    end_with_parent();
    mount("64m", DISK);
    let hosts = (hosts as usize).clamp(1, hosts::MOST);
    let mut is_good = true;
    if minutes > 0 {
        let report = soak(Duration::from_secs(minutes * 60), seed, Targets::new(hosts));
        println!("\n{report}\nseed {seed}\n");
        is_good = report.is_good();
    }
    // A failure has left the monitor's log, which another one would replace.
    if is_good && reloads > 0 {
        is_good = churn::run((reloads as usize).max(churn::MIN_ROUNDS));
    }
    if is_good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Ends this process when the one that started it ends, or when a thread panics.
fn end_with_parent() {
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        hook(panic);
        exit(1);
    }));
    thread::spawn(|| {
        // The other end of the pipe is open as long as the parent lives.
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        exit(130);
    });
}

fn mount(size: &str, folder: &str) {
    std::fs::create_dir_all(folder).expect("root may");
    let options = format!("size={size},mode=755");
    let mounted =
        Command::new("mount").args(["-t", "tmpfs", "-o", &options, "none", folder]).status();
    assert!(mounted.is_ok_and(|status| status.success()), "{folder}");
}

fn soak(time: Duration, seed: u64, targets: Targets) -> Report {
    let rules = Rules {
        interval: Duration::from_secs(targets.listed().div_ceil(MAX_PINGS) as u64),
        timeout: Duration::from_millis(500),
        grace: Duration::from_millis(1_500),
    };
    let net = Net::new();
    let dns = Dns::start(&net.monitor);
    let truth = Truth::new(targets.count());
    let hosts = Hosts::new(targets.hosts(), Key::from_bytes([1; 16]));
    let sockets = HostSockets::open(&net.fleet).expect("root may open raw sockets");
    let [deaths_end, watch_ends, hosts_end] = [const { AtomicBool::new(false) }; 3];
    let mut rng = SmallRng::seed_from_u64(seed);
    thread::scope(|scope| {
        scope.spawn(|| hosts.serve(&sockets, &truth, &hosts_end));
        println!(
            "{} hosts, each pinged every {} s; seed {seed}",
            targets.hosts(),
            rules.interval.as_secs()
        );
        let around = (&net, &dns, Path::new(DISK));
        let mut monitor = Monitor::start(around, (&hosts, &truth), targets, rules);
        let watcher = Watcher::new(&net.monitor, &truth, targets);
        let watching = scope.spawn(|| watcher.run(&watch_ends));
        thread::sleep(rules.detects());
        let own_rng = SmallRng::seed_from_u64(seed + 1);
        let deaths = scope.spawn(|| {
            deaths::run(targets.mortals(), &hosts, &truth, rules, own_rng, &deaths_end);
        });

        let begin = truth.now();
        let mut faults = Vec::new();
        let mut injected = Vec::new();
        let mut recorded = RecordedEvents::new();
        let mut read = Duration::ZERO;
        while truth.now() < begin + time {
            if faults.is_empty() {
                faults.extend(FAULTS);
                faults.shuffle(&mut rng);
            }
            let Some(fault) = faults.pop() else { break };
            monitor.retire();
            let at = truth.now();
            (fault.inject)(&mut monitor, &mut rng);
            injected.push((at, fault.name));
            // Verdicts that were delayed must come before the next disturbance: or nothing could be said of them.
            thread::sleep(if fault.disturbs {
                rules.detects() + rules.grace
            } else {
                rules.interval
            });
            // At once, because the monitor reads all newer events before older ones.
            let now = truth.now();
            report::add_events(&mut recorded, monitor.daemon(), &truth, targets, read);
            read = now;
            let id = monitor.daemon().id();
            let memory = Memory::of(id).unwrap_or_default();
            println!(
                "{:>5} s  {:<28} {:>6} dead  memory {:>5.1} MB  BPF maps {:>5.1} MB  {:>4} descriptors",
                at.as_secs(),
                fault.name,
                hosts.dead(),
                memory.own / 1e6,
                memory.maps / 1e6,
                heartprobe_tests::memory::descriptors(id),
            );
        }
        deaths_end.store(true, Relaxed);
        let _ = deaths.join();
        // Hosts that are dead now must be up in the end.
        thread::sleep(rules.recovers() + rules.grace);
        report::add_events(&mut recorded, monitor.daemon(), &truth, targets, read);
        watch_ends.store(true, Relaxed);
        let seen = watching.join().expect("a panic ends the soak");
        let report = Report::new(&truth, rules, &seen, &recorded, &injected);
        if !report.is_good() {
            keep(&monitor.log());
        }
        drop(monitor);
        hosts_end.store(true, Relaxed);
        report
    })
}

/// Writes what the monitor has logged to a file that outlives the soak.
fn keep(log: &str) {
    let file = env::current_exe().map(|program| program.with_file_name("soak.log"));
    match file.and_then(|file| std::fs::write(&file, log).map(|()| file)) {
        Ok(file) => println!("the monitor's log is in {}", file.display()),
        Err(error) => println!("the monitor's log is lost: {error}"),
    }
}
