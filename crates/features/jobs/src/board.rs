//! The jobs and their last runs. A prober records reports here, so that takes no lock. Times are in ms since the Unix epoch.

mod reports;
mod saves;
mod survey;

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap, HashSet},
    net::IpAddr,
    ops::Range,
    ptr,
    sync::{
        Arc, Mutex,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use heartprobe_fleet::Fleet;
use heartprobe_rows::key_id::SharedKeyId;
use heartprobe_values::host_name;
use probe_common::siphash::identity;

pub use self::{
    reports::HttpReport,
    saves::{REFRESH_INTERVAL, SaveProgress},
    survey::JobReading,
};
use self::{reports::IncomingOutput, survey::Survey};
use crate::{JobRecord, ListeningCoverage, WallClock, job::Job};

/// A longer time between two calls of [`JobBoard::listen`] means that the monitor was paused.
const MAX_PAUSE: Duration = Duration::from_secs(10);

/// What outlives the monitor.
#[derive(Debug, Default)]
pub struct SavedJobs {
    /// When reports could be received.
    pub coverage: ListeningCoverage,
    /// By [`Job::id`].
    pub records: BTreeMap<String, Arc<JobRecord>>,
    /// Whether the machine has run since, so that a step of its clock can be measured.
    pub is_same_boot: bool,
    /// Whether the monitor was killed, so that it may have listened until its next save was due.
    pub was_killed: bool,
}

/// The records that a reader of [`JobBoard::changes`] has got.
#[derive(Debug, Default)]
pub struct SeenRecords {
    version: u64,
    records: Vec<Arc<JobRecord>>,
}

/// It is shared by the tables before and after a reload, so no report is lost meanwhile.
#[derive(Debug, Default)]
struct SharedRecord {
    current: ArcSwap<JobRecord>,
    /// The [`JobBoard::version`] of its last change.
    version: AtomicU64,
    incoming: ArcSwap<IncomingOutput>,
    /// The key of its last report by UDP.
    key: SharedKeyId,
}

#[derive(Clone, Debug)]
struct Entry {
    job: Arc<Job>,
    record: Arc<SharedRecord>,
}

#[derive(Debug, Default)]
struct JobTable {
    /// In the order of the configuration.
    jobs: Vec<Entry>,
    by_id: HashMap<String, Entry>,
    by_identity: HashMap<[u64; 2], Entry>,
}

impl JobTable {
    /// Accepts these spellings of each host's name, with and without its domain, which hosts often
    /// omit. An alias that several hosts have stands for none, and earlier identities stay.
    fn add_aliases<const N: usize>(
        &mut self,
        fleet: Option<&Fleet>,
        spell: fn(&str) -> [Cow<'_, str>; N],
    ) {
        let mut aliases: HashMap<[u64; 2], Vec<&Entry>> = HashMap::new();
        for entry @ Entry { job, .. } in &self.jobs {
            let plain = fleet.and_then(|fleet| job.plain_host(fleet));
            let Some(host) = plain.or(job.host.as_deref()) else {
                continue;
            };
            let is_name = host.parse::<IpAddr>().is_err();
            let short = host.split_once('.').map(|(short, _)| short);
            let names = [Some(host), if is_name { short } else { None }];
            let [_, job] = job.identity();
            for name in names.into_iter().flatten().flat_map(spell) {
                let owners = aliases.entry([identity(&name), job]).or_default();
                if owners.last().is_none_or(|last| !ptr::eq(*last, entry)) {
                    owners.push(entry);
                }
            }
        }
        for (identity, entries) in aliases {
            if let [entry] = *entries {
                self.by_identity.entry(identity).or_insert_with(|| entry.clone());
            }
        }
    }
}

/// All jobs. Each record follows a step of the clock when it is next used, so no reader sees times of two clocks.
#[derive(Debug)]
pub struct JobBoard {
    /// Which changes are on disk.
    pub saves: SaveProgress,
    table: ArcSwap<JobTable>,
    coverage: ArcSwap<ListeningCoverage>,
    /// Whether the monitor could receive reports at the last call of [`JobBoard::listen`].
    is_listening: AtomicBool,
    /// Whether this run has listened, so that the coverage has its start.
    has_listened: AtomicBool,
    version: AtomicU64,
    /// Only readers take this lock.
    survey: Mutex<Survey>,
    clock: fn() -> WallClock,
}

impl Default for JobBoard {
    fn default() -> Self {
        Self {
            saves: SaveProgress::default(),
            table: ArcSwap::default(),
            coverage: ArcSwap::default(),
            is_listening: false.into(),
            has_listened: false.into(),
            version: 0.into(),
            survey: Mutex::default(),
            clock: WallClock::read,
        }
    }
}

impl JobBoard {
    #[cfg(test)]
    pub fn configure(&self, jobs: &[Arc<Job>], now: u64) {
        self.configure_in(None, jobs, now);
    }

    /// Sets the jobs at `now`. One with a new rhythm is expected from now on. Reports under a plain
    /// name count for the host that the name means in this fleet.
    pub(crate) fn configure_in(&self, fleet: Option<&Fleet>, jobs: &[Arc<Job>], now: u64) {
        let old = self.table.load();
        let mut table = JobTable::default();
        for job in jobs {
            let known = old.by_id.get(&job.id()).map(|old| old.record.clone());
            let entry = Entry { job: job.clone(), record: known.unwrap_or_default() };
            self.update(&entry, |record| record.expect(&job.schedule, now));
            table.by_id.insert(job.id(), entry.clone());
            table.by_identity.insert(job.identity(), entry.clone());
            table.jobs.push(entry);
        }
        table.add_aliases(fleet, |name| [name.into()]);
        table.add_aliases(fleet, host_name::usual_spellings);
        self.table.store(table.into());
        self.version.fetch_add(1, SeqCst);
    }

    /// Continues at `now` with what the last run has saved. To be called after the first [`JobBoard::configure_in`].
    pub fn restore(&self, mut saved: SavedJobs, now: u64) {
        let clock = WallClock { now, ..(self.clock)() };
        let stopped = saved.coverage.end();
        let coverage = &mut saved.coverage;
        if !saved.is_same_boot {
            coverage.reboot(clock);
        }
        coverage.follow(clock);
        if saved.was_killed {
            // What it saved was up to a second old.
            let resumed = self.current_coverage().start().unwrap_or(now);
            coverage.doubt_end(resumed, REFRESH_INTERVAL.as_millis() as u64 + 1_000);
        }
        self.change_coverage(|current| current.prepend(&saved.coverage));
        for entry in &self.table.load().jobs {
            if let Some(earlier) = saved.records.remove(&entry.job.id()) {
                let mut earlier = Arc::unwrap_or_clone(earlier);
                if !saved.is_same_boot {
                    earlier.reboot(clock, stopped);
                }
                earlier.follow(&entry.job.schedule, clock);
                earlier.expect(&entry.job.schedule, now);
                self.update(entry, |record| {
                    let received = std::mem::replace(record, earlier.clone());
                    record.merge(&received);
                });
            }
        }
    }

    /// Returns what the next run needs.
    pub fn save(&self) -> SavedJobs {
        SavedJobs {
            coverage: self.current_coverage(),
            records: self.records().into_iter().collect(),
            ..SavedJobs::default()
        }
    }

    /// Notes whether reports can be received at `now`. To be called every few seconds.
    pub fn listen(&self, now: u64, is_able: bool) {
        if is_able {
            self.change_coverage(|coverage| self.extend(coverage, now));
            self.has_listened.store(true, Relaxed);
        }
        self.is_listening.store(is_able, Relaxed);
    }

    fn extend(&self, coverage: &mut ListeningCoverage, now: u64) {
        let is_paused = now.saturating_sub(coverage.end()) >= MAX_PAUSE.as_millis() as u64;
        coverage.extend(now, self.is_listening.load(Relaxed) && !is_paused);
    }

    /// Returns when reports could be received, for other monitors; `None` while this one starts.
    pub fn coverage(&self) -> Option<Arc<ListeningCoverage>> {
        self.has_listened.load(Relaxed).then(|| self.current_coverage().into())
    }

    /// Takes in the coverage of another monitor, whose clock is so many ms ahead.
    pub fn hear_coverage(&self, other: &ListeningCoverage, offset: i64) {
        self.change_coverage(|coverage| coverage.merge(other, offset));
    }

    /// Returns when reports could be received.
    pub fn current_coverage(&self) -> ListeningCoverage {
        let mut coverage = ListeningCoverage::clone(&self.coverage.load());
        coverage.follow((self.clock)());
        coverage
    }

    fn change_coverage(&self, change: impl Fn(&mut ListeningCoverage)) {
        self.coverage.rcu(|coverage| {
            let mut coverage = ListeningCoverage::clone(coverage);
            coverage.follow((self.clock)());
            change(&mut coverage);
            coverage
        });
    }

    /// Takes in what another monitor knows of a job.
    pub fn hear(&self, id: &str, other: &JobRecord) {
        let table = self.table.load();
        let Some(entry) = table.by_id.get(id) else {
            return;
        };
        self.update(entry, |record| {
            record.merge(other);
            record.adopt_maintenance(&entry.job.schedule, other, (self.clock)().now);
        });
        // The other monitor got the job later, and has ignored it until now. A new allocation is announced again.
        if entry.record.current.load().knows_more_than(other) {
            entry.record.current.rcu(|known| JobRecord::clone(known));
            self.version.fetch_add(1, SeqCst);
        }
    }

    /// Notes which jobs are in maintenance at `now`, and for which period.
    pub fn set_maintenance(&self, period_of: &dyn Fn(&Job) -> Option<Range<u64>>, now: u64) {
        for entry in &self.table.load().jobs {
            if let Some(period) = period_of(&entry.job) {
                self.update(entry, |record| {
                    record.begin_maintenance(&entry.job.schedule, period.clone());
                });
            } else if entry.record.current.load().is_in_maintenance(now) {
                self.update(entry, |record| record.end_maintenance(now));
            }
        }
    }

    /// Changes a record, and returns its version. An unchanged record keeps its allocation, so that a pointer comparison detects
    /// changes.
    fn update(
        &self,
        Entry { job, record: shared }: &Entry,
        mut change: impl FnMut(&mut JobRecord),
    ) -> u64 {
        let mut is_changed = false;
        shared.current.rcu(|known| {
            let mut record = JobRecord::clone(known);
            record.follow(&job.schedule, (self.clock)());
            change(&mut record);
            record.give_up_runs(&job.schedule, job.host.is_some());
            is_changed = record != **known;
            if is_changed { record.into() } else { known.clone() }
        });
        if is_changed {
            shared.version.fetch_max(self.version.fetch_add(1, SeqCst) + 1, SeqCst);
        }
        shared.version.load(SeqCst)
    }

    fn record(&self, entry: &Entry, clock: WallClock) -> Arc<JobRecord> {
        if entry.record.current.load().lags(clock) {
            self.update(entry, |_| {});
        }
        entry.record.current.load_full()
    }

    /// Returns a number that grows with every change. Records that are read later have that change.
    pub fn version(&self) -> u64 {
        self.version.load(SeqCst)
    }

    /// Returns the number of jobs.
    pub fn count(&self) -> usize {
        self.table.load().jobs.len()
    }

    /// Returns whether no job is configured.
    pub fn is_empty(&self) -> bool {
        self.count() == 0
    }

    /// Returns the job with this [`Job::identity`].
    pub fn job(&self, identity: [u64; 2]) -> Option<Arc<Job>> {
        Some(self.table.load().by_identity.get(&identity)?.job.clone())
    }

    /// Returns the record of each job, by [`Job::id`].
    pub fn records(&self) -> Vec<(String, Arc<JobRecord>)> {
        self.changes(&mut SeenRecords::default())
    }

    /// Returns the records that are not among those `seen`, by [`Job::id`], and adds them there.
    pub fn changes(&self, seen: &mut SeenRecords) -> Vec<(String, Arc<JobRecord>)> {
        let version = self.version();
        let mut changes = Vec::new();
        if std::mem::replace(&mut seen.version, version) == version {
            return changes;
        }
        let before = std::mem::take(&mut seen.records);
        let clock = (self.clock)();
        let known: HashSet<_> = before.iter().map(Arc::as_ptr).collect();
        for entry in &self.table.load().jobs {
            let record = self.record(entry, clock);
            if !known.contains(&Arc::as_ptr(&record)) {
                changes.push((entry.job.id(), record.clone()));
            }
            seen.records.push(record);
        }
        changes
    }
}

#[cfg(test)]
mod tests;
