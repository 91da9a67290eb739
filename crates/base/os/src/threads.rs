//! Runs blocking work on separate threads. Tokio's `spawn_blocking` panics if the system allows no more threads, and never frees
//! the work.
//!
//! Discovery, scrapes, incidents, actions, the history of events and the cluster have at least the
//! priority of ordinary processes. Reloads, API searches, password checks of suspect clients and
//! scrapes of only the details run ten nice levels below the pings.

mod blocking;

use std::{
    cell::OnceCell,
    io,
    marker::PhantomData,
    net::{SocketAddr, ToSocketAddrs as _},
    sync::{Arc, Weak},
};

use rustix::{
    process::{getpid, getpriority_process, setpriority_process},
    thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity},
};
use tokio::sync::{Semaphore, oneshot};

pub use self::blocking::{Thread, receive, sleep, spawn};

/// Limits concurrent [searches](run_in_turn) through a whole fleet.
pub static SEARCHES: Semaphore = Semaphore::const_new(2);

/// The nice value (sched(7)) of background threads, relative to probers. They get a ninth of a prober's time on a busy CPU.
const NICENESS: i32 = 10;

thread_local! {
    /// Set on threads of [`run_in_turn`]. It can be upgraded while the caller still waits for the result.
    static CALLER: OnceCell<Weak<()>> = const { OnceCell::new() };
}

/// Joins a thread when dropped. Declare it after the field whose drop stops the thread.
#[derive(Debug)]
pub struct OwnedThread(Option<Thread>);

impl OwnedThread {
    /// Returns whether the thread has returned or panicked.
    pub fn has_ended(&self) -> bool {
        self.0.as_ref().is_none_or(Thread::is_finished)
    }
}

impl From<Thread> for OwnedThread {
    fn from(thread: Thread) -> Self {
        Self(Some(thread))
    }
}

impl Drop for OwnedThread {
    fn drop(&mut self) {
        // A panic has been logged.
        let _ = self.0.take().map(Thread::join);
    }
}

/// Gives the calling thread a lower priority than the probers. On a busy machine the thread can
/// starve, so no page may depend on it: see [`yield_to_probers`].
pub fn lower_priority() {
    set_niceness(|probers| probers + NICENESS);
}

/// Lowers the calling thread's priority, but not below that of ordinary processes. For threads that
/// a page depends on. It has an effect only if the monitor was started at a raised priority.
pub fn yield_to_probers() {
    set_niceness(|probers| 0.clamp(probers, probers + NICENESS));
}

/// Derives the calling thread's nice value from that of the main thread, which the probers inherit.
fn set_niceness(derive: fn(i32) -> i32) {
    if crate::simulation::os().is_some() {
        return;
    }
    // If this fails, the thread merely keeps its priority.
    let _ = getpriority_process(Some(getpid()))
        .and_then(|probers| setpriority_process(None, derive(probers)));
}

/// Starts work that continues even if nobody waits for its result.
///
/// # Errors
/// If no thread can be started.
pub fn start<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    let started = spawn("blocking", move || drop(done.send(work())));
    started.map_err(|error| {
        let advice = "raise the limit of processes and threads (TasksMax, ulimit -u)";
        let text = format!("cannot start a thread: {error}; {advice}");
        io::Error::new(error.kind(), text)
    })?;
    Ok(result)
}

/// Runs work, and waits for its result.
///
/// # Errors
/// If no thread can be started, or the work panics.
pub async fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> io::Result<T> {
    let result = start(work)?.await;
    result.map_err(|_| io::Error::other("the thread panicked"))
}

/// Works like [`run`], for slow work that any client can request. `places` limits how many run at once, and further callers wait. Work
/// that hangs keeps its permit, even after its caller has gone.
pub async fn run_in_turn<T: Send + 'static>(
    places: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let place = places.acquire().await.map_err(io::Error::other)?;
    let waiting = Arc::new(());
    let caller = Arc::downgrade(&waiting);
    run(move || {
        let _place = place;
        let _ = CALLER.with(|cell| cell.set(caller));
        work()
    })
    .await
}

/// Works like [`run_in_turn`], at a [lower priority](lower_priority).
///
/// # Errors
/// As [`run`].
pub async fn run_at_low_priority<T: Send + 'static>(
    places: &'static Semaphore,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<T> {
    let lowered = move || {
        lower_priority();
        work()
    };
    run_in_turn(places, lowered).await
}

/// Returns whether the caller of the surrounding [`run_in_turn`] has stopped waiting. Long loops use this to end early.
pub fn is_abandoned() -> bool {
    CALLER.with(|cell| cell.get().is_some_and(|caller| caller.strong_count() == 0))
}

/// Resolves a name with the system's resolver.
///
/// # Errors
/// If there is no address, or as [`run`].
pub async fn look_up(name: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    let name = name.to_owned();
    let found = run(move || (&*name, port).to_socket_addrs().map(Iterator::collect));
    found.await.flatten()
}

/// Binds the calling thread to a CPU.
///
/// # Errors
/// If the CPU does not exist, or this process may not use it.
pub fn bind(cpu: u32) -> io::Result<()> {
    bind_to([cpu])
}

/// Pins the calling thread to its current CPU. Dropping this restores the former affinity.
#[derive(Debug)]
pub struct CpuPin {
    former: CpuSet,
    /// It must be dropped by the same thread.
    _not_send: PhantomData<*const ()>,
}

impl CpuPin {
    /// Pins the calling thread.
    ///
    /// # Errors
    /// If this process may not choose its CPUs.
    pub fn here() -> io::Result<Self> {
        let former = sched_getaffinity(None)?;
        bind(sched_getcpu() as u32)?;
        Ok(Self { former, _not_send: PhantomData })
    }
}

impl Drop for CpuPin {
    fn drop(&mut self) {
        // It fails only if the process has lost all of these CPUs; the kernel has then chosen others.
        let _ = sched_setaffinity(None, &self.former);
    }
}

/// Restricts the calling thread to those of its CPUs whose numbers are below `limit`.
///
/// # Errors
/// If it has none of them.
pub fn keep_below(limit: u32) -> io::Result<()> {
    bind_to(cpus()?.into_iter().filter(|&cpu| cpu < limit))
}

/// Resets the calling thread's CPU affinity to that of the main thread.
///
/// # Errors
/// If this process may not choose its CPUs.
pub fn unbind() -> io::Result<()> {
    let all = sched_getaffinity(Some(getpid()))?;
    Ok(sched_setaffinity(None, &all)?)
}

fn bind_to(cpus: impl IntoIterator<Item = u32>) -> io::Result<()> {
    let mut set = CpuSet::new();
    let cpus = cpus.into_iter().map(|cpu| cpu as usize);
    for cpu in cpus.filter(|&cpu| cpu < CpuSet::MAX_CPU) {
        set.set(cpu);
    }
    Ok(sched_setaffinity(None, &set)?)
}

/// Returns the CPUs that the calling thread may use.
///
/// # Errors
/// If the system does not report them.
pub fn cpus() -> io::Result<Vec<u32>> {
    let cpus = sched_getaffinity(None)?;
    let numbers = (0..CpuSet::MAX_CPU).filter(|&cpu| cpus.is_set(cpu));
    Ok(numbers.map(|cpu| cpu as u32).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pinned_thread_gets_its_cpus_back() {
        let all = cpus().unwrap();
        let pin = CpuPin::here().unwrap();
        assert_eq!(cpus().unwrap(), [sched_getcpu() as u32]);
        drop(pin);
        assert_eq!(cpus().unwrap(), all);
    }

    #[test]
    fn thread_keeps_below_a_cpu() {
        let restricted = std::thread::spawn(|| {
            let all = cpus().unwrap();
            keep_below(all[0]).unwrap_err();
            assert_eq!(cpus().unwrap(), all);
            keep_below(all[0] + 1).unwrap();
            assert_eq!(cpus().unwrap(), all[..1]);
        });
        restricted.join().unwrap();
    }
}
