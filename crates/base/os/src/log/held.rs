//! Warnings that wait until a command has closed its screen.

use std::{collections::VecDeque, fmt};

use tracing::{Event, Level, field::Field};

use super::record::{Format, LogLine};

/// More lines would push a command's result off the terminal.
const MAX_LINES: usize = 20;

#[derive(Default)]
pub struct HeldWarnings {
    lines: VecDeque<String>,
    omitted: u64,
    pub last_message: Option<String>,
}

impl HeldWarnings {
    /// Keeps the first and the last lines: those of the start, and those that explain the end.
    pub fn push(&mut self, line: String) {
        if self.lines.len() == MAX_LINES {
            self.lines.remove(MAX_LINES / 2);
            self.omitted += 1;
        }
        self.lines.push_back(line);
    }

    pub fn into_lines(mut self, format: Format) -> VecDeque<String> {
        if self.omitted > 0 {
            let text = format!("{} warnings are omitted here; 2>FILE keeps all", self.omitted);
            let line = LogLine::new(format, Level::WARN).message(&text);
            self.lines.insert(MAX_LINES / 2, line.finish());
        }
        self.lines
    }
}

/// Returns an event's message without its other fields.
pub fn message(event: &Event<'_>) -> Option<String> {
    let mut message = None;
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
        if field.name() == "message" {
            message = Some(format!("{value:?}"));
        }
    });
    message
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flood_keeps_the_first_and_last_warnings() {
        let mut held = HeldWarnings::default();
        for number in 1..=100 {
            held.push(number.to_string());
        }
        let lines = held.into_lines(Format::Logfmt);
        assert_eq!([0, 9, 11, 20].map(|at| &*lines[at]), ["1", "10", "91", "100"]);
        assert!(lines[10].contains("80 warnings are omitted"));
    }
}
