//! Calculates traffic on an Ethernet.

use std::{
    fmt,
    iter::Sum,
    ops::{Add, Mul},
};

use probe_common::wire;

/// Ethernet header and frame check sequence, and UDP header. Without preamble and the gap between frames.
const ETHERNET: usize = 14 + 4;
const UDP: usize = 8;

/// Messages for each second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Traffic {
    /// Their number.
    pub packets: f64,
    /// Their size on the wire, bits.
    pub bits: f64,
}

impl Traffic {
    /// Returns one message a second to each of these IPv4 and IPv6 hosts.
    pub fn of_each(v4: u64, v6: u64) -> Self {
        Self {
            packets: (v4 + v6) as f64,
            bits: v4 as f64 * frame_bits(20) + v6 as f64 * frame_bits(40),
        }
    }

    /// Returns one IP packet of this size a second.
    pub fn of_size(bytes: u16) -> Self {
        Self { packets: 1.0, bits: (8 * (usize::from(bytes) + ETHERNET)) as f64 }
    }

    /// Returns what each of these hosts has of it in a month of 30 days, as text.
    pub fn month(self, hosts: u64) -> String {
        const MONTH: f64 = 30.0 * 86_400.0;
        let bytes = self.bits / 8.0 * MONTH / hosts.max(1) as f64;
        let units = [(1e9, "GB"), (1e6, "MB")];
        let (unit, name) =
            { units.into_iter().find(|(unit, _)| bytes >= *unit) }.unwrap_or((1e3, "kB"));
        format!("{:.1} {name}", bytes / unit)
    }
}

/// Returns the size of a message on an Ethernet with an IP header of this many bytes, in bits.
fn frame_bits(ip_header: usize) -> f64 {
    (8 * (wire::LEN + UDP + ip_header + ETHERNET)) as f64
}

impl Mul<f64> for Traffic {
    type Output = Self;

    fn mul(self, times: f64) -> Self {
        Self { packets: self.packets * times, bits: self.bits * times }
    }
}

impl Add for Traffic {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { packets: self.packets + other.packets, bits: self.bits + other.bits }
    }
}

impl Sum for Traffic {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Add::add)
    }
}

impl fmt::Display for Traffic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let units = [(1e9, "Gbit/s"), (1e6, "Mbit/s"), (1e3, "kbit/s")];
        let (unit, name) =
            units.into_iter().find(|(unit, _)| self.bits >= *unit).unwrap_or((1.0, "bit/s"));
        let bits = self.bits / unit;
        write!(f, "{:.1} packets/s, {bits:.1} {name}", self.packets)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frame_sizes_of_both_families() {
        let each = Traffic::of_each(1, 1);
        assert_eq!((each.packets, each.bits), (2.0, 8.0 * (110.0 + 130.0)));
        assert_eq!((each * 1_000.0).to_string(), "2000.0 packets/s, 1.9 Mbit/s");
        let sum: Traffic = [each, each].into_iter().sum();
        assert_eq!(sum, each * 2.0);
    }

    #[test]
    fn monthly_traffic_of_one_host() {
        // A ping and a pong of 110 bytes each, every 5 s.
        assert_eq!((Traffic::of_each(7, 0) * (2.0 / 5.0)).month(7), "114.0 MB");
        assert_eq!(Traffic::default().month(0), "0.0 kB");
    }
}
