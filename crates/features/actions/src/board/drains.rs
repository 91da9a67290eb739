//! A drain is a state, and not an attempt. So an open incident counts the hosts that are drained
//! now, and a closed one those that were drained together.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_fleet::TargetId;
use heartprobe_live::action_reports::{ActionMethod, ActionStep};

use super::{effects::RuleLimit, record::ActionRecord};

/// The rule and the service of a host's drain.
type DrainKey<'a> = (&'a str, &'a Option<String>);

fn key(record: &ActionRecord) -> DrainKey<'_> {
    (&record.rule, &record.service)
}

/// Splits records, which are in the order of time. Returns those that are not about a drain that
/// has ended, and the last steps of the ended drains if no drain is left.
pub(super) fn without_ended(
    records: &[Arc<ActionRecord>],
) -> (Vec<&ActionRecord>, Vec<&ActionRecord>) {
    let (mut starts, mut ends) = (HashMap::new(), Vec::new());
    for (position, record) in records.iter().enumerate() {
        let drain = (&record.target, key(record));
        match (record.method, record.step) {
            (ActionMethod::Drain, ActionStep::Started) => {
                starts.entry(drain).or_insert(position);
            }
            (ActionMethod::Drain, ActionStep::Ended) => {
                ends.extend(starts.remove(&drain).map(|_| &**record));
            }
            _ => {}
        }
    }
    let current = records.iter().enumerate().filter(|(position, record)| {
        let start = || starts.get(&(&record.target, key(record)));
        record.method != ActionMethod::Drain || start().is_some_and(|start| start <= position)
    });
    ends.retain(|_| starts.is_empty());
    (current.map(|(_, record)| &**record).collect(), ends)
}

/// Returns the highest number of hosts that were drained at one time, and at least 1.
pub(super) fn peak(records: &[Arc<ActionRecord>]) -> usize {
    let (mut drained, mut peak) = (HashMap::<&TargetId, HashSet<_>>::new(), 1);
    // A host gets a slot at the instant at which another leaves it, and their records have any order.
    for instant in records.chunk_by(|one, next| one.time == next.time) {
        for record in (instant.iter()).filter(|record| record.method == ActionMethod::Drain) {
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

/// Says that no host is drained any more, and which limit has returned the hosts to service.
pub(super) fn ended_text(has_several_hosts: bool, limit: Option<RuleLimit>) -> String {
    let reason = match limit {
        Some(RuleLimit::NoneUp) => "no host of the group is up, so ",
        Some(RuleLimit::AtMost) => "at_most is reached, so ",
        Some(RuleLimit::PerMinute) | None => "",
    };
    let drains = if has_several_hosts {
        "all drains"
    } else {
        "the drain"
    };
    format!("{reason}{drains} ended")
}
