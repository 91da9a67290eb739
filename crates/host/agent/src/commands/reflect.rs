//! `heartprobe reflect`.

use std::{
    io::{self, IsTerminal as _},
    net::SocketAddr,
    num::NonZeroU16,
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use heartprobe_kernel::XdpMode;
use heartprobe_os::{
    log, privileges, processes,
    program::{refuse, runtime, stop_signal},
};
use heartprobe_values::duration::parse as parse_duration;
use heartprobe_yaml::keys;
use probe_common::{maps::Reflection, siphash::Key};
use tokio::time::{Instant, MissedTickBehavior};

use crate::{
    reflector::{HostReflector, PeerPolicy, ReflectorConfig},
    status::{Health, host_name},
};

/// How often the rate is logged by default: to a terminal, and to anything else.
const WATCHED: Duration = Duration::from_secs(10);
const UNWATCHED: Duration = Duration::from_mins(1);

/// Answer pings on this host
///
/// Answers every ping that is signed with the fleet's key, and nothing else. Needs no privileges; with --xdp the kernel answers
/// at the interface, before its network stack.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe reflect --key /etc/heartprobe/key
  heartprobe reflect --key new-key --key old-key       while the fleet changes its key
  heartprobe reflect --key /etc/heartprobe/key --xdp eth0
  heartprobe reflect --key /etc/heartprobe/key --stamp
  heartprobe reflect --key /etc/heartprobe/key --xdp eth0 --xdp-mode generic       in a container")]
pub struct ReflectArgs {
    /// Address and port to listen on; can be repeated [default: 0.0.0.0:4862 and [::]:4862]
    #[arg(long, value_name = "ADDRESS:PORT")]
    listen: Vec<SocketAddr>,

    /// File with the fleet's key; can be repeated for a second key that is also accepted [default: the all-zero key]
    #[arg(long, value_name = "FILE")]
    key: Vec<PathBuf>,

    /// Answer in the kernel at this interface (as root, or with CAP_NET_ADMIN, CAP_BPF and CAP_PERFMON); can be repeated.
    ///
    /// It answers pings to the first --listen port, at every address of this host.
    #[arg(long, value_name = "INTERFACE")]
    xdp: Vec<String>,

    /// Which XDP mode: native (in the driver), generic (in the network stack), or native where hardware has it.
    ///
    /// Answers on a virtual interface, such as a container's, are generic by default: of a veth pair, native ones leave only
    /// if the other end has an XDP program too.
    #[arg(long, value_name = "MODE", value_enum, default_value_t = ReflectMode::Auto, requires = "xdp")]
    xdp_mode: ReflectMode,

    /// Also answer STAMP (RFC 8762) and TWAMP Light, by which routers and other probers measure [default port: 862].
    ///
    /// Anybody can ask, and needs no key: each source gets up to 1,000 answers a second, and none is longer than its request.
    /// Ports below 1024 need root or CAP_NET_BIND_SERVICE.
    #[arg(long, value_name = "PORT", num_args = 0..=1, require_equals = true, default_missing_value = "862")]
    stamp: Option<NonZeroU16>,

    /// Do not take part in a monitor's mesh
    #[arg(long)]
    no_mesh: bool,

    /// Ping only hosts in this network, in the mesh and as a witness; can be repeated [default: any]
    #[arg(long, value_name = "NETWORK", value_parser = PeerPolicy::parse_network)]
    peer_network: Vec<ipnet::IpNet>,

    /// How often to log the rate, 0s: never [default: 10s on a terminal, else 60s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    report_interval: Option<Duration>,

    /// Options for the log.
    #[command(flatten)]
    pub log: log::LogOptions,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum ReflectMode {
    Auto,
    Native,
    Generic,
}

impl From<ReflectMode> for XdpMode {
    fn from(mode: ReflectMode) -> Self {
        match mode {
            ReflectMode::Auto => Self::Auto,
            ReflectMode::Native => Self::Native,
            ReflectMode::Generic => Self::Generic,
        }
    }
}

impl ReflectArgs {
    /// Keeps an intruder in the reflector from files and programs of this host.
    pub fn confine(&self) {
        privileges::confine(&self.key);
    }

    /// Runs the command until it is stopped.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        runtime()?.block_on(self.reflect())
    }

    async fn reflect(self) -> anyhow::Result<ExitCode> {
        processes::adopt()?;
        let mut stop = stop_signal()?;
        let keys = match self.keys() {
            Ok(keys) => keys,
            Err(error) => return Ok(refuse(&error)),
        };
        let places = ReflectorConfig {
            listen: self.listen,
            xdp: self.xdp,
            xdp_mode: self.xdp_mode.into(),
            stamp: self.stamp,
            peers: PeerPolicy {
                refuses_mesh: self.no_mesh,
                networks: Some(self.peer_network).filter(|networks| !networks.is_empty()),
            },
        };
        let mut health = Health::default();
        let mut reflector = HostReflector::start(&places, &host_name(), keys, health.read())?;
        if places.xdp.is_empty() {
            privileges::drop_capabilities();
        }

        let mut tick = tokio::time::interval(Duration::from_secs(1));
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut report = ReflectorReport::new(self.report_interval);
        loop {
            tokio::select! {
                _ = stop.recv() => break,
                _ = tick.tick() => {}
            }
            if reflector.has_ended() {
                break;
            }
            reflector.refresh(health.read())?;
            report.show(reflector.counts(), reflector.overflows());
        }
        let totals = totals(reflector.counts(), reflector.overflows());
        tracing::info!("stopped: {totals}");
        reflector.stop()?;
        Ok(ExitCode::SUCCESS)
    }

    fn keys(&self) -> anyhow::Result<[Key; 2]> {
        let keys = match self.key.as_slice() {
            [] => {
                tracing::warn!(
                    "no --key: answering pings from anyone; create a key with: heartprobe keygen"
                );
                [Key::default(); 2]
            }
            [one] => [keys::read(one)?; 2],
            [one, other] => [keys::read(one)?, keys::read(other)?],
            _ => {
                anyhow::bail!("expected at most two keys")
            }
        };
        Ok(keys)
    }
}

/// Logs rate and counters.
struct ReflectorReport {
    every: Duration,
    last: Instant,
    /// All pings at the last report.
    before: u64,
}

impl ReflectorReport {
    fn new(every: Option<Duration>) -> Self {
        let watched = io::stderr().is_terminal();
        Self {
            every: every.unwrap_or(if watched { WATCHED } else { UNWATCHED }),
            last: Instant::now(),
            before: 0,
        }
    }

    fn show(&mut self, counts: [u64; Reflection::ALL.len()], overflows: u64) {
        let elapsed = self.last.elapsed();
        if self.every.is_zero() || elapsed < self.every {
            return;
        }
        let all: u64 = counts.iter().sum();
        // Counters of the kernel that cannot be read count as zero, so the sum may seem to decrease.
        let rate = all.saturating_sub(self.before) as f64 / elapsed.as_secs_f64();
        tracing::info!("{rate:.0} pings/s, {}", totals(counts, overflows));
        self.last = Instant::now();
        self.before = all;
    }
}

fn totals(counts: [u64; Reflection::ALL.len()], overflows: u64) -> String {
    let [answered, forged, malformed, limited] = counts;
    format!(
        "{answered} answered, {forged} forged, {malformed} malformed, {limited} above a source's limit, {overflows} lost in the socket's buffer"
    )
}
