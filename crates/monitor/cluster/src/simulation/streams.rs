//! Streams of votes between the monitors of a simulation.

use std::collections::VecDeque;

use heartprobe_time::Moment;

use super::{AGAIN, ClusterWorld, HOSTS, LATENCY, MS, SILENT};
use crate::ballot::Ballot;

/// What one monitor tells another.
pub(super) struct Stream {
    /// Messages, and when each arrives, ms.
    messages: VecDeque<(u64, Vec<u8>)>,
    told: u64,
    heard: u64,
    /// Whether its sender is gone.
    pub(super) is_closed: bool,
}

impl ClusterWorld {
    /// Returns whether a monitor counts the votes of another one, or of itself.
    pub fn hears(&self, monitor: usize, other: usize) -> bool {
        monitor == other || self.streams[other][monitor].is_some()
    }

    /// Carries votes from one monitor to another.
    pub(super) fn carry(&mut self, from: usize, to: usize) {
        let now = self.now;
        let latency = self.draw(LATENCY);
        let runs_from = self.runs(from);
        let runs_to = self.runs(to);
        let flows = self.wires[from][to] && self.wires[to][from];
        let Some(stream) = &mut self.streams[from][to] else {
            if flows && runs_from && runs_to && now.is_multiple_of(AGAIN) {
                self.monitors[from].broadcast.connect(to);
                self.streams[from][to] = Some(Stream {
                    messages: VecDeque::new(),
                    told: 0,
                    heard: now,
                    is_closed: false,
                });
            }
            return;
        };
        let broadcast = &mut self.monitors[from].broadcast;
        let is_closed = stream.is_closed;
        if runs_from
            && !is_closed
            && (broadcast.has_pending(to) || stream.told == 0 || stream.told + 1_000 <= now)
        {
            stream.told = now;
            let last = stream.messages.back().map_or(0, |(at, _)| *at);
            let message = broadcast.next(to).encode();
            stream.messages.push_back((last.max(now + latency), message));
        }
        if !runs_to {
            return;
        }
        let mut ballots = Vec::new();
        if now - stream.heard <= SILENT && !(is_closed && flows) {
            while flows && stream.messages.front().is_some_and(|(at, _)| *at <= now) {
                let (_, message) = stream.messages.pop_front().unwrap();
                stream.heard = now;
                ballots.push(Ballot::decode(&message).unwrap());
            }
        } else {
            self.streams[from][to] = None;
            self.monitors[from].broadcast.disconnect(to);
            let changed = self.monitors[to].agreement.forget(from, Moment(now * MS));
            self.review(to, &changed);
        }
        for ballot in ballots {
            let changed = self.monitors[to].agreement.receive(from, ballot, Moment(now * MS));
            self.review(to, &changed);
        }
    }

    fn review(&mut self, monitor: usize, changed: &[u32]) {
        if !changed.is_empty() {
            (0..HOSTS).for_each(|host| self.judge(monitor, host));
        }
    }
}
