//! The jobs, with their last runs.

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Extension, Router,
    extract::{Query, State as Shared},
    response::Response,
    routing::get,
};
use heartprobe_agent::beats::job::Outcome;
use heartprobe_fleet::label_texts;
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_live::ranking::sort_by_rank;
use heartprobe_os::clock;
use heartprobe_time::calendar::zone_name;
use heartprobe_web::{
    WebState,
    api::{
        Problem, answer,
        parameters::{PageSize, Position},
        searching,
        selection::TextMatcher,
    },
};
use serde::{Deserialize, Serialize};

use crate::{
    JobRecord, JobState, Run,
    board::{JobBoard, JobReading},
    maintenance::JobWindows,
};

/// Some of the jobs: those with a fault first, then in the order of the configuration.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobPage {
    /// The jobs.
    pub jobs: Vec<JobReport>,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
}

/// A job.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobReport {
    /// `NAME` or `HOST/NAME`.
    pub id: String,
    /// Its name.
    pub name: String,
    /// Its host, if it has one.
    pub host: Option<String>,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its state.
    pub state: JobState,
    /// What is wrong; `null`: nothing.
    pub fault: Option<String>,
    /// Whether it is in maintenance.
    pub maintenance: bool,
    /// The reason of its window that ends last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_reason: Option<String>,
    /// Who added that window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_author: Option<String>,
    /// Its period, or its cron expression with the zone.
    pub schedule: String,
    /// The zone of times in `fault`.
    pub time_zone: String,
    /// When the first run is or was due that has not reported.
    pub due: String,
    /// When it last succeeded.
    pub last_success: Option<String>,
    /// The median duration of its last successful runs, s.
    pub usual_seconds: Option<f64>,
    /// Its last 20 runs, the newest first.
    pub runs: Vec<JobRun>,
    /// The last HTTP request that was refused in the time of these runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<JobRefusal>,
}

/// A refused HTTP request.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobRefusal {
    /// When it arrived.
    pub time: String,
    /// What the monitor answered.
    pub reason: String,
}

/// One run of a job.
#[derive(Debug, Serialize, Deserialize)]
pub struct JobRun {
    /// When it started; `null`: that was not reported.
    pub started: Option<String>,
    /// When it ended; `null`: that was not reported, or not yet.
    pub ended: Option<String>,
    /// How long it took, s.
    pub duration_seconds: Option<f64>,
    /// Whether it succeeded; `null` without an end.
    pub succeeded: Option<bool>,
    /// Its exit status, if that was reported.
    pub exit_status: Option<u8>,
    /// The last kilobyte of its output, if it is the last failed run that has sent one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<String>,
}

/// Which jobs are asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct JobQuery {
    /// Only those with this name or id.
    name: Option<String>,
    /// Only those whose id contains this.
    text: Option<String>,
    /// Only those on this target, or `GROUP/TARGET`.
    target: Option<String>,
    /// At most this many.
    #[serde(default)]
    limit: PageSize,
    /// The next page: `next` of the answer before.
    #[serde(default)]
    after: Position,
}

fn seconds(millis: u64) -> f64 {
    millis as f64 / 1_000.0
}

impl JobRun {
    fn new(run: &Run, record: &JobRecord) -> Self {
        let (ended, outcome) = run.ended.unzip();
        Self {
            started: run.started.map(rfc3339),
            ended: ended.map(rfc3339),
            duration_seconds: run.duration().map(seconds),
            succeeded: outcome.map(|outcome| outcome == Outcome::SUCCESS),
            exit_status: match outcome {
                Some(Outcome::Exit(status)) => Some(status),
                _ => None,
            },
            output: record.output_of(run).map(str::to_owned),
        }
    }
}

impl From<JobReading> for JobReport {
    fn from(JobReading { job, record, status, .. }: JobReading) -> Self {
        Self {
            id: job.id(),
            name: job.name.clone(),
            host: job.host.clone(),
            labels: label_texts(job.labels.iter()),
            state: status.state,
            fault: status.fault.map(|fault| fault.text),
            maintenance: record.is_in_maintenance(clock::unix_millis()),
            maintenance_reason: None,
            maintenance_author: None,
            schedule: job.schedule.rhythm.to_string(),
            time_zone: zone_name(&job.schedule.zone),
            due: rfc3339(status.due),
            last_success: record.last_success.map(rfc3339),
            usual_seconds: record.usual_duration().map(seconds),
            refusal: record.refusal().map(|refusal| JobRefusal {
                time: rfc3339(refusal.time),
                reason: refusal.reason.clone(),
            }),
            runs: record.runs().iter().rev().map(|run| JobRun::new(run, &record)).collect(),
        }
    }
}

pub(super) fn router(board: Arc<JobBoard>) -> Router<Arc<WebState>> {
    searching(Router::new().route("/api/v1/jobs", get(list_jobs)).route_layer(Extension(board)))
}

/// Lists jobs with their last runs.
async fn list_jobs(
    Shared(shared): Shared<Arc<WebState>>,
    Extension(board): Extension<Arc<JobBoard>>,
    Query(query): Query<JobQuery>,
) -> Result<Response, Problem> {
    let text = query.text.as_deref().map(TextMatcher::new).transpose()?;
    let live = &shared.web.exporter.live;
    let fleet = live.whole_fleet();
    let hosts = query.target.as_deref().map(|name| fleet.named(name));
    let mut jobs = board.readings(clock::unix_millis());
    jobs.retain(|JobReading { job, .. }| {
        query.name.as_ref().is_none_or(|name| *name == job.name || *name == job.id())
            && text.as_ref().is_none_or(|text| text.is_in(&job.id()))
            && hosts
                .as_ref()
                .is_none_or(|hosts| job.targets(&fleet).iter().any(|host| hosts.contains(host)))
    });
    sort_by_rank(&mut jobs, |reading| reading.status.fault.is_none().into());
    let first = query.after.0 as usize;
    let PageSize(limit) = query.limit;
    let windows = JobWindows::new(&live.maintenance, &fleet);
    let report = |reading: JobReading| {
        let window = windows.of(&reading.job).into_iter().max_by_key(|window| window.until);
        JobReport {
            maintenance_reason: window.map(|window| window.reason.clone()),
            maintenance_author: window.and_then(|window| window.author.clone()),
            ..reading.into()
        }
    };
    Ok(answer(&JobPage {
        next: (jobs.len() > first + limit).then(|| (first + limit).to_string()),
        jobs: jobs.into_iter().skip(first).take(limit).map(report).collect(),
    }))
}
