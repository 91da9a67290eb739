//! Maintenance: who is in it, and how it begins and ends.

use std::{
    ops::RangeInclusive,
    sync::Arc,
    time::{Duration, SystemTime},
};

use axum::{
    body::Bytes,
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    middleware::from_fn,
    response::Response,
};
use heartprobe_core::{
    fleet::{Fleet, TargetId},
    parse::{duration, is_invisible},
};
use heartprobe_http::{is_json, problem::Problem};
use heartprobe_state::maintenance::{MOST_WINDOWS, Maintenance, MaintenanceWindow, parse};
use heartprobe_sys::random;
use humantime::format_rfc3339_seconds;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use utoipa::ToSchema;
use utoipa_axum::{
    router::{OpenApiRouter, UtoipaMethodRouterExt as _},
    routes,
};

use super::{answer, search};
use crate::WebState;

/// How long it can last.
const LASTS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(30 * 24);
/// How long an answer waits for the disk.
const DISK_TIMEOUT: Duration = Duration::from_secs(2);
/// How many of its targets are named.
const NAMED: usize = 10;
/// The most that the hosts and the reason take, bytes.
const MOST_TEXT: usize = 1_000;

/// What is asked for.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct MaintenanceRequest {
    /// The targets: by their name, one as `GROUP/TARGET`, a group, or all with labels such as `rack=r7,dc=ams`.
    pub hosts: String,
    /// How long it lasts.
    pub r#for: String,
    /// Why, for people.
    pub reason: String,
}

/// A window that lasts, or that was just ended.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct MaintenanceReport {
    /// By which it can be ended.
    pub id: String,
    /// Its targets: `GROUP/TARGET`, or their labels.
    pub hosts: String,
    /// How many these are now.
    pub targets: usize,
    /// The first ten of them.
    #[serde(default)]
    pub first: Vec<TargetId>,
    /// When it began.
    #[schema(format = DateTime)]
    pub since: String,
    /// When it ends by itself.
    #[schema(format = DateTime)]
    pub until: String,
    /// Why, for people.
    pub reason: String,
    /// Set if the change holds now, but could not be saved.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

impl MaintenanceReport {
    fn new(window: &MaintenanceWindow, fleet: &Fleet) -> Self {
        let targets = window.targets(fleet);
        let first = targets.iter().take(NAMED);
        Self {
            id: window.id.clone(),
            hosts: window.to_string(),
            targets: targets.len(),
            first: first
                .filter_map(|&index| Some(fleet.id_of(fleet.target(index)?)))
                .collect(),
            since: format_rfc3339_seconds(window.since).to_string(),
            until: format_rfc3339_seconds(window.until).to_string(),
            reason: window.reason.clone(),
            warning: None,
        }
    }
}

pub(super) fn router() -> OpenApiRouter<Arc<WebState>> {
    OpenApiRouter::new()
        .routes(routes!(list_maintenance).layer(from_fn(search)))
        .routes(routes!(begin_maintenance))
        .routes(routes!(end_maintenance))
}

/// Lists who is in maintenance
#[utoipa::path(get, path = "/maintenance", responses((status = 200, body = Vec<MaintenanceReport>)))]
async fn list_maintenance(State(shared): State<Arc<WebState>>) -> Response {
    let live = &shared.web.exporter.live;
    let (windows, fleet) = (live.maintenance.current(), live.whole_fleet());
    let reports = windows
        .iter()
        .map(|window| MaintenanceReport::new(window, &fleet));
    answer(&reports.collect::<Vec<_>>())
}

/// Begins maintenance
#[utoipa::path(
    post,
    path = "/maintenance",
    request_body = MaintenanceRequest,
    responses((status = 200, body = MaintenanceReport))
)]
async fn begin_maintenance(
    State(shared): State<Arc<WebState>>,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Problem> {
    // A browser sends this type to another site only if that allows it, so no page of others can silence alerts.
    if !is_json(&headers) {
        let detail = "expected Content-Type: application/json";
        return Err(Problem(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            detail.to_owned(),
        ));
    }
    let request: MaintenanceRequest = serde_json::from_slice(&body).map_err(|error| {
        Problem::bad_request(format!(
            r#"{error}; expected {{"hosts": "web-3", "for": "2h", "reason": "a new disk"}}"#
        ))
    })?;
    let live = &shared.web.exporter.live;
    let fleet = live.whole_fleet();
    let window = window(&request, &fleet).map_err(Problem::bad_request)?;
    let report = MaintenanceReport::new(&window, &fleet);
    if report.targets == 0 {
        return Err(Problem::bad_request(format!(
            "no target has the labels {window}"
        )));
    }
    if !live.maintenance.add(window) {
        let detail =
            format!("there are {MOST_WINDOWS} already; end one, or name a group or a label");
        return Err(Problem(StatusCode::CONFLICT, detail));
    }
    let warning = save_warning(&live.maintenance).await;
    Ok(answer(&MaintenanceReport { warning, ..report }))
}

/// Waits until a change is on disk, and returns what the operator has to know if it is not.
async fn save_warning(maintenance: &Maintenance) -> Option<String> {
    let error = timeout(DISK_TIMEOUT, maintenance.save_error()).await;
    let error =
        error.unwrap_or_else(|_| Some("the disk of --storage.path does not answer".to_owned()))?;
    Some(format!(
        "the change holds now, but a restart undoes it until it can be saved: {error}"
    ))
}

fn window(request: &MaintenanceRequest, fleet: &Fleet) -> Result<MaintenanceWindow, String> {
    let lasts = duration::parse(&request.r#for)?;
    if !LASTS.contains(&lasts) {
        return Err(format!(
            "invalid duration {:?}: expected 1s to 30days",
            request.r#for
        ));
    }
    if request.hosts.len() + request.reason.len() > MOST_TEXT {
        return Err(format!(
            "hosts and reason are too long: expected at most {MOST_TEXT} bytes"
        ));
    }
    if [&request.hosts, &request.reason]
        .iter()
        .any(|text| text.contains(is_invisible))
    {
        return Err("hosts and reason must be one line without invisible characters".to_owned());
    }
    let id: [u8; 4] = random::bytes().map_err(|error| format!("no random number: {error}"))?;
    let since = SystemTime::now();
    Ok(MaintenanceWindow {
        id: format!("{:08x}", u32::from_be_bytes(id)),
        labels: parse(&request.hosts, fleet)?,
        reason: request.reason.clone(),
        since,
        until: since + lasts,
        ended: false,
    })
}

/// Ends the maintenance with this id, or of these hosts
#[utoipa::path(
    delete,
    path = "/maintenance/{which}",
    params(("which" = String, Path, description = "An id, or its hosts")),
    responses((status = 200, body = Vec<MaintenanceReport>))
)]
async fn end_maintenance(
    State(shared): State<Arc<WebState>>,
    Path(which): Path<String>,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let fleet = live.whole_fleet();
    let labels = parse(&which, &fleet).ok();
    let mut windows = live.maintenance.current();
    windows.retain(|window| {
        // The second is what `list` shows.
        window.id == which
            || window.to_string() == which
            || window.is_called(&which)
            || Some(&window.labels) == labels.as_ref()
    });
    let named = fleet.named(&which);
    if windows.is_empty() && !named.is_empty() {
        // It may have been added by a group or by labels that only this host has.
        windows = live.maintenance.current();
        windows.retain(|window| {
            let targets = window.targets(&fleet);
            !targets.is_empty() && targets.iter().all(|target| named.contains(target))
        });
    }
    if windows.is_empty() {
        let maintained = live.maintenance.targets(&fleet);
        let detail = match named.iter().find_map(|target| maintained.get(target)) {
            Some(window) => format!(
                "{which} is in maintenance together with others; end that of all by its id: {}",
                window.id
            ),
            None => format!("no maintenance with this id or these hosts: {which:?}"),
        };
        return Err(Problem(StatusCode::NOT_FOUND, detail));
    }
    for window in &windows {
        live.maintenance.add(MaintenanceWindow {
            ended: true,
            ..(**window).clone()
        });
    }
    let warning = save_warning(&live.maintenance).await;
    let reports = windows.iter().map(|window| MaintenanceReport {
        warning: warning.clone(),
        ..MaintenanceReport::new(window, &fleet)
    });
    Ok(answer(&reports.collect::<Vec<_>>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invisible_characters_are_refused() {
        let ask = |hosts: &str, reason: &str| {
            let request = MaintenanceRequest {
                hosts: hosts.to_owned(),
                r#for: "1h".to_owned(),
                reason: reason.to_owned(),
            };
            window(&request, &Fleet::default())
        };
        assert_eq!(ask("rack=r1", "größer").unwrap().reason, "größer");
        for (hosts, reason) in [
            ("rack=r1", "a\nb"),
            ("rack=r1", "\x1b[2J"),
            ("rack=\x07", "a"),
        ] {
            let error = ask(hosts, reason).unwrap_err();
            assert!(error.contains("invisible characters"), "{error}");
        }
    }
}
