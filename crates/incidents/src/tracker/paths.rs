//! The incidents of the mesh: one for each broken path, unless an incident of hosts has the same cause.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, VecDeque},
    sync::Arc,
};

use probe_common::index::TargetIndex;

use super::{
    Changes, Step, adoptable,
    open::{OpenIncident, add_milestone},
    supersedes,
};
use crate::{
    BrokenPath, Headline, HostCondition, Incident, IncidentKind, IncidentScope, Measurement,
    MeshScope, Milestone, Severity, text::Locale,
};

/// A lossy path explains hosts at its ends that lose up to so many times as much: the monitor's pings take only one of its routes.
const LOSS_FACTOR: u32 = 3;

/// Hosts stay lossy for a while after the repair. Their path's incident stays open for them, at most this long, ms.
const AFTERMATH: u64 = 900_000;

#[derive(Debug)]
struct PathIncident {
    incident: Arc<Incident>,
    /// When it was last broken or not measured, by the tracker's clock.
    last_bad: u64,
    /// Whether it explains symptoms of hosts.
    has_symptoms: bool,
}

#[derive(Debug, Default)]
pub(super) struct PathIncidents {
    open: Vec<PathIncident>,
    /// Since when paths have waited for an incident, by the tracker's clock.
    waiting: HashMap<(IncidentKind, MeshScope), u64>,
}

/// What the incidents of paths depend on, besides the step.
pub(super) struct Surroundings<'a> {
    pub locale: &'a Locale,
    pub of_hosts: &'a [OpenIncident],
    pub ended: &'a VecDeque<String>,
    pub clock: u64,
    /// See [`Tracker::delay`](super::Tracker::delay).
    pub delay: Option<u64>,
}

impl PathIncident {
    fn is_about(&self, kind: IncidentKind, scope: &MeshScope) -> bool {
        self.incident.headline.kind == kind && self.incident.headline.scope.path() == Some(scope)
    }

    /// Brings what readers see up to date; `None`: it has recovered.
    fn update(&mut self, path: Option<&BrokenPath>, time: u64, locale: &Locale) {
        let mut next = Incident::clone(&self.incident);
        next.affected = path.map_or(0, |path| path.affected.clamp(1, next.headline.total.max(1)));
        next.peak = next.peak.max(next.affected);
        if next.affected != self.incident.affected {
            add_milestone(
                &mut next.timeline,
                Milestone {
                    time,
                    affected: next.affected,
                },
            );
        }
        let (scope, since) = (next.headline.scope_text(), &next.headline.since_text);
        if let Some(path) = path {
            (next.recovered, next.measurement) = (None, path.measurement);
            next.summary = format!("{scope}: {}, since {since}", path.cause);
        } else if next.recovered.is_none() {
            next.recovered = Some(time);
            next.summary = format!(
                "{scope}: {}, from {since} to {}",
                next.headline.cause,
                locale.time_of_day(time)
            );
        }
        if next != *self.incident {
            self.incident = next.into();
        }
    }

    fn end(mut self, time: u64, locale: &Locale) -> Arc<Incident> {
        self.update(None, time, locale);
        Arc::make_mut(&mut self.incident).headline.ended = Some(time);
        self.incident
    }
}

impl PathIncidents {
    pub fn restore(&mut self, open: impl Iterator<Item = Incident>) {
        let restored = |incident: Incident| PathIncident {
            incident: incident.into(),
            last_bad: 0,
            has_symptoms: false,
        };
        self.open = open.map(restored).collect();
    }

    pub fn open(&self) -> impl Iterator<Item = &Arc<Incident>> {
        self.open.iter().map(|open| &open.incident)
    }

    /// Adds the hosts to `explained` whose loss or delay, as the monitor's own pings see it, comes from a broken path.
    pub fn explain(&mut self, step: &Step<'_>, explained: &mut BTreeSet<TargetIndex>) {
        if self.open.is_empty() {
            return;
        }
        let (view, unwell) = (step.view, step.view.unwell());
        for open in &mut self.open {
            let Incident {
                headline,
                measurement,
                ..
            } = &*open.incident;
            let is_at_end = |host: &TargetIndex| {
                let ends = headline.scope.path().zip(view.fleet().target(*host));
                ends.is_some_and(|(scope, target)| scope.end_of(view.fleet(), target).is_some())
            };
            let has_symptom = |host: &TargetIndex| matches!(view.condition(*host), HostCondition::Symptom(own) if own.kind == headline.kind);
            let hosts = unwell
                .iter()
                .copied()
                .filter(|host| !explained.contains(host));
            let hosts: Vec<_> = hosts.filter(has_symptom).filter(is_at_end).collect();
            let is_alike = match (view.measure(headline.kind, &hosts), *measurement) {
                (
                    Some(Measurement::Loss { permille: own, .. }),
                    Some(Measurement::Loss { permille, .. }),
                ) => {
                    own <= LOSS_FACTOR * permille
                        || matches!(headline.scope.path(), Some(MeshScope::Host(_)))
                }
                (own, _) => own.is_some(),
            };
            open.has_symptoms = is_alike;
            if is_alike {
                explained.extend(hosts);
            }
        }
    }

    /// Advances to the next moment.
    pub fn step(&mut self, step: &Step<'_>, around: &Surroundings<'_>) -> Changes {
        let (findings, mut changes) = (step.view.mesh(), Changes::default());
        let broken = findings
            .as_ref()
            .map_or(&[][..], |findings| &findings.broken);
        let resolve_after = step.settings.resolve_after.as_millis() as u64;
        for mut open in std::mem::take(&mut self.open) {
            let path = broken
                .iter()
                .find(|path| open.is_about(path.kind, &path.scope));
            let is_measured = findings.as_ref().is_none_or(|findings| {
                findings
                    .measured
                    .iter()
                    .any(|(kind, scope)| open.is_about(*kind, scope))
            });
            let is_well = path.is_none() && is_measured;
            if path.is_some() || is_well {
                open.update(path, step.time, around.locale);
            }
            if !is_well {
                open.last_bad = around.clock;
            }
            let is_superseded = step
                .peers
                .iter()
                .any(|peer| supersedes(peer, &open.incident.headline));
            let wait = if open.has_symptoms {
                resolve_after.max(AFTERMATH)
            } else {
                resolve_after
            };
            if is_superseded || is_well && around.clock - open.last_bad >= wait {
                changes.ended.push(open.end(step.time, around.locale));
            } else {
                self.open.push(open);
            }
        }
        let waiting = std::mem::take(&mut self.waiting);
        for path in broken {
            let key = (path.kind, path.scope.clone());
            let since = waiting.get(&key).copied().unwrap_or(around.clock);
            if self.needs_incident(path, step, around)
                && !self.open_new(path, since, step, around, &mut changes)
            {
                self.waiting.insert(key, since);
            }
        }
        changes
    }

    fn needs_incident(
        &self,
        path: &BrokenPath,
        step: &Step<'_>,
        around: &Surroundings<'_>,
    ) -> bool {
        if let Some(open) = self
            .open
            .iter()
            .find(|open| open.is_about(path.kind, &path.scope))
        {
            let own = open.incident.headline.severity;
            return usual_severity(path) > own
                && describe(path, step).is_some_and(|new| new.headline.severity > own);
        }
        // A path that comes and goes is one incident.
        let is_cut = self
            .open
            .iter()
            .any(|open| open.is_about(IncidentKind::Partition, &path.scope));
        !is_cut
            && self.open.len() < step.settings.max_open
            && !is_explained(path, step, around.of_hosts)
    }

    /// Opens the incident of a path that has waited `since` then, if that is due. It replaces a less urgent one.
    fn open_new(
        &mut self,
        path: &BrokenPath,
        since: u64,
        step: &Step<'_>,
        around: &Surroundings<'_>,
        changes: &mut Changes,
    ) -> bool {
        let Some(mut incident) = describe(path, step) else {
            return false;
        };
        let has_ended = |id: &String| {
            around.ended.contains(id) || changes.ended.iter().any(|over| over.headline.id == *id)
        };
        incident.headline = match adoptable(step.peers, |peer| {
            peer.is_alike(&incident.headline) && !has_ended(&peer.id)
        }) {
            Some(headline) => headline,
            None if around
                .delay
                .is_some_and(|delay| around.clock - since >= delay) =>
            {
                around.locale.complete(incident.headline)
            }
            None => return false,
        };
        for milder in self
            .open
            .extract_if(.., |open| open.is_about(path.kind, &path.scope))
        {
            let mut ended = milder.end(step.time, around.locale);
            let edited = Arc::make_mut(&mut ended);
            edited.summary += "; continued as ";
            edited.summary += incident.headline.severity.name();
            edited.successors.push(incident.headline.reference());
            changes.ended.push(ended);
        }
        let mut open = PathIncident {
            incident: incident.into(),
            last_bad: around.clock,
            has_symptoms: false,
        };
        open.update(Some(path), step.time, around.locale);
        changes.opened.push(open.incident.clone());
        self.open.push(open);
        true
    }
}

fn usual_severity(path: &BrokenPath) -> Severity {
    let raised = path
        .measurement
        .and_then(|measured| measured.severity(&IncidentScope::Mesh(path.scope.clone())));
    raised.unwrap_or(path.kind.default_severity())
}

/// Returns whether most hosts at one end of a path have an incident with the same cause, or are about to get one.
fn is_explained(path: &BrokenPath, step: &Step<'_>, of_hosts: &[OpenIncident]) -> bool {
    let (view, fleet) = (step.view, step.view.fleet());
    let hides =
        |kind| kind == path.kind || matches!(kind, IncidentKind::Down | IncidentKind::Disputed);
    let mut hosts: BTreeSet<_> = view.unwell().into_iter().collect();
    hosts.retain(|&host| view.condition(host) == HostCondition::Silent);
    for open in of_hosts.iter().filter(|open| hides(open.headline().kind)) {
        if let (MeshScope::Zones(zones), IncidentScope::Labels(labels)) =
            (&path.scope, &open.headline().scope)
            && open.headline().kind == path.kind
            && zones.contains(labels)
        {
            return true;
        }
        hosts.extend(open.affected());
    }
    let count = |hosts: &mut dyn Iterator<Item = TargetIndex>| {
        let mut counts = [0_usize; 2];
        for end in hosts.filter_map(|host| path.scope.end_of(fleet, fleet.target(host)?)) {
            counts[end] += 1;
        }
        counts
    };
    let bad = count(&mut hosts.into_iter());
    bad != [0; 2] && {
        let all = count(&mut fleet.iter().map(|(host, _)| host));
        (0..2).any(|end| 2 * bad[end] > all[end])
    }
}

/// Returns the incident of a path without id, link and summary; `None` if the fleet has no host at its ends.
fn describe(path: &BrokenPath, step: &Step<'_>) -> Option<Incident> {
    let (fleet, usual) = (step.view.fleet(), usual_severity(path));
    let scope = IncidentScope::Mesh(path.scope.clone());
    let mut incident = Incident::new(Headline::draft(
        path.kind,
        scope,
        Severity::Info,
        path.since,
        step.time,
    ));
    let mut shared: Option<BTreeMap<&str, &str>> = None;
    for (host, target) in fleet
        .iter()
        .filter(|(_, target)| path.scope.end_of(fleet, target).is_some())
    {
        let group = &*fleet.group_of(target).name;
        let labels = || {
            fleet
                .all_labels_of(target)
                .map(|(name, value)| (&**name, &**value))
        };
        let shared = shared.get_or_insert_with(|| labels().chain([("group", group)]).collect());
        shared.retain(|name, value| fleet.label_of(target, name) == Some(value));
        labels().for_each(|(name, value)| incident.values.insert(name, value));
        if !incident.groups.contains(group) {
            incident.groups.insert(group.to_owned());
        }
        let headline = &mut incident.headline;
        headline.total += 1;
        headline.severity = headline
            .severity
            .max(step.settings.severity(fleet, host, path.kind, usual));
    }
    let headline = &mut incident.headline;
    headline.cause.clone_from(&path.cause);
    headline.labels = shared?
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect();
    if let MeshScope::Host(id) = &path.scope {
        headline
            .labels
            .insert("target".to_owned(), id.target.to_string());
        incident.members.push(id.clone());
    }
    Some(incident)
}
