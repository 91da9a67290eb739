//! Carries the messages of catching up over the streams of votes. The cluster's thread only moves them between queues.

use std::{
    collections::VecDeque,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
        mpsc,
    },
    time::{Duration, Instant},
};

use base64::{Engine as _, prelude::BASE64_STANDARD};
use heartprobe_cluster::{
    Membership,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;

use crate::ranks::{Rank, Ranker, Request, Runs};

/// How often a monitor says that it answers requests, and for how long its peers rely on that.
const HELLO_INTERVAL: Duration = Duration::from_secs(5);
const HELLO_VALID: Duration = Duration::from_secs(15);

/// How many messages may wait for the thread, and for each stream. Further ones are dropped, and the request times out.
const INBOX: usize = 128;
const OUTBOX: usize = 4;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// The sender answers requests. A monitor that does not send this is never asked.
    Hello,
    Ask {
        id: u64,
        request: Request,
    },
    /// Asks for the next part of the answer.
    More {
        id: u64,
        offset: usize,
    },
    /// A part of an encoded excerpt. An empty answer means that the sender has nothing better.
    Part {
        id: u64,
        bytes: Vec<u8>,
        is_last: bool,
    },
}

/// The carried field: a [`Message`] in postcard and Base64.
#[derive(Debug, Serialize, Deserialize)]
struct Carried {
    history: String,
}

impl Carried {
    fn new(message: &Message) -> Self {
        // Numbers and bytes always have an encoding.
        let bytes = postcard::to_vec(message).unwrap_or_default();
        Self { history: BASE64_STANDARD.encode(bytes) }
    }

    fn message(&self) -> Option<Message> {
        postcard::from_bytes(&BASE64_STANDARD.decode(&self.history).ok()?).ok()
    }
}

/// The topic by which the monitors of a cluster copy history from each other. It is a board of the live state.
#[derive(Debug, Default)]
pub struct HistoryTopic(OnceLock<Peers>);

/// The monitors of the cluster, by number.
#[derive(Debug)]
pub(crate) struct Peers {
    own: usize,
    all: Vec<Peer>,
    ranker: Mutex<Ranker>,
    sender: mpsc::SyncSender<(usize, Message)>,
    inbox: Mutex<Option<mpsc::Receiver<(usize, Message)>>>,
}

#[derive(Debug, Default)]
struct Peer {
    name: Arc<str>,
    /// The moments until which its votes and its hello count.
    heard_until: AtomicU64,
    answers_until: AtomicU64,
    outbox: Mutex<VecDeque<Carried>>,
    has_mail: Notify,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl HistoryTopic {
    /// Returns `None` outside of a cluster.
    pub(crate) fn peers(&self) -> Option<&Peers> {
        self.0.get()
    }
}

impl Peers {
    /// Notes that the monitor is recording at `now`, ms since the Unix epoch. A record that lacks targets or events gets the lowest rank.
    pub(crate) fn sample(&self, now: u64, is_complete: bool) {
        let heard = (0..self.all.len())
            .filter(|&peer| is_complete && (peer == self.own || self.is_heard(peer)));
        lock(&self.ranker).sample(now, heard.map(|peer| 1_u64 << peer).sum());
    }

    fn is_heard(&self, peer: usize) -> bool {
        clock::monotonic().0 < self.all[peer].heard_until.load(Relaxed)
    }

    pub(super) fn take_ranked(&self) -> Runs<Rank> {
        lock(&self.ranker).take()
    }

    pub(super) fn take_inbox(&self) -> Option<mpsc::Receiver<(usize, Message)>> {
        lock(&self.inbox).take()
    }

    pub(super) fn name(&self, peer: usize) -> &str {
        &self.all[peer].name
    }

    pub(super) fn can_answer(&self, peer: usize) -> bool {
        self.is_heard(peer) && clock::monotonic().0 < self.all[peer].answers_until.load(Relaxed)
    }

    /// Returns the next peer in turn that can answer, or the same one if none can.
    pub(super) fn next_after(&self, peer: usize) -> usize {
        let mut others = (peer + 1..self.all.len()).chain(0..peer);
        others.find(|&other| self.can_answer(other)).unwrap_or(peer)
    }

    pub(super) fn send(&self, to: usize, message: &Message) {
        let peer = &self.all[to];
        let carried = Carried::new(message);
        let mut outbox = lock(&peer.outbox);
        if outbox.len() == OUTBOX {
            outbox.pop_front();
        }
        outbox.push_back(carried);
        peer.has_mail.notify_one();
    }
}

impl Topic for HistoryTopic {
    fn join(&self, membership: &Membership) {
        let (sender, inbox) = mpsc::sync_channel(INBOX);
        let all = membership
            .members
            .iter()
            .map(|member| Peer { name: member.name.clone(), ..Peer::default() });
        self.0.get_or_init(|| Peers {
            own: membership.own,
            all: all.collect(),
            ranker: Mutex::new(Ranker::new(membership.own, membership.members.len())),
            sender,
            inbox: Mutex::new(Some(inbox)),
        });
    }

    fn announcer(&self, to: usize) -> Box<dyn Announcer + '_> {
        Box::new(Mail {
            peer: self.peers().map(|peers| &peers.all[to]),
            next_hello: Instant::now(),
        })
    }

    fn hear(&self, heard: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        // Periods are named by the wall clock, so a peer whose clock differs would misplace them.
        let Some(peers) = self.peers().filter(|_| heard.clock_offset == 0) else {
            return Ok(false);
        };
        match heard.fields::<Carried>().and_then(|carried| carried.message()) {
            Some(Message::Hello) => {
                let until = clock::monotonic() + HELLO_VALID.as_nanos() as u64;
                peers.all[heard.from].answers_until.store(until.0, Relaxed);
            }
            Some(message) => drop(peers.sender.try_send((heard.from, message))),
            None => {}
        }
        Ok(false)
    }

    fn set_heard(&self, from: usize, until: Moment) {
        if let Some(peers) = self.peers() {
            peers.all[from].heard_until.store(until.0, Relaxed);
        }
    }
}

/// Empties the outbox of a peer into its stream.
struct Mail<'a> {
    peer: Option<&'a Peer>,
    next_hello: Instant,
}

impl Announcer for Mail<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let mut news = self.peer.map_or_default(|peer| std::mem::take(&mut *lock(&peer.outbox)));
        if Instant::now() >= self.next_hello {
            self.next_hello = Instant::now() + HELLO_INTERVAL;
            news.push_back(Carried::new(&Message::Hello));
        }
        news.iter().map(encode_fields).collect()
    }

    fn changed(&mut self) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        match self.peer {
            Some(peer) => Box::pin(peer.has_mail.notified()),
            None => Box::pin(std::future::pending()),
        }
    }
}
