//! All that is known of one target.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Path, Query, State as Shared},
    http::StatusCode,
    response::Response,
    routing::get,
};
use heartprobe_fleet::TargetId;
use heartprobe_history::PastEvent;
use heartprobe_http::problem::Problem;
use heartprobe_live::{overview::Overview, readings::TargetReading};
use heartprobe_verdicts::verdict::State;
use serde::{Deserialize, Serialize};

use super::{
    answer,
    cluster::VoteReport,
    measures,
    targets::{PathReport, TargetSummary},
};
use crate::{WebState, target_path};

/// The most events in an answer.
const EVENTS: usize = 20;

/// A target with all that is known of it.
#[derive(Debug, Serialize, Deserialize)]
pub struct TargetDetail {
    /// What a list of targets has, too.
    #[serde(flatten)]
    pub summary: TargetSummary,
    /// The time between two pings, s.
    pub interval_seconds: f64,
    /// Longer round-trip times are late, s.
    pub late_after_seconds: f64,
    /// The round-trip times of the last 90 pings (s), oldest first; `null`: missed. Fleets of more than 200,000 targets keep
    /// none.
    pub recent_rtt_seconds: Vec<Option<f64>>,
    /// How many replies to scheduled pings came after the timeout, if any did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue_replies: Option<u32>,
    /// The round-trip time of the last of these, s.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub overdue_rtt_seconds: Option<f64>,
    /// How much of the last round trip the host spent itself, s, if it reports its times.
    pub host_time_seconds: Option<f64>,
    /// What this monitor alone thinks of it. In a cluster the verdict can be another one. `unknown` if only others observe it.
    pub opinion: String,
    /// What each monitor of the cluster thinks of it; empty without a cluster.
    pub votes: Vec<VoteReport>,
    /// The loss on each path, if there are several.
    pub paths: Vec<PathReport>,
    /// Where the path to it ends, if it is dead and this was found out.
    pub path_end: Option<String>,
    /// How often its host has restarted, if it reports that.
    pub boots: Option<u32>,
    /// How far the clock of its host is ahead of the monitor's, s, if it reports its time.
    pub clock_offset_seconds: Option<f64>,
    /// The newest events about it and its services, newest first. `/api/v1/events` also has older ones.
    pub events: Vec<PastEvent>,
}

impl TargetDetail {
    /// Describes a target, whichever monitors observe it; `None` if there is none with this id.
    fn of(overview: &Overview<'_>, id: &TargetId) -> Option<Self> {
        let index = overview.fleet.find(id)?;
        if let Some(reading) = overview.reading(index) {
            return Some(Self::new(overview, &reading));
        }
        let known = overview.target(index)?;
        let class = overview.fleet.class_of(known.target);
        Some(Self {
            summary: TargetSummary::elsewhere(overview, &known),
            interval_seconds: class.interval.as_secs_f64(),
            late_after_seconds: class.late_after.as_secs_f64(),
            recent_rtt_seconds: Vec::new(),
            overdue_replies: None,
            overdue_rtt_seconds: None,
            host_time_seconds: None,
            opinion: State::Unknown.name().to_owned(),
            votes: Vec::new(),
            paths: Vec::new(),
            path_end: None,
            boots: None,
            clock_offset_seconds: None,
            events: Vec::new(),
        })
    }

    fn new(overview: &Overview<'_>, reading: &TargetReading<'_>) -> Self {
        let path = |(source_port, loss)| PathReport { source_port, loss };
        let (recent_rtt_seconds, ping_results) = measures::last_pings(reading, usize::MAX);
        let overdue = reading.overdue_replies();
        let host_time = reading.host_time().filter(|_| reading.answers());
        Self {
            summary: TargetSummary { ping_results, ..TargetSummary::new(overview, reading) },
            interval_seconds: reading.class.interval.as_secs_f64(),
            late_after_seconds: reading.late_after().as_secs_f64(),
            recent_rtt_seconds,
            overdue_replies: overdue.map(|overdue| overdue.count),
            overdue_rtt_seconds: overdue.map(|overdue| overdue.last_rtt.as_secs_f64()),
            host_time_seconds: host_time.map(|time| time.as_secs_f64()),
            opinion: reading.opinion().name().to_owned(),
            votes: Vec::new(),
            paths: reading.paths().map(path).collect(),
            path_end: reading.cause().path_end().map(ToString::to_string),
            boots: reading.boots(),
            clock_offset_seconds: reading.clock_offset().map(|nanos| nanos as f64 / 1e9),
            events: Vec::new(),
        }
    }
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new()
        .route("/targets/{group}/{*target}", get(get_by_path))
        .route("/target", get(get_target))
}

async fn get_by_path(
    Shared(shared): Shared<Arc<WebState>>,
    Path([group, target]): Path<[String; 2]>,
) -> Result<Response, Problem> {
    let fleet = shared.web.exporter.live.whole_fleet();
    let found = target_path::find(&fleet, &group, &target);
    let id = match found.first().and_then(|&index| fleet.target(index)) {
        Some(found) => fleet.id_of(found),
        None => TargetId { group: group.into(), target: target.into() },
    };
    get_target(Shared(shared), Query(id)).await
}

/// Returns all that is known of a target. No proxy changes a name in the query.
async fn get_target(
    Shared(shared): Shared<Arc<WebState>>,
    Query(id): Query<TargetId>,
) -> Result<Response, Problem> {
    let live = &shared.web.exporter.live;
    let id = live.whole_fleet().canonical_id(id);
    let detail = TargetDetail::of(&live.overview(), &id);
    let mut detail = detail.ok_or_else(|| {
        let detail = format!("there is no target {:?} in group {:?}", id.target, id.group);
        Problem(StatusCode::NOT_FOUND, detail)
    })?;
    let events = live.whole_events().recent();
    let events =
        events.iter().rev().filter(|event| *event.subject.target() == id && !event.is_restated);
    let events = events.map(|event| PastEvent::from(&**event));
    detail.events = events.filter(PastEvent::is_news).take(EVENTS).collect();
    if let Some(cluster) = &shared.web.cluster {
        detail.votes = cluster.votes(&id).await.unwrap_or_default();
    }
    Ok(answer(&detail))
}
