//! An attempt to deliver an order: its context, why it failed, and whether a retry can help.

use std::{
    cmp::Reverse,
    fmt::Display,
    sync::{Arc, OnceLock},
    time::{Duration, SystemTime},
};

use hyper::{Response, StatusCode, Uri, header::RETRY_AFTER};
use jiff::fmt::rfc2822::DateTimeParser;
use percent_encoding::percent_decode_str;

use crate::{kinds::haproxy::ServerStates, orders::shared_orders::AdminState};

/// How many characters of a response are quoted.
const QUOTED: usize = 200;

/// A shorter word of a URL, such as `v2`, is not secret, and would occur in ordinary words.
const MIN_SECRET: usize = 4;

/// What attempts find out about the receiver.
#[derive(Debug, Default)]
pub struct DeliveryContext {
    /// The servers of its HAProxy that this process acts on.
    pub servers: Arc<ServerStates>,
    /// The operator's state of the server, if another process has begun the action and may have set the present state.
    pub inherited: Option<AdminState>,
    /// The last line of a command with `show_output`, once it has run.
    pub last_line: OnceLock<String>,
}

/// A failed attempt to deliver an order.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}{quote}")]
pub struct DeliveryError {
    /// What follows from the failure.
    pub kind: FailureKind,
    message: String,
    /// The receiver's own words, after a colon.
    quote: String,
}

/// A failed attempt as it is kept with its order, and shown to readers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub kind: FailureKind,
    /// The error, without the receiver's own words.
    pub error: String,
    /// The last line of a command with `show_output`.
    pub last_line: Option<String>,
}

/// Returns the beginning of a response to a request for `url`, without the secrets of that URL.
pub fn quote(body: &str, url: &Uri) -> String {
    let path = url.path_and_query().map_or("", |path| path.as_str());
    let path = percent_decode_str(path).decode_utf8_lossy();
    let words = path.split(|char: char| !char.is_alphanumeric() && !"-_".contains(char));
    let mut words: Vec<_> = words.filter(|word| word.len() >= MIN_SECRET).collect();
    words.sort_by_key(|word| Reverse(word.len()));
    let body = words.iter().fold(body.to_owned(), |body, word| body.replace(word, "***"));
    format!("{:.QUOTED$}", body.trim())
}

#[cfg(test)]
impl From<FailureKind> for Failure {
    fn from(kind: FailureKind) -> Self {
        Self { kind, error: format!("{kind:?}"), last_line: None }
    }
}

/// What follows from a failed attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// A retry may succeed.
    Transient,
    /// The receiver is overloaded, and may have named the time to wait.
    Throttled(Option<Duration>),
    /// A proxy got no answer from the receiver, which may be overloaded or out of its reach.
    Gateway,
    /// The receiver does not take this order, but may take others.
    Refused,
    /// The receiver wants no more orders.
    Gone,
    /// Only some instances of the receiver have accepted the order.
    Partial,
}

impl DeliveryError {
    pub(crate) const fn new(kind: FailureKind, message: String) -> Self {
        Self { kind, message, quote: String::new() }
    }

    /// Adds the body of the response from `url`, without the words of its path and query. Error
    /// pages often repeat those, with their own escapes for the characters between the words.
    pub(crate) fn quoting(mut self, body: &str, url: &Uri) -> Self {
        self.quote = format!(": {}", quote(body, url));
        self
    }

    /// Joins the failures of several instances of a receiver.
    pub(crate) fn of_all(kind: FailureKind, errors: &[Self]) -> Self {
        let messages: Vec<_> = errors.iter().map(Self::without_quote).collect();
        Self {
            kind,
            message: messages.join("; "),
            quote: errors.iter().map(|error| &*error.quote).collect(),
        }
    }

    /// Returns the text that may leave the monitor. Error pages often repeat the secret URL.
    pub(crate) fn without_quote(&self) -> &str {
        &self.message
    }

    pub(crate) fn transient(error: impl Display) -> Self {
        Self::new(FailureKind::Transient, error.to_string())
    }

    pub(crate) fn refused(error: impl Display) -> Self {
        Self::new(FailureKind::Refused, error.to_string())
    }
}

impl FailureKind {
    /// Classifies an HTTP response that is not 2xx and arrived at `now`.
    pub(crate) fn of_response<B>(response: &Response<B>, now: SystemTime) -> Self {
        let header = response.headers().get(RETRY_AFTER);
        let wait = header.and_then(|value| retry_after(value.to_str().ok()?, now));
        match response.status() {
            StatusCode::GONE => Self::Gone,
            StatusCode::TOO_MANY_REQUESTS => Self::Throttled(wait),
            // Some APIs report a rate limit as 403.
            _ if wait.is_some() => Self::Throttled(wait),
            StatusCode::BAD_GATEWAY | StatusCode::GATEWAY_TIMEOUT => Self::Gateway,
            // Wrong credentials are no fault of the message, and a reload can replace them.
            StatusCode::UNAUTHORIZED | StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_EARLY => {
                Self::Transient
            }
            status if status.is_server_error() => Self::Transient,
            _ => Self::Refused,
        }
    }

    /// Returns whether retrying the same order is likely to help. A page is retried in any case.
    pub const fn is_retryable(self) -> bool {
        !matches!(self, Self::Refused | Self::Gone)
    }
}

/// Parses `Retry-After`: seconds or a date (RFC 9110, section 10.2.3). Some services add a fraction.
fn retry_after(value: &str, now: SystemTime) -> Option<Duration> {
    if let Ok(seconds) = value.parse() {
        return Duration::try_from_secs_f64(seconds).ok();
    }
    Some(http_date(value)?.duration_since(now).unwrap_or_default())
}

/// Parses the date in an HTTP header.
pub fn http_date(value: &str) -> Option<SystemTime> {
    let date = DateTimeParser::new().parse_timestamp(value).ok()?;
    Some(SystemTime::UNIX_EPOCH + Duration::from_secs(date.as_second().try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::{FailureKind::*, *};

    #[test]
    fn quote_omits_the_path_and_the_query_however_they_are_escaped_or_cut() {
        let url = "https://example.org/v2/T0AB/bot:s3cr3t-X%40hidden?sig=signed".parse().unwrap();
        let quote = |body: &str| DeliveryError::refused("404").quoting(body, &url).to_string();
        assert_eq!(
            quote("Cannot POST /v2/T0AB/bot:s3cr3t-X%40hidden?sig=signed\n"),
            "404: Cannot POST /v2/***/bot:***%40***?sig=***"
        );
        assert_eq!(quote(r"\/T0AB&#x2F;bot%3As3cr3t-X@hidden"), r"404: \/***&#x2F;bot%3A***@***");
        let filler = "é".repeat(QUOTED - 3);
        assert_eq!(quote(&format!("{filler}s3cr3t-X and more")), format!("404: {filler}***"));
    }

    #[test]
    fn status_and_retry_after_decide_about_a_retry() {
        let now = humantime::parse_rfc3339("2026-01-01T00:00:00Z").unwrap();
        let after = |seconds| Throttled(Some(Duration::from_secs(seconds)));
        for (status, header, expected) in [
            (301, "", Refused),
            (400, "", Refused),
            (404, "", Refused),
            (401, "", Transient),
            (408, "", Transient),
            (500, "", Transient),
            (410, "5", Gone),
            (502, "", Gateway),
            (504, "", Gateway),
            (502, "7", after(7)),
            (429, "soon", Throttled(None)),
            (429, "7", after(7)),
            (429, "7.0", after(7)),
            (429, "-1", Throttled(None)),
            (403, "7", after(7)),
            (503, "Thu, 01 Jan 2026 00:02:00 GMT", after(120)),
            (503, "Wed, 31 Dec 2025 00:00:00 GMT", after(0)),
        ] {
            let response = Response::builder().status(status).header(RETRY_AFTER, header);
            let kind = FailureKind::of_response(&response.body(()).unwrap(), now);
            assert_eq!(kind, expected, "{status} {header}");
        }
    }
}
