//! Checks that the process whose id is in a file runs.

use std::{
    fs::{self, File},
    io::{self, Read as _},
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use heartprobe_os::clock;

use super::{
    Failure, Fault,
    disk::{self, Disk},
    process::running_since,
};

/// A process that began this much later than its pid file was written has only inherited the id.
/// The clock of a file server may be off by minutes.
const MUCH_LATER: Duration = Duration::from_mins(5);

/// How much of the file is read, bytes.
const MAX_TEXT: u64 = 4096;

/// A file with a process id.
#[derive(Debug)]
pub struct PidFileCheck {
    /// Its path.
    pub path: PathBuf,
    disk: Disk,
}

impl PidFileCheck {
    /// Creates the check.
    pub fn new(path: PathBuf) -> Self {
        let disk = Disk::default();
        Self { path, disk }
    }

    /// Checks whether the process runs.
    pub async fn run(&self) -> Result<(), Failure> {
        let path = self.path.clone();
        self.disk.run(move || check(path)).await
    }
}

fn check(path: PathBuf) -> Result<(), Failure> {
    let (text, written) = read(&path).map_err(|error| disk::failure(&path, &error))?;
    // Some programs write more after the id.
    let first = text.split_whitespace().next().unwrap_or_default();
    let Ok(pid) = first.parse::<u32>() else {
        return Err(Fault::NoPid(path).into());
    };
    match running_since(pid)? {
        None => Err(Fault::Ended { pid, path }.into()),
        Some(began) if is_reused(written, began, boot_times()) => {
            Err(Fault::Reused { pid, path }.into())
        }
        Some(_) => Ok(()),
    }
}

/// Returns the beginning of a file, and when it was written.
fn read(path: &Path) -> io::Result<(String, SystemTime)> {
    let file = File::open(path)?;
    let mut bytes = Vec::new();
    (&file).take(MAX_TEXT).read_to_end(&mut bytes)?;
    let text = String::from_utf8_lossy(&bytes).into_owned();
    Ok((text, file.metadata()?.modified()?))
}

/// Returns whether a process that `began` so long after the boot is much younger than its pid file,
/// whichever of the `boots` is right.
pub(super) fn is_reused(
    written: SystemTime,
    began: Duration,
    boots: [Option<SystemTime>; 2],
) -> bool {
    boots.into_iter().all(|boot| {
        let later = boot.and_then(|boot| boot.checked_add(began)?.duration_since(written).ok());
        later.is_some_and(|later| later > MUCH_LATER)
    })
}

/// Returns when this machine booted: by the clock of now, and by the clock of then. After a step
/// forward, as on a host without a hardware clock, every pid file looks old by the first alone.
fn boot_times() -> [Option<SystemTime>; 2] {
    let uptime = Duration::from_nanos(clock::boot_time().0);
    // sysfs keeps the time at which it was mounted, which is when the first process began.
    let mounted = fs::metadata("/sys").and_then(|sysfs| sysfs.modified());
    let first = running_since(1).ok().flatten().unwrap_or(uptime);
    [
        SystemTime::now().checked_sub(uptime),
        mounted.ok().and_then(|mounted| mounted.checked_sub(first)),
    ]
}
