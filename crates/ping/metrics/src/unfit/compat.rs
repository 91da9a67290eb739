//! The series of `heartprobe_monitor_unfit` for the alert rules of an older release.
//!
//! A dead link that hides at most half of the targets leaves the monitor fit, and pages as an
//! incident. The alert rules of 0.3.0 know no such incident, and rely on `reason="link-down"`. So
//! that case has a series with a further label. Those rules match it to its monitor
//! `on (instance, job)`, and page. Later rules match `ignoring (reason)`, and do not page again.

use std::sync::{
    Arc,
    atomic::{AtomicU8, Ordering::Relaxed},
};

use prometheus::{IntGauge, IntGaugeVec, Opts, core::Collector as _, proto::MetricFamily};

use super::Unfit;

#[derive(Clone)]
pub struct PartialLinkDown {
    gauge: IntGauge,
    /// A bit for each prober that has a target behind a dead link.
    probers_with_hidden_targets: Arc<AtomicU8>,
}

impl PartialLinkDown {
    pub fn new(options: Opts) -> prometheus::Result<Self> {
        let options = options.const_label("reason", Unfit::LinkDown.name());
        let gauge = IntGauge::with_opts(options.const_label("extent", "partial"))?;
        gauge.set(1);
        Ok(Self { gauge, probers_with_hidden_targets: Arc::default() })
    }

    pub fn set_hidden_targets(&self, prober: u8, has_any: bool) {
        let probers = &self.probers_with_hidden_targets;
        let bit = 1 << prober;
        if has_any {
            probers.fetch_or(bit, Relaxed);
        } else {
            probers.fetch_and(!bit, Relaxed);
        }
    }

    /// Returns the series while a dead link hides targets, unless `by_reason` already says so.
    pub fn collect(&self, by_reason: &IntGaugeVec) -> Vec<MetricFamily> {
        let link_down = by_reason.with_label_values(&[Unfit::LinkDown.name()]);
        if self.probers_with_hidden_targets.load(Relaxed) != 0 && link_down.get() == 0 {
            self.gauge.collect()
        } else {
            Vec::new()
        }
    }
}
