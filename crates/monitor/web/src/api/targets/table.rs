//! The list of targets as comma-separated values. Each part is read when the client is ready for
//! it, so a slow client holds neither a thread nor an old fleet.

use std::{io, sync::Arc};

use axum::response::Response;
use futures_util::{StreamExt as _, stream};
use heartprobe_http::problem::Problem;
use heartprobe_live::{overview::Overview, snapshot::Live};
use heartprobe_os::threads;
use probe_common::index::TargetIndex;

use super::{TargetFilter, VerdictReport, address, find};
use crate::api::{csv, measures, parameters::Position};

/// How many targets are read at once.
const PART: usize = 1_000;

/// The names of the columns of [`row`].
const HEAD: [&str; 12] = [
    "group",
    "target",
    "address",
    "state",
    "since",
    "age_seconds",
    "cause",
    "flapping",
    "maintenance",
    "rtt_seconds",
    "jitter_seconds",
    "loss",
];

/// Sends the wanted targets. The first part is read at once, so that a wrong filter gets its error.
pub(super) fn stream(live: Arc<Live>, filter: TargetFilter) -> Result<Response, Problem> {
    if filter.order.is_some() && filter.limit.is_none() {
        return Err(Problem::bad_request("order: as CSV it needs a limit"));
    }
    let (first, rest) = part(&live, filter)?;
    let rest = stream::try_unfold(rest, move |filter| {
        let live = live.clone();
        async move {
            let Some(filter) = filter else {
                return Ok(None);
            };
            let read =
                threads::run_at_low_priority(&threads::SEARCHES, move || part(&live, filter));
            read.await?.map(Some).map_err(|problem| io::Error::other(problem.1))
        }
    });
    let head = csv::csv(&[HEAD.map(str::to_owned)]);
    Ok(csv::stream(stream::iter([Ok(head + &first)]).chain(rest), None))
}

/// Returns the next rows, and the filter for the rest.
fn part(live: &Live, filter: TargetFilter) -> Result<(String, Option<TargetFilter>), Problem> {
    let overview = live.overview();
    let (found, next) = find(&overview, &filter, filter.limit.map_or(PART, |limit| limit.0))?;
    let rows: Vec<_> = found.into_iter().filter_map(|index| row(&overview, index)).collect();
    let rest = match (next, filter.limit) {
        (Some(next), None) => {
            Some(TargetFilter { after: Some(Position(next)), skip: Position(0), ..filter })
        }
        _ => None,
    };
    Ok((csv::csv(&rows), rest))
}

/// Returns the cells of a target. They equal the fields of its summary, which costs far more.
fn row(overview: &Overview<'_>, index: TargetIndex) -> Option<[String; 12]> {
    let fleet = &overview.fleet;
    let target = fleet.target(index)?;
    let reading = overview.reading(index);
    let (verdict, cause, is_flapping, window) = if let Some(own) = &reading {
        (own.verdict, own.cause(), own.is_flapping(), own.maintenance())
    } else {
        let known = overview.target(index)?;
        (known.verdict, known.cause, known.is_flapping, known.maintenance)
    };
    let verdict = VerdictReport::of_host(overview, Some(index), verdict, &cause);
    let [rtt, jitter, loss] = [measures::rtt, measures::jitter, measures::loss].map(|measure| {
        let value = reading.as_ref().and_then(measure);
        value.map_or_default(|value| value.to_string())
    });
    Some([
        fleet.group_of(target).name.to_string(),
        target.label().to_string(),
        address(fleet, target).unwrap_or_default(),
        verdict.state,
        verdict.since,
        verdict.age_seconds.to_string(),
        verdict.cause,
        is_flapping.to_string(),
        window.map_or_default(|window| window.reason.clone()),
        rtt,
        jitter,
        loss,
    ])
}
