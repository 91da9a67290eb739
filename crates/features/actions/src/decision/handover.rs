//! Follows the hosts of a started command from one incident to the next. Pure.
//!
//! The command keeps its orders under the first incident, so that its `end` has the id of its
//! `start`. The incidents name their successors, so a new leader or a restarted monitor needs no
//! further state.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_fleet::Fleet;
use heartprobe_incidents::{Incident, Severity};
use heartprobe_live::incidents::{Incidents, report::IncidentReport};
use heartprobe_time::Moment;

use super::incident_orders::{UNKNOWN, subject};
use crate::{ActionRule, Orders};

#[derive(Debug, Default)]
pub struct Handovers {
    /// By the id of the incident that started the command.
    successors: HashMap<String, Successors>,
    continued: HashMap<String, String>,
    /// The ended incidents on the way. During a long outage, they can leave the list of recent ones.
    ended: HashMap<String, Arc<Incident>>,
    /// Since when each successor has been unknown here.
    unknown: HashMap<String, Moment>,
}

/// The incidents that have taken over a command's hosts, directly or from each other.
#[derive(Debug, Default)]
struct Successors {
    known: Vec<Arc<Incident>>,
    /// Whether this monitor may yet adopt another one.
    is_incomplete: bool,
}

impl Handovers {
    /// Traces the successors of each incident for which the rule has started.
    pub fn follow(
        &mut self,
        rule: &ActionRule,
        severities: &[Severity],
        incidents: &Incidents,
        orders: &Orders,
        fleet: &Fleet,
        now: Moment,
    ) {
        let before = std::mem::take(self);
        if !rule.follows_hosts() {
            return;
        }
        for first in orders.started().filter_map(|start| before.find(incidents, &start.target)) {
            let origin = &first.headline.id;
            let mut successors = Successors::default();
            let mut pending = vec![(first, true)];
            let mut seen = HashSet::from([(origin, true)]);
            while let Some((earlier, is_same)) = pending.pop() {
                if earlier.headline.ended.is_some() {
                    self.ended.insert(earlier.headline.id.clone(), earlier.clone());
                }
                for id in earlier.successors.iter().map(|next| &next.id) {
                    let Some(next) = before.find(incidents, id) else {
                        let since = before.unknown.get(id).copied().unwrap_or(now);
                        self.unknown.insert(id.clone(), since);
                        successors.is_incomplete |= now < since + UNKNOWN;
                        continue;
                    };
                    let is_same = is_same
                        && orders.newest(&subject(id)).is_none()
                        && rule.is_same_failure(earlier, next, fleet);
                    if rule.stays_for(severities, next) && seen.insert((id, is_same)) {
                        self.continued.extend(is_same.then(|| (id.clone(), origin.clone())));
                        successors.known.push(next.clone());
                        pending.push((next, is_same));
                    }
                }
            }
            self.successors.insert(origin.clone(), successors);
        }
    }

    /// Returns an open or ended incident.
    pub fn find<'a>(&'a self, incidents: &'a Incidents, id: &str) -> Option<&'a Arc<Incident>> {
        self.ended.get(id).or_else(|| incidents.find(id))
    }

    /// Returns the ids of the incidents that need no start, each with the id that has had it.
    pub const fn continued(&self) -> &HashMap<String, String> {
        &self.continued
    }

    /// Returns the size of an incident's largest open successor; `None` if none can be open.
    pub fn affected(&self, id: &str) -> Option<u32> {
        let successors = self.successors.get(id)?;
        let open = successors.known.iter().filter(|next| next.headline.ended.is_none());
        let sizes = open.map(|next| next.affected);
        sizes.chain(successors.is_incomplete.then_some(0)).max()
    }

    /// Gives the report of an ended incident the outcome of its last successor.
    pub fn conclude(&self, first: IncidentReport) -> IncidentReport {
        let all = self.successors.get(&first.id).map_or(&[][..], |successors| &successors.known);
        let Some(last) = all.iter().max_by_key(|next| next.headline.ended) else {
            return first;
        };
        let last = IncidentReport::from(&**last);
        IncidentReport {
            withdrawn: all.iter().map(|next| next.withdrawn).fold(first.withdrawn, u32::max),
            continued: last.continued,
            summary: last.summary,
            times: last.times,
            until: last.until,
            ended: last.ended,
            ..first
        }
    }
}

#[cfg(test)]
mod tests;
