//! Virtual time and seeded randomness.
//!
//! The test program defines two functions of the C library itself. `Instant`, `SystemTime`, tokio's
//! timers and the keys of hash maps then follow the scenario, and no stray `now()` can escape it.

use std::{
    cell::{Cell, RefCell},
    ffi::{c_int, c_uint, c_void},
    time::Duration,
};

use heartprobe_time::{Moment, nanos};
use rand::{RngExt as _, SeedableRng as _, rngs::SmallRng};

use crate::{messages::EPOCH, scenario::Seconds};

/// The monotonic time at which each scenario begins.
const UPTIME: Duration = Duration::from_hours(24);

thread_local! {
    /// `None` on threads that play no scenario.
    static ELAPSED: Cell<Option<Duration>> = const { Cell::new(None) };
    static RANDOM: RefCell<Option<SmallRng>> = const { RefCell::new(None) };
}

/// Switches this thread to virtual time. It must not have made a hash map yet.
pub fn start(seed: u64) {
    ELAPSED.set(Some(Duration::ZERO));
    RANDOM.set(Some(SmallRng::seed_from_u64(seed)));
}

pub fn advance(time: Duration) {
    ELAPSED.set(Some(elapsed() + time));
}

pub fn elapsed() -> Duration {
    ELAPSED.get().expect("this thread plays a scenario")
}

pub fn seconds() -> Seconds {
    elapsed().as_secs() as Seconds
}

pub fn monotonic() -> Moment {
    Moment(nanos(UPTIME + elapsed()))
}

pub fn realtime() -> Duration {
    Duration::from_secs(EPOCH) + elapsed()
}

pub fn random<T>(draw: impl FnOnce(&mut SmallRng) -> T) -> T {
    RANDOM.with_borrow_mut(|random| draw(random.as_mut().expect("this thread plays a scenario")))
}

// SAFETY: it has the signature and the contract of clock_gettime(2).
#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: libc::clockid_t, result: *mut libc::timespec) -> c_int {
    let time = match (ELAPSED.get(), clock) {
        (Some(_), libc::CLOCK_REALTIME) => realtime(),
        (Some(elapsed), _) => UPTIME + elapsed,
        (None, _) => {
            // SAFETY: the caller's arguments are those of the system call.
            return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, result) } as c_int;
        }
    };
    let time = libc::timespec { tv_sec: time.as_secs() as _, tv_nsec: time.subsec_nanos().into() };
    // SAFETY: the caller passes a writable timespec.
    unsafe { result.write(time) };
    0
}

// SAFETY: it has the signature and the contract of getrandom(2).
#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
    if ELAPSED.get().is_none() {
        // SAFETY: the caller's arguments are those of the system call.
        return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) } as isize;
    }
    let bytes: Vec<u8> = random(|random| (0..length).map(|_| random.random()).collect());
    // SAFETY: the caller passes `length` writable bytes.
    unsafe {
        buffer.cast::<u8>().copy_from_nonoverlapping(bytes.as_ptr(), length);
    }
    length as isize
}
