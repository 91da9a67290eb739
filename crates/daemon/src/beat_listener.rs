//! Receives heartbeats by HTTP, at the paths that healthchecks has. A path is a secret, so none is logged or repeated in an answer.

mod rate_limit;
mod relay;

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, to_bytes},
    extract::State,
    http::{StatusCode, Uri, header},
    routing::get,
};
use heartprobe_cluster::members::Members;
use heartprobe_config::{BeatTokens, Config};
use heartprobe_http::{access::CurrentAccess, server};
use heartprobe_jobs::{JobRecord, Outcome, RunReport};
use heartprobe_state::snapshot::Live;
use heartprobe_sys::{clock, random};
use probe_common::{
    beat::BeatFate,
    siphash::{Key, identity},
};
use tokio::{net::TcpListener, sync::watch, time::timeout};

use self::rate_limit::RateLimit;

/// A body is read and dropped, up to this size and for this long: to close a connection with unread data can destroy the answer.
const MOST_BODY: usize = 1 << 20;
const BODY_TIMEOUT: Duration = Duration::from_secs(2);

const UNKNOWN: (StatusCode, &str) = (
    StatusCode::NOT_FOUND,
    "not found: no job or service has this URL; see heartprobe beat-urls",
);

/// What a reload can change.
#[derive(Clone)]
pub(crate) struct BeatSecrets {
    tokens: Arc<BeatTokens>,
    keys: [Key; 2],
}

impl BeatSecrets {
    pub fn of(config: &Config) -> Self {
        Self {
            tokens: config.tokens.clone().into(),
            keys: config.keys,
        }
    }
}

/// What a path says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Signal {
    Start,
    End(Outcome),
    /// Says nothing about the outcome.
    Log,
}

/// Returns the token of a path, and what it says; the latter is `None` for an unknown suffix.
fn parse(path: &str) -> (&str, Option<Signal>) {
    let path = path.trim_matches('/');
    // A healthchecks of one's own has this prefix.
    let path = path.strip_prefix("ping/").unwrap_or(path);
    let (token, suffix) = path.split_once('/').unwrap_or((path, "0"));
    let signal = match suffix {
        "start" => Some(Signal::Start),
        "fail" => Some(Signal::End(Outcome::Failed)),
        "log" => Some(Signal::Log),
        status => status
            .parse()
            .ok()
            .map(|status| Signal::End(Outcome::Exit(status))),
    };
    (token, signal)
}

/// The server for heartbeats by HTTP.
pub struct BeatListener {
    live: Arc<Live>,
    secrets: watch::Receiver<BeatSecrets>,
    members: Option<watch::Receiver<Members>>,
    limit: Mutex<RateLimit>,
}

impl BeatListener {
    pub(crate) fn new(
        live: Arc<Live>,
        secrets: watch::Receiver<BeatSecrets>,
        members: Option<watch::Receiver<Members>>,
    ) -> Self {
        Self {
            live,
            secrets,
            members,
            limit: Mutex::default(),
        }
    }

    /// Serves until it is dropped.
    pub async fn serve(self, listener: TcpListener, access: CurrentAccess) {
        if self.secrets.borrow().tokens.is_empty() {
            tracing::warn!(
                "no job or service has a URL for heartbeats by HTTP; set url_secret_file in the configuration"
            );
        }
        let answer = async |State(listener): State<Arc<Self>>, uri: Uri, body: Body| {
            let (status, text) = listener.answer(&uri).await;
            let _ = timeout(BODY_TIMEOUT, to_bytes(body, MOST_BODY)).await;
            (status, [(header::CACHE_CONTROL, "no-store")], text)
        };
        let router = Router::new()
            .fallback(get(answer).post(answer).put(answer))
            .with_state(self.into());
        server::serve(listener, access, router, std::future::pending()).await;
    }

    async fn answer(&self, uri: &Uri) -> (StatusCode, &'static str) {
        let secrets = self.secrets.borrow().clone();
        let (token, signal) = parse(uri.path());
        let subject = secrets.tokens.subject(token);
        if !self
            .limit
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .admits(subject, clock::monotonic())
        {
            return (
                StatusCode::TOO_MANY_REQUESTS,
                "rate limited: a URL takes 2 requests a second, and 30 at once",
            );
        }
        let outcome = match (subject, signal) {
            (None, _) => return UNKNOWN,
            (_, None) => {
                return (
                    StatusCode::BAD_REQUEST,
                    "invalid URL: expected /start, /fail or an exit status of 0 to 255 after the token",
                );
            }
            (_, Some(Signal::Log)) => return (StatusCode::OK, "OK"),
            (_, Some(Signal::Start)) => None,
            (_, Some(Signal::End(outcome))) => Some(outcome),
        };
        let (Some(subject), Ok(new_run)) = (subject, random::epoch()) else {
            return (
                StatusCode::SERVICE_UNAVAILABLE,
                "no random number; try again",
            );
        };
        let run = uri.query().and_then(|query| {
            query
                .split('&')
                .find_map(|parameter| parameter.strip_prefix("rid="))
        });
        let now = clock::unix_millis();
        let report = |record: &JobRecord| {
            let named = run.map(|run| (identity(run) as u32).max(1));
            let open = record
                .latest()
                .1
                .last()
                .filter(|_| outcome.is_some())
                .map(|open| open.id);
            RunReport {
                run: named.or(open).unwrap_or(new_run),
                sent: now,
                outcome,
                duration: None,
            }
        };
        let fate = match (self.live.jobs.has(subject), outcome) {
            (true, _) => Some(self.live.jobs.receive(subject, report, now)),
            // A service has no runs.
            (false, None) => Some(BeatFate::Ok),
            (false, Some(outcome)) => {
                relay::send(
                    self,
                    secrets.keys,
                    subject,
                    new_run,
                    outcome == Outcome::SUCCESS,
                )
                .await
            }
        };
        match fate {
            Some(fate) if fate.is_recorded() => (StatusCode::OK, "OK"),
            Some(BeatFate::Stranger) => UNKNOWN,
            Some(_) => (
                StatusCode::CONFLICT,
                "refused: another sender beats for this service, or the monitor's clock was set back",
            ),
            None => (
                StatusCode::SERVICE_UNAVAILABLE,
                "no monitor has recorded the heartbeat; try again",
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_those_of_healthchecks() {
        let end = |status| Some(Signal::End(Outcome::Exit(status)));
        for (path, signal) in [
            ("/t", end(0)),
            ("/ping/t/", end(0)),
            ("/t/255", end(255)),
            ("/t/start", Some(Signal::Start)),
            ("/ping/t/fail", Some(Signal::End(Outcome::Failed))),
            ("/t/log", Some(Signal::Log)),
            ("/t/256", None),
            ("/t/../metrics", None),
        ] {
            assert_eq!(parse(path), ("t", signal), "{path}");
        }
    }
}
