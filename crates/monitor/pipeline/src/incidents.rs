//! Drives the tracker of incidents, on a thread of its own: however large an outage is, pings and verdicts do not wait for it.
//!
//! It reads the verdicts and not the events, of which a large outage has more than any reader is guaranteed to get.
//!
//! After a pause of over 10 s, a lone monitor waits for new pings before it updates its incidents:
//! 7 s by default, and at most 20 s. With a longer `interval`, a host that recovered during the
//! pause can still page. An update that takes over 10 s counts as a pause, but every wait ends in
//! an update.
//!
//! If the disk is slow at the start, the thread waits for the incidents of the last run, because a
//! running tracker cannot take them in. That wait is limited, or a dead disk would hide outages.
//! Incidents that are read later still go into the history, as ended.

mod changes;
mod delays;
mod excused;
mod gray;
mod obstacles;
mod pauses;
mod register_file;
mod saved_paths;
mod silences;
mod storage;
mod vetoes;
mod view;

use std::{
    convert::Infallible,
    io,
    path::{Path, PathBuf},
    sync::{Arc, mpsc},
    time::{Duration, Instant},
};

use heartprobe_cluster::{
    faults::{FaultSource, Faults},
    outages::OutageBoard,
};
use heartprobe_feature::worker::Worker;
use heartprobe_incidents::{
    Changes, FleetView as _, Incident, IncidentKind, Role, Severity, Step, Tracker, text::Locale,
};
use heartprobe_live::{incidents::archive, parent_windows::CutBoard, snapshot::Live};
use heartprobe_metrics::{MonitorMetrics, Unfit};
use heartprobe_os::{
    clock,
    supervisor::{self, Duty},
    threads,
};
use heartprobe_storage::faults;

pub(crate) use self::obstacles::Obstacles;
use self::{
    changes::ChangeFinder,
    gray::GrayFailures,
    pauses::PauseWait,
    storage::{EarlierIncidents, IncidentReading, IncidentStorage},
    vetoes::UnsignedVetoes,
    view::LiveView,
};
use crate::{cluster::ClusterView, unwatched::Unwatched};

/// The time between two steps while verdicts change, and while none does.
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

/// Steps take long in a large fleet. So the time between two is at least so many times that of a step: while verdicts change, up to
/// [`IDLE_INTERVAL`], and while none does, up to four times that.
/// In a large fleet some verdict always changes, so it takes one step a second.
const BUSY_FACTOR: u32 = 10;
const IDLE_FACTOR: u32 = 19;

/// How often the tracker reads all hosts that are not well, whatever has changed. A verdict that changes twice during a step could
/// otherwise stay misread.
const FULL_READ_INTERVAL: Duration = Duration::from_secs(10);
const LARGE_FLEET_FULL_READ_INTERVAL: Duration = Duration::from_mins(1);

/// How long a stop waits for the last step. Without that step, the next run continues with incidents that are a few seconds older.
const EXIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The files in which features keep the faults behind their findings, and their content.
const FINDING_FILES: [(IncidentKind, &str, &str); 3] = [
    (IncidentKind::Job, "jobs.json.gz", "runs of jobs"),
    (IncidentKind::Job, "jobs-recent.json.gz", "runs of jobs"),
    (IncidentKind::Certificate, "certificates.json.gz", "certificates"),
];

/// Publishes the incidents of the last run, and starts the thread.
pub async fn start(
    live: Arc<Live>,
    metrics: Arc<MonitorMetrics>,
    cluster: Option<Arc<ClusterView>>,
    storage: Option<&Path>,
    locale: Locale,
) -> io::Result<Worker> {
    let mut reading = None;
    if let Some(storage) = storage {
        let folder = live.incidents.folder.get_or_init(|| storage.join(archive::FOLDER));
        reading = Some(IncidentReading::start(folder).await);
    }
    live.incidents.page_url.get_or_init(|| locale.url.clone());
    live.incidents.locale.get_or_init(|| locale.clone());
    let storage = storage.map(Path::to_owned);
    let driver =
        move |reading| IncidentDriver::new(live, metrics, cluster, storage, locale, reading);
    if reading.as_mut().is_none_or(IncidentReading::poll) {
        let driver = driver(reading);
        return Worker::with_duty("incidents", Duty::Vital, EXIT_TIMEOUT, move |stopped| {
            driver.run(&stopped);
        });
    }
    Worker::with_duty("incidents", Duty::Vital, EXIT_TIMEOUT, move |stopped| {
        while supervisor::receive(&stopped, BUSY_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
            if reading.as_mut().is_none_or(|reading| reading.poll() || reading.gives_up()) {
                return driver(reading).run(&stopped);
            }
        }
    })
}

struct IncidentDriver {
    live: Arc<Live>,
    metrics: Arc<MonitorMetrics>,
    cluster: Option<Arc<ClusterView>>,
    tracker: Tracker,
    /// The monitor's storage folder.
    folder: Option<PathBuf>,
    storage: Option<IncidentStorage>,
    gray: GrayFailures,
    unwatched: Unwatched,
    vetoes: UnsignedVetoes,
    finder: ChangeFinder,
    last_full_read: Instant,
    started: Instant,
    has_judged: bool,
    /// Whether there was a last run, whose hosts may be unknown.
    has_lost_past: bool,
}

impl IncidentDriver {
    /// Continues with the incidents that have been read, and publishes them.
    fn new(
        live: Arc<Live>,
        metrics: Arc<MonitorMetrics>,
        cluster: Option<Arc<ClusterView>>,
        folder: Option<PathBuf>,
        locale: Locale,
        reading: Option<IncidentReading>,
    ) -> Self {
        let board = &live.incidents;
        let (earlier, mut storage) =
            reading.map(|reading| reading.finish(board.max_archive_bytes.clone())).unzip();
        let EarlierIncidents { open, is_unread, ended } = earlier.unwrap_or_default();
        let has_state = open.is_some();
        let (saved, paths) = open.map(|open| (open.incidents, open.paths)).unzip();
        let ids = ended.iter().map(|incident| incident.headline.id.clone());
        let tracker = Tracker::new(locale, saved, ids.collect());
        board.publish(tracker.open(), ended);
        if has_state && let Some(storage) = &mut storage {
            storage.set_saved(tracker.open());
        }
        let gray = GrayFailures::new(
            paths.unwrap_or_default(),
            &tracker.open(),
            &live,
            clock::unix_millis(),
        );
        Self {
            has_lost_past: is_unread || folder.as_deref().and_then(faults::lost).is_some(),
            unwatched: Unwatched::new(metrics.clone(), cluster.clone()),
            live,
            metrics,
            cluster,
            tracker,
            folder,
            storage,
            gray,
            vetoes: UnsignedVetoes::default(),
            finder: ChangeFinder::default(),
            last_full_read: Instant::now(),
            started: Instant::now(),
            has_judged: false,
        }
    }

    /// Runs until the monitor stops.
    fn run(mut self, stopped: &mpsc::Receiver<Infallible>) {
        threads::yield_to_probers();
        let mut seen = 0;
        let mut busy_until = Instant::now();
        let mut idle_until = Instant::now();
        let mut windows = self.live.maintenance.follow();
        let mut pause = PauseWait::new(clock::boot_time());
        while supervisor::receive(stopped, BUSY_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
            // In a cluster, the votes of the other monitors are fresh.
            if self.cluster.is_none()
                && pause.waits(&self.live.whole_fleet().classes, clock::boot_time())
            {
                continue;
            }
            let sequence = self.live.whole_events().sequence();
            let began = Instant::now();
            let is_busy = seen != sequence
                || self.tracker.is_waiting()
                || self.gray.is_restoring()
                || windows.has_changed().unwrap_or(false);
            if began >= if is_busy { busy_until } else { idle_until } {
                windows.mark_unchanged();
                self.step();
                let took = began.elapsed();
                seen = sequence;
                busy_until = began
                    + if self.live.whole_fleet().is_large() {
                        IDLE_INTERVAL
                    } else {
                        (took * BUSY_FACTOR).min(IDLE_INTERVAL)
                    };
                idle_until = began + (took * IDLE_FACTOR).clamp(IDLE_INTERVAL, 4 * IDLE_INTERVAL);
            }
        }
        if self.has_judged
            && let Some(storage) = &mut self.storage
        {
            storage.save_last(&self.tracker, &|| {
                self.gray.save_last(&self.live, clock::unix_millis())
            });
        }
    }

    fn role(&self) -> Role {
        let probers = &self.live.observed.probers;
        // An unfit monitor goes on: its verdicts are late or `unknown`, but never wrong.
        if !probers.is_ready()
            || probers.stall(Instant::now()).is_some()
            || self.live.whole_fleet().groups.is_empty()
        {
            return Role::Unable;
        }
        self.cluster.as_ref().map_or(Role::Alone, |cluster| cluster.role())
    }

    /// Passes on what is wrong with the storage folder, for the warning `storage`.
    fn report_storage(&self) {
        if let Some(folder) = &self.folder {
            let board = self.live.extensions.board::<Faults>();
            board.set(FaultSource::UnsavedState, faults::unsaved(folder));
            board.set(FaultSource::LostState, faults::lost(folder));
        }
    }

    /// Returns the kinds of findings that have a file in this condition.
    fn kinds_with(&self, condition: fn(&Path) -> bool) -> Vec<IncidentKind> {
        let kinds = FINDING_FILES.into_iter().filter_map(|(kind, name, _)| {
            condition(&self.folder.as_ref()?.join(name)).then_some(kind)
        });
        kinds.collect()
    }

    /// Reports the missing files that have cost an incident. Any other may never have existed.
    fn report_missing_files(&self, ended: &[Arc<Incident>]) {
        let Some(folder) = &self.folder else { return };
        for incident in ended.iter().filter(|incident| incident.withdrawn > 0) {
            for (kind, name, content) in FINDING_FILES {
                let file = folder.join(name);
                if kind == incident.headline.kind
                    && faults::was_absent(&file)
                    && faults::report_loss(&file, content)
                {
                    let path = file.display();
                    tracing::warn!(%path, "{path} is missing, so the {content} of the last run are lost");
                }
            }
        }
    }

    fn step(&mut self) {
        // Before the fleet is read, which may be empty until the monitor is ready.
        let role = self.role();
        let board = &self.live.incidents;
        let now = clock::monotonic();
        let time = clock::unix_millis();
        let fitness = &self.metrics.fitness;
        fitness.set_tracking(role != Role::Unable);
        let may_lose_reports = fitness.has(Unfit::LinkDown) || fitness.has(Unfit::ReceiveOverflow);
        for extension in self.live.extensions.all().iter() {
            extension.set_able_to_judge(time, role != Role::Unable && !may_lose_reports);
        }
        let mut overview = self.live.overview();
        let settings = board.settings.load_full();
        self.vetoes.overrule(&mut overview);
        let cuts = self.live.extensions.board::<CutBoard>();
        if cuts.update(&overview, now) {
            self.finder = ChangeFinder::default();
        }
        if role == Role::Unable && self.has_judged && self.cluster.is_some() {
            self.gray.isolated = Some(Instant::now());
        }
        self.gray.refresh(&self.live, &overview, &settings, Instant::now(), time);
        let changed = self.gray.take_changed();
        let mut view = LiveView::new(
            overview,
            &self.live,
            &self.gray,
            &self.unwatched,
            time,
            self.started.elapsed(),
        );
        view.has_lost_past = self.has_lost_past;
        self.report_storage();
        // Before the findings are read, which lack the content of such a file.
        view.unread_kinds = self.kinds_with(faults::is_unread);
        view.absent_kinds = self.kinds_with(faults::was_absent);
        let interval = if view.fleet().is_large() {
            LARGE_FLEET_FULL_READ_INTERVAL
        } else {
            FULL_READ_INTERVAL
        };
        if self.last_full_read.elapsed() >= interval {
            self.finder = ChangeFinder::default();
            self.last_full_read = Instant::now();
        }
        if role == Role::Unable {
            // The tracker reads nothing now, so it must read everything afterwards.
            self.finder = ChangeFinder::default();
        } else {
            view.find_changes(&mut self.finder, &changed);
        }
        let revision = self.tracker.revision();
        let peers = board.peers(now);
        let step = Step { view: &view, settings: &settings, now, time, role, peers: &peers };
        let mut changes = self.tracker.step(&step);
        self.report_missing_files(&changes.ended);
        board.keep_domains_of(view.fleet());
        board.add_missed(&self.tracker.open(), &mut changes.ended);
        // The file tells the next run that the hosts have been judged.
        self.has_judged |= role != Role::Unable;
        if self.has_judged
            && let Some(storage) = &mut self.storage
        {
            storage.save(&self.tracker, &changes, view.fleet().is_large(), &|| {
                self.gray.save(&self.live, time)
            });
            changes.ended.extend(storage.end_late(|late| self.tracker.end_late(late, &step)));
        }
        log(&changes);
        if self.tracker.revision() != revision {
            board.paging.store(self.tracker.paging().into());
        }
        if role != Role::Alone {
            let outages = (role != Role::Unable).then(|| self.tracker.share());
            self.live.extensions.board::<OutageBoard>().set(outages.unwrap_or_default());
        }
        let open = self.tracker.open();
        silences::log_changes(&self.live, open.iter().chain(&changes.ended));
        board.publish(open, changes.ended);
        silences::follow_incidents(&self.live, time);
    }
}

fn log(changes: &Changes) {
    for incident in &changes.opened {
        let id = &incident.headline.id;
        let summary = &incident.summary;
        if incident.headline.severity == Severity::Info {
            tracing::info!(incident = %id, "incident opened: {summary}");
        } else {
            tracing::warn!(incident = %id, "incident opened: {summary}");
        }
    }
    for incident in &changes.ended {
        tracing::info!(incident = %incident.headline.id, "incident ended: {}", incident.summary);
    }
}
