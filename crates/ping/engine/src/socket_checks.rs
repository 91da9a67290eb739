//! Cross-checks raw frames with pings through sockets, so that no host is blamed for a fault of the engine.
//!
//! Raw frames bypass netfilter, TC and whatever else the network stack does to a packet. So of any `dead_after` unanswered pings
//! in a row, one is sent through a socket. A target that answers only those stays with the sockets for a while.

use std::time::Duration;

use heartprobe_os::log_limit::LogLimit;
use heartprobe_time::Moment;
use probe_common::{
    index::TargetIndex,
    row::{PingAnswer, Row},
};

/// After this many raw frames in a row went unanswered, and each check after them was answered, raw frames are suspected. Random
/// loss of 1 % does that once in a million pings.
const EVIDENCE: u32 = 3;

/// How often suspected targets are tried with raw frames again.
const RETRY_INTERVAL: Duration = Duration::from_hours(1);

/// Decides which pings are sent through sockets although raw frames are in use.
#[derive(Debug)]
pub struct SocketChecks {
    /// One in this many unanswered pings is sent through a socket.
    period: u32,
    /// A bit for each target that answers only through sockets.
    pinned: Vec<u64>,
    pinned_until: Moment,
    log_limit: LogLimit<()>,
}

impl Default for SocketChecks {
    fn default() -> Self {
        Self {
            period: 2,
            pinned: Vec::new(),
            pinned_until: Moment(0),
            log_limit: LogLimit::default(),
        }
    }
}

impl SocketChecks {
    /// Sets the lowest `dead_after` of the fleet.
    pub fn set_dead_after(&mut self, dead_after: u32) {
        self.period = dead_after.max(2);
    }

    /// Returns whether the next ping of a target, due at `now`, must be sent through a socket.
    pub(super) fn is_due(&mut self, target: TargetIndex, row: &Row, now: Moment) -> bool {
        if now >= self.pinned_until {
            self.pinned.clear();
            self.pinned_until = now + RETRY_INTERVAL;
        }
        let (word, bit) = (target.get() / 64, 1 << (target.0 % 64));
        if self.pinned.get(word).is_some_and(|bits| bits & bit != 0) {
            return true;
        }
        let unanswered = row.sent().wrapping_sub(row.pong().0);
        if unanswered > 0 {
            return unanswered % self.period == 1;
        }
        if !answers_only_checks(row) {
            return false;
        }
        self.pinned.resize(self.pinned.len().max(word + 1), 0);
        self.pinned[word] |= bit;
        if let (Some((address, _)), Some(_)) = (row.address(), self.log_limit.count((), now)) {
            tracing::info!(
                address = %address.ip(),
                "{} missed three raw frames in a row, but answered the pings from sockets between them, so it gets only those for up to \
                 an hour. Heavy loss can cause that. If many hosts need NAT or another rule of this machine's firewall, set engine: socket",
                address.ip()
            );
        }
        true
    }
}

/// Returns whether the last pings were missed and answered in turn.
fn answers_only_checks(row: &Row) -> bool {
    let last = row.sent();
    let is_missed = |age| row.answer(last - age) == PingAnswer::None;
    last >= 2 * EVIDENCE && (1..2 * EVIDENCE).all(|age| is_missed(age) == (age % 2 == 1))
}

#[cfg(test)]
mod tests {
    use heartprobe_time::nanos;

    use super::*;

    /// Returns how pings leave (`r`aw or `s`ocket, capital if answered) to a host that answers as `answers(by_socket)` says.
    fn pings(
        checks: &mut SocketChecks,
        row: &Row,
        (count, now): (usize, u64),
        answers: impl Fn(bool) -> bool,
    ) -> String {
        let ping = |_| {
            let by_socket = checks.is_due(TargetIndex(70), row, Moment(now));
            let (seq, letter) = (row.open(), if by_socket { 's' } else { 'r' });
            if !answers(by_socket) {
                return letter;
            }
            row.record(seq, 1, false, 0, 0);
            letter.to_ascii_uppercase()
        };
        (0..count).map(ping).collect()
    }

    #[test]
    fn silent_host_gets_a_check_in_each_run_that_makes_it_dead() {
        for (dead_after, expected) in [(2, "rsrsrsrs"), (3, "rsrrsrrs"), (5, "rsrrrrsr")] {
            let (mut checks, row) = (SocketChecks::default(), Row::default());
            checks.set_dead_after(dead_after);
            assert_eq!(pings(&mut checks, &row, (8, 0), |_| true), "RRRRRRRR");
            assert_eq!(pings(&mut checks, &row, (8, 0), |_| false), expected);
        }
    }

    #[test]
    fn host_that_answers_only_sockets_stays_with_them_for_an_hour() {
        let (mut checks, row) = (SocketChecks::default(), Row::default());
        let by_socket = |by_socket| by_socket;
        assert_eq!(pings(&mut checks, &row, (10, 0), by_socket), "rSrSrSSSSS");
        assert!(!checks.is_due(TargetIndex(71), &Row::default(), Moment(0)));
        let later = (3, nanos(RETRY_INTERVAL));
        assert_eq!(pings(&mut checks, &row, later, |_| true), "RRR");
    }
}
