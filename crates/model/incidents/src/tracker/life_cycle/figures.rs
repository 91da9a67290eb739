//! Keeps the loss, delay or MTU of an incident up to date, and finds the members that lose far more
//! than it says, or have a cause of their own.

use std::cmp::Reverse;

use heartprobe_fleet::mix;
use probe_common::index::TargetIndex;

use crate::{
    FlapOutages, IncidentKind, IncidentScope, Measurement, Severity,
    loss::RECENT,
    search::{Question, search},
    text,
    tracker::{
        thresholds::{
            LOSS_FACTOR, MAX_NAMES, MAX_SUCCESSORS, MIN_SAMPLE_OF_SITE, MIN_SHARED_HOSTS,
            MIN_STANDARD_ERRORS, SAMPLE_OF_SITES, UNEVEN_INTERVALS,
        },
        values::{Clock, OpenIncident, Row, Sites, Step, class_of, has, interval_of},
    },
};

/// Updates the measurement of an incident, if it differs by more than noise.
pub fn measure(step: &Step<'_>, open: &mut OpenIncident) {
    let members = measured_members(step, open);
    let shown = open.incident.measurement;
    let headline = open.headline();
    if members.is_empty() {
        // Sites that wait for their next incident still suffer.
        let is_waiting = open.rows.values().any(|row| row.is_affected() && row.state.is_owed());
        if open.recovered.is_some() && !is_waiting && !open.incident.worst_sites.is_empty() {
            open.edit().worst_sites.clear();
            open.edit().worst_site.clear();
        }
        return;
    }
    let is_news = |measured: &Measurement| {
        shown.is_none_or(|shown| {
            measured.differs_from(shown)
                || measured.severity(&headline.scope) < shown.severity(&headline.scope)
        })
    };
    if let Some(measured) = step.view.measure(headline.kind, &members).filter(is_news) {
        open.edit().measurement = Some(measured);
    }
    if open.headline().kind == IncidentKind::Loss
        && !open.incident.has_dead_paths
        && step.view.has_dead_paths(&members)
    {
        open.edit().has_dead_paths = true;
    }
    note_probes(step, open, &members);
    note_delay(step, open, &members);
    name_worst(step, open, &members);
}

/// Notes the highest delay of lossy hosts, which get no incident of their own for it.
fn note_delay(step: &Step<'_>, open: &mut OpenIncident, members: &[TargetIndex]) {
    if open.headline().kind != IncidentKind::Loss {
        return;
    }
    let Some(delay @ Measurement::Slow { micros, .. }) =
        step.view.measure(IncidentKind::Slow, &sample(members, 1))
    else {
        return;
    };
    let is_news = match open.incident.peak_delay {
        Some(peak @ Measurement::Slow { micros: high, .. }) => {
            micros > high && delay.differs_from(peak)
        }
        _ => true,
    };
    if is_news {
        open.edit().peak_delay = Some(delay);
    }
}

/// Returns the members that the figure describes. After most have recovered, scattered stragglers
/// must not change it, but a scope that still suffers must.
fn measured_members(step: &Step<'_>, open: &OpenIncident) -> Vec<TargetIndex> {
    if open.recovered.is_none() {
        return open.affected().collect();
    }
    let is_counted = |row: &Row| row.is_failing() && row.state.is_covered();
    if open.headline().kind == IncidentKind::Loss {
        let lossy = step.view.lossy_scopes().iter().filter_map(|scope| {
            let members = open.among(scope).into_iter().filter(|(.., row)| is_counted(row));
            Some(members.map(|entry| entry.0).collect::<Vec<_>>())
                .filter(|hosts| hosts.len() >= MIN_SHARED_HOSTS as usize)
        });
        return lossy.flatten().collect();
    }
    let Some(sites) = Sites::of(step, open) else {
        return Vec::new();
    };
    let mut parts = sites.divide(open.hosts_with(is_counted));
    parts.retain(|site, hosts| {
        site.is_some_and(|domain| 2 * hosts.len() as u32 > sites.domains.all[domain].size)
    });
    parts.into_values().flatten().collect()
}

fn sample_size(sites: usize) -> usize {
    (SAMPLE_OF_SITES / sites).max(MIN_SAMPLE_OF_SITE)
}

/// Returns the hosts that stand for one of so many `sites`.
fn sample(hosts: &[TargetIndex], sites: usize) -> Vec<TargetIndex> {
    let size = sample_size(sites).min(hosts.len());
    (0..size).map(|at| hosts[at * hosts.len() / size]).collect()
}

/// Notes whether most members of a loss incident are probed with requests instead of pings.
pub fn note_probes(step: &Step<'_>, open: &mut OpenIncident, members: &[TargetIndex]) {
    if open.headline().kind != IncidentKind::Loss {
        return;
    }
    let hosts = sample(members, 1);
    let classes = hosts.iter().filter_map(|&host| class_of(step.view.fleet(), host));
    let servers = classes.filter(|class| class.probe.measures_server());
    let is_of_requests = 2 * servers.count() > hosts.len();
    if is_of_requests != open.incident.is_of_requests {
        open.edit().is_of_requests = is_of_requests;
    }
}

/// Notes the service that makes most members of an incident flap. It stays when they settle. The
/// outage of one host has it too, because it opens at the last of many crashes.
pub fn note_crash_loop(step: &Step<'_>, open: &mut OpenIncident, members: &[TargetIndex]) {
    let headline = open.headline();
    let is_of_one_host = headline.kind.is_of_services() && headline.is_single();
    if headline.kind != IncidentKind::Flapping && !is_of_one_host {
        return;
    }
    let hosts = sample(members, 1);
    if headline.kind == IncidentKind::Flapping {
        note_flap_outages(step, open, &hosts);
    }
    let loops = hosts.iter().filter_map(|&host| {
        let crashes = step.view.crash_loop(host)?;
        // Another service may still count as flapping long after it was mended.
        let is_dead = || {
            let names = step.view.cause(host).map(|cause| cause.facts().names);
            names.is_some_and(|names| names.iter().any(|name| **name == *crashes.service))
        };
        let named: Vec<_> = open.services_of(host).collect();
        let is_named = named.is_empty() || named.contains(&&*crashes.service);
        (is_named && (!is_of_one_host || is_dead())).then_some(crashes)
    });
    let mut loops: Vec<_> = loops.collect();
    loops.sort_by(|one, other| one.service.cmp(&other.service));
    let mut by_service = loops.chunk_by(|one, other| one.service == other.service);
    let most = by_service.find(|alike| 2 * alike.len() > hosts.len());
    let worst = most.and_then(|alike| alike.iter().max_by_key(|crashes| crashes.failures));
    let is_news = match (worst, &open.incident.crash_loop) {
        (Some(new), Some(old)) if new.service == old.service => {
            is_new_count(new.failures, old.failures)
        }
        // The hosts now flap for another reason.
        (None, Some(_)) => {
            let silent = hosts.iter().filter(|&&host| step.view.flaps_by_silence(host));
            2 * silent.count() > hosts.len()
        }
        (new, _) => new.is_some(),
    };
    if is_news {
        open.edit().crash_loop = worst.cloned();
    }
}

/// Notes the outages of the host that flaps most. They stay when it settles.
fn note_flap_outages(step: &Step<'_>, open: &mut OpenIncident, hosts: &[TargetIndex]) {
    let outages = hosts.iter().filter_map(|&host| step.view.flap_outages(host));
    let worst = outages.max_by_key(|outages| outages.count);
    let is_news = |new: &FlapOutages| {
        let old = open.incident.flap_outages.as_ref();
        old.is_none_or(|old| is_new_count(new.count, old.count))
    };
    if let Some(worst) = worst.filter(is_news) {
        open.edit().flap_outages = Some(worst);
    }
}

/// Each new text is a new series in Prometheus, so many failures are counted in steps.
const fn is_new_count(new: u32, old: u32) -> bool {
    new.abs_diff(old) > old / 20 * 5
}

/// Names the sites of these members, the worst first.
pub fn name_worst(step: &Step<'_>, open: &mut OpenIncident, members: &[TargetIndex]) {
    let kind = open.headline().kind;
    let is_measured = matches!(kind, IncidentKind::Loss | IncidentKind::Slow);
    let Some(sites) = is_measured.then(|| Sites::of(step, open)).flatten() else {
        return;
    };
    let parts = sites.divide(members.iter().copied()).into_iter();
    let count = parts.len();
    let ranked = parts.filter_map(|(site, hosts)| {
        let site = site.filter(|_| hosts.len() >= MIN_SHARED_HOSTS as usize)?;
        let harm = match step.view.measure(kind, &sample(&hosts, count))? {
            Measurement::Loss { permille, .. } => permille,
            Measurement::Slow { micros, usual_micros } => micros.saturating_sub(usual_micros),
            Measurement::Mtu { .. } => return None,
        };
        Some((Reverse(u64::from(harm)), sites.domains.all[site].scope.to_string()))
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_unstable();
    let Some(&(Reverse(worst), _)) = ranked.first() else {
        return;
    };
    // Each new sentence is a new series, so noise must not reorder the sites.
    let is_still_worst = |(harm, name): &(Reverse<u64>, String)| {
        4 * harm.0 >= 3 * worst && *name == open.incident.worst_site
    };
    if open.is_changed || !ranked.iter().any(is_still_worst) {
        open.edit().worst_site.clone_from(&ranked[0].1);
        open.edit().worst_sites = text::names(ranked.into_iter().map(|site| site.1), MAX_NAMES);
    }
}

/// Returns the loss of some hosts as a fraction, and whether that is critical in a shared scope.
fn loss(step: &Step<'_>, hosts: &[TargetIndex]) -> Option<(f64, bool)> {
    let measured @ Measurement::Loss { permille, .. } =
        step.view.measure(IncidentKind::Loss, hosts)?
    else {
        return None;
    };
    Some((f64::from(permille) / 1e3, measured.severity(&IncidentScope::Fleet).is_some()))
}

/// Returns the members of a lossy scope that are in a part of it with critical loss, far above that
/// of the rest.
pub fn lossier_parts(
    step: &Step<'_>,
    open: &OpenIncident,
    members: &[TargetIndex],
) -> Vec<TargetIndex> {
    let headline = open.headline();
    if headline.kind != IncidentKind::Loss || headline.is_single() {
        return Vec::new();
    }
    let scopes = step.view.lossy_scopes();
    let mut leaving = Vec::new();
    for scope in scopes.iter().filter(|scope| scope.len() < members.len()) {
        let mut part = scope.clone();
        part.retain(|&host| has(members, host));
        // Reading all other members for each scope would cost quadratic time.
        let stride = (members.len() - part.len()).div_ceil(sample_size(scopes.len()));
        let others =
            members.chunks(stride).map(|run| run[mix(run[0].0.into()) as usize % run.len()]);
        let rest = others.filter(|&host| !has(scope, host));
        if 2 * part.len() > scope.len()
            && let Some((part_loss, true)) = loss(step, &part)
            && loss(step, &rest.collect::<Vec<_>>())
                .is_some_and(|(rest, _)| part_loss >= f64::from(LOSS_FACTOR) * rest)
        {
            leaving.extend(part);
        }
    }
    leaving
}

/// Returns the members that leave a warning because only their sites are critical; `None` if no
/// site stands out. The list is empty at first, since loss that grows everywhere shows in some
/// sites sooner.
pub fn leaving_sites(
    step: &Step<'_>,
    open: &mut OpenIncident,
    members: &[TargetIndex],
    clock: Clock,
) -> Option<Vec<TargetIndex>> {
    let since = open.uneven_since.take().unwrap_or(clock);
    let hosts = critical_sites(step, open, members, clock)?;
    open.uneven_since = Some(since);
    let due = since + interval_of(step.view.fleet(), hosts[0]) * UNEVEN_INTERVALS;
    Some(if clock < due { Vec::new() } else { hosts })
}

/// Returns the members of a warning whose sites have critical loss, if the other members have not.
fn critical_sites(
    step: &Step<'_>,
    open: &OpenIncident,
    members: &[TargetIndex],
    clock: Clock,
) -> Option<Vec<TargetIndex>> {
    let headline = open.headline();
    let can_escalate = |&host: &TargetIndex| {
        let settings = step.settings;
        let fleet = step.view.fleet();
        settings.severity(fleet, host, headline.kind, Severity::Critical) > headline.severity
    };
    if headline.kind != IncidentKind::Loss
        || headline.severity == Severity::Critical
        || !members.iter().any(can_escalate)
    {
        return None;
    }
    let mut parts = Sites::of(step, open)?.divide(members.iter().copied());
    parts.retain(|site, hosts| site.is_some() && hosts.len() >= MIN_SHARED_HOSTS as usize);
    let count = parts.len();
    let losses: Vec<_> = parts
        .into_values()
        .filter_map(|hosts| Some((loss(step, &sample(&hosts, count))?, hosts)))
        .collect();
    let (critical, mild): (Vec<_>, Vec<_>) = losses.into_iter().partition(|part| part.0.1);
    let interval = interval_of(step.view.fleet(), critical.first()?.1[0]);
    let mild: Vec<_> = mild.into_iter().flat_map(|part| part.1).collect();
    let (usual, _) = loss(step, &mild).filter(|measured| !measured.1)?;
    // One of many small sites is above 10 % by chance, most of all while the loss is new.
    let age = clock.saturating_sub(open.opened).div_duration_f64(interval);
    let pings = (1.0 + age / 2.0).min(RECENT.into());
    let certain = critical.into_iter().filter(|((part_loss, _), hosts)| {
        let error = (usual / (pings * sample(hosts, count).len() as f64)).sqrt();
        part_loss - usual > MIN_STANDARD_ERRORS * error && hosts.iter().any(can_escalate)
    });
    Some(certain.flat_map(|part| part.1).collect::<Vec<_>>()).filter(|hosts| !hosts.is_empty())
}

/// Returns whether its loss has grown so much that it would be more urgent if it opened now. Its
/// own severity cannot change.
pub fn has_escalated(step: &Step<'_>, open: &OpenIncident, members: &[TargetIndex]) -> bool {
    let headline = open.headline();
    let usual = open.incident.measurement.and_then(|measured| measured.severity(&headline.scope));
    usual.filter(|&usual| usual > headline.severity).is_some_and(|usual| {
        let severity =
            |&host| step.settings.severity(step.view.fleet(), host, headline.kind, usual);
        members.iter().map(severity).any(|severity| severity > headline.severity)
    })
}

/// Returns whether a few narrower scopes explain the last members of a degraded scope. Otherwise
/// each would get a warning of its own.
pub fn have_own_causes(step: &Step<'_>, open: &OpenIncident, stragglers: &[TargetIndex]) -> bool {
    let question = Question {
        bad: stragglers,
        explained: &[],
        topology: &step.settings.topology,
        is_plain: false,
        prefers_wider: true,
        most: MAX_SUCCESSORS + 1,
    };
    let (findings, singles) = search(&step.view.domains(), &question);
    let peak = open.incident.peak;
    peak > 2
        && singles.len() <= (peak as usize / 10).clamp(1, MAX_NAMES)
        && findings.len() + singles.len().min(1) <= MAX_SUCCESSORS
        && findings.iter().all(|finding| 2 * finding.size <= peak)
}
