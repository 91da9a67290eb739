//! What the choice of a port may know.

use heartprobe_fleet::Class;
use probe_common::{index::TargetIndex, row::Row};

/// A target, with the results of its last pings.
#[derive(Clone, Copy)]
pub(crate) struct Host<'a> {
    pub(crate) target: TargetIndex,
    pub(crate) row: &'a Row,
    pub(crate) class: &'a Class,
    /// The pings in a row that have been judged as missed.
    pub(crate) missed: u32,
    /// Whether a fault of the monitor or a dead parent explains its last result.
    pub(crate) is_blind: bool,
}
