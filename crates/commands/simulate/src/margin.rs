//! Estimates from a simulation how many hosts the machine can carry.

use std::{fmt, time::Duration};

use heartprobe_rig::fleet::MOST;
use heartprobe_values::duration;

/// From this pace on, the monitor keeps its schedule. The rest is the error of the measurement.
const FULL_PACE: f64 = 0.98;

/// No estimate exceeds this multiple of the simulated load, because fixed costs and caches make small fleets a poor guide.
const MAX_FACTOR: f64 = 10.0;

/// The load of a simulation, and how much of the machine it took.
#[derive(Clone, Copy, Debug)]
pub struct Margin {
    /// The size of the fleet.
    pub hosts: u32,
    /// Time between two pings of a host.
    pub interval: Duration,
    /// The fraction of the scheduled pings that were sent.
    pub pace: f64,
    /// Whether the monitor passed the test.
    pub is_good: bool,
    /// The cores that the monitors used.
    pub used_cores: f64,
    /// The cores that nothing used.
    pub idle_cores: f64,
    /// The utilisation of the busiest prober, from 0 to 1.
    pub busiest_prober: f64,
}

impl Margin {
    /// Returns the multiple of the load at which no core is idle, or a prober is always busy.
    fn factor(&self) -> f64 {
        let by_cores = 1.0 + self.idle_cores / self.used_cores;
        MAX_FACTOR.min(by_cores).min(1.0 / self.busiest_prober)
    }

    /// Returns a multiple of the fleet, rounded down to two digits.
    fn hosts_times(&self, factor: f64) -> u32 {
        let hosts = (f64::from(self.hosts) * factor) as u32;
        let unit = 10_u32.pow(hosts.max(10).ilog10() - 1);
        (hosts / unit * unit).min(MOST)
    }

    /// Returns the margin and the capacity in words.
    fn words(&self) -> [String; 2] {
        let every = duration::show(self.interval);
        if self.pace < FULL_PACE {
            let hosts = self.hosts_times(self.pace);
            let capacity = format!("at most {hosts} hosts every {every}, by the pings that left");
            return ["none".into(), capacity];
        }
        if !self.is_good {
            let capacity = format!("unknown: {} hosts every {every} fail the test", self.hosts);
            return ["none".into(), capacity];
        }
        let factor = self.factor();
        let hosts = self.hosts_times(factor).max(self.hosts);
        let limit = if factor < MAX_FACTOR { "" } else { " or more" };
        [
            format!("{factor:.1} times this load{limit}"),
            format!("about {hosts} hosts every {every}; confirm this estimate with --targets"),
        ]
    }
}

impl fmt::Display for Margin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [margin, capacity] = self.words();
        writeln!(
            f,
            "margin     {margin}; {:.2} cores were idle, and the busiest prober worked {:.0}% of the time",
            self.idle_cores,
            self.busiest_prober * 100.0
        )?;
        writeln!(f, "capacity   {capacity}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns both lines for 100,000 hosts that take half a core.
    fn lines(pace: f64, is_good: bool, idle_cores: f64, busiest_prober: f64) -> String {
        let margin = Margin {
            hosts: 100_000,
            interval: Duration::from_secs(2),
            pace,
            is_good,
            used_cores: 0.5,
            idle_cores,
            busiest_prober,
        };
        margin.to_string()
    }

    #[test]
    fn scarcer_resource_limits_the_estimate() {
        for (idle_cores, busiest_prober, margin, capacity) in [
            (1.0, 0.1, "3.0 times this load;", "about 300000 hosts"),
            (1.0, 0.45, "2.2 times this load;", "about 220000 hosts"),
            (0.0, 0.1, "1.0 times this load;", "about 100000 hosts"),
            (60.0, 0.0, "10.0 times this load or more", "about 1000000 "),
        ] {
            let text = lines(1.0, true, idle_cores, busiest_prober);
            assert!(text.contains(margin) && text.contains(capacity), "{text}");
        }
    }

    #[test]
    fn monitor_that_fails_or_falls_behind_has_no_margin() {
        for (pace, is_good, capacity) in [
            (0.567, false, "at most 56000 hosts every 2s"),
            (0.935, true, "at most 93000 hosts every 2s"),
            (0.0, false, "at most 0 hosts"),
            (1.0, false, "unknown"),
        ] {
            let text = lines(pace, is_good, 1.0, 0.1);
            assert!(text.starts_with("margin     none;"), "{text}");
            assert!(text.contains(capacity), "{text}");
        }
    }
}
