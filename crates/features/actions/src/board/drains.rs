//! A drain is a state, and not an attempt. So an open incident counts the hosts that are drained
//! now, and a closed one those that were drained together.

use std::{collections::BTreeMap, sync::Arc};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::TargetId;
use heartprobe_incidents::text::hosts;
use heartprobe_live::action_reports::{ActionMethod, ActionStep};

use super::record::ActionRecord;

/// The rule and the service of a host's drain.
type DrainKey<'a> = (&'a str, &'a Option<String>);

fn key(record: &ActionRecord) -> DrainKey<'_> {
    (&record.rule, &record.service)
}

/// The state of a host's latest drain.
#[derive(Clone, Copy)]
enum DrainState<'a> {
    Drained,
    /// The order to drain has failed.
    Failing,
    /// The rule ceased to act while that order was failing.
    Abandoned,
    Ended(&'a ActionRecord),
    /// The order to return the host to service has failed.
    Stuck(&'a ActionRecord),
}

/// The latest drain of each host and rule, with the position of its first record.
pub(super) struct Drains<'a>(HashMap<(&'a TargetId, DrainKey<'a>), (usize, DrainState<'a>)>);

impl<'a> Drains<'a> {
    /// Follows records, which are in the order of time.
    pub fn of(records: &'a [Arc<ActionRecord>]) -> Self {
        use DrainState::{Abandoned, Drained, Ended, Failing, Stuck};

        let mut drains = HashMap::default();
        drains.reserve(records.len());
        let records = records.iter().map(Arc::as_ref).enumerate();
        for (position, record) in records.filter(|(_, one)| one.method == ActionMethod::Drain) {
            let drain = (&record.target, key(record));
            let next = match (drains.get(&drain).copied(), record.step) {
                (Some((start, Drained | Failing)), ActionStep::Started) => (start, Drained),
                (_, ActionStep::Started) => (position, Drained),
                (Some((start, Drained)), ActionStep::Failed) => (start, Failing),
                (Some((start, Ended(_) | Abandoned)), ActionStep::Failed) => (start, Stuck(record)),
                (Some((start, Failing)), ActionStep::Ended) => (start, Abandoned),
                (Some((start, Drained | Stuck(_))), ActionStep::Ended) => (start, Ended(record)),
                _ => continue,
            };
            drains.insert(drain, next);
        }
        Self(drains)
    }

    /// Returns whether the record at a position is about a drain that has worked and is over.
    pub fn is_past(&self, position: usize, record: &ActionRecord) -> bool {
        record.method == ActionMethod::Drain
            && self.0.get(&(&record.target, key(record))).is_none_or(|&(start, state)| {
                position < start || matches!(state, DrainState::Ended(_) | DrainState::Stuck(_))
            })
    }

    /// Returns the last steps of the ended drains, if no drain is left.
    pub fn ends(&self) -> Vec<&'a ActionRecord> {
        let mut ends = Vec::new();
        for &(_, state) in self.0.values() {
            match state {
                DrainState::Ended(end) => ends.push(end),
                DrainState::Abandoned => {}
                _ => return Vec::new(),
            }
        }
        ends.sort_unstable_by_key(|end| (&end.target, key(end)));
        ends
    }

    /// Returns a time and a text for each rule that has failed to return hosts to service.
    pub fn failed_returns(&self, has_several_hosts: bool) -> Vec<(u64, String)> {
        let mut by_rule = BTreeMap::<_, (HashSet<_>, &ActionRecord)>::new();
        for (&(host, (rule, _)), &(_, state)) in &self.0 {
            if let DrainState::Stuck(failure) = state {
                let (stuck, last) =
                    by_rule.entry(rule).or_insert_with(|| (HashSet::default(), failure));
                stuck.insert(host);
                if (failure.time, &last.target) > (last.time, &failure.target) {
                    *last = failure;
                }
            }
        }
        let texts = by_rule.into_iter().map(|(rule, (stuck, last))| {
            let object =
                if has_several_hosts { hosts(stuck.len() as u32) } else { "the host".to_owned() };
            let error = last.error.as_ref().map(|error| format!(" ({error})"));
            let error = error.unwrap_or_default();
            (last.time, format!("rule {rule} failed to return {object} to service{error}"))
        });
        texts.collect()
    }
}

/// Returns the highest number of hosts that were drained at one time, and at least 1.
pub(super) fn peak(records: &[Arc<ActionRecord>]) -> usize {
    let mut drained = HashMap::<&TargetId, HashSet<_>>::default();
    let mut peak = 1;
    // A host gets a slot at the instant at which another leaves it, and their records have any
    // order.
    for instant in records.chunk_by(|one, next| one.time == next.time) {
        for record in instant.iter().filter(|record| record.method == ActionMethod::Drain) {
            let drains = drained.entry(&record.target).or_default();
            if record.step == ActionStep::Started {
                drains.insert(key(record));
            } else if record.step == ActionStep::Ended {
                drains.remove(&key(record));
            }
            if drains.is_empty() {
                drained.remove(&record.target);
            }
        }
        peak = peak.max(drained.len());
    }
    peak
}

/// Says that the drains of an incident have ended. Beside further drains in its groups, that must
/// not sound as if no host were drained.
pub(super) const fn ended_text(has_several_hosts: bool, has_further: bool) -> &'static str {
    match (has_several_hosts, has_further) {
        (false, _) => "the drain was lifted",
        (true, false) => "all drains were lifted",
        (true, true) => "earlier drains were lifted",
    }
}
