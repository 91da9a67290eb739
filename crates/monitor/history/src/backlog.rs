//! The events that wait for the recorder. The stream of events keeps only a few thousand, which a mass outage exceeds within
//! milliseconds, so the recorder has a queue of its own.
//!
//! Events wait in memory while the disk is slow or the machine is busy, so they may be listed late.
//! There is room for 500,000 events, or for one event per 200 bytes of a smaller
//! `--storage.retention.size`. If more arrive, the monitor logs a warning, and the history has a
//! gap until the waiting events are written. An outage that lies wholly within a gap is not
//! recorded.

use std::{
    collections::VecDeque,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use heartprobe_live::{
    events::{Event, EventSink},
    snapshot::Live,
};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use tokio::sync::Notify;

/// The memory of one waiting event, bytes. On disk it takes a quarter of that.
const EVENT_SIZE: u64 = 200;

/// The bounds for how many events may wait.
const MIN_CAPACITY: u64 = 4_096;
const MAX_CAPACITY: u64 = 500_000;

/// With more events waiting, the recorder is behind.
const BEHIND: usize = 1_000;

/// Events, each with the moment at which it was published.
type Published = VecDeque<(Moment, Arc<Event>)>;

/// The publisher's end of the backlog. It is a board of the live state.
#[derive(Debug, Default)]
struct Inbox {
    /// The recorder holds this lock only to swap the queue, so the publisher never waits long.
    queue: Mutex<Queue>,
    has_events: Notify,
}

#[derive(Debug, Default)]
struct Queue {
    events: Published,
    /// 0 while nothing is recorded.
    capacity: usize,
    /// When the first event did not fit. All later ones are dropped too, so that there is one gap.
    overflow: Option<Moment>,
}

impl Inbox {
    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn reset(&self, capacity: usize) {
        let empty = Queue { capacity, ..Queue::default() };
        let dropped = std::mem::replace(&mut *self.queue(), empty);
        // Outside of the lock.
        drop(dropped);
    }
}

impl EventSink for Inbox {
    fn push(&self, event: &Arc<Event>) {
        // A fleet of a million has as many of these whenever the monitor starts.
        if (event.from, event.to) == (Some(State::Pending), Some(State::Up)) {
            return;
        }
        let mut queue = self.queue();
        if queue.overflow.is_some() {
            return;
        }
        if queue.events.len() >= queue.capacity {
            queue.overflow = Some(clock::monotonic());
            return;
        }
        queue.events.push_back((clock::monotonic(), event.clone()));
        if queue.events.len() == 1 {
            self.has_events.notify_one();
        }
    }
}

/// The recorder's end. Events are collected until it is dropped.
#[derive(Debug)]
pub(super) struct Backlog {
    inbox: Arc<Inbox>,
    capacity: usize,
    /// The events that were taken from the inbox, and are not recorded yet.
    taken: Published,
}

impl Backlog {
    /// Collects events from now on. The inbox takes at most as much memory as the history takes disk space: `most` bytes.
    pub fn open(live: &Live, most: u64) -> Self {
        let mut backlog = Self {
            inbox: live.extensions.board(),
            capacity: (most / EVENT_SIZE).clamp(MIN_CAPACITY, MAX_CAPACITY) as usize,
            taken: Published::new(),
        };
        live.whole_events().set_sink(backlog.inbox.clone());
        backlog.restart();
        backlog
    }

    /// Drops all events, and collects new ones.
    pub fn restart(&mut self) {
        self.taken = Published::new();
        self.inbox.reset(self.capacity);
    }

    /// Returns when the oldest waiting event was published.
    pub fn oldest(&mut self) -> Option<Moment> {
        if self.taken.is_empty() {
            // This also frees the memory of a burst.
            self.taken = std::mem::take(&mut self.inbox.queue().events);
        }
        self.taken.front().map(|&(published, _)| published)
    }

    /// Returns whether the current verdicts are well ahead of the events that were taken.
    pub fn is_behind(&self) -> bool {
        let queue = self.inbox.queue();
        self.taken.len() + queue.events.len() > BEHIND || queue.overflow.is_some()
    }

    /// Returns since when events were dropped, once all earlier ones are taken.
    pub fn overflow(&self) -> Option<Moment> {
        let queue = self.inbox.queue();
        queue.overflow.filter(|_| self.taken.is_empty() && queue.events.is_empty())
    }

    /// Waits until there is an event.
    pub async fn wait(&mut self) {
        while self.oldest().is_none() {
            self.inbox.has_events.notified().await;
        }
    }

    /// Takes the oldest event.
    pub fn pop(&mut self) -> Option<Arc<Event>> {
        self.oldest()?;
        self.taken.pop_front().map(|(_, event)| event)
    }

    /// Returns whether a waiting event was published in this time.
    pub fn has_event_in(&mut self, time: &Range<Moment>) -> bool {
        let mut newer = std::mem::take(&mut self.inbox.queue().events);
        self.taken.append(&mut newer);
        self.taken.iter().any(|(at, _)| time.contains(at))
    }
}

impl Drop for Backlog {
    fn drop(&mut self) {
        self.inbox.reset(0);
    }
}
