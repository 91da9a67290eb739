//! The keys `jobs` and `url_secret_file`.

use std::{
    collections::{HashMap, HashSet},
    fmt,
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use heartprobe_config::{
    calendar::{read_cron, read_line, read_time_zone, require},
    incidents::severity_words,
    labels::read_labels,
    section::{FeatureSettings, Section, SectionSettings},
};
use heartprobe_fleet::{Fleet, TargetSearch, matchers::LabelMatchers};
use heartprobe_incident_types::Severity;
use heartprobe_os::clock;
use heartprobe_values::{
    duration::rounded,
    host_name, length,
    table::{Alignment, write_table},
};
use heartprobe_yaml::{Field, keys};
use probe_common::index::TargetIndex;

use crate::{
    JobSchedule, Rhythm,
    job::{Job, NAME_LABEL},
    tokens::BeatTokens,
};

keys!(TopKeys: jobs, url_secret_file);
keys!(
    JobKeys: name, host, hosts, cron, every, time_zone, grace, max_duration, failed_after, severity, labels,
    token_file, post_only
);

/// The maximum number of entries.
const MAX_JOBS: usize = 10_000;

/// The maximum number of jobs, each host of a selector counting as one. Each has eight series, and up to 5 kB of saved runs.
pub(super) const MAX_WITH_HOSTS: usize = 50_000;

/// The range of `failed_after`. That many runs must fit into a record, beside those that have not ended.
const FAILURES: RangeInclusive<usize> = 1..=10;

/// The range of `every`, `grace` and `max_duration`.
const TIMES: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(366 * 24);

/// The grace time of a job that sets none, as in healthchecks.
const GRACE: Duration = Duration::from_hours(1);

/// The minimum length of a secret or a token: 128 bits in Base64.
const MIN_SECRET: usize = 22;

/// The jobs of a configuration.
#[derive(Debug, Default)]
pub struct JobSettings {
    /// The entries without `hosts`, in the order of the file.
    pub(crate) jobs: Vec<Arc<Job>>,
    /// The entries with `hosts`, in the order of the file.
    pub(crate) selected: Vec<(LabelMatchers, Job)>,
    /// For heartbeats by HTTP.
    pub tokens: BeatTokens,
}

/// The jobs beyond [`MAX_WITH_HOSTS`].
#[derive(Debug, Default)]
pub(crate) struct Excess {
    /// By the name of the job, on how many hosts it is not watched.
    pub hosts: std::collections::BTreeMap<String, u64>,
}

impl fmt::Display for Excess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.hosts.keys().take(5).map(String::as_str).collect();
        let others = if names.len() < self.hosts.len() { " and others" } else { "" };
        write!(
            f,
            "{} jobs are not watched ({}{others}), because at most {MAX_WITH_HOSTS} are allowed; narrow the hosts of jobs",
            self.hosts.values().sum::<u64>(),
            names.join(", ")
        )
    }
}

impl JobSettings {
    /// Returns the jobs, with one for each host of a selector. If several entries give a host the same job, that with `host` counts, or
    /// else the first.
    pub fn jobs_in(&self, fleet: &Fleet) -> Vec<Arc<Job>> {
        self.jobs_and_excess(fleet).0
    }

    /// Returns the jobs up to the limit. The others are only counted, because there can be millions.
    pub(crate) fn jobs_and_excess(&self, fleet: &Fleet) -> (Vec<Arc<Job>>, Option<Excess>) {
        let mut excess: Option<Excess> = None;
        let mut jobs = self.jobs.clone();
        let mut search = TargetSearch::new(fleet);
        let mut ids: HashSet<_> = jobs.iter().map(|job| job.id()).collect();
        let configured = ids.clone();
        let normal_id = |job: &Job| {
            (
                job.host.as_deref().map(|host| host_name::normalize(host).into_owned()),
                job.name.clone(),
            )
        };
        let mut spellings: HashMap<_, _> =
            jobs.iter().map(|job| (normal_id(job), job.clone())).collect();
        for (selector, job) in &self.selected {
            let found = search.find(selector);
            let targets = found.iter().map(TargetIndex);
            let targets = targets.filter_map(|index| Some((index, fleet.target(index)?)));
            for (done, (index, target)) in (0..).zip(targets) {
                let job = Job {
                    group: Some(fleet.group_of(target).name.clone()),
                    ..job.on(target.label().to_string())
                };
                let plain = fleet.plain_name(target).map(|host| job.on(host.into()).id());
                let has_own_entry = plain.is_some_and(|id| configured.contains(&id));
                let has_job = |known: &Arc<Job>| known.targets(fleet).contains(&index);
                if has_own_entry
                    || !ids.insert(job.id())
                    || spellings.get(&normal_id(&job)).is_some_and(has_job)
                {
                    continue;
                }
                if jobs.len() == MAX_WITH_HOSTS {
                    *excess.get_or_insert_default().hosts.entry(job.name).or_default() +=
                        found.len() - done;
                    break;
                }
                let job = Arc::new(job);
                spellings.entry(normal_id(&job)).or_insert_with(|| job.clone());
                jobs.push(job);
            }
        }
        for error in search.errors() {
            tracing::warn!("a job has no hosts: {error}");
        }
        (jobs, excess)
    }

    /// Returns the job with this id if a selector may have made it. Of several entries with its name, the rhythm tells which one did.
    pub(crate) fn selected_earlier(&self, id: &str, rhythm: &str) -> Option<Job> {
        let (host, name) = id.rsplit_once('/')?;
        let named = self.selected.iter().filter(|(_, job)| job.name == name);
        let (_, job) = named.min_by_key(|(_, job)| job.schedule.rhythm.to_string() != rhythm)?;
        Some(job.on(host.to_owned()))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.jobs.is_empty() && self.selected.is_empty()
    }

    fn warn(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for job in &self.jobs {
            if let Some(host) = job.host.as_ref().filter(|_| job.targets(fleet).is_empty()) {
                writeln!(
                    f,
                    "warning: job {}: {host} is not a target, so its outages and maintenance do not silence the job",
                    job.name
                )?;
            }
        }
        let (jobs, excess) = self.jobs_and_excess(fleet);
        if let Some(warning) = crate::job::namesake_warning(&jobs, fleet) {
            writeln!(f, "warning: {warning}")?;
        }
        if let Some(excess) = excess {
            writeln!(f, "warning: {excess}")?;
        }
        Ok(())
    }
}

impl SectionSettings for JobSettings {
    fn expects_beats(&self) -> bool {
        !self.is_empty()
    }

    fn incident_labels(&self) -> Vec<(&str, &str)> {
        let selected = self.selected.iter().map(|(_, job)| job);
        let mut labels = Vec::new();
        for job in self.jobs.iter().map(|job| &**job).chain(selected) {
            labels.push((NAME_LABEL, &*job.name));
            labels.extend(job.labels.iter().map(|(name, value)| (&**name, &**value)));
        }
        labels
    }

    fn warnings(&self, fleet: &Fleet, _: &FeatureSettings) -> Vec<String> {
        let mut warnings = Vec::new();
        let mut search = TargetSearch::new(fleet);
        for (selector, job) in &self.selected {
            if search.find(selector).is_empty() {
                warnings.push(format!("job {}: no target matches {selector}", job.name));
            }
        }
        warnings
    }

    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return Ok(());
        }
        let shown = |duration: Duration| rounded(duration.as_millis() as u64);
        let mut rows =
            vec![["job", "schedule", "grace", "max duration", "next runs"].map(str::to_owned)];
        let mut search = TargetSearch::new(fleet);
        let selected = self.selected.iter().map(|(selector, job)| {
            let count = search.find(selector).len();
            (format!("{} on {selector} ({count} now)", job.name), job)
        });
        for (title, job) in self.jobs.iter().map(|job| (job.id(), &**job)).chain(selected) {
            let schedule = &job.schedule;
            let next = match &schedule.rhythm {
                Rhythm::Cron(cron) => cron.next_times(clock::unix_millis()),
                Rhythm::Every(period) => format!("{} after each start", shown(*period)),
            };
            rows.push([
                title,
                schedule.rhythm.to_string(),
                shown(schedule.grace),
                shown(schedule.max_duration),
                next,
            ]);
        }
        writeln!(f)?;
        write_table(f, &rows, Alignment::Left)?;
        self.warn(fleet, f)
    }
}

pub(super) const SECTION: Section = Section {
    keys: TopKeys::NAMES,
    replaces_groups: Some("jobs"),
    read: |file, problems| Arc::new(read(&TopKeys::of(&file.field(problems)))),
};

fn read(top: &TopKeys<'_>) -> JobSettings {
    let mut tokens = BeatTokens::new(read_secret(&top.url_secret_file).as_deref());
    let mut jobs = Vec::new();
    let mut selected = Vec::new();
    let mut ids = HashSet::new();
    for (index, item) in top.jobs.items().enumerate() {
        if index == MAX_JOBS {
            item.report(format!("at most {MAX_JOBS} jobs are allowed"));
            break;
        }
        let Some(keys) = JobKeys::read(&item) else {
            continue;
        };
        let token = read_secret(&keys.token_file);
        let hosts = read_hosts(&keys);
        let Some(job) = read_job(&item, &keys) else {
            continue;
        };
        if let Some(hosts) = hosts {
            if !ids.insert(format!("{hosts}/{}", job.name)) {
                item.report(format!(
                    "duplicate job {job} on {hosts}; choose another name or other hosts"
                ));
            }
            selected.push((hosts, job));
            continue;
        }
        if !ids.insert(job.id()) {
            item.report(format!("duplicate job {job}; choose another name or host"));
        }
        if let Some(Err(what)) = token.map(|token| tokens.add(token, job.identity())) {
            keys.token_file.at(item.place).report(what);
        }
        jobs.push(job.into());
    }
    JobSettings { jobs, selected, tokens }
}

fn read_hosts(keys: &JobKeys<'_>) -> Option<LabelMatchers> {
    let text = read_line(&keys.hosts)?;
    keys.host.forbid("a job has either host or hosts; remove one of them");
    keys.token_file
        .forbid("each of the hosts needs its own URL; remove token_file, and set url_secret_file");
    let selector = LabelMatchers::try_from(text)
        .map_err(|error| format!("{error}; for example group=db, rack=~r7|r8 or 10.1.0.0/16"));
    keys.hosts.accept(selector)
}

fn read_secret(field: &Field<'_>) -> Option<String> {
    let secret = field.secret()?;
    if secret.len() < MIN_SECRET {
        field.report(format!(
            "the secret has fewer than {MIN_SECRET} characters; create one with: heartprobe keygen --out FILE"
        ));
    }
    Some(secret)
}

/// Reads `name` or `host`.
fn read_name(field: &Field<'_>) -> Option<String> {
    let name = read_line(field)?;
    field.accept(length::check(&name))?;
    if name.contains('/') {
        return field.refuse(format!("the {} of a job cannot contain /", field.name()));
    }
    Some(name)
}

fn read_job(field: &Field<'_>, keys: &JobKeys<'_>) -> Option<Job> {
    require(&keys.name, "backup");
    let name = read_name(&keys.name);
    let host = read_name(&keys.host);
    let zone = read_time_zone(&keys.time_zone);
    let cron = read_cron(&keys.cron, zone.clone());
    let every = keys.every.duration(&TIMES);
    if keys.cron.is_given() == keys.every.is_given() {
        field.report("a job needs exactly one schedule, such as cron: \"30 2 * * *\" or every: 1h");
    }
    let grace = keys.grace.duration(&TIMES).unwrap_or(GRACE);
    let max_duration = keys.max_duration.duration(&TIMES).unwrap_or(grace);
    let failed_after = keys.failed_after.number_in(FAILURES).unwrap_or(1);
    let is_post_only = keys.post_only.switch().unwrap_or(false);
    let severity = keys.severity.word(&severity_words());
    let labels = read_labels(&keys.labels, &[]);
    if labels.iter().any(|(name, _)| &**name == NAME_LABEL) {
        let what = "job_name is the label for the job's name; choose another";
        keys.labels.at(field.place).report(what);
    }
    let rhythm = cron.map(Rhythm::Cron).or(every.map(Rhythm::Every))?;
    Some(Job {
        name: name?,
        host,
        group: None,
        schedule: JobSchedule { rhythm, zone, grace, max_duration, failed_after },
        severity: severity.unwrap_or(Severity::Critical),
        labels,
        is_post_only,
    })
}

#[cfg(test)]
mod tests;
