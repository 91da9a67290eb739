//! The state of this host for pongs and beats: CPU load, used memory, boot id and name, from procfs (proc(5)).

use std::fs;

use probe_common::{siphash::identity, wire::HEALTH_UNKNOWN};
use rustix::system::uname;

/// The value of an unknown 16-bit percentage.
const UNKNOWN: u16 = u16::MAX;

/// Measures the CPU load between two calls.
#[derive(Debug, Default)]
pub struct Health {
    last: Option<Jiffies>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Jiffies {
    busy: u64,
    all: u64,
}

impl Health {
    /// Returns the CPU load since the last call (upper 16 bits) and the used memory (lower), in hundredths of a percent, see
    /// [`probe_common::wire::Message::health`].
    pub fn read(&mut self) -> u32 {
        let now = fs::read_to_string("/proc/stat").ok().and_then(|text| jiffies(&text));
        let cpu = now.and_then(|now| {
            let last = self.last.replace(now)?;
            share(now.busy.checked_sub(last.busy)?, now.all.checked_sub(last.all)?)
        });
        let memory = fs::read_to_string("/proc/meminfo").ok().and_then(|text| memory_used(&text));
        health(cpu, memory)
    }
}

/// Returns how much of the memory is available, in whole percent, from what [`Health::read`] returned; `None` if it is not known.
pub fn available_memory(health: u32) -> Option<u8> {
    let free = 10_000_u16.checked_sub(health as u16)?;
    Some((free / 100) as u8)
}

fn health(cpu: Option<u16>, memory: Option<u16>) -> u32 {
    match (cpu, memory) {
        (None, None) => HEALTH_UNKNOWN,
        _ => u32::from(cpu.unwrap_or(UNKNOWN)) << 16 | u32::from(memory.unwrap_or(UNKNOWN)),
    }
}

/// Returns a hash of the host's boot id; 0 if it is not known.
pub fn boot() -> u32 {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").map_or(0, |id| identity(id.trim()) as u32)
}

/// Returns the name of this host.
pub fn host_name() -> String {
    uname().nodename().to_string_lossy().into_owned()
}

fn jiffies(stat: &str) -> Option<Jiffies> {
    let numbers: Vec<u64> = stat
        .strip_prefix("cpu ")?
        .lines()
        .next()?
        .split_ascii_whitespace()
        .map_while(|number| number.parse().ok())
        .collect();
    // User time includes guest time, so the first eight columns are everything.
    let all = numbers.get(..8)?.iter().sum();
    Some(Jiffies { busy: all - numbers[3] - numbers[4], all })
}

fn memory_used(meminfo: &str) -> Option<u16> {
    let field = |name| {
        let line = meminfo.lines().find_map(|line| line.strip_prefix(name))?;
        line.split_ascii_whitespace().next()?.parse::<u64>().ok()
    };
    let total = field("MemTotal:")?;
    let available = field("MemAvailable:")?;
    share(total.checked_sub(available)?, total)
}

/// Returns `part` of `whole` in hundredths of a percent.
fn share(part: u64, whole: u64) -> Option<u16> {
    (part * 10_000).checked_div(whole).map(|share| share.min(10_000) as u16)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_load_excludes_idle_and_waiting_time() {
        let first = jiffies("cpu  10 0 10 70 10 0 0 0 5 0\ncpu0 1").unwrap();
        let second = jiffies("cpu  30 0 20 130 20 0 0 0 5 0\ncpu0 1").unwrap();
        assert_eq!(first, Jiffies { busy: 20, all: 100 });
        assert_eq!(share(second.busy - first.busy, second.all - first.all), Some(3000));
        assert_eq!(jiffies("intr 5"), None);
    }

    #[test]
    fn used_memory_is_total_minus_available() {
        assert_eq!(
            memory_used("MemTotal: 1000 kB\nMemFree: 1 kB\nMemAvailable: 250 kB\n"),
            Some(7500)
        );
        assert_eq!(memory_used("nothing"), None);
        let available = |memory| available_memory(health(Some(10_000), memory));
        let shares = [Some(0), Some(7_501), Some(10_000), None].map(available);
        assert_eq!(shares, [Some(100), Some(24), Some(0), None]);
    }

    #[test]
    fn load_and_memory_are_known_after_the_second_reading() {
        let mut health = Health::default();
        assert_eq!(health.read() >> 16, u32::from(UNKNOWN));
        let before = health.last;
        while fs::read_to_string("/proc/stat").ok().and_then(|text| jiffies(&text)) == before {
            std::thread::yield_now();
        }
        let now = health.read();
        assert!(now >> 16 <= 10_000 && now & 0xffff <= 10_000, "{now:x}");
        assert_ne!(boot(), 0);
    }
}
