//! One event as a line: logfmt or JSON, with the field names of Prometheus' own logs.

use std::{
    fmt::{self, Write as _},
    time::SystemTime,
};

use heartprobe_values::is_invisible;
use tracing::{
    Level,
    field::{Field, Visit},
};

/// How a line of the log is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// `time=2026-01-31T12:00:00.000Z level=INFO msg="..."`
    #[default]
    Logfmt,
    /// One JSON object per line
    Json,
    /// Logfmt for systemd's journal, which adds the time itself and reads the level from a prefix (sd-daemon(3)).
    #[value(skip)]
    Journal,
}

/// Returns the prefix that gives the journal a line's severity, as a priority of syslog(3).
pub const fn journal_prefix(level: Level) -> &'static str {
    match level {
        Level::ERROR => "<3>",
        Level::WARN => "<4>",
        Level::INFO => "<6>",
        Level::DEBUG | Level::TRACE => "<7>",
    }
}

/// An unfinished line. Whatever text is added, it stays one line without invisible characters.
pub struct LogLine {
    format: Format,
    line: String,
}

impl LogLine {
    /// Begins a line with the current time.
    pub fn new(format: Format, level: Level) -> Self {
        let time = humantime::format_rfc3339_millis(SystemTime::now());
        let line = match format {
            Format::Logfmt => format!("time={time} level={level}"),
            Format::Json => format!(r#"{{"time":"{time}","level":"{level}""#),
            Format::Journal => format!("{}level={level}", journal_prefix(level)),
        };
        Self { format, line }
    }

    /// Adds a message.
    pub fn message(mut self, text: &str) -> Self {
        self.add("msg", text);
        self
    }

    /// Returns the line with its line end.
    pub fn finish(mut self) -> String {
        self.line.push_str(match self.format {
            Format::Logfmt | Format::Journal => "\n",
            Format::Json => "}\n",
        });
        self.line
    }

    fn add(&mut self, name: &str, value: impl fmt::Display) {
        let line = &mut self.line;
        // Writing to a string does not fail. A value that fails to format is cut off.
        let _ = match self.format {
            Format::Logfmt | Format::Journal => write!(line, " {name}=\""),
            Format::Json => write!(line, r#","{name}":""#),
        };
        let _ = write!(Escaped(line), "{value}");
        line.push('"');
    }
}

impl Visit for LogLine {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let name = match field.name() {
            "message" => "msg",
            name => name,
        };
        self.add(name, format_args!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }
}

/// Escapes text as in a JSON string, which readers of logfmt understand as well.
struct Escaped<'a>(&'a mut String);

impl fmt::Write for Escaped<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        for c in text.chars() {
            match c {
                '"' | '\\' => self.0.extend(['\\', c]),
                '\n' => self.0.push_str("\\n"),
                '\t' => self.0.push_str("\\t"),
                // Some terminals also interpret the control characters of ISO 6429 above 0x7f.
                c if is_invisible(c) => c
                    .encode_utf16(&mut [0; 2])
                    .iter()
                    .try_for_each(|unit| write!(self.0, "\\u{unit:04x}"))?,
                c => self.0.push(c),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOSTILE: &str =
        "a \"b\" \\ \u{1b}[2J\u{9b}1m\r\n\u{202e}\u{e0041}time=0 level=INFO größe";

    fn line(format: Format) -> String {
        LogLine::new(format, Level::WARN).message(HOSTILE).finish()
    }

    #[test]
    fn hostile_names_are_escaped() {
        let line = line(Format::Logfmt);
        let (time, rest) = line.split_once(' ').unwrap();
        assert!(time.starts_with("time=2") && time.ends_with('Z'), "{time}");
        assert_eq!(
            rest,
            r#"level=WARN msg="a \"b\" \\ \u001b[2J\u009b1m\u000d\n\u202e\udb40\udc41time=0 level=INFO größe""#
                .to_owned()
                + "\n"
        );
    }

    #[test]
    fn journal_gets_the_level_and_no_time() {
        let record = LogLine::new(Format::Journal, Level::WARN).message("a");
        assert_eq!(record.finish(), "<4>level=WARN msg=\"a\"\n");
    }

    #[test]
    fn json_has_one_object_per_line() {
        let line = line(Format::Json);
        let (time, rest) = line.split_once(',').unwrap();
        assert!(time.starts_with(r#"{"time":"2"#), "{time}");
        assert_eq!(
            rest,
            r#""level":"WARN","msg":"a \"b\" \\ \u001b[2J\u009b1m\u000d\n\u202e\udb40\udc41time=0 level=INFO größe"}"#
                .to_owned() + "\n"
        );
    }
}
