//! The network between the demo's monitor and its hosts.

use std::{
    env, io, iter,
    net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket},
    ops::Range,
};

use heartprobe_net::{
    namespace::VethPair,
    udp::{Socket, SocketOptions},
};
use rustix::process::geteuid;

use super::fleet::Host;

/// The /16 of the hosts in each kind of network.
const PRIVATE_HOSTS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 0);
const LOOPBACK_HOSTS: Ipv4Addr = Ipv4Addr::new(127, 77, 0, 0);

/// Holds several seconds of pings, where the system allows that much.
const BUFFER: usize = 4 << 20;

/// Below the ports that Linux assigns, of which another socket could get ours before we bind it.
const BEAT_PORTS: Range<u16> = 20_000..32_768;

pub enum DemoNetwork {
    /// Anonymous namespaces, which the kernel removes however the process ends.
    Private(VethPair),
    /// The machine's loopback interface, because a private network failed with this error.
    Loopback(io::Error),
}

/// Where the hosts and the monitor receive.
#[derive(Clone, Copy, Debug)]
pub struct Addresses {
    /// The first address of the hosts' /16, which has a /24 for each rack.
    pub hosts: Ipv4Addr,
    pub ping_port: u16,
    pub beats: SocketAddr,
}

impl DemoNetwork {
    pub fn create() -> Self {
        VethPair::new(PRIVATE_HOSTS, 16).map_or_else(Self::Loopback, Self::Private)
    }

    /// Says why this network rules out eBPF, and how to get it.
    pub fn ebpf_obstacle(&self) -> Option<String> {
        let Self::Loopback(error) = self else {
            return None;
        };
        Some(if !geteuid().is_root() {
            let program = env::args_os().next().unwrap_or_default();
            format!("eBPF needs root; run sudo {} demo", program.display())
        } else if error.kind() == io::ErrorKind::PermissionDenied {
            "namespaces are denied; for eBPF, use a privileged container".to_owned()
        } else {
            format!("eBPF needs a kernel with network namespaces and veth: {error}")
        })
    }

    /// Opens the one socket of all hosts. The default ports stay free for a real monitor or agent.
    pub fn open(&self) -> io::Result<(Socket, Addresses)> {
        let any = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let options = SocketOptions {
            receive_buffer: BUFFER,
            send_buffer: BUFFER,
            local_address: true,
            ..SocketOptions::default()
        };
        let bind = || Socket::bind(any, &options);
        let (socket, hosts, monitor) = match self {
            Self::Private(pair) => (pair.far.enter(bind)?, PRIVATE_HOSTS, VethPair::NEAR_ADDRESS),
            Self::Loopback(_) => (bind()?, LOOPBACK_HOSTS, Ipv4Addr::LOCALHOST),
        };
        let free_port = self.at_monitor(find_free_port)??;
        let addresses = Addresses {
            hosts,
            ping_port: socket.local_addr()?.port(),
            beats: (monitor, free_port).into(),
        };
        Ok((socket, addresses))
    }

    /// Runs `work` on the monitor's side of the network, which its threads inherit.
    pub fn at_monitor<R: Send>(&self, work: impl FnOnce() -> R + Send) -> io::Result<R> {
        match self {
            Self::Private(pair) => pair.near.enter(|| Ok(work())),
            Self::Loopback(_) => Ok(work()),
        }
    }
}

fn find_free_port() -> io::Result<u16> {
    let mut ports = iter::repeat_with(|| rand::random_range(BEAT_PORTS)).take(100);
    let free = ports.find(|&port| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, port)).is_ok());
    free.ok_or_else(|| io::ErrorKind::AddrInUse.into())
}

impl Addresses {
    pub fn of(&self, host: Host) -> IpAddr {
        let [a, b, ..] = self.hosts.octets();
        [a, b, host.rack, host.slot].into()
    }

    pub fn host_at(&self, address: IpAddr) -> Option<Host> {
        let IpAddr::V4(v4) = address else { return None };
        let [.., rack, slot] = v4.octets();
        Some(Host { rack, slot }).filter(|&host| self.of(host) == address)
    }
}
