//! Findings about paths: one incident for each broken path, unless an incident of hosts has the
//! same cause.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::Duration,
};

use probe_common::index::TargetIndex;

use super::{ledger::Ledger, members, monitors, table};
use crate::{
    BrokenPath, Headline, Incident, IncidentKind, IncidentScope, Measurement, MeshFindings,
    MeshScope, Pattern, Severity,
    tracker::{
        clocks::Clocks,
        due::waiting::Waiting,
        values::{Clock, FaultId, OpenIncident, Reading, Step, Subject},
    },
};

/// The key of the only row of a path's incident.
pub const KEY: u64 = 0;

/// A lossy path explains hosts at its ends that lose up to this many times as much, because the
/// monitor's pings take only one of its routes.
const LOSS_FACTOR: u32 = 3;

/// Hosts stay lossy for a while after the repair. Their path's incident stays open for them, at
/// most this long.
const AFTERMATH: Duration = Duration::from_mins(15);

/// How long monitors must miss each other's zones, so that both are known whole.
const MONITORS_WAIT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub struct Paths {
    /// Since when paths have waited for an incident.
    waiting: HashMap<(IncidentKind, MeshScope), Clock>,
    /// The ids of the incidents that explain symptoms of hosts.
    with_symptoms: Vec<String>,
    /// Whether no incident of a path is open, and none may have been restored.
    is_idle: bool,
}

fn is_about(headline: &Headline, kind: IncidentKind, scope: &MeshScope) -> bool {
    headline.kind == kind && headline.scope.path() == Some(scope)
}

impl Paths {
    /// Returns the waiting hosts whose symptom, as the monitors' own pings see it, comes from a
    /// broken path.
    pub fn explain(
        &mut self,
        step: &Step<'_>,
        ledger: &Ledger,
        waiting: &Waiting,
    ) -> Vec<TargetIndex> {
        let fleet = step.view.fleet();
        let mut covered = Vec::new();
        self.with_symptoms.clear();
        if self.is_idle {
            return covered;
        }
        for open in &ledger.open {
            let Incident { headline, measurement, .. } = &*open.incident;
            let Some(scope) = headline.scope.path() else {
                continue;
            };
            let is_cut = headline.kind == IncidentKind::Partition;
            let kind = if is_cut { IncidentKind::Disputed } else { headline.kind };
            let is_at_end = |host: &TargetIndex| {
                let target = fleet.target(*host);
                target.is_some_and(|target| scope.end_of(fleet, target).is_some())
            };
            let at_ends: Vec<_> = waiting.with_kind(kind).filter(is_at_end).collect();
            let is_alike = match (step.view.measure(kind, &at_ends), *measurement) {
                _ if is_cut => open.recovered.is_none() || open.incident.affected > 0,
                (
                    Some(Measurement::Loss { permille: of_hosts, .. }),
                    Some(Measurement::Loss { permille, .. }),
                ) => of_hosts <= LOSS_FACTOR * permille || matches!(scope, MeshScope::Host(_)),
                (measured, _) => measured.is_some(),
            };
            if is_alike {
                self.with_symptoms.extend((!is_cut).then(|| headline.id.clone()));
                covered.extend(at_ends);
            }
        }
        covered.sort_unstable();
        covered.dedup();
        covered
    }

    pub fn step(&mut self, step: &Step<'_>, ledger: &mut Ledger, clocks: &Clocks) {
        let mesh = step.view.mesh();
        let (cuts, pattern);
        let broken = if let Some(mesh) = &mesh {
            pattern = Pattern::Outage;
            &mesh.broken
        } else {
            cuts = monitors::cuts(step, ledger, clocks);
            pattern = Pattern::Monitors;
            &cuts
        };
        if self.is_idle && broken.is_empty() {
            return;
        }
        self.is_idle = broken.is_empty();
        let now = (ledger.clock, step.time);
        for open in &mut ledger.open {
            if open.headline().scope.path().is_some() {
                self.is_idle = false;
                self.review(open, now, step, broken, mesh.as_deref());
            }
        }
        let before = std::mem::take(&mut self.waiting);
        for path in broken {
            let key = (path.kind, path.scope.clone());
            let since = before.get(&key).copied().unwrap_or(ledger.clock);
            let due = since + mesh.as_ref().map_or(MONITORS_WAIT, |_| Duration::ZERO);
            if needs_incident(path, step, ledger)
                && !(mesh.is_some() && is_new_and_explained(path, step, ledger, clocks))
                && !open_new(path, pattern, due, step, ledger)
            {
                self.waiting.insert(key, since);
            }
        }
    }

    fn review(
        &self,
        open: &mut OpenIncident,
        now: (Clock, u64),
        step: &Step<'_>,
        broken: &[BrokenPath],
        mesh: Option<&MeshFindings>,
    ) {
        let headline = open.headline();
        let path = broken.iter().find(|path| is_about(headline, path.kind, &path.scope));
        let is_measured = mesh.is_none_or(|mesh| {
            let mut measured = mesh.measured.iter();
            measured.any(|(kind, scope)| is_about(headline, *kind, scope))
        });
        let mut linger = step.settings.resolve_after;
        if self.with_symptoms.contains(&headline.id) {
            linger = linger.max(AFTERMATH);
        }
        let reading = match path {
            Some(path) => {
                show(open, path);
                Reading::Fails
            }
            None if is_measured => Reading::Works,
            None => Reading::Hidden,
        };
        table::refresh(open, now, linger, |_| Some(now.0), |_, _, _| reading);
    }
}

/// Copies the current figures of a path into its incident.
fn show(open: &mut OpenIncident, path: &BrokenPath) {
    let weight = path.affected.clamp(1, open.headline().total.max(1));
    if (weight, &path.cause, path.measurement)
        != (open.weight, &open.detail, open.incident.measurement)
    {
        open.weight = weight;
        open.detail.clone_from(&path.cause);
        open.edit().measurement = path.measurement;
    }
}

/// Returns the incident that covers a path, or would cover its relapse.
fn open_about<'a>(
    ledger: &'a Ledger,
    kind: IncidentKind,
    scope: &MeshScope,
) -> Option<&'a Headline> {
    let covering =
        ledger.open.iter().filter(|open| open.row(KEY).is_some_and(|row| !row.state.is_owed()));
    covering.map(OpenIncident::headline).find(|headline| is_about(headline, kind, scope))
}

fn needs_incident(path: &BrokenPath, step: &Step<'_>, ledger: &Ledger) -> bool {
    if let Some(headline) = open_about(ledger, path.kind, &path.scope) {
        return usual_severity(path) > headline.severity
            && describe(path, step).is_some_and(|new| new.headline.severity > headline.severity);
    }
    // A path that comes and goes is one incident.
    open_about(ledger, IncidentKind::Partition, &path.scope).is_none()
        && ledger.has_room(step, false)
}

fn is_new_and_explained(
    path: &BrokenPath,
    step: &Step<'_>,
    ledger: &Ledger,
    clocks: &Clocks,
) -> bool {
    open_about(ledger, path.kind, &path.scope).is_none() && is_explained(path, step, ledger, clocks)
}

/// Opens the incident of a path, if that is `due` or another monitor has one. It replaces a less
/// urgent one, or one whose relapse has lasted.
fn open_new(
    path: &BrokenPath,
    pattern: Pattern,
    due: Clock,
    step: &Step<'_>,
    ledger: &mut Ledger,
) -> bool {
    let Some(mut incident) = describe(path, step) else {
        return false;
    };
    incident.headline.pattern = pattern;
    let draft = &incident.headline;
    let fits = |offer: &Headline| {
        is_about(offer, path.kind, &path.scope)
            && (offer.severity, offer.pattern) == (draft.severity, pattern)
    };
    let at = match ledger.adopt(fits) {
        Some(at) => at,
        None if ledger.is_due(due) => ledger.create_distinct(draft.clone()),
        None => return false,
    };
    let clock = ledger.clock;
    let headline = ledger.open[at].headline().clone();
    for earlier in &mut ledger.open[..at] {
        if is_about(earlier.headline(), path.kind, &path.scope) {
            members::hand_over(earlier, &FaultId::of(Subject::Key(KEY)), &headline);
        }
    }
    let open = &mut ledger.open[at];
    *open.edit() = Incident { headline, ..incident };
    open.add(KEY, clock);
    show(open, path);
    true
}

fn usual_severity(path: &BrokenPath) -> Severity {
    let raised = path
        .measurement
        .and_then(|measured| measured.severity(&IncidentScope::Mesh(path.scope.clone())));
    raised.unwrap_or(path.kind.default_severity())
}

/// Returns whether most hosts at one end of a path have an incident with the same cause, or are
/// about to get one.
fn is_explained(path: &BrokenPath, step: &Step<'_>, ledger: &Ledger, clocks: &Clocks) -> bool {
    let fleet = step.view.fleet();
    let hides = |open: &&OpenIncident| {
        let kind = open.headline().kind;
        open.headline().is_of_hosts()
            && (kind == path.kind || matches!(kind, IncidentKind::Down | IncidentKind::Disputed))
    };
    let mut hosts: BTreeSet<_> = clocks.silent().collect();
    for open in ledger.open.iter().filter(hides) {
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

/// Returns the incident of a path without id, link and summary; `None` if the fleet has no host at
/// its ends.
fn describe(path: &BrokenPath, step: &Step<'_>) -> Option<Incident> {
    let fleet = step.view.fleet();
    let usual = usual_severity(path);
    let scope = IncidentScope::Mesh(path.scope.clone());
    let mut incident =
        Incident::new(Headline::draft(path.kind, scope, Severity::Info, path.since, step.time));
    let mut shared: Option<BTreeMap<&str, &str>> = None;
    for (host, target) in
        fleet.iter().filter(|(_, target)| path.scope.end_of(fleet, target).is_some())
    {
        let group = &*fleet.group_of(target).name;
        let labels = || fleet.all_labels_of(target).map(|(name, value)| (&**name, &**value));
        let shared = shared.get_or_insert_with(|| labels().chain([("group", group)]).collect());
        shared.retain(|name, value| fleet.label_of(target, name) == Some(value));
        incident.note_labels(Some(group), labels());
        let headline = &mut incident.headline;
        headline.total += 1;
        headline.severity =
            headline.severity.max(step.settings.severity(fleet, host, path.kind, usual));
    }
    let headline = &mut incident.headline;
    headline.cause.clone_from(&path.cause);
    headline.facts.slower_than_usual =
        matches!(path.measurement, Some(crate::Measurement::Slow { .. }));
    headline.labels =
        shared?.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    if let MeshScope::Host(id) = &path.scope {
        headline.facts.ambiguous = fleet.is_ambiguous(&id.group, &id.target);
        headline.labels.insert("target".to_owned(), id.target.to_string());
        incident.members.push(id.clone());
    }
    Some(incident)
}
