//! How pings leave: the keys at the top of the file that are about that.

use std::ops::RangeInclusive;

use heartprobe_yaml::{
    Entry, Node,
    problem::{Path, Problems},
    section::{get, list, number, text, word},
};
use probe_common::ports::{MOST_PATHS, MOST_PROBERS, PORTS};

/// What sends the pings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EngineChoice {
    /// Sockets at a low rate, else raw frames where an interface supports them.
    #[default]
    Auto,
    /// The kernel's live frames, or nothing.
    Kernel,
    /// AF_XDP, or nothing.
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

/// How pings leave.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransmitConfig {
    /// What sends them.
    pub engine: EngineChoice,
    /// Over how many ports a target's pings go in turn.
    pub paths: u8,
    /// The first of the monitor's ports; `None`: any.
    pub first_port: Option<u16>,
    /// How many probers share the fleet; `None`: as many as it takes.
    pub probers: Option<u8>,
    /// The CPUs that probers are bound to, one each; none: they are free.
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
    /// The names of the keys.
    pub(super) const KEYS: [&str; 6] = [
        "engine",
        "probers",
        "pumps",
        "source_ports",
        "source_port",
        "dscp",
    ];

    /// Reads them from the top of the file; `hook` is the value of `xdp` there.
    pub(super) fn read(
        entries: &[Entry],
        hook: Option<HookChoice>,
        problems: &mut Problems,
    ) -> Self {
        let usual = Self::default();
        let [engine, probers, pumps, source_ports, source_port, dscp] =
            Self::KEYS.map(|key| get(entries, key));
        let pumps = pumps
            .map(|node| read_pumps(node, problems))
            .unwrap_or_default();
        Self {
            probers: probers
                .and_then(|node| read_probers(node, &pumps, problems))
                .or((!pumps.is_empty()).then_some(pumps.len() as u8)),
            pumps,
            engine: engine
                .and_then(|node| read_engine(node, hook, problems))
                .unwrap_or_default(),
            paths: source_ports
                .and_then(|node| read_paths(node, problems))
                .unwrap_or(usual.paths),
            first_port: source_port.and_then(|node| read_first_port(node, problems)),
            dscp: dscp
                .and_then(|node| read_dscp(node, problems))
                .unwrap_or_default(),
        }
    }

    /// IPv4's type of service and IPv6's traffic class: the DSCP is their upper six bits.
    pub fn traffic_class(&self) -> u8 {
        self.dscp << 2
    }
}

fn read_engine(
    node: &Node,
    hook: Option<HookChoice>,
    problems: &mut Problems,
) -> Option<EngineChoice> {
    use EngineChoice::{AfXdp, Auto, Kernel, Socket};
    let words = [Auto, Kernel, AfXdp, Socket].map(|engine| (engine.name(), engine));
    let path = Path::Top.key("engine");
    let engine = word(node, &path, &words, problems)?;
    let what = match (engine, hook) {
        (Kernel, None) => "the kernel engine needs XDP; remove xdp: off",
        (Kernel, Some(HookChoice::Tc)) => "the kernel engine needs XDP; remove xdp: tc",
        (AfXdp, None) => "af-xdp needs eBPF to receive the pongs; remove xdp: off",
        _ => return Some(engine),
    };
    problems.add(node.place, path, what);
    Some(engine)
}

fn read_paths(node: &Node, problems: &mut Problems) -> Option<u8> {
    let path = Path::Top.key("source_ports");
    let paths: u16 = number(node, &path, problems)?;
    if paths.is_power_of_two() && paths <= MOST_PATHS {
        return Some(paths as u8);
    }
    let what = format!("invalid number of ports {paths}: expected 1, 2, 4, 8 or {MOST_PATHS}");
    problems.add(node.place, path, what);
    None
}

fn read_first_port(node: &Node, problems: &mut Problems) -> Option<u16> {
    let path = Path::Top.key("source_port");
    let port: u32 = number(node, &path, problems)?;
    if let Ok(port) = u16::try_from(port)
        && FIRST_PORTS.contains(&port)
    {
        return Some(port);
    }
    let (least, most) = (FIRST_PORTS.start(), FIRST_PORTS.end());
    let what = format!(
        "{port} is out of range: expected {least} to {most}, since it is the first of {PORTS} ports"
    );
    problems.add(node.place, path, what);
    None
}

fn read_probers(node: &Node, pumps: &[u32], problems: &mut Problems) -> Option<u8> {
    let path = Path::Top.key("probers");
    if text(node, &path, problems)? == "auto" {
        return None;
    }
    let probers: u32 = number(node, &path, problems)?;
    let what = if !(1..=u32::from(MOST_PROBERS)).contains(&probers) {
        format!("invalid number {probers}: expected auto, or 1 to {MOST_PROBERS}")
    } else if !pumps.is_empty() && pumps.len() != probers as usize {
        let cpus = pumps.len();
        format!("{probers} probers do not match the {cpus} CPUs of pumps: leave probers out")
    } else {
        return Some(probers as u8);
    };
    problems.add(node.place, path, what);
    None
}

fn read_pumps(node: &Node, problems: &mut Problems) -> Vec<u32> {
    let path = Path::Top.key("pumps");
    let mut cpus = Vec::new();
    for (index, item) in list(node, &path, problems).iter().enumerate() {
        let path = path.item(index);
        let Some(cpu) = number(item, &path, problems) else {
            continue;
        };
        if cpu >= CPUS {
            let what = format!("invalid CPU {cpu}: lscpu --extended lists them");
            problems.add(item.place, path, what);
        } else if cpus.contains(&cpu) {
            let what = format!("duplicate CPU {cpu}");
            problems.add(item.place, path, what);
        } else {
            cpus.push(cpu);
        }
    }
    let most = usize::from(MOST_PROBERS);
    if cpus.len() > most {
        tracing::warn!(
            "{}: {path}: only the first {most} of {} CPUs are used, since there are at most {most} probers; remove the others",
            problems.name(node.place),
            cpus.len()
        );
        cpus.truncate(most);
    }
    cpus
}

fn read_dscp(node: &Node, problems: &mut Problems) -> Option<u8> {
    let path = Path::Top.key("dscp");
    let dscp: u32 = number(node, &path, problems)?;
    if let Ok(dscp) = u8::try_from(dscp)
        && dscp < 64
    {
        return Some(dscp);
    }
    let what = format!("invalid DSCP {dscp}: expected 0 to 63");
    problems.add(node.place, path, what);
    None
}
