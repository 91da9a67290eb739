//! The output of a failed run. Only the last one is kept, so that a record stays small.

use std::time::Duration;

use heartprobe_agent::beats::job::OUTPUT_LENGTH;
use heartprobe_verdicts::output;
use serde::{Deserialize, Serialize};

use super::{JobRecord, Run};

/// How long the incident of a failed run waits for the announced output, so that its first message has it.
const OUTPUT_WAIT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunOutput {
    /// See [`Run::id`].
    pub run: u32,
    text: String,
}

impl JobRecord {
    /// Returns the output of a run, if that is kept and not empty.
    pub fn output_of(&self, run: &Run) -> Option<&str> {
        let output = self.output.as_ref().filter(|output| output.run == run.id)?;
        Some(&*output.text).filter(|text| !text.is_empty())
    }

    /// Notes that the output of a run will follow.
    pub(crate) fn expect_output(&mut self, id: u32) {
        if let Some(run) = self.runs.iter_mut().find(|run| run.id == id) {
            run.has_output = true;
        }
    }

    /// Returns the id of the last run that its sender calls `name`, and whose output was announced.
    pub(crate) fn run_with_output(&self, name: u32) -> Option<u32> {
        let is_meant = |run: &&Run| run.name() == name && run.has_output;
        self.runs.iter().rfind(is_meant).map(|run| run.id)
    }

    /// Returns whether the output of the run that ended last may still be on its way at `now`.
    pub(crate) fn awaits_output(&self, now: u64) -> bool {
        self.latest().0.is_some_and(|run| {
            run.has_output
                && now.saturating_sub(run.last()) < OUTPUT_WAIT.as_millis() as u64
                && self.lacks_output_of(run.id)
        })
    }

    /// Returns whether a run is known and has failed, and neither its output nor that of a later run is kept.
    pub(crate) fn lacks_output_of(&self, id: u32) -> bool {
        let kept = self.output.as_ref().map(|output| output.run);
        let mut later = self.runs.iter().rev().take_while(|run| Some(run.id) != kept);
        later.any(|run| run.id == id && !run.has_succeeded())
    }

    /// Keeps the output of a failed run as text.
    pub(crate) fn set_output(&mut self, run: u32, bytes: &[u8]) {
        if self.lacks_output_of(run) {
            let text = plain_text(bytes);
            self.output = Some(RunOutput { run, text });
        }
    }

    pub(super) fn merge_output(&mut self, other: &Self) {
        if let Some(RunOutput { run, text }) = &other.output {
            self.set_output(*run, text.as_bytes());
        }
    }
}

/// Returns the last kilobyte as lines of text, without escape sequences and control characters.
fn plain_text(bytes: &[u8]) -> String {
    // The sender may have cut a character in two.
    let cut = bytes.iter().take(3).take_while(|&&byte| byte & 0xc0 == 0x80);
    let text = output::plain_text(&bytes[cut.count()..]);
    // Replacement characters are longer than the bytes that they replace.
    let start = text.ceil_char_boundary(text.len().saturating_sub(OUTPUT_LENGTH));
    text[start..].trim_end().trim_start_matches('\n').to_owned()
}

#[cfg(test)]
mod tests {
    use heartprobe_values::is_invisible;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn terminal_output_becomes_plain_text() {
        for (bytes, text) in [
            (&b"\x1b[1;31mfull\x1b(B\x1b[m\r\n\tdisk\x07\0\n"[..], "full\n disk"),
            (b"\x1b]0;title\x07a\x1b]8;;url\x1b\\b", "ab"),
            (b"\xa4 10%\r20% \xff", " 10%\n20% \u{fffd}"),
            (b"\x1b]unfinished\nerror", "error"),
            ("a\u{202e}\u{9b}ä".as_bytes(), "aä"),
        ] {
            assert_eq!(plain_text(bytes), text);
        }
    }

    proptest! {
        #[test]
        fn any_bytes_become_at_most_a_kilobyte_of_text(bytes in prop::collection::vec(any::<u8>(), 0..2_000)) {
            let text = plain_text(&bytes);
            prop_assert!(text.len() <= OUTPUT_LENGTH && !text.contains(|c| c != '\n' && is_invisible(c)));
            // Monitors that pass it on keep the same text.
            prop_assert_eq!(plain_text(text.as_bytes()), text);
        }
    }
}
