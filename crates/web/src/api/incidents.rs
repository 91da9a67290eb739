//! Open and past incidents.

use std::{cmp::Reverse, sync::Arc};

use axum::{
    extract::{Path, Query, State as Shared},
    http::StatusCode,
    response::Response,
};
use heartprobe_core::{fleet::TargetId, verdict::State};
use heartprobe_http::problem::Problem;
use heartprobe_incidents::{Incident, IncidentKind, IncidentScope, Measurement};
use heartprobe_state::incidents::{
    RECENT, archive,
    report::{IncidentReport, rfc3339},
};
use heartprobe_state::readings::TargetReading;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::{router::OpenApiRouter, routes};

use super::{
    answer,
    parameters::{PageSize, Position, TimeParameter},
    read_history,
};
use crate::WebState;

/// Some incidents: the open ones by urgency, then the ended ones, the last to end first.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct IncidentPage {
    /// The incidents.
    pub incidents: Vec<IncidentReport>,
    /// Where the next page begins, for `after`; `null`: this is the last one.
    pub next: Option<String>,
}

/// An incident with its members and its course.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct IncidentDetail {
    /// The incident.
    #[serde(flatten)]
    pub report: IncidentReport,
    /// Its first 200 members, the worst first.
    pub members: Vec<IncidentMember>,
    /// How many hosts were affected, the oldest entry first.
    pub timeline: Vec<IncidentMilestone>,
    /// The labels that select its scope, if labels do.
    pub selector: Vec<[String; 2]>,
}

/// A host of an incident.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct IncidentMember {
    /// Its group and its name.
    #[serde(flatten)]
    pub id: TargetId,
    /// Its state now; `null`: it is no longer configured.
    pub state: Option<State>,
    /// The cause of that state; for a host that is `up`, its loss, delay or MTU limit.
    pub cause: Option<String>,
}

/// The size of an incident from a time on.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct IncidentMilestone {
    /// The time.
    #[schema(format = DateTime)]
    pub time: String,
    /// How many hosts were affected.
    pub affected: u32,
}

/// Which incidents are asked for.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct IncidentFilter {
    /// Also those that ended after this time; without it, only open ones
    #[param(inline)]
    since: Option<TimeParameter>,
    /// Only those that began before this time
    #[param(inline)]
    until: Option<TimeParameter>,
    /// With a member in this group
    group: Option<String>,
    /// Of this kind
    #[param(inline)]
    kind: Option<IncidentKind>,
    /// At most this many
    #[serde(default)]
    #[param(inline)]
    limit: PageSize,
    /// The next page: `next` of the answer before
    #[serde(default)]
    #[param(inline)]
    after: Position,
}

impl IncidentFilter {
    fn matches(&self, incident: &Incident) -> bool {
        let headline = &incident.headline;
        headline
            .ended
            .is_none_or(|ended| self.since.is_some_and(|since| ended >= since.0))
            && self.until.is_none_or(|until| headline.since < until.0)
            && self
                .group
                .as_ref()
                .is_none_or(|group| incident.groups.contains(group))
            && self.kind.is_none_or(|kind| kind == headline.kind)
    }
}

pub(super) fn router() -> OpenApiRouter<Arc<WebState>> {
    OpenApiRouter::new()
        .routes(routes!(list_incidents))
        .routes(routes!(get_incident))
}

/// Searches the archive, if it has incidents that memory lacks.
async fn older(
    shared: &WebState,
    most: usize,
    is_wanted: impl Fn(&Incident) -> bool + Send + 'static,
) -> Result<Vec<Arc<Incident>>, Problem> {
    let board = &shared.web.exporter.live.incidents;
    let (current, folder) = (board.current(), board.folder.get().cloned());
    let Some(folder) = folder.filter(|_| current.ended().count() >= RECENT) else {
        return Ok(Vec::new());
    };
    let is_older = move |incident: &Incident| {
        is_wanted(incident) && current.find(&incident.headline.id).is_none()
    };
    read_history(shared, move |_| archive::find(&folder, most, is_older)).await
}

/// Returns the wanted incidents, at least `enough` if there are so many. None is wanted that ended before `since`.
pub(super) async fn find(
    shared: &WebState,
    since: Option<u64>,
    enough: usize,
    is_wanted: impl Fn(&Incident) -> bool + Send + 'static,
) -> Result<Vec<Arc<Incident>>, Problem> {
    let current = shared.web.exporter.live.incidents.current();
    let known = current.open.iter().chain(current.ended());
    let mut found: Vec<_> = known
        .filter(|incident| is_wanted(incident))
        .cloned()
        .collect();
    let oldest = current
        .ended()
        .last()
        .and_then(|oldest| oldest.headline.ended);
    if let missing @ 1.. = enough.saturating_sub(found.len())
        && since.is_some_and(|since| Some(since) <= oldest)
    {
        found.extend(older(shared, missing, is_wanted).await?);
    }
    Ok(found)
}

/// Lists incidents
#[utoipa::path(get, path = "/incidents", params(IncidentFilter), responses((status = 200, body = IncidentPage)))]
async fn list_incidents(
    Shared(shared): Shared<Arc<WebState>>,
    Query(filter): Query<IncidentFilter>,
) -> Result<Response, Problem> {
    let (first, PageSize(limit)) = (filter.after.0 as usize, filter.limit);
    let since = filter.since.map(|since| since.0);
    let found = find(&shared, since, first + limit + 1, move |incident| {
        filter.matches(incident)
    })
    .await?;
    Ok(answer(&IncidentPage {
        next: (found.len() > first + limit).then(|| (first + limit).to_string()),
        incidents: found
            .iter()
            .skip(first)
            .take(limit)
            .map(|incident| (&**incident).into())
            .collect(),
    }))
}

/// Returns what is wrong with a host that is `up`, since the cause of its verdict does not say it.
fn gray_failure(reading: &TargetReading<'_>) -> Option<String> {
    let loss = reading
        .loss()
        .ratio()
        .filter(|&loss| loss > 0.0)
        .map(|loss| Measurement::Loss {
            permille: (loss * 1e3) as u32,
            one_path_of: None,
            source_port: None,
        });
    let mtu = reading
        .mtu()
        .limit()
        .zip(reading.class.mtu)
        .map(|(passes, wanted)| Measurement::Mtu { passes, wanted });
    let baseline = reading.baseline();
    let slow = baseline
        .high()
        .zip(baseline.usual())
        .map(|(high, usual)| Measurement::Slow {
            micros: high.as_micros() as u32,
            usual_micros: usual.as_micros() as u32,
        });
    let texts: Vec<_> = [loss, mtu, slow]
        .iter()
        .flatten()
        .map(ToString::to_string)
        .collect();
    (reading.verdict.state() == State::Up && !texts.is_empty()).then(|| texts.join("; "))
}

/// Describes one incident
#[utoipa::path(get, path = "/incidents/{id}", params(("id" = String, Path, description = "Its id")), responses((status = 200, body = IncidentDetail)))]
async fn get_incident(
    Shared(shared): Shared<Arc<WebState>>,
    Path(id): Path<String>,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let missing = Problem(
        StatusCode::NOT_FOUND,
        format!("there is no incident {id:?}"),
    );
    let incident = match live.incidents.current().find(&id).cloned() {
        Some(incident) => incident,
        None => older(&shared, 1, move |incident| incident.headline.id == id)
            .await?
            .pop()
            .ok_or(missing)?,
    };
    let overview = live.overview();
    let members = incident.members.iter().map(|id| {
        let known = overview
            .fleet
            .find(id)
            .and_then(|index| overview.target(index));
        IncidentMember {
            id: id.clone(),
            state: known.as_ref().map(|known| known.verdict.state()),
            cause: known.map(|known| {
                overview
                    .reading(known.index)
                    .and_then(|reading| gray_failure(&reading))
                    .unwrap_or_else(|| known.cause.to_string())
            }),
        }
    });
    let mut members: Vec<_> = members.collect();
    members.sort_by_key(|member| Reverse(member.state.map(State::severity)));
    let timeline = incident.timeline.iter().map(|milestone| IncidentMilestone {
        time: rfc3339(milestone.time),
        affected: milestone.affected,
    });
    let selector = match &incident.headline.scope {
        IncidentScope::Labels(labels) => labels.iter().map(|label| label.clone().into()).collect(),
        _ => Vec::new(),
    };
    Ok(answer(&IncidentDetail {
        report: (&*incident).into(),
        members,
        timeline: timeline.collect(),
        selector,
    }))
}
