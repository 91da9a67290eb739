//! The streams between monitors, and what their gossip would find.

use std::{
    io,
    sync::{Arc, Weak},
    time::Duration,
};

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use heartprobe_cluster::{
    gossip::Presence,
    members::Members,
    transport::{IncomingStreams, PeerStream, SimulatedPeers},
};
use probe_common::siphash::Key;
use tokio::{
    sync::{mpsc, watch},
    time::sleep,
};

use super::{SharedWorld, World, clock};
use crate::scenario::{Fault, Seconds};

/// How long the gossip takes to miss a monitor, by `docs/reference/cluster.md`.
const GOSSIP_TIMEOUT: Seconds = 5;
const RETRANSMIT: Duration = Duration::from_millis(200);

type Pipe = mpsc::UnboundedSender<Vec<u8>>;

/// The cluster port of one process.
pub struct Listener {
    accept: mpsc::UnboundedSender<(usize, Box<dyn PeerStream>)>,
    members: Arc<watch::Sender<Members>>,
    /// By receiver, the outgoing streams. They are kept here so that a kill closes them.
    pipes: [Option<Arc<Pipe>>; 5],
    /// By monitor, when its gossip last arrived.
    heard: [Option<Seconds>; 5],
    /// Lives as long as the process.
    process: Arc<()>,
}

impl World {
    /// Tells each monitor which of the others are there.
    pub fn gossip(&mut self) {
        let state = &self.state;
        let now = clock::seconds();
        let listens = self.sockets.each_ref().map(|sockets| sockets.peers.is_some());
        for (number, sockets) in self.sockets.iter_mut().enumerate() {
            let listener = sockets.peers.as_mut();
            let Some(listener) = listener.filter(|_| state.monitors[number].is_running()) else {
                continue;
            };
            for (peer, other) in
                state.monitors.iter().enumerate().filter(|(peer, _)| *peer != number)
            {
                let is_connected = state.are_connected(number, peer);
                let is_direct = is_connected && listens[peer] && other.is_running();
                let heard = &mut listener.heard[peer];
                *heard = is_direct.then_some(now).or(*heard);
                let presence = match heard {
                    Some(_) if is_connected && other.has(Fault::Stop) => Presence::Left,
                    Some(heard) if now < *heard + GOSSIP_TIMEOUT => Presence::Live,
                    _ => Presence::Missing,
                };
                listener.members.send_if_modified(|members| {
                    let is_new = members[peer].presence != presence;
                    if is_new {
                        let member = &mut Arc::make_mut(members)[peer];
                        member.set_presence(presence);
                        member.is_direct = is_direct;
                    }
                    is_new
                });
            }
        }
    }
}

#[derive(Clone)]
pub struct Peers {
    pub own: usize,
    pub world: SharedWorld,
}

impl Peers {
    /// Waits as TCP does, whose caller has a timeout.
    async fn retransmit_until(&self, passes: impl Fn(&World) -> bool) {
        while !passes(&self.world.lock()) {
            sleep(RETRANSMIT).await;
        }
    }

    fn open(&self, to: usize, key: Key) -> Option<Box<dyn PeerStream>> {
        let sockets = &mut self.world.lock().sockets;
        let (pipe, inbox) = mpsc::unbounded_channel();
        let pipe = Arc::new(pipe);
        let peer = sockets[to].peers.as_ref()?;
        let incoming = Incoming { key, inbox, message: Vec::new() };
        peer.accept.send((self.own, Box::new(incoming))).ok()?;
        let outgoing = Outgoing {
            key,
            peers: self.clone(),
            to,
            pipe: Arc::downgrade(&pipe),
            receiver: Arc::downgrade(&peer.process),
        };
        sockets[self.own].peers.as_mut()?.pipes[to] = Some(pipe);
        Some(Box::new(outgoing))
    }
}

impl SimulatedPeers for Peers {
    fn listen(&self, members: Arc<watch::Sender<Members>>) -> IncomingStreams {
        let (accept, incoming) = mpsc::unbounded_channel();
        self.world.lock().sockets[self.own].peers = Some(Listener {
            accept,
            members,
            pipes: Default::default(),
            heard: Default::default(),
            process: Arc::default(),
        });
        incoming
    }

    fn connect(&self, to: usize, key: Key) -> BoxFuture<'_, anyhow::Result<Box<dyn PeerStream>>> {
        Box::pin(async move {
            let greets = |World { state, .. }: &World| {
                state.votes_pass(self.own, to) && !state.monitors[to].has(Fault::Pause)
            };
            self.retransmit_until(greets).await;
            self.open(to, key).context("connection refused")
        })
    }
}

struct Outgoing {
    key: Key,
    peers: Peers,
    to: usize,
    pipe: Weak<Pipe>,
    receiver: Weak<()>,
}

impl PeerStream for Outgoing {
    fn key(&self) -> Key {
        self.key
    }

    fn send<'a>(&'a mut self, message: &'a [u8]) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let from = self.peers.own;
            let to = self.to;
            self.peers.retransmit_until(|world| world.state.votes_pass(from, to)).await;
            let pipe = self.receiver.upgrade().and(self.pipe.upgrade());
            pipe.and_then(|pipe| pipe.send(message.to_vec()).ok()).context("connection reset")
        })
    }

    fn receive(&mut self) -> BoxFuture<'_, anyhow::Result<&[u8]>> {
        unreachable!("a stream carries votes in one direction")
    }
}

struct Incoming {
    key: Key,
    inbox: mpsc::UnboundedReceiver<Vec<u8>>,
    message: Vec<u8>,
}

impl PeerStream for Incoming {
    fn key(&self) -> Key {
        self.key
    }

    fn send<'a>(&'a mut self, _: &'a [u8]) -> BoxFuture<'a, anyhow::Result<()>> {
        unreachable!("a stream carries votes in one direction")
    }

    fn receive(&mut self) -> BoxFuture<'_, anyhow::Result<&[u8]>> {
        Box::pin(async move {
            let closed = io::Error::from(io::ErrorKind::UnexpectedEof);
            self.message = self.inbox.recv().await.ok_or(closed)?;
            Ok(&self.message[..])
        })
    }
}
