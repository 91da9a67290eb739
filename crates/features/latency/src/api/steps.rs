//! The time that a question is about, and its steps as JSON and CSV.

use std::{fmt::Write as _, io, ops::Range, path::Path};

use heartprobe_http::problem::Problem;
use heartprobe_live::incidents::report::rfc3339;
use heartprobe_web::api::parameters::TimeParameter;
use serde::{Deserialize, Serialize};

use crate::{
    DamagedFiles, PERCENTILES, PingCounts, PingEndpoints, Point, Tier, counts::COUNTS_FOLDER,
    read::read_records,
};

pub(super) const DAY: u64 = 86_400;

/// Returns the time that is asked for, s since the Unix epoch, without the future.
pub(super) fn times(
    since: Option<TimeParameter>,
    until: Option<TimeParameter>,
    now: u64,
) -> Result<Range<u64>, Problem> {
    let until = until.map_or(now, |until| until.0.div_ceil(1_000).min(now));
    let since = since.map_or(until.saturating_sub(DAY), |since| since.0 / 1_000);
    if since >= until {
        return Err(Problem::bad_request("since: expected a time before until and before now"));
    }
    Ok(since..until)
}

/// One step.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct LatencyStep {
    /// When it began.
    time: String,
    /// The same, s since the Unix epoch.
    #[serde(skip)]
    pub start: u64,
    /// The 5th, 25th, 50th, 75th and 95th percentile of the round-trip times, s; `null`: there was no reply.
    rtt_seconds: Option<Vec<f64>>,
    /// The fraction of pings that live hosts lost; `null`: there was no reply.
    loss: Option<f64>,
    /// The fraction of the observed time in which its hosts were down.
    down: f64,
    /// The fraction of the step in which its hosts were judged, and not in maintenance.
    observed: f64,
    /// Whether most of its hosts were in maintenance at some time.
    maintenance: bool,
    /// The pings that `loss` is a fraction of; absent if they were not counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pings_sent: Option<u64>,
    /// How many of them were lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pings_lost: Option<u64>,
    /// The fraction of the counted time in which pinged hosts were dead or cut off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    unreachable: Option<f64>,
}

/// Adds the numbers of their pings to the `points` of a series.
pub(crate) fn counted_steps(
    points: Vec<Point>,
    folder: &Path,
    key: u64,
    tier: Tier,
    times: &Range<u64>,
    damaged: &mut DamagedFiles,
) -> io::Result<Vec<LatencyStep>> {
    let counts =
        read_records::<PingCounts>(&folder.join(COUNTS_FOLDER), key, tier, times.clone(), damaged)?;
    let step = |point: Point| {
        let counted = counts.get(&point.time);
        let whole = counted.filter(|counts| counts.covers(&point.summary, tier.step));
        LatencyStep {
            pings_sent: whole.map(|counts| counts.sent),
            pings_lost: whole.map(|counts| counts.lost),
            unreachable: counted.map(|counts| rounded(counts.unreachable)),
            ..point.into()
        }
    };
    Ok(points.into_iter().map(step).collect())
}

pub(super) fn rounded(ratio: f64) -> f64 {
    (ratio * 1e6).round() / 1e6
}

pub(super) fn seconds(nanos: u32) -> f64 {
    rounded(f64::from(nanos) / 1e9)
}

impl From<Point> for LatencyStep {
    fn from(Point { time, summary }: Point) -> Self {
        Self {
            time: rfc3339(time * 1_000),
            start: time,
            rtt_seconds: summary.rtts.map(|rtts| rtts.map(seconds).into()),
            loss: summary.loss.map(rounded),
            down: rounded(summary.down),
            observed: (summary.observed * 1e3).round() / 1e3,
            maintenance: summary.is_maintenance,
            pings_sent: None,
            pings_lost: None,
            unreachable: None,
        }
    }
}

fn cell(number: Option<impl ToString>) -> String {
    number.map_or_else(String::new, |number| number.to_string())
}

pub(super) fn csv(steps: &[LatencyStep], endpoints: &PingEndpoints) -> String {
    let [sources, destinations] =
        [&endpoints.sources, &endpoints.destinations].map(|list| list.join(" "));
    let percentiles = PERCENTILES.map(|percentile| format!("rtt_p{percentile}_seconds"));
    let mut text = format!(
        "time,{},loss,down,observed,maintenance,pings_sent,pings_lost,unreachable,source,destination\r\n",
        percentiles.join(",")
    );
    for step in steps {
        let rtts = (0..PERCENTILES.len()).map(|at| Some(step.rtt_seconds.as_ref()?[at]));
        let numbers = rtts.chain([step.loss, Some(step.down), Some(step.observed)]);
        let cells: Vec<_> = numbers.map(cell).collect();
        let [sent, lost] = [step.pings_sent, step.pings_lost].map(cell);
        let unreachable = cell(step.unreachable);
        let _ = write!(
            text,
            "{},{},{},{sent},{lost},{unreachable},{sources},{destinations}\r\n",
            step.time,
            cells.join(","),
            step.maintenance
        );
    }
    text
}
