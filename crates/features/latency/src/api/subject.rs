//! Finds the series that a question is about, and the incidents that belong to it.

use std::collections::BTreeMap;

use heartprobe_fleet::{TargetId, label_texts, matchers::LabelMatchers};
use heartprobe_http::problem::Problem;
use heartprobe_incident_types::Incident;
use heartprobe_live::{overview::Overview, snapshot::Live};
use heartprobe_os::threads;
use heartprobe_web::api::selection::{TargetMatcher, check_work, find_group};

use super::{LatencyQuery, shard::Shard};
use crate::{
    PingEndpoints,
    board::{LatencyBoard, Series},
};

/// A host, a group or a zone.
#[derive(Debug, Default)]
pub(super) struct LatencySubject {
    pub series: Option<Series>,
    /// Why it is not recorded.
    pub missing: Option<String>,
    pub shard: Option<Shard>,
    /// The host, if only other monitors observe it.
    pub elsewhere: Option<TargetId>,
    host: Option<TargetId>,
    /// The labels that all its hosts have. `group` counts as one.
    labels: BTreeMap<String, String>,
}

impl LatencySubject {
    pub fn find(live: &Live, query: &LatencyQuery) -> Result<Self, Problem> {
        let overview = live.overview();
        let mut subject = match (&query.group, &query.target, &query.label) {
            (Some(group), Some(target), None) => Self::host(
                live,
                &overview,
                TargetId { group: (&**group).into(), target: (&**target).into() },
            ),
            (Some(group), None, None) => {
                find_group(&overview.fleet, group)?;
                Self {
                    series: Some(Series::group(group)),
                    labels: [("group".to_owned(), group.clone())].into(),
                    ..Self::default()
                }
            }
            (None, None, Some(label)) => {
                let labels = &label.read()?;
                let settings = live.incidents.settings.load();
                let mut zone = Self::zone(&overview, &settings.topology, labels);
                if zone.series.is_none() {
                    zone = Self::former_zone(&overview, &settings.topology, labels).unwrap_or(zone);
                }
                check_work(labels)?;
                zone
            }
            _ => {
                return Err(Problem::bad_request("expected group, group and target, or label"));
            }
        };
        if live.extensions.board::<LatencyBoard>().folder.get().is_none() {
            subject.missing = Some("this monitor records no history of delay and loss".to_owned());
        }
        if subject.host.is_none() && subject.series.is_some() {
            subject.shard = Shard::of(&overview, &subject.labels);
        }
        Ok(subject)
    }

    /// A host that was removed keeps its past.
    fn host(live: &Live, overview: &Overview<'_>, id: TargetId) -> Self {
        let fleet = &overview.fleet;
        let id = fleet.canonical_id(id);
        let found = fleet.find(&id).and_then(|index| Some((index, fleet.target(index)?)));
        let missing = match found {
            None => Some("there is no such target now"),
            Some((index, _)) if overview.reading(index).is_none() => {
                Some("only other monitors observe this host; their pages have its history")
            }
            Some((_, target)) if fleet.class_of(target).history == Some(false) => Some(
                "this host has no history of its own; set history: on for it, or look at its group or zone",
            ),
            Some((_, target))
                if !live
                    .extensions
                    .board::<LatencyBoard>()
                    .records_hosts(fleet.class_of(target)) =>
            {
                Some(
                    "the fleet is too large to record each host; raise --storage.latency.size, set history: on for this host, or look at its group or zone",
                )
            }
            Some(_) => None,
        };
        let mut labels: BTreeMap<_, _> =
            found.map_or_default(|(_, target)| label_texts(fleet.all_labels_of(target)));
        labels.insert("group".to_owned(), id.group.to_string());
        Self {
            series: Some(Series::host(&id)),
            missing: missing.map(str::to_owned),
            shard: None,
            elsewhere: found
                .filter(|&(index, _)| overview.reading(index).is_none())
                .map(|_| id.clone()),
            host: Some(id),
            labels,
        }
    }

    /// A zone that was closed or renamed keeps its past, under the labels of all its levels.
    fn former_zone(
        overview: &Overview<'_>,
        topology: &[String],
        selector: &LabelMatchers,
    ) -> Option<Self> {
        let fleet = &overview.fleet;
        let text = selector.to_string();
        let labels = text.split(',').map(|condition| {
            let (name, value) =
                condition.split_once('=').filter(|(_, value)| !value.starts_with('~'))?;
            Some((name.trim().to_owned(), value.trim_matches(['"', ' ']).to_owned()))
        });
        let labels: BTreeMap<_, _> = labels.collect::<Option<_>>()?;
        let path: Vec<_> = topology
            .iter()
            .filter_map(|level| Some((level.as_str(), labels.get(level)?.as_str())))
            .collect();
        let is_gone = path.len() == labels.len()
            && !fleet.iter().any(|(_, target)| selector.matches_target(fleet, target));
        let series = Series::zone(&path);
        is_gone.then(|| Self {
            series: Some(series),
            missing: Some("no host has these labels now".to_owned()),
            labels,
            ..Self::default()
        })
    }

    /// Finds the coarsest zone that consists of exactly the hosts with these labels.
    pub fn zone(overview: &Overview<'_>, topology: &[String], labels: &LabelMatchers) -> Self {
        let fleet = &overview.fleet;
        let matcher = TargetMatcher { labels: Some(labels), ..TargetMatcher::default() };
        let first = matcher.filter(overview, fleet.iter()).next();
        let first = first.and_then(|index| fleet.target(index));
        let zones = first.map_or_default(|target| Series::zones(fleet, target, topology));
        let path = first.map_or_default(|target| fleet.zone_of(target, topology));
        let mut fits = vec![true; path.len()];
        for (index, target) in
            fleet.iter().take_while(|_| !path.is_empty() && !threads::is_abandoned())
        {
            let shared = path
                .iter()
                .take_while(|(name, value)| fleet.label_of(target, name) == Some(value))
                .count();
            let wrong = if matcher.matches(overview, index, target) {
                shared..path.len()
            } else {
                0..shared
            };
            fits[wrong].fill(false);
        }
        let Some(depth) = fits.iter().position(|&fits| fits) else {
            return Self {
                missing: Some("these labels select no single zone of topology, and only zones and groups have a history".to_owned()),
                ..Self::default()
            };
        };
        Self {
            series: Some(zones[depth].clone()),
            labels: path[..=depth]
                .iter()
                .map(|&(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            ..Self::default()
        }
    }

    /// Returns from where to where its pings go.
    pub fn endpoints(&self, live: &Live) -> PingEndpoints {
        if let Some(id) = &self.host {
            let fleet = live.fleet.load_full();
            let target = fleet.find(id).and_then(|index| fleet.target(index));
            return PingEndpoints::of_targets(&fleet, target.as_slice());
        }
        let settings = live.incidents.settings.load_full();
        let levels = settings.topology.iter().map(String::as_str);
        let mut scope: Vec<_> = levels
            .chain(["group"])
            .filter_map(|level| Some((level, self.labels.get(level)?.as_str())))
            .collect();
        // `group` can be a level of the topology.
        scope.truncate(self.labels.len());
        PingEndpoints::of_scope(live, &scope)
    }

    /// Returns whether an incident has members in it. Of a large one, which names only its first members, the scope decides.
    pub fn has(&self, incident: &Incident) -> bool {
        let Some(id) = &self.host else {
            return self.labels.iter().all(|(name, value)| match &**name {
                "group" => incident.groups.contains(value),
                name => incident.values.contains(name, value),
            });
        };
        let shared = &incident.headline.labels;
        let is_in_scope = shared
            .iter()
            .all(|(name, value)| name == "service" || self.labels.get(name) == Some(value));
        incident.members.contains(id)
            || incident.members.len() < incident.peak as usize && is_in_scope
    }
}
