//! Checks that a file was written recently: for services that cannot be asked, but leave a trace.

use std::{
    fs,
    path::PathBuf,
    sync::{Mutex, PoisonError},
    time::{Duration, Instant, SystemTime},
};

use heartprobe_verdicts::check_failure::CheckFailureKind as Kind;

use super::{
    Failure, Fault,
    disk::{self, Disk},
    failure::whole_seconds,
};

/// How far the time of a file can be ahead of this host's clock: another host may have written it.
const AHEAD: Duration = Duration::from_secs(10);

/// A file that is written regularly.
#[derive(Debug)]
pub struct FileCheck {
    /// Its path.
    pub path: PathBuf,
    /// How old it may be.
    pub fresh: Duration,
    disk: Disk,
    last: Mutex<Option<Sighting>>,
}

/// How old a file was at a check.
#[derive(Clone, Copy, Debug)]
struct Sighting {
    written: SystemTime,
    age: Duration,
    at: Instant,
}

impl FileCheck {
    /// Creates the check.
    pub fn new(path: PathBuf, fresh: Duration) -> Self {
        Self { path, fresh, disk: Disk::default(), last: Mutex::default() }
    }

    /// Reads the time of its last change.
    pub async fn run(&self) -> Result<(), Failure> {
        let path = self.path.clone();
        let read = move || {
            let written = fs::metadata(&path).and_then(|file| file.modified());
            written.map_err(|error| disk::failure(&path, &error))
        };
        let written = self.disk.run(read).await?;
        self.judge(written, SystemTime::now(), Instant::now())
    }

    /// Judges a file by its age on the `clock`. A file that was seen before ages no faster than the
    /// steady clock `at` runs, so that a step of the clock fails no service.
    pub(super) fn judge(
        &self,
        written: SystemTime,
        clock: SystemTime,
        at: Instant,
    ) -> Result<(), Failure> {
        let ahead = written.duration_since(clock).unwrap_or_default();
        let by_clock = (ahead <= AHEAD).then(|| clock.duration_since(written).unwrap_or_default());
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        let same = last.filter(|last| last.written == written);
        let by_sighting = same.map(|last| last.age + at.duration_since(last.at));
        let Some(age) = by_clock.into_iter().chain(by_sighting).min() else {
            return Err(Failure::unclear(
                Kind::CannotCheck,
                format!(
                    "the time of {} is {} in the future; correct the clock",
                    self.path.display(),
                    whole_seconds(ahead)
                ),
            ));
        };
        *last = Some(Sighting { written, age, at });
        if age <= self.fresh {
            return Ok(());
        }
        let path = self.path.clone();
        let fresh = self.fresh;
        Err(Fault::OldFile { path, age, fresh }.into())
    }
}
