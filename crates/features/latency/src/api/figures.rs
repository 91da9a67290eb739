//! What a graph says in words about its whole time.
//!
//! Large and small graphs take their figures from the steps of the large one, so that neither a
//! screen nor a view changes them. A longer step evens out a peak, so the figures name their step.

use serde::Serialize;

use super::steps::{rounded, seconds};
use crate::{Point, Summary, Tier};

/// The figures of a series during a time. Round-trip times are in seconds, and `None` if there was
/// no reply.
#[derive(Debug, Serialize)]
pub(super) struct LatencyFigures {
    /// The length of the steps that the lowest and highest figures are about, s.
    figure_step_seconds: u64,
    /// The median of all round trips.
    median_seconds: Option<f64>,
    /// The lowest median of a step.
    lowest_median_seconds: Option<f64>,
    /// The highest median of a step.
    highest_median_seconds: Option<f64>,
    /// The fraction of pings that live hosts lost.
    loss: f64,
    /// The highest loss of a step.
    highest_loss: f64,
    /// The fraction of the observed time in which its hosts were down.
    down: f64,
}

impl LatencyFigures {
    pub fn of(points: &[Point], tier: Tier) -> Self {
        let parts: Vec<_> = points.iter().map(|point| (point.summary, 1.0)).collect();
        let whole = Summary::merge(&parts);
        let median = |summary: &Summary| summary.rtts.map(|[_, _, median, ..]| median);
        let medians = points.iter().filter_map(|point| median(&point.summary));
        let losses = points.iter().filter_map(|point| point.summary.loss);
        Self {
            figure_step_seconds: tier.step,
            median_seconds: median(&whole).map(seconds),
            lowest_median_seconds: medians.clone().min().map(seconds),
            highest_median_seconds: medians.max().map(seconds),
            loss: rounded(whole.loss.unwrap_or(0.0)),
            highest_loss: rounded(losses.fold(0.0, f64::max)),
            down: rounded(whole.down),
        }
    }
}
