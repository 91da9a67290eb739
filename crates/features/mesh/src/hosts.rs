//! What the monitor knows of each host of the mesh.

use std::{hint::black_box, net::IpAddr};

use heartprobe_fleet::mix;
use heartprobe_mesh_agent::{PERIOD, wire::Header};
use probe_common::index::TargetIndex;

/// The number of a host in the whole fleet.
pub(crate) type HostId = u32;

/// The number of a zone. The children of a zone have consecutive numbers, and so have its leaves.
pub(crate) type ZoneId = u32;

/// What the verdict of a host means for the mesh.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Liveness {
    /// It answers the monitor.
    #[default]
    Up,
    /// It may be dying. It is evidence only while it reports.
    Doubtful,
    /// Dead or unknown: its links are ignored.
    Down,
    /// In maintenance: its links are ignored, and its paths count as recovered.
    Maintenance,
}

/// The hosts of the mesh by what they contribute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct AgentCounts {
    /// They ping their peers and report.
    pub reporting: u32,
    /// They have reported, but not lately.
    pub silent: u32,
    /// They have never reported, such as older agents. They are pinged nevertheless.
    pub passive: u32,
    /// They refuse to take part, and are not pinged.
    pub refusing: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Participation {
    #[default]
    Passive,
    Reporter,
    Refuser,
}

/// A host has not reported lately after so many rounds: one report may be lost.
const OVERDUE: u32 = 2 * PERIOD + PERIOD / 2;

/// The periods without a report after which a host is invited: exponential backoff, whose last step repeats.
const INVITATIONS: [u8; 8] = [3, 4, 6, 10, 18, 34, 66, 130];

/// Whether the delays of a host are usual is decided from so many samples, of which two may be slow.
const SAMPLES: u8 = 32;

/// One host. Times are rounds; 0 is never. What the reports of other hosts touch comes first.
#[derive(Clone, Copy, Debug, Default)]
#[repr(C)]
pub(crate) struct Host {
    /// The hash of its IP address, which is its position in the ring of its zone. 0 marks an unused entry.
    pub hash: u32,
    pub zone: ZoneId,
    /// When it last may have left pings unanswered for a reason of its own.
    pub disturbed: u32,
    /// When it was last reached, by which host, and how many rounds earlier by another one.
    last_reached: u32,
    pub reached_by: HostId,
    reach_gap: u8,
    /// How many hosts have reported on it in the last period, and in this one.
    pub inbound: [u8; 2],
    pub participation: Participation,
    pub is_ipv6: bool,
    /// Whether its delays have been like those of its zone. A host that has always been far away is not slow.
    pub has_usual_delay: bool,
    samples: u8,
    slow_samples: u8,
    /// The `issued` and `time` of its last report.
    last_report: [u32; 2],
    pub reported: u32,
    /// How many peers its last report had.
    pub outbound: u8,
    pub liveness: Liveness,
    idle_periods: u8,
    pub needs_invitation: bool,
}

// There can be a million of them.
const _: () = assert!(size_of::<Host>() == 44);

pub(crate) fn hash_of(ip: IpAddr) -> u32 {
    let bits = match ip {
        IpAddr::V4(v4) => v4.to_ipv6_mapped().to_bits(),
        IpAddr::V6(v6) => v6.to_bits(),
    };
    (mix(mix((bits >> 64) as u64) ^ bits as u64) as u32).max(1)
}

impl Host {
    pub fn new(ip: IpAddr, zone: ZoneId) -> Self {
        let mut host = Self { hash: hash_of(ip), zone, is_ipv6: ip.is_ipv6(), ..Self::default() };
        host.invite_soon();
        host
    }

    fn invite_soon(&mut self) {
        self.needs_invitation = true;
        self.idle_periods = INVITATIONS[0] - 1;
    }

    /// Returns whether a report is newer than all before, and notes it. A hello must answer a newer invitation.
    pub fn accept(&mut self, header: &Header, is_hello: bool) -> bool {
        let [issued, time] = self.last_report;
        let now = header.time as u32;
        let is_later = !is_hello && now.wrapping_sub(time).cast_signed() > 0;
        let is_new = header.issued > issued || header.issued == issued && is_later;
        if is_new {
            self.last_report = [header.issued, now];
            if !is_hello {
                self.idle_periods = 0;
                self.needs_invitation = false;
            }
        }
        is_new
    }

    pub const fn is_reporting(&self, round: u32) -> bool {
        matches!(self.participation, Participation::Reporter) && self.reported + OVERDUE >= round
    }

    /// Applies its verdict at a round.
    pub fn set_liveness(&mut self, liveness: Liveness, round: u32) {
        self.liveness = liveness;
        if liveness != Liveness::Doubtful || !self.is_reporting(round) {
            self.disturbed = round;
        }
    }

    /// Notes that its verdict is `up` again: it may have been restarted, or upgraded.
    pub fn recover(&mut self, round: u32) {
        self.liveness = Liveness::Up;
        if !self.is_reporting(round) {
            self.invite_soon();
        }
    }

    /// Returns the last round in which it certainly lived. A dead host stays `up` for at most `grace` rounds.
    pub fn known_alive(&self, round: u32, grace: u32) -> u32 {
        match self.liveness {
            Liveness::Up => self.reported.max(round.saturating_sub(grace)),
            _ => self.reported,
        }
    }

    pub fn note_reach(&mut self, by: HostId, round: u32) {
        let latest = self.last_reached;
        let second = self.reached();
        let second = match (by == self.reached_by, round >= latest) {
            (true, _) => second,
            (false, true) => {
                self.reached_by = by;
                latest
            }
            (false, false) => second.max(round),
        };
        self.last_reached = latest.max(round);
        self.reach_gap = (self.last_reached - second).try_into().unwrap_or(u8::MAX);
    }

    /// Returns when it was last reached by two hosts, so that one liar cannot keep it alive.
    pub const fn reached(&self) -> u32 {
        match self.reach_gap {
            u8::MAX => 0,
            gap => self.last_reached - gap as u32,
        }
    }

    pub const fn note_delay(&mut self, is_slow: bool) {
        self.samples += 1;
        self.slow_samples += is_slow as u8;
        if self.samples == SAMPLES {
            self.has_usual_delay |= self.slow_samples <= 2;
            self.samples = 0;
            self.slow_samples = 0;
        }
    }

    /// Returns how many peers it pings, and how many hosts ping it.
    pub fn links(&self, round: u32) -> [f32; 2] {
        let outbound = if self.is_reporting(round) { self.outbound } else { 0 };
        [outbound.into(), self.inbound[0].max(self.inbound[1]).into()]
    }
}

/// All hosts, by their numbers in the fleet.
#[derive(Debug, Default)]
pub(crate) struct Hosts(pub Vec<Host>);

impl Hosts {
    /// Higher numbers do not fit into a message.
    pub const MOST: usize = 1 << 24;

    pub fn get_mut(&mut self, index: TargetIndex) -> Option<&mut Host> {
        self.0.get_mut(index.get()).filter(|host| host.hash != 0)
    }

    /// Returns the number of a host in messages. A part of its hash reveals when a reload has given its number to another host.
    pub fn number(&self, host: HostId) -> u32 {
        host << 8 | self[host].hash & 0xff
    }

    /// Returns the host with this number in messages.
    pub fn find(&self, number: u32) -> Option<HostId> {
        let host = self.0.get(number as usize >> 8)?;
        (host.hash != 0 && host.hash as u8 == number as u8).then_some(number >> 8)
    }

    /// Loads hosts into the CPU's cache. Invalid numbers are ignored.
    pub fn prefetch(&self, hosts: impl Iterator<Item = HostId>) {
        let hosts = hosts.filter_map(|host| self.0.get(host as usize));
        // These fields can be in two cache lines.
        black_box(hosts.fold(0, |all, host| all ^ host.hash ^ u32::from(host.slow_samples)));
    }

    /// Begins a period, and counts the hosts.
    pub fn next_period(&mut self, round: u32) -> AgentCounts {
        let mut counts = AgentCounts::default();
        for host in self.0.iter_mut().filter(|host| host.hash != 0) {
            host.inbound = [host.inbound[1], 0];
            host.idle_periods += 1;
            host.needs_invitation |= INVITATIONS.contains(&host.idle_periods);
            if host.idle_periods == INVITATIONS[7] {
                host.idle_periods = INVITATIONS[6];
            }
            *match host.participation {
                Participation::Reporter if host.is_reporting(round) => &mut counts.reporting,
                Participation::Reporter => &mut counts.silent,
                Participation::Passive => &mut counts.passive,
                Participation::Refuser => &mut counts.refusing,
            } += 1;
        }
        counts
    }
}

impl std::ops::Index<HostId> for Hosts {
    type Output = Host;

    fn index(&self, host: HostId) -> &Host {
        &self.0[host as usize]
    }
}

impl std::ops::IndexMut<HostId> for Hosts {
    fn index_mut(&mut self, host: HostId) -> &mut Host {
        &mut self.0[host as usize]
    }
}
