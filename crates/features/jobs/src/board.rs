//! The jobs and their last runs. A prober records reports here, so that takes no lock. Times are in ms since the Unix epoch.

mod saves;

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Relaxed, SeqCst},
        },
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use heartprobe_agent::beats::job::{Outcome, RunReport, UNSAVED, is_job_message, job_identity};
use heartprobe_fleet::LabelSet;
use heartprobe_incidents::Severity;
use heartprobe_os::clock;
use heartprobe_rows::BeatReceiver;
use probe_common::{
    beat::{Beat, BeatFate},
    siphash::identity,
    wire::Message,
};

pub use self::saves::{REFRESH_INTERVAL, SaveProgress};
use crate::{Coverage, JobRecord, JobSchedule, JobStatus, WallClock};

/// A longer time between two calls of [`JobBoard::listen`] means that the monitor was paused.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// A configured job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Its name, which has no `/`.
    pub name: String,
    /// The only host whose reports count; `None`: any.
    pub host: Option<String>,
    /// When it is expected.
    pub schedule: JobSchedule,
    /// The severity of its incidents.
    pub severity: Severity,
    /// Labels of its incidents and series.
    pub labels: LabelSet,
}

impl Job {
    /// Returns `NAME` or `HOST/NAME`.
    pub fn id(&self) -> String {
        self.host
            .as_ref()
            .map_or_else(|| self.name.clone(), |host| format!("{host}/{}", self.name))
    }

    /// Returns the identities of its host, or 0, and of its name.
    pub fn identity(&self) -> [u64; 2] {
        [
            self.host.as_deref().map_or(0, identity),
            job_identity(&self.name),
        ]
    }
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.host
            .as_ref()
            .map_or(Ok(()), |host| write!(f, " on {host}"))
    }
}

/// A job at one moment.
#[derive(Debug)]
pub struct JobReading {
    /// The job.
    pub job: Arc<Job>,
    /// Its last runs.
    pub record: Arc<JobRecord>,
    /// The status that follows from these runs.
    pub status: JobStatus,
}

/// What outlives the monitor.
#[derive(Debug, Default)]
pub struct SavedJobs {
    /// When reports could be received.
    pub coverage: Coverage,
    /// By [`Job::id`].
    pub records: BTreeMap<String, Arc<JobRecord>>,
    /// Whether the machine has run since, so that a step of its clock can be measured.
    pub is_same_boot: bool,
    /// Whether the monitor was killed, so that it may have listened until its next save was due.
    pub was_killed: bool,
}

/// It is shared by the tables before and after a reload, so no report is lost meanwhile.
#[derive(Debug, Default)]
struct SharedRecord {
    current: ArcSwap<JobRecord>,
    /// The [`JobBoard::version`] of its last change.
    version: AtomicU64,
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

/// All jobs. Each record follows a step of the clock when it is next used, so no reader sees times of two clocks.
#[derive(Debug)]
pub struct JobBoard {
    /// Which changes are on disk.
    pub saves: SaveProgress,
    table: ArcSwap<JobTable>,
    coverage: ArcSwap<Coverage>,
    /// Whether the monitor could receive reports at the last call of [`JobBoard::listen`].
    is_listening: AtomicBool,
    /// Whether this run has listened, so that the coverage has its start.
    has_listened: AtomicBool,
    version: AtomicU64,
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
            clock: || WallClock {
                now: clock::unix_millis(),
                boot: clock::boot_unix_millis(),
            },
        }
    }
}

impl JobBoard {
    /// Sets the jobs at `now`. One with a new rhythm is expected from now on.
    pub fn configure(&self, jobs: &[Arc<Job>], now: u64) {
        let (old, mut table) = (self.table.load(), JobTable::default());
        for job in jobs {
            let known = old.by_id.get(&job.id()).map(|old| old.record.clone());
            let entry = Entry {
                job: job.clone(),
                record: known.unwrap_or_default(),
            };
            self.update(&entry, |record| record.expect(&job.schedule, now));
            table.by_id.insert(job.id(), entry.clone());
            table.by_identity.insert(job.identity(), entry.clone());
            table.jobs.push(entry);
        }
        // Hosts often call themselves without their domain. A short name that several have stands for none.
        let mut short: HashMap<[u64; 2], Vec<&Entry>> = HashMap::new();
        for entry @ Entry { job, .. } in &table.jobs {
            let name = job
                .host
                .as_ref()
                .filter(|host| host.parse::<std::net::IpAddr>().is_err());
            if let Some((host, _)) = name.and_then(|host| host.split_once('.')) {
                short
                    .entry([identity(host), job.identity()[1]])
                    .or_default()
                    .push(entry);
            }
        }
        for (identity, entries) in short {
            if let [entry] = *entries {
                table
                    .by_identity
                    .entry(identity)
                    .or_insert_with(|| entry.clone());
            }
        }
        self.table.store(table.into());
        self.version.fetch_add(1, SeqCst);
    }

    /// Continues at `now` with what the last run has saved. To be called after the first [`JobBoard::configure`].
    pub fn restore(&self, mut saved: SavedJobs, now: u64) {
        let (clock, stopped) = (
            WallClock {
                now,
                ..(self.clock)()
            },
            saved.coverage.end(),
        );
        let coverage = &mut saved.coverage;
        if !saved.is_same_boot {
            coverage.reboot(clock);
        }
        coverage.follow(clock);
        if saved.was_killed {
            // What it saved was up to a second old.
            coverage.doubt_end(now, REFRESH_INTERVAL.as_millis() as u64 + 1_000);
        }
        self.coverage.store(saved.coverage.into());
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

    fn extend(&self, coverage: &mut Coverage, now: u64) {
        let is_paused = now.saturating_sub(coverage.end()) >= LONGEST_PAUSE.as_millis() as u64;
        coverage.extend(now, self.is_listening.load(Relaxed) && !is_paused);
    }

    /// Returns when reports could be received, for other monitors; `None` while this one starts.
    pub fn coverage(&self) -> Option<Arc<Coverage>> {
        self.has_listened
            .load(Relaxed)
            .then(|| self.current_coverage().into())
    }

    /// Takes in the coverage of another monitor, whose clock is so many ms ahead.
    pub fn hear_coverage(&self, other: &Coverage, offset: i64) {
        self.change_coverage(|coverage| coverage.merge(other, offset));
    }

    fn current_coverage(&self) -> Coverage {
        let mut coverage = Coverage::clone(&self.coverage.load());
        coverage.follow((self.clock)());
        coverage
    }

    fn change_coverage(&self, change: impl Fn(&mut Coverage)) {
        self.coverage.rcu(|coverage| {
            let mut coverage = Coverage::clone(coverage);
            coverage.follow((self.clock)());
            change(&mut coverage);
            coverage
        });
    }

    /// Takes in what another monitor knows of a job.
    pub fn hear(&self, id: &str, other: &JobRecord) {
        if let Some(entry) = self.table.load().by_id.get(id) {
            self.update(entry, |record| record.merge(other));
        }
    }

    /// Records a request by HTTP for a [`Job::identity`], see [`JobRecord::receive_request`]. Returns the version that has it, or
    /// `None` if there is no such job.
    pub fn receive_request(
        &self,
        job: [u64; 2],
        name: Option<u32>,
        random: u32,
        outcome: Option<Outcome>,
    ) -> Option<u64> {
        let table = self.table.load();
        let receive = |record: &mut JobRecord| {
            record.receive_request(name, random, outcome, (self.clock)().now);
        };
        Some(self.update(table.by_identity.get(&job)?, receive))
    }

    /// Records the report in a heartbeat that has just arrived, and returns its ack or refusal.
    ///
    /// A prober cannot wait for the disk, so it leaves a new report unanswered, and acknowledges the sender's next attempt.
    fn receive(&self, [host, job]: [u64; 2], message: &Message) -> (BeatFate, Option<Message>) {
        let (table, report) = (self.table.load(), RunReport::decode(message));
        let mut fate = BeatFate::Stranger;
        let Some(entry) = [host, 0]
            .iter()
            .find_map(|&host| table.by_identity.get(&[host, job]))
        else {
            return (fate, Some(message.refusal(fate)));
        };
        let version = self.update(entry, |record| {
            fate = record.receive(&report, (self.clock)().now);
        });
        if !fate.is_recorded() {
            // With this time, a sender whose clock was set back can try again.
            let time = (self.clock)()
                .now
                .saturating_add(1)
                .saturating_mul(1_000_000);
            return (
                fate,
                Some(Message {
                    time,
                    ..message.refusal(fate)
                }),
            );
        }
        let ack = |is_saved| Message {
            flags: message.flags | if is_saved { 0 } else { UNSAVED },
            ..message.ack()
        };
        (fate, self.saves.result(version).map(ack))
    }

    /// Changes a record, and returns its version. An unchanged record keeps its allocation, so that a pointer comparison detects
    /// changes.
    fn update(
        &self,
        Entry {
            job,
            record: shared,
        }: &Entry,
        mut change: impl FnMut(&mut JobRecord),
    ) -> u64 {
        let mut is_changed = false;
        shared.current.rcu(|known| {
            let mut record = JobRecord::clone(known);
            record.follow(&job.schedule, (self.clock)());
            change(&mut record);
            is_changed = record != **known;
            if is_changed {
                record.into()
            } else {
                known.clone()
            }
        });
        if is_changed {
            shared
                .version
                .fetch_max(self.version.fetch_add(1, SeqCst) + 1, SeqCst);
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

    /// Returns whether no job is configured.
    pub fn is_empty(&self) -> bool {
        self.table.load().jobs.is_empty()
    }

    /// Returns the record of each job, by [`Job::id`].
    pub fn records(&self) -> Vec<(String, Arc<JobRecord>)> {
        let (table, clock) = (self.table.load(), (self.clock)());
        let entries = table.by_id.iter();
        entries
            .map(|(id, entry)| (id.clone(), self.record(entry, clock)))
            .collect()
    }

    /// Judges all jobs at `now`.
    pub fn readings(&self, now: u64) -> Vec<JobReading> {
        let (mut coverage, clock) = (self.current_coverage(), (self.clock)());
        self.extend(&mut coverage, now);
        let reading = |entry: &Entry| {
            let record = self.record(entry, clock);
            JobReading {
                status: JobStatus::of(&entry.job.schedule, &record, &coverage, now),
                job: entry.job.clone(),
                record,
            }
        };
        self.table.load().jobs.iter().map(reading).collect()
    }
}

impl BeatReceiver for JobBoard {
    fn receive_beat(&self, beat: &Beat) -> Option<(BeatFate, Option<Message>)> {
        is_job_message(beat.message()).then(|| self.receive(beat.identity(), beat.message()))
    }
}

#[cfg(test)]
mod tests;
