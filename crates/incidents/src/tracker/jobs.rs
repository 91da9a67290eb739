//! Findings about jobs: one incident for a job, or one for all hosts on which a job of that name fails.

use std::{
    collections::{BTreeMap, HashMap, HashSet},
    time::Duration,
};

use heartprobe_core::fleet::TargetId;
use probe_common::siphash::identity;

use super::{
    Clock, Step,
    ledger::Ledger,
    open::{OpenIncident, Status, Subject},
};
use crate::{FailingJob, Headline, IncidentKind, IncidentScope, text::number};

/// A job that fails on so many hosts has one cause.
const LEAST_HOSTS: usize = 3;

/// A job that runs on many hosts waits for their results until none has failed for this long, and at most `LONGEST_WAIT`.
const QUIET: Duration = Duration::from_secs(5);
const LONGEST_WAIT: Duration = Duration::from_secs(30);

/// Runs end at different times, so failures within this time of each other are one wave.
const WAVE: Duration = Duration::from_mins(10);

/// The least time between two pages of one wave.
const PAGE_INTERVAL: Duration = Duration::from_mins(2);

#[derive(Debug, Default)]
pub(super) struct Jobs {
    /// Since when failing jobs have waited for an incident, by their keys.
    waiting: HashMap<u64, Clock>,
    /// Whether no job failed at the last step, and no incident of a job was open.
    is_idle: bool,
}

/// Returns the key of a job as a member.
pub(super) fn key(id: &str) -> u64 {
    identity(&format!("job\0{id}"))
}

fn shared_scope(name: &str) -> IncidentScope {
    IncidentScope::Job(format!("*/{name}"))
}

impl Jobs {
    pub fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub fn step(&mut self, step: &Step<'_>, ledger: &mut Ledger) {
        let failing = step.view.failing_jobs();
        if self.is_idle && failing.is_empty() {
            return;
        }
        let failing: BTreeMap<_, _> = failing.iter().map(|job| (key(&job.id), job)).collect();
        let members = review(step, ledger, &failing);
        self.is_idle = failing.is_empty() && members.is_empty();

        let mut by_name: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let before = std::mem::take(&mut self.waiting);
        for (key, &job) in &failing {
            if !job.is_explained && !members.contains(key) {
                let since = before.get(key).copied().unwrap_or(ledger.clock);
                self.waiting.insert(*key, since);
                // The most urgent first, in case there is no room for all.
                let order = (std::cmp::Reverse(job.severity), &job.name);
                by_name.entry(order).or_default().push(job);
            }
        }
        let mut run = Assignment {
            step,
            ledger,
            failing: &failing,
            waiting: &mut self.waiting,
        };
        for jobs in by_name.into_values() {
            run.assign(jobs);
        }
        run.page_growth();
    }
}

/// Updates the open incidents of jobs, and returns the keys of their members.
fn review(step: &Step<'_>, ledger: &mut Ledger, failing: &Failing<'_>) -> HashSet<u64> {
    // Reports that this monitor missed while it was stopped have not arrived from the others yet.
    let absent = ledger.delay.map_or(Status::Unclear, |_| Status::Well);
    let (now, mut members) = ((ledger.clock, step.time), HashSet::new());
    for open in &mut ledger.open {
        if open.headline().kind == IncidentKind::Job {
            open.refresh(now, Duration::ZERO, |_, member| {
                failing.get(&member.key).map_or(absent, |_| Status::Failing)
            });
            describe(open, failing);
            members.extend(open.members.values().map(|member| member.key));
        }
    }
    members
}

/// The failing jobs, by their keys.
type Failing<'a> = BTreeMap<u64, &'a FailingJob>;

fn jobs_of<'a>(open: &OpenIncident, failing: &Failing<'a>) -> Vec<&'a FailingJob> {
    let members = open.members.values();
    members
        .filter_map(|member| failing.get(&member.key).copied())
        .collect()
}

/// Sets the text of an incident. That of many hosts keeps its peak, which is the figure for the closing message.
fn describe(open: &mut OpenIncident, failing: &Failing<'_>) {
    let jobs = jobs_of(open, failing);
    let detail = match &jobs[..] {
        [] => return,
        [job, ..] if !open.headline().scope.has_waves() => job.summary.clone(),
        _ => sentence(&jobs, open.incident.peak),
    };
    open.is_changed |= detail != open.detail;
    open.detail = detail;
}

/// Returns `dump failed on 20 of 20 hosts`, with at least `peak` hosts.
fn sentence(jobs: &[&FailingJob], peak: u32) -> String {
    let (first, count) = (jobs[0], peak.max(jobs.len() as u32));
    let is_alike = jobs.iter().all(|job| job.fault == first.fault);
    format!(
        "{} {} on {} of {} hosts",
        first.name,
        if is_alike { first.fault } else { "failed" },
        number(count),
        number(first.hosts.max(count))
    )
}

/// Gives failing jobs their incidents, in one step.
struct Assignment<'a, 'b> {
    step: &'a Step<'a>,
    ledger: &'a mut Ledger,
    failing: &'a Failing<'b>,
    waiting: &'a mut HashMap<u64, Clock>,
}

impl<'b> Assignment<'_, 'b> {
    /// Assigns the waiting jobs of one name and severity.
    fn assign(&mut self, mut jobs: Vec<&'b FailingJob>) {
        jobs.sort_by_key(|job| &job.id);
        let (first, clock) = (jobs[0], self.ledger.clock);
        jobs.retain(|job| !self.adopt_single(job));
        if jobs.is_empty() {
            return;
        }
        let scope = shared_scope(&first.name);
        let fits = |own: &Headline| own.scope == scope && own.severity >= first.severity;
        let is_live = |open: &OpenIncident| {
            // Unlike hosts, jobs leave as soon as they recover, so a recovery does not end the wave.
            let is_recent = |last: Clock| clock.saturating_sub(last) <= WAVE;
            !open.wave.is_absorbed && open.wave.last_arrival.is_some_and(is_recent)
        };
        let live =
            (self.ledger.open.iter()).rposition(|open| fits(open.headline()) && is_live(open));
        if let Some(at) = self.ledger.adopt(fits).or(live) {
            jobs.extend(self.absorbed_by(at));
            return self.join(at, &jobs);
        }
        let arrivals = || jobs.iter().map(|job| self.waiting[&key(&job.id)]);
        let (oldest, newest) = (arrivals().min(), arrivals().max());
        let due = if first.hosts as usize >= LEAST_HOSTS && jobs.len() < first.hosts as usize {
            (newest.unwrap_or(clock) + QUIET).min(oldest.unwrap_or(clock) + LONGEST_WAIT)
        } else {
            oldest.unwrap_or(clock)
        };
        if self.ledger.is_due(due) {
            self.open_new(jobs);
        }
    }

    fn adopt_single(&mut self, job: &FailingJob) -> bool {
        let fits = |own: &Headline| matches!(&own.scope, IncidentScope::Job(id) if *id == job.id);
        let adopted = self.ledger.adopt(fits);
        adopted.map(|at| self.join(at, &[job])).is_some()
    }

    /// Returns the jobs of the earlier incidents that a new one includes.
    fn absorbed_by(&self, at: usize) -> Vec<&'b FailingJob> {
        let new = &self.ledger.open[at];
        let earlier = self.ledger.open.iter();
        earlier
            .filter(|open| new.is_new && new.headline().absorbs.contains(&open.headline().id))
            .flat_map(|open| jobs_of(open, self.failing))
            .collect()
    }

    fn open_new(&mut self, mut jobs: Vec<&'b FailingJob>) {
        let (name, clock) = (&jobs[0].name, self.ledger.clock);
        let recent = self.ledger.open.iter().filter(|open| {
            let headline = open.headline();
            headline.kind == IncidentKind::Job
                && !headline.scope.has_waves()
                && open.is_live(clock, WAVE)
        });
        let (absorbs, earlier): (Vec<_>, Vec<_>) = recent
            .filter_map(|open| {
                Some((
                    open.headline().id.clone(),
                    jobs_of(open, self.failing).pop()?,
                ))
            })
            .filter(|(_, job)| job.name == *name)
            .unzip();
        if jobs.len() + earlier.len() >= LEAST_HOSTS && self.ledger.has_room(self.step, false) {
            jobs.extend(earlier);
            return self.create_shared(&jobs, absorbs, "");
        }
        for job in jobs {
            if self.ledger.has_room(self.step, true) {
                let draft = self.draft(IncidentScope::Job(job.id.clone()), &[job]);
                let at = self.ledger.create(Headline {
                    total: 1,
                    cause: job.summary.clone(),
                    ..draft
                });
                self.join(at, &[job]);
            }
        }
    }

    /// Opens successors for the incidents that have grown far beyond their page.
    fn page_growth(&mut self) {
        for at in 0..self.ledger.open.len() {
            let open = &self.ledger.open[at];
            if open.headline().kind != IncidentKind::Job {
                continue;
            }
            let id = open.headline().id.clone();
            let due = (open.began + PAGE_INTERVAL).max(open.wave.last_arrival.unwrap_or_default());
            let (jobs, was) = (jobs_of(open, self.failing), number(open.paged));
            let is_due = open.has_outgrown_its_page() && self.ledger.is_due(due);
            if jobs.is_empty() {
                continue;
            }
            if let Some(next) = self.ledger.adopt(|offer| offer.absorbs.contains(&id)) {
                let jobs = self.absorbed_by(next);
                self.join(next, &jobs);
            } else if is_due {
                self.create_shared(&jobs, vec![id], &format!(", was {was}"));
            }
        }
    }

    fn create_shared(&mut self, jobs: &[&FailingJob], absorbs: Vec<String>, suffix: &str) {
        let draft = self.draft(shared_scope(&jobs[0].name), jobs);
        let at = self.ledger.create(Headline {
            total: jobs[0].hosts,
            cause: sentence(jobs, 0) + suffix,
            absorbs,
            ..draft
        });
        self.join(at, jobs);
    }

    fn draft(&self, scope: IncidentScope, jobs: &[&FailingJob]) -> Headline {
        let (first, time) = (jobs[0], self.step.time);
        let since = jobs.iter().map(|job| job.since).min().unwrap_or(time);
        let severity = jobs.iter().map(|job| job.severity).max();
        let mut labels = first.labels.clone();
        labels.retain(|name, value| jobs.iter().all(|job| job.labels.get(name) == Some(value)));
        Headline {
            labels,
            count: jobs.len() as u32,
            ..Headline::draft(
                IncidentKind::Job,
                scope,
                severity.unwrap_or(first.severity),
                since,
                time,
            )
        }
    }

    fn join(&mut self, at: usize, jobs: &[&FailingJob]) {
        let (clock, open) = (self.ledger.clock, &mut self.ledger.open[at]);
        for job in jobs {
            let key = key(&job.id);
            self.waiting.remove(&key);
            let is_new = open.add(Subject::Key(key), key, clock);
            let labels = job.labels.iter().map(|(name, value)| (&**name, &**value));
            let group = job.labels.get("group").map(String::as_str);
            let incident = open.edit();
            incident.note_labels(group, labels);
            if let (Some(group), Some(target)) = (group, job.labels.get("target"))
                && is_new
                && incident.headline.scope.has_waves()
            {
                incident.name_member(|| TargetId {
                    group: group.into(),
                    target: target.as_str().into(),
                });
            }
        }
        open.wave.last_arrival = Some(clock);
        describe(open, self.failing);
    }
}
