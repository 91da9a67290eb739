//! The jobs and their last runs. A prober records reports here, so nothing takes a lock. Times are in ms since the Unix epoch.

use std::{
    collections::{BTreeMap, HashMap},
    fmt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use arc_swap::ArcSwap;
use heartprobe_core::fleet::LabelSet;
use heartprobe_incidents::Severity;
use heartprobe_jobs::{Coverage, JobRecord, JobSchedule, JobStatus, RunReport, job_identity};
use heartprobe_sys::clock;
use probe_common::{
    beat::{Beat, BeatFate},
    siphash::identity,
    wire::Message,
};
use serde::{Deserialize, Serialize};

/// A longer time between two calls of [`JobBoard::listen`] means that the monitor was paused, ms.
const LONGEST_PAUSE: u64 = 10_000;

/// A configured job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Its name, which has no `/`.
    pub name: String,
    /// The only host whose reports count; `None`: any.
    pub host: Option<String>,
    /// When it is expected.
    pub schedule: JobSchedule,
    /// That of its incidents.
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
    /// What they mean.
    pub status: JobStatus,
}

/// What outlives the monitor.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct SavedJobs {
    /// When reports could be received.
    pub coverage: Coverage,
    /// By [`Job::id`].
    pub records: BTreeMap<String, JobRecord>,
}

/// It is shared by the tables before and after a reload, so no report is lost meanwhile.
type SharedRecord = Arc<ArcSwap<JobRecord>>;

#[derive(Debug, Default)]
struct JobTable {
    /// In the order of the configuration.
    jobs: Vec<(Arc<Job>, SharedRecord)>,
    by_id: HashMap<String, SharedRecord>,
    by_identity: HashMap<[u64; 2], SharedRecord>,
}

/// All jobs.
#[derive(Debug, Default)]
pub struct JobBoard {
    table: ArcSwap<JobTable>,
    coverage: ArcSwap<Coverage>,
    /// When the monitor was last known to listen in this run; 0: it does not.
    listened: AtomicU64,
    /// Whether this run has listened, so that the coverage has its start.
    has_listened: AtomicBool,
    version: AtomicU64,
}

impl JobBoard {
    /// Sets the jobs at `now`. One with a new rhythm is expected from now on.
    pub fn configure(&self, jobs: &[Arc<Job>], now: u64) {
        let (old, mut table) = (self.table.load(), JobTable::default());
        for job in jobs {
            let record = old.by_id.get(&job.id()).cloned().unwrap_or_default();
            self.update(&record, |record| expect(record, job, now));
            table.by_id.insert(job.id(), record.clone());
            table.by_identity.insert(job.identity(), record.clone());
            table.jobs.push((job.clone(), record));
        }
        // Hosts often call themselves without their domain. A short name that several have stands for none.
        let mut short: HashMap<[u64; 2], Vec<&SharedRecord>> = HashMap::new();
        for (job, record) in &table.jobs {
            let name = job
                .host
                .as_ref()
                .filter(|host| host.parse::<std::net::IpAddr>().is_err());
            if let Some((host, _)) = name.and_then(|host| host.split_once('.')) {
                short
                    .entry([identity(host), job.identity()[1]])
                    .or_default()
                    .push(record);
            }
        }
        for (identity, records) in short {
            if let [record] = *records {
                table
                    .by_identity
                    .entry(identity)
                    .or_insert_with(|| record.clone());
            }
        }
        self.table.store(table.into());
        self.version.fetch_add(1, Relaxed);
    }

    /// Continues at `now` with what the last run has saved. To be called after the first [`JobBoard::configure`].
    pub fn restore(&self, mut saved: SavedJobs, now: u64) {
        self.coverage.store(saved.coverage.into());
        for (job, record) in &self.table.load().jobs {
            if let Some(mut earlier) = saved.records.remove(&job.id()) {
                expect(&mut earlier, job, now);
                self.update(record, |record| {
                    let received = std::mem::replace(record, earlier.clone());
                    record.merge(&received);
                });
            }
        }
    }

    /// Returns what the next run needs.
    pub fn save(&self) -> SavedJobs {
        let coverage = (**self.coverage.load()).clone();
        let records = self
            .records()
            .into_iter()
            .map(|(id, record)| (id, (*record).clone()));
        SavedJobs {
            coverage,
            records: records.collect(),
        }
    }

    /// Notes whether reports can be received at `now`. To be called every few seconds.
    pub fn listen(&self, now: u64, is_able: bool) {
        let before = self.listened.swap(if is_able { now } else { 0 }, Relaxed);
        if is_able {
            self.change_coverage(|coverage| {
                coverage.extend(now, now.saturating_sub(before) < LONGEST_PAUSE);
            });
            self.has_listened.store(true, Relaxed);
        }
    }

    /// Returns when reports could be received, for other monitors; `None` while this one starts.
    pub fn coverage(&self) -> Option<Arc<Coverage>> {
        self.has_listened
            .load(Relaxed)
            .then(|| self.coverage.load_full())
    }

    /// Takes in the coverage of another monitor, whose clock is so many ms ahead.
    pub fn hear_coverage(&self, other: &Coverage, offset: i64) {
        self.change_coverage(|coverage| coverage.merge(other, offset));
    }

    fn change_coverage(&self, change: impl Fn(&mut Coverage)) {
        self.coverage.rcu(|coverage| {
            let mut coverage = Coverage::clone(coverage);
            change(&mut coverage);
            coverage
        });
    }

    /// Takes in what another monitor knows of a job.
    pub fn hear(&self, id: &str, other: &JobRecord) {
        if let Some(record) = self.table.load().by_id.get(id) {
            self.update(record, |record| record.merge(other));
        }
    }

    /// Records a report that arrived at `now`, for the identities of a host and a job. `report` may depend on the last runs.
    pub fn receive(
        &self,
        [host, job]: [u64; 2],
        report: impl Fn(&JobRecord) -> RunReport,
        now: u64,
    ) -> BeatFate {
        let table = self.table.load();
        let mut fate = BeatFate::Stranger;
        if let Some(record) = table
            .by_identity
            .get(&[host, job])
            .or_else(|| table.by_identity.get(&[0, job]))
        {
            self.update(record, |record| fate = record.receive(&report(record), now));
        }
        fate
    }

    /// Records the report in a heartbeat that has just arrived, and returns its ack or refusal.
    pub fn receive_beat(&self, beat: &Beat) -> (BeatFate, Option<Message>) {
        let message = beat.message();
        let fate = self.receive(
            beat.identity(),
            |_| RunReport::decode(message),
            clock::unix_millis(),
        );
        (
            fate,
            Some(if fate.is_recorded() {
                message.ack()
            } else {
                message.refusal(fate)
            }),
        )
    }

    /// Changes a record. One that stays equal keeps its allocation, by which news are recognised.
    fn update(&self, shared: &SharedRecord, mut change: impl FnMut(&mut JobRecord)) {
        let mut is_changed = false;
        shared.rcu(|known| {
            let mut record = JobRecord::clone(known);
            change(&mut record);
            is_changed = record != **known;
            if is_changed {
                record.into()
            } else {
                known.clone()
            }
        });
        self.version.fetch_add(is_changed.into(), Relaxed);
    }

    /// Returns a number that changes with every record.
    pub fn version(&self) -> u64 {
        self.version.load(Relaxed)
    }

    /// Returns whether a job has exactly this [`Job::identity`].
    pub fn has(&self, identity: [u64; 2]) -> bool {
        self.table.load().by_identity.contains_key(&identity)
    }

    /// Returns whether no job is configured.
    pub fn is_empty(&self) -> bool {
        self.table.load().jobs.is_empty()
    }

    /// Returns the record of each job, by [`Job::id`].
    pub fn records(&self) -> Vec<(String, Arc<JobRecord>)> {
        let table = self.table.load();
        table
            .by_id
            .iter()
            .map(|(id, record)| (id.clone(), record.load_full()))
            .collect()
    }

    /// Judges all jobs at `now`.
    pub fn readings(&self, now: u64) -> Vec<JobReading> {
        let mut coverage = Coverage::clone(&self.coverage.load());
        coverage.extend(
            now,
            now.saturating_sub(self.listened.load(Relaxed)) < LONGEST_PAUSE,
        );
        let reading = |(job, record): &(Arc<Job>, SharedRecord)| {
            let record = record.load_full();
            JobReading {
                status: JobStatus::of(&job.schedule, &record, &coverage, now),
                job: job.clone(),
                record,
            }
        };
        self.table.load().jobs.iter().map(reading).collect()
    }
}

/// Has a record follow the rhythm of a job.
fn expect(record: &mut JobRecord, job: &Job, now: u64) {
    let rhythm = job.schedule.rhythm.to_string();
    // Version 0.2.0 wrote this for a POSIX zone.
    let known = record.rhythm.strip_suffix("local time)");
    if record.rhythm != rhythm && !known.is_some_and(|cron| rhythm.starts_with(cron)) {
        record.since = now;
    }
    record.rhythm = rhythm;
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use heartprobe_core::calendar::TimeZone;
    use heartprobe_jobs::{JobState, Outcome, Rhythm};

    use super::*;

    const START: u64 = 1_767_225_600_000;

    fn job(host: Option<&str>, seconds: u64) -> Arc<Job> {
        let grace = Duration::from_secs(3);
        Arc::new(Job {
            name: "backup".into(),
            host: host.map(Into::into),
            schedule: JobSchedule {
                rhythm: Rhythm::Every(Duration::from_secs(seconds)),
                zone: TimeZone::UTC,
                grace,
                max_duration: grace,
            },
            severity: Severity::Critical,
            labels: [].into(),
        })
    }

    fn succeed(board: &JobBoard, host: &str, run: u32) -> BeatFate {
        let report = RunReport {
            run,
            sent: START,
            outcome: Some(Outcome::SUCCESS),
            duration: None,
        };
        board.receive([identity(host), job_identity("backup")], |_| report, START)
    }

    #[test]
    fn address_has_no_short_name() {
        let board = JobBoard::default();
        board.configure(&[job(Some("192.0.2.1"), 5)], START);
        assert_eq!(
            ["192", "192.0.2.1"].map(|host| succeed(&board, host, 1)),
            [BeatFate::Stranger, BeatFate::Ok]
        );
    }

    #[test]
    fn report_counts_only_for_the_job_of_its_host() {
        let board = JobBoard::default();
        board.configure(
            &["db-1.fra", "db-2.fra", "db-2.lon"].map(|host| job(Some(host), 5)),
            START,
        );
        let fates = [("db-1", 1), ("db-2.lon", 2), ("db-2", 3), ("db-3", 4)]
            .map(|(host, run)| succeed(&board, host, run));
        assert_eq!(
            fates,
            [
                BeatFate::Ok,
                BeatFate::Ok,
                BeatFate::Stranger,
                BeatFate::Stranger
            ]
        );
        let states: Vec<_> = board
            .readings(START)
            .iter()
            .map(|reading| reading.status.state)
            .collect();
        assert_eq!(states, [JobState::Ok, JobState::Pending, JobState::Ok]);
    }

    #[test]
    fn stopped_job_is_found_although_the_monitor_restarts_in_each_period() {
        let mut saved = SavedJobs::default();
        let mut states = Vec::new();
        for run in 0..4 {
            let (board, now) = (JobBoard::default(), START + run * 5_000);
            board.configure(&[job(None, 5)], now);
            board.restore(saved, now);
            board.listen(now, true);
            if run == 0 {
                succeed(&board, "any", 1);
            }
            board.listen(now + 4_500, true);
            states.push(board.readings(now + 4_500)[0].status.state);
            saved = board.save();
        }
        assert_eq!(
            states,
            [
                JobState::Ok,
                JobState::Ok,
                JobState::Missed,
                JobState::Missed
            ]
        );
    }

    #[test]
    fn new_rhythm_counts_from_the_reload() {
        let board = JobBoard::default();
        board.configure(&[job(None, 3_600)], START);
        succeed(&board, "any", 1);
        board.configure(&[job(None, 5)], START + 60_000);
        let reading = board.readings(START + 61_000).remove(0);
        assert_eq!(
            (
                reading.status.state,
                reading.status.due,
                reading.record.runs().len()
            ),
            (JobState::Ok, START + 65_000, 1)
        );
    }
}
