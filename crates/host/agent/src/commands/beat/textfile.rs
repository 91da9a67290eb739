//! Writes a file of metrics for the textfile collector of Prometheus' node exporter: beats and acks of all runs.

use std::{
    collections::BTreeMap,
    fmt::Write as _,
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

use heartprobe_os::files;
use rustix::{
    fs::{FlockOperation, flock},
    io::Errno,
};

const SENT: &str = "heartprobe_beat_sent_total";
const ACKED: &str = "heartprobe_beat_acked_total";
const LAST_ACK: &str = "heartprobe_beat_last_ack_timestamp_seconds";

/// How long to wait for another run that writes the same file, and how often to check.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);
const LOCK_INTERVAL: Duration = Duration::from_millis(2);

/// The beats of one monitor.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BeatCounts {
    /// Sent beats.
    pub sent: u64,
    /// Beats with an ack.
    pub acked: u64,
    /// When the last ack arrived, ns since the Unix epoch.
    pub last_ack: Option<u64>,
}

/// The file.
#[derive(Debug)]
pub struct Textfile {
    path: PathBuf,
    /// For each monitor: its labels, and the counts of this run that are already in the file.
    monitors: Vec<(String, BeatCounts)>,
    failing: bool,
}

impl Textfile {
    /// Continues the series in the file: a job that sends one beat each night is a new process each time, and its counters must
    /// not start again.
    pub fn new<'a>(
        path: &Path,
        service: &str,
        monitors: impl IntoIterator<Item = &'a str>,
    ) -> Self {
        let service = escape(service);
        let labels = |monitor| {
            let monitor = escape(monitor);
            format!("{{service=\"{service}\",monitor=\"{monitor}\"}}")
        };
        let monitors = monitors.into_iter().map(labels);
        Self {
            path: path.to_owned(),
            monitors: monitors.map(|labels| (labels, BeatCounts::default())).collect(),
            failing: false,
        }
    }

    /// Adds the new beats of this run; `counts` are in the order of the monitors. If the file cannot be written, that is logged
    /// once: beats matter more.
    pub fn write<'a>(&mut self, counts: impl IntoIterator<Item = &'a BeatCounts>) {
        let counts: Vec<BeatCounts> = counts.into_iter().copied().collect();
        let written = self.add(&counts);
        match &written {
            Ok(()) => {
                for ((_, saved), now) in self.monitors.iter_mut().zip(counts) {
                    *saved = now;
                }
            }
            Err(error) if !self.failing => {
                let path = self.path.display();
                tracing::warn!(%path, "cannot write {path}: {error}; choose another with --textfile");
            }
            Err(_) => {}
        }
        self.failing = written.is_err();
    }

    fn add(&self, counts: &[BeatCounts]) -> io::Result<()> {
        let _lock = lock(&self.path)?;
        let text = match fs::read_to_string(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => String::new(),
            text => text?,
        };
        let mut series = parse(&text)?;
        for ((labels, saved), now) in self.monitors.iter().zip(counts) {
            let all = series.entry(labels.clone()).or_default();
            all.sent += now.sent - saved.sent;
            all.acked += now.acked - saved.acked;
            all.last_ack = all.last_ack.max(now.last_ack);
        }
        // The collector may read it whatever the umask is.
        files::replace(&self.path, show(&series).as_bytes(), 0o644)
    }
}

/// Takes an exclusive lock against other runs, which lasts until the result is dropped.
///
/// The lock is on the folder, because the file itself is replaced on each write. On a file system without locks, writing goes ahead
/// unlocked.
fn lock(path: &Path) -> io::Result<Option<File>> {
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    let folder = File::open(folder.unwrap_or(Path::new(".")))?;
    let begun = Instant::now();
    loop {
        match flock(&folder, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => return Ok(Some(folder)),
            Err(Errno::WOULDBLOCK) if begun.elapsed() < LOCK_TIMEOUT => {
                thread::sleep(LOCK_INTERVAL);
            }
            Err(Errno::WOULDBLOCK) => return Err(Errno::WOULDBLOCK.into()),
            Err(_) => return Ok(None),
        }
    }
}

/// Parses the file, and returns the beats of each monitor by its labels.
///
/// # Errors
/// If the file contains anything else: metrics of other programs must not be overwritten.
fn parse(text: &str) -> io::Result<BTreeMap<String, BeatCounts>> {
    let mut series: BTreeMap<String, BeatCounts> = BTreeMap::new();
    let is_sample = |line: &&str| !line.is_empty() && !line.starts_with('#');
    for line in text.lines().filter(is_sample) {
        let Some((name, labels, value)) = sample(line) else {
            return Err(io::Error::other("it holds other metrics"));
        };
        let counts = series.entry(labels.to_owned()).or_default();
        match name {
            SENT => counts.sent = value.parse().unwrap_or_default(),
            ACKED => counts.acked = value.parse().unwrap_or_default(),
            _ => {
                let seconds = value.parse::<f64>().ok();
                counts.last_ack = seconds.map(|seconds| (seconds * 1e9) as u64);
            }
        }
    }
    Ok(series)
}

/// Returns name, labels and value of a line that [`show`] has written.
fn sample(line: &str) -> Option<(&str, &str, &str)> {
    let (series, value) = line.rsplit_once(' ')?;
    let (name, labels) = series.split_at(series.find('{')?);
    let is_ours = [SENT, ACKED, LAST_ACK].contains(&name) && labels.ends_with("\"}");
    is_ours.then_some((name, labels, value))
}

fn show(series: &BTreeMap<String, BeatCounts>) -> String {
    let mut text = String::new();
    let mut metric = |name, kind, help, value: &dyn Fn(&BeatCounts) -> Option<String>| {
        let _ = writeln!(text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (labels, counts) in series {
            if let Some(value) = value(counts) {
                let _ = writeln!(text, "{name}{labels} {value}");
            }
        }
    };
    metric(SENT, "counter", "Beats sent.", &|counts| Some(counts.sent.to_string()));
    metric(ACKED, "counter", "Beats that were acked.", &|counts| Some(counts.acked.to_string()));
    metric(LAST_ACK, "gauge", "When the last ack came.", &|counts| {
        Some(format!("{:.3}", counts.last_ack? as f64 / 1e9))
    });
    text
}

fn escape(value: &str) -> String {
    value.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n")
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn next_run_continues_the_counters() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("backup.prom");
        let first = BeatCounts { sent: 2, acked: 1, last_ack: Some(1_700_000_000_500_000_000) };
        let monitors = ["mon-1", "mon \"2\""];
        Textfile::new(&path, "backup", monitors).write(&[first, BeatCounts::default()]);
        let second = BeatCounts { sent: 3, ..BeatCounts::default() };
        Textfile::new(&path, "backup", monitors).write(&[second, second]);
        let text = fs::read_to_string(&path).unwrap();
        for line in [
            r#"heartprobe_beat_sent_total{service="backup",monitor="mon-1"} 5"#,
            r#"heartprobe_beat_sent_total{service="backup",monitor="mon \"2\""} 3"#,
            r#"heartprobe_beat_acked_total{service="backup",monitor="mon-1"} 1"#,
            r#"heartprobe_beat_last_ack_timestamp_seconds{service="backup",monitor="mon-1"} 1700000000.500"#,
        ] {
            assert!(text.lines().any(|l| l == line), "{line} not in\n{text}");
        }
        assert_eq!(text.matches(LAST_ACK).count(), 3, "none where no ack came:\n{text}");
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn services_and_runs_share_a_readable_file() {
        const RUNS: u64 = 4;
        const BEATS: u64 = 10;
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("jobs.prom");
        thread::scope(|scope| {
            for run in 0..RUNS {
                let path = &path;
                scope.spawn(move || {
                    let service = ["backup", "mail"][run as usize % 2];
                    let mut textfile = Textfile::new(path, service, ["mon-1"]);
                    for sent in 1..=BEATS {
                        let counts = BeatCounts { sent, ..BeatCounts::default() };
                        textfile.write(&[counts]);
                    }
                    assert!(!textfile.failing);
                });
            }
        });
        let series = parse(&fs::read_to_string(&path).unwrap()).unwrap();
        let sent: Vec<u64> = series.values().map(|counts| counts.sent).collect();
        assert_eq!(sent, [RUNS / 2 * BEATS; 2]);
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o644);
    }

    #[test]
    fn unwritable_file_is_no_fatal_error() {
        let mut textfile = Textfile::new(Path::new("/nonexistent/x.prom"), "a", ["b"]);
        textfile.write(&[BeatCounts::default()]);
        assert!(textfile.failing);
    }

    #[test]
    fn metrics_of_another_program_are_not_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("raid.prom");
        for text in ["raid_ok{disk=\"a\"} 1\n", "raid_ok 1\n", "heartprobe_beat_sent_total{ 0\n"] {
            fs::write(&path, text).unwrap();
            Textfile::new(&path, "a", ["b"]).write(&[BeatCounts::default()]);
            assert_eq!(fs::read_to_string(&path).unwrap(), text);
        }
    }
}
