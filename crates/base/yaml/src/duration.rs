//! Durations in the file.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_values::duration::{parse, show};

use super::{
    problem::{Path, Problems},
    section::text,
};
use crate::Node;

/// Reads a duration.
pub fn read(node: &Node, path: &Path<'_>, problems: &Problems) -> Option<Duration> {
    let text = text(node, path, problems)?;
    parse(text).map_err(|what| problems.add(node.place, path, what)).ok()
}

/// Reads a duration that must lie in a range.
pub fn read_in(
    node: &Node,
    path: &Path<'_>,
    range: &RangeInclusive<Duration>,
    problems: &Problems,
) -> Option<Duration> {
    let time = read(node, path, problems)?;
    if range.contains(&time) {
        return Some(time);
    }
    let what = format!(
        "{} is out of range: expected {} to {}",
        show(time),
        show(*range.start()),
        show(*range.end())
    );
    problems.add(node.place, path, what);
    None
}
