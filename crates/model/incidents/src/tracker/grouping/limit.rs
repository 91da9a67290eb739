//! Limits the number of incidents to `max_open`.

use std::time::Duration;

use crate::{
    IncidentScope,
    tracker::values::{Clock, OpenIncident, Step, recent},
};

/// `max_open` limits the incidents that opened within this time.
const BURST: Duration = Duration::from_mins(5);

/// Bounds the series and the announcements. It holds the standing failures of 100,000 hosts.
const MAX_STANDING: usize = 3_000;

/// Returns whether another incident can be opened. The last tenth of `max_open` is kept for shared
/// scopes, so that a burst of single hosts does not hide a rack.
pub fn has_room(step: &Step<'_>, open: &[OpenIncident], clock: Clock, is_single: bool) -> bool {
    let most = step.settings.max_open;
    let reserve = if is_single { most / 10 } else { 0 };
    let recent = recent(open, clock, BURST).map(|(_, open)| open.headline()).filter(|headline| {
        headline.scope != IncidentScope::Other
            && Duration::from_millis(headline.opened.abs_diff(step.time)) < BURST
    });
    recent.count() + reserve < most && open.len() < MAX_STANDING + if is_single { 0 } else { most }
}
