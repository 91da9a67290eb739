//! Finds the status of an HTTP response (RFC 9112) and the end of its headers. No header is stored, so thousands of slow responses
//! take no memory.

use super::Failure;

/// The beginning of an answer; `#` stands for a digit.
const STATUS_LINE: &[u8] = b"HTTP/1.# ###";

/// Reads the head of an answer, part by part.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeadReader {
    /// Bytes so far, including those of interim answers.
    total: usize,
    /// Bytes of the current head.
    position: usize,
    /// The version's last digit and the status, as one number.
    digits: u16,
    is_line_empty: bool,
}

impl HeadReader {
    /// The longest head.
    pub const MOST_BYTES: usize = 64 << 10;

    /// Reads the next bytes. Returns the status once the head is complete.
    ///
    /// # Errors
    /// If the status is not 200 to 399, or there is none.
    pub fn read(&mut self, bytes: &[u8]) -> Result<Option<u16>, Failure> {
        for &byte in bytes {
            self.total += 1;
            if self.total > Self::MOST_BYTES {
                return Err(Failure::EndlessHeaders);
            }
            let position = self.position;
            self.position += 1;
            match (STATUS_LINE.get(position), byte) {
                (Some(b'#'), b'0'..=b'9') => {
                    self.digits = self.digits * 10 + u16::from(byte - b'0');
                }
                (Some(&expected), _) if expected == byte && byte != b'#' => {}
                (Some(_), _) => return Err(Failure::NotHttp),
                (None, _) if position == STATUS_LINE.len() && !b" \r\n".contains(&byte) => {
                    return Err(Failure::NotHttp);
                }
                (None, b'\n') if self.is_line_empty => match self.digits % 1000 {
                    ..100 => return Err(Failure::NotHttp),
                    // Interim answers precede the real one. After 101 nothing that follows is HTTP.
                    100 | 102..200 => {
                        *self = Self {
                            total: self.total,
                            ..Self::default()
                        };
                    }
                    status @ 200..400 => return Ok(Some(status)),
                    status => return Err(Failure::Status(status)),
                },
                (None, b'\r') => {}
                (None, _) => self.is_line_empty = byte == b'\n',
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn read_in_parts(answer: &[u8], size: usize) -> Result<Option<u16>, Failure> {
        let mut reader = HeadReader::default();
        let mut results = answer.chunks(size).map(|part| reader.read(part));
        results
            .find(|result| *result != Ok(None))
            .unwrap_or(Ok(None))
    }

    #[test]
    fn status_counts_when_the_head_is_complete() {
        for (answer, expected) in [
            ("HTTP/1.1 200 OK\r\nA: b\r\n\r\nbody", Ok(Some(200))),
            ("HTTP/1.0 399\n\n", Ok(Some(399))),
            ("HTTP/1.1 200 OK\r\nA: b\r\n", Ok(None)),
            ("HTTP/1.1 400 Bad\r\n\r\n", Err(Failure::Status(400))),
            ("HTTP/1.1 101 Go\r\n\r\n", Err(Failure::Status(101))),
            (
                "HTTP/1.1 103 Hints\r\nLink: a\r\n\r\nHTTP/1.1 503 No\r\n\r\n",
                Err(Failure::Status(503)),
            ),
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
