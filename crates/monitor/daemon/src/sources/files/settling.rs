//! Decides when a change of a file counts. The beginning of a YAML list is a valid list, and a
//! script may remove a file before it writes the new one. Pure.

use std::time::{Duration, Instant};

/// How long a file that is written in place must stay unchanged.
const QUIET: Duration = Duration::from_secs(2);

/// How long a file may be missing.
const MISSING: Duration = Duration::from_secs(5);

/// After this time a file is read although it is still being written.
const MAX_WAIT: Duration = Duration::from_mins(1);

/// How often a file is looked at while its change does not count yet.
pub const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// The wait for one file.
#[derive(Debug, Default)]
pub struct Settling {
    written_since: Option<Instant>,
    missing_since: Option<Instant>,
}

impl Settling {
    /// Returns whether to read a file that was last written `age` ago. A renamed one is complete,
    /// and has no age.
    pub fn is_complete(&mut self, age: Option<Duration>, now: Instant) -> bool {
        self.missing_since = None;
        let since = *self.written_since.get_or_insert(now);
        let is_complete = age.is_none_or(|age| age >= QUIET) || now - since >= MAX_WAIT;
        if is_complete {
            self.written_since = None;
        }
        is_complete
    }

    /// Returns whether a missing file has been removed for good.
    pub fn is_removed(&mut self, now: Instant) -> bool {
        now - *self.missing_since.get_or_insert(now) >= MISSING
    }

    /// Returns whether the file needs another look soon.
    pub const fn is_waiting(&self) -> bool {
        self.written_since.is_some() || self.missing_since.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_that_is_never_quiet_is_read_once_a_minute() {
        let start = Instant::now();
        let mut settling = Settling::default();
        let is_read = |&second: &u64| {
            settling.is_complete(Some(Duration::ZERO), start + Duration::from_secs(second))
        };
        assert_eq!((0..130).filter(is_read).collect::<Vec<_>>(), [60, 121]);
    }

    #[test]
    fn each_absence_has_its_own_wait() {
        let start = Instant::now();
        let at = |second| start + Duration::from_secs(second);
        let mut settling = Settling::default();
        assert!(!settling.is_removed(at(0)) && settling.is_waiting());
        assert!(settling.is_complete(None, at(4)) && !settling.is_waiting());
        assert!(!settling.is_removed(at(6)) && !settling.is_removed(at(10)));
        assert!(settling.is_removed(at(11)));
    }
}
