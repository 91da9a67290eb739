//! Keeps a command from starting twice in one outage, if its host is unlisted for a moment or gets
//! another name. Other actions tell a receiver about names, and so must follow each change.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Fleet, ServiceId};
use heartprobe_incidents::register::{ADDRESS_REUSE, REST};
use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;

use crate::{ActionEvent, ActionRule, Orders, selection::Candidate};

const MATCH_TIME: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Absences {
    /// Since when active subjects have not been listed under any name.
    unlisted: HashMap<Subject, Moment>,
    /// The keys under which this monitor lists the hosts of active subjects.
    aliases: HashMap<Subject, u64>,
}

/// Returns a subject as it is named on the host with this key.
fn renamed(subject: &Subject, key: u64, fleet: &Fleet) -> Option<Subject> {
    let target = fleet.id_of(fleet.target(fleet.find_key(key)?)?);
    Some(match subject {
        Subject::Target(_) => Subject::Target(target),
        Subject::Service(id) => Subject::Service(ServiceId {
            target,
            service: id.service.clone(),
        }),
    })
}

/// Returns the key of the host for which another monitor has written an order under another name.
fn find_alias(
    order: &ActionEvent,
    active: &BTreeSet<Subject>,
    overview: &Overview<'_>,
) -> Option<u64> {
    let (fleet, subject, address) = (&overview.fleet, order.subject(), order.address?);
    // The ports of one machine fail separately, unless it is dead.
    let is_dead = order.service.is_none() && order.to == State::Dead.into();
    let alike = fleet.iter().filter(|&(index, target)| {
        target.address.is_some_and(|own| own.ip() == address)
            && !overview.verdict(index).state().is_up()
            && fleet.judges(index)
            && (is_dead || fleet.id_of(target).target == subject.target().target)
    });
    let mut keys = alike.map(|(_, target)| fleet.key_of(target));
    keys.find(|&key| renamed(&subject, key, fleet).is_some_and(|own| !active.contains(&own)))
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
        let aliases = std::mem::take(&mut self.aliases);
        let paging = overview.own.live.incidents.paging.load();
        let (mut held, mut successors) = (HashMap::new(), HashSet::new());
        for subject in active
            .iter()
            .filter(|own| overview.fleet.find(own.target()).is_none())
        {
            let since = before.get(subject).copied().unwrap_or(now);
            let moved = paging.moved_to(subject.target().key());
            let mut known = moved.into_iter().chain(aliases.get(subject).copied());
            let key = known
                .find(|&key| overview.fleet.find_key(key).is_some())
                .or_else(|| {
                    let order = orders
                        .newest(subject)
                        .filter(|_| now < since + ADDRESS_REUSE);
                    find_alias(order?, active, overview)
                });
            self.aliases.extend(key.map(|key| (subject.clone(), key)));
            let Some(next) = key.and_then(|key| renamed(subject, key, &overview.fleet)) else {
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
