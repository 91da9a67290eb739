//! `heartprobe jobs`.

use std::{fmt, process::ExitCode};

use heartprobe_jobs::api::{JobPage, JobReport, JobRun};
use heartprobe_live::maintenance::with_author;
use heartprobe_values::{
    duration::rounded,
    table::{Alignment, write_table},
};

use super::api::{ApiArgs, query};

/// Show jobs and their last runs
///
/// Exits with 1 if a job has failed, did not start or runs too long.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe jobs
  heartprobe jobs db-1/backup")]
pub struct JobsArgs {
    /// Show the last runs of this job, and the output of its last failure: NAME or HOST/NAME
    job: Option<String>,

    #[command(flatten)]
    api: ApiArgs,
}

impl JobsArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let show = if self.job.is_some() { with_runs } else { list };
        let filters = [("name", self.job), ("limit", Some("1000".to_owned()))];
        self.api.get(&format!("jobs?{}", query(filters)), show)
    }
}

fn time(time: Option<&str>) -> String {
    time.and_then(|time| time.split_once('.'))
        .map_or_else(|| "-".to_owned(), |(seconds, _)| format!("{seconds}Z"))
}

fn duration(seconds: Option<f64>) -> String {
    seconds.map_or_else(|| "-".to_owned(), |seconds| rounded((seconds * 1e3) as u64))
}

fn list(page: &JobPage) -> (String, bool) {
    if page.jobs.is_empty() {
        return ("no job is configured; see docs/reference/jobs.md\n".to_owned(), true);
    }
    let row = |job: &JobReport| {
        let maintenance = match &job.maintenance_reason {
            _ if !job.maintenance => String::new(),
            Some(reason) => {
                format!(
                    ", in maintenance: {}",
                    with_author(reason, job.maintenance_author.as_deref())
                )
            }
            None => ", in maintenance".to_owned(),
        };
        [
            job.id.clone(),
            format!("{}{maintenance}", job.state.name()),
            job.schedule.clone(),
            time(job.last_success.as_deref()),
            duration(job.usual_seconds),
            time(Some(&job.due)),
            job.fault.clone().unwrap_or_default(),
        ]
    };
    let mut rows = vec![
        ["job", "state", "schedule", "last success", "usually", "due", "fault"].map(str::to_owned),
    ];
    rows.extend(page.jobs.iter().map(row));
    let more = if page.next.is_some() {
        "these are the first 1000, those with a fault first\n"
    } else {
        ""
    };
    let table = fmt::from_fn(|f| write_table(f, &rows, Alignment::Left));
    let refusals = fmt::from_fn(|f| write_refusals(f, page));
    (format!("{table}{more}{refusals}"), page.jobs.iter().all(|job| job.fault.is_none()))
}

fn with_runs(page: &JobPage) -> (String, bool) {
    if page.jobs.is_empty() {
        return ("there is no such job; to list all, run: heartprobe jobs\n".to_owned(), false);
    }
    let row = |job: &JobReport, run: &JobRun| {
        let result = match (run.succeeded, run.exit_status) {
            (None, _) => "no end yet".to_owned(),
            (Some(true), _) => "succeeded".to_owned(),
            (Some(false), Some(status)) => format!("failed with status {status}"),
            (Some(false), None) => "failed".to_owned(),
        };
        [
            job.id.clone(),
            time(run.started.as_deref()),
            time(run.ended.as_deref()),
            duration(run.duration_seconds),
            result,
        ]
    };
    let mut rows = vec![["job", "started", "ended", "took", "result"].map(str::to_owned)];
    rows.extend(page.jobs.iter().flat_map(|job| job.runs.iter().map(move |run| row(job, run))));
    let (jobs, is_well) = list(page);
    (
        format!(
            "{jobs}\n{}{}",
            fmt::from_fn(|f| write_table(f, &rows, Alignment::Left)),
            fmt::from_fn(|f| write_outputs(f, page))
        ),
        is_well,
    )
}

fn write_refusals(f: &mut fmt::Formatter<'_>, page: &JobPage) -> fmt::Result {
    for job in &page.jobs {
        if let Some(refusal) = &job.refusal {
            let id = &job.id;
            let at = time(Some(&refusal.time));
            let reason = &refusal.reason;
            writeln!(f, "warning: a request for {id} was refused at {at}: {reason}")?;
        }
    }
    Ok(())
}

fn write_outputs(f: &mut fmt::Formatter<'_>, page: &JobPage) -> fmt::Result {
    for job in &page.jobs {
        for run in &job.runs {
            if let Some(output) = &run.output {
                let id = &job.id;
                let ended = time(run.ended.as_deref());
                writeln!(f, "\noutput of {id}, which failed at {ended}:")?;
                for line in output.lines() {
                    writeln!(f, "    {line}")?;
                }
            }
        }
    }
    Ok(())
}
