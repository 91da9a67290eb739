//! The keys `jobs` and `url_secret_file`.

use std::{collections::HashSet, ops::RangeInclusive, path, sync::Arc, time::Duration};

use heartprobe_core::fleet::LabelSet;
use heartprobe_incidents::Severity;
use heartprobe_jobs::{JobSchedule, Rhythm};
use heartprobe_state::jobs::Job;
use heartprobe_yaml::{
    Entry, Node, duration,
    problem::{Path, Problems},
    secret,
    section::{get, list, mapping, word},
};

use super::{
    BeatTokens,
    calendar::{read_cron, read_line, require},
    incidents::severity_words,
    labels::read_labels,
};

/// The keys of a job.
pub(super) const KEYS: [&str; 10] = [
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

/// Reads both keys from the top of the file.
pub(super) fn read(
    top: &[Entry],
    folder: &path::Path,
    problems: &mut Problems,
) -> (Vec<Arc<Job>>, BeatTokens) {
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
    (jobs, tokens)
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
