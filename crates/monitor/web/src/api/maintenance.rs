//! Maintenance: who is in it, and how it begins and ends.

mod author;
mod ending;
mod error;
mod list;
mod preview;
mod request;
mod silence;

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use axum::{
    Extension, Router,
    body::Bytes,
    extract::{Query, State},
    http::{HeaderMap, StatusCode},
    middleware::from_fn,
    response::Response,
    routing::{delete, get, post},
};
use heartprobe_fleet::{Fleet, TargetId, TargetSearch, TargetSet};
use heartprobe_http::{access::Requester, is_json, problem::Problem};
use heartprobe_incident_types::Incident;
use heartprobe_live::{
    action_reports::MaintenanceRule,
    maintenance::{Hosts, MOST_WINDOWS, Maintenance, MaintenanceWindow, SelectorDoubt},
    snapshot::Live,
};
use heartprobe_time::calendar::zone_name;
use humantime::format_rfc3339_seconds;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

pub use self::request::MaintenanceRequest;
use self::{
    author::AuthorQuery,
    ending::end_maintenance,
    error::RequestError,
    preview::{MaintenancePreview, PreviewQuery},
};
use super::{answer, change, search};
use crate::WebState;

/// How many of its targets are named.
const NAMED: usize = 10;

/// Which windows are meant.
#[derive(Debug, Deserialize)]
struct PlannedQuery {
    /// Also windows that have not begun. A recurring one is listed with its next occurrence, and is ended for good.
    #[serde(default)]
    planned: bool,
}

/// A window, or one occurrence of it.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a field of the API")]
pub struct MaintenanceReport {
    /// By which it can be ended.
    pub id: String,
    /// Its targets: `GROUP/TARGET`, or their labels.
    pub hosts: String,
    /// How many these are now.
    pub targets: usize,
    /// The first ten of them.
    pub first: Vec<TargetId>,
    /// For a window that selects no targets: what it covers instead, such as `job db-1/backup`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub covers: Option<String>,
    /// When it begins.
    pub since: String,
    /// When it ends by itself; the end of the year 9999 with `until_up`.
    pub until: String,
    /// Whether it lasts for each of its targets until that is up.
    pub until_up: bool,
    /// Why, for people.
    pub reason: String,
    /// Who added it; `null` if that was not recorded.
    #[serde(default)]
    pub author: Option<String>,
    /// Whether it has not begun yet.
    pub planned: bool,
    /// Whether the configuration has it, so that only a reload removes it.
    #[serde(default)]
    pub configured: bool,
    /// Whether it is the silence of an incident, which puts no host into maintenance.
    #[serde(default)]
    pub silence: bool,
    /// The rules that act on its targets because they are in maintenance.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rules: Vec<MaintenanceRule>,
    /// When it recurs; `null`: it does not.
    pub cron: Option<String>,
    /// The zone of `cron`.
    pub time_zone: Option<String>,
    /// Set if the change holds now, but could not be saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// What may differ from what the request intended, a sentence each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notices: Vec<String>,
}

impl MaintenanceReport {
    fn new(window: &MaintenanceWindow, targets: &TargetSet, fleet: &Fleet, live: &Live) -> Self {
        let first = targets.iter().take(NAMED);
        let cron = window.repeat().map(|repeat| &repeat.cron);
        let incidents = live.incidents.current();
        let subject = silence::incident_of(window, &incidents).map(|one| one.headline.subject());
        let covers = || subject.or_else(|| covered_by(window, live, fleet));
        let silence = silence::is_one(window);
        let mut rules = Vec::new();
        if !silence {
            let extensions = live.extensions.all();
            rules.extend(extensions.iter().flat_map(|one| one.maintenance_rules(targets, fleet)));
        }
        Self {
            silence,
            rules,
            configured: live.maintenance.is_configured(window.series()),
            id: window.series().to_owned(),
            hosts: window.to_string(),
            targets: targets.len() as usize,
            first: first
                .filter_map(|index| Some(fleet.id_of(fleet.target(TargetIndex(index))?)))
                .collect(),
            planned: !window.has_begun(SystemTime::now()),
            cron: cron.map(|cron| cron.expression().to_owned()),
            time_zone: cron.map(|cron| zone_name(cron.zone())),
            since: format_rfc3339_seconds(window.since).to_string(),
            until: format_rfc3339_seconds(window.until).to_string(),
            reason: window.reason.clone(),
            author: window.author.clone(),
            until_up: window.is_until_up(),
            covers: targets.is_empty().then(covers).flatten(),
            warning: None,
            notices: Vec::new(),
        }
    }
}

/// Returns each window with its targets. The parts of a list are joined.
fn with_targets<'a>(
    windows: impl IntoIterator<Item = &'a MaintenanceWindow>,
    search: &mut TargetSearch<'_>,
) -> Vec<(&'a MaintenanceWindow, TargetSet)> {
    let mut found: Vec<(&MaintenanceWindow, TargetSet)> = Vec::new();
    for window in windows {
        let targets = window.targets(search);
        let is_same = |known: &MaintenanceWindow| known.whole_id() == window.whole_id();
        match found.iter_mut().find(|(known, _)| is_same(known)) {
            Some((_, all)) => all.merge(&targets),
            None => found.push((window, targets)),
        }
    }
    found
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/maintenance", get(list_maintenance).layer(from_fn(search)))
        .route("/maintenance", post(begin_maintenance).layer(from_fn(change)))
        .route("/maintenance-preview", get(preview_maintenance).layer(from_fn(search)))
        .route("/maintenance/{*which}", delete(end_maintenance).layer(from_fn(change)))
}

/// Lists who is in maintenance.
async fn list_maintenance(
    State(shared): State<Arc<WebState>>,
    Query(query): Query<PlannedQuery>,
) -> Response {
    let live = &shared.web.exporter.live;
    let windows = query.windows(live);
    let fleet = live.whole_fleet();
    let windows = with_targets(&windows, &mut TargetSearch::new(&fleet)).into_iter();
    let reports =
        windows.map(|(window, targets)| MaintenanceReport::new(window, &targets, &fleet, live));
    answer(&reports.collect::<Vec<_>>())
}

/// Describes the silence of an incident, and the windows that were added for it or that hold its
/// withdrawn hosts.
pub(super) fn of_incident(incident: &Incident, live: &Live) -> Vec<MaintenanceReport> {
    let fleet = live.whole_fleet();
    let mut windows = PlannedQuery { planned: false }.windows(live);
    let mut of_members = HashSet::new();
    let maintained = live.maintenance.targets(&fleet);
    if incident.withdrawn > 0 {
        let members = incident.members.iter().filter_map(|id| maintained.get(&fleet.find(id)?));
        // A later window has nothing to do with the incident.
        let end = incident.headline.ended.map(|time| UNIX_EPOCH + Duration::from_millis(time));
        let earlier = members.filter(|window| end.is_none_or(|end| window.since <= end));
        of_members.extend(earlier.map(|window| window.whole_id()));
    }
    windows.retain(|window| {
        window.incident() == Some(&incident.headline.id) || of_members.contains(window.whole_id())
    });
    let windows = with_targets(&windows, &mut TargetSearch::new(&fleet)).into_iter();
    windows
        .map(|(window, targets)| MaintenanceReport::new(window, &targets, &fleet, live))
        .collect()
}

impl PlannedQuery {
    /// Returns the silences, followed by the windows.
    fn windows(&self, live: &Live) -> Vec<MaintenanceWindow> {
        let now = SystemTime::now();
        let mut windows = silence::all(live);
        windows.extend(live.maintenance.upcoming(now));
        windows.retain(|window| self.planned || window.has_begun(now));
        windows
    }
}

/// Begins or plans maintenance.
async fn begin_maintenance(
    State(shared): State<Arc<WebState>>,
    Extension(requester): Extension<Requester>,
    Query(query): Query<AuthorQuery>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    // A browser sends this type to another site only if that allows it, so no page of others can silence alerts.
    if !is_json(&headers) {
        let detail = "expected Content-Type: application/json";
        return Err(Problem(StatusCode::UNSUPPORTED_MEDIA_TYPE, detail.to_owned()));
    }
    let request: MaintenanceRequest = serde_json::from_slice(&body).map_err(|error| {
        Problem::bad_request(format!(
            r#"{error}; expected {{"hosts": "web-3", "for": "2h", "reason": "a new disk"}}"#
        ))
    })?;
    let live = &shared.web.exporter.live;
    let Draft { mut windows, report, .. } = Draft::of(&request, live)?;
    let author = Some(query.author(requester));
    for window in &mut windows {
        window.author.clone_from(&author);
    }
    if !windows.iter().all(MaintenanceWindow::fits_into_a_message) {
        return Err(RequestError::TooLarge.into());
    }
    if !live.maintenance.add_all(windows) {
        let detail =
            format!("there are {MOST_WINDOWS} already; end one, or name a group or a label");
        return Err(Problem(StatusCode::CONFLICT, detail));
    }
    // Verdicts know of the window once a reader has found its targets.
    live.overview();
    let warning = save_warning(&live.maintenance).await;
    if report.silence {
        silence::await_tracker(live).await;
    }
    Ok(answer(&MaintenanceReport { author, warning, ..report }))
}

/// Says what a window would cover if it began now. Readers may ask this too.
async fn preview_maintenance(
    State(shared): State<Arc<WebState>>,
    Query(query): Query<PreviewQuery>,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let request = query.into();
    let Draft { report, targets, fleet, .. } = Draft::of(&request, live)?;
    Ok(answer(&MaintenancePreview {
        targets: report.targets,
        behind: if request.until_up { 0 } else { preview::count_behind(&targets, &fleet) },
        first: report.first,
        covers: report.covers,
        notices: report.notices,
        rules: report.rules,
        resolve_after_seconds: live.incidents.settings.load().resolve_after.as_secs_f64(),
    }))
}

/// The windows of a valid request, before they are added.
struct Draft {
    windows: Vec<MaintenanceWindow>,
    report: MaintenanceReport,
    targets: TargetSet,
    /// The fleet that numbers the targets.
    fleet: Arc<Fleet>,
}

impl Draft {
    fn of(request: &MaintenanceRequest, live: &Live) -> Result<Self, Problem> {
        let fleet = live.whole_fleet();
        let now = SystemTime::now();
        request.check()?;
        let incidents = live.incidents.current();
        let incident = request.incident.as_deref().map(|id| incidents.complete_id(id).to_owned());
        let request = &MaintenanceRequest { incident, ..request.clone() };
        let covers = covered_by_features(request, live, &fleet)?;
        let doubt = match covers {
            Some(_) => None,
            None => check_selector(&request.hosts, &fleet)?,
        };
        let (windows, left_out) = match &request.incident {
            Some(id) if request.until_up => {
                (vec![silence::entry(id, &request.reason, live, now)?], None)
            }
            _ if request.is_for_a_list() => list::windows(request, live, now)?,
            _ => (vec![request.window(&fleet, now)?], None),
        };
        let first = windows.iter().filter_map(|one| one.occurrence(now));
        let first: Vec<_> = first.map(|one| silence::with_hosts(&one, &incidents)).collect();
        let mut search = TargetSearch::new(&fleet);
        let (first, targets) = with_targets(&first, &mut search).pop().ok_or_else(|| {
            Problem::bad_request("it would be over already; choose a later start")
        })?;
        if let Some(error) = search.errors().first() {
            return Err(RequestError::Search(error.to_string()).into());
        }
        // A group without hosts, and hosts that were removed, can still have a page.
        let ends_page = request.incident.is_some()
            || incidents.open.iter().any(|open| first.covers(0, &open.headline.labels))
            || fleet
                .empty_groups()
                .into_iter()
                .any(|group| first.covers(0, &[("group".into(), group.into())].into()));
        if targets.is_empty() && covers.is_none() && !ends_page {
            return Err(RequestError::NoTarget(first.to_string()).into());
        }
        let is_backdated = request.start.is_some() && first.since < now;
        let backdated = is_backdated.then(|| "the start is in the past, but maintenance counts only from now: earlier downtime stays in reports".to_owned());
        let report = MaintenanceReport {
            notices: doubt.into_iter().chain(left_out).chain(backdated).collect(),
            ..MaintenanceReport::new(first, &targets, &fleet, live)
        };
        Ok(Self { windows, report, targets, fleet: fleet.clone() })
    }
}

/// Names what a request selects, if that belongs to a feature and includes no target.
fn covered_by_features(
    request: &MaintenanceRequest,
    live: &Live,
    fleet: &Fleet,
) -> Result<Option<String>, RequestError> {
    let Ok(plan) = Hosts::parse(&request.hosts, fleet).and_then(|hosts| hosts.plan(None)) else {
        return Ok(None);
    };
    let extensions = live.extensions.all();
    let names = extensions.iter().find_map(|extension| extension.select(&plan.selector, fleet));
    let Some(names) = names.filter(|_| TargetSearch::new(fleet).find(&plan.selector).is_empty())
    else {
        return Ok(None);
    };
    match names.len() {
        _ if request.until_up => Err(RequestError::UntilUpWithoutHosts),
        0 => Err(RequestError::NothingSelected(plan.hosts)),
        _ => Ok(Some(first_names(&names))),
    }
}

/// Names the subjects of features that a window covers.
fn covered_by(window: &MaintenanceWindow, live: &Live, fleet: &Fleet) -> Option<String> {
    let selector = match &window.plan {
        Some(plan) => &plan.selector,
        None => &heartprobe_fleet::matchers::LabelMatchers::of_labels(&window.labels).ok()?,
    };
    let extensions = live.extensions.all();
    let names = extensions.iter().find_map(|extension| extension.select(selector, fleet))?;
    (!names.is_empty()).then(|| first_names(&names))
}

fn first_names(names: &[String]) -> String {
    match names.len().saturating_sub(NAMED) {
        0 => names.join(", "),
        more => format!("{} and {more} more", names[..NAMED].join(", ")),
    }
}

/// Refuses a selector with a label that no target has: negated, it would silence all hosts. Returns a lesser doubt as a notice.
fn check_selector(hosts: &str, fleet: &Fleet) -> Result<Option<String>, Problem> {
    let plan = Hosts::parse(hosts, fleet).and_then(|hosts| hosts.plan(None));
    let doubt = plan.ok().and_then(|plan| SelectorDoubt::find(&plan.selector, fleet));
    match doubt {
        Some(doubt @ SelectorDoubt::UnknownLabel { .. }) => {
            Err(Problem::bad_request(doubt.to_string()))
        }
        doubt => Ok(doubt.map(|doubt| doubt.to_string())),
    }
}

/// Waits until a change is on disk, and returns what the operator has to know if it is not.
async fn save_warning(maintenance: &Maintenance) -> Option<String> {
    let error = maintenance.save_error().await?;
    Some(format!("the change holds now, but a restart undoes it until it can be saved: {error}"))
}
