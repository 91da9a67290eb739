//! The overview of the whole fleet: its sites, and the groups of hosts without a site. A small
//! fleet without any site shows its hosts.
//!
//! Every open front screen asks for it, so it never visits the hosts of a large fleet.

use std::{io, ops::Range, path::Path, sync::Arc};

use axum::{
    extract::{Query, State as Shared},
    response::Response,
};
use heartprobe_fleet::{Fleet, Name, TargetId};
use heartprobe_http::problem::Problem;
use heartprobe_live::{incidents::report::rfc3339, snapshot::Live};
use heartprobe_os::clock;
use heartprobe_verdicts::verdict::State;
use heartprobe_web::{
    WebState,
    api::{
        answer,
        parameters::{Position, TimeParameter},
        read_history,
    },
};
use serde::{Deserialize, Serialize};

use super::{
    members::Member,
    overview::{LatencyGraph, Tiers, graphs},
    steps::times,
};
use crate::{
    DamagedFiles, Tier,
    board::LatencyBoard,
    rank::{Order, rank},
};

/// How many graphs an answer has.
const GRAPHS: usize = 6;

/// A fleet without sites shows its hosts up to this size.
const MAX_HOSTS: usize = 50;

/// A fleet is a sparse network if more addresses than this, and most of all, have never answered.
/// The web UI's list of hosts has the same rule.
const FEW_UNUSED: usize = 5;

/// The whole period is read for at most this many sites or groups.
const MAX_RANKED: usize = 1_000;

/// If there are more, this many steps at the end of the period choose among them.
const DECIDING_STEPS: u64 = 8;

/// The parameters, as for the overview of a zone.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FleetQuery {
    since: Option<TimeParameter>,
    until: Option<TimeParameter>,
    order: Option<Order>,
    #[serde(default)]
    skip: Position,
}

/// One page of graphs.
#[derive(Debug, Default, Serialize)]
struct FleetLatency {
    /// Whether this monitor records a history of delay and loss.
    recorded: bool,
    /// How many sites, groups or hosts there are.
    count: usize,
    /// How many of them were ranked.
    ranked: usize,
    damage: Option<String>,
    since: String,
    until: String,
    step_seconds: u64,
    graphs: Vec<LatencyGraph>,
}

pub(super) async fn get_fleet(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<FleetQuery>,
) -> Result<Response, Problem> {
    let now = clock::unix_millis().div_ceil(1_000);
    let times = times(query.since, query.until, now)?;
    let live = &shared.web.exporter.live;
    let board = live.extensions.board::<LatencyBoard>();
    let fleet = live.fleet.load_full();
    let tiers = Tiers::of(&board, &times, now);
    let mut page = FleetLatency {
        since: rfc3339(times.start * 1_000),
        until: rfc3339(times.end * 1_000),
        step_seconds: tiers.small.step,
        ..FleetLatency::default()
    };
    let Some(folder) = board.folder.get().cloned() else {
        return Ok(answer(&page));
    };
    let order = query.order.unwrap_or(Order::Troubled);
    let skip = query.skip.0 as usize;
    let unused = unused_addresses(live, &fleet);
    let read = move |_: &Path| {
        let mut members = members(&board, &fleet, &unused);
        page.recorded = true;
        page.count = members.len();
        if members.len() > MAX_RANKED {
            members = worst_at_end(&folder, &members, tiers.small, &times, order)?;
        }
        page.ranked = members.len();
        (page.graphs, page.damage) =
            graphs(&board, &folder, &members, tiers, &times, order, skip..skip + GRAPHS)?;
        Ok(page)
    };
    Ok(answer(&read_history(&shared, read).await?))
}

/// Returns the addresses of a small, sparse network that have not answered since the monitor
/// started. As the worst hosts, they would fill the first page with empty graphs.
fn unused_addresses(live: &Live, fleet: &Fleet) -> Vec<TargetId> {
    if fleet.len() > MAX_HOSTS {
        return Vec::new();
    }
    let overview = live.overview();
    let readings = overview.own.readings(None);
    let unused = readings.filter(|host| {
        let is_dead = host.verdict.state() == State::Dead;
        is_dead && host.class.pinged && host.pongs() == 0 && host.target.name == Name::Address
    });
    let unused: Vec<_> = unused.map(|host| overview.own.fleet.id_of(host.target)).collect();
    let is_sparse = unused.len() > FEW_UNUSED.max(fleet.len() / 2) && unused.len() < fleet.len();
    if is_sparse { unused } else { Vec::new() }
}

fn members(board: &LatencyBoard, fleet: &Fleet, unused: &[TargetId]) -> Vec<Member> {
    let outline = board.outline.load();
    let hosts = || fleet.iter().map(|(_, target)| target);
    if outline.sites.is_empty()
        && fleet.len() <= MAX_HOSTS
        && hosts().all(|host| board.records_hosts(fleet.class_of(host)))
    {
        let ids = hosts().map(|host| fleet.id_of(host));
        let member = |id| Member { seems_unused: unused.contains(&id), ..Member::host(&id) };
        ids.map(member).collect()
    } else {
        let sites = outline.sites.iter();
        sites
            .map(|[name, value]| Member::zone(&[(name, value)]))
            .chain(outline.groups.iter().map(|name| Member::group(name)))
            .collect()
    }
}

/// Returns the [`MAX_RANKED`] members that rank first at the end of `times`.
fn worst_at_end(
    folder: &Path,
    members: &[Member],
    tier: Tier,
    times: &Range<u64>,
    order: Order,
) -> io::Result<Vec<Member>> {
    let keys: Vec<_> = members.iter().map(|member| member.series.key()).collect();
    let end = times.end.saturating_sub(DECIDING_STEPS * tier.step)..times.end;
    let ranked = rank(folder, &keys, tier, end, order, &mut DamagedFiles::new())?;
    let worst = ranked.into_iter().take(MAX_RANKED);
    Ok(worst.map(|(at, _)| members[at].clone()).collect())
}
