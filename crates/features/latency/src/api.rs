//! The history of delay and loss of a host, a group or a zone, as JSON or CSV.
//!
//! A `loss` or `slow` incident shows the graph of the host, group or zone that is its scope. Other
//! scopes, such as a network, have no history. Their incidents show the graph of their first host.
//! If that host has no history either, they show a zone that holds all their hosts, or else the
//! first host's group. The title names what is shown. Incidents that the mesh has found link to its
//! matrix instead.

mod figures;
mod fleet;
mod members;
mod overview;
mod shard;
pub(crate) mod steps;
mod subject;

use std::{io, path::Path, sync::Arc, time::SystemTime};

use axum::{
    Router,
    extract::{Query, State as Shared},
    http::StatusCode,
    response::Response,
    routing::get,
};
use futures_util::stream;
use heartprobe_http::problem::Problem;
use heartprobe_live::incidents::report::{IncidentReport, rfc3339};
use heartprobe_os::threads;
use heartprobe_web::{
    WebState,
    api::{
        answer, incidents,
        parameters::{Selector, TimeParameter},
        read_history,
    },
};
use serde::{Deserialize, Serialize};

use self::{
    figures::LatencyFigures,
    shard::{Observer, Shard},
    steps::{DAY, LatencyStep, counted_steps, csv, rounded, times},
    subject::LatencySubject,
};
use crate::{
    DamagedFiles, Summary, TIERS, Tier,
    board::{LatencyBoard, note_damage},
    read::{has_steps, read},
};

/// An answer has at most so many steps, unless it asks for their length.
const POINTS: u64 = 1_500;

/// The most incidents in an answer.
const INCIDENTS: usize = 1_000;

const NEW_ZONE: &str = "this zone has no history at the start of this time; a new name or a new level of topology starts a new history";

/// What is asked for.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct LatencyQuery {
    /// This group, or the group of `target`.
    group: Option<String>,
    /// This host.
    target: Option<String>,
    /// The zone of `topology` with these labels, such as `rack=r7`.
    label: Option<Selector>,
    /// From this time on, usually a day before `until`.
    since: Option<TimeParameter>,
    /// Until this time, usually now.
    until: Option<TimeParameter>,
    /// The length of a step, usually the shortest that gives at most 1,500.
    step: Option<StepLength>,
    /// `csv` returns only the steps.
    format: Option<LatencyFormat>,
}

/// In the order of [`TIERS`].
#[derive(Clone, Copy, Debug, Deserialize)]
enum StepLength {
    #[serde(rename = "1m")]
    Minute,
    #[serde(rename = "15m")]
    Quarter,
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "12h")]
    HalfDay,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LatencyFormat {
    Json,
    Csv,
}

/// Delay and loss over a time.
#[derive(Debug, Serialize)]
struct LatencyReport {
    /// The host, group or zone, such as `site=fra,rack=r7`; `null` if the labels select no single zone.
    scope: Option<String>,
    /// Why nothing is recorded for it; `null`: something is.
    missing: Option<String>,
    /// The part of a group or zone that the steps and the availability cover; `null`: all of it.
    shard: Option<Shard>,
    /// Whether the delay and loss of this group or zone now include HTTP or TLS targets.
    requests: bool,
    /// The monitors that observe a host that this monitor does not.
    observers: Vec<Observer>,
    /// Which damaged files affect the steps or the availability; `null`: none.
    damage: Option<String>,
    /// What else the steps or the incidents lack.
    notices: Vec<String>,
    /// When the time began.
    since: String,
    /// When it ended.
    until: String,
    /// The length of a step, s.
    step_seconds: u64,
    #[serde(flatten)]
    figures: LatencyFigures,
    /// The steps that were recorded, the oldest first.
    steps: Vec<LatencyStep>,
    /// Its incidents in that time: at most 1,000, the open and the latest ones.
    incidents: Vec<IncidentReport>,
    /// Its availability in the last day, 30 days and 365 days, whatever time was asked for.
    availability: Vec<PeriodAvailability>,
}

/// The availability of the last days.
#[derive(Debug, Serialize)]
struct PeriodAvailability {
    /// How many.
    days: u64,
    /// The fraction of the observed time in which its hosts were not down; `null` if none was observed.
    availability: Option<f64>,
    /// The observed time, s.
    observed_seconds: u64,
}

pub(super) fn router() -> Router<Arc<WebState>> {
    let paths = Router::new()
        .route("/api/v1/latency", get(get_latency))
        .route("/api/v1/latency/fleet", get(fleet::get_fleet))
        .route("/api/v1/latency/overview", get(overview::get_overview));
    heartprobe_web::api::reading(paths)
}

/// Returns the median, spread and loss of a host, a group or a zone over time.
async fn get_latency(
    Shared(shared): Shared<Arc<WebState>>,
    Query(query): Query<LatencyQuery>,
) -> Result<Response, Problem> {
    let now = TimeParameter::from(SystemTime::now()).0.div_ceil(1_000);
    let times = times(query.since, query.until, now)?;
    let live = shared.web.exporter.live.clone();
    let board = live.extensions.board::<LatencyBoard>();
    let fitting = board.tier_for(&times, now, POINTS);
    let tier = query.step.map_or(fitting, |step| TIERS[step as usize]);
    let is_csv = query.format == Some(LatencyFormat::Csv);
    let is_zone = query.label.is_some();
    let folder = board.folder.get().cloned();
    let find = move || {
        let subject = LatencySubject::find(&live, &query)?;
        let endpoints = is_csv.then(|| subject.endpoints(&live));
        Ok::<_, Problem>((subject, endpoints.unwrap_or_default()))
    };
    let found = threads::run_at_low_priority(&threads::SEARCHES, find).await;
    let (subject, endpoints) =
        found.map_err(|error| Problem(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))??;
    let mut report = LatencyReport {
        scope: subject.series.as_ref().map(|series| series.name().to_owned()),
        missing: subject.missing.clone(),
        shard: subject.shard,
        requests: subject.series.iter().any(|series| board.has_requests(series)),
        observers: shard::observers(&shared, subject.elsewhere.as_ref()).await,
        damage: None,
        notices: Vec::new(),
        since: rfc3339(times.start * 1_000),
        until: rfc3339(times.end * 1_000),
        step_seconds: tier.step,
        figures: LatencyFigures::of(&[], tier),
        steps: Vec::new(),
        incidents: Vec::new(),
        availability: Vec::new(),
    };
    if let Some((folder, series)) = folder.zip(subject.series.clone()) {
        let wanted = times.clone();
        let read = move |_: &Path| {
            let mut damaged = DamagedFiles::new();
            let points = read(&folder, series.key(), tier, wanted.clone(), &mut damaged)?;
            let figures = LatencyFigures::of(&points, tier);
            let steps = counted_steps(points, &folder, series.key(), tier, &wanted, &mut damaged)?;
            let before = wanted.start..steps.first().map_or(wanted.end, |first| first.start);
            Ok((
                figures,
                steps,
                is_zone && has_steps(&folder, tier, &before)?,
                availability(&folder, series.key(), now, &mut damaged)?,
                note_damage(damaged),
            ))
        };
        let (figures, steps, is_new, availability, damage) = read_history(&shared, read).await?;
        report.damage = damage;
        if is_new && report.missing.is_none() {
            report.notices.push(NEW_ZONE.to_owned());
        }
        report.figures = figures;
        report.steps = steps;
        report.availability = availability;
    }
    if is_csv {
        if let Some(why) = report.missing.filter(|_| report.steps.is_empty()) {
            return Err(Problem(StatusCode::NOT_FOUND, why));
        }
        let rows = stream::iter([Ok(csv(&report.steps, &endpoints))]);
        return Ok(heartprobe_web::api::csv::stream(rows, report.damage.as_deref()));
    }
    if subject.series.is_some() {
        let [since, until] = [times.start, times.end].map(|time| time * 1_000);
        let found = incidents::find(&shared, Some(since), INCIDENTS + 1, move |incident| {
            incident.headline.since < until
                && incident.until().is_none_or(|end| end >= since)
                && subject.has(incident)
        });
        let found = found.await?;
        report.notices.extend(if found.len() > INCIDENTS {
            Some(format!("only the latest {INCIDENTS} incidents are marked"))
        } else {
            incidents::describe_dropped(&shared, Some(since)).await
        });
        report.incidents =
            found.iter().take(INCIDENTS).map(|incident| (&**incident).into()).collect();
    }
    Ok(answer(&report))
}

fn availability(
    folder: &Path,
    key: u64,
    now: u64,
    damaged: &mut DamagedFiles,
) -> io::Result<Vec<PeriodAvailability>> {
    let period = |days| {
        let since = now.saturating_sub(days * DAY);
        let tier = Tier::fitting([since, now], now, POINTS / 2);
        let points = read(folder, key, tier, since.next_multiple_of(tier.step)..now, damaged)?;
        let parts: Vec<_> = points
            .iter()
            .map(|point| (Summary { rtts: None, ..point.summary }, tier.step as f64))
            .collect();
        let all = Summary::merge(&parts);
        Ok(PeriodAvailability {
            days,
            availability: (all.observed > 0.0).then(|| rounded(1.0 - all.down)),
            observed_seconds: all.observed.round() as u64,
        })
    };
    [1, 30, 365].into_iter().map(period).collect()
}

#[cfg(test)]
mod tests {
    use heartprobe_web::testing::{Server, labelled, select};

    #[test]
    fn costly_selector_is_refused() {
        let serial = |n: u128| n.wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835);
        let fleet = labelled((0..2_000).map(|n| ("serial", format!("{:032x}", serial(n)))));
        let mut server = Server::with_routes(fleet, super::router().into());
        let costly = "serial=~.*[0-7].{16}x|(?:.?){50}y".to_owned() + &",group=~.*".repeat(31);
        for route in ["latency?", "latency/overview?", "zones?"] {
            let answer = select(&server, route, &costly);
            assert_eq!(answer.status, 400, "{route} {}", answer.text());
            assert!(answer.text().contains("too much work"), "{}", answer.text());
        }
        server.stop();
    }
}
