//! CPU time and memory of processes and of the whole machine, from procfs (proc(5)).

use std::{fs, thread};

use heartprobe_os::clock;

/// Ticks a second in procfs: `USER_HZ` is 100 on every architecture that Rust's std supports.
const HZ: f64 = 100.0;

/// The total usage until a moment. Values that procfs does not show count as zero.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The moment, ns of the monotonic clock.
    pub at: u64,
    /// Resident memory of the processes, bytes.
    pub memory: u64,
    /// CPU time of the processes in user space and in the kernel, s.
    user: f64,
    system: f64,
    /// Total idle time of the machine's CPUs, s, and how many they are, whichever of them this process may use.
    idle: f64,
    cpus: usize,
}

/// The CPU time that was used between two moments, in seconds and to 10 ms.
#[derive(Clone, Copy, Debug)]
pub struct Cost {
    /// The time between the moments.
    pub seconds: f64,
    /// By the processes, in user space. The kernel estimates the split between this and `system`.
    pub user: f64,
    /// By the processes, in the kernel.
    pub system: f64,
    /// By the whole machine.
    pub machine: f64,
}

impl Usage {
    /// Returns the current values of the machine, and of these processes together.
    pub fn now(processes: &[u32]) -> Self {
        let stat = fs::read_to_string("/proc/stat").unwrap_or_default();
        let cpus = stat.lines().skip(1).filter(|line| line.starts_with("cpu"));
        let mut usage = Self {
            at: clock::monotonic().0,
            idle: idle(&stat).unwrap_or(0.0),
            cpus: cpus.count(),
            ..Self::default()
        };
        for &pid in processes {
            let [user, system] = cpu_times(&read(pid, "stat")).unwrap_or_default();
            usage.user += user;
            usage.system += system;
            usage.memory += memory(pid, "VmRSS:");
        }
        usage
    }

    /// Returns what was used since `before`.
    pub fn since(&self, before: &Self) -> Cost {
        let seconds = self.at.saturating_sub(before.at).max(1) as f64 / 1e9;
        Cost {
            seconds,
            user: self.user - before.user,
            system: self.system - before.system,
            // The kernel samples busy time, and measures idle time: so the busy time is everything that was not idle.
            machine: (self.cpus as f64 * seconds - (self.idle - before.idle)).max(0.0),
        }
    }
}

impl Cost {
    /// Returns the CPU time of the processes.
    pub fn own(self) -> f64 {
        self.user + self.system
    }

    /// Returns how many cores the processes and the whole machine used on average.
    pub fn cores(self) -> [f64; 2] {
        // A virtual machine may count more idle time than the processes left it.
        [self.own(), self.machine.max(self.own())].map(|time| time / self.seconds)
    }
}

/// Returns the number of cores that this process may use.
pub fn cores() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

/// Returns a field of a process's status that is in kB, such as `VmRSS:`, in bytes; 0 if the process is gone.
pub fn memory(pid: u32, field: &str) -> u64 {
    bytes(&read(pid, "status"), field).unwrap_or(0)
}

/// Returns the name of each thread of a process, and for how many seconds it has run. This is more exact than [`Usage`].
pub fn threads(pid: u32) -> Vec<(String, f64)> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task"));
    let threads = tasks.into_iter().flatten().flatten().filter_map(|task| {
        let read = |file| fs::read_to_string(task.path().join(file)).ok();
        let nanos = read("schedstat").and_then(|times| times.split(' ').next()?.parse().ok());
        Some((read("comm")?.trim_end().to_owned(), nanos.unwrap_or(f64::NAN) / 1e9))
    });
    threads.collect()
}

fn read(pid: u32, file: &str) -> String {
    fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default()
}

fn cpu_times(stat: &str) -> Option<[f64; 2]> {
    // The name is in parentheses, and may contain spaces.
    let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_whitespace().collect();
    let ticks = |field: usize| fields.get(field)?.parse::<f64>().ok();
    Some([ticks(11)? / HZ, ticks(12)? / HZ])
}

fn idle(stat: &str) -> Option<f64> {
    let fields: Vec<&str> = stat.lines().next()?.split_whitespace().collect();
    let ticks = |field: usize| fields.get(field)?.parse::<f64>().ok();
    // Idle time, and idle time while a process waits for a disk.
    Some((ticks(4)? + ticks(5)?) / HZ)
}

fn bytes(status: &str, field: &str) -> Option<u64> {
    let line = status.lines().find_map(|line| line.strip_prefix(field))?;
    let kibibytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kibibytes * 1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_found() {
        let stat = "7 (a (b) c) S 1 7 7 0 -1 0 1 2 3 4 250 50 0 0 20 0 3 0 99";
        assert_eq!(cpu_times(stat), Some([2.5, 0.5]));
        assert_eq!(idle("cpu  10 0 10 700 100 0 0 0\ncpu0 1"), Some(8.0));
        assert_eq!(bytes("Name: a\nVmRSS:\t  12 kB\n", "VmRSS:"), Some(12 << 10));
        assert_eq!(cpu_times("nonsense"), None);
    }

    #[test]
    fn this_process_has_used_resources() {
        let now = Usage::now(&[std::process::id()]);
        assert!(now.memory > 0 && now.idle > 0.0);
        let before = Usage { at: now.at - 1_000_000_000, user: now.user - 0.5, ..now };
        let [process, machine] = now.since(&before).cores();
        assert!((process - 0.5).abs() < 1e-6 && machine >= 1.0);

        let all_idle = Usage { idle: now.idle - now.cpus as f64, ..before };
        assert!((now.since(&all_idle).cores()[1] - 0.5).abs() < 1e-6);
    }
}
