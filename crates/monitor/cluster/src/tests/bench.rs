//! What votes cost: three monitors on this machine that tell each other their votes as in operation. `cargo xtask bench --only
//! votes` runs it.

use std::{
    hint::black_box,
    sync::{Arc, Mutex, mpsc},
    thread::{scope, sleep},
    time::{Duration, Instant},
};

use heartprobe_os::threads;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::siphash::identity;
use rustix::time::{ClockId, clock_gettime};

use super::{RULES, membership};
use crate::{
    Cluster, PeerMessage,
    agreement::Agreement,
    ballot::{Ballot, Vote},
    broadcast::{Announcement, Broadcast},
    metrics::ClusterMetrics,
};

const TARGETS: u32 = 1_000_000;
const FIRST_PORT: u16 = 14_864;
/// After this time without any verdict, nothing more is on its way.
const QUIET: Duration = Duration::from_mins(1);

/// A monitor that decides on a fleet.
struct BenchMonitor {
    cluster: Cluster,
    agreement: Arc<Mutex<Agreement>>,
}

fn key(target: u32) -> u64 {
    identity(&target.to_string())
}

impl BenchMonitor {
    /// `decided` gets the targets whose verdicts were made again, together, and when.
    fn start(own: usize, decided: mpsc::Sender<(Vec<u32>, Instant)>) -> Self {
        let membership = membership(own, FIRST_PORT);
        let names: Vec<_> = membership
            .members
            .iter()
            .map(|member| member.name.clone())
            .collect();
        let metrics = ClusterMetrics::new(&Arc::default(), &names, own);
        let mut agreement = Agreement::new(&membership.identities(), own, RULES);
        agreement.set_fleet((0..TARGETS).map(key).collect::<Vec<_>>(), None, Moment(0));
        (0..TARGETS).for_each(|target| agreement.hold(target, State::Up.into()));
        agreement.take_news();
        let agreement = Arc::new(Mutex::new(agreement));
        let deciding = agreement.clone();
        let hear = move |news| {
            let PeerMessage::Ballot {
                from, ballot, at, ..
            } = news
            else {
                return;
            };
            let mut agreement = deciding.lock().unwrap();
            let targets = agreement.receive(from, ballot, at);
            for &target in &targets {
                let opinions = agreement.opinions(target, at).unwrap();
                black_box(opinions.verdict(RULES));
            }
            let _ = decided.send((targets, Instant::now()));
        };
        let cluster = Cluster::join(membership, metrics, Arc::default(), Vec::new(), hear).unwrap();
        // Before the first votes nobody is told anything.
        cluster.announce(Announcement::default());
        Self { cluster, agreement }
    }

    fn hold(&self, targets: impl Iterator<Item = u32>, state: State) {
        let mut agreement = self.agreement.lock().unwrap();
        targets.for_each(|target| agreement.hold(target, state.into()));
        self.cluster.announce(agreement.take_news().unwrap());
    }
}

/// The time that this process or thread has used the CPU for.
fn cpu_time(of: ClockId) -> Duration {
    let used = clock_gettime(of);
    Duration::new(used.tv_sec as u64, used.tv_nsec as u32)
}

/// Returns how long this machine takes now for so much work of each of three threads that never wait, with the priority of those
/// that carry votes: nobody could agree sooner.
fn bare_time(work: Duration) -> Duration {
    let since = Instant::now();
    scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                threads::lower_priority();
                while cpu_time(ClockId::ThreadCPUTime) < work {}
            });
        }
    });
    since.elapsed()
}

/// Waits until this many verdicts were made again.
fn until_decided(decisions: &mpsc::Receiver<(Vec<u32>, Instant)>, mut count: usize) {
    while count > 0 {
        let (targets, _) = decisions.recv_timeout(QUIET).expect("each is heard");
        count = count.saturating_sub(targets.len());
    }
}

/// Bytes to each other monitor, once connected, when so many targets are not up.
fn bytes(down: u32) -> usize {
    let mut broadcast = Broadcast::new(1);
    let state = Some(State::Dead.into());
    let votes = (0..down).map(|target| Vote {
        subject: key(target),
        state,
    });
    broadcast.announce(Announcement {
        votes: votes.collect(),
        ..Announcement::default()
    });
    broadcast.connect(0);
    let mut bytes = 0;
    loop {
        let ballot: Ballot = broadcast.next(0);
        bytes += ballot.encode().len();
        if ballot.is_complete {
            return bytes;
        }
    }
}

fn aim(aim: &str, is_met: bool) -> String {
    format!("    {aim}: {}", if is_met { "met" } else { "not met" })
}

#[test]
#[ignore = "a bench: cargo xtask bench --only votes"]
fn cost_of_votes() {
    let (decided, decisions) = mpsc::channel();
    let monitors = [0, 1, 2].map(|own| BenchMonitor::start(own, decided.clone()));
    // All verdicts are made again when a monitor is heard for the first time. Later there are only signs of life.
    until_decided(&decisions, 6 * TARGETS as usize);

    let mut latencies = Vec::new();
    let (first, changes) = (Instant::now(), 5_000);
    let mut told = Vec::new();
    for change in 0..changes {
        let due = first + Duration::from_millis(change.into());
        sleep(due.saturating_duration_since(Instant::now()));
        told.push(Instant::now());
        monitors[0].hold([change].into_iter(), State::Dead);
    }
    while latencies.len() < 2 * changes as usize {
        let (targets, at) = decisions.recv_timeout(QUIET).expect("each change is heard");
        latencies.extend(targets.iter().map(|&target| at - told[target as usize]));
    }
    latencies.sort_unstable();
    let at = |part: usize| latencies[latencies.len() * part / 100 - 1];
    eprintln!(
        "1,000 changes a second, until another monitor has decided: p50 {:?}, p99 {:?}, max {:?}",
        at(50),
        at(99),
        at(100)
    );
    eprintln!(
        "{}",
        aim("p99 within 50 ms", at(99) < Duration::from_millis(50))
    );

    for (what, down) in [("0.1 %", TARGETS / 1_000), ("10 %", TARGETS / 10)] {
        let (since, cpu) = (Instant::now(), cpu_time(ClockId::ProcessCPUTime));
        let dying = 10_000..10_000 + down;
        for monitor in &monitors {
            monitor.hold(dying.clone(), State::Dead);
        }
        until_decided(&decisions, 6 * down as usize);
        let took = since.elapsed();
        let work = cpu_time(ClockId::ProcessCPUTime).saturating_sub(cpu) / 3;
        eprintln!(
            "{what} of {TARGETS} targets die at once: all three agree within {took:?}; the {work:?} of CPU that each needs take {:?} \
             on this machine now; {} bytes to each other monitor",
            bare_time(work),
            bytes(down)
        );
        eprintln!(
            "{}",
            aim("agreed on within 1 s", took < Duration::from_secs(1))
        );
        for monitor in &monitors {
            monitor.hold(dying.clone(), State::Up);
        }
        until_decided(&decisions, 6 * down as usize);
    }
}
