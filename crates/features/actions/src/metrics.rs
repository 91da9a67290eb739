//! What actions do, by rule.

use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::metrics::register;
use prometheus::{IntCounterVec, IntGaugeVec, Opts};

/// The values of the `result` label.
const RESULTS: [&str; 5] = ["done", "failed", "given-up", "dropped", "refused"];

/// Why no rule acts at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SuspendReason {
    /// An operator holds all actions.
    Held,
    /// The monitor cannot judge its fleet.
    Unfit,
}

impl SuspendReason {
    /// Every reason.
    pub const ALL: [Self; 2] = [Self::Held, Self::Unfit];

    /// Returns the value of the `reason` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Held => "held",
            Self::Unfit => "unfit",
        }
    }
}

/// What is known of the rules.
pub struct ActionMetrics {
    active: IntGaugeVec,
    waiting: IntGaugeVec,
    left_alone: IntGaugeVec,
    failing_open: IntGaugeVec,
    orders: IntCounterVec,
    suspended: IntGaugeVec,
}

impl ActionMetrics {
    /// Creates and registers the metrics.
    pub fn new(metrics: &MonitorMetrics) -> Self {
        let registry = metrics.registry();
        let gauges = |name, help, labels: &[&str]| {
            register(registry, IntGaugeVec::new(Opts::new(name, help), labels))
        };
        let orders = Opts::new(
            "heartprobe_action_orders_total",
            "Orders that were carried out, failed, or were given up.",
        );
        Self {
            active: gauges("heartprobe_action_active", "Targets that a rule acts on.", &["rule"]),
            waiting: gauges(
                "heartprobe_action_waiting",
                "Targets with orders that have not succeeded yet.",
                &["rule"],
            ),
            left_alone: gauges(
                "heartprobe_action_left_alone",
                "Targets that a rule would act on if its limits allowed it.",
                &["rule", "limit"],
            ),
            failing_open: gauges(
                "heartprobe_action_failing_open",
                "Targets that a rule skips because no host of their group is up.",
                &["rule"],
            ),
            suspended: gauges(
                "heartprobe_actions_suspended",
                "1 while no rule acts for this reason.",
                &["reason"],
            ),
            orders: register(registry, IntCounterVec::new(orders, &["rule", "result"])),
        }
    }

    /// Shows a rule, with zeros for what has not happened.
    pub fn add(&self, rule: &str) {
        for result in RESULTS {
            self.orders.with_label_values(&[rule, result]);
        }
        self.show(rule, [0; 5]);
    }

    /// Removes the counters of a rule, once it has ended its actions.
    pub fn remove_counters(&self, rule: &str) {
        for result in RESULTS {
            let _ = self.orders.remove_label_values(&[rule, result]);
        }
    }

    /// Removes the gauges of a rule.
    pub fn remove(&self, rule: &str) {
        // What is not there need not be removed.
        let _ = self.active.remove_label_values(&[rule]);
        let _ = self.waiting.remove_label_values(&[rule]);
        let _ = self.failing_open.remove_label_values(&[rule]);
        for limit in ["at_most", "per_minute"] {
            let _ = self.left_alone.remove_label_values(&[rule, limit]);
        }
    }

    /// Sets how many targets a rule acts on, how many of them have pending orders, and how many `at_most` and `per_minute` skip.
    /// The last figure is the part of `at_most` in groups without a host that is up.
    pub fn show(&self, rule: &str, [active, waiting, share, rate, none_up]: [usize; 5]) {
        let failing_open = self.failing_open.with_label_values(&[rule]);
        failing_open.set(none_up as i64);
        self.active.with_label_values(&[rule]).set(active as i64);
        self.waiting.with_label_values(&[rule]).set(waiting as i64);
        for (limit, count) in [("at_most", share), ("per_minute", rate)] {
            let gauge = self.left_alone.with_label_values(&[rule, limit]);
            gauge.set(count as i64);
        }
    }

    /// Counts the orders of a rule that ended with `result`.
    pub fn count(&self, rule: &str, result: &str, orders: usize) {
        let counter = self.orders.with_label_values(&[rule, result]);
        counter.inc_by(orders as u64);
    }

    /// Shows why no rule acts now, if that is so.
    pub fn suspend(&self, is_reason: impl Fn(SuspendReason) -> bool) {
        for reason in SuspendReason::ALL {
            let gauge = self.suspended.with_label_values(&[reason.name()]);
            gauge.set(is_reason(reason).into());
        }
    }
}
