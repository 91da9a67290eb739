//! `heartprobe simulate`: a fleet of any size on this machine. Two network namespaces are connected. The real monitor runs in one
//! of them, and in the other an XDP program answers for all hosts. Several monitors have a namespace each.

#![forbid(unsafe_code)]

mod backlog;
mod fleet;
mod judge;
mod late;
mod margin;
mod monitor;
mod report;
mod run;
mod scrape;
mod services;
mod storage;

use std::{process::ExitCode, str::FromStr, time::Duration};

use clap::builder::PossibleValuesParser;
use heartprobe_cluster::MOST_MONITORS;
use heartprobe_fleet::Class;
use heartprobe_os::{
    program::{refuse, runtime, stop_signal},
    stdout,
};
use heartprobe_rig::fleet::MOST;
use heartprobe_values::duration::{parse as parse_duration, show as show_duration};
use heartprobe_verdicts::verdict::Policy;
use probe_common::{
    address::Address,
    maps::ProbeKind,
    simulation::{HostRole, Simulation, stride},
};

use self::{fleet::SimulatedFleet, judge::JudgeRules, run::SimulationPlan, services::ServicePlan};

/// Probe a simulated fleet of any size on this machine, and judge the verdicts
///
/// Creates two connected network namespaces. In one, an XDP program answers for the whole fleet, with chosen shares of dead,
/// flapping, lossy and late hosts. In the other runs the monitor itself, `heartprobe run`. Prints each second what the monitor
/// does and costs, and at the end whether every verdict was true, and how many hosts this machine can carry. No packet leaves
/// the machine, and nothing stays behind.
///
/// Needs root, Linux 5.15 or later with eBPF, and `ip` of iproute2. The exit code is 0 if all was well, and 1 if a verdict
/// was false, late or missing, a ping was lost or not sent, a heartbeat got no ack, or the monitor was slow to stop.
#[derive(Debug, clap::Args)]
#[command(after_help = "Shares are written 0.1% or, as a number of hosts, 100.

Examples:
  heartprobe simulate
  heartprobe simulate --targets 1000000 --for 5m
  heartprobe simulate --targets 100000 --outage 1000@20s+15s
  heartprobe simulate --targets 100000 --restart 20s
  heartprobe simulate --services 2 --zombies 10%
  heartprobe simulate --monitors 3
  heartprobe simulate --probe icmp
  heartprobe simulate --targets 50000 --ipv6 --with 'engine: socket'")]
pub struct SimulateArgs {
    /// Number of hosts
    #[arg(long, value_name = "NUMBER", default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=i64::from(MOST)))]
    targets: u32,

    /// Number of services on each host, which send heartbeats as the default agent does
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    services: u32,

    /// How the hosts are probed
    #[arg(long, value_name = "KIND", default_value = "heartprobe", value_parser = PossibleValuesParser::new(ProbeKind::WORDS.map(|(word, _)| word)))]
    probe: String,

    /// Number of monitors, which agree as a cluster
    #[arg(long, value_name = "NUMBER", default_value_t = 1, value_parser = clap::value_parser!(u8).range(1..=MOST_MONITORS as i64))]
    monitors: u8,

    /// Time between two pings of a host
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = duration)]
    interval: Duration,

    /// Time after which a ping is missed [default: 1s, or the interval if that is shorter]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    timeout: Option<Duration>,

    /// How long to run, once every host has been judged
    #[arg(long = "for", value_name = "DURATION", default_value = "60s", value_parser = duration)]
    time: Duration,

    /// Decides which hosts fail and which pings are lost: the same seed gives the same result
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    seed: u64,

    /// Hosts that never answer
    #[arg(long, value_name = "SHARE", default_value = "0.1%")]
    dead: HostShare,

    /// Hosts that answer for a time and then are silent for as long
    #[arg(long, value_name = "SHARE", default_value = "0.1%")]
    flapping: HostShare,

    /// How long a flapping host answers, and then is silent [default: 10s, or longer if verdicts take longer]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    flap: Option<Duration>,

    /// Hosts that lose pings
    #[arg(long, value_name = "SHARE", default_value = "1%")]
    lossy: HostShare,

    /// Share of their pings that lossy hosts lose
    #[arg(long, value_name = "PERCENT", default_value = "10%", value_parser = percent)]
    loss: u32,

    /// Hosts that answer late
    #[arg(long, value_name = "SHARE", default_value = "1%")]
    late: HostShare,

    /// Time after which late hosts answer [default: halfway between late_after and the timeout]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    delay: Option<Duration>,

    /// Hosts on which a service dies once every host has been judged [default: 0.1% with --services]
    #[arg(long, value_name = "SHARE")]
    zombies: Option<HostShare>,

    /// Hosts that die together, when (once every host has been judged), and for how long
    #[arg(long, value_name = "SHARE@TIME+DURATION")]
    outage: Option<Outage>,

    /// When to kill the monitor (once every host has been judged) and start it again; of several monitors the first one
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    restart: Option<Duration>,

    /// Send silent hosts no retries, to see the mistakes that they prevent
    #[arg(long)]
    no_retries: bool,

    /// Give the hosts IPv6 addresses
    #[arg(long)]
    ipv6: bool,

    /// How often the monitor's metrics are read, which is also the precision of times to detect
    #[arg(long, value_name = "DURATION", default_value = "1s", value_parser = duration)]
    look: Duration,

    /// A line for the top of the monitor's configuration, such as 'engine: socket'; can be repeated
    #[arg(long, value_name = "LINE")]
    with: Vec<String>,

    /// Print the monitor's configuration and exit
    #[arg(long)]
    print_config: bool,
}

/// A number of hosts, or a share of the fleet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HostShare {
    Hosts(u32),
    /// Of a million.
    Millionths(u32),
}

impl HostShare {
    fn of(self, hosts: u32) -> u32 {
        match self {
            Self::Hosts(count) => count,
            // The result is at most `hosts`.
            Self::Millionths(ppm) => {
                ((u64::from(hosts) * u64::from(ppm) + 500_000) / 1_000_000) as u32
            }
        }
    }
}

impl FromStr for HostShare {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.ends_with('%') {
            return percent(text).map(Self::Millionths);
        }
        text.parse().map(Self::Hosts).map_err(|_| {
            format!("invalid share {text:?}: expected one like 0.1%, or a number of hosts")
        })
    }
}

/// Parses a percentage as millionths.
fn percent(text: &str) -> Result<u32, String> {
    let number = text.strip_suffix('%').and_then(|number| number.trim().parse::<f64>().ok());
    match number {
        Some(number) if (0.0..=100.0).contains(&number) => Ok((number * 10_000.0).round() as u32),
        _ => Err(format!("invalid share {text:?}: expected one like 0.1%, up to 100%")),
    }
}

fn duration(text: &str) -> Result<Duration, String> {
    match parse_duration(text)? {
        Duration::ZERO => Err("must be longer than 0s".into()),
        long if long > MAX_TIME => Err("must be no more than 1000 days".into()),
        duration => Ok(duration),
    }
}

/// Longer than anybody measures, and short enough for nanoseconds.
const MAX_TIME: Duration = Duration::from_hours(24_000);

/// Hosts that are silent together for some time.
#[derive(Clone, Copy, Debug)]
struct Outage {
    share: HostShare,
    begin: Duration,
    lasts: Duration,
}

impl FromStr for Outage {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let parts =
            text.split_once('@').and_then(|(share, rest)| Some((share, rest.split_once('+')?)));
        let (share, (begin, lasts)) = parts
            .ok_or_else(|| format!("invalid outage {text:?}: expected one like 1000@20s+15s"))?;
        Ok(Self { share: share.parse()?, begin: parse_duration(begin)?, lasts: duration(lasts)? })
    }
}

impl SimulateArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let plan = match self.plan() {
            Ok(plan) => plan,
            Err(error) => return Ok(refuse(&error)),
        };
        if self.print_config {
            let cluster = plan.fleet.cluster(plan.monitors, 0, "cluster-key");
            stdout::print(cluster + &plan.configuration)?;
            return Ok(ExitCode::SUCCESS);
        }
        // On the main thread, because the monitor ends with it.
        runtime()?.block_on(async {
            let good = run::run(&plan, &mut stop_signal()?).await?;
            Ok(if good { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        })
    }

    fn plan(&self) -> anyhow::Result<SimulationPlan> {
        let fleet = SimulatedFleet::new(self.targets, self.ipv6);
        let rules = self.rules()?;
        let flap = self.flap(&rules)?;
        let mut top = self.with.clone();
        // The simulated hosts sign with the all-zero key.
        if !top.iter().any(|line| line.starts_with("keys:")) {
            top.push("keys: none".to_owned());
        }
        let [interval, timeout, late_after] = [rules.interval, rules.timeout, rules.late_after]
            .map(|nanos| show_duration(Duration::from_nanos(nanos)));
        let probe = &self.probe;
        let retries = if self.no_retries { ", retries: off" } else { "" };
        let services = self.service_plan()?;
        top.push(format!(
            "defaults: {{interval: {interval}, timeout: {timeout}, late_after: {late_after}, probe: {probe}{retries}{}}}", services.setting()
        ));
        let outage = self.outage;
        let mut kinds = ProbeKind::WORDS.into_iter();
        let kind = kinds.find(|(word, _)| word == probe);
        Ok(SimulationPlan {
            configuration: fleet.configuration(&top),
            simulation: Simulation {
                first: Address::from(fleet.prefix.addr()),
                seed: self.seed,
                flap: ns(flap),
                // Set when the time of the outage is known.
                outage: [u64::MAX; 2],
                hosts: self.targets,
                faulty: self.faulty()?,
                loss_ppm: self.loss,
                stride: stride(self.seed, self.targets),
                ..Simulation::default()
            },
            monitors: self.monitors.into(),
            probe: kind.map_or_else(ProbeKind::default, |(_, kind)| kind),
            fleet,
            services,
            outage: outage.map(|outage| [ns(outage.begin), ns(outage.lasts)]),
            restart: self.restart.map(ns),
            rules,
            time: ns(self.time),
            look: self.look,
        })
    }

    fn service_plan(&self) -> anyhow::Result<ServicePlan> {
        let all = u64::from(self.targets) * u64::from(self.services);
        anyhow::ensure!(
            all <= MOST.into(),
            "--services: the fleet would have {all} services, and a monitor takes at most {MOST}"
        );
        anyhow::ensure!(
            self.services > 0 || self.zombies.is_none(),
            "--zombies needs services that can die: add --services 1"
        );
        let well = self.targets - self.faulty()?.iter().sum::<u32>();
        let usual = HostShare::Millionths(1_000).of(self.targets).min(well);
        let zombies = self.zombies.map_or(usual, |share| share.of(self.targets));
        anyhow::ensure!(
            zombies <= well,
            "--zombies: {well} hosts without another fault are too few for {zombies} zombies"
        );
        Ok(ServicePlan { per_host: self.services, zombies })
    }

    /// Returns the times by which the monitor judges.
    fn rules(&self) -> anyhow::Result<JudgeRules> {
        let timeout = self.timeout.unwrap_or(self.interval.min(Duration::from_secs(1)));
        anyhow::ensure!(timeout <= self.interval, "--timeout is longer than --interval");
        let late_after = (timeout / 2).min(Duration::from_millis(250));
        let delay = self.delay.unwrap_or((late_after + timeout) / 2);
        anyhow::ensure!(
            delay < timeout,
            "--delay must be shorter than the timeout: hosts that answer later are dead"
        );
        let class = Class {
            interval: self.interval,
            timeout,
            late_after,
            retries: !self.no_retries,
            ..Class::default()
        };
        Ok(JudgeRules {
            retries: class.retry_plan(1.0).count,
            interval: ns(self.interval),
            timeout: ns(timeout),
            late_after: ns(late_after),
            delay: ns(delay),
            policy: Policy::default(),
        })
    }

    /// Returns how long a flapping host answers and is silent. Each silence must be long enough for a verdict.
    fn flap(&self, rules: &JudgeRules) -> anyhow::Result<Duration> {
        let shortest = Duration::from_nanos(rules.shortest_phase());
        let flap = self.flap.unwrap_or(shortest.max(Duration::from_secs(10)));
        let outage = self.outage.map_or(shortest, |outage| outage.lasts);
        for (option, phase) in [("--flap", flap), ("--outage", outage)] {
            anyhow::ensure!(
                phase >= shortest,
                "{option}: verdicts take up to {}: a host must be silent at least so long",
                show_duration(shortest)
            );
        }
        Ok(flap)
    }

    /// Returns how many hosts play each part of [`HostRole::FAULTY`].
    fn faulty(&self) -> anyhow::Result<[u32; HostRole::FAULTY.len()]> {
        let outage = self.outage.map(|outage| outage.share);
        let outage = outage.unwrap_or(HostShare::Hosts(0));
        let faulty = [self.dead, self.flapping, self.lossy, self.late, outage];
        let faulty = faulty.map(|share| share.of(self.targets));
        let all: u64 = faulty.iter().map(|&count| u64::from(count)).sum();
        let parts = HostRole::FAULTY.into_iter().zip(faulty);
        anyhow::ensure!(
            all <= self.targets.into(),
            "{} hosts are too few for {all} that fail: {}",
            self.targets,
            parts
                .map(|(part, count)| format!("{count} {}", part.name()))
                .collect::<Vec<_>>()
                .join(", "),
        );
        Ok(faulty)
    }
}

fn ns(duration: Duration) -> u64 {
    duration.as_nanos() as u64
}
