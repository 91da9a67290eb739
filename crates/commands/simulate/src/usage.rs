//! The cost of the monitors, from procfs (proc(5)): CPU time of its process and of the whole machine, and memory.

use std::fs;

use heartprobe_os::clock;

/// Ticks a second in procfs: `USER_HZ` is 100 on every architecture that Rust's std supports.
const HZ: f64 = 100.0;

/// The total cost until a moment. Values that procfs does not show count as zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The moment, ns of the monotonic clock.
    pub at: u64,
    /// CPU time of the processes, s.
    process: f64,
    /// Total idle time of the machine's CPUs, s, and how many they are, whichever of them this process may use.
    idle: f64,
    cpus: usize,
    /// Resident memory of the processes, bytes.
    pub memory: u64,
}

impl Usage {
    /// Returns the current values of some processes, all together.
    pub fn now(processes: impl Iterator<Item = u32>) -> Self {
        let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
        let stat = read("/proc/stat");
        let mut usage = Self {
            at: clock::monotonic().0,
            idle: idle(&stat).unwrap_or(0.0),
            cpus: stat
                .lines()
                .skip(1)
                .filter(|line| line.starts_with("cpu"))
                .count(),
            ..Self::default()
        };
        for pid in processes {
            usage.process += processor_time(&read(&format!("/proc/{pid}/stat"))).unwrap_or(0.0);
            usage.memory += resident(&read(&format!("/proc/{pid}/status"))).unwrap_or(0);
        }
        usage
    }

    /// Returns how many cores the processes and the whole machine have used on average since `before`.
    pub fn cores_since(&self, before: &Self) -> [f64; 2] {
        let seconds = self.at.saturating_sub(before.at).max(1) as f64 / 1e9;
        let processes = (self.process - before.process) / seconds;
        // The kernel samples busy time, and measures idle time: so the busy time is everything that was not idle. A virtual machine
        // may still count more idle time than the processes left it.
        let busy = self.cpus as f64 - (self.idle - before.idle) / seconds;
        [processes, busy.max(processes)]
    }
}

fn processor_time(stat: &str) -> Option<f64> {
    // The name is in parentheses, and may contain spaces.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |field: usize| fields.get(field)?.parse::<f64>().ok();
    Some((ticks(11)? + ticks(12)?) / HZ)
}

fn idle(stat: &str) -> Option<f64> {
    let fields: Vec<&str> = stat.lines().next()?.split_whitespace().collect();
    let ticks = |field: usize| fields.get(field)?.parse::<f64>().ok();
    // Idle time, and idle time while a process waits for a disk.
    Some((ticks(4)? + ticks(5)?) / HZ)
}

fn resident(status: &str) -> Option<u64> {
    let line = status
        .lines()
        .find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 0 1 2 3 4 250 50 0 0 20 0 3 0 99";
        assert_eq!(processor_time(stat), Some(3.0));
        assert_eq!(idle("cpu  10 0 10 700 100 0 0 0\ncpu0 1"), Some(8.0));
        assert_eq!(resident("Name: a\nVmRSS:\t  12 kB\n"), Some(12 << 10));
        assert_eq!(processor_time("nonsense"), None);
    }

    #[test]
    fn this_process_has_used_resources() {
        let now = Usage::now([std::process::id()].into_iter());
        assert!(now.memory > 0 && now.idle > 0.0);
        let before = Usage {
            at: now.at - 1_000_000_000,
            process: now.process - 0.5,
            ..now
        };
        let [process, machine] = now.cores_since(&before);
        assert!((process - 0.5).abs() < 1e-6 && machine >= 1.0);

        let all_idle = Usage {
            idle: now.idle - now.cpus as f64,
            ..before
        };
        assert!((now.cores_since(&all_idle)[1] - 0.5).abs() < 1e-6);
    }
}
