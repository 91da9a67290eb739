//! A simulated fleet. The reply to a ping is a pure function of the seed, the host, the sequence
//! number and the time. So the XDP program that answers and the simulator that checks the verdicts
//! agree without communicating.

use crate::{address::Address, stamp::STAMP_SEQ};

/// The UDP port of all simulated agents. It is below the ephemeral ports, so no other socket has it.
pub const AGENT_PORT: u16 = 14_863;

/// An answer to a simulated agent: two words for the source address, two for the destination, and
/// the message.
pub type AgentAnswer = [u64; 12];

/// The behaviour of a simulated host.
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostRole {
    /// Answers every ping at once.
    Well = 0,
    /// Never answers.
    Dead = 1,
    /// Alternates between answering and silence, in periods of equal length.
    Flapping = 2,
    /// Loses each ping with the same probability.
    Lossy = 3,
    /// Answers every ping after a delay.
    Late = 4,
    /// Answers except during one outage, which all hosts with this role share.
    Outage = 5,
}

impl HostRole {
    /// Every role except the default, [`HostRole::Well`].
    pub const FAULTY: [Self; 5] =
        [Self::Dead, Self::Flapping, Self::Lossy, Self::Late, Self::Outage];

    /// Returns the role's name in reports.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Well => "well",
            Self::Dead => "dead",
            Self::Flapping => "flapping",
            Self::Lossy => "lossy",
            Self::Late => "late",
            Self::Outage => "in the outage",
        }
    }
}

/// A host's reaction to a ping. The discriminant indexes the counters.
#[repr(u32)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// A pong, at once.
    AtOnce = 0,
    /// A delayed pong. A socket sends it, because XDP cannot hold a packet.
    Later = 1,
    /// No pong.
    None = 2,
}

impl Reply {
    /// Every reply, in the order of the counters.
    pub const ALL: [Self; 3] = [Self::AtOnce, Self::Later, Self::None];
}

/// A period in which a host either answers or is silent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Phase {
    /// Whether it answers.
    pub answers: bool,
    /// The start of the period, ns of the monotonic clock; 0 if the host has never changed.
    pub since: u64,
}

/// A fleet of consecutive addresses, and the number of hosts with each role. All times are in ns of
/// the monotonic clock.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Simulation {
    /// The address of host 0; the others follow it.
    pub first: Address,
    /// The seed of all pseudorandom choices.
    pub seed: u64,
    /// When flapping began.
    pub begin: u64,
    /// How long a flapping host answers, and then is silent; not 0.
    pub flap: u64,
    /// When the outage begins, and when it is over.
    pub outage: [u64; 2],
    /// How many hosts there are.
    pub hosts: u32,
    /// The number of hosts with each role of [`HostRole::FAULTY`]. The sum is at most `hosts`.
    pub faulty: [u32; HostRole::FAULTY.len()],
    /// How many pings of a million a lossy host loses.
    pub loss_ppm: u32,
    /// The multiplier that spreads the roles over the fleet, see [`stride`].
    pub stride: u32,
}

impl Simulation {
    /// Returns the number of the host with this address, if it is one of the fleet.
    #[inline(always)]
    pub const fn number(&self, address: Address) -> Option<u32> {
        let Address([high, low]) = address;
        let Address([first_high, first]) = self.first;
        let number = u64::from_be(low).wrapping_sub(u64::from_be(first));
        if high == first_high && number < self.hosts as u64 { Some(number as u32) } else { None }
    }

    /// Returns the address of a host.
    pub const fn address(&self, number: u32) -> Address {
        let Address([high, first]) = self.first;
        let low = u64::from_be(first).wrapping_add(number as u64);
        Address([high, low.to_be()])
    }

    /// Returns a host's role. The ranks are a permutation of the hosts, so each role gets exactly
    /// its configured number of hosts with any seed.
    #[inline(always)]
    pub fn role(&self, number: u32) -> HostRole {
        let drawn = (number as u64).wrapping_mul(self.stride as u64) + (self.seed as u32) as u64;
        let mut rank = drawn.checked_rem(self.hosts as u64).unwrap_or(0);
        for (role, count) in HostRole::FAULTY.into_iter().zip(self.faulty) {
            if rank < count as u64 {
                return role;
            }
            rank -= count as u64;
        }
        HostRole::Well
    }

    /// Returns how a host reacts to ping `seq` at `now`.
    #[inline(always)]
    pub fn reply(&self, number: u32, seq: u32, now: u64) -> Reply {
        let role = self.role(number);
        let answers = match role {
            HostRole::Well => true,
            HostRole::Late => return Reply::Later,
            HostRole::Lossy => !self.loses(number, seq),
            HostRole::Dead | HostRole::Flapping | HostRole::Outage => {
                self.phase(role, number, now).answers
            }
        };
        if answers { Reply::AtOnce } else { Reply::None }
    }

    /// Returns whether a lossy host loses ping `seq`. Uses only the low bits, which STAMP carries.
    #[inline(always)]
    pub const fn loses(&self, number: u32, seq: u32) -> bool {
        let lot = draw(self.seed, (number as u64) << 32 | (seq & STAMP_SEQ) as u64) >> 32;
        (lot * 1_000_000) >> 32 < self.loss_ppm as u64
    }

    /// Returns the phase of a host with this role at `now`. Lossy and late hosts count as
    /// answering.
    #[inline(always)]
    pub fn phase(&self, role: HostRole, number: u32, now: u64) -> Phase {
        let [from, until] = self.outage;
        let (answers, since) = match role {
            HostRole::Well | HostRole::Lossy | HostRole::Late => (true, 0),
            HostRole::Dead => (false, 0),
            HostRole::Outage if now < from => (true, 0),
            HostRole::Outage if now < until => (false, from),
            HostRole::Outage => (true, until),
            HostRole::Flapping => {
                let flap = if self.flap == 0 { 1 } else { self.flap };
                let lot = draw(self.seed, number as u64);
                let at = now.saturating_sub(self.begin).wrapping_add(lot % flap);
                let turn = (at / flap).wrapping_add(lot >> 63);
                (turn.is_multiple_of(2), now.saturating_sub(at % flap))
            }
        };
        Phase { answers, since }
    }
}

/// Returns a value for [`Simulation::stride`] that is coprime to the number of hosts.
pub fn stride(seed: u64, hosts: u32) -> u32 {
    let hosts = hosts.max(1);
    let first = (draw(seed, u64::MAX) % hosts as u64) as u32;
    (first..hosts).find(|&stride| is_coprime(stride, hosts)).unwrap_or(1)
}

const fn is_coprime(mut a: u32, mut b: u32) -> bool {
    while b != 0 {
        (a, b) = (b, a % b);
    }
    a == 1
}

/// SplitMix64 (Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014):
/// number `lot` of the sequence that begins at the seed.
#[inline(always)]
const fn draw(seed: u64, lot: u64) -> u64 {
    let z = seed.wrapping_add(lot.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let z = (z ^ z >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let z = (z ^ z >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ z >> 31
}

#[cfg(test)]
mod tests;
