//! Chooses the path of each ping, if there are several.
//!
//! Scheduled pings take the paths in turn, so that each has the same weight in the figures. While a
//! target is silent, its pings prefer the paths that answered their last ping. A scheduled ping that
//! leaves the turn for that is left out of the figures, and the turn waits.

use heartprobe_rows::in_flight::PingInFlight;
use probe_common::index::TargetIndex;

use crate::ping_reason::PingReason;

pub(super) struct Paths {
    /// A power of two.
    count: u8,
    /// Empty with one path.
    targets: Vec<TargetPaths>,
}

#[derive(Clone, Copy, Default)]
struct TargetPaths {
    /// A bit for each path whose last ping has no answer.
    silent: u16,
    last_scheduled: u8,
    last_sent: u8,
    last_answered: u8,
}

impl TargetPaths {
    fn is_silent(self, path: u8) -> bool {
        self.silent & 1 << path != 0
    }

    #[inline]
    fn answer(&mut self, path: u8) {
        self.silent &= !(1 << path);
        self.last_answered = path;
    }
}

impl Paths {
    pub(super) fn new(count: u8) -> Self {
        Self { count, targets: Vec::new() }
    }

    pub(super) fn grow(&mut self, targets: usize) {
        if self.count > 1 && targets > self.targets.len() {
            self.targets.resize(targets, TargetPaths::default());
        }
    }

    /// Returns the path of the next ping, and whether that is a scheduled ping out of its turn.
    #[inline]
    pub(super) fn choose(
        &mut self,
        target: TargetIndex,
        reason: PingReason,
        unanswered: u32,
    ) -> (u8, bool) {
        let paths = &mut self.targets[target.get()];
        let mask = self.count - 1;
        let turn = (paths.last_scheduled + 1) & mask;
        if unanswered == 0 {
            paths.answer(paths.last_sent);
            return (turn, false);
        }
        let earlier = |steps| paths.last_sent.wrapping_sub(steps) & mask;
        let working = (1..self.count).map(earlier).find(|&path| !paths.is_silent(path));
        // The only working path may just have lost a raw frame.
        let best = working.or((unanswered == 1).then_some(paths.last_answered));
        if reason != PingReason::Schedule {
            return (best.unwrap_or(earlier(1)), false);
        }
        let path = best.filter(|_| paths.is_silent(turn)).unwrap_or(turn);
        (path, path != turn)
    }

    #[inline]
    pub(super) fn note_sent(&mut self, flight: PingInFlight, path: u8) {
        if let Some(paths) = self.targets.get_mut(flight.target.get()) {
            paths.silent |= 1 << path;
            paths.last_sent = path;
            if flight.is_scheduled {
                paths.last_scheduled = path;
            }
        }
    }

    #[inline]
    pub(super) fn note_answer(&mut self, target: TargetIndex, path: u8) {
        if let Some(paths) = self.targets.get_mut(target.get()) {
            paths.answer(path);
        }
    }
}
