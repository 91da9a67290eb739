//! Answers pings on this host, through sockets and optionally in the kernel, and keeps the reported health and clock up to date.

use std::{
    collections::BTreeSet,
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    num::NonZeroU16,
    sync::{Arc, mpsc},
};

use anyhow::Context;
use heartprobe_kernel::XdpMode;
use heartprobe_net::udp::Socket;
use heartprobe_os::clock;
use probe_common::{
    host::short_identity,
    maps::{self, Reflection},
    siphash::Key,
    wire::REFLECTOR_PORT,
    witness::WitnessResult,
};

use super::{
    PeerPolicy, SocketReflector,
    kernel::{self, KernelReflector},
    listen,
};
use crate::status;

/// Where pings are answered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReflectorConfig {
    /// Addresses to listen on; none: every address of the host, at the usual port.
    pub listen: Vec<SocketAddr>,
    /// Interfaces at which the kernel answers.
    pub xdp: Vec<String>,
    /// The XDP mode for these interfaces.
    pub xdp_mode: XdpMode,
    /// The port at which STAMP is answered at the same addresses; `None`: it is not.
    pub stamp: Option<NonZeroU16>,
    /// Which other hosts it pings for monitors.
    pub peers: PeerPolicy,
}

/// Answers pings on this host until it is stopped: by sockets, and by the kernel once its program is loaded.
pub struct HostReflector {
    reflector: SocketReflector,
    loading: Option<kernel::Loading>,
    kernel: Option<KernelReflector>,
    identity: maps::Reflector,
}

impl HostReflector {
    /// Starts to answer as `host`. `health` as [`probe_common::wire::Message::health`].
    pub fn start(
        places: &ReflectorConfig,
        host: &str,
        keys: [Key; 2],
        health: u32,
    ) -> anyhow::Result<Self> {
        let sockets = open_all(&places.listen, REFLECTOR_PORT)?;
        let port =
            sockets.first().map_or(Ok(REFLECTOR_PORT), |s| s.local_addr().map(|a| a.port()))?;
        for socket in &sockets {
            tracing::info!("answering pings on {}", socket.local_addr()?);
        }
        let stamp_sockets = match places.stamp {
            Some(port) => open_for_stamp(&places.listen, port.get())?,
            None => Vec::new(),
        };
        let mut identity = maps::Reflector {
            keys,
            clock_offset_ns: clock::offset(),
            health,
            boot: status::boot(),
            port: NonZeroU16::new(port),
            stamp_port: places.stamp,
            ..maps::Reflector::default()
        };
        identity.set_host(short_identity(host));
        let reflector =
            SocketReflector::start_with(sockets, stamp_sockets, identity, &places.peers)?;
        Ok(Self { reflector, loading: kernel::load(places, identity)?, kernel: None, identity })
    }

    /// Updates health and clock, and starts answering in the kernel once its program is loaded. Call this once a second.
    pub fn refresh(&mut self, health: u32) -> anyhow::Result<()> {
        if let Some(loading) = &self.loading {
            match loading.try_recv() {
                Err(mpsc::TryRecvError::Empty) => {}
                loaded => {
                    self.kernel = loaded.ok().and_then(Result::ok);
                    self.loading = None;
                }
            }
        }
        self.identity.health = health;
        self.identity.clock_offset_ns = clock::offset();
        self.tell()
    }

    /// Answers pings of these keys as `host` from now on.
    pub fn set_identity(&mut self, host: &str, keys: [Key; 2]) -> anyhow::Result<()> {
        self.identity.set_host(short_identity(host));
        self.identity.keys = keys;
        self.tell()
    }

    fn tell(&mut self) -> anyhow::Result<()> {
        let identity = self.identity;
        self.reflector.shared.identity.store(Arc::new(identity));
        if let Some(kernel) = &mut self.kernel {
            kernel.update(&identity)?;
        }
        Ok(())
    }

    /// Returns whether the reflector has failed. [`HostReflector::stop`] returns the reason.
    pub fn has_ended(&self) -> bool {
        self.reflector.has_ended()
    }

    /// Returns the number of pings for each result, indexed by `reflection as usize`.
    pub fn counts(&self) -> [u64; Reflection::ALL.len()] {
        let mut counts = self.reflector.shared.counts();
        let kernel = self.kernel.as_ref().map(KernelReflector::counts);
        for (to, count) in counts.iter_mut().zip(kernel.unwrap_or_default()) {
            *to += count;
        }
        counts
    }

    /// Requests of monitors to ping another host so far, by their results in the order of [`WitnessResult::ALL`].
    pub fn witnessed(&self) -> [u64; WitnessResult::ALL.len()] {
        self.reflector.shared.witnessed()
    }

    /// Pings that the kernel dropped because a socket's buffer was full.
    pub fn overflows(&self) -> u64 {
        self.reflector.shared.overflows()
    }

    /// Stops the reflector.
    ///
    /// # Errors
    /// The error that had already stopped it, if any.
    pub fn stop(self) -> anyhow::Result<()> {
        self.reflector.stop().context("the reflector failed")
    }
}

/// Opens a socket at each address; if there are none, at this port of all addresses.
fn open_all(addresses: &[SocketAddr], port: u16) -> anyhow::Result<Vec<Socket>> {
    if addresses.is_empty() {
        let v4 = open((Ipv4Addr::UNSPECIFIED, port).into())?;
        let any = (Ipv6Addr::UNSPECIFIED, port).into();
        let v6 = match listen(any) {
            // A host without IPv6 has no such socket.
            Err(error) if error.kind() != io::ErrorKind::AddrInUse => None,
            v6 => Some(or_say(any, v6)?),
        };
        return Ok([Some(v4), v6].into_iter().flatten().collect());
    }
    addresses.iter().map(|&address| open(address)).collect()
}

/// Opens the sockets that answer STAMP where pings are answered.
fn open_for_stamp(listen: &[SocketAddr], port: u16) -> anyhow::Result<Vec<Socket>> {
    let ips: BTreeSet<_> = listen.iter().map(SocketAddr::ip).collect();
    let addresses: Vec<_> = ips.into_iter().map(|ip| (ip, port).into()).collect();
    let sockets = open_all(&addresses, port)?;
    for socket in &sockets {
        tracing::info!("answering STAMP on {}", socket.local_addr()?);
    }
    Ok(sockets)
}

fn open(address: SocketAddr) -> anyhow::Result<Socket> {
    or_say(address, listen(address))
}

fn or_say(address: SocketAddr, socket: io::Result<Socket>) -> anyhow::Result<Socket> {
    socket.map_err(|error| {
        let advice = match error.kind() {
            io::ErrorKind::PermissionDenied => "a port below 1024 needs CAP_NET_BIND_SERVICE",
            _ => "is another reflector running? choose another address",
        };
        anyhow::Error::new(error).context(format!("cannot listen on {address} ({advice})"))
    })
}
