//! Collects lines of the text format into chunks.

use std::{
    io::{self, Write},
    net::IpAddr,
    sync::Arc,
};

use heartprobe_fleet::Label;

/// The size of a chunk, bytes: each one wakes the task that sends it.
const CHUNK: usize = 256 << 10;

/// Text that is written to `out`.
pub struct Text<'a> {
    out: &'a mut dyn Write,
    buffer: Vec<u8>,
}

impl<'a> Text<'a> {
    /// Creates a text that is written to `out`.
    pub fn new(out: &'a mut dyn Write) -> Self {
        let buffer = Vec::with_capacity(CHUNK + 4096);
        Self { out, buffer }
    }

    /// Begins a family. All its samples must follow.
    pub fn family(&mut self, name: &str, kind: &str, help: &str) {
        let lines = ["# HELP ", name, " ", help, "\n# TYPE ", name, " ", kind, "\n"];
        for part in lines {
            self.push(part.as_bytes());
        }
    }

    /// Adds a complete line.
    pub fn sample<const N: usize>(
        &mut self,
        name: &str,
        labels: [(&str, &str); N],
        value: u64,
    ) -> io::Result<()> {
        self.series(name, labels);
        self.number(value);
        self.end()
    }

    /// Adds the part of a line before its value.
    pub fn series<const N: usize>(&mut self, name: &str, labels: [(&str, &str); N]) {
        self.push(&series(name, labels));
        self.push(if labels.is_empty() { b" " } else { b"} " });
    }

    /// Adds a part of a line as it is.
    #[inline]
    pub fn push(&mut self, part: &[u8]) {
        self.buffer.extend_from_slice(part);
    }

    /// Adds a number as the value.
    #[inline]
    pub fn number(&mut self, number: impl itoa::Integer) {
        let mut digits = itoa::Buffer::new();
        self.buffer.extend_from_slice(digits.format(number).as_bytes());
    }

    /// Adds the value of a `target` label, escaped.
    #[inline]
    pub fn target(&mut self, label: Label<'_>) {
        target(&mut self.buffer, label);
    }

    /// Adds the last labels of a line.
    #[inline]
    pub fn labels(&mut self, labels: &[(Arc<str>, Arc<str>)]) {
        end_labels(&mut self.buffer, labels);
    }

    /// Adds a ratio as the value.
    pub fn ratio(&mut self, ratio: f64) {
        self.buffer.extend_from_slice(ratio.to_string().as_bytes());
    }

    /// Adds a time (ns) as the value: exactly, in seconds.
    #[inline]
    pub fn seconds(&mut self, nanos: u64) {
        self.number(nanos / 1_000_000_000);
        let mut fraction = *b".000000000";
        let mut rest = nanos % 1_000_000_000;
        for digit in fraction[1..].iter_mut().rev() {
            *digit = b'0' + (rest % 10) as u8;
            rest /= 10;
        }
        self.push(&fraction);
    }

    /// Ends a line.
    #[inline]
    pub fn end(&mut self) -> io::Result<()> {
        self.buffer.push(b'\n');
        if self.buffer.len() >= CHUNK {
            self.out.write_all(&self.buffer)?;
            self.buffer.clear();
        }
        Ok(())
    }

    /// Writes the rest.
    pub fn finish(self) -> io::Result<()> {
        self.out.write_all(&self.buffer)
    }
}

/// Returns the beginning of a line: the name and some labels. More labels can follow.
pub fn series<const N: usize>(name: &str, labels: [(&str, &str); N]) -> Vec<u8> {
    start_line(name, &labels)
}

fn start_line(name: &str, labels: &[(&str, &str)]) -> Vec<u8> {
    let mut line = Vec::from(name);
    for (i, (label_name, value)) in labels.iter().enumerate() {
        line.push(if i == 0 { b'{' } else { b',' });
        label(&mut line, label_name, value);
    }
    line
}

/// Appends the value of a `target` label, escaped.
#[inline]
pub(super) fn target(line: &mut Vec<u8>, label: Label<'_>) {
    match label {
        Label::Written(name) => escape(line, name),
        // Several times faster than `Display`, which would take most of the time of a large scrape.
        Label::Ip(IpAddr::V4(ip)) => {
            for (i, octet) in ip.octets().into_iter().enumerate() {
                if i > 0 {
                    line.push(b'.');
                }
                line.extend_from_slice(itoa::Buffer::new().format(octet).as_bytes());
            }
        }
        // Writing to memory does not fail. Addresses need no escaping.
        Label::Ip(_) | Label::Socket(_) => {
            let _ = write!(line, "{label}");
        }
    }
}

/// Appends the last labels of a line.
pub fn end_labels(line: &mut Vec<u8>, labels: &[(Arc<str>, Arc<str>)]) {
    for (name, value) in labels {
        line.push(b',');
        label(line, name, value);
    }
    line.extend_from_slice(b"} ");
}

/// Appends `name="value"`.
pub fn label(line: &mut Vec<u8>, name: &str, value: &str) {
    line.extend_from_slice(name.as_bytes());
    line.extend_from_slice(b"=\"");
    escape(line, value);
    line.push(b'"');
}

/// Appends the value of a label. Backslash, quote and line feed are escaped.
pub(super) fn escape(line: &mut Vec<u8>, value: &str) {
    if !value.bytes().any(|byte| matches!(byte, b'\\' | b'"' | b'\n')) {
        return line.extend_from_slice(value.as_bytes());
    }
    for &byte in value.as_bytes() {
        match byte {
            b'\\' => line.extend_from_slice(b"\\\\"),
            b'"' => line.extend_from_slice(b"\\\""),
            b'\n' => line.extend_from_slice(b"\\n"),
            byte => line.push(byte),
        }
    }
}

#[cfg(test)]
mod tests;
