//! The delay and loss of each zone, and the incidents that were no outages.
//!
//! The figures come from this monitor's history of delay and loss, which has whole zones and
//! groups. A selection of hosts therefore chooses the rows, but does not change their figures.

use std::{
    borrow::Cow,
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::Arc,
};

use heartprobe_fleet::Fleet;
use heartprobe_incident_types::{Incident, IncidentKind, text::names};
use heartprobe_latency::{PeriodSummaries, PingEndpoints, Series, summarize};
use heartprobe_live::{ranking::sort_by_rank, snapshot::Live};
use heartprobe_time::time_set::overlap;

use super::{
    costs::period,
    query::ReportQuery,
    scopes::{Scope, ScopeCoverage},
    types::{NetworkReport, ScopeQuality},
};

const MAX_SCOPES: usize = 1_000;
const MAX_INCIDENTS: usize = 100;
const MAX_GRAPHS: usize = 6;

/// Returns whether an incident is about a network that works badly, and overlaps a window.
pub(super) fn is_degradation_in(incident: &Incident, window: &Range<u64>) -> bool {
    matches!(
        incident.headline.kind,
        IncidentKind::Loss
            | IncidentKind::Mtu
            | IncidentKind::Slow
            | IncidentKind::Flapping
            | IncidentKind::Disputed
            | IncidentKind::Partition
    ) && !incident.has_flapping_services()
        && !overlap(&period(incident), window).is_empty()
}

/// Builds this part of the report. Times are in ms since the Unix epoch.
pub(super) fn make(
    live: &Live,
    monitor: Option<String>,
    query: &ReportQuery,
    scopes: &BTreeMap<Scope<'_>, ScopeCoverage>,
    time: &Range<u64>,
    incidents: &[Arc<Incident>],
    now: u64,
) -> NetworkReport {
    let fleet = live.whole_fleet();
    let mut missing = Vec::new();
    if scopes.len() > MAX_SCOPES {
        missing.push(format!(
            "delay and loss are listed for the first {MAX_SCOPES} of {} zones or groups",
            scopes.len()
        ));
    }
    if scopes.values().any(|coverage| coverage.has_others) {
        missing.push("delay and loss also cover hosts outside of the selection".to_owned());
    }
    if live.overview().is_shared() {
        missing.push("delay and loss cover only this monitor's shard".to_owned());
    }
    let series: Vec<_> = scopes.keys().take(MAX_SCOPES).map(|scope| Series::zone(scope)).collect();
    let seconds = query.seconds(time);
    let graphs = if query.graphs { MAX_GRAPHS } else { 0 };
    // Availability does not depend on these files.
    let history = summarize(live, &series, &seconds, graphs, now / 1_000).unwrap_or_else(|error| {
        missing.push(format!("cannot read the history of delay and loss: {error}"));
        PeriodSummaries::default()
    });
    missing.extend(history.notices.clone());
    missing.extend(describe_unrecorded(scopes, &history));

    let mut rows = rows(scopes, &history, query.by.as_deref());
    if let [only] = &mut *rows {
        let scope = scopes.keys().find(|scope| Series::zone(scope).name() == only.scope);
        only.endpoints = scope.map(|scope| PingEndpoints::of_scope(live, scope));
    }

    let incidents = list_incidents(incidents, &fleet, query, scopes, time, &mut missing);
    NetworkReport {
        monitor,
        scopes: rows,
        incidents: incidents.iter().map(|one| (&**one).into()).collect(),
        request_incidents: request_ids(&incidents),
        missing: (!missing.is_empty()).then(|| missing.join("; ")),
        graphs: history.graphs,
    }
}

/// Returns the largest incidents of the selected hosts, the oldest first.
fn list_incidents(
    incidents: &[Arc<Incident>],
    fleet: &Fleet,
    query: &ReportQuery,
    scopes: &BTreeMap<Scope<'_>, ScopeCoverage>,
    time: &Range<u64>,
    missing: &mut Vec<String>,
) -> Vec<Arc<Incident>> {
    let mut incidents = incidents.to_vec();
    incidents.retain(|incident| is_selected(incident, fleet, query, scopes));
    if incidents.len() > MAX_INCIDENTS {
        missing.push(format!(
            "the {MAX_INCIDENTS} largest of {} incidents are listed",
            incidents.len()
        ));
        sort_by_rank(&mut incidents, |incident| {
            let Range { start, end } = overlap(&period(incident), time);
            -i128::from(end - start) * i128::from(incident.peak.max(1))
        });
        incidents.truncate(MAX_INCIDENTS);
    }
    sort_by_rank(&mut incidents, |incident| period(incident).start.into());
    incidents
}

/// Returns the IDs of the incidents that are about HTTP or TLS requests.
fn request_ids(incidents: &[Arc<Incident>]) -> Vec<String> {
    let of_requests = incidents.iter().filter(|incident| incident.is_of_requests);
    of_requests.map(|incident| incident.headline.id.clone()).collect()
}

/// Names the scopes whose row is missing.
fn describe_unrecorded(
    scopes: &BTreeMap<Scope<'_>, ScopeCoverage>,
    history: &PeriodSummaries,
) -> Option<String> {
    let unrecorded: Vec<_> = scopes
        .iter()
        .zip(&history.summaries)
        .filter(|((_, coverage), summary)| coverage.is_expected && summary.observed <= 0.0)
        .map(|((scope, _), _)| Series::zone(scope).name().to_owned())
        .collect();
    (!unrecorded.is_empty()).then(|| {
        format!(
            "this period has no delay and loss for {}: the history lasts a year at most, and a new level of topology restarts it",
            names(unrecorded.into_iter(), 3)
        )
    })
}

/// Returns whether an incident has hosts that the query selects.
fn is_selected(
    incident: &Incident,
    fleet: &Fleet,
    query: &ReportQuery,
    scopes: &BTreeMap<Scope<'_>, ScopeCoverage>,
) -> bool {
    let has_label = |&(name, value): &(&str, &str)| match name {
        "group" => incident.groups.contains(value),
        name => incident.values.contains(name, value),
    };
    let mut members = incident.members.iter().filter_map(|id| fleet.target(fleet.find(id)?));
    let is_in_group = query.group.as_ref().is_none_or(|group| incident.groups.contains(group));
    is_in_group
        && query.label.as_ref().is_none_or(|label| {
            let mut whole = scopes.iter().filter(|(_, coverage)| !coverage.has_others);
            match members.clone().count() {
                // Its hosts may have other labels by now.
                _ if whole.any(|(scope, _)| scope.iter().all(has_label)) => true,
                // Its hosts were removed.
                0 => label.matches(None, |name| incident.headline.labels.get(name).map(Cow::from)),
                // A large incident names only its first members, so its zones decide.
                known if known < incident.peak as usize => {
                    let is_shared =
                        |name| name != "group" && incident.headline.labels.contains_key(name);
                    let has_zone = scopes.keys().any(|scope| is_shared(scope[0].0));
                    scopes.keys().any(|scope| {
                        !(has_zone && scope[0].0 == "group") && scope.iter().all(has_label)
                    }) || members.any(|target| query.selects(fleet, target))
                }
                _ => members.any(|target| query.selects(fleet, target)),
            }
        })
}

/// Returns a row for each scope of which something was recorded.
fn rows(
    scopes: &BTreeMap<Scope<'_>, ScopeCoverage>,
    history: &PeriodSummaries,
    by: Option<&str>,
) -> Vec<ScopeQuality> {
    let rounded = |value: f64| (value * 1e6).round() / 1e6;
    let recorded = scopes
        .iter()
        .zip(history.summaries.iter().zip(&history.counts))
        .filter(|(_, (summary, _))| summary.observed > 0.0);
    // Racks of several sites can have one name, and then share a row of availability.
    let mut namesakes: HashMap<_, u32> = HashMap::new();
    for (at, (scope, coverage)) in scopes.iter().enumerate() {
        let summary = history.summaries.get(at);
        let existed = coverage.is_expected || summary.is_none_or(|summary| summary.observed > 0.0);
        *namesakes.entry(scope.last()).or_default() += u32::from(existed);
    }
    recorded
        .map(|((scope, coverage), (summary, counts))| {
            let last_label =
                scope.last().filter(|_| !coverage.has_others && namesakes[&scope.last()] == 1);
            let value_of =
                |label| last_label.filter(|last| last.0 == label).map(|last| last.1.to_owned());
            let rtts = summary.rtts.map(|rtts| rtts.map(|nanos| rounded(f64::from(nanos) / 1e9)));
            let series = Series::zone(scope);
            ScopeQuality {
                scope: series.name().to_owned(),
                labels: scope
                    .iter()
                    .map(|&(name, value)| [name.to_owned(), value.to_owned()])
                    .collect(),
                has_other_hosts: coverage.has_others,
                zone: by.and_then(value_of),
                group: value_of("group"),
                requests: history.with_requests.contains(&series),
                rtt_median_seconds: rtts.map(|[_, _, median, ..]| median),
                rtt_p95_seconds: rtts.map(|[.., p95]| p95),
                loss: summary.loss.map(rounded),
                observed_seconds: summary.observed.round() as u64,
                pings_sent: counts.map(|counts| counts.sent),
                pings_lost: counts.map(|counts| counts.lost),
                unreachable: counts.map(|counts| rounded(counts.unreachable)),
                endpoints: None,
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use heartprobe_incident_types::{Headline, IncidentScope, Severity, Timing};

    use super::*;

    #[test]
    fn delay_belongs_to_no_period_after_its_shown_end() {
        let mut incident = Incident::new(Headline::draft(
            IncidentKind::Slow,
            IncidentScope::Other,
            Severity::Warning,
            0,
            300_000,
        ));
        incident.ending = Some(Timing::Dated(600_000));
        incident.recovered = Some(900_000);
        assert!(is_degradation_in(&incident, &(500_000..800_000)));
        assert!(!is_degradation_in(&incident, &(700_000..800_000)));
    }

    #[test]
    fn failing_requests_are_listed_and_marked() {
        let incidents = [("pings", false), ("requests", true)].map(|(id, is_of_requests)| {
            let headline =
                Headline::draft(IncidentKind::Loss, IncidentScope::Other, Severity::Warning, 0, 0);
            let mut incident = Incident::new(headline);
            incident.headline.id = id.to_owned();
            incident.is_of_requests = is_of_requests;
            Arc::new(incident)
        });
        let fleet = Fleet::default();
        let query = ReportQuery::default();
        let scopes = BTreeMap::new();
        let listed = list_incidents(&incidents, &fleet, &query, &scopes, &(0..1), &mut Vec::new());
        assert_eq!(listed.len(), 2);
        assert_eq!(request_ids(&listed), ["requests"]);
    }
}
