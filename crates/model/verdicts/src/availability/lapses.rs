//! Adds up the periods in which a host was not known to work, but had no `dead` verdict.
//!
//! This follows the clock by which such hosts page. The history records neither `restart_time` nor
//! `resolve_after`, so their defaults apply. Times are in ms.

use std::ops::Range;

use serde::{Deserialize, Serialize};

const RESOLVE_AFTER: u64 = 300_000;
const RESTART_ALLOWANCE: u64 = 300_000;
const UNREACHABLE_ALLOWANCE: u64 = 60_000;

/// Why a host that is not known to work has no `dead` verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LapseKind {
    /// The host is unreachable, or its name does not resolve.
    Unreachable,
    /// The host is in an announced restart.
    Restart,
    /// The restart was announced because a check had failed. It has no allowance.
    Crash,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Lapse {
    pub time: Range<u64>,
    pub kind: LapseKind,
    /// The number of the outage that this lapse belongs to if it counts.
    pub outage: u32,
    pub cause: u32,
}

/// Returns the lapses that count as downtime. `lapses` are in the order of time.
pub(super) fn beyond_allowance(lapses: &[Lapse]) -> impl Iterator<Item = &Lapse> {
    let all_series = lapses.chunk_by(|one, next| next.time.start < one.time.end + RESOLVE_AFTER);
    all_series.flat_map(|series| {
        let total: u64 = series.iter().map(|one| one.time.end - one.time.start).sum();
        // A single restart has kept to its real `restart_time`, or the host would have been dead.
        let mut restarts = series.iter().filter(|one| one.kind == LapseKind::Restart);
        let first = restarts.next().map(|one| one.outage);
        let is_loop = restarts.any(|one| Some(one.outage) != first);
        series.iter().filter(move |one| match one.kind {
            LapseKind::Unreachable => total > UNREACHABLE_ALLOWANCE,
            LapseKind::Restart => is_loop && total > RESTART_ALLOWANCE,
            LapseKind::Crash => true,
        })
    })
}

/// Returns whether an unreachable period that follows the `earlier` lapses counts as downtime.
pub(super) fn counts_as_down(earlier: &[Lapse], unreachable: &Range<u64>) -> bool {
    let mut start = unreachable.start;
    let mut total = unreachable.end.saturating_sub(start);
    for Lapse { time, .. } in earlier.iter().rev() {
        if total > UNREACHABLE_ALLOWANCE || start >= time.end + RESOLVE_AFTER {
            break;
        }
        total += time.end - time.start;
        start = time.start;
    }
    total > UNREACHABLE_ALLOWANCE
}
