//! The steps of a simulation:
//!
//! 1. All hosts answer until each has been judged. Pings can be lost meanwhile, because a veth drops packets while the monitor
//!    attaches its XDP program. From then on every missed ping must have a cause in the simulation.
//! 2. All hosts behave as planned. When the first verdicts on that are due, the measured time begins.
//! 3. At its end all hosts answer again, until the last unanswered ping has been judged.

use std::{
    fs::{File, Permissions},
    io::Write as _,
    num::NonZeroU16,
    os::{fd::AsRawFd as _, unix::fs::PermissionsExt as _},
    time::Duration,
};

use anyhow::Context as _;
use heartprobe_cluster::OBSERVERS;
use heartprobe_kernel::simulate::SimulateKernel;
use heartprobe_net::namespace::Namespace;
use heartprobe_os::{clock, stdout};
use heartprobe_rig::{
    agents::{Agents, BEAT_INTERVAL},
    usage::Usage,
};
use heartprobe_time::nanos;
use heartprobe_verdicts::verdict::State;
use heartprobe_yaml::keys::new_key;
use probe_common::{
    maps::{ProbeKind, Reflector},
    simulation::{HostRole, Simulation},
    stamp::STAMP_PORT,
    wire::{HEALTH_UNKNOWN, REFLECTOR_PORT},
};
use rustix::fs::{MemfdFlags, memfd_create};
use tokio::{
    sync::mpsc,
    time::{Instant, MissedTickBehavior, interval, sleep},
};

use super::{
    backlog::Backlog,
    fleet::{SimulatedFleet, wire},
    judge::{GRACE, Judge, JudgeRules},
    late::{self, LateHosts},
    monitor::MonitorProcess,
    report::{self, SimulationCounts, SimulationReport},
    services::{BeatTraffic, ServicePlan},
};

/// Time between two lines of output, ns. Slightly less than a second, because the checks are not exact.
const LINE: u64 = 900_000_000;

/// How many lines there are between two headers.
const LINES: usize = 30;

/// How long to wait until the monitor is ready.
const START: Duration = Duration::from_mins(2);

/// A simulation that is known to be possible.
pub struct SimulationPlan {
    /// The addresses of the hosts.
    pub fleet: SimulatedFleet,
    /// Their services.
    pub services: ServicePlan,
    /// How the hosts are probed.
    pub probe: ProbeKind,
    /// The behaviour of the hosts. The times of flapping and of the outage are set later.
    pub simulation: Simulation,
    /// When the outage begins, after all hosts have been judged, and how long it lasts; ns.
    pub outage: Option<[u64; 2]>,
    /// When the monitor is killed and started again, after all hosts have been judged; ns.
    pub restart: Option<u64>,
    /// The rules by which the monitor judges.
    pub rules: JudgeRules,
    /// How many monitors there are.
    pub monitors: usize,
    /// The configuration of each, except for the part that names the others.
    pub configuration: String,
    /// Duration after all hosts have been judged, ns.
    pub time: u64,
    /// Time between two checks.
    pub look: Duration,
}

/// Runs the simulation until its time is over or the user stops it, and prints the results. Returns whether all is well. Must be
/// called on the main thread, because the monitor ends with it.
///
/// # Errors
/// If this machine cannot simulate, or the monitor ends by itself.
pub async fn run(plan: &SimulationPlan, stop: &mut mpsc::Receiver<()>) -> anyhow::Result<bool> {
    let kernel =
        SimulateKernel::load().context("loading the program that answers for the fleet")?;
    let (monitors, fleet) = namespaces(plan.monitors)?;
    let mut running = RunningSimulation::start(plan, kernel, &monitors, &fleet)?;
    if !running.is_ready(stop).await? {
        return Ok(true);
    }
    let mut report = running.watch(stop).await?;
    for monitor in running.monitors {
        let times = report.stop.zip(monitor.stop()?);
        report.stop = times.map(|(longest, time)| longest.max(time));
    }
    stdout::line(format_args!("\n{report}"))?;
    let late = running.late.stop();
    late.context("the reflector of the late hosts could not go on")?;
    Ok(report.is_good())
}

/// A running simulation.
struct RunningSimulation<'a> {
    plan: &'a SimulationPlan,
    simulation: Simulation,
    kernel: SimulateKernel,
    late: LateHosts,
    agents: Option<Agents>,
    monitors: Vec<MonitorProcess<'a>>,
    /// The key of their cluster, which they read through this process.
    _key: File,
}

impl<'a> RunningSimulation<'a> {
    fn start(
        plan: &'a SimulationPlan,
        mut kernel: SimulateKernel,
        monitors: &'a [Namespace],
        fleet: &Namespace,
    ) -> anyhow::Result<Self> {
        plan.fleet.plug(monitors, fleet).context("setting up the network")?;
        let reflector = Reflector {
            health: HEALTH_UNKNOWN,
            port: NonZeroU16::new(REFLECTOR_PORT),
            stamp_port: NonZeroU16::new(STAMP_PORT),
            ..Reflector::default()
        };
        let is_ipv6 = plan.fleet.prefix.addr().is_ipv6();
        let socket = fleet
            .enter(|| late::open(plan.probe, is_ipv6))
            .context("opening the socket of the late hosts")?;
        let [delay, timeout] = [plan.rules.delay, plan.rules.timeout];
        let late = LateHosts::start(socket, plan.probe, reflector, delay, timeout)?;
        kernel.set_reflector(&reflector)?;
        all_well(&mut kernel, &plan.simulation)?;
        for number in 0..monitors.len() {
            fleet
                .enter(|| Ok(kernel.attach(&wire(number))))?
                .context("answering at the fleet's end of the wire")?;
        }
        let agents = plan.services.start(plan.fleet, &plan.simulation, &kernel, monitors, fleet)?;
        let (monitors, key) = start_monitors(plan, monitors)?;
        Ok(Self { plan, simulation: plan.simulation, kernel, late, agents, monitors, _key: key })
    }

    /// Waits until the monitors are ready. Returns `false` if the user stops it.
    async fn is_ready(&mut self, stop: &mut mpsc::Receiver<()>) -> anyhow::Result<bool> {
        let until = Instant::now() + START;
        let has_others = self.monitors.len() > 1;
        while !self.monitors.iter().all(|monitor| monitor.is_ready(has_others)) {
            self.check_monitors()?;
            anyhow::ensure!(Instant::now() < until, "the monitor was not ready after {START:?}");
            tokio::select! {
                _ = stop.recv() => return Ok(false),
                () = sleep(Duration::from_millis(50)) => {}
            }
        }
        Ok(true)
    }

    /// Plays the simulation, and returns its report without the time that the monitors take to stop.
    async fn watch(&mut self, stop: &mut mpsc::Receiver<()>) -> anyhow::Result<SimulationReport> {
        let rules = self.plan.rules;
        let observers = self.plan.monitors.min(OBSERVERS);
        let round = u64::from(self.simulation.hosts) * observers as u64;
        let mut begin = clock::monotonic().0 + rules.settles();
        let latest_begin = begin + START.as_nanos() as u64;
        let mut judge = self.judge();
        let mut backlog = Backlog::new(rules.warm_up());
        // Pings that were missed although all hosts answered.
        let mut missed_before = None;
        let [mut now, mut first, mut closed] = std::array::from_fn(|_| SimulationCounts::default());
        let mut progress = ProgressLines::default();
        let mut restart = self.plan.restart;
        // While a monitor starts again, pings are lost as in its first start.
        let mut starts_until = None;
        let mut beats_at_start = BeatTraffic::default();
        let mut tick = interval(self.plan.look);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = stop.recv() => break,
                _ = tick.tick() => {}
            }
            self.look(&mut now)?;
            let at = now.usage.at;
            let slowness = backlog.note(now.progress(round, rules.interval));
            judge.look(&self.simulation, &now.scrape, slowness);
            if missed_before.is_none() && at >= begin {
                begin = clock::monotonic().0;
                // A slow machine needs longer to judge every host.
                if now.scrape.pending == 0 && now.scrape.pending_services == 0 || at >= latest_begin
                {
                    missed_before = Some(now.unaccounted());
                    self.simulation.begin = begin;
                    judge.services.heard_since = begin;
                    self.apply_faults(false)?;
                }
            }
            let settled = begin + rules.interval + rules.warm_up();
            if starts_until.take_if(|until| at >= *until).is_some() {
                // Pings to silent hosts are in flight now, and would count as lost. Those from the restart have all been judged.
                missed_before = Some(now.unaccounted_by(&first));
            }
            let is_counted = |_: &i64| starts_until.is_none();
            let lost = missed_before.filter(is_counted).map_or(0, |before| now.lost_since(before));
            progress.print(&now, settled, lost, &judge)?;
            // An ack that a start has cost is missed only when the next heartbeat is due.
            if judge.settled.is_none() || at < judge.services.heard_since + nanos(BEAT_INTERVAL) {
                beats_at_start = now.beats;
            }
            if judge.settled.is_none() && at >= settled {
                judge.settled = Some(at);
                first.clone_from(&now);
                self.begin_measurement(at)?;
            } else if first.usage.at == 0 {
                first.clone_from(&now);
            }
            let is_due =
                |after: &mut u64| judge.settled.is_some_and(|settled| at >= settled + *after);
            if restart.take_if(is_due).is_some() {
                judge.services.killed_at = Some(clock::monotonic().0);
                self.monitors[0].restart()?;
                if !self.is_ready(stop).await? {
                    break;
                }
                // What a killed monitor has counted and used is not known to the end.
                self.look(&mut now)?;
                first.clone_from(&now);
                progress.before.clone_from(&now);
                backlog = Backlog::new(rules.warm_up());
                starts_until = Some(judge.restart(now.usage.at));
            }
            let is_over = |settled| at >= settled + self.plan.time;
            if judge.settled.is_some_and(is_over)
                && starts_until.is_none()
                && !judge.awaits_zombies(self.plan.services, now.scrape.between[0])
            {
                break;
            }
        }
        all_well(&mut self.kernel, &self.simulation)?;
        sleep(Duration::from_nanos(rules.timeout + GRACE)).await;
        self.look(&mut closed)?;
        Ok(SimulationReport {
            fleet: self.simulation,
            monitors: [self.plan.monitors, observers],
            rules,
            judge,
            services: self.plan.services,
            beats: now.beats.since(beats_at_start),
            counts: [first, now],
            lost: missed_before.map_or(0, |before| closed.lost_since(before)),
            closed,
            look: self.plan.look,
            stop: Some(Duration::ZERO),
        })
    }

    fn judge(&self) -> Judge {
        let mut judge = Judge::new(self.plan.rules);
        if let Some(agents) = &self.agents {
            judge.services.per_host = self.plan.services.per_host;
            judge.services.log = agents.log();
        }
        judge
    }

    /// Lets the zombies' services die, and the planned outage begin at its time after `settled` (ns).
    fn begin_measurement(&mut self, settled: u64) -> anyhow::Result<()> {
        if let Some([begin, lasts]) = self.plan.outage {
            self.simulation.outage = [settled + begin, settled + begin + lasts];
        }
        self.apply_faults(true)
    }

    /// Has hosts and services behave as the simulation says.
    fn apply_faults(&mut self, has_zombies: bool) -> anyhow::Result<()> {
        if let Some(agents) = &self.agents {
            agents.set_faults(self.plan.services.faults(self.simulation, has_zombies));
        }
        Ok(self.kernel.set(&self.simulation)?)
    }

    /// Reads all counters.
    fn look(&mut self, counts: &mut SimulationCounts) -> anyhow::Result<()> {
        self.check_monitors()?;
        let services = self.simulation.hosts * self.plan.services.per_host;
        counts.scrape.service_states.resize(services as usize, State::Up);
        counts.scrape.begin(&self.simulation);
        for monitor in &self.monitors {
            monitor.scrape(&self.simulation, &mut counts.scrape)?;
        }
        if self.monitors.len() > 1 || self.plan.restart.is_some() {
            // Each has lost others, so the judge cannot tell what the verdict on a lossy host should be.
            counts.scrape.pings.fill(0);
        }
        counts.replies = self.kernel.replies();
        counts.too_late = self.late.too_late();
        let processes: Vec<_> = self.monitors.iter().map(MonitorProcess::id).collect();
        counts.usage = Usage::now(&processes);
        if let Some(agents) = &self.agents {
            counts.beats = BeatTraffic {
                time: counts.usage.at,
                counts: agents.counts().context("the hosts' agents could not go on")?,
                overflows: counts.scrape.counts.overflows,
                cpu: Agents::cpu_time(),
            };
        }
        counts.scrapes += 1;
        counts.busy_sum += counts.scrape.busiest_prober;
        Ok(())
    }

    fn check_monitors(&mut self) -> anyhow::Result<()> {
        for monitor in &mut self.monitors {
            if let Some(status) = monitor.ended()? {
                anyhow::bail!("the monitor ended: {status}; see its log");
            }
        }
        Ok(())
    }
}

/// Prints a line about every second.
#[derive(Default)]
struct ProgressLines {
    /// The counters of the last line.
    before: SimulationCounts,
    lines: usize,
}

impl ProgressLines {
    /// Prints the newest counters if it is time to. All hosts have been judged at `settled` (ns).
    fn print(
        &mut self,
        now: &SimulationCounts,
        settled: u64,
        lost: u64,
        judge: &Judge,
    ) -> anyhow::Result<()> {
        let at = now.usage.at;
        if self.before.usage.at != 0 {
            if at - self.before.usage.at < LINE {
                return Ok(());
            }
            if self.lines.is_multiple_of(LINES) {
                stdout::line(report::head(judge))?;
            }
            self.lines += 1;
            let time = at as i64 - settled as i64;
            stdout::line(report::line(time, now, &self.before, lost, judge))?;
        }
        self.before.clone_from(now);
        Ok(())
    }
}

/// Has every host answer at once.
fn all_well(kernel: &mut SimulateKernel, simulation: &Simulation) -> anyhow::Result<()> {
    let simulation = Simulation { faulty: [0; HostRole::FAULTY.len()], ..*simulation };
    kernel.set(&simulation).context("telling the fleet what to do")
}

/// Starts a monitor in each of these namespaces. They are a cluster if there are several, which has the key in the file.
fn start_monitors<'a>(
    plan: &SimulationPlan,
    namespaces: &'a [Namespace],
) -> anyhow::Result<(Vec<MonitorProcess<'a>>, File)> {
    let mut key = File::from(memfd_create("cluster-key", MemfdFlags::CLOEXEC)?);
    key.set_permissions(Permissions::from_mode(0o600))?;
    key.write_all(new_key()?.as_bytes())?;
    let path = format!("/proc/{}/fd/{}", std::process::id(), key.as_raw_fd());
    let mut monitors = Vec::new();
    for (number, namespace) in namespaces.iter().enumerate() {
        let cluster = plan.fleet.cluster(namespaces.len(), number, &path);
        let configuration = cluster + &plan.configuration;
        let monitor = MonitorProcess::start(namespace, configuration)?;
        stdout::line(format_args!(
            "monitor: process {0}; to look into its network: nsenter --net=/proc/{0}/ns/net",
            monitor.id()
        ))?;
        monitors.push(monitor);
    }
    Ok((monitors, key))
}

/// Creates network namespaces for so many monitors, and one for the fleet.
fn namespaces(monitors: usize) -> anyhow::Result<(Vec<Namespace>, Namespace)> {
    let new = || {
        Namespace::new().context("making a network namespace, which takes root or CAP_SYS_ADMIN")
    };
    let monitors = (0..monitors).map(|_| new());
    Ok((monitors.collect::<Result<_, _>>()?, new()?))
}
