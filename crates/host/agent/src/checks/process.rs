//! Checks that a process with some name runs, by procfs (proc(5)).

use std::{
    fs,
    sync::atomic::{AtomicU32, Ordering::Relaxed},
};

use rustix::{
    io::Errno,
    process::{Pid, test_kill_process},
};

use super::Failure;

/// The kernel stores this many bytes of a process name (`TASK_COMM_LEN` without the final zero).
const COMM: usize = 15;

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
        Self {
            name,
            found: AtomicU32::new(0),
        }
    }

    /// Looks for a running process.
    pub fn run(&self) -> Result<(), Failure> {
        if self.is(self.found.load(Relaxed)) {
            return Ok(());
        }
        let unclear = |error| Failure::Unclear(format!("cannot read /proc: {error}"));
        let all = fs::read_dir("/proc").map_err(unclear)?;
        let pids = all
            .flatten()
            .filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
        match pids.into_iter().find(|&pid| self.is(pid)) {
            Some(pid) => {
                self.found.store(pid, Relaxed);
                Ok(())
            }
            // PID 1 always exists, so it is unreadable only if procfs hides the processes of other users.
            None if fs::read("/proc/1/comm").is_err() => Err(Failure::Unclear(
                "/proc hides the processes of other users (hidepid); use another check".into(),
            )),
            None => Err(format!("no running process is named {}", self.name).into()),
        }
    }

    fn is(&self, pid: u32) -> bool {
        let name = self.name.as_bytes();
        let comm = fs::read(format!("/proc/{pid}/comm"));
        comm.is_ok_and(|comm| comm.trim_ascii_end() == &name[..name.len().min(COMM)])
            && lives(pid) == Ok(true)
    }
}

/// Returns whether a process exists and has not ended. A zombie has ended.
///
/// # Errors
/// If it exists, but procfs does not show its state.
pub fn lives(pid: u32) -> Result<bool, Failure> {
    let path = format!("/proc/{pid}/stat");
    match fs::read_to_string(&path) {
        // Its name is in parentheses before the state, and may contain parentheses itself.
        Ok(stat) => Ok(stat
            .rsplit_once(") ")
            .is_some_and(|(_, rest)| !rest.starts_with(['Z', 'X', 'x']))),
        Err(error) if exists(pid) => Err(Failure::Unclear(format!(
            "process {pid} exists, but {path} cannot be read: {error}"
        ))),
        Err(_) => Ok(false),
    }
}

/// Returns whether a process exists, by signal 0, which also works if procfs hides it.
fn exists(pid: u32) -> bool {
    let pid = i32::try_from(pid).ok().and_then(Pid::from_raw);
    pid.is_some_and(|pid| test_kill_process(pid) != Err(Errno::SRCH))
}
