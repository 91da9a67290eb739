//! Matches the outages of a host in the local history with those in the database. The times of two monitors differ by milliseconds,
//! so two records are one outage if they overlap. Times are in ms since the Unix epoch.

use heartprobe_time::time_set::TimeSet;
use serde::{Deserialize, Serialize};

/// How long a monitor may observe a host that was already down before its own record of that outage begins.
const DETECTION: u64 = 60_000;

/// Times that differ by less are those of two monitors, and not worth rewriting a row.
const JITTER: u64 = 1_000;

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct Outage {
    pub started: u64,
    pub ended: Option<u64>,
    pub cause: String,
    /// Whether it began during maintenance.
    pub planned: bool,
    /// Why the checks of its services failed, if that is known.
    pub failed_checks: Option<String>,
}

/// What the local history and the database know.
#[derive(Debug)]
pub(super) struct UploadCoverage {
    /// The time of which this monitor has a record.
    pub observed: TimeSet,
    /// From when on it may correct the database.
    pub since: u64,
    /// Until when the database is complete.
    pub archived: u64,
}

impl UploadCoverage {
    fn has_observed(&self, start: u64, end: u64) -> bool {
        self.observed.gaps_within(start..end).next().is_none()
    }

    /// Returns until when a stored outage is known to have lasted.
    fn known_end(&self, stored: &Outage) -> u64 {
        stored.ended.unwrap_or(self.archived.max(stored.started + 1))
    }

    /// Returns until when a local outage may begin and still be the stored one. An open one lasts through a gap.
    fn reach(&self, stored: &Outage) -> u64 {
        let next_record = || self.observed.within(self.known_end(stored)..u64::MAX).next();
        stored
            .ended
            .unwrap_or_else(|| next_record().map_or(u64::MAX, |record| record.start + DETECTION))
    }
}

/// Returns the outages that replace the `stored` ones. The `local` outages are in order, and are the truth wherever this monitor has a
/// record. `is_up` tells whether the host is up now, or no longer configured.
pub(super) fn merge(
    stored: &[Outage],
    mut local: Vec<Outage>,
    is_up: bool,
    coverage: &UploadCoverage,
) -> Vec<Outage> {
    let mut kept = Vec::new();
    for old in stored {
        let known_end = coverage.known_end(old);
        let reach = coverage.reach(old);
        let overlaps =
            |new: &Outage| new.started < reach && new.ended.is_none_or(|end| old.started < end);
        if let Some((first, last)) =
            local.iter().position(overlaps).zip(local.iter().rposition(overlaps))
        {
            let new = &mut local[first];
            // Only some monitors may have heard the agent.
            if new.failed_checks.is_none() && new.cause == old.cause {
                new.failed_checks.clone_from(&old.failed_checks);
            }
            let knows_start =
                old.started >= coverage.since && coverage.has_observed(old.started, new.started);
            if old.started <= new.started && !knows_start {
                new.started = old.started;
                new.planned = old.planned;
            } else if old.started.abs_diff(new.started) < JITTER {
                new.started = old.started;
            }
            if old.ended.zip(new.ended).is_some_and(|(old, new)| old.abs_diff(new) < JITTER) {
                new.ended = old.ended;
            }
            // This monitor stopped recording before the end, and another one went on.
            if let Some(end) =
                local[last].ended.as_mut().filter(|end| !coverage.has_observed(**end, **end + 1))
            {
                *end = known_end.max(*end);
            }
        } else if old.ended.is_none()
            && !is_up
            && local.last().is_none_or(|new| new.started < old.started)
        {
            // The verdict is still to come.
            kept.push(old.clone());
        } else if old.started < coverage.since || !coverage.has_observed(old.started, known_end) {
            kept.push(Outage { ended: Some(known_end), ..old.clone() });
        }
    }
    local.append(&mut kept);
    local.sort_by_key(|outage| outage.started);
    // The start is a part of the key, and a clock that was set back can show it twice.
    local.dedup_by_key(|outage| outage.started);
    local
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPEN: u64 = u64::MAX;

    type Periods<'a> = &'a [(u64, u64)];

    /// All times are in seconds. This monitor may correct the database from 100 on, and the cursor is at 500.
    #[track_caller]
    fn check(
        observed: Periods<'_>,
        stored: Periods<'_>,
        local: Periods<'_>,
        is_up: bool,
        expected: Periods<'_>,
    ) {
        let outages = |periods: Periods<'_>| -> Vec<_> {
            let outage = |&(start, end): &(u64, u64)| Outage {
                started: start * 1_000,
                ended: end.checked_mul(1_000),
                cause: String::new(),
                planned: false,
                failed_checks: None,
            };
            periods.iter().map(outage).collect()
        };
        let coverage = UploadCoverage {
            observed: observed.iter().map(|(start, end)| start * 1_000..end * 1_000).collect(),
            since: 100_000,
            archived: 500_000,
        };
        let merged = merge(&outages(stored), outages(local), is_up, &coverage);
        assert_eq!(merged, outages(expected));
        assert_eq!(merge(&merged, outages(local), is_up, &coverage), merged, "repeated");
    }

    #[test]
    fn record_of_another_monitor_is_the_same_outage() {
        let all = &[(0, 1_000)];
        check(all, &[(10, 20)], &[(11, 21), (22, 30)], true, &[(10, 21), (22, 30)]);
        check(all, &[(11, OPEN)], &[(10, 505), (510, OPEN)], false, &[(10, 505), (510, OPEN)]);
    }

    #[test]
    fn open_outage_survives_a_lost_disk() {
        let late = &[(900, 1_000)];
        let open = &[(10, OPEN)];
        check(late, open, &[], false, open);
        check(late, open, &[(902, OPEN)], false, open);
        check(late, open, &[], true, &[(10, 500)]);
        check(late, open, &[(990, OPEN)], false, &[(10, 500), (990, OPEN)]);
    }

    #[test]
    fn database_keeps_what_this_monitor_missed() {
        let gap = &[(0, 200), (900, 1_000)];
        check(gap, &[(150, 300), (400, 410)], &[(150, 200)], true, &[(150, 300), (400, 410)]);
    }

    #[test]
    fn false_beginning_of_a_true_outage_is_removed() {
        let real = &[(300, 400)];
        check(&[(0, 1_000)], &[(150, 400)], real, true, real);
    }

    #[test]
    fn filled_gap_corrects_the_database() {
        let all = &[(0, 1_000)];
        check(all, &[(150, 400)], &[(150, 200), (300, 400)], true, &[(150, 200), (300, 400)]);
        check(all, &[(50, 60), (150, 160), (170, OPEN)], &[], true, &[(50, 60)]);
    }

    #[test]
    fn stored_checks_stay_while_the_cause_does() {
        let outage = |cause: &str, checks: Option<&str>| Outage {
            started: 1_000,
            ended: Some(9_000),
            cause: cause.to_owned(),
            planned: false,
            failed_checks: checks.map(str::to_owned),
        };
        let coverage = UploadCoverage {
            observed: std::iter::once(0..10_000).collect(),
            since: 0,
            archived: 10_000,
        };
        let stored = [outage("silent", Some("app: HTTP 503"))];
        for (cause, checks, expected) in [
            ("silent", None, Some("app: HTTP 503")),
            ("silent", Some("app: HTTP 500"), Some("app: HTTP 500")),
            ("missed", None, None),
        ] {
            let merged = merge(&stored, vec![outage(cause, checks)], true, &coverage);
            assert_eq!(merged, [outage(cause, expected)]);
        }
    }
}
