//! The limit of open files of this process (getrlimit(2)).

use std::io;

/// Returns the current limit; `rlim_max` is how far it can be raised.
///
/// # Errors
/// If this process may not ask, as in some sandboxes.
pub fn limit() -> io::Result<libc::rlimit> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` can be written during the call.
    let result = unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit) };
    if result == 0 { Ok(limit) } else { Err(io::Error::last_os_error()) }
}

/// Raises the soft limit to the hard limit. The soft limit is low only to protect programs that use select(2), which heartprobe does
/// not.
///
/// # Errors
/// If this process may not raise it.
pub fn raise_limit() -> io::Result<()> {
    let mut limit = limit()?;
    limit.rlim_cur = limit.rlim_max;
    // SAFETY: `limit` can be read during the call.
    let result = unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &raw const limit) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}
