//! Reads the URL of a heartbeat. A URL that may mean anything but success never counts as one.

use heartprobe_agent::beats::job::Outcome;
use probe_common::siphash::identity;

const UNKNOWN_SUFFIX: &str =
    "invalid URL: expected /start, /fail or an exit status of 0 to 255 after the token";
const MISPLACED_SUFFIX: &str = "invalid URL: /start, /fail or the exit status must come before the ?, as in /TOKEN/fail?rid=ID";
const UNCLEAR_RESULT: &str = "invalid URL: a parameter may report a failure; remove it, and report with /start, /fail or an exit status after the token";

/// Parameters with free text, whose words mean nothing.
const TEXTS: &[&str] = &["msg", "message"];

/// Words in the names of parameters that hold a result, and the values that mean success there.
const RESULTS: &[&str] = &[
    "status",
    "state",
    "result",
    "outcome",
    "exit",
    "exitcode",
    "exitstatus",
    "statuscode",
    "returncode",
    "lastexitcode",
    "errorcode",
    "errorlevel",
    "errno",
    "code",
    "rc",
    "ret",
    "retval",
];
const SUCCESSES: &[&str] = &[
    "0",
    "200",
    "ok",
    "up",
    "success",
    "successful",
    "succeeded",
    "complete",
    "completed",
    "done",
    "finished",
    "pass",
    "passed",
    "healthy",
];

/// Words that report a failure as a value, and as a name unless the value denies it.
const FAILURES: &[&str] =
    &["fail", "failed", "failure", "failures", "err", "error", "errors", "down"];
const DENIALS: &[&str] = &["0", "false", "no", "none"];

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
        Self { token, signal, run: run.map(|(_, run)| (identity(run) as u32).max(1)) }
    }
}

fn parameters(query: &str) -> impl Iterator<Item = (&str, &str)> {
    let parameters = query.split('&').filter(|parameter| !parameter.is_empty());
    parameters.map(|parameter| parameter.split_once('=').unwrap_or((parameter, "")))
}

/// Returns what the query of a path for success says. Scripts for other monitors put the result there.
fn outcome_in(query: &str) -> Result<Outcome, &'static str> {
    let query = snake_case(query.trim_end_matches('/')).replace("%20", "+");
    let query = query.strip_suffix("/0").unwrap_or(&query);
    if parameters(query).any(|pair| matches!(pair, ("status", "down") | ("state", "fail"))) {
        Ok(Outcome::Failed)
    } else if has_suffix(query) {
        Err(MISPLACED_SUFFIX)
    } else if query.split('&').any(may_report_failure) {
        Err(UNCLEAR_RESULT)
    } else {
        Ok(Outcome::SUCCESS)
    }
}

/// Returns a query in lower case, with the name `jobStatus` as `job_status`.
fn snake_case(query: &str) -> String {
    let mut lower = String::new();
    let mut is_name = true;
    let mut last = '&';
    for letter in query.chars() {
        is_name = letter == '&' || is_name && letter != '=';
        if is_name && last.is_ascii_lowercase() && letter.is_ascii_uppercase() {
            lower.push('_');
        }
        lower.push(letter.to_ascii_lowercase());
        last = letter;
    }
    lower
}

/// Returns whether a script may have appended a suffix to a URL with a query, as in `$URL/$?`.
fn has_suffix(query: &str) -> bool {
    let Some((before, suffix)) = query.rsplit_once('/') else {
        return false;
    };
    let (name, value) = parameters(before).last().unwrap_or_default();
    let last_word = value.rsplit('+').next().unwrap_or_default();
    match Signal::parse(suffix) {
        None => false,
        // Not the path in `dir=/var/log`.
        Some(Signal::Log) => !value.starts_with('/'),
        // Not the fraction in `msg=copied+3/3`.
        Some(Signal::End(Outcome::Exit(total))) => {
            !(TEXTS.contains(&name) && last_word.parse().is_ok_and(|part: u8| part <= total))
        }
        Some(_) => true,
    }
}

/// Returns whether a parameter in lower case may say that the run has not succeeded.
fn may_report_failure(parameter: &str) -> bool {
    let Some((name, value)) = parameter.split_once('=') else {
        return FAILURES.contains(&parameter) || parameter == "start";
    };
    let is_named =
        |words: &[&str]| name.split(['_', '-', '.', ':']).any(|word| words.contains(&word));
    if TEXTS.contains(&name) || name == "rid" {
        false
    } else if is_named(FAILURES) {
        !value.is_empty() && !DENIALS.contains(&value)
    } else if is_named(RESULTS) {
        !SUCCESSES.contains(&value)
    } else {
        FAILURES.contains(&value)
            || value == "start"
            || is_named(SUCCESSES) && DENIALS.contains(&value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_success_counts_as_one() {
        let end = |status| Ok(Signal::End(Outcome::Exit(status)));
        let failed = Ok(Signal::End(Outcome::Failed));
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
            ("/t?host=db-1", end(0)),
            ("/t?status=ok", end(0)),
            ("/t?Status=OK&exit_code=0&errors=0&error=", end(0)),
            ("/t?msg=copied+3/3", end(0)),
            ("/t?msg=copied%203/3", end(0)),
            ("/t?msg=error&success=true", end(0)),
            ("/t?dir=/var/log", end(0)),
            ("/t?rid=ID/0", end(0)),
            ("/t?1767225600", end(0)),
            ("/t?host=db-1/3", Err(MISPLACED_SUFFIX)),
            ("/t?msg=db-1/3", Err(MISPLACED_SUFFIX)),
            ("/t?create=1/1", Err(MISPLACED_SUFFIX)),
            ("/t?rid=ID/log", Err(MISPLACED_SUFFIX)),
            ("/t?msg=copied+3/3/1", Err(MISPLACED_SUFFIX)),
            ("/t?msg=backup+20260110/1", Err(MISPLACED_SUFFIX)),
            ("/t?msg=took%2042/2", Err(MISPLACED_SUFFIX)),
            ("/t?hostName=dbOne&jobStatus=Ok&errorlevel=0", end(0)),
            ("/t?jobStatus=aborted", Err(UNCLEAR_RESULT)),
            ("/t?host=a&errorCount=2", Err(UNCLEAR_RESULT)),
            ("/t?ERRORLEVEL=1", Err(UNCLEAR_RESULT)),
            ("/t?status=", Err(UNCLEAR_RESULT)),
            ("/t?exitCode=1", Err(UNCLEAR_RESULT)),
            ("/t?job_status=aborted", Err(UNCLEAR_RESULT)),
            ("/t?success=false", Err(UNCLEAR_RESULT)),
            ("/t?errors=2", Err(UNCLEAR_RESULT)),
            ("/t?event=FAILED", Err(UNCLEAR_RESULT)),
            ("/t?state=run", Err(UNCLEAR_RESULT)),
            ("/t?exit=3", Err(UNCLEAR_RESULT)),
            ("/t?fail", Err(UNCLEAR_RESULT)),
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
