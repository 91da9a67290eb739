//! The kinds of pings that a prober sends.

use heartprobe_rows::in_flight::PingInFlight;
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

/// Why pings are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PingReason {
    /// They are due.
    Schedule,
    /// Their targets seem silent.
    Confirmation,
    /// Loss may explain the silence of their targets.
    Retry,
    /// Their targets have left a source port, and may return to it.
    Trial,
}

impl PingReason {
    /// Returns a ping that left for this reason.
    #[inline]
    pub(super) fn flight(self, target: TargetIndex, seq: u32, at: Moment) -> PingInFlight {
        PingInFlight {
            is_retry: matches!(self, Self::Retry | Self::Trial),
            is_trial: self == Self::Trial,
            is_scheduled: self == Self::Schedule,
            ..PingInFlight::new(target, seq, at)
        }
    }
}
