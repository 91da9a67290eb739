//! A file that blocks its readers, as one on a dead network disk does.

use std::{
    fs::{File, OpenOptions},
    os::fd::AsRawFd,
    path::Path,
};

/// Which signal tells of leases (fcntl(2)); libc has no name for it.
const F_SETSIG: i32 = 10;

/// Holds a file back: opening it blocks until this is dropped, or for the kernel's `fs.lease-break-time` of 45 s.
#[derive(Debug)]
pub struct Lease(File);

impl Lease {
    /// Takes a lease on a file that nobody has open (`F_SETLEASE` of fcntl(2)).
    pub fn take(path: &Path) -> Self {
        let file = OpenOptions::new().read(true).write(true).open(path);
        let file = file.expect("the file is there");
        // The signal that somebody waits is one that is ignored by default; SIGIO would end the test.
        // SAFETY: it only sets a number of an open file.
        let signal = unsafe { libc::fcntl(file.as_raw_fd(), F_SETSIG, libc::SIGURG) };
        // SAFETY: as above.
        let lease = unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, libc::F_WRLCK) };
        assert_eq!((signal, lease), (0, 0), "{}", std::io::Error::last_os_error());
        Self(file)
    }

    /// Returns whether somebody waits for the file.
    pub fn is_wanted(&self) -> bool {
        // A lease that is to be given up tells what it will be: no more for writing.
        // SAFETY: it only asks for a number of an open file.
        let lease = unsafe { libc::fcntl(self.0.as_raw_fd(), libc::F_GETLEASE) };
        lease != libc::F_WRLCK
    }
}
