//! Whether the monitor itself can judge, and why not.

use std::sync::atomic::{AtomicBool, AtomicU8, Ordering::Relaxed};

use heartprobe_os::{metrics::register, supervisor};
use prometheus::{IntGauge, IntGaugeVec, Opts, Registry};

/// Why the monitor cannot judge its whole fleet in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// The interfaces that most targets need are down, or there is none.
    LinkDown,
    /// The buffer of a socket was full, so pongs or beats may have been lost.
    ReceiveOverflow,
    /// Pings are sent less often than configured: the monitor is overloaded, or was paused.
    BehindSchedule,
    /// A thread between pings and notifications hangs, so another monitor must lead.
    Stalled,
}

impl Unfit {
    /// All reasons, in the order of the gauges.
    pub const ALL: [Self; 4] =
        [Self::LinkDown, Self::ReceiveOverflow, Self::BehindSchedule, Self::Stalled];

    /// Returns the value of the `reason` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LinkDown => "link-down",
            Self::ReceiveOverflow => "receive-overflow",
            Self::BehindSchedule => "behind-schedule",
            Self::Stalled => "stalled",
        }
    }
}

/// The monitor's fitness as metrics.
pub struct FitnessMetrics {
    fit: IntGauge,
    /// In the order of [`Unfit::ALL`]: the gauge, and a bit for each prober with this reason.
    unfit: Vec<(IntGauge, AtomicU8)>,
    /// Whether the incident tracker could judge at its last step.
    is_tracking: AtomicBool,
    is_in_crash_loop: AtomicBool,
    /// Whether a rule that pages fails on any monitor of the cluster.
    are_pages_failing: AtomicBool,
}

impl FitnessMetrics {
    /// Registers them. The monitor is not fit until [`FitnessMetrics::set`] says so.
    pub(super) fn new(registry: &Registry) -> Self {
        let fit = IntGauge::new("heartprobe_monitor_fit", "1 while the monitor itself can judge.");
        let help = "1 while the monitor cannot judge for this reason.";
        let gauges = IntGaugeVec::new(Opts::new("heartprobe_monitor_unfit", help), &["reason"]);
        let gauges = register(registry, gauges);
        Self {
            fit: register(registry, fit),
            is_tracking: false.into(),
            is_in_crash_loop: false.into(),
            are_pages_failing: false.into(),
            unfit: Unfit::ALL
                .map(|reason| {
                    let gauge = gauges.with_label_values(&[reason.name()]);
                    (gauge, AtomicU8::new(0))
                })
                .into(),
        }
    }

    /// Returns whether the monitor can judge.
    pub fn is_fit(&self) -> bool {
        self.fit.get() == 1
    }

    /// Sets for which reasons a prober cannot judge. The monitor is fit if no prober has a reason.
    pub fn set(&self, prober: u8, is_reason: impl Fn(Unfit) -> bool) {
        let mut is_fit = true;
        for ((gauge, probers), reason) in self.unfit.iter().zip(Unfit::ALL) {
            if reason == Unfit::Stalled {
                is_fit &= gauge.get() == 0;
                continue;
            }
            let bit = 1 << prober;
            let others = probers.fetch_and(!bit, Relaxed) & !bit;
            let is_reason = is_reason(reason);
            if is_reason {
                probers.fetch_or(bit, Relaxed);
            }
            gauge.set((is_reason || others != 0).into());
            is_fit &= !is_reason && others == 0;
        }
        self.fit.set(is_fit.into());
    }

    /// Sets [`Unfit::Stalled`], which a prober that hangs could not do itself.
    pub fn set_stalled(&self, is_stalled: bool) {
        self.unfit[Unfit::Stalled as usize].0.set(is_stalled.into());
        if is_stalled {
            self.fit.set(0);
        }
    }

    /// Returns whether this reason applies.
    pub fn has(&self, reason: Unfit) -> bool {
        self.unfit[reason as usize].0.get() != 0
    }

    /// Notes whether the incident tracker can judge: the probers run, and the cluster has a quorum.
    pub fn set_tracking(&self, is_tracking: bool) {
        self.is_tracking.store(is_tracking, Relaxed);
    }

    /// Notes whether the monitor restarts too often to find every outage.
    pub fn set_crash_loop(&self, is_in_crash_loop: bool) {
        self.is_in_crash_loop.store(is_in_crash_loop, Relaxed);
    }

    /// Notes whether a rule that pages fails on any monitor of the cluster.
    pub fn set_pages_failing(&self, are_failing: bool) {
        self.are_pages_failing.store(are_failing, Relaxed);
    }

    /// Returns whether the chain from pings to incidents works.
    pub fn is_working(&self) -> bool {
        self.is_tracking.load(Relaxed)
            && !self.is_in_crash_loop.load(Relaxed)
            && !self.has(Unfit::LinkDown)
            && supervisor::vital_failure().is_none()
    }

    /// Returns whether the whole chain from pings to notifications works.
    pub fn is_alerting(&self) -> bool {
        self.is_working() && !self.are_pages_failing.load(Relaxed)
    }

    /// Tells whether the monitor can judge, and why not.
    pub fn get(&self) -> (bool, Vec<Unfit>) {
        let reasons = self.unfit.iter().zip(Unfit::ALL);
        let reasons = reasons.filter(|((gauge, _), _)| gauge.get() != 0);
        (self.fit.get() != 0, reasons.map(|(_, reason)| reason).collect())
    }
}
