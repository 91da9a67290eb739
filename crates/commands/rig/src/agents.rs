//! The agents of a simulated fleet: one thread sends the heartbeats of all services as the default
//! agent does, and verifies the acks.

mod link;
mod log;
mod schedule;

use std::{
    io,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    thread::{self, JoinHandle},
    time::Duration,
};

use heartprobe_net::namespace::Namespace;
use heartprobe_os::{clock, threads};
use heartprobe_verdicts::host::AGENT;
use probe_common::simulation::{HostRole, Simulation};

use self::{link::AckSocket, schedule::BeatSchedule};
pub use self::{
    link::{AnswerRing, BeatLink},
    log::{BEAT_INTERVAL, BeatLog},
    schedule::{AgentCounts, Delivery, Transmission},
};
use crate::usage;

/// The pause between two turns. Waking up for each heartbeat would cost more than sending it.
const PAUSE: Duration = Duration::from_millis(1);

const THREAD: &str = "agents";

/// Returns the name of a host's service with this number.
pub fn service_name(number: u32) -> String {
    match number {
        0 => AGENT.into(),
        _ => format!("service-{number}"),
    }
}

/// The inverse of [`service_name`].
pub fn service_number(name: &str) -> Option<usize> {
    match name {
        AGENT => Some(0),
        _ => name.strip_prefix("service-")?.parse().ok(),
    }
}

/// Returns what a host's role does to its heartbeat.
pub fn delivery(fleet: &Simulation, host: u32, beat: Transmission) -> Delivery {
    match fleet.role(host) {
        HostRole::Lossy if fleet.loses(!beat.service, beat.serial) => Delivery::Lost,
        role if fleet.phase(role, host, beat.at).answers => Delivery::Sent,
        _ => Delivery::Stopped,
    }
}

/// Running agents, which stop when this is dropped.
pub struct Agents {
    shared: Arc<Mutex<AgentControl>>,
    log: Arc<BeatLog>,
    thread: Option<JoinHandle<()>>,
}

/// Shared by the thread and its owner.
struct AgentControl {
    faults: Arc<dyn Fn(Transmission) -> Delivery + Send + Sync>,
    counts: AgentCounts,
    error: Option<io::Error>,
    stop: bool,
}

impl Agents {
    /// Starts so many `services` on each host, with a link to each monitor. The hosts' addresses
    /// must be local in `fleet`. There must be at least one service.
    pub fn start(
        fleet: &Namespace,
        mut links: Vec<BeatLink>,
        ring: AnswerRing,
        hosts: &[IpAddr],
        services: u32,
    ) -> io::Result<Self> {
        let mut acks = fleet.enter(|| AckSocket::open(hosts[0].is_ipv6(), ring))?;
        let monitors = links.iter().map(BeatLink::monitor).collect();
        let mut schedule = BeatSchedule::new(hosts, services, monitors);
        let log = schedule.log();
        let shared = Arc::new(Mutex::new(AgentControl {
            faults: Arc::new(|_| Delivery::Sent),
            counts: AgentCounts::default(),
            error: None,
            stop: false,
        }));
        let control = shared.clone();
        let thread = thread::Builder::new().name(THREAD.into());
        let thread = thread.spawn(move || {
            let result = serve(&mut schedule, &mut links, &mut acks, &control);
            lock(&control).error = result.err();
        })?;
        Ok(Self { shared, log, thread: Some(thread) })
    }

    /// Lets `faults` decide about each heartbeat from now on. At first all are sent.
    pub fn set_faults(&self, faults: impl Fn(Transmission) -> Delivery + Send + Sync + 'static) {
        lock(&self.shared).faults = Arc::new(faults);
    }

    /// Returns what they have counted.
    ///
    /// # Errors
    /// If their thread could not go on.
    pub fn counts(&self) -> io::Result<AgentCounts> {
        let mut control = lock(&self.shared);
        control.error.take().map_or(Ok(control.counts), Err)
    }

    /// Returns the CPU time of the agents in this process, s.
    pub fn cpu_time() -> f64 {
        let threads = usage::threads(std::process::id()).into_iter();
        threads.filter(|(name, _)| name == THREAD).map(|(_, time)| time).sum()
    }

    /// Returns the log of their heartbeats.
    pub fn log(&self) -> Arc<BeatLog> {
        self.log.clone()
    }
}

impl Drop for Agents {
    fn drop(&mut self) {
        lock(&self.shared).stop = true;
        // A panic has printed its message.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

fn lock(control: &Mutex<AgentControl>) -> MutexGuard<'_, AgentControl> {
    control.lock().unwrap_or_else(PoisonError::into_inner)
}

fn serve(
    schedule: &mut BeatSchedule,
    links: &mut [BeatLink],
    acks: &mut AckSocket,
    control: &Mutex<AgentControl>,
) -> io::Result<()> {
    // Acks return by the queue of this CPU, and would crowd out the pings in the first queue.
    if let Some(&last) = threads::cpus()?.last() {
        threads::bind(last)?;
    }
    loop {
        let faults = {
            let mut control = lock(control);
            if control.stop {
                return Ok(());
            }
            control.counts = schedule.counts;
            control.faults.clone()
        };
        let now = clock::monotonic().0;
        acks.receive(|from, to, bytes| schedule.receive(from, to, bytes))?;
        let is_behind = schedule.send(now, &*faults, &mut |monitor, host, packet| {
            links[monitor].send(host, packet);
        });
        links.iter_mut().for_each(BeatLink::flush);
        if !is_behind {
            thread::sleep(PAUSE);
        }
    }
}
