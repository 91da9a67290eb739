//! Saves whether an operator holds all actions.

use std::{
    fs, io,
    path::Path,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_live::maintenance::{Hold, Maintenance};
use heartprobe_os::files::replace_with;
use heartprobe_storage::{
    Owner, Saver,
    file::{self, StateFile},
};

/// The modification times of these two files record the hold. The newer file wins.
pub(super) const HELD: &str = "held";
const RESUMED: &str = "resumed";

const FILE: StateFile = StateFile { name: HELD, content: "hold", loss: "actions go on" };

/// How often the files are polled, because a command may write them.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Holds all actions of the monitor that keeps its state in `folder`, and of its cluster, or lets them go on. Returns whether
/// they are held now.
///
/// # Errors
/// If the file that stands for it cannot be written.
pub fn hold(folder: &Path, is_held: bool) -> io::Result<bool> {
    let folder = folder.join("actions");
    write_decision(&folder, decided(&folder).followed_by(is_held))?;
    file::sync_folder(&folder)?;
    Ok(decided(&folder).is_held)
}

/// Keeps the hold of the monitor and the one in its storage `folder` the same. The later one wins.
pub(crate) fn keep_hold(folder: &Path, maintenance: Arc<Maintenance>) -> Saver {
    let hold = HoldFiles { maintenance, saved: Hold::default() };
    Saver::open(FILE, &folder.join("actions"), |_| ()).keep(hold)
}

struct HoldFiles {
    maintenance: Arc<Maintenance>,
    /// The last one that was written. Some file systems round the time of a file.
    saved: Hold,
}

impl Owner for HoldFiles {
    type Stored = ();

    const IS_URGENT: bool = true;

    fn save(&mut self, folder: &Path, _is_last: bool) -> io::Result<()> {
        let stored = decided(folder);
        self.maintenance.set_hold(stored);
        let hold = self.maintenance.hold();
        if hold != stored && hold != self.saved {
            // Without any actions it does not exist yet.
            file::create_folder(folder)?;
            write_decision(folder, hold)?;
            self.saved = hold;
        }
        Ok(())
    }

    fn pause(&self, _took: Duration) -> Duration {
        CHECK_INTERVAL
    }
}

/// The file may belong to root, who has held actions before: so it is replaced, not changed.
pub(super) fn write_decision(folder: &Path, Hold { at, is_held }: Hold) -> io::Result<()> {
    let file = folder.join(if is_held { HELD } else { RESUMED });
    let at = UNIX_EPOCH + Duration::from_millis(at);
    replace_with(&file, |new| new.set_modified(at))
}

/// Returns what was decided last.
pub(super) fn decided(folder: &Path) -> Hold {
    let decision = |file: &str, is_held| {
        let written = fs::metadata(folder.join(file)).and_then(|file| file.modified());
        let at = written.ok()?.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64;
        Some(Hold { at, is_held })
    };
    let last = decision(HELD, true).max(decision(RESUMED, false));
    last.unwrap_or_default()
}
