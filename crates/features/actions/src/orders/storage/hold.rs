//! Saves whether an operator holds all actions.

use std::{
    fs, io,
    path::Path,
    time::{Duration, UNIX_EPOCH},
};

use heartprobe_live::maintenance::Hold;
use heartprobe_os::files::replace_with;

/// The modification times of these two files record the hold. The newer file wins.
pub(super) const HELD: &str = "held";
const RESUMED: &str = "resumed";

/// Holds all actions of the monitor that keeps its state in `folder`, and of its cluster, or lets them go on. Returns whether
/// they are held now.
///
/// # Errors
/// If the file that stands for it cannot be written.
pub fn hold(folder: &Path, is_held: bool) -> io::Result<bool> {
    let folder = folder.join("actions");
    write_decision(&folder, decided(&folder).followed_by(is_held))?;
    Ok(decided(&folder).is_held)
}

/// Writes what was decided about all actions of the monitor that keeps its state in `folder`.
///
/// # Errors
/// As [`hold`].
pub(crate) fn save_hold(folder: &Path, hold: Hold) -> io::Result<()> {
    let folder = folder.join("actions");
    // Without any actions it does not exist yet.
    fs::create_dir_all(&folder)?;
    write_decision(&folder, hold)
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
