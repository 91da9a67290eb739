//! Checks that a process with some name runs, by procfs (proc(5)).

use std::{
    fs, io,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
    time::Duration,
};

use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;
use rustix::{
    io::Errno,
    param::clock_ticks_per_second,
    process::{Pid, test_kill_process},
};

use super::{Failure, Fault, failure::is_shortage};

/// The kernel stores this many bytes of a process name (`TASK_COMM_LEN` without the final zero).
const COMM: usize = 15;

/// The place of `starttime` in `/proc/PID/stat`, counted from the state.
const START_TIME: usize = 19;

/// Processes with one name.
#[derive(Debug)]
pub struct ProcessCheck {
    /// As `ps -o comm` shows it.
    pub name: String,
    /// The process that was found last; 0: none. While it runs, no others are read.
    found: AtomicU32,
}

impl ProcessCheck {
    /// Creates the check.
    pub fn new(name: String) -> Self {
        Self { name, found: AtomicU32::new(0) }
    }

    /// Looks for a running process.
    pub fn run(&self) -> Result<(), Failure> {
        if self.is(self.found.load(Relaxed)) == Ok(true) {
            return Ok(());
        }
        let mut failure = Fault::NoProcess(self.name.clone()).into();
        for entry in fs::read_dir("/proc").map_err(|error| unreadable(&error))? {
            let name = entry.map_err(|error| unreadable(&error))?.file_name();
            let Some(pid) = name.to_str().and_then(|name| name.parse().ok()) else {
                continue;
            };
            match self.is(pid) {
                Ok(true) => {
                    self.found.store(pid, Relaxed);
                    return Ok(());
                }
                Ok(false) => {}
                Err(unclear) => failure = unclear,
            }
        }
        // PID 1 always exists, so it is unreadable only if procfs hides other users' processes.
        match fs::read("/proc/1/comm") {
            Ok(_) => Err(failure),
            Err(error) if is_shortage(&error) => Err(unreadable(&error)),
            Err(_) => Err(Failure::unclear(
                Kind::PermissionDenied,
                "/proc hides the processes of other users (hidepid); use another check".into(),
            )),
        }
    }

    fn is(&self, pid: u32) -> Result<bool, Failure> {
        let name = self.name.as_bytes();
        match fs::read(format!("/proc/{pid}/comm")) {
            Ok(comm) if comm.trim_ascii_end() == &name[..name.len().min(COMM)] => {
                Ok(running_since(pid)?.is_some())
            }
            Err(error) if is_shortage(&error) => Err(unreadable(&error)),
            _ => Ok(false),
        }
    }
}

fn unreadable(error: &io::Error) -> Failure {
    Failure::of_error(Kind::CannotCheck, "cannot read /proc", error)
}

/// Returns how long after the boot a process began; `None` if it has ended, as a zombie has.
///
/// # Errors
/// If it exists, but procfs does not show its state.
pub fn running_since(pid: u32) -> Result<Option<Duration>, Failure> {
    let path = format!("/proc/{pid}/stat");
    let stat = match fs::read(&path) {
        Ok(stat) => stat,
        Err(error) if exists(pid) => {
            let what = format!("process {pid} exists, but {path} cannot be read");
            // With hidepid, the file seems not to exist.
            return Err(Failure::of_error(Kind::PermissionDenied, &what, &error));
        }
        Err(_) => return Ok(None),
    };
    // Its name is in parentheses before the state, and may contain any byte.
    let stat = String::from_utf8_lossy(&stat);
    let fields = stat.rsplit_once(") ").map(|(_, fields)| fields);
    let fields = fields.filter(|fields| !fields.starts_with(['Z', 'X', 'x']));
    Ok(fields.map(|fields| {
        let ticks = fields.split(' ').nth(START_TIME);
        let ticks: u64 = ticks.and_then(|ticks| ticks.parse().ok()).unwrap_or(0);
        Duration::from_secs(ticks / clock_ticks_per_second())
    }))
}

/// Returns whether a process exists, by signal 0, which also works if procfs hides it.
fn exists(pid: u32) -> bool {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    pid.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}
