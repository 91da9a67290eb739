//! The series of `heartprobe_monitor_unfit`.

use prometheus::{
    IntGaugeVec, Opts,
    core::{Collector, Desc},
    proto::MetricFamily,
};

use super::compat::PartialLinkDown;

#[derive(Clone)]
pub struct UnfitGauges {
    pub by_reason: IntGaugeVec,
    pub partial: PartialLinkDown,
}

impl UnfitGauges {
    pub fn new() -> prometheus::Result<Self> {
        let options = Opts::new(
            "heartprobe_monitor_unfit",
            "1 while the monitor cannot judge for this reason.",
        );
        Ok(Self {
            by_reason: IntGaugeVec::new(options.clone(), &["reason"])?,
            partial: PartialLinkDown::new(options)?,
        })
    }
}

impl Collector for UnfitGauges {
    fn desc(&self) -> Vec<&Desc> {
        self.by_reason.desc()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let mut families = self.by_reason.collect();
        // The registry merges families of one name.
        families.extend(self.partial.collect(&self.by_reason));
        families
    }
}
