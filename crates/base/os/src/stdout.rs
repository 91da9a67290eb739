//! Standard output: where commands print their results.

use std::{
    fmt::Display,
    io::{self, Write as _},
};

use heartprobe_values::is_invisible;

/// A result that could not be printed.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to standard output")]
pub struct OutputError(#[from] io::Error);

/// Replaces invisible characters, which a terminal could take for commands: some texts come from other hosts.
pub fn printable(text: impl Display) -> String {
    let is_command = |c: char| is_invisible(c) && c != '\n' && c != '\t';
    text.to_string().replace(is_command, "\u{fffd}")
}

/// Prints text.
///
/// # Errors
/// Callers return it: the command has failed if its result cannot be written, and is done if its reader has closed the pipe (`|
/// head`).
pub fn print(text: impl Display) -> Result<(), OutputError> {
    let mut out = io::stdout().lock();
    out.write_all(printable(text).as_bytes())?;
    Ok(out.flush()?)
}

/// Prints a line.
pub fn line(text: impl Display) -> Result<(), OutputError> {
    print(format_args!("{text}\n"))
}

/// Returns whether the reader of the output has closed it.
pub fn is_closed(error: &anyhow::Error) -> bool {
    matches!(error.downcast_ref(), Some(OutputError(error)) if error.kind() == io::ErrorKind::BrokenPipe)
}

#[cfg(test)]
mod tests {
    #[test]
    fn control_sequences_never_reach_the_terminal() {
        let text = super::printable("größe\t1\n\u{1b}[2J\u{9b}1m\r\u{202e}");
        assert_eq!(text, "größe\t1\n\u{fffd}[2J\u{fffd}1m\u{fffd}\u{fffd}");
    }
}
