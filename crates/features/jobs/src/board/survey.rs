//! Caches the status of all jobs. A job is judged again only after a report, an outage or one of its deadlines, so the work of an
//! idle monitor does not depend on the number of jobs.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::{Arc, MutexGuard, PoisonError},
};

use super::{JobBoard, JobTable};
use crate::{JobRecord, JobStatus, job::Job};

/// A job at one moment.
#[derive(Clone, Debug)]
pub struct JobReading {
    /// The job.
    pub job: Arc<Job>,
    /// Its last runs.
    pub record: Arc<JobRecord>,
    /// The status that follows from these runs.
    pub status: JobStatus,
    /// When it was judged.
    judged: u64,
}

/// All jobs at one moment.
#[derive(Debug, Default)]
pub struct Survey {
    /// The jobs, in the order of the table.
    pub readings: Vec<JobReading>,
    /// How many jobs are in each state.
    pub counts: BTreeMap<&'static str, u64>,
    /// How many jobs have each name.
    pub namesakes: HashMap<String, u32>,
    /// The positions of the jobs with a fault.
    faulty: Vec<usize>,
    /// The time in which no reading changes, unless one of the following does.
    valid: Range<u64>,
    table: Arc<JobTable>,
    version: u64,
    outages: Vec<Range<u64>>,
    boot: i64,
}

impl Survey {
    /// Returns the jobs that have a fault.
    pub fn faulty(&self) -> impl Iterator<Item = &JobReading> {
        self.faulty.iter().map(|&at| &self.readings[at])
    }

    fn set_table(&mut self, table: Arc<JobTable>) {
        self.namesakes.clear();
        for entry in &table.jobs {
            *self.namesakes.entry(entry.job.name.clone()).or_default() += 1;
        }
        self.table = table;
    }

    fn sum_up(&mut self) {
        self.counts = BTreeMap::new();
        self.faulty = Vec::new();
        self.valid = 0..u64::MAX;
        for (at, JobReading { status, judged, .. }) in self.readings.iter().enumerate() {
            *self.counts.entry(status.state.name()).or_default() += 1;
            self.faulty.extend(status.fault.is_some().then_some(at));
            self.valid = self.valid.start.max(*judged)..self.valid.end.min(status.until);
        }
    }
}

impl JobBoard {
    /// Returns a copy of the readings at `now`.
    pub fn readings(&self, now: u64) -> Vec<JobReading> {
        self.survey(now).readings.clone()
    }

    /// Judges all jobs at `now`.
    pub fn survey(&self, now: u64) -> MutexGuard<'_, Survey> {
        let mut survey = self.survey.lock().unwrap_or_else(PoisonError::into_inner);
        let version = self.version();
        let table = self.table.load_full();
        let clock = (self.clock)();
        let mut coverage = self.current_coverage();
        self.extend(&mut coverage, now);
        let is_new_table = !Arc::ptr_eq(&survey.table, &table);
        if is_new_table {
            survey.set_table(table.clone());
        }
        if is_new_table
            || survey.outages != coverage.outages()
            || clock.step_since(survey.boot).is_some()
        {
            survey.readings.clear();
            survey.outages = coverage.outages().to_vec();
            survey.boot = clock.boot;
        } else if survey.version == version && survey.valid.contains(&now) {
            return survey;
        }
        for (at, entry) in table.jobs.iter().enumerate() {
            let record = self.record(entry, clock);
            let is_current = |known: &JobReading| {
                Arc::ptr_eq(&known.record, &record)
                    && (known.judged..known.status.until).contains(&now)
            };
            if survey.readings.get(at).is_some_and(is_current) {
                continue;
            }
            let reading = JobReading {
                status: JobStatus::of(&entry.job.schedule, &record, &coverage, now),
                job: entry.job.clone(),
                record,
                judged: now,
            };
            match survey.readings.get_mut(at) {
                Some(known) => *known = reading,
                None => survey.readings.push(reading),
            }
        }
        survey.version = version;
        survey.sum_up();
        survey
    }
}
