//! The history of all changes of state. A separate thread records every change on disk. While the disk is full or
//! hangs, changes are lost, and nothing waits for it.

mod availability;
mod cohorts;
mod files;
mod journal;
mod names;
pub mod record;
mod roster;

use std::{
    collections::HashMap,
    io,
    ops::{ControlFlow, Range},
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use arc_swap::ArcSwap;
use heartprobe_core::{
    cause::Cause,
    fleet::{Fleet, Origin, ServiceId},
    verdict::State,
};
use heartprobe_sys::threads;
use prometheus::IntGauge;
use tokio::{
    runtime,
    sync::{
        broadcast::{Receiver, error::TryRecvError},
        watch,
    },
    time::{sleep, timeout},
};

pub use self::{
    availability::FleetHistory,
    cohorts::{Cohort, Labels, TargetPeriod},
    names::TargetNumbers,
    record::PastEvent,
    roster::keep_roster,
};
use self::{
    files::{HistoryFile, HistoryWriter, files},
    record::{DISCOVERED, Record},
    roster::Membership,
};
use crate::{
    events::{Event, Subject},
    metrics::MonitorMetrics,
    snapshot::Live,
    verdicts::Verdict,
};

/// How often it is noted that the history is complete while nothing happens.
const NOTE_INTERVAL: Duration = Duration::from_secs(10);

/// How often the recorder looks at the clock, and from which delay on the monitor was paused and has observed nothing.
const TICK: Duration = Duration::from_secs(1);
const PAUSED: Duration = Duration::from_secs(5);

/// How long it waits for the first fleet, and for a disk that failed.
const START_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How many bytes are written at once.
const BATCH: usize = 1 << 20;

/// How long the end of the monitor waits for the last changes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The name of its folder, in the one for all that outlives a restart.
pub const FOLDER: &str = "events";

/// Where the history is.
#[derive(Clone, Debug)]
pub struct HistoryFolder {
    /// The folder.
    pub path: PathBuf,
    /// How many bytes its files may have.
    pub most: u64,
}

/// What the writers of the history share with its readers.
#[derive(Debug, Default)]
pub struct HistoryBoard {
    /// Of the last fleet in the roster.
    membership: ArcSwap<Membership>,
}

/// The thread that records changes.
#[derive(Debug)]
pub struct History {
    /// Dropped to end the thread.
    open: watch::Sender<()>,
    ended: mpsc::Receiver<()>,
}

impl History {
    /// Records every change from now on.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(
        live: Arc<Live>,
        metrics: &MonitorMetrics,
        folder: HistoryFolder,
    ) -> io::Result<Self> {
        let runtime = runtime::Builder::new_current_thread()
            .enable_time()
            .build()?;
        let (open, closed) = watch::channel(());
        let (end, ended) = mpsc::channel();
        let recorder = Recorder {
            live,
            folder,
            recorded: metrics.events_recorded(),
            are_new_recorded: false,
            closed,
        };
        thread::Builder::new()
            .name("history".into())
            .spawn(move || {
                threads::lower_priority();
                runtime.block_on(recorder.run());
                // Nobody may wait for it any more.
                let _ = end.send(());
            })?;
        Ok(Self { open, ended })
    }

    /// Records what is left, and waits for that a moment.
    pub fn close(self) {
        drop(self.open);
        // A disk that hangs does not keep the monitor from its end.
        let _ = self.ended.recv_timeout(CLOSE_TIMEOUT);
    }
}

struct Recorder {
    live: Arc<Live>,
    folder: HistoryFolder,
    /// Until when all changes are on disk, Unix time.
    recorded: IntGauge,
    /// Whether it is on disk which targets the last run did not have.
    are_new_recorded: bool,
    closed: watch::Receiver<()>,
}

impl Recorder {
    async fn run(mut self) {
        // The events of the first fleet are over then. Recorded, they would make it look new after every restart.
        while !self.live.probers.is_ready() {
            if self.is_closed_within(START_INTERVAL).await {
                return;
            }
        }
        let mut is_logged = false;
        while let Err(error) = self.record(&mut is_logged).await {
            if !std::mem::replace(&mut is_logged, true) {
                tracing::warn!(
                    "events are not recorded in {}: {error}; the history will have a gap. Choose another folder with --storage.path",
                    self.folder.path.display()
                );
            }
            if self.is_closed_within(RETRY_INTERVAL).await {
                return;
            }
        }
    }

    async fn is_closed_within(&mut self, time: Duration) -> bool {
        timeout(time, self.closed.changed()).await.is_ok()
    }

    /// Records changes until the history is closed.
    async fn record(&mut self, is_logged: &mut bool) -> io::Result<()> {
        let (mut writer, known_until) =
            HistoryWriter::open(&self.folder.path, self.folder.most, now())?;
        let mut events = self.live.events.subscribe();
        let mut records = self.begin(known_until..now().max(known_until + 1))?;
        loop {
            writer.write(&records)?;
            self.are_new_recorded = true;
            let now = now();
            if writer.is_full() {
                writer.begin(&self.begin(now..now)?, now)?;
            }
            writer.note(now)?;
            self.recorded.set((now / 1_000) as i64);
            *is_logged = false;
            if self.closed.has_changed().is_err() {
                return Ok(());
            }
            records = match self.next(&mut events).await? {
                ControlFlow::Continue(records) => records,
                ControlFlow::Break(paused) => {
                    events = events.resubscribe();
                    self.begin(paused)?
                }
            };
        }
    }

    /// Waits for changes, and returns their records. There are none if nothing happens, or when the history is closed. Breaks with the time
    /// in which the monitor was paused, if it was.
    async fn next(
        &mut self,
        events: &mut Receiver<Arc<Event>>,
    ) -> io::Result<ControlFlow<Range<u64>, Vec<u8>>> {
        let mut first = None;
        for _ in 0..NOTE_INTERVAL.as_secs() / TICK.as_secs() {
            let before = now();
            let is_woken = tokio::select! {
                event = events.recv() => first.replace(event.map_err(|_| too_many())?).is_none(),
                _ = self.closed.changed() => true,
                () = sleep(TICK) => false,
            };
            if now() > before + (TICK + PAUSED).as_millis() as u64 {
                return Ok(ControlFlow::Break(before..now()));
            }
            if is_woken {
                break;
            }
        }
        let mut records = Vec::new();
        let mut next = first.map_or_else(|| events.try_recv(), Ok);
        loop {
            match next {
                // A fleet of a million has as many of these whenever the monitor starts.
                Ok(event) if (event.from, event.to) == (Some(State::Pending), Some(State::Up)) => {}
                Ok(event) => records.extend(self.encode((&*event).into())?),
                Err(TryRecvError::Empty | TryRecvError::Closed) => {
                    return Ok(ControlFlow::Continue(records));
                }
                Err(TryRecvError::Lagged(_)) => return Err(too_many()),
            }
            if records.len() >= BATCH {
                return Ok(ControlFlow::Continue(records));
            }
            next = events.try_recv();
        }
    }

    /// Returns the record of an event. That of a new target says whether discovery has added it.
    fn encode(&self, mut event: PastEvent) -> io::Result<Vec<u8>> {
        if (event.from, event.to, &event.service) == (None, Some(State::Pending), &None) {
            let fleet = self.live.fleet.load();
            let target = fleet.find(event.subject().target());
            let target = target.and_then(|index| fleet.target(index));
            if target.is_some_and(|target| target.origin == Origin::Listed) {
                event.cause = DISCOVERED.into();
            }
        }
        Record::Event(event).encode()
    }

    /// Returns the records that a time begins with of which everything is recorded. `gap` is the time before of which nothing is,
    /// ms since the Unix epoch.
    fn begin(&self, gap: Range<u64>) -> io::Result<Vec<u8>> {
        let start = Record::Start {
            at: gap.end,
            known_until: gap.start,
        };
        let mut records = start.encode()?;
        let mut states = self.unwell();
        let fleet = self.live.fleet.load_full();
        if !gap.is_empty() || !fleet.unread.is_empty() {
            let unwell = unwell_at_end(&self.folder.path)?;
            states.extend(unlisted(&unwell, &fleet, gap.start));
            if !gap.is_empty() {
                states.extend(self.recovered(unwell, gap.start));
            }
        }
        states.sort_by_key(|event| event.time);
        // What happened in the gap is recorded now. There were at least as many events, whose numbers are free.
        let newest = self.live.events.sequence();
        let told = states.iter_mut().rev();
        let told = told.filter(|event| !gap.is_empty() && event.time >= gap.start);
        (0..=newest)
            .rev()
            .zip(told)
            .for_each(|(id, event)| event.id = id);
        for event in self.new_targets(gap.end).chain(states) {
            records.extend(self.encode(event)?);
            // If more are down, the history has no room for it.
            if records.len() as u64 > self.folder.most / 4 {
                break;
            }
        }
        Ok(records)
    }

    /// Returns the targets that the last run did not have, each as the event that it is configured since `at`, ms since the Unix
    /// epoch. There are none once that is recorded.
    fn new_targets(&self, at: u64) -> impl Iterator<Item = PastEvent> {
        let new = self
            .live
            .last_run
            .new_targets
            .get()
            .filter(|_| !self.are_new_recorded);
        new.into_iter().flatten().map(move |id| {
            let subject = Subject::Target(id.clone());
            PastEvent::new(0, at, &subject, [None, Some(State::Pending)], String::new())
        })
    }

    /// Returns all targets and services that are not well, each as the event that made it so.
    fn unwell(&self) -> Vec<PastEvent> {
        let snapshot = self.live.snapshot();
        let event = |subject: Subject, verdict: Verdict, cause: Cause| {
            let time = snapshot.time(verdict.since());
            let change = [Some(State::Pending), Some(verdict.state())];
            PastEvent::new(0, millis(time), &subject, change, cause.to_string())
        };
        let targets = snapshot
            .readings(None)
            .filter(|reading| is_unwell(reading.verdict.state()));
        let targets = targets.map(|reading| {
            let id = snapshot.fleet.id_of(reading.target);
            event(Subject::Target(id), reading.verdict, reading.cause())
        });
        let services = snapshot
            .services()
            .filter(|reading| is_unwell(reading.verdict.state()));
        let services = services.map(|reading| {
            let id = ServiceId {
                target: snapshot.fleet.id_of(reading.target),
                service: reading.service.name.clone(),
            };
            event(Subject::Service(id), reading.verdict, reading.cause())
        });
        targets.chain(services).collect()
    }

    /// Returns who of these is well now, each as the event that made it so. Otherwise its outage would never end in the history.
    /// They were not well until `known_until`, ms since the Unix epoch.
    fn recovered(&self, unwell: HashMap<Subject, State>, known_until: u64) -> Vec<PastEvent> {
        let overview = self.live.overview();
        let recovered = unwell.into_iter().filter_map(|(subject, before)| {
            let known = overview.find(&subject)?;
            let state = known.verdict.state();
            let since = millis(overview.time(known.verdict.since()));
            let time = since.max(known_until);
            let change = [Some(before), Some(state)];
            (state == State::Up)
                .then(|| PastEvent::new(0, time, &subject, change, known.cause.to_string()))
        });
        recovered.collect()
    }
}

/// Returns those of the `unwell` whose list is unread, each as an event before `until` (ms since the Unix epoch): their outage
/// goes on.
fn unlisted(unwell: &HashMap<Subject, State>, fleet: &Fleet, until: u64) -> Vec<PastEvent> {
    let events = unwell.iter().filter_map(|(subject, &state)| {
        let target = subject.target();
        let list = fleet.unread_list_of(&target.group)?;
        let (change, time) = ([Some(State::Pending), Some(state)], until.saturating_sub(1));
        let event = || PastEvent::new(0, time, subject, change, list.to_string());
        fleet.find(target).is_none().then(event)
    });
    events.collect()
}

fn is_unwell(state: State) -> bool {
    !matches!(state, State::Up | State::Pending)
}

/// Returns who was not well when the history in `folder` ended, and in which state.
///
/// # Errors
/// If the disk fails.
pub fn unwell_at_end(folder: &Path) -> io::Result<HashMap<Subject, State>> {
    let mut unwell = HashMap::new();
    // The last file begins with all that was not well then.
    let last = files(folder)?.pop();
    for record in last.as_ref().map_or(Ok(Vec::new()), read)? {
        let Record::Event(event) = record else {
            continue;
        };
        match event.to.filter(|&state| is_unwell(state)) {
            Some(state) => unwell.insert(event.subject(), state),
            None => unwell.remove(&event.subject()),
        };
    }
    Ok(unwell)
}

/// Events of the past.
#[derive(Debug, Default)]
pub struct FoundEvents {
    /// Newest first.
    pub events: Vec<PastEvent>,
    /// When the file was begun that has the last of them: older events are there, or in earlier files.
    pub file: Option<u64>,
}

/// Finds the newest events of this time (ms since the Unix epoch) that are wanted, up to `most`. Files that were begun after
/// `newest_file` are left out.
///
/// # Errors
/// If the disk fails.
pub fn find(
    folder: &Path,
    newest_file: u64,
    time: Range<u64>,
    most: usize,
    is_wanted: impl Fn(&PastEvent) -> bool,
) -> io::Result<FoundEvents> {
    let mut found = FoundEvents::default();
    let files = files(folder)?;
    let is_early = |file: &&HistoryFile| file.begun <= newest_file && file.begun < time.end;
    for file in files.iter().rev().filter(is_early) {
        for record in read(file)?.into_iter().rev() {
            let Record::Event(event) = record else {
                continue;
            };
            // What happened just when recording began can be there twice.
            let is_known = found.events.last().is_some_and(|last| last.id == event.id);
            let is_complete = event.id != 0 && !is_known;
            if is_complete && time.contains(&event.time) && is_wanted(&event) {
                found.file = Some(file.begun);
                found.events.push(event);
                if found.events.len() == most {
                    return Ok(found);
                }
            }
        }
        if file.begun < time.start {
            break;
        }
    }
    Ok(found)
}

fn read(file: &HistoryFile) -> io::Result<Vec<Record>> {
    let mut records = Vec::new();
    file.visit(|record| records.push(record))?;
    Ok(records)
}

fn too_many() -> io::Error {
    io::Error::other("more changes at once than the disk takes")
}

fn now() -> u64 {
    millis(SystemTime::now())
}

/// Returns a time as ms since the Unix epoch.
fn millis(time: SystemTime) -> u64 {
    time.duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64
}

#[cfg(test)]
mod tests;
