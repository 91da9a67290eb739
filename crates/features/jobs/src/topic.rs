//! How monitors share the runs of jobs, so that it is enough to tell one.

use std::sync::Arc;

use heartprobe_cluster::topic::{Announcer, Topic, TopicMessage, encode_fields};
use serde::{Deserialize, Serialize};

use crate::{
    JobRecord, ListeningCoverage,
    board::{JobBoard, SeenRecords},
};

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum JobNews {
    Record(String, JobRecord),
    Coverage(ListeningCoverage),
}

#[derive(Serialize, Deserialize)]
struct JobMessage {
    jobs: JobNews,
}

/// What another monitor has been told.
struct AnnouncedJobs<'a> {
    board: &'a JobBoard,
    told: SeenRecords,
    coverage: Option<Arc<ListeningCoverage>>,
}

impl Announcer for AnnouncedJobs<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let board = self.board;
        let changes = board.changes(&mut self.told).into_iter();
        let mut news: Vec<_> =
            changes.map(|(id, record)| JobNews::Record(id, (*record).clone())).collect();
        if let Some(coverage) = board.coverage().filter(|_| !board.is_empty())
            && self.coverage.replace(coverage.clone()).is_none_or(|told| told != coverage)
        {
            news.push(JobNews::Coverage((*coverage).clone()));
        }
        let message = |jobs| encode_fields(&JobMessage { jobs });
        news.into_iter().map(message).collect()
    }
}

impl Topic for JobBoard {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(AnnouncedJobs { board: self, told: SeenRecords::default(), coverage: None })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        let offset = message.clock_offset.saturating_mul(1_000);
        match message.fields().map(|JobMessage { jobs }| jobs) {
            Some(JobNews::Record(id, record)) => {
                self.hear(&id, &record.shifted(offset.saturating_neg()));
            }
            Some(JobNews::Coverage(coverage)) => self.hear_coverage(&coverage, offset),
            None => {}
        }
        Ok(false)
    }
}
