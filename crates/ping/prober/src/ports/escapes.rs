//! Decides when a silent target escapes to other source ports, and to which.
//!
//! A fresh port escapes a broken path, or a stale session in a firewall or NAT. But it also takes
//! another entry in every firewall on the way, just when many hosts may be silent. So a target moves
//! with each miss before its verdict, and then once a minute. [`super::trials`] brings it back.
//!
//! The monitor uses its source ports as echo identifiers. It changes the identifier after missed
//! pings, because some firewalls keep stale sessions.

use std::time::Duration;

use heartprobe_fleet::Class;
use heartprobe_rows::in_flight::PingInFlight;
use heartprobe_time::nanos;
use probe_common::{
    index::TargetIndex,
    ports::{PORTS, Ports},
};

use super::host::Host;
use crate::ping_reason::PingReason;

/// The time between two moves after the verdict.
const PERIOD: Duration = Duration::from_mins(1);

/// One of these moves follows this miss, so that a short interval also gives a quick recovery from
/// a short outage.
const PHASE: u32 = 12;

/// How long each port rests during a long silence: the UDP timeout that RFC 4787 recommends.
pub(super) const PORT_REST: Duration = Duration::from_mins(5);

pub(super) struct Escapes {
    ports: Ports,
    /// Up to the highest target that has been silent.
    targets: Vec<TargetEscapes>,
}

#[derive(Clone, Copy, Default)]
struct TargetEscapes {
    /// The round that trials return to, and that of the last escape.
    first: u8,
    newest: u8,
    /// The pings of the current silence that count towards a verdict.
    pings: u16,
    early: Option<EarlyEscape>,
}

/// An escape that no miss has followed yet.
#[derive(Clone, Copy)]
struct EarlyEscape {
    /// The round that it left, and the one that it took.
    rounds: [u8; 2],
    is_repeated: bool,
}

impl Escapes {
    pub(super) fn new(ports: Ports) -> Self {
        Self { ports, targets: Vec::new() }
    }

    fn of(&mut self, target: TargetIndex) -> &mut TargetEscapes {
        if self.targets.len() <= target.get() {
            self.targets.resize(target.get() + 1, TargetEscapes::default());
        }
        &mut self.targets[target.get()]
    }

    /// Counts a ping that follows `unanswered` ones. Returns whether it is the last ping before the
    /// verdict, and at least the third.
    pub(super) fn count_ping(
        &mut self,
        host: Host<'_>,
        reason: PingReason,
        unanswered: u32,
    ) -> bool {
        let dead_after = host.class.policy.dead_after;
        if host.missed >= dead_after {
            return false;
        }
        let known = self.of(host.target);
        let counts = reason != PingReason::Retry;
        // The upper bound drops earlier silences, and pings that did not leave.
        let pings = u32::from(known.pings).clamp(1, unanswered) + u32::from(counts);
        known.pings = pings.try_into().unwrap_or(u16::MAX);
        counts && pings == dead_after && pings >= 3
    }

    /// Notes an escape to `round` before any miss.
    pub(super) fn note_early(&mut self, host: Host<'_>, round: u8) {
        self.of(host.target).early =
            Some(EarlyEscape { rounds: [host.row.round(), round], is_repeated: false });
    }

    /// Returns the other round of the last early escape, unless a ping has been missed since.
    pub(super) fn repeat_early(&mut self, host: Host<'_>) -> Option<u8> {
        let early = self.of(host.target).early.as_mut()?;
        let current = host.row.round();
        let at = early.rounds.iter().position(|&round| round == current)?;
        early.is_repeated = true;
        Some(early.rounds[1 - at])
    }

    /// Notes that a target has missed `flight`, and returns whether it escapes.
    pub(super) fn note_miss(&mut self, host: Host<'_>, flight: PingInFlight) -> bool {
        let early = self.of(host.target).early.take();
        let current = self.ports.index(host.row.round(), 0) as u8;
        // An early escape replaces this one, unless its port was used before and may be stale.
        let has_left = early.is_some_and(|early| !early.is_repeated)
            && flight.port.is_some_and(|port| port != current);
        !has_left && is_due(host.missed, self.ports.paths, host.class)
    }

    /// Returns the round that a target with one path used longest ago, because any recent port may
    /// have a stale session. `may_return`: trials will test the round that it leaves.
    pub(super) fn next_round(&mut self, host: Host<'_>, may_return: bool) -> u8 {
        let ports = self.ports;
        let current = host.row.round();
        let known = self.of(host.target);
        let has_returned = current == known.first;
        known.newest = ports.next_round(if has_returned { known.newest } else { current });
        if known.newest == known.first {
            known.newest = ports.next_round(known.newest);
        }
        if may_return {
            known.first = current;
        }
        known.newest
    }
}

/// Returns whether a target changes its ports after `missed` pings in a row.
fn is_due(missed: u32, paths: u8, class: &Class) -> bool {
    let paths = u32::from(paths.max(1));
    let ports = u32::from(PORTS);
    let dead_after = class.policy.dead_after;
    // The verdict would come before all paths are tried, so the first timed move must precede it.
    let is_hurried = (3..=paths).contains(&dead_after);
    if missed < dead_after && missed <= ports / 2 && !is_hurried {
        return missed.is_multiple_of(paths);
    }
    let period = PERIOD.max(PORT_REST / (ports / paths - 1));
    let pings = (nanos(period).div_ceil(nanos(class.interval)) as u32).next_multiple_of(paths);
    let phase = if is_hurried { dead_after - 1 } else { PHASE.next_multiple_of(paths) };
    missed % pings == phase % pings
}

/// Returns how many source ports the pings to a target use in the first `time` of a silence.
pub fn ports_used(paths: u8, class: &Class, time: Duration) -> u32 {
    let pings = nanos(time).div_ceil(nanos(class.interval)) as u32;
    let moves = (1..=pings).filter(|&missed| is_due(missed, paths, class)).count() as u32;
    ((moves + 1) * u32::from(paths.max(1))).min(PORTS.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how long after an outage the first ping passes a firewall, whose sessions from the
    /// outage drop all packets until they have been `idle`.
    fn recovery(paths: u8, interval: Duration, outage: Duration, idle: Duration) -> Duration {
        let ports = Ports { paths, ..Ports::default() };
        let class = Class { interval, ..Class::default() };
        let mut round = 0;
        let mut last_used = [None; PORTS as usize];
        for seq in 1..100_000 {
            let now = interval * seq;
            let last = last_used[usize::from(ports.index(round, seq))].replace(now);
            if now >= outage && last.is_none_or(|last| now >= last + idle) {
                return now.saturating_sub(outage);
            }
            if is_due(seq, paths, &class) {
                round = ports.next_round(round);
            }
        }
        Duration::MAX
    }

    #[test]
    fn host_recovers_behind_a_firewall_that_keeps_stale_sessions() {
        for interval in [100, 1_000, 5_000].map(Duration::from_millis) {
            for outage in (1..1_000).step_by(7).map(Duration::from_secs) {
                let usual = recovery(1, interval, outage, Duration::from_mins(1));
                assert!(usual <= Duration::from_mins(1), "{interval:?} {outage:?}: {usual:?}");
                for paths in [1, 4, 16] {
                    let worst = recovery(paths, interval, outage, PORT_REST);
                    assert!(worst <= 2 * PORT_REST, "{paths} {interval:?} {outage:?}: {worst:?}");
                }
            }
        }
    }
}
