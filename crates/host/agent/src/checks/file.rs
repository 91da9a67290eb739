//! Checks that a file was written recently: for services that cannot be asked, but leave a trace.

use std::{fs, path::PathBuf, time::Duration};

use heartprobe_values::duration::show as show_duration;

use super::disk::Disk;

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
}

impl FileCheck {
    /// Creates the check.
    pub fn new(path: PathBuf, fresh: Duration) -> Self {
        let disk = Disk::default();
        Self { path, fresh, disk }
    }

    /// Reads the time of its last change.
    pub async fn run(&self) -> Result<(), String> {
        let (path, fresh) = (self.path.clone(), self.fresh);
        let check = move || {
            let written = fs::metadata(&path).and_then(|file| file.modified());
            let written =
                written.map_err(|error| format!("cannot check {}: {error}", path.display()))?;
            let path = path.display();
            let show = |time: Duration| show_duration(Duration::from_secs(time.as_secs()));
            match written.elapsed() {
                Ok(age) if age <= fresh => Ok(()),
                Ok(age) => Err(format!(
                    "{path} was written {} ago, not within {}",
                    show(age),
                    show_duration(fresh)
                )),
                Err(ahead) if ahead.duration() <= AHEAD => Ok(()),
                Err(ahead) => Err(format!(
                    "the time of {path} is {} in the future; correct the clock",
                    show(ahead.duration())
                )),
            }
        };
        self.disk.run(check).await
    }
}
