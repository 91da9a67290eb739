//! Keeps the summary of an outage true while it recovers: which hosts remain, and whether their
//! parent is still to blame.

use std::sync::Arc;

use probe_common::index::TargetIndex;

use crate::{
    HostCondition,
    search::{Question, search},
    text,
    tracker::{
        clocks::known::KnownHosts,
        thresholds::MAX_NAMES,
        values::{OpenIncident, Step},
    },
};

/// Each change of the count searches the remaining hosts again, which must not take long.
const MAX_SEARCHED: usize = 10_000;

/// Notes for each incident whether the parent that it has blamed answers again.
pub fn note_parents(known: KnownHosts<'_>, open: &mut [OpenIncident]) {
    let answers = |parent| match known.clocks.condition(parent) {
        HostCondition::Symptom(symptom) => !symptom.kind.is_silence(),
        HostCondition::Maintenance | HostCondition::Unknown | HostCondition::Silent => false,
        _ => known.inventory.unjudged(parent).is_none(),
    };
    for open in open {
        let parent = open.incident.evidence.parent.as_ref().and_then(|id| known.fleet.find(id));
        let is_parent_back = parent.is_some_and(answers);
        if is_parent_back != open.incident.is_parent_back {
            open.edit().is_parent_back = is_parent_back;
        }
    }
}

/// Adds the last hosts of an outage that has shrunk to its summary, or the scopes that they share.
pub fn name(step: &Step<'_>, open: &mut OpenIncident) {
    let incident = &open.incident;
    let most = if open.recovered.is_some() { MAX_SEARCHED } else { MAX_NAMES };
    if incident.affected == incident.peak
        || !(1..=most).contains(&incident.keys.len())
        || !incident.headline.is_outage_of_hosts()
    {
        return;
    }
    let fleet = step.view.fleet();
    let hosts = incident.keys.iter().map(|&key| fleet.find_key(key));
    let Some(mut hosts) = hosts.collect::<Option<Vec<_>>>() else {
        return;
    };
    let mut scopes = take_scopes(step, open, &mut hosts);
    let targets = hosts.iter().filter_map(|&host| fleet.target(host));
    let mut names: Vec<_> = targets.map(|target| target.label().to_string()).collect();
    // The monitors of a cluster number hosts differently, but must write the same text.
    scopes.sort_unstable();
    names.sort_unstable();
    scopes.append(&mut names);
    let names = text::names(scopes.into_iter(), MAX_NAMES);
    let incident = Arc::make_mut(&mut open.incident);
    // With fewer hosts than at its peak, the total of the page no longer holds.
    let summary = incident.lasting_summary.take();
    let summary = summary.as_ref().unwrap_or(&incident.summary);
    incident.summary = format!("{summary}; remaining: {names}");
}

/// If there are too many `hosts` to name, takes out those that fill most of a narrower scope, and
/// returns these scopes.
fn take_scopes(step: &Step<'_>, open: &OpenIncident, hosts: &mut Vec<TargetIndex>) -> Vec<String> {
    if hosts.len() <= MAX_NAMES {
        return Vec::new();
    }
    let question = Question {
        bad: hosts,
        explained: &[],
        topology: &step.settings.topology,
        is_plain: false,
        prefers_wider: false,
        most: MAX_NAMES,
    };
    let (findings, lone) = search(&step.view.domains(), &question);
    *hosts = lone;
    let mut scopes = Vec::new();
    for finding in findings {
        if finding.scope != open.headline().scope && 2 * finding.hosts.len() as u32 > finding.size {
            scopes.push(finding.scope.to_string());
        } else {
            hosts.extend(finding.hosts);
        }
    }
    scopes
}
