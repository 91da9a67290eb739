//! ICMP errors for pings.
//!
//! Anyone on the path can send an ICMP error, so it normally only explains a verdict. The exception is "port unreachable" from the
//! pinged host itself that quotes the signed ping, which proves that the host is alive.

use std::{
    collections::HashMap,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use heartprobe_time::Moment;
use heartprobe_verdicts::{connection::Failure, rejection::RejectionReason};
use probe_common::index::TargetIndex;

use super::in_flight::PingInFlight;

/// A ping that came back within an ICMP error, or a connection that failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RejectedPing {
    /// Its target.
    pub target: TargetIndex,
    /// The sender of the error. `None` means this machine's kernel, which could not resolve the next hop.
    pub by: Option<IpAddr>,
    /// Why.
    pub reason: RejectionReason,
    /// Whether this proves that the host lives.
    pub proves_life: bool,
    /// What the host did instead of serving, if the ping was a connection.
    pub failure: Option<Failure>,
}

/// The last rejected ping of each target that does not answer.
#[derive(Debug, Default)]
pub struct Rejections {
    last: foldhash::HashMap<TargetIndex, LastRejection>,
    /// When each address last reported a closed port. Hosts rate-limit their ICMP errors, so one error counts for all targets with
    /// that address and port.
    closed: HashMap<SocketAddr, Moment>,
}

/// The last rejected ping of a target.
#[derive(Clone, Copy, Debug)]
struct LastRejection {
    ping: RejectedPing,
    /// When the error arrived.
    at: Moment,
    /// How many later pings were missed.
    missed: u32,
}

/// The minimum time for which a rejection counts. Linux sends one such error per second to an address, so several pings can go
/// unanswered between two errors.
const HOLD: Duration = Duration::from_secs(3);

impl Rejections {
    /// Notes that an error for a ping to this address has arrived.
    pub fn add(&mut self, ping: RejectedPing, address: Option<SocketAddr>, at: Moment) {
        if ping.proves_life {
            self.closed.extend(address.map(|address| (address, at)));
        }
        let missed = 0;
        self.last.insert(ping.target, LastRejection { ping, at, missed });
    }

    /// Notes that a ping to this address was missed.
    pub fn miss(&mut self, ping: PingInFlight, address: Option<SocketAddr>) {
        let target = ping.target;
        let closed = address.and_then(|address| Some((address.ip(), *self.closed.get(&address)?)));
        let has_own_failure =
            |last: &LastRejection| last.ping.failure.is_some() && last.at == ping.at;
        // An older error may date from before the port was opened.
        if let Some((host, at)) = closed
            && ping.at < at + HOLD
            && self.last.get(&target).is_none_or(|last| last.at < at && !has_own_failure(last))
        {
            let ping = RejectedPing {
                target,
                by: Some(host),
                reason: RejectionReason::Port,
                proves_life: true,
                failure: None,
            };
            self.add(ping, None, at);
        }
        if let Some(last) = self.last.get_mut(&target)
            && last.at < ping.at
        {
            last.missed += 1;
        }
    }

    /// Forgets a target that has answered, or whose number was reused.
    pub fn forget(&mut self, target: TargetIndex) {
        // This runs for each pong, and even an empty map would hash the key.
        if !self.last.is_empty() {
            self.last.remove(&target);
        }
    }

    /// Forgets the addresses, which may be those of other hosts now.
    pub fn forget_addresses(&mut self) {
        self.closed.clear();
    }

    /// Returns the last rejected ping of a target, unless it is outdated: older than [`HOLD`], and followed by `dead_after` missed
    /// pings.
    pub fn current(
        &self,
        target: TargetIndex,
        dead_after: u32,
        now: Moment,
    ) -> Option<RejectedPing> {
        let last = self.last.get(&target)?;
        (last.missed < dead_after || now < last.at + HOLD).then_some(last.ping)
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_time::nanos;

    use super::*;

    const SECOND: u64 = 1_000_000_000;

    const fn ping(target: u32, at: u64) -> PingInFlight {
        PingInFlight::new(TargetIndex(target), 0, Moment(at))
    }

    /// A ping to a port at which nothing listens, and the address.
    fn closed_port(target: u32) -> (RejectedPing, Option<SocketAddr>) {
        let address: SocketAddr = "192.0.2.1:4862".parse().unwrap();
        let ping = RejectedPing {
            target: TargetIndex(target),
            by: Some(address.ip()),
            reason: RejectionReason::Port,
            proves_life: true,
            failure: None,
        };
        (ping, Some(address))
    }

    #[test]
    fn rejection_expires_after_missed_pings() {
        let (rejected, address) = closed_port(1);
        let mut rejections = Rejections::default();
        rejections.add(rejected, address, Moment(7));
        let current = |rejections: &Rejections, now| rejections.current(TargetIndex(1), 3, now);
        // Pings that left before the error arrived say nothing about the time after it.
        for at in [5, 6, 8, 9] {
            rejections.miss(ping(1, at), address);
            assert_eq!(current(&rejections, Moment(u64::MAX)), Some(rejected));
        }
        rejections.miss(ping(1, 10), address);
        assert_eq!(current(&rejections, Moment(7 + nanos(HOLD))), None);
        assert_eq!(current(&rejections, Moment(6 + nanos(HOLD))), Some(rejected));
    }

    #[test]
    fn failure_of_a_connection_is_not_replaced_by_the_rejection_of_another() {
        let mut rejections = Rejections::default();
        let (rejected, address) = closed_port(1);
        let failed = RejectedPing { failure: Some(Failure::Status(503)), ..closed_port(2).0 };
        rejections.add(rejected, address, Moment(8));
        rejections.add(failed, None, Moment(7));
        rejections.miss(ping(2, 7), address);
        assert_eq!(rejections.current(TargetIndex(2), 3, Moment(9)), Some(failed));
    }

    /// A host that limits its errors may always answer the pings to the same one of its targets.
    #[test]
    fn closed_port_speaks_for_all_targets_there() {
        let mut rejections = Rejections::default();
        let (rejected, address) = closed_port(1);
        let other_port = "192.0.2.1:4863".parse().ok();
        for at in (0..10).map(|second| second * SECOND) {
            rejections.add(rejected, address, Moment(at));
            for later in [1, 2] {
                rejections.miss(ping(2, at + later), address);
                rejections.miss(ping(3, at + later), other_port);
            }
        }
        let later = Moment(9 * SECOND + nanos(HOLD));
        let current =
            |rejections: &Rejections, target| rejections.current(TargetIndex(target), 3, later);
        assert_eq!(current(&rejections, 2), Some(closed_port(2).0));
        assert_eq!(current(&rejections, 3), None);
        rejections.miss(ping(2, later.0), address);
        assert_eq!(current(&rejections, 2), None, "it is switched off");
        rejections.forget(TargetIndex(2));
        rejections.miss(ping(2, later.0), address);
        assert_eq!(current(&rejections, 2), None, "it had answered before");
    }
}
