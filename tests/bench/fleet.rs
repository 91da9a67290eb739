//! A fleet of any size: a prefix that the kernel's reflector answers for on the other side of the wire.

use std::{net::Ipv4Addr, time::Duration};

pub use heartprobe_rig::fleet::MOST;
use heartprobe_rig::{fleet, usage::cores};
use heartprobe_tests::{
    daemon::{Daemon, heartprobe},
    net::{Net, WIRE},
    privilege,
    process::{Process, eventually},
};

/// Two namespaces, and everyone in the one answers.
pub struct Fleet {
    reflector: Option<Process>,
    /// The namespaces; the last to go.
    pub net: Net,
}

/// How the daemon under the bench sends and receives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    /// The kernel sends, XDP receives.
    Kernel,
    /// AF_XDP sends, XDP receives.
    AfXdp,
    /// Sockets send, XDP receives.
    Socket,
    /// Sockets send, TC ingress receives: what a small fleet gets by default.
    SocketTc,
    /// Sockets send and receive.
    SocketsAlone,
}

impl Engine {
    /// All of them.
    pub const ALL: [Self; 5] =
        [Self::Kernel, Self::AfXdp, Self::Socket, Self::SocketTc, Self::SocketsAlone];

    /// Returns those that this machine has; where it lacks one, that has been said.
    pub fn of_this_machine() -> impl Iterator<Item = Self> {
        let has_kernel_engine = privilege::has_live_frames();
        let engines = Self::ALL.into_iter();
        engines.filter(move |&engine| engine != Self::Kernel || has_kernel_engine)
    }

    /// Returns the one that `--engine` selects by this word.
    pub fn named(word: &str) -> Option<Self> {
        match word {
            "kernel" => Some(Self::Kernel),
            "af-xdp" => Some(Self::AfXdp),
            "socket" => Some(Self::Socket),
            "socket-tc" => Some(Self::SocketTc),
            "sockets-alone" => Some(Self::SocketsAlone),
            _ => None,
        }
    }

    /// Returns how a table calls it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kernel => "heartprobe, kernel engine",
            Self::AfXdp => "heartprobe, AF_XDP",
            Self::Socket => "heartprobe, sockets and XDP",
            Self::SocketTc => "heartprobe, sockets and TC",
            Self::SocketsAlone => "heartprobe, sockets alone",
        }
    }

    /// Returns the lines of a configuration that select it.
    pub const fn config(self) -> &'static str {
        match self {
            Self::Kernel => "engine: kernel\nxdp: native\n",
            Self::AfXdp => "engine: af-xdp\nxdp: native\n",
            Self::Socket => "engine: socket\nxdp: native\n",
            Self::SocketTc => "engine: socket\nxdp: tc\n",
            Self::SocketsAlone => "engine: socket\nxdp: off\n",
        }
    }

    /// Returns the most pings a second that it is asked for.
    pub const fn most(self) -> u32 {
        match self {
            Self::Kernel => MOST,
            Self::AfXdp => MOST / 2,
            Self::Socket | Self::SocketTc | Self::SocketsAlone => 100_000,
        }
    }

    /// Returns the fastest that this machine has.
    pub fn fastest() -> Self {
        Self::of_this_machine().next().unwrap_or(Self::AfXdp)
    }
}

impl Fleet {
    /// Hosts with a reflector in their kernel, for a monitor with this engine. Returns when it answers.
    pub fn of(engine: Engine) -> Self {
        let mut fleet = Self::without_reflector();
        // In the driver, as on hosts with a network card. What a veth's driver sends gets lost where the other end has no XDP.
        let mode = match engine {
            Engine::Kernel | Engine::AfXdp | Engine::Socket => "native",
            Engine::SocketTc | Engine::SocketsAlone => "generic",
        };
        fleet.reflector = Some(reflector(&fleet.net, mode));
        fleet
    }

    /// Hosts whose own kernel answers ICMP, and no program is in its way.
    pub fn without_reflector() -> Self {
        let net = Net::new();
        // A queue for each CPU, as a NIC has.
        net.unplug();
        net.plug_with_queues(cores());
        net.fleet.ip("route add local 10.0.0.0/11 dev lo");
        net.monitor.ip("route add 10.0.0.0/11 via 198.18.0.2");
        Self { reflector: None, net }
    }

    /// Returns a daemon that pings this many of the fleet, each once an interval, with this `metrics.detail`.
    pub fn monitor(
        &self,
        targets: u32,
        engine: Engine,
        interval: Duration,
        detail: &str,
    ) -> Daemon<'_> {
        let config = Self::config(targets, engine, interval, detail);
        Daemon::run(&self.net.monitor, &config)
    }

    /// That daemon's configuration; other groups can be added at its end.
    pub fn config(targets: u32, engine: Engine, interval: Duration, detail: &str) -> String {
        format!(
            "{}metrics: {{detail: {detail}}}\ndefaults: {{interval: {}ms, timeout: {}ms}}\n{}",
            engine.config(),
            interval.as_millis(),
            interval.as_millis().min(900),
            groups(targets)
        )
    }
}

fn reflector(net: &Net, mode: &str) -> Process {
    let mut command = heartprobe();
    command.args(["reflect", "--xdp", WIRE, "--xdp-mode", mode]);
    let reflector = Process::start(&net.fleet, &mut command);
    let answers = || reflector.stderr().contains("the kernel answers");
    assert!(eventually(Duration::from_secs(20), answers), "{}", reflector.stderr());
    reflector
}

/// Returns the first address of a fleet. The benchmarking range (RFC 2544) holds no million, so large fleets have private
/// addresses (RFC 1918). The namespaces have no route out for either.
const fn first(hosts: u32) -> Ipv4Addr {
    if hosts <= 1 << 16 { Ipv4Addr::new(198, 19, 0, 0) } else { Ipv4Addr::new(10, 0, 0, 0) }
}

/// Returns the addresses of a fleet of this size.
pub fn addresses(hosts: u32) -> impl Iterator<Item = Ipv4Addr> {
    (0..hosts).map(move |host| Ipv4Addr::from_bits(first(hosts).to_bits() + host))
}

/// Returns the end of a configuration with a fleet of this size. More groups can be appended.
pub fn groups(hosts: u32) -> String {
    fleet::groups(&fleet::targets(first(hosts).into(), hosts))
}
