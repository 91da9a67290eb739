//! The services of the simulated hosts: which of them die, and what their agents count.

use std::fmt;

use anyhow::Context as _;
use heartprobe_kernel::simulate::SimulateKernel;
use heartprobe_net::namespace::Namespace;
use heartprobe_rig::agents::{
    AgentCounts, Agents, BeatLink, Delivery, Transmission, delivery, service_name,
};
use probe_common::simulation::{HostRole, Simulation};

use super::fleet::{SimulatedFleet, wire};

/// The services of a fleet.
#[derive(Clone, Copy, Debug)]
pub struct ServicePlan {
    /// How many each host has; may be 0.
    pub per_host: u32,
    /// On how many hosts the last service dies. These hosts are well otherwise.
    pub zombies: u32,
}

impl ServicePlan {
    /// Returns what the `defaults` of the monitor's configuration gain.
    pub fn setting(self) -> String {
        if self.per_host == 0 {
            return String::new();
        }
        let names: Vec<_> = (0..self.per_host).map(service_name).collect();
        format!(", services: [{}]", names.join(", "))
    }

    /// Starts the agents, if there are services.
    pub fn start(
        self,
        fleet: SimulatedFleet,
        simulation: &Simulation,
        kernel: &SimulateKernel,
        monitors: &[Namespace],
        namespace: &Namespace,
    ) -> anyhow::Result<Option<Agents>> {
        if self.per_host == 0 {
            return Ok(None);
        }
        let links = monitors.iter().enumerate().map(|(number, monitor)| {
            BeatLink::open(namespace, &wire(number), monitor, fleet.ends(number)[0])
        });
        let links =
            links.collect::<Result<_, _>>().context("opening AF_XDP sockets for the heartbeats")?;
        let hosts: Vec<_> = (0..fleet.hosts).map(|host| simulation.address(host).ip()).collect();
        let agents =
            Agents::start(namespace, links, Box::new(kernel.answers()?), &hosts, self.per_host);
        agents.map(Some).context("starting the hosts' agents")
    }

    /// Returns what happens to heartbeats, before or after the zombies' services have died.
    pub fn faults(self, fleet: Simulation, have_died: bool) -> impl Fn(Transmission) -> Delivery {
        // Zombies are the hosts that would fail next if more hosts were to fail.
        let mut with_zombies = fleet;
        with_zombies.faulty[0] += self.zombies;
        move |beat| {
            let host = beat.service / self.per_host;
            let is_dead = have_died
                && (beat.service + 1).is_multiple_of(self.per_host)
                && with_zombies.role(host) != HostRole::Well
                && fleet.role(host) == HostRole::Well;
            if is_dead { Delivery::Stopped } else { delivery(&fleet, host, beat) }
        }
    }
}

/// The traffic of services until a moment, or between two.
#[derive(Clone, Copy, Debug, Default)]
pub struct BeatTraffic {
    /// The moment, or the time between the two; ns.
    pub time: u64,
    /// What the agents have counted.
    pub counts: AgentCounts,
    /// How often a monitor's receive buffer overflowed.
    pub overflows: u64,
    /// The CPU time of the agents' thread, s. It includes the monitor's eBPF for heartbeats.
    pub cpu: f64,
}

impl BeatTraffic {
    /// Returns the traffic since `before`.
    pub fn since(self, before: Self) -> Self {
        Self {
            time: self.time - before.time,
            counts: self.counts.since(before.counts),
            overflows: self.overflows.saturating_sub(before.overflows),
            cpu: self.cpu - before.cpu,
        }
    }

    /// Returns the fraction of the scheduled heartbeats that were sent.
    pub fn pace(self) -> f64 {
        1.0 - self.counts.delay as f64 / self.time.max(1) as f64
    }

    /// Returns a count as a rate per second.
    pub fn rate(self, count: u64) -> f64 {
        count as f64 * 1e9 / self.time.max(1) as f64
    }
}

impl fmt::Display for BeatTraffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AgentCounts { beats, repeats, lost, acks, wrong_acks, unacknowledged, .. } =
            self.counts;
        writeln!(
            f,
            "heartbeats {beats}, {:.0} a second; {repeats} repeats; {lost} lost as simulated",
            self.rate(beats)
        )?;
        writeln!(
            f,
            "acks       {acks}, {:.0} a second; {wrong_acks} wrong, {unacknowledged} missing",
            self.rate(acks)
        )?;
        writeln!(f, "overflows  {} after the start", self.overflows)?;
        writeln!(
            f,
            "agents     {:.2} us of CPU a heartbeat, with the monitor's eBPF; pace {:.0}%",
            self.cpu * 1e6 / (beats + repeats).max(1) as f64,
            100.0 * self.pace()
        )
    }
}
