//! The stream of events: every change of a verdict, for readers such as the log and the terminal.
//!
//! Each reader has its own position in the stream, and publishing never waits for one. A reader that falls behind by more than
//! [`KEPT`] events gets `Lagged`. If it must know every state, it reads [`Events::sequence`], takes a new
//! [snapshot](super::snapshot::Live::snapshot), as at its start, and continues with later events. Then it knows the same as a
//! reader that never fell behind. The history must have every change, and is an [`EventSink`] instead.

use std::{
    collections::VecDeque,
    fmt,
    net::IpAddr,
    sync::{
        Arc, Mutex, OnceLock, PoisonError,
        atomic::{AtomicU64, Ordering},
    },
};

use heartprobe_fleet::{LabelSet, ServiceId, TargetId};
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use tokio::sync::broadcast::{Receiver, Sender};

/// How many events are kept for readers.
const KEPT: usize = 4096;

/// A change of the verdict on a target or a service, or of its cause. Names and labels are those of that moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Its number in the stream, without gaps. Those of a later run of the monitor are higher.
    pub sequence: u64,
    /// When the state changed.
    pub at: Moment,
    /// The same time, ns since the Unix epoch.
    pub time: u64,
    /// The target or service.
    pub subject: Subject,
    /// The target's address, if it has one.
    pub address: Option<IpAddr>,
    /// The labels of the target's group, and the target's own labels.
    pub labels: [LabelSet; 2],
    /// The previous state, or `None` for a new target. It equals `to` if only the cause has changed.
    pub from: Option<State>,
    /// The new state; `None`: it is no longer configured.
    pub to: Option<State>,
    /// The reason.
    pub cause: Cause,
    /// Whether the target or service is flapping. Its changes are then not logged.
    pub is_flapping: bool,
    /// Whether it only [`restates`] what the last run has recorded. The history does not list it.
    pub is_restated: bool,
}

/// Returns whether a `new` verdict after a start repeats the `last` one of the run before, or is a
/// step on the way back to it.
pub fn restates(last: State, new: State) -> bool {
    let was_down = matches!(last, State::Dead | State::Zombie | State::Unknown);
    new == last || was_down && matches!(new, State::Pending | State::Unknown | State::Critical)
}

/// The target or service of an event.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    /// A target.
    Target(TargetId),
    /// A service on a target.
    Service(ServiceId),
}

impl Subject {
    /// Returns the target, or the one that the service is on.
    pub const fn target(&self) -> &TargetId {
        match self {
            Self::Target(id) => id,
            Self::Service(id) => &id.target,
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Target(id) => id.fmt(f),
            Self::Service(id) => id.fmt(f),
        }
    }
}

/// One for each state, and one for targets that are not configured.
const STATES: usize = State::ALL.len() + 1;

/// A reader with a queue of its own.
pub trait EventSink: fmt::Debug + Send + Sync {
    /// Takes each event, on the publisher's thread. It must not wait.
    fn push(&self, event: &Arc<Event>);
}

/// Publishes events to any number of readers.
#[derive(Debug)]
pub struct Events {
    stream: Sender<Arc<Event>>,
    sink: OnceLock<Arc<dyn EventSink>>,
    /// The last [`KEPT`] events.
    recent: Mutex<VecDeque<Arc<Event>>>,
    last: AtomicU64,
    /// How often each change of state has occurred: `[from][to]`.
    counts: [[AtomicU64; STATES]; STATES],
}

impl Default for Events {
    fn default() -> Self {
        Self {
            stream: Sender::new(KEPT),
            sink: OnceLock::new(),
            recent: Mutex::default(),
            // There is less than one event each microsecond, so no later run begins with a lower number.
            last: AtomicU64::new(clock::realtime() / 1_000),
            counts: Default::default(),
        }
    }
}

impl Events {
    /// Returns a reader that gets every event from now on.
    pub fn subscribe(&self) -> Receiver<Arc<Event>> {
        self.stream.subscribe()
    }

    /// Gives every event from now on to a sink. Only the first call counts.
    pub fn set_sink(&self, sink: Arc<dyn EventSink>) {
        self.sink.get_or_init(|| sink);
    }

    /// Returns the number of the newest event. Verdicts that are read later are at least as new.
    pub fn sequence(&self) -> u64 {
        self.last.load(Ordering::Acquire)
    }

    /// Makes sure that events are numbered after the last recorded one of an earlier run, even if the clock has been set back. To be
    /// called before the first event.
    pub fn continue_after(&self, recorded: u64) {
        /// Exceeds the number of events that the earlier run can have published without recording them, such as the first replies
        /// of a whole fleet.
        const UNRECORDED: u64 = 10_000_000;
        if recorded >= self.sequence() {
            self.last.store(recorded + UNRECORDED, Ordering::Release);
        }
    }

    /// Returns the last events that are kept, oldest first.
    pub fn recent(&self) -> Vec<Arc<Event>> {
        let recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.iter().cloned().collect()
    }

    /// Counts the state changes for which `is_counted(from, to)` holds, except those of flapping targets. A reader that fell
    /// behind uses this to find out how many it missed.
    pub fn count(&self, is_counted: impl Fn(Option<State>, Option<State>) -> bool) -> u64 {
        let state = |index: usize| State::ALL.get(index).copied();
        let counts = self.counts.iter().enumerate().flat_map(|(from, counts)| {
            let counts = counts.iter().enumerate();
            counts.map(move |(to, count)| (state(from), state(to), count))
        });
        counts
            .filter(|&(from, to, _)| is_counted(from, to))
            .map(|(.., count)| count.load(Ordering::Acquire))
            .sum()
    }

    /// Publishes an event, and numbers it. The new verdict must already be stored. Only for the publisher.
    pub fn publish(&self, event: Event) {
        let index = |state: Option<State>| state.map_or(State::ALL.len(), |state| state as usize);
        let count = (!event.is_flapping).then(|| &self.counts[index(event.from)][index(event.to)]);
        let sequence = self.last.load(Ordering::Relaxed) + 1;
        self.last.store(sequence, Ordering::Release);
        let event = Arc::new(Event { sequence, ..event });
        self.keep(event.clone());
        if let Some(sink) = self.sink.get() {
            sink.push(&event);
        }
        // There may be no reader.
        let _ = self.stream.send(event);
        // Counted last, because a reader takes a counted event that it cannot receive for missed.
        if let Some(count) = count {
            count.fetch_add(1, Ordering::Release);
        }
    }

    fn keep(&self, event: Arc<Event>) {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        if recent.len() == KEPT {
            recent.pop_front();
        }
        recent.push_back(event);
    }
}
