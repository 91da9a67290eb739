//! The seam at which the simulator of whole monitors replaces the operating system.
//!
//! Without the feature `testing`, [`os`] and [`device`] are always `None`, and the compiler removes
//! the branches that use them.

use std::{any::Any, cell::RefCell, io, os::fd::RawFd, pin::Pin, rc::Rc, time::Duration};

use heartprobe_time::Moment;

thread_local! {
    static CURRENT: RefCell<Option<Rc<dyn SimulatedOs>>> = const { RefCell::new(None) };
}

/// The operating system of one simulated process. All its threads share one real thread, so they
/// may block only through [`crate::threads`] and [`crate::supervisor`].
pub trait SimulatedOs {
    /// Returns the monotonic time.
    fn monotonic(&self) -> Moment;

    /// Returns the real time, ns since the Unix epoch.
    fn realtime(&self) -> u64;

    /// Draws seeded random bytes.
    fn fill_random(&self, bytes: &mut [u8]);

    /// Starts a thread.
    fn spawn(self: Rc<Self>, run: Box<dyn FnOnce()>);

    /// Suspends the calling thread until the event loop of the process has completed a task.
    fn block_on(&self, task: Pin<Box<dyn Future<Output = ()>>>);

    /// Suspends the calling thread until `is_ready` returns true, or for at most `timeout`.
    fn wait(&self, timeout: Duration, is_ready: &mut dyn FnMut() -> bool);

    /// Sets whether a descriptor is readable, and returns whether it was.
    fn set_readable(&self, descriptor: RawFd, is_readable: bool) -> bool;

    /// Waits until the disk has a file.
    ///
    /// # Errors
    /// If the disk is full.
    fn sync_file(&self) -> io::Result<()>;

    /// Returns the replacements for netlink, DNS and the like. Each has a type of its own.
    fn devices(&self) -> &[Box<dyn Any>];
}

/// Returns the simulated system, if the caller runs in one.
#[inline]
pub fn os() -> Option<Rc<dyn SimulatedOs>> {
    if cfg!(feature = "testing") {
        // Destructors of other thread-local values may read the clock.
        CURRENT.try_with(|os| os.borrow().clone()).ok()?
    } else {
        None
    }
}

/// Returns the replacement of this type, if the caller runs in a simulated system.
#[inline]
pub fn device<T: Any + Clone>() -> Option<T> {
    let os = os()?;
    let device = os.devices().iter().find_map(|device| device.downcast_ref::<T>());
    Some(device.expect("a simulation never uses a real device").clone())
}

/// Runs `work` in a simulated system.
#[cfg(feature = "testing")]
pub fn enter<T>(os: Rc<dyn SimulatedOs>, work: impl FnOnce() -> T) -> T {
    CURRENT.set(Some(os));
    let result = work();
    CURRENT.set(None);
    result
}
