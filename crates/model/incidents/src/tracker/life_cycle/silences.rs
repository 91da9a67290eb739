//! Copies the silences of operators into their incidents.
//!
//! A silence changes no row, so every other fault pages by the ordinary rules. Once somebody has
//! ended it, `table::refresh` makes each failing row owed, and a successor pages.

use std::collections::BTreeMap;

use crate::tracker::values::{Clock, OpenIncident, Step};

/// Marks the incidents that somebody has just silenced. Returns whether there are any.
pub fn begin(step: &Step<'_>, incidents: &mut [OpenIncident]) -> bool {
    let Some(silences) = step.view.silences() else {
        return false;
    };
    let mut has_begun = false;
    for open in incidents.iter_mut().filter(|open| !open.incident.is_muted()) {
        if let Some(silence) = silences.get(&open.headline().id) {
            open.edit().silence = Some(silence.clone());
            has_begun = true;
        }
    }
    has_begun
}

/// Marks an incident if somebody has just ended its silence.
pub fn end_if_removed(step: &Step<'_>, open: &mut OpenIncident, clock: Clock) {
    let is_removed = |all: &BTreeMap<_, _>| !all.contains_key(&open.headline().id);
    if open.incident.silenced().is_some()
        && step.view.silences().is_some_and(is_removed)
        && let Some(silence) = &mut open.edit().silence
    {
        silence.until = Some(step.time.max(silence.since));
        open.review_at(clock);
    }
}
