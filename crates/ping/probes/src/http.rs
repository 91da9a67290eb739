//! `probe: http`: sends a request, and judges the answer part by part.

mod body;
mod head;
pub mod redirect;
pub mod settings;

use std::net::SocketAddr;

use heartprobe_fleet::{BodyPattern, BodySearch, HttpQuery};
use heartprobe_verdicts::connection::{FailedProbe, Failure};

use self::{body::BodyReader, head::HeadReader, redirect::Redirect};
use crate::{
    protocol::{Answer, Farewell, Next, Outcome, Protocol},
    tls::TlsPeer,
};

/// How much of a body is searched, bytes.
const MOST_SEARCHED: usize = 128 << 10;

/// The statuses that send a client to their `Location`.
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];

/// One request and its answer.
pub struct HttpProbe {
    query: HttpQuery,
    host: String,
    to: SocketAddr,
    stage: Stage,
}

enum Stage {
    Connected,
    Secured,
    Head(HeadReader),
    /// The status is good, and the body counts too.
    Body(Body),
}

struct Body {
    status: u16,
    reader: BodyReader,
    wanted: BodySearch,
    forbidden: BodySearch,
    searched: usize,
}

impl HttpProbe {
    /// Prepares the request for the server at `to`, which may have a DNS `name`.
    pub fn new(query: HttpQuery, name: Option<&str>, to: SocketAddr) -> Self {
        Self { host: query.host(name, to), query, to, stage: Stage::Connected }
    }

    /// Reads the next bytes of the answer. Returns the result once it is known.
    fn read(&mut self, mut bytes: &[u8]) -> Result<Option<Answer>, Failure> {
        let query = &self.query;
        if let Stage::Head(reader) = &mut self.stage {
            let Some(head) = reader.read(&mut bytes)? else {
                return Ok(None);
            };
            let status = head.status;
            if let Some(location) = head.location
                && query.redirects.is_some()
                && REDIRECTS.contains(&status)
            {
                let redirect = Redirect::new(query, &self.host, self.to, status, &location);
                return Ok(Some(Answer::Redirect(redirect.map(Box::new))));
            }
            if !query.valid_statuses.iter().any(|valid| valid.contains(&status)) {
                return Err(Failure::Status(status));
            }
            if query.body_matches.is_none() && query.body_not_matches.is_none() {
                return Ok(Some(Answer::Good(Some(status))));
            }
            self.stage = Stage::Body(Body {
                status,
                reader: BodyReader::new(head.framing),
                wanted: BodySearch::default(),
                forbidden: BodySearch::default(),
                searched: 0,
            });
        }
        match &mut self.stage {
            Stage::Body(body) => body.read(query, bytes),
            _ => Ok(None),
        }
    }
}

impl Protocol for HttpProbe {
    fn advance(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Next {
        match (&self.stage, &self.query.tls) {
            (Stage::Connected, Some(tls)) => {
                self.stage = Stage::Secured;
                Next::StartTls(TlsPeer::new(tls, Some(&self.host), self.to.ip(), true))
            }
            (Stage::Connected | Stage::Secured, _) => {
                *out = self.query.request(&self.host);
                self.stage = Stage::Head(HeadReader::default());
                self.advance(bytes, out)
            }
            (Stage::Head(_) | Stage::Body(_), _) => match self.read(bytes) {
                Ok(None) => Next::Read,
                Ok(Some(answer)) => Next::Done(Ok(answer), Farewell::Await),
                Err(
                    failure @ (Failure::Status(_) | Failure::BodyMismatch | Failure::BodyForbidden),
                ) => Next::Done(Err(failure.into()), Farewell::Await),
                Err(failure) => Next::Done(Err(failure.into()), Farewell::Reset),
            },
        }
    }

    fn end(&mut self) -> Outcome {
        match &self.stage {
            Stage::Body(body) if body.reader.ends_with_connection() => {
                Ok(body.result(&self.query)?)
            }
            _ => Err(self.explain(Failure::Closed)),
        }
    }

    fn explain(&self, failure: Failure) -> FailedProbe {
        match self.stage {
            Stage::Body(_) => Failure::BodyIncomplete.into(),
            _ => failure.into(),
        }
    }
}

impl Body {
    /// Reads on after a match, because a body that breaks off is a failure.
    fn read(&mut self, query: &HttpQuery, mut bytes: &[u8]) -> Result<Option<Answer>, Failure> {
        while !self.reader.is_complete() && self.searched < MOST_SEARCHED {
            if bytes.is_empty() {
                return Ok(None);
            }
            let content = self.reader.read(&mut bytes)?;
            let content = &content[..content.len().min(MOST_SEARCHED - self.searched)];
            if let Some(pattern) = &query.body_matches {
                pattern.advance(&mut self.wanted, content);
            }
            if let Some(pattern) = &query.body_not_matches {
                pattern.advance(&mut self.forbidden, content);
            }
            self.searched += content.len();
        }
        self.result(query).map(Some)
    }

    fn result(&self, query: &HttpQuery) -> Result<Answer, Failure> {
        let has_matched = |pattern: &Option<BodyPattern>, search| {
            pattern.as_ref().map(|pattern| pattern.has_matched(search))
        };
        if has_matched(&query.body_not_matches, &self.forbidden) == Some(true) {
            Err(Failure::BodyForbidden)
        } else if has_matched(&query.body_matches, &self.wanted) == Some(false) {
            Err(Failure::BodyMismatch)
        } else {
            Ok(Answer::Good(Some(self.status)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::play;

    /// Returns the status of a good answer. It must not depend on the size of the parts.
    fn judge(query: &HttpQuery, answer: &str) -> Result<Option<u16>, Failure> {
        let results = [1, 7, 50_000].map(|size| {
            let mut probe = HttpProbe::new(query.clone(), None, "192.0.2.1:80".parse().unwrap());
            match play(&mut probe, answer.as_bytes(), size).0 {
                Ok(Answer::Good(status)) => Ok(status),
                Ok(redirect) => panic!("{redirect:?}"),
                Err(failed) => Err(failed.failure),
            }
        });
        assert!(results.iter().all(|result| *result == results[0]), "{results:?}");
        results[0]
    }

    #[test]
    fn forbidden_text_fails_a_body_that_also_has_the_wanted_one() {
        let query = HttpQuery {
            body_matches: BodyPattern::new("shop").ok(),
            body_not_matches: BodyPattern::new("(?i)error").ok(),
            ..HttpQuery::default()
        };
        for (body, failure) in [
            ("shop", None),
            ("shop: Error", Some(Failure::BodyForbidden)),
            ("blog", Some(Failure::BodyMismatch)),
        ] {
            let result = judge(&query, &format!("HTTP/1.1 200 OK\r\nError: 1\r\n\r\n{body}"));
            assert_eq!(result.err(), failure, "{body}");
        }
    }

    #[test]
    fn only_valid_statuses_are_good() {
        let login =
            HttpQuery { valid_statuses: [200..=200, 401..=401].into(), ..HttpQuery::default() };
        for (query, good) in [(HttpQuery::default(), [200, 302]), (login, [200, 401])] {
            for status in [101, 200, 302, 401, 503] {
                let result = judge(&query, &format!("HTTP/1.1 {status}\r\nLocation: /a\r\n\r\n"));
                let expected = good.contains(&status).then_some(Some(status));
                assert_eq!(result, expected.ok_or(Failure::Status(status)));
            }
        }
    }

    #[test]
    fn body_must_match_and_must_not_break_off() {
        use Failure::{BodyIncomplete, BodyMismatch};
        let query =
            HttpQuery { body_matches: BodyPattern::new("ready").ok(), ..HttpQuery::default() };
        let chunked = |chunks: &str| format!("Transfer-Encoding: chunked\r\n\r\n{chunks}");
        let after = |bytes| format!("Content-Length: 999999\r\n\r\n{}ready", "a".repeat(bytes));
        for (rest, failure) in [
            ("\r\nit is ready".to_owned(), None),
            ("A: ready\r\n\r\nbusy".to_owned(), Some(BodyMismatch)),
            ("Content-Length: 5\r\n\r\nready".to_owned(), None),
            ("Content-Length: 0\r\n\r\nready".to_owned(), Some(BodyMismatch)),
            ("Content-Length: 6\r\n\r\nready".to_owned(), Some(BodyIncomplete)),
            (chunked("2;a=b\r\nre\r\nA\r\nady.......\r\n0\r\n\r\n"), None),
            (chunked("5\nready\n0\n\n"), None),
            (chunked("5\r\nready\r\n\r\n"), Some(BodyIncomplete)),
            (chunked(&format!("5;{}\r\nready\r\n0\r\n", "a".repeat(5000))), Some(BodyIncomplete)),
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
