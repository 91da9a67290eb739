//! Keeps a command from starting twice in one outage, if its host is unlisted for a moment or gets
//! another name. Other actions tell a receiver about names, and so must follow each change.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::ServiceId;
use heartprobe_incidents::register::REST;
use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_time::Moment;

use crate::{ActionRule, Orders, selection::Candidate};

const MATCH_TIME: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Absences {
    /// Since when active subjects have not been listed under any name.
    unlisted: HashMap<Subject, Moment>,
}

/// Returns the present name of a subject whose host was renamed or moved while it was down.
fn successor(subject: &Subject, overview: &Overview<'_>) -> Option<Subject> {
    let (fleet, paging) = (&overview.fleet, overview.own.live.incidents.paging.load());
    let host = fleet.find_key(paging.moved_to(subject.target().key())?)?;
    let target = fleet.id_of(fleet.target(host)?);
    Some(match subject {
        Subject::Target(_) => Subject::Target(target),
        Subject::Service(id) => Subject::Service(ServiceId {
            target,
            service: id.service.clone(),
        }),
    })
}

impl Absences {
    /// Adds the `active` subjects that rest or have moved to the `candidates`, in place of their
    /// successors. Returns them with their latest groups.
    pub fn hold(
        &mut self,
        (rule, orders): (&ActionRule, &Orders),
        active: &BTreeSet<Subject>,
        candidates: &mut Vec<Candidate>,
        overview: &Overview<'_>,
        now: Moment,
    ) -> HashMap<Subject, Arc<str>> {
        let before = std::mem::take(&mut self.unlisted);
        let (mut held, mut successors) = (HashMap::new(), HashSet::new());
        for subject in active
            .iter()
            .filter(|own| overview.fleet.find(own.target()).is_none())
        {
            let Some(next) = successor(subject, overview) else {
                let since = before.get(subject).copied().unwrap_or(now);
                self.unlisted.insert(subject.clone(), since);
                held.extend(
                    (now < since + REST).then(|| (subject.clone(), subject.target().group.clone())),
                );
                continue;
            };
            let is_down = overview.find(&next).is_some_and(|known| {
                !known.verdict.state().is_up() && overview.fleet.judges(known.index)
            });
            // A command that has yet to run, or runs again, needs the present name.
            if is_down
                && rule.repeat.is_none()
                && !orders.is_queued(subject)
                && !active.contains(&next)
            {
                held.insert(subject.clone(), next.target().group.clone());
                successors.insert(next);
            }
        }
        candidates
            .retain(|own| !held.contains_key(&own.subject) && !successors.contains(&own.subject));
        // Any new death may be that of a renamed host, until the tracker has matched the names.
        if self
            .unlisted
            .values()
            .any(|&since| now < since + MATCH_TIME)
        {
            candidates.retain(|own| {
                active.contains(&own.subject)
                    || own.since.is_none_or(|since| now >= since + MATCH_TIME)
            });
        }
        candidates.extend(held.keys().map(|subject| Candidate {
            subject: subject.clone(),
            since: None,
            is_up: false,
        }));
        held
    }
}
