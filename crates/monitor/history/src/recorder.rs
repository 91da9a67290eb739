//! The thread that records events. Times are in ms since the Unix epoch, by the wall clock.

use std::{
    collections::HashMap,
    convert::Infallible,
    io,
    ops::Range,
    sync::{
        Arc,
        atomic::Ordering::{Relaxed, Release},
        mpsc,
    },
    time::Duration,
};

use heartprobe_fleet::{Fleet, Origin};
use heartprobe_live::{
    events::{Subject, restates},
    snapshot::Live,
};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::{
    clock,
    hang::HangDetector,
    supervisor::{self, Duty},
    threads,
};
use heartprobe_storage::faults::WriteStatus;
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use prometheus::IntGauge;
use tokio::{
    runtime,
    sync::watch,
    time::{sleep, timeout},
};

use super::{
    HistoryBoard, HistoryEnd, HistoryFolder, PastEvent,
    backlog::Backlog,
    catch_up::{self, HistoryTopic},
    clock::ClockSetting,
    files::{HistoryWriter, MARK_INTERVAL, dated_files},
    parents::UnexplainedHosts,
    record::Record,
    restatements::Restatement,
};

/// How often the recorder reads the clock. A tick that is late by `PAUSED` means that the process was suspended.
const TICK: Duration = Duration::from_secs(1);
const PAUSED: Duration = Duration::from_secs(5);

/// How often the recorder polls for the first fleet, and how often it retries a failed disk.
const START_INTERVAL: Duration = Duration::from_millis(100);
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How many bytes are written at once.
const BATCH: usize = 1 << 20;

/// How long the end of the monitor waits for the last changes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// The threads that record changes, and that catch up from other monitors.
#[derive(Debug)]
pub struct History {
    detector: HangDetector,
    /// Dropped to end the threads.
    open: watch::Sender<()>,
    /// Disconnects when both have ended.
    ended: mpsc::Receiver<Infallible>,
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
        live.incidents.max_archive_bytes.get_or_init(|| folder.most / 2);
        let runtime = runtime::Builder::new_current_thread().enable_time().build()?;
        let (open, closed) = watch::channel(());
        let (end, ended) = mpsc::channel();
        let topic = live.extensions.board::<HistoryTopic>();
        if topic.peers().is_some() {
            let live = live.clone();
            let folder = folder.clone();
            let closed = closed.clone();
            let end = end.clone();
            supervisor::spawn("catch-up", Duty::Auxiliary, move || {
                threads::lower_priority();
                catch_up::run(&live, folder, &closed);
                drop(end);
            })?;
        }
        let board = live.extensions.board::<HistoryBoard>();
        board.is_starting.store(true, Release);
        let recorder = Recorder {
            topic,
            unexplained: UnexplainedHosts::default(),
            setting: board.clock.read(),
            board,
            live,
            status: WriteStatus::new(folder.path.clone(), "events"),
            folder,
            recorded: metrics.events_recorded(),
            are_new_recorded: false,
            closed,
        };
        let detector = HangDetector::default();
        let record = detector.observe(move || {
            // If the recorder starved, its backlog would overflow, and reports would lack outages.
            threads::yield_to_probers();
            // The recorder reports a disk that fails.
            let _ = crate::compat::upgrade::mark(&recorder.folder.path);
            supervisor::block_on(&runtime, recorder.run());
            drop(end);
        });
        supervisor::spawn("history", Duty::Auxiliary, record)?;
        Ok(Self { detector, open, ended })
    }

    /// Writes the remaining events, and waits up to a second for the disk.
    pub fn close(self) {
        drop(self.open);
        // A hung disk must not block the shutdown.
        self.detector.receive(&self.ended, CLOSE_TIMEOUT);
    }
}

/// What the recorder has waited for.
enum Next {
    /// The records of changes. There are none if nothing happens, or when the history is closed.
    Records(Vec<u8>),
    /// Nothing is known since this time: the monitor was paused, or the backlog has overflowed.
    Gap(u64),
    /// The clock was stepped.
    Stepped(ClockSetting),
}

struct Recorder {
    live: Arc<Live>,
    board: Arc<HistoryBoard>,
    /// The setting of the clock by which the file is written. A step takes effect only together with a [`Record::Start`].
    setting: ClockSetting,
    folder: HistoryFolder,
    status: WriteStatus,
    /// Until when all changes are on disk, Unix time.
    recorded: IntGauge,
    /// Whether the targets and services that are new since the last run have been recorded.
    are_new_recorded: bool,
    closed: watch::Receiver<()>,
    topic: Arc<HistoryTopic>,
    /// Empty outside of a cluster.
    unexplained: UnexplainedHosts,
}

impl Recorder {
    async fn run(mut self) {
        // Skip the events that add the first fleet. They would make every target look new after each restart.
        while !self.live.observed.probers.is_ready() {
            if self.is_closed_within(START_INTERVAL).await {
                return;
            }
        }
        while let Err(error) = self.record().await {
            self.board.has_begun.store(false, Relaxed);
            self.board.is_starting.store(false, Release);
            self.status.fail(&error);
            if self.is_closed_within(RETRY_INTERVAL).await {
                return;
            }
        }
    }

    async fn is_closed_within(&mut self, time: Duration) -> bool {
        timeout(time, self.closed.changed()).await.is_ok()
    }

    /// Records changes until the history is closed.
    async fn record(&mut self) -> io::Result<()> {
        self.status.begin();
        let folder = self.folder.clone();
        let clock = &self.board.clock;
        let (mut writer, known_until) =
            HistoryWriter::open(&folder.path, folder.most, clock.read().steady())?;
        let skew = dated_files(&folder.path)?.last().map_or(0, |last| last.skew);
        self.setting = clock.continue_from(known_until + skew, skew);
        let mut backlog = Backlog::open(&self.live, folder.most);
        let now = self.setting.now();
        let lost = (known_until + skew).saturating_sub(self.setting.skew).min(now);
        let at = now.max(lost + 1);
        if self.setting.skew == skew {
            writer.write(&self.begin(at, lost, Some(lost))?)?;
        } else {
            writer.begin(&self.begin(at, known_until, Some(lost))?, at + self.setting.skew)?;
        }
        self.are_new_recorded = true;
        self.board.has_begun.store(true, Relaxed);
        self.board.is_starting.store(false, Release);
        loop {
            let now = self.setting.now();
            // A new file restates the current verdicts, so older events must not follow in it.
            if writer.is_full() && !backlog.is_behind() {
                writer.mark_complete(now)?;
                writer.begin(&self.begin(now, now, None)?, now + self.setting.skew)?;
            }
            let missing = backlog.oldest().or_else(|| backlog.overflow());
            let complete = missing.map_or(now, |since| self.setting.wall(since));
            writer.mark_complete(complete)?;
            self.recorded.set((complete / 1_000) as i64);
            supervisor::progress();
            self.status.succeed();
            if self.closed.has_changed().is_err() && missing.is_none() {
                return Ok(());
            }
            let next = self.next(&mut backlog, writer.is_synced()).await?;
            self.status.begin();
            match next {
                Next::Records(records) => writer.write(&records)?,
                Next::Gap(since) => {
                    backlog.restart();
                    let at = self.setting.now().max(since + 1);
                    // However short the gap is, a peer that has none must have the better record.
                    if let Some(peers) = self.topic.peers() {
                        peers.sample(at, false);
                    }
                    writer.write(&self.begin(at, since, Some(since))?)?;
                }
                Next::Stepped(setting) => self.follow_step(setting, &mut writer)?,
            }
        }
    }

    /// Switches to the new setting after a step of the wall clock, without losing an event.
    fn follow_step(&mut self, new: ClockSetting, writer: &mut HistoryWriter) -> io::Result<()> {
        let old = std::mem::replace(&mut self.setting, new);
        let moment = clock::monotonic();
        let before = old.wall(moment);
        let at = new.wall(moment);
        if new.skew == old.skew {
            return writer.write(&self.begin(at, before, None)?);
        }
        // Rounding must not look like a gap.
        let seamless = Some(at + new.skew - old.skew)
            .filter(|time| time.abs_diff(before) < clock::MIN_STEP_MS);
        let before = seamless.unwrap_or(before);
        writer.mark_complete(before)?;
        writer.begin(&self.begin(at, before, None)?, at + new.skew)
    }

    /// Waits for changes, but only for a tick unless the file `is_synced`.
    async fn next(&mut self, backlog: &mut Backlog, is_synced: bool) -> io::Result<Next> {
        for _ in 0..MARK_INTERVAL.as_secs() / TICK.as_secs() {
            let setting = self.board.clock.read();
            if setting.differs_from(self.setting) {
                return Ok(Next::Stepped(setting));
            }
            self.setting = setting;
            if let Some(since) = backlog.overflow() {
                tracing::warn!(
                    folder = %self.folder.path.display(),
                    "more changes came at once than the disk takes, so the history has a gap. Check the load of the disk"
                );
                // The events that were recorded last may have the same millisecond.
                return Ok(Next::Gap(self.setting.wall(since) + 1));
            }
            let began = clock::monotonic();
            let before = setting.wall(began);
            // Peers must not copy a period whose events are not written yet.
            if let Some(peers) = self.topic.peers().filter(|_| !backlog.is_behind()) {
                peers.sample(before, self.live.whole_fleet().unread.is_empty());
            }
            let is_woken = tokio::select! {
                () = backlog.wait() => true,
                _ = self.closed.changed() => true,
                () = sleep(TICK) => false,
            };
            if was_suspended(began..clock::monotonic(), backlog) {
                return Ok(Next::Gap(before));
            }
            if is_woken || !is_synced || self.unexplained.is_due(before) {
                break;
            }
        }
        let mut records = Vec::new();
        while let Some(event) = backlog.pop() {
            let mut past = PastEvent::from(&*event);
            let time = self.setting.wall(event.at);
            // The clock was stepped between the event and now.
            if past.time.abs_diff(time) >= clock::MIN_STEP_MS {
                past.time = time;
            }
            if event.is_restated {
                past.id = 0;
            }
            records.extend(self.encode(past)?);
            if records.len() >= BATCH {
                return Ok(Next::Records(records));
            }
        }
        if self.unexplained.is_due(self.setting.now()) {
            records.extend(self.explain()?);
        }
        Ok(Next::Records(records))
    }

    /// Returns the records of the hosts that have turned out to be behind a dead parent.
    fn explain(&mut self) -> io::Result<Vec<u8>> {
        let mut records = Vec::new();
        for event in self.unexplained.explain(&self.live, self.setting.now()) {
            records.extend(Record::Event(event).encode()?);
        }
        Ok(records)
    }

    /// Encodes an event. If discovery added the target, the cause says so, because reports allow such targets time to boot.
    fn encode(&mut self, mut event: PastEvent) -> io::Result<Vec<u8>> {
        if self.topic.peers().is_some() {
            self.unexplained.follow(&event, &self.live.whole_fleet());
        }
        if (event.from, event.to, &event.service) == (None, Some(State::Pending), &None) {
            let fleet = self.live.whole_fleet();
            let target = fleet.find(event.subject().target());
            let target = target.and_then(|index| fleet.target(index));
            if target.is_some_and(|target| target.origin == Origin::Listed) {
                event.cause = Cause::Discovered.words().into();
                event.facts = Cause::Discovered.facts();
            }
        }
        Record::Event(event).encode()
    }

    /// Returns the records that resume recording `at` a time. `known_until` is when recording stopped, by the clock setting of that
    /// time. If events were missed in between, `lost` is the same moment by the current setting.
    fn begin(&mut self, at: u64, known_until: u64, lost: Option<u64>) -> io::Result<Vec<u8>> {
        let mut records = Record::Start { at, known_until }.encode()?;
        let overview = self.live.overview();
        let mut states = Restatement::of_verdicts(&overview, self.setting);
        let fleet = overview.fleet;
        let mut unwell = HashMap::new();
        if lost.is_some() || !fleet.unread.is_empty() {
            unwell = HistoryEnd::read(&self.folder.path)?.unwell;
            let mut events = unlisted(&unwell, &fleet, lost.unwrap_or(at));
            if let Some(lost) = lost {
                events.extend(self.recovered(&unwell, lost));
            }
            states.extend(events.into_iter().map(Restatement::from));
        }
        states.sort_by_cached_key(|event| event.time);
        // Changes during the gap become listed events. They reuse the ids of the missed events, of which there were at least as many.
        let newest = self.live.whole_events().sequence();
        // With shards, a start gives the verdicts of the last run new timestamps.
        let is_sharded_start = !self.are_new_recorded && self.live.shared.get().is_some();
        let is_restated = |event: PastEvent| {
            let states = unwell.get(&event.subject()).zip(event.to);
            states.is_some_and(|(&last, new)| restates(last, new))
        };
        let in_gap = states
            .iter_mut()
            .rev()
            .filter(|state| !(is_sharded_start && state.event(&fleet).is_some_and(is_restated)));
        let in_gap = in_gap.filter(|event| lost.is_some_and(|lost| event.time >= lost));
        (0..=newest).rev().zip(in_gap).for_each(|(id, event)| event.id = id);
        let additions = self.additions(at);
        let states = states.iter().filter_map(|state| state.event(&fleet));
        for event in additions.into_iter().chain(states) {
            records.extend(self.encode(event)?);
            // A huge outage must not push all older events out of the history.
            if records.len() as u64 > self.folder.most / 4 {
                return Ok(records);
            }
        }
        records.extend(self.explain()?);
        Ok(records)
    }

    /// Returns an "added" event at `at` for each target and service that is new since the last run,
    /// unless these are already recorded. The last run knew only its shard, so with shards the
    /// peers' record has these events instead.
    fn additions(&self, at: u64) -> Vec<PastEvent> {
        if self.are_new_recorded || self.live.shared.get().is_some() {
            return Vec::new();
        }
        let last_run = &self.live.last_run;
        let targets = last_run.new_targets.get().into_iter().flatten().cloned();
        let services = last_run.new_services.get().into_iter().flatten().cloned();
        let new = targets.map(Subject::Target).chain(services.map(Subject::Service));
        new.map(|new| PastEvent::with_text(0, at, &new, [None, Some(State::Pending)], "")).collect()
    }

    /// Returns a recovery event for each subject that was `unwell` at `known_until` and is up now. Without that event, the outage
    /// would never end in the history.
    fn recovered(&self, unwell: &HashMap<Subject, State>, known_until: u64) -> Vec<PastEvent> {
        let overview = self.live.overview();
        let recovered = unwell.iter().filter_map(|(subject, &before)| {
            let known = overview.find(subject)?;
            let state = known.verdict.state();
            let since = self.setting.wall(known.verdict.since());
            let time = since.max(known_until);
            let change = [Some(before), Some(state)];
            (state == State::Up).then(|| PastEvent::new(0, time, subject, change, &known.cause))
        });
        recovered.collect()
    }
}

/// Restates, just before `until`, the `unwell` subjects that are missing only because their discovery source is unread. Their
/// outages continue.
fn unlisted(unwell: &HashMap<Subject, State>, fleet: &Fleet, until: u64) -> Vec<PastEvent> {
    let events = unwell.iter().filter_map(|(subject, &state)| {
        let target = subject.target();
        let list = fleet.unread_list_of(&target.group)?;
        let change = [Some(State::Pending), Some(state)];
        let time = until.saturating_sub(1);
        let event = || PastEvent::with_text(0, time, subject, change, &list.to_string());
        fleet.find(target).is_none().then(event)
    });
    events.collect()
}

/// Returns whether the process was suspended during a `tick`. An event from the middle of a long tick shows that only the recorder
/// was kept waiting.
pub(super) fn was_suspended(tick: Range<Moment>, backlog: &mut Backlog) -> bool {
    let margin = 2 * TICK.as_nanos() as u64;
    Duration::from_nanos(tick.end.since(tick.start)) > TICK + PAUSED
        && !backlog.has_event_in(&(tick.start + margin..tick.end.saturating_sub(margin)))
}
