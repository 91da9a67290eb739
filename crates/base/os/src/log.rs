//! The log, on standard error: a bounded queue, and a thread that writes. Logging never waits, even if standard error is a full
//! disk, a closed pipe, or a pipe whose reader hangs.

mod held;
mod record;
mod writer;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    env,
    io::{self, Write as _},
    mem,
    os::fd::AsFd,
    panic,
    sync::{
        LazyLock, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use prometheus::IntCounter;
use tracing::Level;
use tracing_subscriber::{
    EnvFilter, Layer, layer::SubscriberExt as _, registry, util::SubscriberInitExt as _,
};

use self::{
    held::HeldWarnings,
    record::{Format, LogLine, journal_prefix},
    writer::Queue,
};
use crate::{
    privileges,
    stdout::printable,
    supervisor::{self, Duty},
};

/// Lines that were lost because the queue was full or standard error could not be written.
pub static LOST: LazyLock<IntCounter> = LazyLock::new(|| {
    IntCounter::new(
        "heartprobe_log_lines_lost_total",
        "Lines of the log that could not be written.",
    )
    .expect("a valid name")
});

/// The maximum number of lines that wait to be written.
const LINES: usize = 1024;

/// How long an exiting daemon waits for its log to be written.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

static LOG: OnceLock<Log> = OnceLock::new();

static IS_MUTED: AtomicBool = AtomicBool::new(false);

struct Log {
    format: Format,
    queue: Queue,
    close_timeout: Option<Duration>,
    /// Says by a module's path whether its warnings are held.
    is_held: OnceLock<fn(&str) -> bool>,
    held: Mutex<HeldWarnings>,
}

impl Log {
    fn held(&self) -> MutexGuard<'_, HeldWarnings> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Options for the log of a daemon.
#[derive(Clone, Copy, Debug, Default, clap::Args)]
pub struct LogOptions {
    /// Format of the log
    #[arg(long = "log.format", value_name = "FORMAT", value_enum, default_value_t)]
    format: Format,

    /// Minimum severity to log [default: info, or what RUST_LOG says]
    #[arg(long = "log.level", value_name = "LEVEL", value_enum)]
    level: Option<Severity>,
}

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Severity {
    Debug,
    Info,
    Warn,
    Error,
}

impl LogOptions {
    /// Returns the format to use. `logfmt` has a variant for systemd's journal.
    fn format(self) -> Format {
        let stream = env::var("JOURNAL_STREAM").unwrap_or_default();
        match self.format {
            Format::Logfmt if is_journal(&stream, io::stderr()) => Format::Journal,
            format => format,
        }
    }

    /// Returns the filter for events. The level `debug` applies only to heartprobe's own crates.
    fn filter(self) -> EnvFilter {
        let words = match self.level {
            None => env::var(EnvFilter::DEFAULT_ENV).unwrap_or_default(),
            Some(Severity::Debug) => "info,heartprobe=debug".into(),
            Some(Severity::Info) => "info".into(),
            Some(Severity::Warn) => "warn".into(),
            Some(Severity::Error) => "error".into(),
        };
        let words = if words.is_empty() { "info" } else { &words };
        // The DNS library logs each forged answer, so anybody could flood the log.
        EnvFilter::builder().parse_lossy(format!("hickory=off,{words}"))
    }
}

/// Returns whether `out` is connected to systemd's journal. `stream` is the variable `JOURNAL_STREAM`, which holds the journal's
/// device and inode (systemd.exec(5)).
fn is_journal(stream: &str, out: impl AsFd) -> bool {
    rustix::fs::fstat(out).is_ok_and(|stat| format!("{}:{}", stat.st_dev, stat.st_ino) == stream)
}

/// Starts the log. Daemons pass their options; commands that run in a terminal pass `None`.
///
/// # Errors
/// If no thread can be started.
pub fn start(daemon: Option<LogOptions>) -> io::Result<()> {
    let options = daemon.unwrap_or_default();
    let format = options.format();
    let (queue, writer) = writer::new(LINES, format);
    supervisor::spawn("log", Duty::Auxiliary, move || {
        privileges::drop_capabilities();
        writer.run(io::stderr());
    })?;
    let log = Log {
        format,
        queue,
        close_timeout: daemon.map(|_| CLOSE_TIMEOUT),
        is_held: OnceLock::new(),
        held: Mutex::default(),
    };
    if LOG.set(log).is_ok() {
        let registry = registry().with(options.filter());
        registry.with(LogLayer).init();
    }
    if daemon.is_some() {
        panic::set_hook(Box::new(|panic| {
            let trace = Backtrace::capture();
            if trace.status() == BacktraceStatus::Captured {
                tracing::error!("{panic}\n{trace}");
            } else {
                tracing::error!("{panic}");
            }
            // The process may end at once.
            finish();
        }));
    }
    Ok(())
}

/// Logs a fatal error: as plain text for people and editors, or as an event if the format is JSON.
pub fn fatal(text: &str) {
    let Some(log) = LOG.get() else {
        let _ = writeln!(io::stderr(), "{}", printable(text));
        return;
    };
    log.queue.push(match log.format {
        Format::Logfmt => printable(text) + "\n",
        Format::Journal => {
            let lines = printable(text);
            let lines = lines.lines().map(|line| [journal_prefix(Level::ERROR), line, "\n"]);
            lines.flatten().collect()
        }
        Format::Json => LogLine::new(log.format, Level::ERROR).message(text).finish(),
    });
}

/// Discards all further events, which would overwrite a command's screen. [`fatal`] still prints,
/// and [`hold_warnings`] still holds.
pub fn mute() {
    IS_MUTED.store(true, Relaxed);
    if let Some(log) = LOG.get() {
        log.queue.wait(log.close_timeout);
    }
}

/// Holds back warnings and errors until [`finish`], if `is_held` accepts the path of their module.
pub fn hold_warnings(is_held: fn(&str) -> bool) {
    if let Some(log) = LOG.get() {
        log.is_held.get_or_init(|| is_held);
    }
}

/// Returns the message of the newest warning that is held back.
pub fn last_held_warning() -> Option<String> {
    LOG.get()?.held().last_message.as_ref().map(printable)
}

/// Waits until all lines are written, also the held ones. A daemon waits half a second at most.
pub fn finish() {
    if let Some(log) = LOG.get() {
        let held = mem::take(&mut *log.held());
        for line in held.into_lines(log.format) {
            log.queue.push(line);
        }
        log.queue.wait(log.close_timeout);
    }
}

/// Writes a line for each event.
struct LogLayer;

impl<S: tracing::Subscriber> Layer<S> for LogLayer {
    fn on_event(&self, event: &tracing::Event<'_>, _: tracing_subscriber::layer::Context<'_, S>) {
        let Some(log) = LOG.get() else { return };
        let level = *event.metadata().level();
        let module = event.metadata().target();
        let line = || {
            let mut record = LogLine::new(log.format, level);
            event.record(&mut record);
            record.finish()
        };
        if level <= Level::WARN && log.is_held.get().is_some_and(|is_held| is_held(module)) {
            let line = line();
            let message = held::message(event);
            let mut held = log.held();
            held.push(line);
            held.last_message = message;
        } else if !IS_MUTED.load(Relaxed) {
            log.queue.push(line());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn journal_is_recognised_by_device_and_inode() {
        let (_reader, pipe) = io::pipe().unwrap();
        let stat = rustix::fs::fstat(&pipe).unwrap();
        let stream = format!("{}:{}", stat.st_dev, stat.st_ino);
        assert!(is_journal(&stream, &pipe));
        assert!(!is_journal(&stream, io::stderr()));
        assert!(!is_journal("", &pipe));
    }
}
