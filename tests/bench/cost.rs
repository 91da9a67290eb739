//! What something cost: processor time of a process and of the whole machine.

use std::{fs, thread, time::Duration};

use heartprobe_rig::usage::{Cost, Usage, cores};

/// Processor time that a process has used so far, all its threads together, to the nanosecond; `None` if it is gone.
pub fn cpu_time(pid: u32) -> Option<f64> {
    let mut clock = 0;
    // SAFETY: the call writes a clock's id to `clock`, which outlives it.
    let error = unsafe { libc::clock_getcpuclockid(pid as libc::pid_t, &raw mut clock) };
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: the call writes to `time`, which outlives it; an id that is not a clock makes it fail.
    let failed = unsafe { libc::clock_gettime(clock, &raw mut time) };
    (error == 0 && failed == 0).then_some(time.tv_sec as f64 + time.tv_nsec as f64 * 1e-9)
}

/// Waits for `window`, and returns what these processes and the machine used meanwhile.
pub fn over(window: Duration, processes: &[u32]) -> Cost {
    let before = Usage::now(processes);
    thread::sleep(window);
    Usage::now(processes).since(&before)
}

/// What the machine does by itself, which is not part of what is measured.
#[derive(Clone, Copy, Debug)]
pub struct Baseline {
    /// Cores busy, on average.
    pub cores: f64,
    /// By how much that varies within the time of looking.
    pub noise: f64,
}

/// Cores that a machine may use by itself and still count as idle.
const QUIET: f64 = 0.2;

impl Baseline {
    /// Looks for this long.
    pub fn measure(time: Duration) -> Self {
        const LOOKS: u32 = 5;
        let looks = (0..LOOKS).map(|_| {
            let cost = over(time / LOOKS, &[]);
            cost.machine / cost.seconds
        });
        let looks: Vec<f64> = looks.collect();
        let (least, most) = looks
            .iter()
            .fold((f64::MAX, 0.0_f64), |(least, most), &look| (least.min(look), most.max(look)));
        Self { cores: looks.iter().sum::<f64>() / f64::from(LOOKS), noise: most - least }
    }

    /// Returns whether figures of the whole machine mean anything.
    pub fn is_quiet(self) -> bool {
        self.cores < QUIET
    }
}

/// Returns the machine in one line.
pub fn machine() -> String {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    let kernel = read("/proc/sys/kernel/osrelease");
    let cpu = read("/proc/cpuinfo");
    let field = |name| {
        let line = cpu.lines().find(|line| line.starts_with(name))?;
        Some(line.split_once(':')?.1.trim())
    };
    let flags = field("flags").unwrap_or_default();
    let is_virtual = flags.split_whitespace().any(|flag| flag == "hypervisor");
    format!(
        "{} {}, {}, kernel {}",
        cores(),
        if is_virtual { "virtual cores" } else { "cores" },
        field("model name").unwrap_or("unnamed processor"),
        kernel.trim()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processor_time_increases_with_work() {
        let used = || cpu_time(std::process::id()).unwrap();
        let begin = used();
        while used() - begin < 0.001 {}
        // Linux gives no process a higher number than 2^22.
        assert_eq!(cpu_time(1 << 23), None);
    }
}
