//! The queue of lines, and the thread that writes them.

use std::{
    os::fd::AsFd,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
        mpsc::{Receiver, SyncSender, sync_channel},
    },
    thread,
    time::{Duration, Instant},
};

use rustix::{
    event::{PollFd, PollFlags, poll},
    io::{Errno, write},
};
use tracing::Level;

use super::{
    LOST,
    record::{Format, LogLine},
};

/// How often an exiting program checks whether the queue is empty.
const CHECK_INTERVAL: Duration = Duration::from_millis(2);

/// The lines that wait to be written.
pub struct Queue {
    lines: SyncSender<String>,
    /// Number of lines that are not written yet.
    waiting: Arc<AtomicUsize>,
}

/// Writes the lines of the queue.
pub struct Writer {
    lines: Receiver<String>,
    waiting: Arc<AtomicUsize>,
    format: Format,
    /// How many lost lines the log has reported.
    reported: u64,
}

/// Returns both ends of a queue for this many lines.
pub fn new(lines: usize, format: Format) -> (Queue, Writer) {
    let (sender, receiver) = sync_channel(lines);
    let waiting = Arc::default();
    let queue = Queue { lines: sender, waiting: Arc::clone(&waiting) };
    let writer = Writer { lines: receiver, waiting, format, reported: LOST.get() };
    (queue, writer)
}

impl Queue {
    /// Queues a line, or counts it as lost. Never waits.
    pub fn push(&self, line: String) {
        self.waiting.fetch_add(1, SeqCst);
        if self.lines.try_send(line).is_err() {
            self.waiting.fetch_sub(1, SeqCst);
            LOST.inc();
        }
    }

    /// Waits until all lines are written or lost, or until the limit.
    pub fn wait(&self, limit: Option<Duration>) {
        let begin = Instant::now();
        while self.waiting.load(SeqCst) > 0 && limit.is_none_or(|limit| begin.elapsed() < limit) {
            thread::sleep(CHECK_INTERVAL);
        }
    }
}

impl Writer {
    /// Writes lines until the queue is dropped. Reports lost lines as soon as it can write again.
    pub fn run(mut self, out: impl AsFd) {
        let mut torn = false;
        for line in crate::supervisor::messages(&self.lines) {
            let lost = LOST.get() - self.reported;
            if lost > 0 {
                let text = format!("{lost} lines of the log were lost here");
                let record = LogLine::new(self.format, Level::WARN).message(&text);
                if write_line(&out, &record.finish(), &mut torn).is_ok() {
                    self.reported += lost;
                }
            }
            if write_line(&out, &line, &mut torn).is_err() {
                LOST.inc();
            }
            self.waiting.fetch_sub(1, SeqCst);
        }
    }
}

/// Writes a line. `torn` records that the previous line was only partly written, for example on a full disk; this line then begins
/// with a line break.
fn write_line(out: &impl AsFd, line: &str, torn: &mut bool) -> Result<(), Errno> {
    let line = [if *torn { "\n" } else { "" }, line].concat();
    let mut rest = line.as_bytes();
    while !rest.is_empty() {
        match write(out, rest) {
            Ok(written) => {
                rest = &rest[written..];
                *torn = !rest.is_empty();
            }
            Err(Errno::INTR) => {}
            // Another program has made the shared pipe or terminal non-blocking.
            Err(Errno::AGAIN) => {
                poll(&mut [PollFd::new(out, PollFlags::OUT)], None)?;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{
        fs::File,
        io::{BufRead as _, BufReader, pipe},
        os::fd::OwnedFd,
    };

    use rustix::pipe::fcntl_setpipe_size;

    use super::*;

    /// More lines than fit into the queue; each is longer than the pipe.
    const LINES: usize = 20;

    #[test]
    fn blocked_reader_delays_nothing_and_learns_what_was_lost() {
        let (reader, full) = pipe().unwrap();
        fcntl_setpipe_size(&full, 4096).unwrap();
        let (queue, writer) = new(4, Format::Logfmt);
        let writing = thread::spawn(move || writer.run(full));
        for i in 0..LINES {
            queue.push(format!("line {i} {}\n", "x".repeat(5000)));
        }
        let before = Instant::now();
        queue.wait(Some(Duration::from_millis(20)));
        assert!(before.elapsed() >= Duration::from_millis(20), "not all is written");

        let reading = thread::spawn(move || {
            let lines = BufReader::new(reader).lines();
            lines.map(Result::unwrap).collect::<Vec<_>>()
        });
        queue.wait(None);
        queue.push("the last\n".into());
        queue.wait(None);
        drop(queue);
        writing.join().unwrap();
        let lines = reading.join().unwrap();
        assert!(lines.len() < LINES, "some were lost");
        let reported = |line: &String| line.contains("lines of the log were lost");
        assert!(lines.iter().any(reported));
        assert_eq!(lines.last().unwrap(), "the last");
    }

    #[test]
    fn failed_writes_are_counted() {
        let (reader, closed) = pipe().unwrap();
        drop(reader);
        let full = File::options().write(true).open("/dev/full").unwrap();
        for out in [OwnedFd::from(closed), full.into()] {
            let before = LOST.get();
            let (queue, writer) = new(4, Format::Logfmt);
            let writing = thread::spawn(move || writer.run(out));
            queue.push("a line\n".into());
            queue.wait(None);
            assert!(LOST.get() > before);
            drop(queue);
            writing.join().unwrap();
        }
    }
}
