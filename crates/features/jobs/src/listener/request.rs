//! Reads the URL of a heartbeat. A URL that may mean anything but success never counts as one.

use heartprobe_agent::beats::job::Outcome;
use probe_common::siphash::identity;

const UNKNOWN_SUFFIX: &str =
    "invalid URL: expected /start, /fail or an exit status of 0 to 255 after the token";
const MISPLACED_SUFFIX: &str = "invalid URL: /start, /fail or the exit status must come before the ?, as in /TOKEN/fail?rid=ID";
const UNKNOWN_PARAMETER: &str = "invalid URL: unknown parameter; remove it, and report with /start, /fail or an exit status after the token";

/// What a URL says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Signal {
    Start,
    End(Outcome),
    /// Says nothing about the outcome.
    Log,
}

impl Signal {
    fn parse(suffix: &str) -> Option<Self> {
        match suffix {
            "start" => Some(Self::Start),
            "fail" => Some(Self::End(Outcome::Failed)),
            "log" => Some(Self::Log),
            status => Some(Self::End(Outcome::Exit(status.parse().ok()?))),
        }
    }
}

/// The parts of a URL.
pub(super) struct Request<'a> {
    pub token: &'a str,
    /// What it says, or the answer to its mistake.
    pub signal: Result<Signal, &'static str>,
    /// Stands for its `rid`, unless that is empty.
    pub run: Option<u32>,
}

impl<'a> Request<'a> {
    pub fn parse(path: &'a str, query: &str) -> Self {
        let path = path.trim_matches('/');
        // A self-hosted healthchecks has this prefix.
        let path = path.strip_prefix("ping/").unwrap_or(path);
        let (token, suffix) = path.split_once('/').unwrap_or((path, "0"));
        let signal = match Signal::parse(suffix) {
            Some(Signal::End(Outcome::SUCCESS)) => outcome_in(query).map(Signal::End),
            signal => signal.ok_or(UNKNOWN_SUFFIX),
        };
        let run = parameters(query).find(|&(name, value)| name == "rid" && !value.is_empty());
        Self {
            token,
            signal,
            run: run.map(|(_, run)| (identity(run) as u32).max(1)),
        }
    }
}

fn parameters(query: &str) -> impl Iterator<Item = (&str, &str)> {
    let parameters = query.split('&').filter(|parameter| !parameter.is_empty());
    parameters.map(|parameter| parameter.split_once('=').unwrap_or((parameter, "")))
}

/// Returns what the query of a path for success says. Scripts for other monitors put the result there.
fn outcome_in(query: &str) -> Result<Outcome, &'static str> {
    let last = query.trim_end_matches('/').rsplit_once('/');
    if last.is_some_and(|(_, suffix)| Signal::parse(suffix).is_some()) {
        return Err(MISPLACED_SUFFIX);
    }
    let mut outcome = Ok(Outcome::SUCCESS);
    for parameter in parameters(query) {
        match parameter {
            ("status", "down") | ("state", "fail") => return Ok(Outcome::Failed),
            ("rid" | "create" | "msg" | "ping", _) | ("status", "up") | ("state", "complete") => {}
            _ => outcome = Err(UNKNOWN_PARAMETER),
        }
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_success_counts_as_one() {
        let (end, failed) = (
            |status| Ok(Signal::End(Outcome::Exit(status))),
            Ok(Signal::End(Outcome::Failed)),
        );
        for (url, signal) in [
            ("/t", end(0)),
            ("/ping/t/", end(0)),
            ("/t/255", end(255)),
            ("/t/start", Ok(Signal::Start)),
            ("/ping/t/fail", failed),
            ("/t/log", Ok(Signal::Log)),
            ("/t/256", Err(UNKNOWN_SUFFIX)),
            ("/t/../metrics", Err(UNKNOWN_SUFFIX)),
            ("/t?rid=a/b&create=1", end(0)),
            ("/t?status=up&msg=OK&ping=", end(0)),
            ("/t?status=down", failed),
            ("/t/0?host=db-1&state=fail", failed),
            ("/t/3?status=up&why=disk", end(3)),
            ("/t?rid=ID/fail", Err(MISPLACED_SUFFIX)),
            ("/t?create=1/start", Err(MISPLACED_SUFFIX)),
            ("/t?rid=/3", Err(MISPLACED_SUFFIX)),
            ("/t?state=run", Err(UNKNOWN_PARAMETER)),
            ("/t?exit=3", Err(UNKNOWN_PARAMETER)),
            ("/t?fail", Err(UNKNOWN_PARAMETER)),
        ] {
            let (path, query) = url.split_once('?').unwrap_or((url, ""));
            let request = Request::parse(path, query);
            assert_eq!((request.token, request.signal), ("t", signal), "{url}");
        }
    }

    #[test]
    fn empty_rid_names_no_run() {
        let named = ["", "rid", "rid=", "create=1&rid=7"]
            .map(|query| Request::parse("/t", query).run.is_some());
        assert_eq!(named, [false, false, false, true]);
    }
}
