//! Judges the answer to an HTTP probe, part by part.

use heartprobe_fleet::{BodyPattern, BodySearch, HttpQuery};
use heartprobe_verdicts::connection::{Failure, HeadReader};

use crate::body::BodyReader;

/// How much of a body `body_matches` searches, bytes.
pub const MOST_SEARCHED: usize = 128 << 10;

/// The statuses that send a client to their `Location`.
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];

/// An answer that is not a failure.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The expected one, with its status if the protocol has any.
    Good(Option<u16>),
    /// A redirect to follow, with its `Location`.
    Redirect(String),
}

/// Reads one answer.
#[derive(Debug, Default)]
pub struct AnswerReader {
    head: HeadReader,
    /// Set once the status is known to be good, if the body counts too.
    body: Option<Body>,
}

#[derive(Debug)]
struct Body {
    status: u16,
    reader: BodyReader,
    pattern: BodyPattern,
    search: BodySearch,
    searched: usize,
}

impl AnswerReader {
    /// Reads the next bytes. Returns the result once it is known.
    pub fn read(&mut self, query: &HttpQuery, mut bytes: &[u8]) -> Result<Option<Answer>, Failure> {
        if let Some(body) = &mut self.body {
            return body.read(bytes);
        }
        let Some(head) = self.head.read(&mut bytes)? else {
            return Ok(None);
        };
        let status = head.status;
        if let Some(location) = head.location
            && query.redirects.is_some()
            && REDIRECTS.contains(&status)
        {
            return Ok(Some(Answer::Redirect(location)));
        }
        if !query.valid_statuses.iter().any(|valid| valid.contains(&status)) {
            return Err(Failure::Status(status));
        }
        let Some(pattern) = query.body.clone() else {
            return Ok(Some(Answer::Good(Some(status))));
        };
        let body = Body {
            status,
            reader: BodyReader::new(head.framing),
            pattern,
            search: BodySearch::default(),
            searched: 0,
        };
        self.body.insert(body).read(bytes)
    }

    /// Returns the result if the server closes the connection in an orderly way before there is one.
    pub fn end(&self) -> Result<Answer, Failure> {
        match &self.body {
            Some(body) if body.reader == BodyReader::UntilClose => body.result(),
            Some(_) => Err(Failure::BodyIncomplete),
            None => Err(Failure::Closed),
        }
    }

    /// Returns whether the head was good, and the body is awaited.
    pub const fn is_in_body(&self) -> bool {
        self.body.is_some()
    }
}

impl Body {
    /// Reads on after a match, because a body that breaks off is a failure.
    fn read(&mut self, mut bytes: &[u8]) -> Result<Option<Answer>, Failure> {
        while !self.reader.is_complete() && self.searched < MOST_SEARCHED {
            if bytes.is_empty() {
                return Ok(None);
            }
            let content = self.reader.read(&mut bytes)?;
            let content = &content[..content.len().min(MOST_SEARCHED - self.searched)];
            self.pattern.advance(&mut self.search, content);
            self.searched += content.len();
        }
        self.result().map(Some)
    }

    fn result(&self) -> Result<Answer, Failure> {
        if self.pattern.has_matched(&self.search) {
            Ok(Answer::Good(Some(self.status)))
        } else {
            Err(Failure::BodyMismatch)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the result for an answer after which the server closes the connection. It must not depend on the size of the parts.
    fn judge(query: &HttpQuery, answer: &str) -> Result<Answer, Failure> {
        let results = [1, 7, 50_000].map(|size| {
            let mut reader = AnswerReader::default();
            let mut parts = answer.as_bytes().chunks(size);
            let result = parts.find_map(|part| reader.read(query, part).transpose());
            result.unwrap_or_else(|| reader.end())
        });
        assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
        results[0].clone()
    }

    #[test]
    fn only_valid_statuses_are_good() {
        let login =
            HttpQuery { valid_statuses: [200..=200, 401..=401].into(), ..HttpQuery::default() };
        for (query, good) in [(HttpQuery::default(), [200, 302]), (login, [200, 401])] {
            for status in [101, 200, 302, 401, 503] {
                let result = judge(&query, &format!("HTTP/1.1 {status}\r\nLocation: /a\r\n\r\n"));
                let expected = good.contains(&status).then_some(Answer::Good(Some(status)));
                assert_eq!(result, expected.ok_or(Failure::Status(status)));
            }
        }
    }

    #[test]
    fn body_must_match_and_must_not_break_off() {
        use Failure::{BodyIncomplete, BodyMismatch};
        let query = HttpQuery { body: BodyPattern::new("ready").ok(), ..HttpQuery::default() };
        let chunked = |chunks: &str| format!("Transfer-Encoding: chunked\r\n\r\n{chunks}");
        let after = |bytes| format!("Content-Length: 999999\r\n\r\n{}ready", "a".repeat(bytes));
        for (rest, failure) in [
            ("\r\nit is ready".to_owned(), None),
            ("A: ready\r\n\r\nbusy".to_owned(), Some(BodyMismatch)),
            ("Content-Length: 5\r\n\r\nready".to_owned(), None),
            ("Content-Length: 0\r\n\r\nready".to_owned(), Some(BodyMismatch)),
            ("Content-Length: 6\r\n\r\nready".to_owned(), Some(BodyIncomplete)),
            (chunked("2;a=b\r\nre\r\nA\r\nady.......\r\n0\r\n\r\n"), None),
            (chunked("1;ready\r\na\r\n0\r\n\r\n"), Some(BodyMismatch)),
            (chunked("5\r\nready\r\n"), Some(BodyIncomplete)),
            (chunked("4\r\nready\r\n0\r\n\r\n"), Some(BodyIncomplete)),
            (chunked("fffffffffffffffff\r\nready"), Some(BodyIncomplete)),
            (after(MOST_SEARCHED - 5), None),
            (after(MOST_SEARCHED - 4), Some(BodyMismatch)),
        ] {
            let result = judge(&query, &format!("HTTP/1.1 200 OK\r\n{rest}"));
            assert_eq!(result.err(), failure, "{rest:.80}");
        }
    }
}
