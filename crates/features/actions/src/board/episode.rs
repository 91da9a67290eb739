//! Which records belong to an outage.
//!
//! An outage's `since` is that of its latest verdict. An action can be older: the service has
//! relapsed after a restart, the agent was faster than the monitor, or the host was drained for a
//! deploy. So an action also counts if it was still in effect shortly before, and so on backwards,
//! unless it belongs to an earlier incident of the host.
//!
//! Each service has its own story: an incident has no actions for the services of another one.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::TargetId;
use heartprobe_incidents::{Incident, IncidentKind};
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
        match actions.iter_mut().find(|action| action[0].is_of_same_action(&record)) {
            Some(action) => action.push(record),
            None => actions.push(vec![record]),
        }
    }
    actions
}

/// Returns the services that a run is about; none if it is about the whole host.
fn services_of(run: &[Arc<ActionRecord>]) -> impl Iterator<Item = &str> {
    // Any step may come from a monitor that does not record the deciding services.
    let mut deciding = run.iter().map(|record| &*record.deciding_services);
    let deciding = deciding.find(|services| !services.is_empty());
    let deciding = deciding.unwrap_or_default().iter().map(|service| &**service);
    run[0].service.as_deref().into_iter().chain(deciding)
}

/// Returns whether a run can have been an attempt to mend an incident.
fn is_related(run: &[Arc<ActionRecord>], incident: &Incident) -> bool {
    let headline = &incident.headline;
    let mut services = services_of(run).peekable();
    if services.peek().is_none() || headline.short_group().is_some() {
        return true;
    }
    if let Some(failed) = &headline.service {
        return services.any(|service| service == failed || incident.services.contains(service));
    }
    if headline.kind == IncidentKind::Zombie {
        // A stored incident may not name its services.
        return incident.services.is_empty()
            || services.any(|service| incident.services.contains(service));
    }
    // A host takes all its services down. One that had failed before has its own incident, unless
    // its failure is all that is known of the host.
    let looping = incident.crash_loop.as_ref().map(|crashes| &*crashes.service);
    let blamed = looping.or(incident.check.as_ref().map(|check| &*check.service));
    let is_named = services.any(|service| Some(service) == blamed);
    if headline.kind == IncidentKind::Flapping && looping.is_some() {
        return is_named;
    }
    is_named
        || run[0].method == ActionMethod::Drain
        || run[0].time >= headline.since.saturating_sub(CLOCK_ERROR)
}

impl ActionBoard {
    /// Returns the runs in a host's `records` that belong to an outage. `since` gives the beginning
    /// of the outage, or `None` for a run that has nothing to do with it. A run that `is_claimed`
    /// belongs to an earlier incident.
    pub(super) fn of_outage(
        &self,
        records: Records,
        since: impl Fn(&[Arc<ActionRecord>]) -> Option<u64>,
        is_claimed: impl Fn(&[Arc<ActionRecord>]) -> bool,
    ) -> Vec<Records> {
        let mut found = Vec::new();
        for action in by_action(records) {
            let mut earliest = u64::MAX;
            let first = found.len();
            for (age, run) in runs(&action).rev().enumerate() {
                let Some(since) = since(run) else {
                    continue;
                };
                let last = run[run.len() - 1].time;
                let is_old = last.saturating_add(RELAPSE) < earliest.min(since);
                let is_over = || age > 0 || !self.is_in_effect(&run[0]);
                if (is_old || is_claimed(run)) && is_over() {
                    break;
                }
                earliest = run[0].time;
                found.push(run.to_vec());
            }
            found[first..].reverse();
        }
        found
    }

    /// Returns the records of the actions on an incident's hosts, oldest first. An action that
    /// began before the recovery keeps its later steps, until the incident closes.
    pub(super) fn of_members(&self, incident: &Incident, others: &Incidents) -> Records {
        let headline = &incident.headline;
        let end = headline.ended.map_or(u64::MAX, |end| end.saturating_add(CLOCK_ERROR));
        let recovered = incident.recovered.unwrap_or(end);
        let mut named: Vec<_> = incident.members.iter().collect();
        named.sort_unstable();
        let named = named.into_iter().map(TargetId::key);
        let mut keys: Vec<_> = named.chain(self.unnamed_members(incident, end)).collect();
        let mut seen = HashSet::default();
        keys.retain(|&key| seen.insert(key));
        let hosts = keys.into_iter().map(|key| self.log.of_key(key));
        let hosts: Vec<_> = hosts.filter(|records| !records.is_empty()).collect();
        let earlier = earlier_outages(others, incident, &hosts);
        // Returns until when a run belongs to an earlier incident.
        let claimed_until = |run: &[Arc<ActionRecord>]| {
            let outages = earlier.get(&run[0].target).into_iter().flatten();
            let related = outages.filter(|outage| is_related(run, outage));
            let end = related.map(|outage| outage.headline.ended.unwrap_or(u64::MAX)).max()?;
            Some(end.min(headline.since.saturating_sub(CLOCK_ERROR)))
        };
        let since = |run: &[Arc<ActionRecord>]| {
            (run[0].time <= recovered && is_related(run, incident)).then_some(headline.since)
        };
        let is_claimed =
            |run: &[Arc<ActionRecord>]| Some(run[run.len() - 1].time) <= claimed_until(run);
        let mut records = Records::new();
        for run in hosts.into_iter().flat_map(|host| self.of_outage(host, since, is_claimed)) {
            // A command can repeat through several incidents. A drain is a state, and holds in each.
            let is_drain = run[0].method == ActionMethod::Drain;
            let claimed = if is_drain { None } else { claimed_until(&run) };
            records
                .extend(run.into_iter().filter(|one| Some(one.time) > claimed && one.time < end));
        }
        records.sort_by_key(|record| record.time);
        records
    }

    /// Returns the keys of the hosts with recent records that an incident affects, but may not name.
    fn unnamed_members(&self, incident: &Incident, end: u64) -> Vec<u64> {
        let start = incident.headline.since.saturating_sub(RELAPSE);
        if incident.headline.short_group().is_some() {
            let recent = self.log.within((start, 0)..(end, 0));
            let hosts = recent.iter().map(|(_, record)| &record.target);
            let hosts = hosts.filter(|host| incident.groups.contains(&*host.group));
            hosts.map(TargetId::key).collect()
        } else if incident.peak as usize > incident.members.len() {
            self.log.with_records(incident.keys.iter().copied(), &(start..end))
        } else {
            Vec::new()
        }
    }
}

/// Returns the outages that began before an incident and are over, for each of the hosts that have
/// these records. One that has recovered may still be open.
fn earlier_outages<'a>(
    all: &'a Incidents,
    incident: &Incident,
    hosts: &[Records],
) -> HashMap<&'a TargetId, Vec<&'a Incident>> {
    let mut outages = HashMap::<_, Vec<&Incident>>::default();
    let Some(oldest) = hosts.iter().map(|records| records[0].time).min() else {
        return outages;
    };
    let hosts: HashSet<_> = hosts.iter().map(|records| &records[0].target).collect();
    let recovered = all.open.iter().filter(|open| open.recovered.is_some());
    let ended = all.ended().take_while(|ended| ended.headline.ended >= Some(oldest));
    for other in recovered.chain(ended) {
        if other.headline.since < incident.headline.since && other.headline.kind.is_outage() {
            for host in other.members.iter().filter(|host| hosts.contains(host)) {
                outages.entry(host).or_default().push(other);
            }
        }
    }
    outages
}

/// Returns whether an incident is about more than one host.
pub(super) fn has_several_hosts(incident: &Incident) -> bool {
    incident.peak > 1 || incident.headline.short_group().is_some()
}
