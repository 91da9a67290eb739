//! Checks that the process whose id is in a file runs.

use std::{fs, path::PathBuf};

use super::{Failure, disk::Disk, process};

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
        let check = move || {
            let name = path.display();
            let text = fs::read_to_string(&path)
                .map_err(|error| format!("cannot read {name}: {error}"))?;
            // Some programs write more after the id.
            let first = text.split_whitespace().next().unwrap_or_default();
            let pid = first.parse::<u32>();
            let pid = pid.map_err(|_| format!("{name} contains no process id"))?;
            if process::lives(pid)? {
                Ok(())
            } else {
                Err(format!("process {pid} of {name} is not running").into())
            }
        };
        self.disk.run(check).await
    }
}
