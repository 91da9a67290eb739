//! Carries votes between the monitors of a cluster. Each has a stream of its own to every other, by which it tells its votes. All
//! of that happens on one thread, which gives way to those that probe.
//!
//! The streams are direct, so no vote depends on a third monitor. The number of streams grows
//! quadratically, which limits a cluster to 50 monitors. Streams use Noise (`NNpsk0`, X25519,
//! ChaCha20-Poly1305, BLAKE2s) with the cluster key, and cannot be replayed.
//!
//! A new stream starts with the votes on every target that is not `up`. It then carries each
//! change, and a keepalive every second. A vote takes 9 bytes, so an outage of 100,000 hosts sends
//! 900 kB to each peer. For hosts with unsigned answers or a reused address, the stream also
//! carries the evidence behind the vote, for up to 20,000 hosts with each message of votes.

use std::{
    convert::Infallible,
    io, mem,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{Duration, Instant, SystemTime},
};

use anyhow::Context;
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use heartprobe_live::maintenance::Maintenance;
use heartprobe_os::{
    clock,
    supervisor::{self, Duty},
    threads,
    threads::OwnedThread,
};
use heartprobe_time::Moment;
use heartprobe_verdicts::heard_beat::HeardBeat;
use tokio::{
    sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch},
    time::{error::Elapsed, sleep, timeout},
};

use super::{
    Membership, SILENCE,
    ballot::Ballot,
    beats,
    beats::MOST_BEATS,
    broadcast::{Announcement, Broadcast},
    fleet_digest::FleetDigest,
    goodbye::was_stopped,
    maintenance,
    maintenance::AnnouncedMaintenance,
    members::{MemberStatus, Members},
    report::Reporter,
    transport::{ClusterPort, IncomingStreams, PeerStream, connect, spawn_vital},
};
use crate::{
    metrics::ClusterMetrics,
    topic::{self, Topic, TopicMessage},
};

/// How often each monitor tells that it lives.
const BEAT_INTERVAL: Duration = Duration::from_secs(1);
/// Between two attempts to connect.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Ballots that may wait for their receiver. Beyond that the streams wait, and their senders keep only the newest votes.
const WAITING: usize = 64;

/// What is heard of another monitor.
pub enum PeerMessage {
    /// A ballot of it.
    Ballot {
        /// Its number.
        from: usize,
        /// What it says.
        ballot: Ballot,
        /// When that came.
        at: Moment,
        /// Lets another ballot come in when it is dropped.
        permit: OwnedSemaphorePermit,
    },
    /// The newest beats of services that the one with this number disagrees on.
    Beats(usize, Vec<HeardBeat>),
    /// The one with this number is not heard any more, or has restarted.
    Silence(usize),
}

/// This monitor's place in its cluster; it leaves when this is dropped.
pub struct Cluster {
    votes: mpsc::UnboundedSender<Announcement>,
    members: Arc<watch::Sender<Members>>,
    own: usize,
    /// Dropped after `votes`, which ends the thread. This monitor has then said goodbye, and the process may end.
    _thread: OwnedThread,
}

impl Cluster {
    /// Joins the cluster. Nothing is told before the first votes. `hear` gets what the others say, and must not block.
    ///
    /// # Errors
    /// When this monitor cannot listen for the others.
    pub fn join(
        membership: Membership,
        metrics: ClusterMetrics,
        maintenance: Arc<Maintenance>,
        topics: Vec<Arc<dyn Topic>>,
        on_message: impl Fn(PeerMessage) + Send + Sync + 'static,
    ) -> anyhow::Result<Self> {
        let (votes, inbox) = mpsc::unbounded_channel();
        let count = membership.members.len();
        let mut members = vec![MemberStatus::default(); count];
        members[membership.own].open_stream();
        members[membership.own].hears_majority = false;
        members[membership.own].clock_offset = Some(0);
        let members = Arc::new(watch::Sender::new(members.into()));
        let own = membership.own;
        for topic in &topics {
            topic.join(&membership);
        }
        let metrics = Arc::new(metrics);
        let port = ClusterPort::open(&membership, &members, &metrics)?;
        let exchange = VoteExchange {
            broadcast: Mutex::new(Broadcast::new(count)),
            news: (0..count).map(|_| Notify::new()).collect(),
            streams: (0..count).map(|_| AtomicU64::new(0)).collect(),
            members: members.clone(),
            waiting: Arc::new(Semaphore::new(WAITING)),
            on_message: Box::new(on_message),
            membership,
            metrics,
            maintenance,
            topics,
        };
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .context("starting the cluster's event loop")?;
        let run = move || {
            threads::yield_to_probers();
            let exchange = Arc::new(exchange).run(port, inbox);
            supervisor::block_on(&runtime, exchange);
        };
        let thread = supervisor::spawn("cluster", Duty::Vital, run);
        let thread = thread.context("starting the cluster's thread")?;
        Ok(Self { votes, members, own, _thread: thread.into() })
    }

    /// Tells the others what this monitor's targets are called.
    pub fn set_fleet(&self, fleet: FleetDigest, warm_up: Duration) {
        let fleet = Some(Arc::new(fleet));
        self.members.send_modify(|members| {
            let own = &mut Arc::make_mut(members)[self.own];
            own.fleet = fleet;
            own.warm_up = warm_up;
        });
    }

    /// Returns what is known of each monitor, and follows it.
    pub fn members(&self) -> watch::Receiver<Members> {
        self.members.subscribe()
    }

    /// Tells another monitor the newest beat of a service.
    pub fn tell_beat(&self, to: usize, beat: HeardBeat) {
        self.announce(Announcement { beats: vec![(to, beat)], ..Announcement::default() });
    }

    /// Tells the others what this monitor observes and holds.
    pub fn announce(&self, announcement: Announcement) {
        // The thread ends after this.
        let _ = self.votes.send(announcement);
    }
}

struct VoteExchange {
    membership: Membership,
    metrics: Arc<ClusterMetrics>,
    maintenance: Arc<Maintenance>,
    topics: Vec<Arc<dyn Topic>>,
    broadcast: Mutex<Broadcast>,
    /// By monitor: there is something new to it.
    news: Vec<Notify>,
    /// By monitor: how many streams it has opened; the last one counts.
    streams: Vec<AtomicU64>,
    members: Arc<watch::Sender<Members>>,
    waiting: Arc<Semaphore>,
    on_message: Box<dyn Fn(PeerMessage) + Send + Sync>,
}

impl VoteExchange {
    /// Runs until nobody can vote any more.
    async fn run(
        self: Arc<Self>,
        port: ClusterPort,
        mut votes: mpsc::UnboundedReceiver<Announcement>,
    ) {
        let (stop, is_stopped) = oneshot::channel();
        let mut port = Some((port, is_stopped));
        let mut running = None;
        while let Some(announcement) = votes.recv().await {
            let is_new = self.broadcast().announce(announcement);
            if is_new {
                self.news.iter().for_each(Notify::notify_one);
            }
            // Before the first votes, everything would look up.
            if let Some((port, is_stopped)) = port.take() {
                let incoming;
                (incoming, running) = port.serve(&self.membership, is_stopped);
                let others = 0..self.membership.members.len();
                for to in others.filter(|&to| to != self.membership.own) {
                    spawn_vital(self.clone().send_votes(to));
                }
                spawn_vital(self.clone().serve(incoming));
                spawn_vital(self.reporter().run(BEAT_INTERVAL));
            }
        }
        if let Some(running) = running {
            let _ = stop.send(());
            let _ = running.await;
        }
    }

    fn broadcast(&self) -> MutexGuard<'_, Broadcast> {
        self.broadcast.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn update(&self, member: usize, update: impl FnOnce(&mut MemberStatus)) {
        self.members.send_modify(|members| {
            let members = Arc::make_mut(members);
            update(&mut members[member]);
            let heard = members.iter().filter(|member| member.is_heard()).count();
            let majority = heard > members.len() / 2;
            let own = &mut members[self.membership.own];
            if mem::replace(&mut own.hears_majority, majority) != majority {
                self.news.iter().for_each(Notify::notify_one);
            }
        });
    }

    fn reporter(&self) -> Reporter {
        Reporter::new(self.membership.clone(), self.members.clone(), self.metrics.clone())
    }

    /// Tells one other monitor, whenever it can be reached.
    async fn send_votes(self: Arc<Self>, to: usize) {
        let name = &self.membership.members[to].name;
        let mut reported = String::new();
        loop {
            let mut has_connected = false;
            let Err(error) = self.stream_votes(to, &mut has_connected).await;
            self.broadcast().disconnect(to);
            let reason = format!("{error:#}");
            let backoff = sleep(RETRY_INTERVAL);
            let has_left = was_stopped(self.members.subscribe(), to, has_connected).await;
            // The end of a stream is followed by what keeps the next one from being opened.
            if !has_left && (has_connected || reason != reported) {
                tracing::warn!("cannot send to monitor {name}: {reason}");
                reported = reason;
            }
            backoff.await;
        }
    }

    /// Opens a stream to another monitor. If the gossip finds it elsewhere meanwhile, its old address is not waited for.
    async fn connect_where_found(&self, to: usize) -> anyhow::Result<Box<dyn PeerStream>> {
        let mut members = self.members.subscribe();
        loop {
            let found = members.borrow_and_update()[to].address;
            tokio::select! {
                stream = connect(&self.membership, to, found) => return stream,
                Ok(_) = members.wait_for(|members| members[to].address != found) => {}
            }
        }
    }

    async fn stream_votes(
        &self,
        to: usize,
        has_connected: &mut bool,
    ) -> anyhow::Result<Infallible> {
        let mut stream = self.connect_where_found(to).await?;
        *has_connected = true;
        loop {
            self.use_stream(to, &mut *stream).await?;
            let new = self.connect_where_found(to).await?;
            let old = mem::replace(&mut stream, new);
            // The end of the only stream would mean that this monitor is gone, so the other one first learns of the new one.
            tokio::spawn(async {
                sleep(RETRY_INTERVAL).await;
                drop(old);
            });
        }
    }

    /// Tells another monitor by this stream, until this one has another key.
    async fn use_stream(&self, to: usize, stream: &mut dyn PeerStream) -> anyhow::Result<()> {
        self.broadcast().connect(to);
        let mut keys = self.membership.keys.subscribe();
        let mut announced = None;
        let mut maintenance = AnnouncedMaintenance::default();
        let mut announcers: Vec<_> = self.topics.iter().map(|topic| topic.announcer(to)).collect();
        while keys.borrow_and_update()[0] == stream.key() {
            let own = self.members.borrow()[self.membership.own].clone();
            if announced.as_ref() != Some(&own) {
                let message = own.encode();
                let sent = timeout(SILENCE, stream.send(&message));
                sent.await.context("sending timed out")??;
                announced = Some(own);
            }
            let mut news = maintenance.news(&self.maintenance, SystemTime::now());
            let topics = announcers.iter_mut().flat_map(|announcer| announcer.news());
            let reads_plain_topics = self.members.borrow()[to].reads_plain_topics;
            if reads_plain_topics {
                news.extend(topics);
            } else {
                news.extend(topics.map(|message| topic::carry(message, self.maintenance.hold())));
            }
            let heard = self.broadcast().take_beats(to);
            news.extend(heard.chunks(MOST_BEATS).map(beats::encode));
            for message in news {
                let sent = timeout(SILENCE, stream.send(&message));
                sent.await.context("it takes nothing")??;
            }
            let ballot = self.broadcast().next(to);
            let message = ballot.encode();
            let sent = timeout(SILENCE, stream.send(&message));
            sent.await.context("sending timed out")??;
            self.metrics.sent.inc_by(ballot.votes.len() as u64);
            if !self.broadcast().has_pending(to) {
                // Either there is something new, or it is time to tell that this monitor lives.
                let changes = announcers.iter_mut().map(|announcer| announcer.changed());
                let mut changes: FuturesUnordered<_> = changes.collect();
                let news = async {
                    tokio::select! {
                        () = self.news[to].notified() => {}
                        Some(()) = changes.next() => {}
                        _ = keys.changed() => {}
                    }
                };
                let _ = timeout(BEAT_INTERVAL, news).await;
            }
        }
        Ok(())
    }

    /// Serves the streams of other monitors.
    async fn serve(self: Arc<Self>, mut incoming: IncomingStreams) {
        while let Some((from, stream)) = incoming.recv().await {
            tokio::spawn(self.clone().receive_stream(from, stream));
        }
    }

    async fn receive_stream(self: Arc<Self>, from: usize, mut stream: Box<dyn PeerStream>) {
        let number = self.streams[from].fetch_add(1, Relaxed) + 1;
        let is_last = || self.streams[from].load(Relaxed) == number;
        self.update(from, MemberStatus::open_stream);
        self.topics.iter().for_each(|topic| topic.open_stream(from));
        (self.on_message)(PeerMessage::Silence(from));
        tracing::info!("monitor {} is connected", self.membership.members[from].name);
        let Err(error) = self.receive_ballots(from, &mut *stream, is_last).await;
        if is_last() {
            let has_closed = !error.is::<Elapsed>();
            self.update(from, |member| member.end_stream(has_closed));
            self.set_heard(from, Moment(0));
            (self.on_message)(PeerMessage::Silence(from));
            let name = &self.membership.members[from].name;
            if was_stopped(self.members.subscribe(), from, error.is::<io::Error>()).await {
                tracing::info!("monitor {name} has been stopped");
            } else if is_last() {
                tracing::warn!("monitor {name} is disconnected: {error:#}");
            }
        }
    }

    fn set_heard(&self, from: usize, until: Moment) {
        for topic in &self.topics {
            topic.set_heard(from, until);
        }
    }

    /// Takes in a message other than a ballot.
    fn hear(&self, from: usize, bytes: &[u8]) -> anyhow::Result<()> {
        if MemberStatus::is_in(bytes) {
            let mut is_valid = false;
            self.update(from, |member| is_valid = member.update(bytes));
            return is_valid.then_some(()).context("invalid status");
        }
        if let Some(heard) = beats::decode(bytes) {
            (self.on_message)(PeerMessage::Beats(from, heard?));
            return Ok(());
        }
        let mut message = TopicMessage::parse(from, bytes)?;
        if let Some(fields) = &message.fields {
            let offset = if message.is_maintenance() {
                maintenance::hear(fields, &self.maintenance, SystemTime::now())?
            } else {
                maintenance::clock_offset(fields, SystemTime::now())?
            };
            if self.members.borrow()[from].clock_offset != Some(offset) {
                self.update(from, |member| member.clock_offset = Some(offset));
            }
            message.clock_offset = offset;
        }
        let mut is_known = message.fields.is_some();
        for topic in &self.topics {
            is_known |= topic.hear(&message)?;
        }
        is_known.then_some(()).context("unknown type of message")
    }

    async fn receive_ballots(
        &self,
        from: usize,
        stream: &mut dyn PeerStream,
        is_last: impl Fn() -> bool,
    ) -> anyhow::Result<Infallible> {
        let key = stream.key();
        let mut has_warned = false;
        loop {
            let since = Instant::now();
            let message =
                timeout(SILENCE, stream.receive()).await.context("no message for 3 s")??;
            // What waited while this process was stopped is old.
            anyhow::ensure!(since.elapsed() < SILENCE, "no message for 3 s");
            let is_valid = self.membership.keys.borrow().contains(&key);
            anyhow::ensure!(is_valid, "its key is no longer valid");
            if !Ballot::is_in(message) {
                // Closing the stream would split the cluster, and give it two leaders.
                if let Err(error) = self.hear(from, message)
                    && !mem::replace(&mut has_warned, true)
                {
                    let name = &self.membership.members[from].name;
                    tracing::warn!(
                        "skipping unreadable messages of monitor {name}: {error:#}; upgrade all monitors to one version"
                    );
                }
                continue;
            }
            let ballot = Ballot::decode(message).context("invalid message")?;
            let at = clock::monotonic();
            anyhow::ensure!(is_last(), "replaced by a newer connection");
            self.metrics.heard(from);
            // The messages of topics come before the first ballot.
            self.set_heard(from, at + SILENCE.as_nanos() as u64);
            self.metrics.received.inc_by(ballot.votes.len() as u64);
            let permit = self.waiting.clone().acquire_owned().await?;
            (self.on_message)(PeerMessage::Ballot { from, ballot, at, permit });
        }
    }
}
