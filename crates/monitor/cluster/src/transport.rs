//! How monitors reach each other: by TCP and gossip, or through a [simulation].

use std::{
    collections::VecDeque,
    convert::Infallible,
    net::{SocketAddr, TcpListener},
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use heartprobe_os::{
    simulation,
    supervisor::{self, Duty},
};
use probe_common::siphash::Key;
use tokio::{
    net::TcpStream,
    sync::{mpsc, oneshot, watch},
    task::JoinHandle,
    time::{sleep, timeout},
};

use crate::{
    Membership, SILENCE, connect::listen, discovery::Discovery, members::Members,
    metrics::ClusterMetrics, sealed::SealedStream,
};

/// Connections that may be greeting. With more the oldest is closed, so a silent client keeps no monitor out.
const GREETING: usize = 128;
/// The pause after a connection could not be accepted.
const ACCEPT_BACKOFF: Duration = Duration::from_secs(1);

/// An ordered stream of messages between two monitors.
pub trait PeerStream: Send {
    /// Returns the key by which both sides know each other.
    fn key(&self) -> Key;

    /// Sends a message.
    fn send<'a>(&'a mut self, message: &'a [u8]) -> BoxFuture<'a, anyhow::Result<()>>;

    /// Waits for a message.
    fn receive(&mut self) -> BoxFuture<'_, anyhow::Result<&[u8]>>;
}

/// The streams that other monitors open, each with the number of its monitor.
pub type IncomingStreams = mpsc::UnboundedReceiver<Greeted>;

type Greeted = (usize, Box<dyn PeerStream>);

/// The network between simulated monitors, as one of them sees it.
pub trait SimulatedPeers: Send + Sync {
    /// Accepts streams from now on, and updates the presence of the `members` as the gossip would.
    fn listen(&self, members: Arc<watch::Sender<Members>>) -> IncomingStreams;

    /// Opens a stream to the monitor with this number.
    fn connect(&self, to: usize, key: Key) -> BoxFuture<'_, anyhow::Result<Box<dyn PeerStream>>>;
}

impl PeerStream for SealedStream {
    fn key(&self) -> Key {
        self.key
    }

    fn send<'a>(&'a mut self, message: &'a [u8]) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(self.send(message))
    }

    fn receive(&mut self) -> BoxFuture<'_, anyhow::Result<&[u8]>> {
        Box::pin(self.receive())
    }
}

/// This monitor's port, bound but not yet served.
pub(crate) enum ClusterPort {
    Real(TcpListener, Box<Discovery>),
    Simulated(Arc<dyn SimulatedPeers>, Arc<watch::Sender<Members>>),
}

impl ClusterPort {
    pub fn open(
        membership: &Membership,
        members: &Arc<watch::Sender<Members>>,
        metrics: &Arc<ClusterMetrics>,
    ) -> anyhow::Result<Self> {
        if let Some(peers) = simulation::device() {
            return Ok(Self::Simulated(peers, members.clone()));
        }
        let listener = listen(membership)?;
        let at = listener.local_addr()?;
        let discovery = Discovery::new(membership, at, members.clone(), metrics.clone())?;
        Ok(Self::Real(listener, discovery.into()))
    }

    /// Accepts streams. Also returns the task of the gossip, which says goodbye at `stop`.
    pub fn serve(
        self,
        membership: &Membership,
        stop: oneshot::Receiver<()>,
    ) -> (IncomingStreams, Option<JoinHandle<()>>) {
        match self {
            Self::Simulated(peers, members) => (peers.listen(members), None),
            Self::Real(listener, discovery) => {
                let (greeted, incoming) = mpsc::unbounded_channel();
                spawn_vital(accept(listener, Arc::new(membership.clone()), greeted));
                (incoming, Some(spawn_vital(discovery.run(stop))))
            }
        }
    }
}

pub(crate) fn spawn_vital(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(supervisor::task("cluster", Duty::Vital, task))
}

/// Opens a stream to a monitor, which the gossip may have `found` at another address.
pub(crate) async fn connect(
    membership: &Membership,
    to: usize,
    found: Option<SocketAddr>,
) -> anyhow::Result<Box<dyn PeerStream>> {
    if let Some(peers) = simulation::device::<Arc<dyn SimulatedPeers>>() {
        let [key, _] = *membership.keys.borrow();
        return timeout(SILENCE, peers.connect(to, key)).await.context("no answer")?;
    }
    Ok(Box::new(crate::connect::connect(membership, to, found).await?))
}

async fn accept(
    listener: TcpListener,
    membership: Arc<Membership>,
    greeted: mpsc::UnboundedSender<Greeted>,
) {
    let listener = tokio::net::TcpListener::from_std(listener);
    let Ok(listener) = listener else { return };
    let mut greeting = VecDeque::with_capacity(GREETING);
    loop {
        let Ok((stream, from)) = listener.accept().await else {
            // No descriptors or memory are left.
            sleep(ACCEPT_BACKOFF).await;
            continue;
        };
        if greeting.len() == GREETING {
            greeting.pop_front();
        }
        let (place, is_crowded_out) = oneshot::channel();
        greeting.push_back(place);
        let membership = membership.clone();
        let greeted = greeted.clone();
        tokio::spawn(async move {
            match greet(&membership, stream, is_crowded_out).await {
                // The receiver ends together with this task.
                Ok(stream) => drop(greeted.send(stream)),
                Err(error) => tracing::debug!("no votes from {from}: {error:#}"),
            }
        });
    }
}

async fn greet(
    membership: &Membership,
    stream: TcpStream,
    is_crowded_out: oneshot::Receiver<Infallible>,
) -> anyhow::Result<Greeted> {
    let Membership { members, own, .. } = membership;
    let keys = *membership.keys.borrow();
    let accept = SealedStream::accept(stream, &keys, members[*own].name.as_bytes());
    let greeted = timeout(SILENCE, accept);
    let mut stream = tokio::select! {
        greeted = greeted => greeted.context("no greeting")??,
        _ = is_crowded_out => anyhow::bail!("too many connections"),
    };
    let name = timeout(SILENCE, stream.receive()).await.context("no name")??;
    let from = members.iter().position(|member| member.name.as_bytes() == name);
    let from = from.filter(|&from| from != membership.own).with_context(|| {
        let name = String::from_utf8_lossy(name);
        tracing::warn!(
            "a monitor calls itself {name:?}, which is no other monitor in cluster.monitors"
        );
        "not a member"
    })?;
    Ok((from, Box::new(stream)))
}
