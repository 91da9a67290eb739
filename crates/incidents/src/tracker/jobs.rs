//! The incidents of jobs: one for each job, from its first fault until it is well.

use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};

use super::{Changes, Step, adoptable, supersedes};
use crate::{
    FailingJob, Headline, Incident, IncidentKind, IncidentScope, LabelValues, Milestone,
    text::Locale,
};

#[derive(Debug, Default)]
pub(super) struct JobIncidents {
    /// The oldest first.
    pub open: Vec<Arc<Incident>>,
    /// Since when jobs have waited for an incident, by the tracker's clock.
    waiting: HashMap<String, u64>,
}

impl JobIncidents {
    /// Advances to the next moment. New faults wait for `delay`, see [`Tracker::delay`](super::Tracker::delay).
    pub fn step(
        &mut self,
        step: &Step<'_>,
        locale: &Locale,
        ended: &VecDeque<String>,
        clock: u64,
        delay: Option<u64>,
    ) -> Changes {
        let mut failing: HashMap<_, _> = step
            .view
            .failing_jobs()
            .into_iter()
            .map(|job| (IncidentScope::Job(job.id.clone()), job))
            .collect();
        let mut changes = Changes::default();
        self.open.retain_mut(|open| {
            let is_superseded = step
                .peers
                .iter()
                .any(|peer| supersedes(peer, &open.headline));
            // What this monitor missed while it was stopped has not arrived from the others yet.
            let is_catching_up = delay.is_none() && !is_superseded;
            match (!is_superseded)
                .then(|| failing.remove(&open.headline.scope))
                .flatten()
            {
                Some(job) if job.summary != open.summary => {
                    Arc::make_mut(open).summary = job.summary;
                }
                None if !is_catching_up => {
                    changes.ended.push(end(open, step.time, locale));
                    return false;
                }
                _ => {}
            }
            true
        });
        let mut new: Vec<_> = failing
            .into_iter()
            .filter(|(_, job)| !job.is_explained)
            .collect();
        new.sort_by(|(_, one), (_, other)| {
            (other.severity, &one.id).cmp(&(one.severity, &other.id))
        });
        let waiting = std::mem::take(&mut self.waiting);
        for (scope, job) in new
            .into_iter()
            .take(step.settings.max_open.saturating_sub(self.open.len()))
        {
            let since = waiting.get(&job.id).copied().unwrap_or(clock);
            let has_ended = |id: &String| {
                ended.contains(id) || changes.ended.iter().any(|over| over.headline.id == *id)
            };
            let adopted = adoptable(step.peers, |peer| {
                peer.scope == scope && !has_ended(&peer.id)
            });
            let is_due = delay.is_some_and(|delay| clock - since >= delay);
            match adopted.or_else(|| is_due.then(|| headline(&job, scope, step.time, locale))) {
                Some(headline) => changes.opened.push(begin(headline, job).into()),
                None => drop(self.waiting.insert(job.id, since)),
            }
        }
        self.open.extend(changes.opened.iter().cloned());
        changes
    }
}

fn headline(job: &FailingJob, scope: IncidentScope, time: u64, locale: &Locale) -> Headline {
    locale.complete(Headline {
        total: 1,
        cause: job.summary.clone(),
        labels: job.labels.clone(),
        ..Headline::draft(IncidentKind::Job, scope, job.severity, job.since, time)
    })
}

fn begin(headline: Headline, job: FailingJob) -> Incident {
    let mut values = LabelValues::default();
    for (name, value) in &job.labels {
        values.insert(name, value);
    }
    Incident {
        summary: job.summary,
        affected: 1,
        peak: 1,
        groups: job.labels.get("group").cloned().into_iter().collect(),
        values,
        timeline: vec![Milestone {
            time: headline.opened,
            affected: 1,
        }],
        ..Incident::new(headline)
    }
}

fn end(open: &Incident, time: u64, locale: &Locale) -> Arc<Incident> {
    let mut ended = open.clone();
    ended.summary = format!("{}; ended at {}", open.summary, locale.time_of_day(time));
    (ended.affected, ended.recovered, ended.headline.ended) = (0, Some(time), Some(time));
    ended.timeline.push(Milestone { time, affected: 0 });
    ended.into()
}
