//! Many connections at once on one thread, each until its timeout.

use std::{collections::VecDeque, io, time::Duration};

use heartprobe_net::{
    connection::{Connection, Poller},
    udp::{Waker, wait},
};
use heartprobe_os::{clock, open_files};
use heartprobe_probes::names::RedirectNames;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::connection::{ConnectionResult, FailureDetail};

use super::{
    attempt::{Attempt, ConnectionRequest, ProbeOutcome, SocketKind},
    elapsed::Elapsed,
};

/// A longer gap between two polls of the connections counts as a stall of the monitor.
const STALL: Duration = Duration::from_millis(20);

/// The longest wait while connections are open. A stall can be detected only as far as it outlasts the wait.
const MAX_WAIT: Duration = Duration::from_millis(50);

/// The longest wait while a redirect lacks its address.
const NAME_WAIT: Duration = Duration::from_millis(5);

/// Enough for the probes that are due together.
const MAX_SPARES: usize = 256;

/// The bits of a token for the number of a connection; the others are for its queue.
const NUMBER_BITS: u32 = 48;

/// Which probes are aborted when descriptors run out. An aborted probe has had time for a prompt answer, and counts as unsent. So
/// silent hosts, which hold a descriptor until their timeout, cannot keep the others from being probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Priority {
    /// May always be aborted, because further silence would change nothing.
    Low,
    /// May be aborted, unless a quarter of the open probes already may.
    Normal,
    /// May be aborted, unless an eighth of the open probes already may. So there is always a probe to abort for the next one.
    High,
    /// Keeps its descriptor until the timeout.
    Highest,
}

/// Connections that are known by a tag `T`.
pub struct Dialer<T> {
    poller: Poller,
    queues: Vec<Queue<T>>,
    /// How many sockets are open, and the first descriptor that they must not take.
    open: usize,
    descriptors: i32,
    /// The tokens of the probes that may be aborted, oldest first, and how many of them are still open.
    yielding: VecDeque<u64>,
    open_yielding: usize,
    /// How many probes were cut short since [`Dialer::take_cut_short`].
    cut_short: u64,
    /// Sockets without a connection or a port. They are closed when no probe is in flight.
    spares: Vec<(SocketKind, Connection)>,
    /// The tokens of the probes that wait for the address of a redirect, or may try its next one.
    resolving: Vec<u64>,
    names: RedirectNames,
    /// When it last looked for changes.
    looked: Moment,
    /// Until when stalls have been accounted for, and their sum in ns.
    accounted: Moment,
    stalled: u64,
    buffer: Box<[u8]>,
}

/// The connections with one timeout: they end in the order in which they began.
struct Queue<T> {
    timeout: u64,
    /// The number of the first one.
    first: u64,
    entries: VecDeque<Entry<T>>,
}

struct Entry<T> {
    tag: T,
    began: Moment,
    /// [`Dialer::stalled`] at that time.
    stalled: u64,
    /// `None` once the socket is closed.
    attempt: Option<Attempt>,
    result: Option<ConnectionResult>,
    detail: Option<FailureDetail>,
    yields: bool,
}

impl<T> Entry<T> {
    fn elapsed(&self, now: Moment, stalled: u64, timeout: u64) -> Elapsed {
        Elapsed { total: now.since(self.began), stalled: stalled - self.stalled, timeout }
    }
}

/// Returns the first descriptor that probes must not take: scrapes, files and the cluster must go on when silent hosts take all others.
pub fn descriptor_limit() -> i32 {
    let limit = open_files::limit().map_or(1024, |limit| limit.rlim_cur);
    let limit = i32::try_from(limit).unwrap_or(i32::MAX);
    limit - (limit / 4).min(4096)
}

/// Returns the connection with this token, unless its timeout has ended, and that timeout.
fn find<T>(queues: &mut [Queue<T>], token: u64) -> Option<(&mut Entry<T>, u64)> {
    let queue = &mut queues[(token >> NUMBER_BITS) as usize];
    let place = (token & ((1 << NUMBER_BITS) - 1)).checked_sub(queue.first)?;
    Some((queue.entries.get_mut(place as usize)?, queue.timeout))
}

impl<T> Dialer<T> {
    /// Creates it without connections.
    pub fn new() -> io::Result<Self> {
        let now = clock::monotonic();
        Ok(Self {
            poller: Poller::new()?,
            queues: Vec::new(),
            open: 0,
            spares: Vec::new(),
            descriptors: descriptor_limit(),
            yielding: VecDeque::new(),
            open_yielding: 0,
            cut_short: 0,
            resolving: Vec::new(),
            names: RedirectNames::default(),
            looked: now,
            accounted: now,
            stalled: 0,
            buffer: vec![0; 16 << 10].into(),
        })
    }

    /// Begins a connection.
    ///
    /// # Errors
    /// If this machine cannot send its SYN.
    pub fn begin(&mut self, tag: T, request: &ConnectionRequest<'_>) -> io::Result<()> {
        self.begin_with(Priority::Highest, tag, request)
    }

    /// Begins a connection that may be cut short for a later one.
    pub(super) fn begin_with(
        &mut self,
        priority: Priority,
        tag: T,
        request: &ConnectionRequest<'_>,
    ) -> io::Result<()> {
        let place = self.queue_for(request.timeout);
        let began = clock::monotonic();
        let fits = |kind| self.spares.iter().rposition(|(known, _)| *known == kind);
        let spare =
            request.socket_kind().and_then(fits).map(|place| self.spares.swap_remove(place).1);
        let register = if spare.is_some() { Poller::rename } else { Poller::add };
        let attempt = self.open_attempt(request, spare)?;
        let yields = match priority {
            Priority::Low => true,
            Priority::Normal => self.open_yielding <= self.open / 4,
            Priority::High => self.open_yielding <= self.open / 8,
            Priority::Highest => false,
        };
        let queue = &mut self.queues[place];
        let token = (place as u64) << NUMBER_BITS | (queue.first + queue.entries.len() as u64);
        register(&self.poller, attempt.connection(), token)?;
        let stalled = self.stalled;
        let attempt = Some(attempt);
        queue.entries.push_back(Entry {
            tag,
            began,
            stalled,
            attempt,
            result: None,
            detail: None,
            yields,
        });
        self.open += 1;
        if yields {
            self.yielding.push_back(token);
            self.open_yielding += 1;
        }
        Ok(())
    }

    /// Adds a probe whose result is known without a connection. It ends at its timeout like any
    /// other, so that the results of a target stay in order.
    pub(super) fn add_known(&mut self, tag: T, timeout: Duration, result: ConnectionResult) {
        let place = self.queue_for(timeout);
        self.queues[place].entries.push_back(Entry {
            tag,
            began: clock::monotonic(),
            stalled: self.stalled,
            attempt: None,
            result: Some(result),
            detail: None,
            yields: false,
        });
    }

    /// Returns the place of the queue with this timeout.
    fn queue_for(&mut self, timeout: Duration) -> usize {
        let timeout = nanos(timeout);
        let known = self.queues.iter().position(|queue| queue.timeout == timeout);
        known.unwrap_or_else(|| {
            self.queues.push(Queue { timeout, first: 0, entries: VecDeque::new() });
            self.queues.len() - 1
        })
    }

    /// Sends the SYN, and closes other sockets if that needs their descriptor.
    fn open_attempt(
        &mut self,
        request: &ConnectionRequest<'_>,
        mut spare: Option<Connection>,
    ) -> io::Result<Attempt> {
        loop {
            // All threads share the descriptors, so the last eighth is reserved for a thread that holds few.
            let reserve = self.descriptors / 8;
            let holds_few = self.open + self.spares.len() < reserve as usize / 4;
            let limit = self.descriptors - if holds_few { 0 } else { reserve };
            match Attempt::begin(request, spare.take(), limit) {
                Err(error) if error.raw_os_error() == Some(libc::EMFILE) && self.close_one() => {}
                attempt => return attempt,
            }
        }
    }

    /// Closes a spare socket, or else aborts the oldest probe that allows it. Returns whether a descriptor was freed.
    fn close_one(&mut self) -> bool {
        if self.spares.pop().is_some() {
            return true;
        }
        while let Some(token) = self.yielding.pop_front() {
            if let Some((entry, _)) = find(&mut self.queues, token)
                && entry.attempt.take().is_some()
            {
                self.open -= 1;
                self.open_yielding -= 1;
                self.cut_short += u64::from(entry.result.is_none());
                return true;
            }
        }
        false
    }

    /// Returns how many probes were cut short since the last call.
    pub(super) fn take_cut_short(&mut self) -> u64 {
        std::mem::take(&mut self.cut_short)
    }

    /// Continues the connections on which something has happened, and returns whether there were any. Calls `found` once for each
    /// whose result is known before its timeout.
    ///
    /// # Errors
    /// If no connection can continue.
    pub fn advance(&mut self, mut found: impl FnMut(&T, ProbeOutcome)) -> io::Result<bool> {
        self.looked = clock::monotonic();
        let changes = if self.open == 0 { Vec::new() } else { self.poller.changes()? };
        let now = self.account();
        let mut resolving = std::mem::take(&mut self.resolving);
        resolving.sort_unstable();
        resolving.dedup();
        let retries = resolving.into_iter().map(|token| (token, None));
        let events = changes.iter().map(|&(token, readiness)| (token, Some(readiness)));
        for (token, readiness) in events.chain(retries) {
            // A spare socket still reports its last token. So does a closed socket while a forked child holds it, before `exec`.
            let Some((entry, timeout)) = find(&mut self.queues, token) else {
                continue;
            };
            let elapsed = entry.elapsed(now, self.stalled, timeout);
            let Some(attempt) = &mut entry.attempt else {
                continue;
            };
            let mut finding = None;
            if let Some(readiness) = readiness {
                // It continues among the retries. Its old socket is of no interest.
                if attempt.awaits_socket() {
                    continue;
                }
                finding = attempt.advance(readiness, elapsed, &mut self.buffer);
            }
            if attempt.needs_polling() {
                finding = attempt.reconnect(
                    &mut self.names,
                    self.descriptors,
                    &self.poller,
                    token,
                    elapsed,
                );
                self.resolving.extend(attempt.needs_polling().then_some(token));
            }
            if let Some(finding) = finding {
                entry.result = Some(finding.result);
                entry.detail.clone_from(&finding.detail);
                found(&entry.tag, finding);
            }
            if let Some(over) = entry.attempt.take_if(|attempt| attempt.is_over()) {
                self.open -= 1;
                self.open_yielding -= usize::from(entry.yields);
                if self.spares.len() < MAX_SPARES {
                    self.spares.extend(over.into_spare());
                }
            }
        }
        Ok(!changes.is_empty())
    }

    /// Removes and returns a connection whose timeout had ended at the last [`Self::advance`], with its finding.
    /// That repeats no certificates which were reported before.
    pub fn pop_ended(&mut self) -> Option<(T, ProbeOutcome)> {
        let (entry, timeout) = self.queues.iter_mut().find_map(|queue| {
            let entry =
                queue.entries.pop_front_if(|entry| entry.began + queue.timeout <= self.looked)?;
            queue.first += 1;
            Some((entry, queue.timeout))
        })?;
        self.open -= usize::from(entry.attempt.is_some());
        self.open_yielding -= usize::from(entry.attempt.is_some() && entry.yields);
        let mut has_ended = |token: &mut u64| find(&mut self.queues, *token).is_none();
        while self.yielding.pop_front_if(&mut has_ended).is_some() {}
        if self.next_end().is_none() {
            self.spares.clear();
        }
        let elapsed = entry.elapsed(self.looked, self.stalled, timeout);
        let finding = match (entry.result, entry.attempt) {
            (Some(result), _) => ProbeOutcome { detail: entry.detail, ..result.into() },
            (None, Some(attempt)) => attempt.expire(elapsed),
            (None, None) => ConnectionResult::Unsent.into(),
        };
        Some((entry.tag, finding))
    }

    /// Returns when the next timeout ends.
    pub fn next_end(&self) -> Option<Moment> {
        let end = |queue: &Queue<T>| Some(queue.entries.front()?.began + queue.timeout);
        self.queues.iter().filter_map(end).min()
    }

    /// Waits until something happens on a connection, until `until`, or until it is woken. It may return earlier.
    pub fn wait(&mut self, waker: &Waker, until: Moment) -> io::Result<()> {
        self.sleep(true, waker, until)
    }

    /// Works like [`Self::wait`], but ignores events on the connections.
    pub(super) fn nap(&mut self, waker: &Waker, until: Moment) -> io::Result<()> {
        self.sleep(false, waker, until)
    }

    fn sleep(&mut self, watches: bool, waker: &Waker, mut until: Moment) -> io::Result<()> {
        let now = self.account();
        if self.open > 0 {
            let longest = if self.resolving.is_empty() { MAX_WAIT } else { NAME_WAIT };
            until = until.min(now + longest);
        }
        self.accounted = until.max(now);
        // Without connections, only spare sockets can have reported something.
        let waited = wait((watches && self.open > 0).then_some(&self.poller), waker, until);
        self.account();
        waited
    }

    /// Accounts for a stall since the last poll or the planned wake-up, and returns the current time.
    fn account(&mut self) -> Moment {
        let now = clock::monotonic();
        let delay = now.since(self.accounted);
        if delay > nanos(STALL) {
            self.stalled += delay;
        }
        self.accounted = now;
        now
    }
}

#[cfg(test)]
mod tests;
