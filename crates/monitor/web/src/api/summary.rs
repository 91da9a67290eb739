//! The fleet in numbers by group.

mod checks;

use std::{collections::BTreeMap, sync::Arc};

use axum::{
    Router,
    extract::{Query, State as Shared},
    response::Response,
    routing::get,
};
use heartprobe_fleet::{Fleet, Group, ShownTarget};
use heartprobe_http::problem::Problem;
use heartprobe_incident_types::Incident;
use heartprobe_live::{
    incidents::report::IncidentReport, overview::Overview, ranking::sort_by_rank,
    state_counts::CountsByState,
};
use heartprobe_metrics::place::place_of;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

pub use self::checks::FailingHosts;
use super::{
    actions::up_but_drained,
    answer,
    incidents::{count_new, worst_first},
    monitor::{mass_failures, timing},
    paging::is_down,
    parameters::Selector,
    selection::{TargetMatcher, find_group},
};
use crate::WebState;

/// How many hosts of a kind are named.
const NAMED: usize = 10;

/// The whole fleet in numbers.
#[derive(Debug, Serialize, Deserialize)]
pub struct FleetSummary {
    /// Whether the monitor can judge.
    pub fit: bool,
    /// Whether it hears most monitors of its cluster; `null` without a cluster.
    pub quorum: Option<bool>,
    /// The mass failures that last, in the words of the log.
    pub mass_failures: Vec<String>,
    /// The open incidents of these targets, in the order of `/api/v1/incidents`.
    pub incidents: Vec<IncidentReport>,
    /// How many of them are new.
    pub new_incidents: usize,
    /// Whether an operator holds all actions.
    pub actions_held: bool,
    /// The hosts that are up, but out of a load balancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub up_but_drained: Option<NamedHosts>,
    /// The hosts that are down outside of maintenance.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub down: Option<NamedHosts>,
    /// Why lists of targets could not be read, a sentence for each.
    pub failed_lists: Vec<String>,
    /// A sentence for each service that a group declares, but that is watched in another group.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unwatched_services: Vec<String>,
    /// A sentence for each setting that does not fit the fleet, such as a rule that selects
    /// nothing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub config_warnings: Vec<String>,
    /// The interfaces on which outages of the monitor keep excusing pings, a sentence for each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excused_pings: Vec<String>,
    /// The most common reasons why checks of services fail.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_checks: Vec<FailingHosts>,
    /// What times the replies, such as `timed by eBPF (TC) on eth0`.
    pub timing: Option<String>,
    /// All groups, in the order of the configuration.
    pub groups: Vec<GroupSummary>,
    /// The fields of features, such as `jobs`.
    #[serde(flatten)]
    pub features: serde_json::Map<String, serde_json::Value>,
}

impl FleetSummary {
    /// Returns how many targets of all groups are in a state. The monitor may be another program, so its numbers can be any.
    pub fn targets(&self, state: State) -> u64 {
        let groups = self.groups.iter();
        let counts = groups.filter_map(|group| group.targets.get(state.name()));
        counts.copied().fold(0, u64::saturating_add)
    }

    /// Returns the sum of a number over all groups.
    pub fn sum(&self, of: fn(&GroupSummary) -> u64) -> u64 {
        self.groups.iter().map(of).fold(0, u64::saturating_add)
    }
}

/// Some hosts.
#[derive(Debug, Serialize, Deserialize)]
pub struct NamedHosts {
    /// How many there are.
    pub count: usize,
    /// The first ten.
    pub targets: Vec<ShownTarget>,
}

impl NamedHosts {
    /// Returns `None` if there is no host.
    fn of(hosts: &[TargetIndex], fleet: &Fleet) -> Option<Self> {
        let named = hosts.iter().take(NAMED).filter_map(|&host| fleet.target(host));
        let targets = named.map(|target| fleet.shown(fleet.id_of(target))).collect();
        (!hosts.is_empty()).then_some(Self { count: hosts.len(), targets })
    }
}

/// A group in numbers.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupSummary {
    /// Its name.
    pub group: String,
    /// How many of its targets are in each state.
    pub targets: BTreeMap<String, u64>,
    /// How many of them are lossy, without those in maintenance.
    pub lossy: u64,
    /// How many of their services are in each state.
    pub services: BTreeMap<String, u64>,
    /// How many of its targets in each state are in maintenance.
    pub maintenance: BTreeMap<String, u64>,
    /// How many services of targets in maintenance are in each state.
    pub service_maintenance: BTreeMap<String, u64>,
    /// How many of its other targets in each state have only silenced faults.
    #[serde(default)]
    pub silenced: BTreeMap<String, u64>,
    /// How many of its other services in each state are silenced.
    #[serde(default)]
    pub service_silenced: BTreeMap<String, u64>,
    /// How many of its `unknown` targets are behind a dead parent, without those that are in
    /// maintenance or silenced.
    pub behind: u64,
    /// How many of its targets are in maintenance until they are up.
    pub known_dead: u64,
}

impl GroupSummary {
    /// Returns how many of its targets, and how many of their services, are in a state, without
    /// those that are in maintenance or silenced.
    pub fn unexcused(&self, state: State) -> [u64; 2] {
        let of = |counts: &BTreeMap<String, u64>| counts.get(state.name()).copied().unwrap_or(0);
        let targets = [&self.targets, &self.maintenance, &self.silenced];
        let services = [&self.services, &self.service_maintenance, &self.service_silenced];
        [targets, services].map(|[all, in_maintenance, silenced]| {
            of(all).saturating_sub(of(in_maintenance)).saturating_sub(of(silenced))
        })
    }
}

/// Which targets are counted.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct SummaryFilter {
    /// Of this group.
    group: Option<String>,
    /// With these labels, as for `/api/v1/targets`.
    label: Option<Selector>,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/summary", get(get_summary))
}

impl SummaryFilter {
    /// Returns whether an incident is about the `wanted` targets, as far as the members that it names tell.
    fn concerns(
        &self,
        overview: &Overview<'_>,
        wanted: Option<&[TargetIndex]>,
        incident: &Incident,
    ) -> bool {
        let Some(wanted) = wanted.filter(|_| self.label.is_some()) else {
            // A page for several groups goes on without those that have recovered.
            let has_left = |group| {
                incident.headline.short_group().is_some()
                    && incident.affected > 0
                    && !incident.keys.contains(&Group::key(group))
            };
            return self
                .group
                .as_deref()
                .is_none_or(|group| incident.groups.contains(group) && !has_left(group));
        };
        let mut members = incident.members.iter().filter_map(|id| overview.fleet.find(id));
        members.any(|member| wanted.binary_search(&member).is_ok())
    }

    /// Returns the wanted targets in the order of their numbers; `None`: all of them.
    fn find(&self, overview: &Overview<'_>) -> Result<Option<Vec<TargetIndex>>, Problem> {
        if self.group.is_none() && self.label.is_none() {
            return Ok(None);
        }
        let fleet = &overview.fleet;
        let group = self.group.as_deref().map(|name| find_group(fleet, name));
        let labels = self.label.as_ref().map(Selector::read);
        let labels = labels.transpose()?;
        let matcher = TargetMatcher {
            group: group.transpose()?,
            labels: labels.as_ref(),
            ..TargetMatcher::default()
        };
        let wanted = matcher.filter(overview, fleet.iter()).collect();
        matcher.check()?;
        Ok(Some(wanted))
    }
}

/// Counts these targets, and their services.
fn count(overview: &Overview<'_>, wanted: &[TargetIndex]) -> [CountsByState; 2] {
    let targets = wanted.iter();
    let targets = targets.map(|&index| (index, overview.verdict(index)));
    let services = wanted.iter().flat_map(|&index| {
        let services = overview.fleet.services_of(index);
        services.map(move |(number, _)| (index, overview.service_verdict(number)))
    });
    [overview.count(targets), overview.count(services)]
}

/// Returns the `wanted` hosts that are down outside of maintenance: the dead ones, the zombies, and
/// then those behind a dead parent.
fn down(overview: &Overview<'_>, wanted: Option<&[TargetIndex]>) -> Vec<TargetIndex> {
    let mut hosts = overview.not_up();
    hosts.retain(|host| {
        is_down(overview, *host)
            && !overview.maintenance.contains_key(host)
            && wanted.is_none_or(|wanted| wanted.binary_search(host).is_ok())
    });
    sort_by_rank(&mut hosts, |&host| -i128::from(overview.verdict(host).state().severity()));
    hosts
}

/// Counts the silenced services on the hosts that `count`.
fn count_silenced_services(
    overview: &Overview<'_>,
    counts: impl Fn(&TargetIndex) -> bool,
) -> CountsByState {
    if overview.silenced.is_empty() {
        return overview.count(std::iter::empty());
    }
    let silenced = overview.services_other_than_up().filter(|(_, service)| {
        counts(&service.target) && overview.silence_of_service(service).is_some()
    });
    overview.count(silenced.map(|(index, one)| (one.target, overview.service_verdict(index))))
}

/// Returns the number of each group, and the group in numbers. Of the `wanted` targets only groups are left that have some.
pub fn summarize(
    overview: &Overview<'_>,
    wanted: Option<&[TargetIndex]>,
) -> Vec<(usize, GroupSummary)> {
    let [targets, services] = match wanted {
        Some(wanted) => count(overview, wanted),
        None => [overview.targets_by_state(), overview.services_by_state()],
    };
    let is_wanted =
        |index: &TargetIndex| wanted.is_none_or(|wanted| wanted.binary_search(index).is_ok());
    let in_maintenance = overview.maintenance.keys().copied();
    let in_maintenance: Vec<_> = in_maintenance.filter(is_wanted).collect();
    let [maintenance, service_maintenance] = count(overview, &in_maintenance);
    let is_counted =
        |index: &TargetIndex| !overview.maintenance.contains_key(index) && is_wanted(index);
    let lossy = overview.count_by_group(overview.lossy_targets().into_iter().filter(is_counted));
    let not_up = overview.not_up().into_iter().filter(is_counted);
    let (silenced, others): (Vec<_>, Vec<_>) =
        not_up.partition(|&host| overview.silence_of_host(host, |_| true).is_some());
    let silenced = overview.count(silenced.into_iter().map(|host| (host, overview.verdict(host))));
    let service_silenced = count_silenced_services(overview, is_counted);
    let behind = others.into_iter();
    let behind =
        overview.count_by_group(behind.filter(|&index| overview.is_behind_dead_parent(index)));
    let known_dead = overview.known_dead().map(|(index, _)| index);
    let known_dead = overview.count_by_group(known_dead.filter(is_wanted));
    let groups = overview.fleet.groups.iter().enumerate();
    let groups = groups.filter(|(number, group)| {
        !group.gone && (wanted.is_none() || targets[*number].iter().any(|&count| count > 0))
    });
    let summary = |(number, group): (usize, &Group)| {
        let summary = GroupSummary {
            group: group.name.to_string(),
            targets: by_state(&targets[number]),
            lossy: lossy[number],
            behind: behind[number],
            known_dead: known_dead[number],
            services: by_state(&services[number]),
            maintenance: by_state(&maintenance[number]),
            service_maintenance: by_state(&service_maintenance[number]),
            silenced: by_state(&silenced[number]),
            service_silenced: by_state(&service_silenced[number]),
        };
        (number, summary)
    };
    groups.map(summary).collect()
}

/// Counts the targets and services of each group by state.
async fn get_summary(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<SummaryFilter>,
) -> Result<Response, Problem> {
    let exporter = &shared.web.exporter;
    let overview = exporter.live.overview();
    let wanted = filter.find(&overview)?;
    let groups = summarize(&overview, wanted.as_deref()).into_iter();
    let lists = exporter.metrics.files.all().into_iter();
    let failed_lists = lists.filter_map(|((group, file), result)| {
        let error = result.error?;
        let is_wanted = filter.group.as_ref().is_none_or(|name| *name == group);
        // The first error is enough to find the others.
        let error = error.lines().next().unwrap_or_default();
        // Nagios puts this text into notifications, and an error may quote a secret of the list.
        let error = place_of(error, &file.to_string_lossy()).map_or_else(
            || error.to_owned(),
            |place| format!("{place}; the monitor's log has the error"),
        );
        is_wanted.then(|| format!("targets of group {group}: {error}"))
    });
    let unwatched = overview.fleet.unwatched_services().iter();
    let unwatched = unwatched
        .filter(|service| filter.group.as_ref().is_none_or(|name| **name == *service.group));
    let incidents = exporter.live.incidents.current();
    let incidents = incidents
        .open
        .iter()
        .filter(|incident| filter.concerns(&overview, wanted.as_deref(), incident));
    let mut incidents: Vec<_> = incidents.cloned().collect();
    worst_first(&mut incidents);
    let cluster = shared.web.cluster.as_deref();
    let mut features = serde_json::Map::new();
    for extension in exporter.live.extensions.all().iter() {
        extension.add_to_summary(&mut features, wanted.is_none());
    }
    Ok(answer(&FleetSummary {
        features,
        fit: exporter.metrics.fitness.is_fit(),
        quorum: cluster.map(|cluster| cluster.report().quorum),
        mass_failures: mass_failures(&exporter.live),
        incidents: incidents
            .iter()
            .map(|incident| exporter.live.incident_report(incident))
            .collect(),
        new_incidents: count_new(&incidents),
        actions_held: exporter.live.maintenance.hold().is_held,
        up_but_drained: NamedHosts::of(
            &up_but_drained(&overview, wanted.as_deref()),
            &overview.fleet,
        ),
        down: NamedHosts::of(&down(&overview, wanted.as_deref()), &overview.fleet),
        failed_lists: failed_lists.collect(),
        unwatched_services: unwatched.map(ToString::to_string).collect(),
        config_warnings: exporter.metrics.config_warnings.load().to_vec(),
        excused_pings: exporter.metrics.excused_pings.load().to_vec(),
        timing: timing(exporter),
        failed_checks: FailingHosts::find(&overview, wanted.as_deref()),
        groups: groups.map(|(_, group)| group).collect(),
    }))
}

/// Returns how many there are by the names of their states, without those that are 0.
fn by_state(counts: &[u64; State::ALL.len()]) -> BTreeMap<String, u64> {
    let counts = State::ALL.into_iter().zip(counts);
    let some = counts.filter(|(_, count)| **count > 0);
    some.map(|(state, &count)| (state.name().to_owned(), count)).collect()
}
