//! How available the fleet was.

use std::{
    cmp::Reverse,
    io,
    ops::Range,
    path::Path,
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use axum::{
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
};
use heartprobe_core::{
    availability::Availability,
    fleet::{Group, TargetId},
};
use heartprobe_http::problem::Problem;
use heartprobe_state::{history::FleetAvailability, snapshot::Live};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{
    answer,
    parameters::{PageSize, TimeParameter},
    read_history,
};
use crate::WebState;

/// How long the time is that a report is about, unless the question says it.
const USUAL_LENGTH: Duration = Duration::from_hours(30 * 24);

/// What became of a window of time.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct FleetReport {
    /// When it began.
    #[schema(format = DateTime)]
    pub since: String,
    /// When it ended.
    #[schema(format = DateTime)]
    pub until: String,
    /// Each group, in the order of the configuration.
    pub groups: Vec<GroupAvailability>,
    /// The targets that were down for longest, and then the others.
    pub targets: Vec<TargetAvailability>,
    /// Why other targets are missing; `null`: none are.
    #[serde(default)]
    pub missing: Option<String>,
}

/// What became of a group.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct GroupAvailability {
    /// Its name.
    pub group: String,
    /// How many targets it has now.
    pub targets: usize,
    /// The sum of them.
    #[serde(flatten)]
    pub availability: AvailabilityReport,
}

/// What became of a target.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct TargetAvailability {
    /// Its group and its name.
    #[serde(flatten)]
    pub id: TargetId,
    /// Its times.
    #[serde(flatten)]
    pub availability: AvailabilityReport,
}

/// The times of a target, or of all targets of a group together.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct AvailabilityReport {
    /// Which part of the known time it was up, of 1; `null` if nothing is known.
    pub availability: Option<f64>,
    /// How often it was down.
    pub outages: u64,
    /// For how long it was up, s.
    pub up_seconds: f64,
    /// For how long it was down, s.
    pub down_seconds: f64,
    /// For how long the monitor could not tell, s.
    pub unknown_seconds: f64,
    /// The mean length of an outage (MTTR), s.
    pub mean_outage_seconds: Option<f64>,
    /// The longest outage, s.
    pub longest_outage_seconds: f64,
}

/// What is asked for.
#[derive(Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct ReportQuery {
    /// From this time on, usually 30 days ago
    #[param(inline)]
    since: Option<TimeParameter>,
    /// Until this time, usually now and never later
    #[param(inline)]
    until: Option<TimeParameter>,
    /// Only this group
    group: Option<String>,
    /// At most this many targets
    #[serde(default)]
    #[param(inline)]
    limit: PageSize,
}

impl ReportQuery {
    /// Returns the time that is asked for, ms since the Unix epoch, without the future: nothing is known of it.
    fn window(&self, now: SystemTime) -> Result<Range<u64>, Problem> {
        let since = self.since.unwrap_or((now - USUAL_LENGTH).into()).0;
        let now = TimeParameter::from(now).0;
        let until = self.until.map_or(now, |until| until.0.min(now));
        if since >= until {
            let detail = "since: expected a time before until and before now";
            return Err(Problem::bad_request(detail));
        }
        Ok(since..until)
    }
}

pub(super) fn router() -> OpenApiRouter<Arc<WebState>> {
    OpenApiRouter::new().routes(routes!(get_report))
}

impl From<Availability> for AvailabilityReport {
    fn from(of: Availability) -> Self {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        Self {
            availability: of.share(),
            outages: of.outages,
            up_seconds: seconds(of.up),
            down_seconds: seconds(of.down),
            unknown_seconds: seconds(of.unknown),
            mean_outage_seconds: of.mean_outage().map(seconds),
            longest_outage_seconds: seconds(of.longest),
        }
    }
}

/// Tells how available groups and targets were
///
/// The targets that were down for longest come first.
#[utoipa::path(get, path = "/report", params(ReportQuery), responses((status = 200, body = FleetReport)))]
async fn get_report(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<ReportQuery>,
) -> Result<Response, Problem> {
    let window = query.window(SystemTime::now())?;
    let live = shared.web.exporter.live.clone();
    let make =
        move |folder: &Path| make(folder, &live, window, query.group.as_deref(), query.limit);
    let report = read_history(&shared, make).await?;
    if report.groups.is_empty() {
        return Err(Problem(
            StatusCode::NOT_FOUND,
            "there is no such group".to_owned(),
        ));
    }
    Ok(answer(&report))
}

fn make(
    folder: &Path,
    live: &Live,
    window: Range<u64>,
    group: Option<&str>,
    limit: PageSize,
) -> io::Result<FleetReport> {
    let snapshot = live.snapshot();
    let fleet = &snapshot.fleet;
    let began = SystemTime::now() - live.probers.age();
    let began = began.duration_since(UNIX_EPOCH).unwrap_or_default();
    let history = FleetAvailability::read(folder, fleet, window.clone(), began.as_millis() as u64)?;
    let is_wanted = |of: &Group| !of.gone && group.is_none_or(|name| *of.name == *name);
    let mut sums = vec![(0, Availability::default()); fleet.groups.len()];
    let mut targets = Vec::new();
    for (index, target) in fleet
        .iter()
        .filter(|(_, target)| is_wanted(fleet.group_of(target)))
    {
        let availability = history.of(&snapshot, index);
        let (count, sum) = &mut sums[fleet.class_of(target).group as usize];
        *count += 1;
        *sum += availability;
        targets.push((availability, target));
    }
    targets.sort_by_key(|(availability, _)| Reverse(availability.down));
    targets.truncate(limit.0);
    let groups = fleet
        .groups
        .iter()
        .zip(sums)
        .filter(|(group, _)| is_wanted(group));
    let time =
        |ms| humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_millis(ms)).to_string();
    Ok(FleetReport {
        missing: live.describe_share(),
        since: time(window.start),
        until: time(window.end),
        groups: groups
            .map(|(group, (targets, sum))| GroupAvailability {
                group: group.name.to_string(),
                targets,
                availability: sum.into(),
            })
            .collect(),
        targets: targets
            .into_iter()
            .map(|(availability, target)| TargetAvailability {
                id: fleet.id_of(target),
                availability: availability.into(),
            })
            .collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_ends_now_at_the_latest() {
        let window = |since, until| {
            let query = ReportQuery {
                since: Some(TimeParameter(since)),
                until: Some(TimeParameter(until)),
                group: None,
                limit: PageSize::default(),
            };
            query.window(UNIX_EPOCH + Duration::from_mins(1)).ok()
        };
        assert_eq!(window(1, 2), Some(1..2));
        assert_eq!(window(1, 70_000), Some(1..60_000));
        assert_eq!(window(60_000, 70_000), None);
    }
}
