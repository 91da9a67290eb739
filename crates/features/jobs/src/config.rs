//! The keys `jobs` and `url_secret_file`.

use std::{collections::HashSet, fmt, ops::RangeInclusive, path, sync::Arc, time::Duration};

use heartprobe_config::{
    calendar::{read_cron, read_line, require},
    incidents::severity_words,
    labels::read_labels,
    section::{Section, SectionSettings},
};
use heartprobe_fleet::{Fleet, LabelSet};
use heartprobe_incidents::Severity;
use heartprobe_os::clock;
use heartprobe_values::{
    duration::rounded,
    table::{Alignment, write_table},
};
use heartprobe_yaml::{
    Entry, Node, duration,
    problem::{Path, Problems},
    secret,
    section::{get, list, mapping, word},
};

use crate::{JobSchedule, Rhythm, board::Job, tokens::BeatTokens};

/// The keys of a job.
const KEYS: [&str; 10] = [
    "name",
    "host",
    "cron",
    "every",
    "time_zone",
    "grace",
    "max_duration",
    "severity",
    "labels",
    "token_file",
];

/// Each job is judged once a second, and has eight series.
const MOST: usize = 10_000;

/// Of periods, grace times and durations.
const TIMES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(366 * 24);

/// The grace time of a job that sets none, as in healthchecks.
const GRACE: Duration = Duration::from_hours(1);

/// The fewest characters of a secret or a token: as many as 128 bits take in Base64.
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
    keys: &["jobs", "url_secret_file"],
    nested_keys: || KEYS.to_vec(),
    replaces_groups: Some("jobs"),
    read: |file, problems| Arc::new(read(file.entries, file.folder, problems)),
};

fn read(top: &[Entry], folder: &path::Path, problems: &mut Problems) -> JobSettings {
    let secret = read_secret(top, "url_secret_file", &Path::Top, folder, problems);
    let (mut jobs, mut tokens, mut ids) = (
        Vec::new(),
        BeatTokens::new(secret.as_deref()),
        HashSet::new(),
    );
    let path = Path::Top.key("jobs");
    for (index, node) in get(top, "jobs")
        .map_or(&[][..], |node| list(node, &path, problems))
        .iter()
        .enumerate()
    {
        let path = path.item(index);
        if index == MOST {
            problems.add(node.place, path, format!("at most {MOST} jobs are allowed"));
            break;
        }
        let Some(entries) = mapping(node, &path, &KEYS, problems) else {
            continue;
        };
        let token = read_secret(entries, "token_file", &path, folder, problems);
        let Some(job) = read_job(node, entries, &path, problems) else {
            continue;
        };
        if !ids.insert(job.id()) {
            problems.add(
                node.place,
                path,
                format!("duplicate job {job}; choose another name or host"),
            );
        }
        if let Some(Err(what)) = token.map(|token| tokens.add(token, job.identity())) {
            problems.add(node.place, path.key("token_file"), what);
        }
        jobs.push(job.into());
    }
    JobSettings { jobs, tokens }
}

fn read_secret(
    entries: &[Entry],
    key: &str,
    path: &Path<'_>,
    folder: &path::Path,
    problems: &mut Problems,
) -> Option<String> {
    let (node, path) = (get(entries, key)?, path.key(key));
    let secret = secret::read(node, &path, folder, problems)?
        .trim()
        .to_owned();
    if secret.len() < SHORTEST_SECRET {
        let what = format!(
            "the secret has fewer than {SHORTEST_SECRET} characters; create one with: heartprobe keygen --out FILE"
        );
        problems.add(node.place, path, what);
    }
    Some(secret)
}

fn read_job(
    node: &Node,
    entries: &[Entry],
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<Job> {
    require(node, entries, &[("name", "backup")], path, problems);
    let [name, host] = ["name", "host"].map(|key| {
        read_line(entries, key, path, problems, |name| {
            if name.contains('/') {
                Err(format!("the {key} of a job cannot contain /"))
            } else {
                Ok(name.to_owned())
            }
        })
    });
    let (zone, cron) = read_cron(entries, path, problems);
    let [every, grace, max_duration] = ["every", "grace", "max_duration"]
        .map(|key| duration::read_in(get(entries, key)?, &path.key(key), &TIMES, problems));
    if get(entries, "cron").is_some() == get(entries, "every").is_some() {
        problems.add(
            node.place,
            path,
            "a job needs exactly one schedule, such as cron: \"30 2 * * *\" or every: 1h",
        );
    }
    let severity = get(entries, "severity")
        .and_then(|node| word(node, &path.key("severity"), &severity_words(), problems));
    let labels = get(entries, "labels").map_or_else(LabelSet::default, |node| {
        read_labels(node, &path.key("labels"), &[], problems)
    });
    if labels.iter().any(|(name, _)| &**name == "job_name") {
        problems.add(
            node.place,
            path.key("labels"),
            "job_name is the label for the job's name; choose another",
        );
    }
    let grace = grace.unwrap_or(GRACE);
    let rhythm = cron.map(Rhythm::Cron).or(every.map(Rhythm::Every))?;
    Some(Job {
        name: name?,
        host,
        schedule: JobSchedule {
            rhythm,
            zone,
            grace,
            max_duration: max_duration.unwrap_or(grace),
        },
        severity: severity.unwrap_or(Severity::Critical),
        labels,
    })
}

#[cfg(test)]
mod tests;
