//! The demo's inventory.

use std::{fmt, ops::RangeInclusive};

pub const RACKS: u8 = 25;

/// The rack with a congested uplink. It is slow from the start, so it opens no incident.
pub const SLOW_RACK: u8 = 11;

/// The site whose traffic takes a longer route for a while.
pub const REROUTED_SITE: &str = "lon";

/// The slots that each group has in every rack.
pub const WEB: RangeInclusive<u8> = 1..=68;
pub const CACHE: RangeInclusive<u8> = 69..=76;
pub const DB: RangeInclusive<u8> = 77..=80;
const SWITCH: RangeInclusive<u8> = 81..=81;

pub const GROUPS: [(&str, RangeInclusive<u8>); 4] =
    [("web", WEB), ("cache", CACHE), ("db", DB), ("switch", SWITCH)];

/// A host, by its rack and its slot there. Both count from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Host {
    pub rack: u8,
    pub slot: u8,
}

impl Host {
    /// Returns the hosts in these slots of all racks.
    pub fn all(slots: RangeInclusive<u8>) -> impl Iterator<Item = Self> {
        (1..=RACKS).flat_map(move |rack| slots.clone().map(move |slot| Self { rack, slot }))
    }

    /// Returns its site. The monitor is in `ams`.
    pub const fn site(self) -> &'static str {
        match self.rack {
            ..=15 => "ams",
            16..=22 => "fra",
            _ => REROUTED_SITE,
        }
    }

    /// Returns the range of the delay that the network adds to a ping from the monitor, ns.
    pub fn delay(self, is_rerouted: bool) -> RangeInclusive<u64> {
        match self.site() {
            _ if self.rack == SLOW_RACK => 18_000_000..=34_000_000,
            REROUTED_SITE if is_rerouted => 237_000_000..=243_000_000,
            REROUTED_SITE => 11_000_000..=13_000_000,
            "fra" => 6_800_000..=7_600_000,
            _ => 0..=0,
        }
    }
}

impl fmt::Display for Host {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rack, slot } = self;
        match GROUPS.iter().find(|(_, slots)| slots.contains(slot)) {
            Some((group, slots)) if *slots != SWITCH => write!(f, "{group}-{rack:02}{slot:02}"),
            _ => write!(f, "tor-r{rack:02}"),
        }
    }
}
