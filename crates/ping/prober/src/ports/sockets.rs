//! Cross-checks raw frames with pings through sockets, so that no host is blamed for a fault of the engine.
//!
//! Raw frames bypass netfilter, TC and whatever else the network stack does to a packet. So the second of several unanswered pings
//! in a row is sent through a socket, and after that one in every few. A target that answers only those stays with the sockets for
//! a while. With several paths, each path gets one ping through a socket.

use std::time::Duration;

use foldhash::HashMap;
use heartprobe_rows::{in_flight::PingInFlight, target_bitmap::TargetBitmap};
use heartprobe_time::Moment;
use heartprobe_verdicts::loss::LossHistory;
use probe_common::{
    index::TargetIndex,
    row::{PingAnswer, Row},
};

use super::host::Host;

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

/// Returns whether the ping after so many `unanswered` ones must be sent through a socket.
pub(super) fn is_due(host: Host<'_>, unanswered: u32, paths: u8) -> bool {
    // The paths that seem to work come first, and then each path in turn.
    let tries_paths = (1..2 * u32::from(paths)).contains(&unanswered);
    unanswered % CHECK_PERIOD == 1 || tries_paths && host.missed < host.class.policy.dead_after
}

/// Finds the targets that answer only through sockets.
#[derive(Debug, Default)]
pub(super) struct SocketChecks {
    /// How many raw frames in a row a target has missed, each followed by an answered check.
    runs: HashMap<TargetIndex, u32>,
    /// The keys of `runs`, which spare all other pings the lookup.
    suspects: TargetBitmap,
    /// The targets that get no raw frames.
    pinned: TargetBitmap,
    pinned_until: Option<Moment>,
    count: usize,
    pub(super) fleet_size: usize,
}

impl SocketChecks {
    #[inline]
    pub(super) fn is_pinned(&self, target: TargetIndex) -> bool {
        self.pinned.contains(target)
    }

    #[inline]
    pub(super) fn note_answer(
        &mut self,
        flight: PingInFlight,
        row: &Row,
        loss: impl FnOnce() -> LossHistory,
    ) {
        if flight.is_check && row.answer(flight.seq.wrapping_sub(1)) == PingAnswer::None {
            self.suspect(flight.target, row, loss());
        } else if flight.is_scheduled {
            self.acquit(flight.target);
        }
    }

    /// Ends a target's run, because the engine does not explain its last result.
    #[inline]
    pub(super) fn acquit(&mut self, target: TargetIndex) {
        if self.suspects.contains(target) {
            self.suspects.remove(target);
            self.runs.remove(&target);
        }
    }

    fn suspect(&mut self, target: TargetIndex, row: &Row, loss: LossHistory) {
        self.suspects.insert(target);
        let run = self.runs.entry(target).or_default();
        *run += 1;
        let has_other_loss = loss.pings().count_ones() > *run;
        if *run < if has_other_loss { LOSSY_EVIDENCE } else { EVIDENCE } {
            return;
        }
        self.acquit(target);
        self.pinned.insert(target);
        if let Some((address, _)) =
            row.address().filter(|_| self.count == self.fleet_size / BY_CHANCE)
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
    }

    /// Gives raw frames another chance, if that is due.
    pub(super) fn expire(&mut self, now: Moment) {
        self.runs.shrink_to(2 * self.runs.len());
        if now >= *self.pinned_until.get_or_insert(now + RETRY_INTERVAL) {
            self.pinned = TargetBitmap::default();
            self.count = 0;
            self.pinned_until = None;
        }
    }
}
