//! Control groups (cgroups(7)) of either version that limit the CPUs of processes.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::{config::SLACK, process::poll};

/// A control group, removed when this is dropped.
#[derive(Debug)]
pub struct Cgroup(PathBuf);

impl Cgroup {
    /// Returns one whose processes run only on the first CPU.
    pub fn with_first_cpu() -> Self {
        let group = Self::new("cpuset");
        for file in ["cpuset.mems", "cpuset.cpus"] {
            fs::write(group.0.join(file), "0").expect("it can have the first CPU");
        }
        group
    }

    /// Returns one whose processes may use any CPU, and together the time of one.
    pub fn with_one_cpu_of_time() -> Self {
        let group = Self::new("cpu");
        let write = |file| fs::write(group.0.join(file), "100000");
        let written = write("cpu.cfs_quota_us").or_else(|_| write("cpu.max"));
        written.expect("it can have a quota");
        group
    }

    fn new(controller: &str) -> Self {
        let v2 = Path::new("/sys/fs/cgroup");
        let v1 = v2.join(controller);
        let parent = if v1.is_dir() { &v1 } else { v2 };
        // Version 2 wants to be asked for it.
        let _ = fs::write(parent.join("cgroup.subtree_control"), format!("+{controller}"));
        let group = Self(parent.join(format!("hp-{}-{controller}", std::process::id())));
        fs::create_dir(&group.0).expect("a cgroup can be made");
        group
    }

    /// Returns the file to which a process id is written to move the process here.
    pub fn processes(&self) -> PathBuf {
        self.0.join("cgroup.procs")
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        // It is empty once its processes have ended.
        poll(SLACK, || fs::remove_dir(&self.0).ok());
    }
}
