//! The thread that fills the gaps of the history from other monitors, and answers their requests.
//!
//! It asks one peer at a time, in turn. A peer answers with at most one [`Excerpt`], which the thread fetches part by part. So at
//! most one part is ever queued in front of a vote.
//!
//! Catching up runs at low priority, one period at a time, so that it delays no votes.
//!
//! A period that is still growing, as when two monitors cannot reach each other for days, is copied
//! once an hour.

mod ledger;
mod topic;

use std::{
    collections::HashMap,
    io,
    sync::{Arc, atomic::Ordering::Relaxed, mpsc},
    time::{Duration, Instant},
};

use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, supervisor};
use tokio::sync::watch;

pub(crate) use self::ledger::copies_since;
pub use self::topic::HistoryTopic;
use self::{
    ledger::Ledger,
    topic::{Message, Peers},
};
use super::{
    HistoryBoard, HistoryFolder,
    copies::Excerpt,
    journal::{decode, encode},
    ranks::Request,
};

/// The longest wait for a message, which is also the pause between two copies.
const TICK: Duration = Duration::from_millis(100);

/// The pause after a peer had nothing to offer, and after the disk has failed.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long either side of a transfer waits for the other.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The size of one part of an excerpt, and the limit for a whole one, bytes.
const PART: usize = 32 << 10;
const LARGEST_EXCERPT: usize = 64 << 20;

/// An excerpt in transit.
struct Transfer {
    id: u64,
    bytes: Vec<u8>,
    deadline: Instant,
}

impl Transfer {
    fn new(id: u64, bytes: Vec<u8>) -> Self {
        let deadline = Instant::now() + TIMEOUT;
        Self { id, bytes, deadline }
    }
}

struct CatchUp<'a> {
    live: &'a Live,
    board: Arc<HistoryBoard>,
    peers: &'a Peers,
    ledger: Ledger,
    /// The peer whose turn it is, and the time before which it is asked for better records.
    turn: (usize, u64),
    next_request: Instant,
    incoming: Option<(Request, Transfer)>,
    /// By the number of the peer that has asked.
    outgoing: HashMap<usize, Transfer>,
}

/// Catches up until the sender of `closed` is dropped. Outside of a cluster it returns at once.
pub(super) fn run(live: &Live, folder: HistoryFolder, closed: &watch::Receiver<()>) {
    let topic = live.extensions.board::<HistoryTopic>();
    let Some((peers, inbox)) = topic.peers().and_then(|peers| Some((peers, peers.take_inbox()?)))
    else {
        return;
    };
    let board = live.extensions.board::<HistoryBoard>();
    let absence = board.last_run_end.load(Relaxed)..clock::unix_millis();
    let mut catch_up = CatchUp::new(live, peers, Ledger::open(folder, absence));
    let mut logged = None;
    while closed.has_changed().is_ok() {
        if let Err(error) = catch_up.step(&inbox) {
            catch_up.next_request = Instant::now() + RETRY_INTERVAL;
            if logged.replace(error.kind()) != Some(error.kind()) {
                tracing::warn!(%error, "cannot exchange history with other monitors, so reports may differ. Check --storage.path");
            }
        }
    }
    // The next run copies what is not saved.
    let _ = catch_up.ledger.save();
}

impl<'a> CatchUp<'a> {
    fn new(live: &'a Live, peers: &'a Peers, ledger: Ledger) -> Self {
        Self {
            live,
            board: live.extensions.board(),
            peers,
            ledger,
            turn: (0, u64::MAX),
            next_request: Instant::now(),
            incoming: None,
            outgoing: HashMap::new(),
        }
    }

    fn step(&mut self, inbox: &mpsc::Receiver<(usize, Message)>) -> io::Result<()> {
        let message = supervisor::receive(inbox, TICK);
        let ranked = self.peers.take_ranked();
        let setting = self.board.clock.read();
        let extended = self.ledger.extend(ranked, setting.now(), setting.skew);
        self.board.whole_since.store(self.ledger.whole_since(), Relaxed);
        match message {
            Ok((from, Message::Ask { id, request })) => self.answer(from, id, &request)?,
            Ok((from, Message::More { id, offset })) => self.send_part(from, id, offset),
            Ok((from, Message::Part { id, bytes, is_last })) if from == self.turn.0 => {
                self.receive_part(id, &bytes, is_last)?;
            }
            _ => {}
        }
        let now = Instant::now();
        self.outgoing.retain(|_, transfer| now < transfer.deadline);
        let is_lost = |(_, transfer): &mut (Request, Transfer)| {
            now >= transfer.deadline || !self.peers.can_answer(self.turn.0)
        };
        if self.incoming.take_if(is_lost).is_some() {
            self.end_turn();
        }
        if self.incoming.is_none() && now >= self.next_request {
            self.ask()?;
        }
        extended
    }

    fn end_turn(&mut self) {
        self.turn = (self.peers.next_after(self.turn.0), u64::MAX);
        self.next_request = Instant::now() + POLL_INTERVAL;
    }

    fn ask(&mut self) -> io::Result<()> {
        let (peer, before) = self.turn;
        let (request, copied) = self.ledger.request(before)?;
        self.board.copied.store(Arc::new(copied));
        if request.time.is_empty() || !self.peers.can_answer(peer) {
            self.end_turn();
            return Ok(());
        }
        let id = clock::monotonic().0;
        self.incoming = Some((request.clone(), Transfer::new(id, Vec::new())));
        self.peers.send(peer, &Message::Ask { id, request });
        Ok(())
    }

    fn receive_part(&mut self, id: u64, bytes: &[u8], is_last: bool) -> io::Result<()> {
        let Some((request, mut transfer)) =
            self.incoming.take_if(|(_, transfer)| transfer.id == id)
        else {
            return Ok(());
        };
        let peer = self.turn.0;
        transfer.bytes.extend(bytes);
        if !is_last && transfer.bytes.len() < LARGEST_EXCERPT {
            let offset = transfer.bytes.len();
            self.incoming = Some((request, Transfer::new(id, transfer.bytes)));
            self.peers.send(peer, &Message::More { id, offset });
            return Ok(());
        }
        self.next_request = Instant::now() + TICK;
        if transfer.bytes.is_empty() {
            self.turn.1 = request.time.start;
            return Ok(());
        }
        let is_wanted = |excerpt: &Excerpt| {
            request.lacking(&excerpt.time, excerpt.rank).first() == Some(&excerpt.time)
        };
        let Some(excerpt) = decode(&mut transfer.bytes).filter(is_wanted) else {
            self.end_turn();
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "a peer sent an excerpt that is invalid or too large",
            ));
        };
        let time = excerpt.time.clone();
        self.ledger.store(excerpt)?;
        tracing::info!(
            monitor = self.peers.name(peer),
            since = %heartprobe_live::incidents::report::rfc3339(time.start),
            seconds = (time.end - time.start) / 1_000,
            "copied a period of the history"
        );
        Ok(())
    }

    fn answer(&mut self, peer: usize, id: u64, request: &Request) -> io::Result<()> {
        let excerpt = self.ledger.answer(request, self.live);
        let mut bytes = excerpt.and_then(|excerpt| excerpt.as_ref().map_or(Ok(Vec::new()), encode));
        // After an error the answer is empty, so that the peer asks another monitor without waiting.
        let sent = bytes.as_mut().map_or_default(std::mem::take);
        self.outgoing.insert(peer, Transfer::new(id, sent));
        self.send_part(peer, id, 0);
        bytes.map(drop)
    }

    fn send_part(&mut self, peer: usize, id: u64, offset: usize) {
        let Some(transfer) = self.outgoing.get_mut(&peer).filter(|transfer| transfer.id == id)
        else {
            return;
        };
        transfer.deadline = Instant::now() + TIMEOUT;
        let rest = transfer.bytes.get(offset..).unwrap_or_default();
        let bytes = rest[..rest.len().min(PART)].to_vec();
        let is_last = rest.len() <= PART;
        if is_last {
            self.outgoing.remove(&peer);
        }
        self.peers.send(peer, &Message::Part { id, bytes, is_last });
    }
}

#[cfg(test)]
mod tests;
