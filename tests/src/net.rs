//! Two network namespaces and a veth pair between them: the monitor's side and the fleet's.
//!
//! Neither has a default route, so no ping of a test can leave the machine.
//!
//! | addresses | what answers there |
//! | --- | --- |
//! | 198.18.0.1, 2001:db8::1 | the monitor |
//! | 198.18.0.2, 2001:db8::2 | the fleet's end of the wire |
//! | 198.19.0.0/16, 2001:db8:1::/48 | the fleet: every address is local there, for sockets to bind to |
//! | 198.18.64.0/18, 2001:db8:2::/48 | nobody but a [`crate::raw::Responder`]: the fleet's kernel is silent |

use std::{path::Path, process::Command, sync::Arc};

use heartprobe_net::namespace;
pub use heartprobe_rig::fleet::WIRE;
use heartprobe_rig::fleet::{connect, sysctl};

/// Two namespaces with a wire between them, gone when this is dropped.
#[derive(Debug)]
pub struct Net {
    /// Where the daemon runs.
    pub monitor: Namespace,
    /// Where its targets are.
    pub fleet: Namespace,
}

/// A network namespace whose methods panic if they fail. It is gone when all its clones and processes are.
#[derive(Clone, Debug)]
pub struct Namespace(Arc<namespace::Namespace>);

impl Net {
    /// A new network, its wire plugged in.
    #[expect(
        clippy::new_without_default,
        reason = "it makes namespaces: not a value that something defaults to"
    )]
    pub fn new() -> Self {
        let net = Self { monitor: Namespace::new(), fleet: Namespace::new() };
        net.plug();
        // What comes for these addresses is for raw sockets to see: the fleet's kernel must not answer for them.
        net.fleet.ip("route add blackhole 198.18.64.0/18");
        net.fleet.ip("-6 route add blackhole 2001:db8:2::/48");
        net.fleet.ip("route add local 198.19.0.0/16 dev lo");
        net.fleet.ip("-6 route add local 2001:db8:1::/48 dev lo");
        // For IPv6 a local route alone does not let a socket bind to an address of the prefix.
        net.fleet.sysctl("net/ipv6/ip_nonlocal_bind", "1");
        net.reject_pings(false);
        net
    }

    /// Sets whether the fleet's kernel answers for ports that nobody listens on, as that of a host without a reflector does. If
    /// not, a host without a peer is as silent as one that is switched off. Before Linux 6.11 it always answers.
    pub fn reject_pings(&self, rejects: bool) {
        let limit = "net/ipv4/icmp_msgs_per_sec";
        if self.fleet.has_sysctl(limit) {
            self.fleet.sysctl(limit, if rejects { "10000" } else { "0" });
        }
    }

    /// Puts the wire in, with its addresses and routes.
    pub fn plug(&self) {
        self.plug_with_queues(1);
    }

    /// The same for a wire with so many queues in each direction.
    pub fn plug_with_queues(&self, queues: usize) {
        let monitor = &self.monitor;
        let fleet = &self.fleet;
        monitor.connect(fleet, WIRE, queues);
        // With it the fleet's end takes frames from the monitor's XDP, as network cards do.
        fleet.run("ethtool", &["-K", WIRE, "gro", "on"]);
        // Now that both ends are up: an IPv6 address given before answers nobody for the first second.
        monitor.ip(&format!("addr add 198.18.0.1/24 dev {WIRE}"));
        fleet.ip(&format!("addr add 198.18.0.2/24 dev {WIRE}"));
        fleet.ip(&format!("addr add 2001:db8::2/64 dev {WIRE} nodad"));
        self.route();
    }

    /// Gives the monitor its way to the fleet, which it loses when its end of the wire goes down.
    pub fn route(&self) {
        // With IPv6 the address is lost, too.
        self.monitor.ip(&format!("addr replace 2001:db8::1/64 dev {WIRE} nodad"));
        for prefix in ["198.19.0.0/16", "198.18.64.0/18"] {
            self.monitor.ip(&format!("route replace {prefix} via 198.18.0.2"));
        }
        for prefix in ["2001:db8:1::/48", "2001:db8:2::/48"] {
            self.monitor.ip(&format!("-6 route replace {prefix} via 2001:db8::2"));
        }
    }

    /// Returns one more monitor, with a wire of its own to the fleet's side, through which it also reaches the other monitors. It
    /// has the address 198.18.`number`.1, and `number` is 1 to 63.
    pub fn add_monitor(&self, number: u8) -> Namespace {
        let fleet = &self.fleet;
        let of = format!("{WIRE}-{number}");
        let monitor = fleet.attach(&of);
        monitor.ip(&format!("addr add 198.18.{number}.1/24 dev {WIRE}"));
        fleet.ip(&format!("addr add 198.18.{number}.2/24 dev {of}"));
        monitor.ip(&format!("route add 198.18.0.0/15 via 198.18.{number}.2"));
        fleet.sysctl("net/ipv4/ip_forward", "1");
        self.monitor.ip("route replace 198.18.0.0/18 via 198.18.0.2");
        monitor
    }

    /// Makes the fleet's side the first of three routers in a row, and returns the second, the third and the host behind them.
    /// Each has the address 198.18.`link`.2, with the links 100 to 102.
    pub fn behind_routers(&self) -> [Namespace; 3] {
        let mut last = self.fleet.clone();
        let added = [100, 101, 102].map(|link| {
            let of = format!("{WIRE}-{link}");
            let next = last.attach(&of);
            next.ip(&format!("addr add 198.18.{link}.2/24 dev {WIRE}"));
            last.ip(&format!("addr add 198.18.{link}.1/24 dev {of}"));
            last.sysctl("net/ipv4/ip_forward", "1");
            next.ip(&format!("route add 198.18.0.0/24 via 198.18.{link}.1"));
            for further in link + 1..=102 {
                last.ip(&format!("route add 198.18.{further}.0/24 via 198.18.{link}.2"));
            }
            last = next.clone();
            next
        });
        // Routers tell whose time to live has ended.
        self.reject_pings(true);
        added
    }

    /// Takes the wire out: the interface is gone on both sides, with its addresses and routes.
    pub fn unplug(&self) {
        self.monitor.ip(&format!("link del {WIRE}"));
    }
}

impl Namespace {
    /// Returns a new namespace with a wire to this one. Its end is called [`WIRE`], and this one's `interface`.
    pub fn attach(&self, interface: &str) -> Self {
        let added = Self::new();
        added.connect(self, interface, 1);
        added
    }

    fn connect(&self, far: &Self, interface: &str, queues: usize) {
        connect(&self.0, &far.0, interface, queues).unwrap_or_else(|error| panic!("{error}"));
    }

    /// Returns it as the functions of [`heartprobe_rig`] take it.
    pub fn shared(&self) -> &namespace::Namespace {
        &self.0
    }

    pub(crate) fn new() -> Self {
        let namespace = Self(namespace::Namespace::new().expect("root may").into());
        namespace.ip("link set lo up");
        namespace
    }

    /// Returns what `ip` accepts after `netns`.
    pub fn name(&self) -> String {
        self.0.path()
    }

    /// Returns the MAC address of its end of the wire.
    pub fn mac(&self) -> [u8; 6] {
        let told = self.ip(&format!("-oneline link show dev {WIRE}"));
        let mac = told.split_once("link/ether ").expect("it has one").1;
        let mut bytes = mac.splitn(6, ':');
        std::array::from_fn(|_| {
            let byte = bytes.next().and_then(|byte| byte.get(..2));
            u8::from_str_radix(byte.expect("six bytes"), 16).expect("in hexadecimal")
        })
    }

    /// Runs `work` on a thread inside the namespace. Sockets that it opens and processes that it starts stay there.
    pub fn enter<R: Send>(&self, work: impl FnOnce() -> R + Send) -> R {
        self.0.enter(|| Ok(work())).expect("root may enter the namespace")
    }

    /// Runs `ip` with these arguments inside the namespace; they are split at white space.
    pub fn ip(&self, arguments: &str) -> String {
        self.0.ip(arguments).unwrap_or_else(|error| panic!("{error}"))
    }

    /// Sets a parameter of the namespace's network stack, named by its path.
    pub fn sysctl(&self, parameter: &str, value: &str) {
        sysctl(&self.0, parameter, value).unwrap_or_else(|error| panic!("{parameter}: {error}"));
    }

    /// Returns whether the namespace has such a parameter.
    fn has_sysctl(&self, parameter: &str) -> bool {
        self.enter(|| Path::new("/proc/sys").join(parameter).exists())
    }

    /// Runs a program inside the namespace and returns what it printed; panics if it fails.
    pub fn run(&self, program: &str, arguments: &[&str]) -> String {
        self.enter(|| run(Command::new(program).args(arguments)))
    }
}

fn run(command: &mut Command) -> String {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    assert!(
        output.status.success(),
        "{command:?}: {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8_lossy(&output.stdout).into_owned()
}
