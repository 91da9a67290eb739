//! Reads a configuration file.

use std::{io, path};

use heartprobe_os::files;

use super::problem::{Errors, Path, Place, Problems};

/// The maximum size of a file. It allows one line for each of the maximum number of targets.
const MAX_BYTES: u64 = 128 << 20;

/// Reads a file with `parse`, which gets its text and its folder. If there is no such file, the error ends with `advice`.
///
/// # Errors
///
/// All that is wrong with it, a line each.
pub fn load_file<T>(
    path: &path::Path,
    advice: &str,
    parse: impl FnOnce(&[u8], &path::Path, &mut Problems) -> Option<T>,
) -> Result<T, Errors> {
    let mut problems = Problems::new(path);
    let parsed = match files::read(path, MAX_BYTES) {
        Ok(text) => {
            let folder = path.parent().unwrap_or(path::Path::new(""));
            parse(&text, folder, &mut problems)
        }
        Err(error) => {
            let mut what = format!("cannot read the configuration: {error}");
            if error.kind() == io::ErrorKind::NotFound {
                what = format!("{what}; {advice}");
            } else if error.kind() == io::ErrorKind::PermissionDenied {
                what = format!(
                    "{what}; use sudo, or let heartprobe's units read it: \
                     sudo chgrp heartprobe {0} && sudo chmod g+r {0}",
                    path.display()
                );
            }
            problems.add(Place::default(), Path::Top, what);
            None
        }
    };
    problems.into_result(parsed)
}
