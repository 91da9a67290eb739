//! The history of the hosts or zones of a group or zone, the worst first: what the page draws as small graphs.

use std::{io, ops::Range, path::Path, sync::Arc};

use axum::{
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
};
use heartprobe_http::problem::Problem;
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_os::{clock, threads};
use heartprobe_web::{
    WebState,
    api::{
        answer,
        parameters::{Position, Selector, TimeParameter},
        read_history,
    },
};
use serde::{Deserialize, Serialize};

use super::{
    figures::LatencyFigures,
    members::{Member, MemberKind, Members},
    steps::{LatencyStep, times},
};
use crate::{
    DamagedFiles, Point, Tier,
    board::{LatencyBoard, note_damage},
    rank::{Order, Totals, rank},
    read,
};

/// How many graphs an answer has.
const GRAPHS: usize = 24;

/// A small graph has at most so many steps, unless even the longest steps are more.
const POINTS: u64 = 200;

/// What is asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct OverviewQuery {
    /// The hosts of this group.
    group: Option<String>,
    /// The hosts with these labels.
    label: Option<Selector>,
    /// From this time on, usually a day before `until`.
    since: Option<TimeParameter>,
    /// Until this time, usually now.
    until: Option<TimeParameter>,
    /// Whether hosts or zones have a graph.
    of: Option<MemberKind>,
    /// Which come first.
    #[serde(default)]
    order: Order,
    /// All but the first of them.
    #[serde(default)]
    skip: Position,
}

/// Some graphs of an overview.
#[derive(Debug, Serialize)]
struct LatencyOverview {
    /// Whether they are of hosts or of zones.
    of: MemberKind,
    /// How many of the selected hosts have a history of their own on this monitor.
    hosts: usize,
    /// In how many zones the selected hosts are.
    zones: usize,
    /// How many of these hosts or zones were ranked.
    ranked: usize,
    /// Which damaged files affect the graphs; `null`: none.
    damage: Option<String>,
    /// When the time began.
    since: String,
    /// When it ended.
    until: String,
    /// The length of a step, s.
    step_seconds: u64,
    /// At most 24, the worst first.
    graphs: Vec<LatencyGraph>,
}

/// The history of a host, a group or a zone.
#[derive(Debug, Serialize)]
pub(super) struct LatencyGraph {
    /// The group, or the group of the host; `null` for a zone.
    group: Option<String>,
    /// The host; `null` for a group or zone.
    target: Option<String>,
    /// The labels of the zone, from coarse to fine; empty for a host.
    zone: Vec<[String; 2]>,
    /// Whether the delay and loss of this group or zone now include HTTP or TLS targets.
    requests: bool,
    #[serde(flatten)]
    figures: LatencyFigures,
    /// The steps that were recorded, the oldest first.
    steps: Vec<LatencyStep>,
}

impl LatencyGraph {
    fn new(
        board: &LatencyBoard,
        member: &Member,
        figures: LatencyFigures,
        points: Vec<Point>,
    ) -> Self {
        Self {
            group: member.group.clone(),
            target: member.target.clone(),
            zone: member.zone.clone(),
            requests: board.has_requests(&member.series),
            figures,
            steps: points.into_iter().map(Into::into).collect(),
        }
    }
}

/// The steps that a small graph draws, and those of the large one, which give its figures.
#[derive(Clone, Copy)]
pub(super) struct Tiers {
    pub small: Tier,
    large: Tier,
}

impl Tiers {
    pub fn of(board: &LatencyBoard, times: &Range<u64>, now: u64) -> Self {
        Self {
            small: board.tier_for(times, now, POINTS),
            large: board.tier_for(times, now, super::POINTS),
        }
    }
}

/// Ranks members, and returns the graphs at these places with a notice of damaged files.
pub(super) fn graphs(
    board: &LatencyBoard,
    folder: &Path,
    members: &[Member],
    Tiers { small: tier, large }: Tiers,
    times: &Range<u64>,
    order: Order,
    places: Range<usize>,
) -> io::Result<(Vec<LatencyGraph>, Option<String>)> {
    let mut graphs = Vec::new();
    let mut damaged = DamagedFiles::new();
    let keys: Vec<_> = members.iter().map(|member| member.series.key()).collect();
    let mut ranked = rank(folder, &keys, tier, times.clone(), order, &mut damaged)?;
    put_unused_last(&mut ranked, members);
    for (at, _) in ranked.into_iter().take(places.end).skip(places.start) {
        let mut points = read(folder, keys[at], large, times.clone(), &mut damaged)?;
        let figures = LatencyFigures::of(&points, large);
        if tier != large {
            points = read(folder, keys[at], tier, times.clone(), &mut damaged)?;
        }
        graphs.push(LatencyGraph::new(board, &members[at], figures, points));
    }
    Ok((graphs, note_damage(damaged)))
}

/// A host that failed before the monitor started also seems unused, but keeps its rank.
fn put_unused_last(ranked: &mut [(usize, Totals)], members: &[Member]) {
    ranked.sort_by_key(|(at, totals)| members[*at].seems_unused && totals.highest_median.is_none());
}

/// Returns the history of the worst hosts or zones among the selected hosts.
pub(super) async fn get_overview(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<OverviewQuery>,
) -> Result<Response, Problem> {
    let now = clock::unix_millis().div_ceil(1_000);
    let times = times(query.since, query.until, now)?;
    let order = query.order;
    let skip = query.skip.0 as usize;
    let live = shared.web.exporter.live.clone();
    let board = live.extensions.board::<LatencyBoard>();
    let tiers = Tiers::of(&board, &times, now);
    let find = move || Members::find(&live, query.group.as_deref(), query.label.as_ref(), query.of);
    let found = threads::run_at_low_priority(&threads::SEARCHES, find).await;
    let members =
        found.map_err(|error| Problem(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))??;
    let mut overview = LatencyOverview {
        of: members.kind,
        hosts: members.hosts,
        zones: members.zones,
        ranked: members.candidates.len(),
        damage: None,
        since: rfc3339(times.start * 1_000),
        until: rfc3339(times.end * 1_000),
        step_seconds: tiers.small.step,
        graphs: Vec::new(),
    };
    if let Some(folder) = board.folder.get().cloned() {
        let members = members.candidates;
        let places = skip..skip + GRAPHS;
        let read = move |_: &Path| graphs(&board, &folder, &members, tiers, &times, order, places);
        (overview.graphs, overview.damage) = read_history(&shared, read).await?;
    }
    Ok(answer(&overview))
}

#[test]
fn silent_address_ranks_last_unless_its_history_has_a_reply() {
    let members = [true, true, false, false]
        .map(|seems_unused| Member { seems_unused, ..Member::group("lan") });
    let mut ranked = [0, 1, 2, 3].map(|at| (at, Totals::default()));
    ranked[1].1.highest_median = Some(1_000_000);
    put_unused_last(&mut ranked, &members);
    assert_eq!(ranked.map(|(at, _)| at), [1, 2, 3, 0]);
}
