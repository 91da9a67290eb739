//! Notices changes of files (inotify(7)).

use std::{
    collections::BTreeSet,
    ffi::{OsStr, OsString},
    io,
    mem::MaybeUninit,
    os::{
        fd::{AsFd, BorrowedFd, OwnedFd},
        unix::ffi::OsStrExt as _,
    },
    path::Path,
};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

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

    /// Takes the pending events. Returns the names that a rename has put in place, and that nothing
    /// has happened to since.
    pub fn take_renamed(&self) -> BTreeSet<OsString> {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        let mut renamed = BTreeSet::new();
        while let Ok(event) = events.next() {
            let name = OsStr::from_bytes(event.file_name().unwrap_or_default().to_bytes());
            if event.events().contains(ReadFlags::MOVED_TO) {
                renamed.insert(name.to_owned());
            } else if !event.events().contains(ReadFlags::ATTRIB) {
                renamed.remove(name);
            }
        }
        renamed
    }
}

impl AsFd for FileWatch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}
