//! Which records belong to an outage.
//!
//! An outage's `since` is that of its latest verdict. An action can be older: the service has
//! relapsed after a restart, the agent was faster than the monitor, or the host was drained for a
//! deploy. So an action also counts if it was still in effect shortly before, and so on backwards,
//! unless it belongs to an earlier incident of the host.

use std::{collections::HashMap, ops::Range, sync::Arc};

use heartprobe_fleet::TargetId;
use heartprobe_incidents::Incident;
use heartprobe_live::{
    action_reports::{ActionMethod, ActionStep},
    incidents::Incidents,
};

use super::{ActionBoard, record::ActionRecord};

/// A failure within this time after an action is a relapse, ms.
const RELAPSE: u64 = 5 * 60_000;

/// The clocks of a cluster's monitors are aligned to about this time, ms.
const CLOCK_ERROR: u64 = 1_000;

type Records = Vec<Arc<ActionRecord>>;

/// Splits the records of one action into runs, each from a start to its end.
pub(super) fn runs(
    records: &[Arc<ActionRecord>],
) -> impl DoubleEndedIterator<Item = &[Arc<ActionRecord>]> {
    records.chunk_by(|last, next| {
        // After a failure, a drain is recorded again once it has worked.
        let is_retry = next.method == ActionMethod::Drain && last.step == ActionStep::Failed;
        next.step != ActionStep::Started || is_retry
    })
}

/// Groups the records of a host by their action. Each group keeps its order.
fn by_action(records: Records) -> Vec<Records> {
    let mut actions = Vec::<Records>::new();
    for record in records {
        match (actions.iter_mut()).find(|action| action[0].is_of_same_action(&record)) {
            Some(action) => action.push(record),
            None => actions.push(vec![record]),
        }
    }
    actions
}

impl ActionBoard {
    /// Returns the records of a host's actions that belong to an outage. `period` gives the time of
    /// the outage, or `None` for an action that has nothing to do with it. An action that was over
    /// by `earlier_end` belongs to an earlier incident.
    pub(super) fn of_outage(
        &self,
        host: &TargetId,
        earlier_end: u64,
        period: impl Fn(&ActionRecord) -> Option<Range<u64>>,
    ) -> Records {
        let mut found = Vec::new();
        for action in by_action(self.log.of_target(host)) {
            let Some(Range { mut start, end }) = period(&action[0]) else {
                continue;
            };
            let mut is_in_effect = self.is_in_effect(&action[0]);
            let mut first = action.len();
            for run in runs(&action).rev() {
                let last = run[run.len() - 1].time;
                let is_earlier = last <= earlier_end || last.saturating_add(RELAPSE) < start;
                if !std::mem::take(&mut is_in_effect) && is_earlier {
                    break;
                }
                start = start.min(run[0].time);
                first -= run.len();
            }
            let records = action.into_iter().skip(first);
            found.extend(records.filter(|record| record.time < end));
        }
        found
    }

    /// Returns the records of the actions on an incident's hosts, oldest first.
    pub(super) fn of_members(&self, incident: &Incident, others: &Incidents) -> Records {
        let headline = &incident.headline;
        let end = (headline.ended).map_or(u64::MAX, |end| end.saturating_add(CLOCK_ERROR));
        let period = |action: &ActionRecord| {
            let services = action.service.as_ref().zip(headline.service.as_ref());
            let is_related = services.is_none_or(|(acted_on, failed)| acted_on == failed);
            is_related.then_some(headline.since..end)
        };
        let mut hosts = self.unnamed_members(incident, end);
        hosts.extend(incident.members.iter().cloned());
        hosts.sort_unstable();
        hosts.dedup();
        let ends = earlier_ends(others, headline.since);
        let records = hosts
            .iter()
            .flat_map(|host| self.of_outage(host, ends.get(host).copied().unwrap_or(0), period));
        let mut records: Records = records.collect();
        records.sort_by_key(|record| record.time);
        records
    }

    /// Finds the hosts with recent records that an incident affects, but does not name. It searches
    /// the log, which is mostly far shorter than a large outage.
    fn unnamed_members(&self, incident: &Incident, end: u64) -> Vec<TargetId> {
        let is_of_groups = incident.headline.short_group().is_some();
        if !is_of_groups && incident.peak as usize <= incident.members.len() {
            return Vec::new();
        }
        let start = incident.headline.since.saturating_sub(RELAPSE);
        let recent = self.log.within((start, 0)..(end, 0));
        let hosts = recent.iter().map(|(_, record)| &record.target);
        if is_of_groups {
            let hosts = hosts.filter(|host| incident.groups.contains(&*host.group));
            return hosts.cloned().collect();
        }
        let hosts = hosts.filter(|host| !host.group.is_empty());
        let hosts: HashMap<_, _> = hosts.map(|host| (host.key(), host)).collect();
        let affected = incident.keys.iter().take_while(|_| !hosts.is_empty());
        let affected = affected.filter_map(|key| hosts.get(key));
        affected.map(|&host| host.clone()).collect()
    }
}

/// Returns when the last outage of each host was closed, if that was shortly before `since`.
fn earlier_ends(incidents: &Incidents, since: u64) -> HashMap<&TargetId, u64> {
    let mut ends = HashMap::new();
    for incident in incidents.ended() {
        let end = incident.headline.ended.unwrap_or_default();
        if end.saturating_add(RELAPSE) < since {
            break;
        }
        if end <= since && incident.headline.kind.is_outage() {
            for host in &incident.members {
                ends.entry(host).or_insert(end);
            }
        }
    }
    ends
}

/// Returns whether an incident is about more than one host.
pub(super) fn has_several_hosts(incident: &Incident) -> bool {
    incident.peak > 1 || incident.headline.short_group().is_some()
}
