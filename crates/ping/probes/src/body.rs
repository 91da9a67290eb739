//! Separates the content of an HTTP body from its framing (RFC 9112 §6 and §7.1).

use heartprobe_verdicts::connection::{Failure, Framing};

/// What comes next in a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BodyReader {
    /// Content, until the connection is closed.
    UntilClose,
    /// The last so many bytes of content.
    Rest(u64),
    /// The size of a chunk, with the value of its digits so far.
    ChunkSize(Option<u64>),
    /// The remainder of the line before a chunk of this size.
    ChunkLine(u64),
    /// So many bytes of a chunk, and a line end.
    Chunk(u64),
}

impl BodyReader {
    pub const fn new(framing: Framing) -> Self {
        match framing {
            Framing::Close => Self::UntilClose,
            Framing::Length(length) => Self::Rest(length),
            Framing::Chunked => Self::ChunkSize(None),
        }
    }

    pub fn is_complete(self) -> bool {
        self == Self::Rest(0)
    }

    /// Consumes some of `bytes`, and returns the content among them.
    pub fn read<'a>(&mut self, bytes: &mut &'a [u8]) -> Result<&'a [u8], Failure> {
        let length = match self {
            Self::UntilClose => bytes.len(),
            Self::Rest(left) | Self::Chunk(left @ 1..) => {
                let length = (*left).min(bytes.len() as u64);
                *left -= length;
                length as usize
            }
            _ => {
                if let Some(&byte) = bytes.split_off_first() {
                    *self = self.after(byte).ok_or(Failure::BodyIncomplete)?;
                }
                0
            }
        };
        Ok(bytes.split_off(..length).unwrap_or_default())
    }

    /// Returns the state after a byte between two chunks; `None` if that byte is malformed.
    fn after(self, byte: u8) -> Option<Self> {
        Some(match (self, byte) {
            (Self::ChunkSize(size), _) if let Some(digit) = char::from(byte).to_digit(16) => {
                Self::ChunkSize(Some(size.unwrap_or(0).checked_mul(16)? + u64::from(digit)))
            }
            (Self::ChunkSize(Some(0)) | Self::ChunkLine(0), b'\n') => Self::Rest(0),
            (Self::ChunkSize(Some(size)) | Self::ChunkLine(size), b'\n') => Self::Chunk(size),
            (Self::ChunkSize(Some(size)), b'\r' | b';' | b' ' | b'\t')
            | (Self::ChunkLine(size), _) => Self::ChunkLine(size),
            (Self::Chunk(0), b'\r') => self,
            (Self::Chunk(0), b'\n') => Self::ChunkSize(None),
            _ => return None,
        })
    }
}
