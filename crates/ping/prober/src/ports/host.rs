//! What the choice of a port may know.

use heartprobe_fleet::Class;
use heartprobe_time::Moment;
use probe_common::{index::TargetIndex, row::Row};

use crate::ping_reason::PingReason;

/// A target, with the results of its last pings.
#[derive(Clone, Copy)]
pub(crate) struct Host<'a> {
    pub(crate) target: TargetIndex,
    pub(crate) row: &'a Row,
    pub(crate) class: &'a Class,
}

/// What the pings that leave together have in common.
#[derive(Clone, Copy)]
pub(crate) struct Batch {
    pub(crate) reason: PingReason,
    pub(crate) now: Moment,
    pub(crate) are_retries_scarce: bool,
    pub(crate) has_raw_frames: bool,
}
