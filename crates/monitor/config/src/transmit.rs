//! The keys at the top of the file that say how pings are sent.

use std::ops::RangeInclusive;

use heartprobe_yaml::Field;
use probe_common::ports::{MOST_PATHS, MOST_PROBERS, PORTS};

use super::top_keys::TopKeys;

/// What sends the pings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineChoice {
    /// Sockets at a low rate, else raw frames where an interface supports them.
    #[default]
    Auto,
    /// XDP live frames; the monitor does not start without them.
    Kernel,
    /// AF_XDP; the monitor does not start without it.
    AfXdp,
    /// Sockets.
    Socket,
}

impl EngineChoice {
    /// Returns the value of `engine` that selects it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Kernel => "kernel",
            Self::AfXdp => "af-xdp",
            Self::Socket => "socket",
        }
    }

    /// Returns whether the monitor must not start without raw frames.
    pub const fn requires_raw_frames(self) -> bool {
        matches!(self, Self::Kernel | Self::AfXdp)
    }
}

/// Where eBPF receives pongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HookChoice {
    /// At TC ingress, until the rate or a flood calls for native XDP.
    Auto,
    /// By XDP in the driver.
    Native,
    /// By XDP in the network stack.
    Generic,
    /// At TC ingress.
    Tc,
}

/// How pings are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransmitConfig {
    /// What sends them.
    pub engine: EngineChoice,
    /// The number of source ports that the pings of a target rotate through.
    pub paths: u8,
    /// The first of the monitor's ports; `None`: any.
    pub first_port: Option<u16>,
    /// How many probers share the fleet; `None`: as many as its rate needs.
    pub probers: Option<u8>,
    /// The CPUs that probers are bound to, one each; if empty, probers are not bound.
    pub pumps: Vec<u32>,
    /// The DSCP of pings (RFC 2474), 0 to 63.
    pub dscp: u8,
}

const FIRST_PORTS: RangeInclusive<u16> = 1..=u16::MAX - (PORTS - 1);

/// The most CPUs that Linux can have (`NR_CPUS` of its largest configurations).
const CPUS: u32 = 8192;

impl Default for TransmitConfig {
    fn default() -> Self {
        Self {
            engine: EngineChoice::default(),
            paths: 1,
            first_port: None,
            probers: None,
            pumps: Vec::new(),
            dscp: 0,
        }
    }
}

impl TransmitConfig {
    /// `hook` is the value of `xdp`.
    pub(super) fn read(top: &TopKeys<'_>, hook: Option<HookChoice>) -> Self {
        let default = Self::default();
        let pumps = read_pumps(&top.pumps);
        let one_per_cpu = (!pumps.is_empty()).then_some(pumps.len() as u8);
        Self {
            probers: read_probers(&top.probers, &pumps).or(one_per_cpu),
            pumps,
            engine: read_engine(&top.engine, hook).unwrap_or(default.engine),
            paths: read_paths(&top.source_ports).unwrap_or(default.paths),
            first_port: read_first_port(&top.source_port),
            dscp: read_dscp(&top.dscp).unwrap_or(default.dscp),
        }
    }

    /// IPv4's type of service and IPv6's traffic class: the DSCP is their upper six bits.
    pub fn traffic_class(&self) -> u8 {
        self.dscp << 2
    }
}

fn read_engine(field: &Field<'_>, hook: Option<HookChoice>) -> Option<EngineChoice> {
    use EngineChoice::{AfXdp, Auto, Kernel, Socket};
    let words = [Auto, Kernel, AfXdp, Socket].map(|engine| (engine.name(), engine));
    match (field.word(&words)?, hook) {
        (Kernel, None) => field.refuse("the kernel engine needs XDP; remove xdp: off"),
        (Kernel, Some(HookChoice::Tc)) => {
            field.refuse("the kernel engine needs XDP; remove xdp: tc")
        }
        (AfXdp, None) => field.refuse("af-xdp needs eBPF to receive the pongs; remove xdp: off"),
        (engine, _) => Some(engine),
    }
}

fn read_paths(field: &Field<'_>) -> Option<u8> {
    let paths: u16 = field.number()?;
    if paths.is_power_of_two() && paths <= MOST_PATHS {
        return Some(paths as u8);
    }
    field.refuse(format!("invalid number of ports {paths}: expected 1, 2, 4, 8 or {MOST_PATHS}"))
}

fn read_first_port(field: &Field<'_>) -> Option<u16> {
    let port: u32 = field.number()?;
    if let Ok(port) = u16::try_from(port)
        && FIRST_PORTS.contains(&port)
    {
        return Some(port);
    }
    let (min, max) = FIRST_PORTS.into_inner();
    field.refuse(format!(
        "{port} is out of range: expected {min} to {max}, since it is the first of {PORTS} ports"
    ))
}

fn read_probers(field: &Field<'_>, pumps: &[u32]) -> Option<u8> {
    if field.text()? == "auto" {
        return None;
    }
    let probers: u32 = field.number()?;
    let what = if !(1..=u32::from(MOST_PROBERS)).contains(&probers) {
        format!("invalid number {probers}: expected auto, or 1 to {MOST_PROBERS}")
    } else if !pumps.is_empty() && pumps.len() != probers as usize {
        let cpus = pumps.len();
        format!("{probers} probers do not match the {cpus} CPUs of pumps: leave probers out")
    } else {
        return Some(probers as u8);
    };
    field.refuse(what)
}

fn read_pumps(field: &Field<'_>) -> Vec<u32> {
    let mut cpus = Vec::new();
    for item in field.items() {
        match item.number::<u32>() {
            Some(cpu @ CPUS..) => {
                item.report(format!("invalid CPU {cpu}: lscpu --extended lists them"));
            }
            Some(cpu) if cpus.contains(&cpu) => item.report(format!("duplicate CPU {cpu}")),
            cpu => cpus.extend(cpu),
        }
    }
    let max = usize::from(MOST_PROBERS);
    if cpus.len() > max {
        tracing::warn!(
            "{}: {}: only the first {max} of {} CPUs are used, since there are at most {max} probers; remove the others",
            field.problems.name(field.place),
            field.path,
            cpus.len()
        );
        cpus.truncate(max);
    }
    cpus
}

fn read_dscp(field: &Field<'_>) -> Option<u8> {
    match field.number::<u32>()? {
        dscp @ 0..64 => Some(dscp as u8),
        dscp => field.refuse(format!("invalid DSCP {dscp}: expected 0 to 63")),
    }
}
