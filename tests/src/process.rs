//! A process under test: started inside a namespace, its output kept, killed by its id when it is dropped.

use std::{
    io::{BufRead, BufReader, Read},
    mem,
    process::{Child, Command, ExitStatus, Stdio},
    sync::{Arc, Mutex, mpsc},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use heartprobe_net::namespace::kill_with_thread;
use heartprobe_rig::monitor::{self, terminate};
use rustix::process::{Pid, Signal, kill_process};

use crate::{net::Namespace, worker::locked};

/// A running process.
#[derive(Debug)]
pub struct Process {
    child: Child,
    stdout: Lines,
    stderr: Lines,
    readers: Vec<JoinHandle<()>>,
    has_children: bool,
    /// Keeps the thread alive that started it.
    parent: Option<mpsc::Sender<()>>,
}

/// What a process has printed so far.
#[derive(Clone, Debug, Default)]
struct Lines(Arc<Mutex<String>>);

impl Process {
    /// Starts the command inside the namespace. It ends with this process, even if that is killed.
    pub fn start(namespace: &Namespace, command: &mut Command) -> Self {
        kill_with_thread(command);
        let namespace = namespace.clone();
        let mut lent = mem::replace(command, Command::new(""));
        let (started, result) = mpsc::channel();
        let parent = move || {
            let mut process = Self::start_here(&mut lent);
            let (alive, dropped) = mpsc::channel();
            process.parent = Some(alive);
            let _ = started.send((process, lent));
            let _ = dropped.recv();
        };
        thread::spawn(move || namespace.enter(parent));
        let (process, lent) = result.recv().expect("the command starts");
        *command = lent;
        process
    }

    /// Starts the command beside this process, without a network of its own: for what speaks over loopback alone.
    pub fn start_here(command: &mut Command) -> Self {
        Self::start_with_log(command, Stdio::piped())
    }

    /// Returns the same, with this as standard error.
    pub fn start_with_log(command: &mut Command, log: impl Into<Stdio>) -> Self {
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .unwrap_or_else(|error| panic!("{command:?}: {error}"));
        let [stdout, stderr] = [Lines::default(), Lines::default()];
        let readers = [
            child.stdout.take().map(|pipe| stdout.follow(pipe)),
            child.stderr.take().map(|pipe| stderr.follow(pipe)),
        ];
        Self {
            child,
            stdout,
            stderr,
            readers: readers.into_iter().flatten().collect(),
            has_children: false,
            parent: None,
        }
    }

    /// Returns the same, which is asked to end before it is killed: it has to end processes of its own.
    #[must_use]
    pub fn with_children(mut self) -> Self {
        self.has_children = true;
        self
    }

    /// Returns what it has printed to its standard output so far.
    pub fn stdout(&self) -> String {
        self.stdout.so_far()
    }

    /// Returns what it has printed to its standard error so far.
    pub fn stderr(&self) -> String {
        self.stderr.so_far()
    }

    /// Its process id.
    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal.
    pub fn signal(&self, signal: Signal) {
        let pid = Pid::from_child(&self.child);
        kill_process(pid, signal)
            .expect("the process is a child of this one, and not waited for yet");
    }

    /// Returns how it ended, if it has; all that it printed has been read then.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.child.try_wait().expect("a child can be waited for")?;
        for reader in self.readers.drain(..) {
            // Its panic has been printed already.
            let _ = reader.join();
        }
        Some(status)
    }

    /// Waits for its end; panics with its output if it has not come in time.
    pub fn exit(&mut self, within: Duration) -> ExitStatus {
        poll(within, || self.ended()).unwrap_or_else(|| {
            panic!(
                "still running after {within:?}; it printed:\n{}{}",
                self.stdout(),
                self.stderr()
            )
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.has_children {
            let _ = terminate(&mut self.child);
        }
        // A process that has already ended is not a failure.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Lines {
    /// Reads along on a thread of its own, so that the process never blocks on a full pipe.
    fn follow(&self, pipe: impl Read + Send + 'static) -> JoinHandle<()> {
        let to = self.clone();
        thread::spawn(move || {
            let mut from = BufReader::new(pipe);
            let mut line = Vec::new();
            while from.read_until(b'\n', &mut line).is_ok_and(|length| length > 0) {
                locked(&to.0).push_str(&String::from_utf8_lossy(&line));
                line.clear();
            }
        })
    }

    fn so_far(&self) -> String {
        locked(&self.0).clone()
    }
}

/// Waits until `condition` holds, and returns whether it did in time.
#[must_use]
pub fn eventually(within: Duration, mut condition: impl FnMut() -> bool) -> bool {
    poll(within, || condition().then_some(())).is_some()
}

/// Calls `check` until it returns a value; `None` if it returned none in time.
///
/// Scraping a daemon 50 times a second loads a core, so the pauses grow during a long wait.
pub fn poll<T>(within: Duration, mut check: impl FnMut() -> Option<T>) -> Option<T> {
    const MAX_PAUSE: Duration = Duration::from_millis(200);
    let started = Instant::now();
    monitor::poll(within, || {
        thread::sleep((started.elapsed() / 20).min(MAX_PAUSE));
        check()
    })
}
