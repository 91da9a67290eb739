//! Reads the head of an HTTP response (RFC 9112). Only the current line is stored, so thousands of slow responses take little memory.

use std::fmt::Write as _;

use super::Failure;

/// The beginning of an answer, in either case; `#` stands for a digit.
const STATUS_LINE: &[u8] = b"HTTP/#.# ###";

/// Where its status begins. Other clients accept further spaces before it.
const STATUS_POSITION: usize = STATUS_LINE.len() - 3;

/// What a probe needs of a head.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Head {
    /// The status.
    pub status: u16,
    /// The header `Location`, with bytes outside of ASCII percent-encoded.
    pub location: Option<String>,
    /// Where the body ends.
    pub framing: Framing,
}

/// How the end of a body is marked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Framing {
    /// The server closes the connection.
    #[default]
    Close,
    /// It has this many bytes.
    Length(u64),
    /// Its last chunk is empty.
    Chunked,
}

/// Reads the head of an answer, part by part.
#[derive(Clone, Debug, Default)]
pub struct HeadReader {
    /// Bytes so far, including those of interim answers.
    total: usize,
    /// Bytes of the current head.
    position: usize,
    /// The last three digits, which end as the status.
    digits: u16,
    is_line_empty: bool,
    line: Vec<u8>,
    head: Head,
}

impl HeadReader {
    /// The longest head.
    pub const MOST_BYTES: usize = 64 << 10;

    /// Consumes the next bytes, up to the end of the head. Returns the head once it is complete.
    ///
    /// # Errors
    /// If the answer is not HTTP, or its head is too long.
    pub fn read(&mut self, bytes: &mut &[u8]) -> Result<Option<Head>, Failure> {
        while let Some(&byte) = bytes.split_off_first() {
            self.total += 1;
            if self.total > Self::MOST_BYTES {
                return Err(Failure::EndlessHeaders);
            }
            let position = self.position;
            if position == STATUS_POSITION && byte == b' ' {
                continue;
            }
            self.position += 1;
            match (STATUS_LINE.get(position), byte) {
                (Some(b'#'), b'0'..=b'9') => {
                    self.digits = self.digits % 100 * 10 + u16::from(byte - b'0');
                }
                (Some(&expected), _) if expected == byte.to_ascii_uppercase() && byte != b'#' => {}
                (Some(_), _) => return Err(Failure::NotHttp),
                (None, _) if position == STATUS_LINE.len() && !b" \r\n".contains(&byte) => {
                    return Err(Failure::NotHttp);
                }
                (None, b'\n') if self.is_line_empty => match self.digits {
                    ..100 => return Err(Failure::NotHttp),
                    // Interim answers precede the real one. After 101 nothing that follows is HTTP.
                    100 | 102..200 => {
                        *self = Self { total: self.total, ..Self::default() };
                    }
                    status => return Ok(Some(self.finish(status))),
                },
                (None, b'\r') => {}
                (None, b'\n') => self.end_line(),
                (None, _) => {
                    self.is_line_empty = false;
                    self.line.push(byte);
                }
            }
        }
        Ok(None)
    }

    fn end_line(&mut self) {
        let line = percent_encoded(&self.line);
        if let Some((name, value)) = line.split_once(':') {
            let head = &mut self.head;
            let value = value.trim();
            if name.eq_ignore_ascii_case("location") && !value.is_empty() {
                head.location = Some(value.to_owned());
            } else if name.eq_ignore_ascii_case("transfer-encoding")
                && value.eq_ignore_ascii_case("chunked")
            {
                head.framing = Framing::Chunked;
            } else if name.eq_ignore_ascii_case("content-length") && head.framing == Framing::Close
            {
                head.framing = value.parse().map_or(Framing::Close, Framing::Length);
            }
        }
        self.line.clear();
        self.is_line_empty = true;
    }

    fn finish(&mut self, status: u16) -> Head {
        // These have no body, whatever their headers say.
        if matches!(status, 101 | 204 | 304) {
            self.head.framing = Framing::Length(0);
        }
        self.head.status = status;
        std::mem::take(&mut self.head)
    }
}

/// Encodes the bytes outside of ASCII, so that a server gets them back in any character set.
fn percent_encoded(line: &[u8]) -> String {
    let mut text = String::with_capacity(line.len());
    for &byte in line {
        if byte.is_ascii() {
            text.push(byte.into());
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read_in_parts(answer: &[u8], size: usize) -> Result<Option<u16>, Failure> {
        let mut reader = HeadReader::default();
        let mut results = answer.chunks(size).map(|mut part| {
            let head = reader.read(&mut part)?;
            Ok(head.map(|head| head.status))
        });
        results.find(|result| *result != Ok(None)).unwrap_or(Ok(None))
    }

    #[test]
    fn status_counts_when_the_head_is_complete() {
        for (answer, expected) in [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\nbody", Ok(Some(200))),
            ("HTTP/1.0 399\n\n", Ok(Some(399))),
            ("HTTP/1.1 200 OK\r\nA: b\r\n", Ok(None)),
            ("HTTP/1.1 400 Bad\r\n\r\n", Ok(Some(400))),
            ("HTTP/1.1 101 Go\r\n\r\n", Ok(Some(101))),
            ("HTTP/1.1 103 Hints\r\nLink: a\r\n\r\nHTTP/1.1 503 No\r\n\r\n", Ok(Some(503))),
            ("HTTP/1.1  200 OK\r\n\r\n", Ok(Some(200))),
            ("http/1.1 200 OK\r\n\r\n", Ok(Some(200))),
            ("HTTP/2.0 503\r\n\r\n", Ok(Some(503))),
            ("HTTP/1.1 2000\r\n\r\n", Err(Failure::NotHttp)),
            ("HTTP/1.1 099\r\n\r\n", Err(Failure::NotHttp)),
            ("HTTP/1.# ###\r\n\r\n", Err(Failure::NotHttp)),
            ("SSH-2.0-OpenSSH\r\n", Err(Failure::NotHttp)),
        ] {
            for size in [1, 7, 1000] {
                assert_eq!(read_in_parts(answer.as_bytes(), size), expected, "{answer}");
            }
        }
    }

    #[test]
    fn location_and_framing_are_read_and_the_body_is_left() {
        let path = "/a".repeat(30_000);
        let long = format!("302 Go\r\nLocation: {path}");
        for (head, location, framing) in [
            ("302 Go\r\nLOCATION:  /a ", Some("/a"), Framing::Close),
            (&long, Some(&*path), Framing::Close),
            ("200 OK\r\ncontent-length: 7", None, Framing::Length(7)),
            ("304 Same\r\nContent-Length: 7", None, Framing::Length(0)),
            ("200 OK\r\nTransfer-Encoding: chunked\r\nContent-Length: 7", None, Framing::Chunked),
            ("103 Hints\r\nLocation: /a\r\n\r\nHTTP/1.1 200 OK", None, Framing::Close),
        ] {
            let answer = format!("HTTP/1.1 {head}\r\n\r\nbody");
            let mut rest = answer.as_bytes();
            let read = HeadReader::default().read(&mut rest).unwrap().unwrap();
            assert_eq!((read.location.as_deref(), read.framing), (location, framing), "{head}");
            assert_eq!(rest, b"body");
        }
    }

    #[test]
    fn location_keeps_its_bytes_in_latin_1_and_utf8() {
        let mut answer = &b"HTTP/1.1 302 Go\r\nLocation: /\xfc/\xc3\xbc%20\r\n\r\n"[..];
        let head = HeadReader::default().read(&mut answer).unwrap().unwrap();
        assert_eq!(head.location.unwrap(), "/%FC/%C3%BC%20");
    }

    #[test]
    fn endless_heads_are_cut_off() {
        let headers = "HTTP/1.1 200 OK\r\n".to_owned() + &"A: b\r\n".repeat(20_000);
        for answer in [headers, "HTTP/1.1 100 Continue\r\n\r\n".repeat(5_000)] {
            let result = read_in_parts(answer.as_bytes(), 1000);
            assert_eq!(result, Err(Failure::EndlessHeaders));
        }
    }

    proptest! {
        #[test]
        fn result_does_not_depend_on_the_parts(answer in "(HTTP/1\\.[019] [0-9]{3}[ a\r\n]{0,6}){1,3}", size in 1..9_usize) {
            let answer = answer.as_bytes();
            prop_assert_eq!(read_in_parts(answer, size), read_in_parts(answer, answer.len()));
        }
    }
}
