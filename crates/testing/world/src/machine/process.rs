//! A simulated process. Its threads are coroutines that take turns in a seeded order, and all its
//! tasks share one event loop.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    collections::BTreeMap,
    io,
    os::fd::RawFd,
    pin::Pin,
    ptr::NonNull,
    rc::Rc,
    time::Duration,
};

use corosensei::{Coroutine, CoroutineResult, Yielder};
use heartprobe_os::simulation::{self, SimulatedOs};
use heartprobe_time::{Moment, nanos};
use rand::{
    RngExt as _,
    seq::{IndexedRandom as _, SliceRandom as _},
};
use tokio::{
    runtime::{Builder, Runtime},
    task::{JoinHandle, LocalSet, yield_now},
};

use super::clock;

/// How long a write takes, ms. Each write draws one of these.
const DISK_DELAYS: [u64; 4] = [0, 0, 0, 200];

pub struct Process {
    pub os: Rc<Os>,
    runtime: Runtime,
}

#[derive(Default)]
pub struct Os {
    tasks: LocalSet,
    threads: RefCell<Vec<Coroutine<(), (), ()>>>,
    /// How the running thread suspends itself; `None` while the event loop runs.
    running: Cell<Option<NonNull<Yielder<(), ()>>>>,
    /// Whether each descriptor that was ever polled is readable.
    readable: RefCell<BTreeMap<RawFd, bool>>,
    is_disk_full: Cell<bool>,
    devices: Vec<Box<dyn Any>>,
}

impl Process {
    pub fn new(devices: Vec<Box<dyn Any>>) -> Self {
        // Without the driver for I/O, a task that opens a real socket panics.
        let runtime = Builder::new_current_thread().enable_time().build();
        Self {
            os: Rc::new(Os { devices, ..Os::default() }),
            runtime: runtime.expect("an event loop needs no resources"),
        }
    }

    pub fn spawn_main(&self, main: impl Future<Output = ()> + 'static) -> JoinHandle<()> {
        self.os.tasks.spawn_local(main)
    }

    pub fn enter<T>(&self, work: impl FnOnce() -> T) -> T {
        simulation::enter(self.os.clone(), work)
    }

    /// Gives each thread and the event loop one turn.
    pub fn run(&self) {
        self.enter(|| {
            let mut threads = self.os.threads.take();
            clock::random(|random| threads.shuffle(random));
            threads.retain_mut(|thread| thread.resume(()) == CoroutineResult::Yield(()));
            self.os.threads.borrow_mut().append(&mut threads);
            // The first yield fires the timers, and the second runs the tasks that they wake.
            self.os.tasks.block_on(&self.runtime, async {
                yield_now().await;
                yield_now().await;
            });
        });
    }

    pub fn set_disk_full(&self, is_full: bool) {
        self.os.is_disk_full.set(is_full);
    }

    pub fn notify_file_watches(&self) {
        for is_readable in self.os.readable.borrow_mut().values_mut() {
            *is_readable = true;
        }
    }
}

impl SimulatedOs for Os {
    fn monotonic(&self) -> Moment {
        clock::monotonic()
    }

    fn realtime(&self) -> u64 {
        nanos(clock::realtime())
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        clock::random(|random| bytes.fill_with(|| random.random()));
    }

    fn spawn(self: Rc<Self>, run: Box<dyn FnOnce()>) {
        let os = self.clone();
        self.threads.borrow_mut().push(Coroutine::new(move |yielder, ()| {
            os.running.set(Some(NonNull::from(yielder)));
            run();
            os.running.set(None);
        }));
    }

    fn block_on(&self, task: Pin<Box<dyn Future<Output = ()>>>) {
        let task = self.tasks.spawn_local(task);
        self.wait(Duration::MAX, &mut || task.is_finished());
    }

    fn wait(&self, timeout: Duration, is_ready: &mut dyn FnMut() -> bool) {
        let deadline = clock::elapsed().saturating_add(timeout);
        while !is_ready() && clock::elapsed() < deadline {
            let yielder = self.running.take().expect("a task must not block the event loop");
            // SAFETY: `running` is set only while its coroutine runs, whose yielder is valid then.
            unsafe { yielder.as_ref() }.suspend(());
            self.running.set(Some(yielder));
        }
    }

    fn set_readable(&self, descriptor: RawFd, is_readable: bool) -> bool {
        self.readable.borrow_mut().insert(descriptor, is_readable) == Some(true)
    }

    fn sync_file(&self) -> io::Result<()> {
        if self.running.get().is_some() {
            let delay = clock::random(|random| DISK_DELAYS.choose(random).copied());
            self.wait(Duration::from_millis(delay.unwrap_or(0)), &mut || false);
        }
        if self.is_disk_full.get() {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn devices(&self) -> &[Box<dyn Any>] {
        &self.devices
    }
}
