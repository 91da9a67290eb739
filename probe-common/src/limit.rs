//! Limits a rate by the generic cell rate algorithm (ITU-T I.371), which needs one word of memory.
//!
//! The default of 1,000 a second limits the invalid packets that reach the sockets on each CPU.
//! That is enough for the daemon to log their source, and too few for a flood to fill a receive
//! buffer.

use crate::{
    address::Address,
    siphash::{Key, siphash24},
};

const SECOND: u64 = 1_000_000_000;

/// The number of hash buckets for rate-limiting unauthenticated requests by source.
pub const SOURCE_LIMITS: u32 = 1 << 12;

/// Returns the bucket of a source, below [`SOURCE_LIMITS`]. An IPv6 /64 shares one bucket. The hash
/// is keyed, so that an attacker cannot aim at another source's bucket.
#[inline(always)]
pub fn source_limit(Address([network, host]): Address, key: &Key) -> u32 {
    let source = if network == 0 { host } else { network };
    siphash24(key, [source, 0, 0, 0, 0, 0, 0]) as u32 % SOURCE_LIMITS
}

/// The burst tolerance, ns: a tenth of a second's packets may arrive at once.
const CREDIT: u64 = SECOND / 10;

/// A limit of `RATE` packets a second.
#[repr(transparent)]
#[derive(Clone, Copy, Debug, Default)]
pub struct Limit<const RATE: u64 = 1_000> {
    /// When the next packet may pass at the earliest, ns of the monotonic clock.
    next: u64,
}

impl<const RATE: u64> Limit<RATE> {
    /// Returns whether a packet that came at `now` (ns of the monotonic clock) may pass; if so it
    /// is counted.
    #[inline(always)]
    pub const fn allows(&mut self, now: u64) -> bool {
        if self.next > now {
            return false;
        }
        let earliest = now.saturating_sub(CREDIT);
        if self.next < earliest {
            self.next = earliest;
        }
        self.next += SECOND / RATE;
        true
    }
}

#[cfg(test)]
mod tests {
    use core::net::IpAddr;

    use super::*;

    #[test]
    fn limit_is_per_ipv4_address_and_ipv6_network() {
        let limit = |ip: &str| {
            let ip: IpAddr = ip.parse().unwrap();
            source_limit(ip.into(), &Key::default())
        };
        assert_eq!(limit("2001:db8::1"), limit("2001:db8::2:3"));
        assert_ne!(limit("2001:db8::1"), limit("2001:db8:0:1::1"));
        assert_ne!(limit("192.0.2.1"), limit("192.0.2.2"));
        assert!(limit("192.0.2.1") < SOURCE_LIMITS);
    }

    /// Returns how many pass of packets that come every `gap` ns for a second.
    fn passed(limit: &mut Limit, from: u64, gap: usize) -> usize {
        let packets = (from..from + SECOND).step_by(gap);
        packets.filter(|&now| limit.allows(now)).count()
    }

    #[test]
    fn limit_passes_a_few_and_slows_a_flood() {
        let mut limit: Limit = Limit::default();
        assert_eq!(passed(&mut limit, 100 * SECOND, 2_000_000), 500);
        let burst = passed(&mut limit, 101 * SECOND, 1_000);
        assert!((1_090..=1_101).contains(&burst), "{burst}");
        let flood = passed(&mut limit, 102 * SECOND, 1_000);
        assert!((999..=1_001).contains(&flood), "{flood}");
    }

    #[test]
    fn limit_tolerates_clocks_that_differ_between_cpus() {
        let mut limit: Limit = Limit::default();
        assert!(limit.allows(SECOND) && limit.allows(SECOND - 1));
    }
}
