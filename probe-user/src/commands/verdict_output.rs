//! The output of commands whose exit code is a verdict.

use std::fmt::Display;

use heartprobe_os::stdout;

/// Prints text, and ignores a closed pipe. Returning that error would make the exit code 0.
pub fn print(text: impl Display) -> anyhow::Result<()> {
    match stdout::print(text).map_err(anyhow::Error::from) {
        Err(error) if stdout::is_closed(&error) => Ok(()),
        printed => printed,
    }
}
