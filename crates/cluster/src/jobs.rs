//! How monitors share the runs of jobs, so that it is enough to tell one. They travel in repeated holds, as
//! [incidents](super::incidents) do.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_jobs::{Coverage, JobRecord};
use heartprobe_state::{jobs::JobBoard, maintenance::Maintenance};
use serde::{Deserialize, Serialize};

use super::{
    json_message,
    maintenance::{MAINTENANCE, MaintenanceMessage},
};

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
    #[serde(flatten)]
    carrier: MaintenanceMessage,
    jobs: JobNews,
}

/// What another monitor has been told.
#[derive(Default)]
pub struct AnnouncedJobs {
    version: u64,
    records: HashMap<String, Arc<JobRecord>>,
    coverage: Option<Arc<Coverage>>,
    repeated: Option<Instant>,
}

impl AnnouncedJobs {
    /// Returns the messages that are due.
    pub fn news(&mut self, board: &JobBoard, maintenance: &Maintenance) -> Vec<Vec<u8>> {
        if self.repeated.is_none_or(|at| at.elapsed() >= REPEAT) {
            *self = Self {
                repeated: Some(Instant::now()),
                ..Self::default()
            };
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
        let message = |jobs| {
            let carrier = MaintenanceMessage::repeating(maintenance.hold(), SystemTime::now());
            json_message::encode(MAINTENANCE, &JobMessage { carrier, jobs })
        };
        news.into_iter().map(message).collect()
    }
}

/// Takes in what a message says of jobs, if anything. Its sender's clock is so many seconds ahead.
pub fn hear(message: &[u8], board: &JobBoard, offset: i64) {
    let offset = offset.saturating_mul(1_000);
    match json_message::decode(MAINTENANCE, message) {
        Some(Ok(JobMessage {
            jobs: JobNews::Record(id, record),
            ..
        })) => board.hear(&id, &record.shifted(offset.saturating_neg())),
        Some(Ok(JobMessage {
            jobs: JobNews::Coverage(coverage),
            ..
        })) => board.hear_coverage(&coverage, offset),
        _ => {}
    }
}
