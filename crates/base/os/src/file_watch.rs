//! Notices changes of files (inotify(7)).

use std::{
    io,
    os::fd::{AsFd, BorrowedFd, OwnedFd},
    path::Path,
};

use rustix::fs::inotify::{self, CreateFlags, WatchFlags};

/// Becomes readable when something in a watched folder changes.
#[derive(Debug)]
pub struct FileWatch(OwnedFd);

impl FileWatch {
    /// Creates a watch without folders.
    ///
    /// # Errors
    /// If the system allows no more watches.
    pub fn new() -> io::Result<Self> {
        if crate::simulation::os().is_some() {
            return Err(io::ErrorKind::Unsupported.into());
        }
        Ok(Self(inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?))
    }

    /// Watches a folder, if it exists. Repeated calls have no effect. Files are watched through their folder, because editors replace
    /// the file and Kubernetes replaces a symbolic link next to it.
    pub fn follow(&self, folder: &Path) {
        let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
        let events = WatchFlags::CLOSE_WRITE
            | WatchFlags::CREATE
            | WatchFlags::DELETE
            | WatchFlags::MOVE
            | WatchFlags::ATTRIB;
        // If this fails, the file is still read every `refresh_interval`.
        let _ = inotify::add_watch(&self.0, folder, events);
    }

    /// Discards the pending events.
    pub fn drain(&self) {
        let mut events = [0_u8; 4096];
        while rustix::io::read(&self.0, &mut events).is_ok_and(|length| length > 0) {}
    }
}

impl AsFd for FileWatch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
