//! Keeps a command from starting twice in one outage, if its host is unlisted for a moment or gets
//! another name. Other actions tell a receiver about names, and so must follow each change.

use std::{
    cell::LazyCell,
    collections::{HashMap, HashSet},
    net::IpAddr,
    time::Duration,
};

use heartprobe_fleet::{Fleet, ServiceId, TargetId};
use heartprobe_incidents::register::{ADDRESS_REUSE, REST};
use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use imbl::OrdSet;

use crate::{
    ActionEvent, ActionRule, Orders,
    decision::selection::{Candidate, Candidates},
};

const MATCH_TIME: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct Absences {
    /// Since when active subjects have not been listed under any name.
    unlisted: HashMap<Subject, Moment>,
    /// The keys under which this monitor lists the hosts of active subjects.
    aliases: HashMap<Subject, u64>,
    /// The active subjects that this monitor has listed. The register follows their renames.
    listed: HashSet<Subject>,
}

/// Returns a subject as it is named on the host with this key.
fn renamed(subject: &Subject, key: u64, fleet: &Fleet) -> Option<Subject> {
    let target = fleet.id_of(fleet.target(fleet.find_key(key)?)?);
    Some(match subject {
        Subject::Target(_) => Subject::Target(target),
        Subject::Service(id) => Subject::Service(ServiceId { target, service: id.service.clone() }),
    })
}

/// Returns the hosts that are in a rule's scope and not up, by their addresses.
fn failing_hosts(rule: &ActionRule, overview: &Overview<'_>) -> HashMap<IpAddr, Vec<TargetId>> {
    let fleet = &overview.fleet;
    let mut hosts = HashMap::<_, Vec<_>>::new();
    for index in overview.not_up() {
        if let Some(target) = fleet.target(index)
            && let Some(address) = target.address
            && rule.scope.contains(fleet, target)
            && fleet.judges(index)
        {
            hosts.entry(address.ip()).or_default().push(fleet.id_of(target));
        }
    }
    hosts
}

/// Returns the key of the host for which another monitor has written an order under another name.
fn find_alias(
    order: &ActionEvent,
    failing: &HashMap<IpAddr, Vec<TargetId>>,
    is_free: impl Fn(u64) -> bool,
) -> Option<u64> {
    // The ports of one machine fail separately, unless it is dead.
    let is_dead = order.service.is_none() && order.to == State::Dead.into();
    let hosts = failing.get(&order.address?)?.iter();
    let alike = hosts.filter(|host| is_dead || *host.target == *order.target);
    alike.map(TargetId::key).find(|&key| is_free(key))
}

impl Absences {
    /// Returns whether all active subjects were listed under their own names at the last poll.
    pub fn is_empty(&self) -> bool {
        self.unlisted.is_empty() && self.aliases.is_empty()
    }

    /// Adds the `active` subjects that rest or have moved to the `candidates`, in place of their
    /// successors.
    pub fn hold(
        &mut self,
        (rule, orders): (&ActionRule, &Orders),
        active: &OrdSet<Subject>,
        candidates: &mut Candidates,
        overview: &Overview<'_>,
        now: Moment,
    ) {
        let before = std::mem::take(&mut self.unlisted);
        let aliases = std::mem::take(&mut self.aliases);
        let paging = overview.own.live.incidents.paging.load();
        let mut held = HashMap::new();
        let mut successors = HashSet::new();
        let fleet = &overview.fleet;
        let failing = LazyCell::new(|| failing_hosts(rule, overview));
        self.listed.retain(|subject| active.contains(subject));
        for subject in active {
            if fleet.find(subject.target()).is_some() {
                self.listed.insert(subject.clone());
                continue;
            }
            let since = before.get(subject).copied().unwrap_or(now);
            let moved = paging.moved_to(subject.target().key());
            let mut known = moved.into_iter().chain(aliases.get(subject).copied());
            let key = known.find(|&key| fleet.find_key(key).is_some()).or_else(|| {
                let may_be_foreign = !self.listed.contains(subject) && now < since + ADDRESS_REUSE;
                let is_free = |key| {
                    renamed(subject, key, fleet)
                        .is_some_and(|successor| !active.contains(&successor))
                };
                find_alias(orders.newest(subject).filter(|_| may_be_foreign)?, &failing, is_free)
            });
            self.aliases.extend(key.map(|key| (subject.clone(), key)));
            let Some(next) = key.and_then(|key| renamed(subject, key, fleet)) else {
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
            .retain(|(subject, _)| !held.contains_key(subject) && !successors.contains(subject));
        // Any new death may be that of a renamed host, until the tracker has matched the names.
        if self.unlisted.values().any(|&since| now < since + MATCH_TIME) {
            candidates.retain(|(subject, candidate)| {
                active.contains(subject)
                    || candidate.since.is_none_or(|since| now >= since + MATCH_TIME)
            });
        }
        candidates.extend(held.into_iter().map(|(subject, group)| {
            let absent = Candidate { absent_from: Some(group), ..Candidate::default() };
            (subject, absent)
        }));
    }
}
