//! A host for `ping`, and its results.

use std::{
    collections::BTreeMap,
    io::{self, Write},
    net::SocketAddr,
};

use heartprobe_fleet::Query;
use probe_common::wire::REFLECTOR_PORT;

use crate::commands::rtt_stats::RttStats;

/// A host and its counts. Pings that never left, or may still be answered, are not lost.
#[derive(Debug)]
pub(super) struct PingedHost {
    name: String,
    pub(super) address: SocketAddr,
    /// The name that led to the address.
    pub(super) dns_name: Option<String>,
    /// The request, for HTTP.
    pub(super) query: Option<Query>,
    /// Round-trip times, ns.
    pub(super) times: Vec<u64>,
    /// Pings that left.
    pub(super) sent: u32,
    /// Pings that could not be sent.
    pub(super) unsent: u32,
    /// Pings whose timeout ended without a pong.
    pub(super) missed: u32,
    /// The round-trip times (ns) of the missed pings that were answered later, by sequence number.
    pub(super) overdue: BTreeMap<u32, u64>,
    /// Connections that it refused, or answered with a failure.
    pub(super) failed: u32,
    /// Packets from it that were no valid first pong.
    pub(super) invalid: u32,
}

impl PingedHost {
    pub(super) fn new(name: String, address: SocketAddr) -> Self {
        Self {
            name,
            address,
            dns_name: None,
            query: None,
            failed: 0,
            times: Vec::new(),
            sent: 0,
            unsent: 0,
            missed: 0,
            overdue: BTreeMap::new(),
            invalid: 0,
        }
    }

    /// Returns how many pings may still be answered.
    pub(super) fn in_flight(&self) -> u32 {
        // The kernel may have taken the time of a pong just before the timeout, and delivered it after that. Such a ping counts
        // twice.
        self.sent.saturating_sub(self.missed + self.failed + self.times.len() as u32)
    }

    /// Returns how many missed pings have no reply at all.
    fn lost(&self) -> u32 {
        self.missed.saturating_sub(self.overdue.len() as u32)
    }

    /// Returns for how long after the last ping more overdue replies are likely, ns.
    pub(super) fn overdue_wait(&self) -> Option<u64> {
        let (_, newest) = self.overdue.last_key_value()?;
        (self.lost() > 0).then_some(2 * newest)
    }

    /// Returns its name as the user wrote it, with its address if that is different.
    pub(super) fn shown(&self) -> String {
        let port = self.address.port();
        let at = if port == REFLECTOR_PORT {
            self.address.ip().to_string()
        } else {
            self.address.to_string()
        };
        if self.name == at { at } else { format!("{} ({at})", self.name) }
    }

    /// Writes counts and times.
    pub(super) fn summary(&self, out: &mut impl Write) -> io::Result<()> {
        let received = self.times.len() as u32;
        let decided = self.missed + self.failed + received;
        let lost = f64::from(self.lost()) / f64::from(decided.max(1)) * 100.0;
        writeln!(out, "--- {} ---", self.shown())?;
        write!(out, "{} pings, {received} pongs", self.sent)?;
        if decided > 0 {
            write!(out, ", {lost:.0}% lost")?;
        }
        for (count, what) in [
            (self.overdue.len() as u32, "late (after the timeout)"),
            (self.failed, "failed"),
            (self.in_flight(), "still in flight"),
            (self.unsent, "could not be sent"),
            (self.invalid, "duplicate, stale, forged or malformed"),
        ] {
            if count > 0 {
                write!(out, ", {count} {what}")?;
            }
        }
        writeln!(out)?;
        let stats: RttStats = self.times.iter().chain(self.overdue.values()).copied().collect();
        let Some([min, mean, max, deviation]) = stats.figures() else {
            return Ok(());
        };
        writeln!(out, "rtt min/avg/max/mdev = {min:.3}/{mean:.3}/{max:.3}/{deviation:.3} ms")
    }
}
