//! Counters and histograms of pings, for all targets together.

use heartprobe_os::metrics::register;
use heartprobe_verdicts::rejection::RejectionReason;
use prometheus::{
    Histogram, HistogramOpts, IntCounter, IntCounterVec, Opts, Registry, core::Metric as _,
};

use super::errno;

/// From 10 µs, the slack of a timer, to 1 s, a stall.
const LAG_BOUNDS: [f64; 11] =
    [0.000_01, 0.000_1, 0.000_5, 0.001, 0.002, 0.005, 0.01, 0.05, 0.1, 0.5, 1.0];

/// From 1 µs, a few verdicts, to 100 ms, a stall.
const EVALUATION_BOUNDS: [f64; 10] =
    [0.000_001, 0.000_01, 0.000_05, 0.000_1, 0.000_5, 0.001, 0.005, 0.01, 0.05, 0.1];

/// Counters and histograms of pings.
pub struct PingMetrics {
    /// How late behind its schedule a ping left, s.
    pub lag: Histogram,
    /// Duration of one round of verdicts, s.
    pub evaluation: Histogram,
    /// Pings that were due and were not sent.
    pub unsent: IntCounter,
    /// Pings whose pong did not come within the timeout.
    pub missed: IntCounter,
    /// Retries that left.
    pub retries: IntCounter,
    /// Retries that exceeded the budget, or could not be sent.
    pub retries_skipped: IntCounter,
    /// Packets that the kernel dropped because a socket's buffer was full.
    pub overflows: IntCounter,
    /// Acks sent for beats that asked for one.
    pub acks: IntCounter,
    send_errors: Vec<IntCounter>,
    rejections: Vec<IntCounter>,
}

impl PingMetrics {
    /// Registers all of them.
    pub(super) fn new(registry: &Registry) -> Self {
        let counter = |name, help| register(registry, IntCounter::new(name, help));
        let histogram = |name, help, bounds: &[f64]| {
            let opts = HistogramOpts::new(name, help).buckets(bounds.to_vec());
            register(registry, Histogram::with_opts(opts))
        };
        Self {
            lag: histogram(
                "heartprobe_ping_lag_seconds",
                "How late behind the schedule pings leave.",
                &LAG_BOUNDS,
            ),
            evaluation: histogram(
                "heartprobe_evaluation_seconds",
                "Duration of one round of verdicts.",
                &EVALUATION_BOUNDS,
            ),
            unsent: counter(
                "heartprobe_pings_unsent_total",
                "Pings that were due and were not sent.",
            ),
            missed: counter(
                "heartprobe_pings_missed_total",
                "Pings whose pong did not come within the timeout.",
            ),
            retries: counter(
                "heartprobe_retries_total",
                "Further pings sent to silent targets, to rule out loss.",
            ),
            retries_skipped: counter(
                "heartprobe_retries_skipped_total",
                "Retries that exceeded the budget or could not be sent.",
            ),
            overflows: counter(
                "heartprobe_receive_overflows_total",
                "Packets dropped by the kernel because the buffer of a socket was full.",
            ),
            acks: counter("heartprobe_acks_total", "Acks sent for beats that asked for one."),
            send_errors: send_errors(registry),
            rejections: rejections(registry),
        }
    }

    /// Returns the upper bound (s) of the bucket that contains this quantile (0 to 1) of the ping lag since the start; `None` before
    /// the first ping, or above the highest bound.
    pub fn lag_quantile(&self, share: f64) -> Option<f64> {
        let lag = self.lag.metric();
        let lag = lag.get_histogram();
        let wanted = ((lag.get_sample_count() as f64 * share).ceil() as u64).max(1);
        let mut buckets = lag.get_bucket().iter();
        let bucket = buckets.find(|bucket| bucket.cumulative_count() >= wanted)?;
        Some(bucket.upper_bound()).filter(|bound| bound.is_finite())
    }

    /// Counts a ping that could not be sent because of `errno`.
    pub fn send_error(&self, errno: i32) {
        let known = errno::NAMES.iter().position(|&(number, _)| number == errno);
        self.send_errors[known.unwrap_or(errno::NAMES.len())].inc();
    }

    /// Counts an ICMP error that came back for a ping.
    pub fn rejected(&self, reason: RejectionReason) {
        self.rejections[reason as usize].inc();
    }
}

/// Registers a counter for each errno up front, because PromQL misses the first increase of a series that appears with it.
fn send_errors(registry: &Registry) -> Vec<IntCounter> {
    let opts = Opts::new("heartprobe_send_errors_total", "Errors from sending pings, by errno.");
    let counters = register(registry, IntCounterVec::new(opts, &["errno"]));
    let names = errno::NAMES.iter().map(|&(_, name)| name);
    let names = names.chain([errno::OTHER]);
    names.map(|name| counters.with_label_values(&[name])).collect()
}

/// Registers a counter for each reason up front, as for errnos.
fn rejections(registry: &Registry) -> Vec<IntCounter> {
    let opts = Opts::new(
        "heartprobe_rejections_total",
        "ICMP errors that came back for pings, by reason.",
    );
    let counters = register(registry, IntCounterVec::new(opts, &["reason"]));
    let reasons = RejectionReason::ALL.iter();
    reasons.map(|reason| counters.with_label_values(&[reason.name()])).collect()
}
