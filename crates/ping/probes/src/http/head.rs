//! Reads the head of an HTTP response (RFC 9112).

use std::fmt::Write as _;

use heartprobe_verdicts::connection::Failure;
use httparse::{EMPTY_HEADER, ParserConfig, Response};

/// The longest head, with those of interim answers.
const MAX_BYTES: usize = 64 << 10;

/// The beginning of an answer. httparse refuses other versions and lower case, but clients do not.
const VERSION: &[u8] = b"HTTP/1.1";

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
    /// The beginning of the current head.
    head: Vec<u8>,
    /// How many lines of it have ended.
    lines: usize,
}

impl HeadReader {
    /// Consumes the next bytes, up to the end of the head. Returns the head once it is complete.
    ///
    /// # Errors
    /// If the answer is not HTTP, or its head is too long.
    pub fn read(&mut self, bytes: &mut &[u8]) -> Result<Option<Head>, Failure> {
        for part in bytes.split_inclusive(|&byte| byte == b'\n') {
            *bytes = &bytes[part.len()..];
            self.total += part.len();
            self.head.extend_from_slice(part);
            self.lines += usize::from(part.ends_with(b"\n"));
            if !may_be_http(&self.head) {
                return Err(Failure::NotHttp);
            }
            if self.total > MAX_BYTES {
                return Err(Failure::EndlessHeaders);
            }
            if self.head.ends_with(b"\n\r\n") || self.head.ends_with(b"\n\n") {
                let head = self.parse().ok_or(Failure::NotHttp)?;
                // Interim answers precede the real one. After 101 nothing that follows is HTTP.
                if !matches!(head.status, 100 | 102..200) {
                    return Ok(Some(head));
                }
                *self = Self { total: self.total, ..Self::default() };
            }
        }
        Ok(None)
    }

    /// Parses a complete head, as leniently as browsers do.
    fn parse(&mut self) -> Option<Head> {
        self.head.get_mut(..VERSION.len())?.copy_from_slice(VERSION);
        let mut headers = vec![EMPTY_HEADER; self.lines];
        let mut response = Response::new(&mut headers);
        ParserConfig::default()
            .allow_multiple_spaces_in_response_status_delimiters(true)
            .allow_spaces_after_header_name_in_responses(true)
            .allow_obsolete_multiline_headers_in_responses(true)
            .ignore_invalid_headers_in_responses(true)
            .parse_response(&mut response, &self.head)
            .ok()?;
        let status = response.code.filter(|&status| status >= 100)?;
        let mut head = Head { status, ..Head::default() };
        for header in &*response.headers {
            let is = |name| header.name.eq_ignore_ascii_case(name);
            let value = header.value.trim_ascii();
            if is("location") && !value.is_empty() {
                head.location = Some(percent_encoded(value));
            } else if is("transfer-encoding") && value.eq_ignore_ascii_case(b"chunked") {
                head.framing = Framing::Chunked;
            } else if is("content-length") && head.framing == Framing::Close {
                let length = str::from_utf8(value).ok().and_then(|value| value.parse().ok());
                head.framing = length.map_or(Framing::Close, Framing::Length);
            }
        }
        // These have no body, whatever their headers say.
        if matches!(status, 101 | 204 | 304) {
            head.framing = Framing::Length(0);
        }
        Some(head)
    }
}

/// Returns whether these first bytes can begin an answer.
fn may_be_http(bytes: &[u8]) -> bool {
    bytes.iter().zip(VERSION).all(|(byte, expected)| {
        byte.eq_ignore_ascii_case(expected) || byte.is_ascii_digit() && expected.is_ascii_digit()
    })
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
            ("HTTP/1.1 200 OK\r\nA : b\r\n c\r\nno colon\r\nä: ö\r\n\r\n", Ok(Some(200))),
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
