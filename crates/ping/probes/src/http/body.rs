//! Separates the content of an HTTP body from its framing (RFC 9112 §6 and §7.1).

use heartprobe_verdicts::connection::Failure;
use httparse::Status;

use super::head::Framing;

/// The longest line between two chunks, bytes.
const MAX_LINE: usize = 4096;

/// Reads one body.
#[derive(Debug)]
pub struct BodyReader {
    next: Part,
    /// The beginning of a line between two chunks.
    line: Vec<u8>,
}

/// What comes next in a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    /// Content, until the connection is closed.
    UntilClose,
    /// The last so many bytes of content.
    Rest(u64),
    /// The line with the size of a chunk.
    ChunkSize,
    /// So many bytes of a chunk, and a line end.
    Chunk(u64),
}

impl BodyReader {
    pub const fn new(framing: Framing) -> Self {
        let next = match framing {
            Framing::Close => Part::UntilClose,
            Framing::Length(length) => Part::Rest(length),
            Framing::Chunked => Part::ChunkSize,
        };
        Self { next, line: Vec::new() }
    }

    pub fn is_complete(&self) -> bool {
        self.next == Part::Rest(0)
    }

    pub fn ends_with_connection(&self) -> bool {
        self.next == Part::UntilClose
    }

    /// Consumes some of `bytes`, and returns the content among them.
    pub fn read<'a>(&mut self, bytes: &mut &'a [u8]) -> Result<&'a [u8], Failure> {
        let length = match &mut self.next {
            Part::UntilClose => bytes.len(),
            Part::Rest(left) | Part::Chunk(left @ 1..) => {
                let length = (*left).min(bytes.len() as u64);
                *left -= length;
                length as usize
            }
            Part::ChunkSize | Part::Chunk(0) => {
                self.read_line(bytes).ok_or(Failure::BodyIncomplete)?;
                0
            }
        };
        Ok(bytes.split_off(..length).unwrap_or_default())
    }

    /// Consumes bytes up to the end of a line between two chunks; `None` if that is malformed.
    fn read_line(&mut self, bytes: &mut &[u8]) -> Option<()> {
        let part = bytes.split_inclusive(|&byte| byte == b'\n').next()?;
        *bytes = &bytes[part.len()..];
        self.line.extend_from_slice(part);
        if !self.line.ends_with(b"\n") || self.line.len() > MAX_LINE {
            return (self.line.len() <= MAX_LINE).then_some(());
        }
        // Some servers end lines without a carriage return, which httparse requires.
        self.line.truncate(self.line.trim_ascii_end().len());
        let is_empty = self.line.is_empty();
        self.line.extend_from_slice(b"\r\n");
        self.next = match (self.next, is_empty, httparse::parse_chunk_size(&self.line)) {
            (Part::Chunk(0), true, _) => Part::ChunkSize,
            (Part::ChunkSize, false, Ok(Status::Complete((_, 0)))) => Part::Rest(0),
            (Part::ChunkSize, false, Ok(Status::Complete((_, size)))) => Part::Chunk(size),
            _ => return None,
        };
        self.line.clear();
        Some(())
    }
}
