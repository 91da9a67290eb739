//! Waits for a datagram, for a time, or for another thread.

use std::{
    io,
    os::fd::{AsFd, AsRawFd as _, OwnedFd},
    sync::Arc,
    time::Duration,
};

use heartprobe_os::{clock, simulation};
use heartprobe_time::Moment;
use rustix::{
    event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll},
    io::{Errno, read, write},
};

/// Ends a [`wait`] of another thread.
#[derive(Clone, Debug)]
pub struct Waker(Arc<OwnedFd>);

impl Waker {
    /// Creates one for one waiting thread.
    pub fn new() -> io::Result<Self> {
        Ok(Self(Arc::new(eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?)))
    }

    /// Ends the current wait, or the next one.
    pub fn wake(&self) {
        if let Some(os) = simulation::os() {
            os.set_readable(self.0.as_raw_fd(), true);
            return;
        }
        // The only possible error is a full counter: then the thread is already awake.
        let _ = write(&self.0, &1_u64.to_ne_bytes());
    }
}

/// Waits until one of these (a socket, or a [`Watch`](super::Watch)) has a datagram or an ICMP error to read, until `moment`, or
/// until it is woken.
pub fn wait<'a, F: AsFd + 'a>(
    readers: impl IntoIterator<Item = &'a F>,
    waker: &Waker,
    moment: Moment,
) -> io::Result<()> {
    let left = moment.since(clock::monotonic());
    if left == 0 {
        return Ok(());
    }
    if let Some(os) = simulation::os() {
        let mut is_woken = || os.set_readable(waker.0.as_raw_fd(), false);
        os.wait(Duration::from_nanos(left), &mut is_woken);
        return Ok(());
    }
    let timeout =
        Timespec { tv_sec: (left / 1_000_000_000) as i64, tv_nsec: (left % 1_000_000_000) as i64 };
    let mut watched = vec![PollFd::new(&waker.0, PollFlags::IN)];
    let readers = readers.into_iter();
    watched.extend(readers.map(|reader| PollFd::new(reader, PollFlags::IN)));
    match poll(&mut watched, Some(&timeout)) {
        Ok(_) | Err(Errno::INTR) => {}
        Err(error) => return Err(error.into()),
    }
    if !watched[0].revents().is_empty() {
        // It is no error if there is nothing to read: another wait has read it.
        let _ = read(&waker.0, &mut [0; 8]);
    }
    Ok(())
}
