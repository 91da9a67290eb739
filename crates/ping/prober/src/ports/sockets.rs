//! Cross-checks raw frames with pings through sockets, so that no host is blamed for a fault of the engine.
//!
//! Raw frames bypass netfilter, TC and whatever else the network stack does to a packet. So the second of several unanswered pings
//! in a row is sent through a socket, and after that one in every few. A target that answers only those stays with the sockets for
//! a while. With several paths, the third ping is sent through a socket too.

use std::time::Duration;

use heartprobe_rows::target_bitmap::TargetBitmap;
use heartprobe_time::Moment;
use probe_common::{
    index::TargetIndex,
    row::{PingAnswer, Row, WINDOW},
};

/// After this many raw frames in a row went unanswered, and each check after them was answered, raw frames are suspected.
/// Random loss does that too, so a target that has lost other pings as well needs the longer run.
const EVIDENCE: u32 = 3;
const LOSSY_EVIDENCE: u32 = 10;

/// Of a longer silence, one in this many pings is sent through a socket. The host is dead by then, and a socket costs more.
const CHECK_PERIOD: u32 = 12;

/// Loss can still make one in so many targets a suspect within an hour. The log speaks up only beyond that.
const BY_CHANCE: usize = 10_000;

/// How often suspected targets are tried with raw frames again.
const RETRY_INTERVAL: Duration = Duration::from_hours(1);

/// Decides which pings are sent through sockets although raw frames are in use.
#[derive(Debug, Default)]
pub struct SocketChecks {
    /// The targets that answer only through sockets.
    pinned: TargetBitmap,
    pinned_until: Moment,
    count: usize,
    /// The size of the fleet.
    pub targets: usize,
    /// The number of paths to each target.
    pub paths: u8,
}

impl SocketChecks {
    /// Returns whether the next ping of a target, due at `now`, must be sent through a socket.
    pub(super) fn is_due(&mut self, target: TargetIndex, row: &Row, now: Moment) -> bool {
        if now >= self.pinned_until {
            self.pinned = TargetBitmap::default();
            self.count = 0;
            self.pinned_until = now + RETRY_INTERVAL;
        }
        if self.pinned.contains(target) {
            return true;
        }
        let unanswered = row.sent().wrapping_sub(row.pong().0);
        if unanswered > 0 {
            // The first check may have taken a dead path.
            return unanswered % CHECK_PERIOD == 1 || unanswered == 2 && self.paths > 1;
        }
        if !answers_only_checks(row) {
            return false;
        }
        self.pinned.insert(target);
        if let Some((address, _)) = row
            .address()
            .filter(|_| self.count == self.targets / BY_CHANCE)
        {
            tracing::info!(
                address = %address.ip(),
                earlier = self.count,
                "{} missed raw frames in a row, but answered the pings from sockets between them, so it gets only those for up to \
                 an hour. If many hosts need NAT or another rule of this machine's firewall, set engine: socket",
                address.ip()
            );
        }
        self.count += 1;
        true
    }
}

/// Returns whether the last pings were missed and answered in turn.
fn answers_only_checks(row: &Row) -> bool {
    let last = row.sent();
    let is_missed = |age| row.answer(last - age) == PingAnswer::None;
    let alternates = |misses: u32| {
        last >= 2 * misses && (1..2 * misses).all(|age| is_missed(age) == (age % 2 == 1))
    };
    let has_other_loss = || (2 * EVIDENCE..last.min(WINDOW)).any(is_missed);
    alternates(EVIDENCE) && (!has_other_loss() || alternates(LOSSY_EVIDENCE))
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
    fn silent_host_gets_a_check_before_it_is_dead_and_few_afterwards() {
        let (mut checks, row) = (SocketChecks::default(), Row::default());
        assert_eq!(pings(&mut checks, &row, (8, 0), |_| true), "RRRRRRRR");
        assert_eq!(
            pings(&mut checks, &row, (16, 0), |_| false),
            "rsrrrrrrrrrrrsrr"
        );
    }

    #[test]
    fn silent_host_with_several_paths_gets_a_second_check() {
        let mut checks = SocketChecks {
            paths: 4,
            ..SocketChecks::default()
        };
        let pings = pings(&mut checks, &Row::default(), (16, 0), |_| false);
        assert_eq!(pings, "rssrrrrrrrrrrsrr");
    }

    #[test]
    fn random_loss_does_not_move_a_host_to_the_sockets() {
        let (mut checks, row) = (SocketChecks::default(), Row::default());
        let answers = |_| !heartprobe_fleet::mix(row.sent().into()).is_multiple_of(10);
        let pings = pings(&mut checks, &row, (20_000, 0), answers);
        assert!(pings.contains("rSrSrS"), "the short run occurs by chance");
        assert_eq!(checks.count, 0);
    }

    #[test]
    fn lossy_host_that_answers_only_sockets_needs_a_longer_run() {
        let (mut checks, row) = (SocketChecks::default(), Row::default());
        pings(&mut checks, &row, (8, 0), |_| row.sent() != 3);
        let pings = pings(&mut checks, &row, (22, 0), |by_socket| by_socket);
        assert_eq!(pings, "rS".repeat(10) + "SS");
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
