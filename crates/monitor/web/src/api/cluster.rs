//! What a monitor knows of its cluster, and the opinion of each monitor on a target.

use std::{pin::Pin, sync::Arc};

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
    routing::get,
};
use heartprobe_fleet::TargetId;
use heartprobe_http::problem::Problem;
use serde::{Deserialize, Serialize};

use super::answer;
use crate::WebState;

/// The votes on a target; `None` if the monitor is stopping.
pub type VoteAnswer = Pin<Box<dyn Future<Output = Option<Vec<VoteReport>>> + Send>>;

/// The source of the cluster's status.
pub trait ClusterReader: Send + Sync {
    /// Returns what is known of its monitors.
    fn report(&self) -> ClusterReport;
    /// Returns the opinion of each of them on a target.
    fn votes(&self, target: &TargetId) -> VoteAnswer;
}

/// A cluster, as one of its monitors sees it.
#[derive(Debug, Serialize, Deserialize)]
pub struct ClusterReport {
    /// The name of that monitor.
    pub monitor: String,
    /// Whether it hears most of the monitors, so that hosts can be dead.
    pub quorum: bool,
    /// Whose votes do not arrive although they run, and what to do; `null`: nobody's.
    pub unheard: Option<String>,
    /// The name of the monitor that leads.
    pub leader: Option<String>,
    /// Whether this monitor leads and may act now.
    pub leads: bool,
    /// The fencing token of its term, if it was elected by etcd.
    pub fencing_token: Option<u64>,
    /// How many targets this monitor observes.
    pub targets: usize,
    /// All monitors of the cluster.
    pub members: Vec<MemberReport>,
}

/// A monitor of a cluster.
#[derive(Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "the fields of the API")]
pub struct MemberReport {
    /// Its name.
    pub name: String,
    /// Where it is, as configured.
    pub address: String,
    /// Whether it takes part.
    pub live: bool,
    /// Whether its votes arrive. If it is live nevertheless and not `indirect`, UDP passes, but TCP does not.
    pub heard: bool,
    /// Whether it is live only because other monitors reach it: neither TCP nor UDP arrives here.
    pub indirect: bool,
    /// By how much its clock is ahead, or behind if negative; 0 below two seconds. `null` if it is not heard.
    pub clock_offset_seconds: Option<i64>,
    /// Whether it can judge its targets.
    pub fit: bool,
    /// Why it cannot, in the words of `heartprobe_monitor_unfit`.
    pub unfit_reasons: Vec<String>,
    /// Its version; `null` if it is not heard, or does not say.
    pub version: Option<String>,
}

/// The verdict of a cluster on a target.
#[derive(Debug, Serialize, Deserialize)]
pub struct TargetReport {
    /// The target.
    #[serde(flatten)]
    pub id: TargetId,
    /// Whether another group has a target of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
    /// The verdict.
    pub state: String,
    /// Since when it holds.
    pub since: String,
    /// Why.
    pub cause: String,
    /// Why it is in maintenance, if it is.
    pub maintenance: Option<String>,
    /// Who added that maintenance, if that was recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance_author: Option<String>,
    /// The opinion of each monitor.
    pub votes: Vec<VoteReport>,
}

/// The opinion of one monitor on a target.
#[derive(Debug, Serialize, Deserialize)]
pub struct VoteReport {
    /// The name of the monitor.
    pub monitor: String,
    /// The state; `null` if the monitor does not observe the target, is not heard, or cannot judge.
    pub state: Option<String>,
}

/// Which targets are asked for.
#[derive(Deserialize)]
struct VotesQuery {
    /// With this name, or as `GROUP/TARGET`.
    target: String,
    /// In this group.
    group: Option<String>,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    Router::new().route("/cluster", get(get_cluster)).route("/cluster/votes", get(get_votes))
}

fn reader(state: &WebState) -> Result<&dyn ClusterReader, Problem> {
    let none = || {
        let detail =
            "this monitor belongs to no cluster: its configuration has no cluster.monitors";
        Problem(StatusCode::NOT_FOUND, detail.to_owned())
    };
    state.web.cluster.as_deref().ok_or_else(none)
}

/// Tells about the monitors of the cluster.
async fn get_cluster(Shared(shared): Shared<Arc<WebState>>) -> Result<Response, Problem> {
    Ok(answer(&reader(&shared)?.report()))
}

/// Returns the opinion of each monitor on a target
///
/// Several groups may have one with this name.
async fn get_votes(
    Shared(shared): Shared<Arc<WebState>>,
    Query(wanted): Query<VotesQuery>,
) -> Result<Response, Problem> {
    let reader = reader(&shared)?;
    let mut targets = Vec::new();
    let mut asked = Vec::new();
    {
        // Also what only other monitors observe.
        let overview = shared.web.exporter.live.overview();
        let is_wanted = |name: &str| wanted.group.as_deref().is_none_or(|group| group == name);
        for index in overview.fleet.named(&wanted.target) {
            let Some(reading) = overview.target(index) else {
                continue;
            };
            let id = overview.fleet.id_of(reading.target);
            if !is_wanted(&id.group) {
                continue;
            }
            asked.push(reader.votes(&id));
            let since = overview.time(reading.verdict.since());
            targets.push(TargetReport {
                state: reading.verdict.state().name().to_owned(),
                since: humantime::format_rfc3339_millis(since).to_string(),
                cause: reading.cause.to_string(),
                maintenance: reading.maintenance.map(|window| window.reason.clone()),
                maintenance_author: reading.maintenance.and_then(|window| window.author.clone()),
                votes: Vec::new(),
                ambiguous: overview.fleet.is_ambiguous(&id.group, &id.target),
                id,
            });
        }
    }
    if targets.is_empty() {
        let detail = format!("there is no target {:?}", wanted.target);
        return Err(Problem(StatusCode::NOT_FOUND, detail));
    }
    for (target, votes) in targets.iter_mut().zip(asked) {
        target.votes = votes.await.ok_or_else(|| {
            let detail = "the monitor is stopping".to_owned();
            Problem(StatusCode::SERVICE_UNAVAILABLE, detail)
        })?;
    }
    Ok(answer(&targets))
}
