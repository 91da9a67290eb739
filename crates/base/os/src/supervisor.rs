//! Supervises long-lived threads and tasks, for death and for progress.
//!
//! A thread from [`spawn`] must call [`progress`] at least every [`MAX_WAIT`], even when idle. A
//! loop that forgets the call is reported as stalled, so the mistake cannot go unnoticed.

use std::{
    cell::OnceCell,
    fmt, io,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
        mpsc::{Receiver, RecvTimeoutError},
    },
    thread,
    time::{Duration, Instant},
};

use heartprobe_time::Moment;

use crate::{
    clock, simulation,
    threads::{self, Thread},
};

/// How long an idle thread may wait before it reports progress.
pub const MAX_WAIT: Duration = Duration::from_secs(5);

/// A thread without progress for this long is stalled.
const STALL: Duration = Duration::from_secs(30);

static PULSES: Mutex<Vec<Weak<Pulse>>> = Mutex::new(Vec::new());

thread_local! {
    static OWN: OnceCell<Arc<Pulse>> = const { OnceCell::new() };
}

tokio::task_local! {
    static OWN_TASK: Arc<Pulse>;
}

/// What the failure of a thread means.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// Nobody would be paged, so the process is unhealthy and must be restarted.
    Vital,
    /// Pages still go out, so an incident reports the failure. Threads that wait for a disk or a
    /// server belong here, because a restart would not help them.
    Auxiliary,
}

/// A thread or task that has stalled or panicked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the thread.
    pub name: &'static str,
    /// What the failure means.
    pub duty: Duty,
    /// Whether the thread has panicked, and so cannot recover.
    pub has_panicked: bool,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.has_panicked { "panicked" } else { "stalled" };
        write!(f, "thread {} has {verb}", self.name)
    }
}

struct Pulse {
    name: &'static str,
    duty: Duty,
    /// The [`Moment`] of the last progress.
    last: AtomicU64,
    has_panicked: AtomicBool,
}

impl Pulse {
    fn beat(&self, at: Moment) {
        self.last.store(at.0, Relaxed);
    }
}

/// Keeps a pulse supervised until its work returns.
struct Registration(Arc<Pulse>);

impl Registration {
    fn new(name: &'static str, duty: Duty) -> Self {
        let pulse = Arc::new(Pulse {
            name,
            duty,
            last: clock::monotonic().0.into(),
            has_panicked: false.into(),
        });
        // Simulated monitors share this list, and would report each other's paused threads.
        if simulation::os().is_some() {
            return Self(pulse);
        }
        let mut pulses = pulses();
        pulses.retain(|pulse| pulse.strong_count() > 0);
        pulses.push(Arc::downgrade(&pulse));
        Self(pulse)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        if thread::panicking() {
            self.0.has_panicked.store(true, Relaxed);
            // The failure stays listed for the life of the process.
            std::mem::forget(self.0.clone());
        }
    }
}

fn pulses() -> MutexGuard<'static, Vec<Weak<Pulse>>> {
    PULSES.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Starts a supervised thread.
///
/// # Errors
/// If no thread can be started.
pub fn spawn(
    name: &'static str,
    duty: Duty,
    run: impl FnOnce() + Send + 'static,
) -> io::Result<Thread> {
    let registration = Registration::new(name, duty);
    threads::spawn(name, move || {
        let _ = OWN.with(|slot| slot.set(registration.0.clone()));
        run();
        drop(registration);
    })
}

/// Notes that the calling thread or [`periodic`] task makes progress.
pub fn progress() {
    let now = clock::monotonic();
    let _ = OWN_TASK.try_with(|pulse| pulse.beat(now));
    idle_until(now);
}

/// Announces that the calling thread will sleep, at most until `moment`.
pub fn idle_until(moment: Moment) {
    OWN.with(|slot| {
        if let Some(pulse) = slot.get() {
            pulse.beat(moment);
        }
    });
}

/// Works like [`Receiver::recv_timeout`], and reports progress while it waits.
///
/// # Errors
/// If the time has passed, or the channel is closed.
pub fn receive<M>(inbox: &Receiver<M>, timeout: Duration) -> Result<M, RecvTimeoutError> {
    let began = Instant::now();
    loop {
        let rest = timeout.saturating_sub(began.elapsed());
        let received = threads::receive(inbox, rest.min(MAX_WAIT));
        progress();
        if rest <= MAX_WAIT || !matches!(received, Err(RecvTimeoutError::Timeout)) {
            return received;
        }
    }
}

/// Returns the messages of a channel until it closes, and reports progress while it waits.
pub fn messages<M>(inbox: &Receiver<M>) -> impl Iterator<Item = M> {
    std::iter::from_fn(move || receive(inbox, Duration::MAX).ok())
}

/// Runs the main future of a supervised thread, which makes progress while its event loop turns.
pub async fn with_progress<T>(work: impl Future<Output = T>) -> T {
    with_ticks(work, progress).await
}

/// Runs the main future of a supervised thread on that thread's event loop.
pub fn block_on(runtime: &tokio::runtime::Runtime, work: impl Future<Output = ()> + 'static) {
    match simulation::os() {
        Some(os) => os.block_on(Box::pin(work)),
        None => runtime.block_on(with_progress(work)),
    }
}

/// Supervises a task that must call [`progress`] like a thread, so that an `await` which never
/// returns is a stall.
pub async fn periodic<T>(name: &'static str, duty: Duty, work: impl Future<Output = T>) -> T {
    let registration = Registration::new(name, duty);
    OWN_TASK.scope(registration.0.clone(), Box::pin(work)).await
}

/// Supervises a task that may wait for input without limit. It makes progress while it is polled.
pub async fn task<T>(name: &'static str, duty: Duty, work: impl Future<Output = T>) -> T {
    let registration = Registration::new(name, duty);
    with_ticks(Box::pin(work), || registration.0.beat(clock::monotonic())).await
}

async fn with_ticks<T>(work: impl Future<Output = T>, tick: impl Fn()) -> T {
    let mut work = pin!(work);
    loop {
        match tokio::time::timeout(MAX_WAIT, &mut work).await {
            Ok(result) => return result,
            Err(_) => tick(),
        }
    }
}

/// Returns the threads and tasks that have failed at `now`, the vital ones first.
pub fn failures(now: Moment) -> Vec<Failure> {
    let failure = |pulse: &Weak<Pulse>| {
        let pulse = pulse.upgrade()?;
        let has_panicked = pulse.has_panicked.load(Relaxed);
        (has_panicked || now >= Moment(pulse.last.load(Relaxed)) + STALL).then_some(Failure {
            name: pulse.name,
            duty: pulse.duty,
            has_panicked,
        })
    };
    let mut failures: Vec<_> = pulses().iter().filter_map(failure).collect();
    failures.sort_by_key(|failure| (failure.duty != Duty::Vital, failure.name));
    failures.dedup();
    failures
}

/// Returns a current failure that stops pages.
pub fn vital_failure() -> Option<Failure> {
    let mut failures = failures(clock::monotonic()).into_iter();
    failures.find(|failure| failure.duty == Duty::Vital)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    fn failure_of(name: &str, now: Moment) -> Option<String> {
        let found = failures(now).into_iter().find(|one| one.name == name);
        found.map(|failure| failure.to_string())
    }

    #[test]
    fn thread_is_stalled_until_it_makes_progress_or_returns() {
        let (wake, woken) = mpsc::channel();
        let (confirm, confirmed) = mpsc::channel();
        let run = move || {
            for () in woken {
                progress();
                confirm.send(()).unwrap();
            }
        };
        let thread = spawn("slow", Duty::Auxiliary, run).unwrap();
        let later = clock::monotonic() + STALL;
        assert_eq!(failure_of("slow", later).unwrap(), "thread slow has stalled");
        wake.send(()).unwrap();
        confirmed.recv().unwrap();
        assert_eq!(failure_of("slow", later), None);
        drop(wake);
        thread.join().unwrap();
        assert_eq!(failure_of("slow", later + 100 * STALL), None);
    }

    #[tokio::test]
    async fn periodic_task_is_stalled_although_it_is_polled() {
        let work = async {
            let later = clock::monotonic() + STALL;
            tokio::spawn(async { progress() }).await.unwrap();
            assert!(failure_of("stuck", later).is_some());
            progress();
            assert_eq!(failure_of("stuck", later), None);
        };
        periodic("stuck", Duty::Auxiliary, work).await;
    }

    #[tokio::test]
    async fn panic_of_a_thread_or_task_stays_a_failure() {
        let thread = spawn("doomed", Duty::Auxiliary, || panic!("on purpose"));
        thread.unwrap().join().unwrap_err();
        let doomed = task::<()>("pager", Duty::Vital, async { panic!("on purpose") });
        tokio::spawn(doomed).await.unwrap_err();
        let failure = failure_of("doomed", clock::monotonic());
        assert_eq!(failure.unwrap(), "thread doomed has panicked");
        assert_eq!(vital_failure().unwrap().name, "pager");
    }
}
