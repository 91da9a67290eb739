//! A host that is much slower than usual keeps the verdict `up`. Only its incident shows the fault.
//!
//! The web UI has the same rule in `slow.js`.

use std::time::SystemTime;

use heartprobe_incidents::{IncidentKind, IncidentScope};
use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::api::{summary::FleetSummary, targets::TargetSummary};

use super::answer::TopAnswer;
use crate::commands::words::millis;

/// Stands in place of the state of such a host.
pub const SLOW: &str = "slow";

/// An incident outlasts the delay, and its scope can have healthy hosts. A rise below this factor,
/// or this many seconds, is noise.
const MIN_FACTOR: f64 = 1.1;
const MIN_RISE: f64 = 0.001;

/// Returns the incidents of slow hosts that have not recovered.
pub fn incidents(fleet: &FleetSummary) -> impl Iterator<Item = &IncidentReport> {
    let incidents = fleet.incidents.iter();
    incidents.filter(|incident| incident.kind == IncidentKind::Slow && incident.until.is_none())
}

/// Shows each host that is slow in an open incident as slow, with its delay as the cause.
pub fn mark(answer: &mut TopAnswer) {
    let opened = answer.opened.iter_mut().map(|opened| &mut opened.summary);
    for target in answer.targets.targets.iter_mut().chain(opened) {
        if target.verdict.state == State::Up.name()
            && let Some((rtt, usual)) = target.rtt_seconds.zip(target.usual_rtt_seconds)
            && rtt > (usual * MIN_FACTOR).max(usual + MIN_RISE)
            && let Some(incident) =
                incidents(&answer.summary).find(|incident| covers(incident, target))
        {
            let since = humantime::parse_rfc3339(&incident.since).unwrap_or(SystemTime::UNIX_EPOCH);
            let [rtt, usual] = [rtt, usual].map(|seconds| millis(Some(seconds)));
            let verdict = &mut target.verdict;
            SLOW.clone_into(&mut verdict.state);
            verdict.cause = format!("{rtt} ms, usually {usual} ms");
            verdict.age_seconds = answer.at.duration_since(since).unwrap_or_default().as_secs_f64();
        }
    }
}

fn covers(incident: &IncidentReport, target: &TargetSummary) -> bool {
    let has_label = |(name, value): (&String, &String)| match name.as_str() {
        "group" => *target.id.group == **value,
        "target" => *target.id.target == **value,
        _ => target.labels.get(name) == Some(value),
    };
    incident.scope == IncidentScope::Target(target.id.clone()).to_string()
        || incident.labels.iter().all(has_label)
}
