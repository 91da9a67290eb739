//! The source ports of pings.
//!
//! A prober has 32 consecutive ports per address family. A target's pings cycle through one port
//! per path to test. ECMP routers (RFC 2992) hash the ports, so a broken path loses only the pings
//! of one port. After missing pings on all paths, the target moves to the next set of ports, called
//! a round, in case a firewall or NAT keeps a stale session:
//!
//! ```text
//! port     0  1  2  3  4  5  6  7  8 … 31      with 4 paths
//! round 0  ^  ^  ^  ^
//! round 1              ^  ^  ^  ^              after round 7 comes round 0 again
//! ```
//!
//! With several probers, each has the next 32 ports and their rounds. With 4 paths, the second
//! prober has the rounds 8 to 15.
//!
//! More paths mean fewer rounds, which leaves the high bits of a round's byte free. They shift the
//! cycle of paths, so that a prober can [steer](Ports::steer) a ping to a path.

use core::num::NonZeroU16;

/// How many ports of each family a prober has.
pub const PORTS: u16 = 32;

/// The maximum number of paths, which leaves two rounds.
pub const MOST_PATHS: u16 = PORTS / 2;

/// The maximum number of probers. With one path, their rounds use all values of a byte.
pub const MOST_PROBERS: u8 = 8;

/// A monitor's ports.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ports {
    /// The first port for IPv4 and for IPv6; `None` without sockets of that family.
    pub first: [Option<NonZeroU16>; 2],
    /// The number of ports in a round: a power of two up to [`MOST_PATHS`]; 0 means 1.
    pub paths: u8,
    /// How many probers have ports, up to [`MOST_PROBERS`]; 0 is 1.
    pub probers: u8,
    /// The port at which beats arrive, for both families; `None` if none are received.
    pub beats: Option<NonZeroU16>,
}

impl Ports {
    /// Returns the number of the path that ping `seq` takes in a round that was not steered.
    #[inline(always)]
    pub const fn path(&self, seq: u32) -> u32 {
        seq & (self.paths as u32).saturating_sub(1)
    }

    /// Returns the source port of ping `seq` in `round`, as an offset from the first port.
    #[inline(always)]
    pub const fn index(&self, round: u8, seq: u32) -> u16 {
        let paths = if self.paths == 0 { 1 } else { self.paths };
        let product = round as u32 * paths as u32;
        let shift = product >> u8::BITS;
        let first = product as u8;
        first as u16 + self.path(seq.wrapping_add(shift)) as u16
    }

    /// Returns the number of the path that ping `seq` takes in `round`.
    #[inline]
    pub const fn path_in(&self, round: u8, seq: u32) -> u8 {
        self.path(self.index(round, seq) as u32) as u8
    }

    /// Returns the round with the same ports in which ping `seq` takes `path`.
    #[inline]
    pub const fn steer(&self, round: u8, seq: u32, path: u8) -> u8 {
        let all_rounds = self.rounds() as u32 * MOST_PROBERS as u32;
        let shift = self.path((path as u32).wrapping_sub(seq));
        (shift * all_rounds + round as u32 % all_rounds) as u8
    }

    /// Returns the source port of ping `seq` in `round`; `None` if the family has no sockets.
    #[inline(always)]
    pub const fn port(&self, family: usize, round: u8, seq: u32) -> Option<u16> {
        match self.first[family] {
            Some(first) => Some(first.get().wrapping_add(self.index(round, seq))),
            None => None,
        }
    }

    /// Returns whether `port` is one of the monitor's source ports for this family.
    #[inline(always)]
    pub const fn contain(&self, family: usize, port: u16) -> bool {
        let probers = if self.probers == 0 { 1 } else { self.probers };
        match self.first[family] {
            Some(first) => port.wrapping_sub(first.get()) < PORTS * probers as u16,
            None => false,
        }
    }

    /// Returns whether beats come to this port.
    #[inline(always)]
    pub const fn is_for_beats(&self, port: u16) -> bool {
        matches!(self.beats, Some(beats) if beats.get() == port)
    }

    /// Returns a prober's first round.
    pub const fn first_round(&self, prober: u8) -> u8 {
        prober * self.rounds()
    }

    /// Returns whether a round is this prober's.
    pub const fn is_round_of(&self, prober: u8, round: u8) -> bool {
        round / self.rounds() % MOST_PROBERS == prober
    }

    /// Returns the round after `round`, of the same prober.
    pub const fn next_round(&self, round: u8) -> u8 {
        self.with_round(round, round.wrapping_add(1))
    }

    /// Returns the round before `round`, of the same prober.
    pub const fn previous_round(&self, round: u8) -> u8 {
        self.with_round(round, round.wrapping_sub(1))
    }

    const fn with_round(self, of: u8, round: u8) -> u8 {
        let within = self.rounds() - 1;
        of & !within | round & within
    }

    /// Returns the number of rounds per prober, which is a power of two.
    const fn rounds(self) -> u8 {
        let paths = if self.paths == 0 { 1 } else { self.paths };
        PORTS as u8 / paths
    }
}

#[cfg(test)]
mod tests {
    extern crate std;

    use std::collections::HashSet;

    use proptest::prelude::*;

    use super::*;

    fn ports() -> impl Strategy<Value = Ports> {
        let most = u16::MAX - PORTS * u16::from(MOST_PROBERS);
        (1..=most, 0..=4_u32, 1..=MOST_PROBERS).prop_map(|(first, log, probers)| Ports {
            first: [NonZeroU16::new(first), None],
            paths: 1 << log,
            probers,
            beats: None,
        })
    }

    proptest! {
        #[test]
        fn round_uses_each_path_in_turn(ports in ports(), prober: u8, seq: u32) {
            let paths = u32::from(ports.paths);
            let round = ports.first_round(prober % ports.probers);
            let used: HashSet<u16> = (0..paths).filter_map(|i| ports.port(0, round, seq.wrapping_add(i))).collect();
            prop_assert_eq!(used.len() as u32, paths);
            prop_assert!(used.iter().all(|&port| ports.contain(0, port)));
            prop_assert_eq!(ports.port(0, round, seq), ports.port(0, round, seq.wrapping_add(paths)));
        }

        #[test]
        fn next_round_uses_other_ports(ports in ports(), round: u8, seq: u32, later: u32) {
            let next = ports.next_round(round);
            prop_assert_ne!(ports.port(0, round, seq), ports.port(0, next, later));
            prop_assert_eq!(ports.previous_round(next), round);
        }

        #[test]
        fn steering_keeps_the_ports_of_the_round(ports in ports(), prober: u8, steps: [(u32, u8); 2]) {
            let prober = prober % ports.probers;
            let plain = ports.next_round(ports.first_round(prober));
            let mut round = plain;
            for (seq, path) in steps {
                round = ports.steer(round, seq, path);
                prop_assert_eq!(ports.path_in(round, seq), path % ports.paths);
                prop_assert_eq!(ports.path_in(ports.next_round(round), seq), path % ports.paths);
                prop_assert_eq!(ports.index(round, seq), ports.index(plain, path.into()));
                prop_assert!(ports.is_round_of(prober, round));
            }
        }

        /// No two probers have a port in common, and together they have all.
        #[test]
        fn rounds_use_all_ports_of_their_prober(ports in ports()) {
            let mut all = HashSet::new();
            for prober in 0..ports.probers {
                let mut round = ports.first_round(prober);
                let mut own = HashSet::new();
                while own.insert(ports.port(0, round, 0).unwrap()) {
                    prop_assert!(ports.is_round_of(prober, round));
                    own.extend((0..u32::from(ports.paths)).filter_map(|seq| ports.port(0, round, seq)));
                    round = ports.next_round(round);
                }
                prop_assert_eq!(own.len(), usize::from(PORTS));
                all.extend(own);
            }
            let is_one = |port: &u16| ports.contain(0, *port);
            prop_assert!(all.iter().all(is_one));
            prop_assert_eq!(all.len(), (0..=u16::MAX).filter(is_one).count());
        }
    }

    #[test]
    fn family_without_ports_has_no_port() {
        let ports = Ports::default();
        assert_eq!(ports.port(1, 3, 7), None);
        assert!(!ports.contain(1, 0) && !ports.contain(1, 5));
        assert!(!ports.is_for_beats(0));
    }
}
