//! How monitors share the runs of jobs, so that it is enough to tell one.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_cluster::topic::{Announcer, Topic, TopicMessage, carry};
use heartprobe_live::maintenance::Maintenance;
use serde::{Deserialize, Serialize};

use crate::{Coverage, JobRecord, board::JobBoard};

/// How often all records are repeated, for a monitor that got a job only later.
const REPEAT: Duration = Duration::from_mins(1);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum JobNews {
    Record(String, JobRecord),
    Coverage(Coverage),
}

#[derive(Serialize, Deserialize)]
struct JobMessage {
    jobs: JobNews,
}

/// What another monitor has been told.
struct AnnouncedJobs<'a> {
    board: &'a JobBoard,
    version: u64,
    records: HashMap<String, Arc<JobRecord>>,
    coverage: Option<Arc<Coverage>>,
    repeated: Instant,
}

impl<'a> AnnouncedJobs<'a> {
    fn new(board: &'a JobBoard) -> Self {
        Self {
            board,
            version: 0,
            records: HashMap::new(),
            coverage: None,
            repeated: Instant::now(),
        }
    }
}

impl Announcer for AnnouncedJobs<'_> {
    fn news(&mut self, maintenance: &Maintenance) -> Vec<Vec<u8>> {
        let board = self.board;
        if self.repeated.elapsed() >= REPEAT {
            *self = Self::new(board);
        }
        let mut news = Vec::new();
        let version = board.version();
        if std::mem::replace(&mut self.version, version) != version {
            for (id, record) in board.records() {
                if self
                    .records
                    .insert(id.clone(), record.clone())
                    .is_none_or(|told| !Arc::ptr_eq(&told, &record))
                {
                    news.push(JobNews::Record(id, (*record).clone()));
                }
            }
        }
        if let Some(coverage) = board.coverage().filter(|_| !board.is_empty())
            && self
                .coverage
                .replace(coverage.clone())
                .is_none_or(|told| told != coverage)
        {
            news.push(JobNews::Coverage((*coverage).clone()));
        }
        let message = |jobs| carry(maintenance, &JobMessage { jobs });
        news.into_iter().map(message).collect()
    }
}

impl Topic for JobBoard {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(AnnouncedJobs::new(self))
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        let offset = message.clock_offset.saturating_mul(1_000);
        match message.carried().map(|JobMessage { jobs }| jobs) {
            Some(JobNews::Record(id, record)) => {
                self.hear(&id, &record.shifted(offset.saturating_neg()));
            }
            Some(JobNews::Coverage(coverage)) => self.hear_coverage(&coverage, offset),
            None => {}
        }
        Ok(false)
    }
}
