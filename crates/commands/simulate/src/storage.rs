//! A folder in memory for what a monitor keeps for its next run. Like a network namespace it has no name, and disappears with the
//! last process that has it open.

use std::{
    io,
    os::fd::{AsRawFd as _, OwnedFd},
};

use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen};

/// The folder, which exists as long as this.
#[derive(Debug)]
pub struct MemoryFolder(OwnedFd);

impl MemoryFolder {
    /// Creates it. It takes root, as namespaces do.
    pub fn new() -> io::Result<Self> {
        let system = fsopen("tmpfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
        fsconfig_create(&system)?;
        // The monitor inherits it.
        let folder = fsmount(&system, FsMountFlags::empty(), MountAttrFlags::empty())?;
        Ok(Self(folder))
    }

    /// Returns a path by which processes that this one starts find it.
    pub fn path(&self) -> String {
        format!("/proc/self/fd/{}", self.0.as_raw_fd())
    }
}
