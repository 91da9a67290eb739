//! The keys `jobs` and `url_secret_file`.

use std::{collections::HashSet, fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_config::{
    calendar::{read_cron, read_line, read_time_zone, require},
    incidents::severity_words,
    labels::read_labels,
    section::{Section, SectionSettings},
};
use heartprobe_fleet::Fleet;
use heartprobe_incidents::Severity;
use heartprobe_os::clock;
use heartprobe_values::{
    duration::rounded,
    table::{Alignment, write_table},
};
use heartprobe_yaml::{Field, keys};

use crate::{JobSchedule, Rhythm, board::Job, tokens::BeatTokens};

keys!(TopKeys: jobs, url_secret_file);
keys!(
    JobKeys: name, host, cron, every, time_zone, grace, max_duration, severity, labels, token_file
);

/// The maximum number of jobs. Each is judged once a second, and has eight series.
const MOST: usize = 10_000;

/// The range of `every`, `grace` and `max_duration`.
const TIMES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(366 * 24);

/// The grace time of a job that sets none, as in healthchecks.
const GRACE: Duration = Duration::from_hours(1);

/// The minimum length of a secret or a token: 128 bits in Base64.
const SHORTEST_SECRET: usize = 22;

/// The jobs of a configuration.
#[derive(Debug, Default)]
pub struct JobSettings {
    /// In the order of the file.
    pub jobs: Vec<Arc<Job>>,
    /// For heartbeats by HTTP.
    pub tokens: BeatTokens,
}

impl SectionSettings for JobSettings {
    fn expects_beats(&self) -> bool {
        !self.jobs.is_empty()
    }

    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.jobs.is_empty() {
            return Ok(());
        }
        let shown = |duration: Duration| rounded(duration.as_millis() as u64);
        let mut rows =
            vec![["job", "schedule", "grace", "max duration", "next runs"].map(str::to_owned)];
        for job in &self.jobs {
            let schedule = &job.schedule;
            let next = match &schedule.rhythm {
                Rhythm::Cron(cron) => cron.next_times(clock::unix_millis()),
                Rhythm::Every(period) => format!("{} after each start", shown(*period)),
            };
            rows.push([
                job.id(),
                schedule.rhythm.to_string(),
                shown(schedule.grace),
                shown(schedule.max_duration),
                next,
            ]);
        }
        writeln!(f)?;
        write_table(f, &rows, Alignment::Left)?;
        for job in &self.jobs {
            if let Some(host) = job
                .host
                .as_ref()
                .filter(|host| fleet.named(host).is_empty())
            {
                writeln!(
                    f,
                    "warning: job {}: {host} is no target, so its outages and maintenance do not silence the job",
                    job.name
                )?;
            }
        }
        Ok(())
    }
}

pub(super) const SECTION: Section = Section {
    keys: TopKeys::NAMES,
    replaces_groups: Some("jobs"),
    read: |file, problems| Arc::new(read(&TopKeys::of(&file.field(problems)))),
};

fn read(top: &TopKeys<'_>) -> JobSettings {
    let mut tokens = BeatTokens::new(read_secret(&top.url_secret_file).as_deref());
    let (mut jobs, mut ids) = (Vec::new(), HashSet::new());
    for (index, item) in top.jobs.items().enumerate() {
        if index == MOST {
            item.report(format!("at most {MOST} jobs are allowed"));
            break;
        }
        let Some(keys) = JobKeys::read(&item) else {
            continue;
        };
        let token = read_secret(&keys.token_file);
        let Some(job) = read_job(&item, &keys) else {
            continue;
        };
        if !ids.insert(job.id()) {
            item.report(format!("duplicate job {job}; choose another name or host"));
        }
        if let Some(Err(what)) = token.map(|token| tokens.add(token, job.identity())) {
            keys.token_file.at(item.place).report(what);
        }
        jobs.push(job.into());
    }
    JobSettings { jobs, tokens }
}

fn read_secret(field: &Field<'_>) -> Option<String> {
    let secret = field.secret()?.trim().to_owned();
    if secret.len() < SHORTEST_SECRET {
        field.report(format!(
            "the secret has fewer than {SHORTEST_SECRET} characters; create one with: heartprobe keygen --out FILE"
        ));
    }
    Some(secret)
}

/// Reads `name` or `host`.
fn read_name(field: &Field<'_>) -> Option<String> {
    let name = read_line(field)?;
    if name.contains('/') {
        return field.refuse(format!("the {} of a job cannot contain /", field.name()));
    }
    Some(name)
}

fn read_job(field: &Field<'_>, keys: &JobKeys<'_>) -> Option<Job> {
    require(&keys.name, "backup");
    let (name, host) = (read_name(&keys.name), read_name(&keys.host));
    let zone = read_time_zone(&keys.time_zone);
    let cron = read_cron(&keys.cron, zone.clone());
    let every = keys.every.duration(&TIMES);
    if keys.cron.is_given() == keys.every.is_given() {
        field.report("a job needs exactly one schedule, such as cron: \"30 2 * * *\" or every: 1h");
    }
    let grace = keys.grace.duration(&TIMES).unwrap_or(GRACE);
    let max_duration = keys.max_duration.duration(&TIMES).unwrap_or(grace);
    let severity = keys.severity.word(&severity_words());
    let labels = read_labels(&keys.labels, &[]);
    if labels.iter().any(|(name, _)| &**name == "job_name") {
        let what = "job_name is the label for the job's name; choose another";
        keys.labels.at(field.place).report(what);
    }
    let rhythm = cron.map(Rhythm::Cron).or(every.map(Rhythm::Every))?;
    Some(Job {
        name: name?,
        host,
        schedule: JobSchedule {
            rhythm,
            zone,
            grace,
            max_duration,
        },
        severity: severity.unwrap_or(Severity::Critical),
        labels,
    })
}

#[cfg(test)]
mod tests;
