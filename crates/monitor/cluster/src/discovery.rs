//! Carries the gossip between the monitors by UDP, and follows which of them are there.
//!
//! Membership uses SWIM gossip over UDP. A monitor is `live` while it answers any peer, and becomes
//! `silent` about 5 s after it hangs or is isolated. Peers notice a killed process at once, because
//! its streams close. A monitor that stops cleanly announces the state `left`, which raises no
//! warning.
//!
//! Monitors gossip their addresses, so a cluster survives address changes and DNS outages. One DNS
//! name may serve for all monitors, because each monitor answers only messages that carry its own
//! name. Datagrams are encrypted with XChaCha20-Poly1305. They cannot be replayed, and need no
//! synchronised clocks.

use std::{
    net::{self, SocketAddr},
    sync::Arc,
    time::Duration,
};

use anyhow::Context;
use heartprobe_os::{clock, log_limit::LogLimit, random, threads};
use probe_common::siphash::{Key, identity};
use tokio::{
    net::UdpSocket,
    sync::{mpsc, oneshot, watch},
    time::sleep,
};

use super::{
    Member, Membership,
    datagram::{DatagramCipher, MOST_BYTES},
    gossip::{Dropped, Gossip, Presence},
    members::Members,
};
use crate::metrics::ClusterMetrics;

/// Between two look-ups of a monitor's name.
const LOOK_UP: Duration = Duration::from_secs(30);
/// Between two attempts if a look-up fails.
const RETRY: Duration = Duration::from_secs(1);
/// How many datagrams are handled in a row, so that strangers do not hold up the votes.
const MAX_WAITING: usize = 1_000;
/// The most addresses of a name that are tried.
const MAX_ADDRESSES: usize = super::MOST_MONITORS;

/// Finds the other monitors.
pub struct Discovery {
    socket: net::UdpSocket,
    others: Vec<Member>,
    keys: watch::Receiver<[Key; 2]>,
    cipher: DatagramCipher,
    gossip: Gossip,
    /// The identities of the monitors' names, by their numbers.
    names: Vec<u64>,
    own: usize,
    members: Arc<watch::Sender<Members>>,
    metrics: Arc<ClusterMetrics>,
    is_fit: bool,
    is_ipv6: bool,
    /// What the rest of the monitor knows of each monitor.
    published: Vec<(Presence, Option<SocketAddr>, bool)>,
    log_limit: LogLimit<()>,
}

impl Discovery {
    /// Listens at the same address as for streams.
    ///
    /// # Errors
    /// When that is not possible, or the system has no random numbers.
    pub fn new(
        membership: &Membership,
        at: SocketAddr,
        members: Arc<watch::Sender<Members>>,
        metrics: Arc<ClusterMetrics>,
    ) -> anyhow::Result<Self> {
        let socket = net::UdpSocket::bind(at);
        let socket = socket.with_context(|| {
            format!("cannot listen on UDP {at} for the other monitors; choose another address with cluster.listen")
        })?;
        socket.set_nonblocking(true)?;
        let all = membership.members.iter();
        let names: Vec<u64> = all.map(|member| identity(&member.name)).collect();
        let own = membership.own;
        let mut others = membership.members.clone();
        others.remove(own);
        let other_names: Vec<u64> = others.iter().map(|other| identity(&other.name)).collect();
        let seed = u64::from_ne_bytes(random::bytes().context("drawing a random number")?);
        let start = clock::realtime() / 1_000;
        let mut keys = membership.keys.subscribe();
        let cipher = DatagramCipher::new(&keys.borrow_and_update());
        Ok(Self {
            socket,
            others,
            keys,
            cipher,
            gossip: Gossip::new(names[own], &other_names, start, seed),
            names,
            own,
            members,
            metrics,
            is_fit: true,
            is_ipv6: at.is_ipv6(),
            published: vec![Default::default(); membership.members.len()],
            log_limit: LogLimit::default(),
        })
    }

    /// Runs until it is told to stop, and then says goodbye to the others.
    pub async fn run(mut self, mut stop: oneshot::Receiver<()>) {
        let socket = self.socket.try_clone().and_then(UdpSocket::from_std);
        let socket = match socket {
            Ok(socket) => socket,
            Err(error) => return tracing::error!("cannot look for the other monitors: {error}"),
        };
        let (found, mut addresses) = mpsc::unbounded_channel();
        for other in std::mem::take(&mut self.others) {
            tokio::spawn(look_up(other, found.clone()));
        }
        let mut buffer = vec![0; MOST_BYTES + 1];
        loop {
            let next = self.gossip.turn(clock::monotonic());
            self.send();
            self.publish();
            let wait = Duration::from_nanos(next.since(clock::monotonic()));
            tokio::select! {
                _ = socket.readable() => {}
                () = sleep(wait) => {}
                Some((name, addresses)) = addresses.recv() => self.gossip.set_configured(name, addresses),
                Ok(()) = self.keys.changed() => self.cipher = DatagramCipher::new(&self.keys.borrow()),
                _ = &mut stop => break,
            }
            self.receive(&socket, &mut buffer);
        }
        self.gossip.leave(clock::monotonic());
        self.send();
    }

    /// Handles the datagrams that have arrived. After a pause that has to happen before any monitor is called missing.
    fn receive(&mut self, socket: &UdpSocket, buffer: &mut [u8]) {
        for _ in 0..MAX_WAITING {
            let Ok((length, from)) = socket.try_recv_from(buffer) else {
                return;
            };
            let from = SocketAddr::new(from.ip().to_canonical(), from.port());
            let now = clock::monotonic();
            let fate = match self.cipher.open(&buffer[..length]) {
                None => "forged",
                Some(message) => match self.gossip.receive(&message, from, now) {
                    Ok(()) => "ok",
                    Err(Dropped::Malformed) => "malformed",
                    Err(Dropped::Stale) => "stale",
                    Err(Dropped::SameName) => {
                        if self.log_limit.count((), now).is_some() {
                            tracing::warn!(
                                "the monitor at {from} has the name of this one; give each its own with --cluster.name"
                            );
                        }
                        "same-name"
                    }
                },
            };
            self.metrics.count_datagram(fate);
        }
    }

    fn send(&mut self) {
        for (to, message) in self.gossip.take_messages() {
            let to = match to {
                SocketAddr::V4(to) if self.is_ipv6 => (to.ip().to_ipv6_mapped(), to.port()).into(),
                to => to,
            };
            // One that is lost, or for which there is no way, is like a monitor that does not answer.
            if let Ok(datagram) = self.cipher.seal(&message) {
                let _ = self.socket.send_to(&datagram, to);
            }
        }
    }

    /// Tells the rest of the monitor what is new, and the gossip whether this monitor is fit.
    fn publish(&mut self) {
        let is_fit = self.members.borrow()[self.own].is_fit;
        if is_fit != self.is_fit {
            self.is_fit = is_fit;
            self.gossip.set_fit(is_fit);
        }
        let now = clock::monotonic();
        for (number, &name) in self.names.iter().enumerate() {
            let new = (
                self.gossip.presence(name),
                self.gossip.address(name),
                self.gossip.is_direct(name, now),
            );
            if self.published[number] != new {
                self.published[number] = new;
                self.members.send_modify(|members| {
                    let member = &mut Arc::make_mut(members)[number];
                    member.set_presence(new.0);
                    member.address = new.1;
                    member.is_direct = new.2;
                });
            }
        }
    }
}

/// Keeps looking up where a monitor may be.
async fn look_up(member: Member, found: mpsc::UnboundedSender<(u64, Vec<SocketAddr>)>) {
    loop {
        let pause = match threads::look_up(&member.host, member.port).await {
            Ok(mut addresses) => {
                addresses.truncate(MAX_ADDRESSES);
                if found.send((identity(&member.name), addresses)).is_err() {
                    return;
                }
                LOOK_UP
            }
            Err(_) => RETRY,
        };
        sleep(pause).await;
    }
}
