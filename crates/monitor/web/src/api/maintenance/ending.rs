//! Ends a window or a silence, which people name by its id or by its hosts.

use std::{sync::Arc, time::SystemTime};

use axum::{
    extract::{Path, Query, State},
    http::StatusCode,
    response::Response,
};
use heartprobe_fleet::{Fleet, TargetSearch, TargetSet};
use heartprobe_http::problem::Problem;
use heartprobe_live::{
    maintenance::{Hosts, MOST_WINDOWS, Maintenance, MaintenanceWindow},
    snapshot::Live,
};
use humantime::format_rfc3339_seconds;
use probe_common::index::TargetIndex;

use super::{MaintenanceReport, PlannedQuery, answer, save_warning, silence, with_targets};
use crate::{WebState, target_path};

/// Ends the maintenance with this id, or of these hosts
///
/// Of a recurring window only the current occurrence ends, unless `planned` is set.
pub(super) async fn end_maintenance(
    State(shared): State<Arc<WebState>>,
    Path(which): Path<String>,
    Query(query): Query<PlannedQuery>,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let fleet = live.whole_fleet();
    let which = target_path::restore(&fleet, which);
    let mut search = TargetSearch::new(&fleet);
    let candidates = query.windows(live);
    let mut windows = meant(&which, &candidates, &fleet, &mut search);
    // A host such as db1 must not stand for an incident whose id begins so.
    if windows.is_empty() && fleet.named(&which).is_empty() {
        let incidents = live.incidents.current();
        let id = incidents.complete_id(&which);
        windows.extend(candidates.iter().filter(|window| window.incident() == Some(id)));
    }
    let windows = silence::with_duplicates(windows, &candidates);
    if windows.is_empty() {
        let detail = why_nothing_ends(&which, live, &fleet, &mut search);
        return Err(Problem(StatusCode::NOT_FOUND, detail));
    }
    if let Some(window) = windows
        .iter()
        .find(|window| query.planned && live.maintenance.is_configured(window.series()))
    {
        let detail =
            format!("{} is in the configuration; remove it there and reload", window.series());
        return Err(Problem(StatusCode::CONFLICT, detail));
    }
    let added = live.maintenance.windows();
    let now = SystemTime::now();
    for &window in &windows {
        let series = added.iter().find(|series| query.planned && series.id == window.series());
        let end = match series {
            Some(series) => series.ended_at(now),
            None => window.end_of_overlapping(now).unwrap_or_else(|| window.ended_at(now)),
        };
        live.maintenance.add(end);
        let goes_on = |current: &Arc<MaintenanceWindow>| {
            current.id == window.id
                || window.repeat().is_some()
                    && current.series() == window.series()
                    && current.since <= now
        };
        if live.maintenance.current().iter().any(goes_on) {
            return Err(Problem(
                StatusCode::CONFLICT,
                format!(
                    "there are {MOST_WINDOWS} entries already, and ending one occurrence takes another"
                ),
            ));
        }
    }
    let warning = save_warning(&live.maintenance).await;
    if windows.iter().any(|window| silence::is_one(window)) {
        silence::await_tracker(live).await;
    }
    let ended = with_targets(windows, &mut search).into_iter();
    let reports = ended.map(|(window, targets)| MaintenanceReport {
        warning: warning.clone(),
        notices: what_remains(window, &targets, &live.maintenance, &fleet),
        ..MaintenanceReport::new(window, &targets, &fleet, live)
    });
    Ok(answer(&reports.collect::<Vec<_>>()))
}

/// Says why `which` stands for no window that could end, and what to do instead.
fn why_nothing_ends(
    which: &str,
    live: &Live,
    fleet: &Arc<Fleet>,
    search: &mut TargetSearch<'_>,
) -> String {
    let hosts = fleet.named(which);
    let maintained = live.maintenance.targets(fleet);
    if let Some(window) = hosts.iter().find_map(|host| maintained.get(host)) {
        return format!(
            "{which} is in maintenance together with others; end that of all by its id: {}",
            window.series()
        );
    }
    let keys = hosts.iter().filter_map(|&host| Some(fleet.key_of(fleet.target(host)?)));
    let keys: Vec<_> = keys.collect();
    let has_host = |entry: &&MaintenanceWindow| {
        entry.list.as_ref().is_some_and(|list| keys.iter().any(|key| list.keys.contains(key)))
    };
    if let Some(id) = silence::all(live).iter().find(has_host).and_then(|entry| entry.incident()) {
        return format!(
            "{which} is silenced with its incident; to end that, run: heartprobe maintenance end {id}"
        );
    }
    let all = live.maintenance.upcoming(SystemTime::now());
    match meant(which, &all, fleet, search).first().map(|window| window.series()) {
        Some(id) if live.maintenance.is_configured(id) => {
            format!("{id} does not hold now; to remove it, change the configuration")
        }
        Some(id) => format!(
            "that maintenance has not begun; to remove it, run: heartprobe maintenance cancel {id}"
        ),
        None => format!("no maintenance with this id or these hosts: {which:?}"),
    }
}

/// Says how the `targets` of a window that was ended are still in maintenance, or will be again.
fn what_remains(
    ended: &MaintenanceWindow,
    targets: &TargetSet,
    maintenance: &Maintenance,
    fleet: &Arc<Fleet>,
) -> Vec<String> {
    let maintained = maintenance.targets(fleet);
    let mut others = targets.iter().filter_map(|target| maintained.get(&TargetIndex(target)));
    let covered = others.next().map(|other| {
        let count = 1 + others.count();
        let all = targets.len();
        let id = other.series();
        format!("still in other maintenance, such as {id}: {count} of {all} hosts")
    });
    let upcoming = ended.repeat().map(|_| maintenance.upcoming(SystemTime::now()));
    let next = upcoming.into_iter().flatten().find(|next| next.series() == ended.series());
    let next = next.map(|next| {
        let since = format_rfc3339_seconds(next.since);
        format!("{} begins again at {since}", next.series())
    });
    covered.into_iter().chain(next).collect()
}

/// Returns the windows that people mean by an id or by hosts.
fn meant<'a>(
    which: &str,
    windows: &'a [MaintenanceWindow],
    fleet: &Fleet,
    search: &mut TargetSearch<'_>,
) -> Vec<&'a MaintenanceWindow> {
    // The id of a configured window is its name, which a group or a host may have too.
    let with_id: Vec<_> = windows.iter().filter(|window| window.series() == which).collect();
    if !with_id.is_empty() {
        return with_id;
    }
    let plan = Hosts::parse(which, fleet).and_then(|hosts| hosts.plan(None));
    let names = [Some(which), plan.as_ref().ok().map(|plan| &*plan.hosts)];
    let is_named = |window: &&MaintenanceWindow| {
        window.is_called(which) || names.contains(&Some(&window.to_string()))
    };
    if windows.iter().any(|window| is_named(&window)) {
        return windows.iter().filter(is_named).collect();
    }
    // It may have been added by a group or by labels that only this host has.
    let named: TargetSet = fleet.named(which).iter().map(|index| index.0).collect();
    let candidates = with_targets(windows.iter().filter(|_| !named.is_empty()), search);
    let is_only = |window: &&MaintenanceWindow| {
        candidates.iter().any(|(whole, targets)| {
            !targets.is_empty()
                && targets.difference(&named).is_empty()
                && whole.whole_id() == window.whole_id()
        })
    };
    windows.iter().filter(is_only).collect()
}
