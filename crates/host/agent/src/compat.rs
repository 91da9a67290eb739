//! Keeps the configurations for older releases working.

use std::path::Path;

/// Returns whether a program exists relative to the working directory, but not `beside` the
/// configuration. Releases up to 0.8.0 looked for it only in the working directory.
pub(crate) fn is_only_in_working_directory(program: &str, beside: &Path) -> bool {
    !beside.exists() && Path::new(program).exists()
}
