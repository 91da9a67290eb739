//! Whether the monitor itself can judge, and why not.

use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use heartprobe_os::metrics::register;
use prometheus::{IntGauge, IntGaugeVec, Opts, Registry};

/// Why the monitor cannot judge its whole fleet in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unfit {
    /// An interface that targets need is down, or there is none.
    LinkDown,
    /// The buffer of a socket was full, so pongs or beats may have been lost.
    ReceiveOverflow,
    /// Pings are sent less often than configured: the monitor is overloaded, or was paused.
    BehindSchedule,
}

impl Unfit {
    /// All reasons, in the order of the gauges.
    pub const ALL: [Self; 3] = [Self::LinkDown, Self::ReceiveOverflow, Self::BehindSchedule];

    /// Returns the value of the `reason` label.
    pub const fn name(self) -> &'static str {
        match self {
            Self::LinkDown => "link-down",
            Self::ReceiveOverflow => "receive-overflow",
            Self::BehindSchedule => "behind-schedule",
        }
    }
}

/// The monitor's fitness as metrics.
pub struct FitnessMetrics {
    fit: IntGauge,
    /// In the order of [`Unfit::ALL`]: the gauge, and a bit for each prober with this reason.
    unfit: Vec<(IntGauge, AtomicU8)>,
}

impl FitnessMetrics {
    /// Registers them. The monitor is not fit until [`FitnessMetrics::set`] says so.
    pub(super) fn new(registry: &Registry) -> Self {
        let fit = IntGauge::new(
            "heartprobe_monitor_fit",
            "1 while the monitor itself can judge.",
        );
        let unfit = Opts::new(
            "heartprobe_monitor_unfit",
            "1 while the monitor cannot judge for this reason.",
        );
        let unfit = register(registry, IntGaugeVec::new(unfit, &["reason"]));
        Self {
            fit: register(registry, fit),
            unfit: Unfit::ALL
                .map(|reason| {
                    let gauge = unfit.with_label_values(&[reason.name()]);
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

    /// Tells whether the monitor can judge, and why not.
    pub fn get(&self) -> (bool, Vec<Unfit>) {
        let reasons = self.unfit.iter().zip(Unfit::ALL);
        let reasons = reasons.filter(|((gauge, _), _)| gauge.get() != 0);
        (
            self.fit.get() != 0,
            reasons.map(|(_, reason)| reason).collect(),
        )
    }
}
