//! Receives heartbeats by HTTP, at the paths that healthchecks has. A path is a secret, so none is logged or repeated in an answer.
//!
//! If the end of a run is reported again with the same `rid` and result, the monitor takes it for a
//! retry. After half of the job's period, or ten minutes at most, it counts as a new run.

mod preview;
mod rate_limit;
mod relay;
mod request;

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use axum::{
    Router,
    body::{Body, HttpBody as _},
    extract::State,
    http::{HeaderMap, Method, StatusCode, Uri, header},
    response::IntoResponse as _,
    routing::get,
};
use heartprobe_agent::beats::job::{Outcome, keep_tail};
use heartprobe_cluster::members::Members;
use heartprobe_feature::FeatureConfig;
use heartprobe_http::{access::CurrentAccess, server};
use heartprobe_live::snapshot::Live;
use heartprobe_os::{clock, random};
use probe_common::beat::BeatFate;
use tokio::{net::TcpListener, sync::watch, time::timeout};

use self::{
    rate_limit::RateLimit,
    request::{Request, Signal},
};
use crate::{
    board::{HttpReport, JobBoard},
    config::JobSettings,
};

/// Every body is read, for at most this long: to close a connection with unread data can destroy the answer.
const BODY_TIMEOUT: Duration = Duration::from_mins(1);
const REFUSED_BODY_TIMEOUT: Duration = Duration::from_secs(2);

/// How long the answer waits for the disk. The usual `curl -m 10` waits longer.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

const OK: (StatusCode, &str) = (StatusCode::OK, "OK");

const UNKNOWN: (StatusCode, &str) =
    (StatusCode::NOT_FOUND, "not found: no job or service has this URL; see heartprobe beat-urls");

const PREVIEW: (StatusCode, &str) =
    (StatusCode::FORBIDDEN, "not recorded: this User-Agent is that of a link preview");

/// The server for heartbeats by HTTP.
pub struct BeatListener {
    live: Arc<Live>,
    jobs: Arc<JobBoard>,
    config: watch::Receiver<FeatureConfig>,
    members: Option<watch::Receiver<Members>>,
    limit: Mutex<RateLimit>,
}

impl BeatListener {
    pub(crate) fn new(
        live: Arc<Live>,
        config: watch::Receiver<FeatureConfig>,
        members: Option<watch::Receiver<Members>>,
    ) -> Self {
        Self { jobs: live.extensions.board(), live, config, members, limit: Mutex::default() }
    }

    /// Serves until it is dropped.
    pub async fn serve(self, listener: TcpListener, access: CurrentAccess) {
        if self.config.borrow().settings.get::<JobSettings>().tokens.is_empty() {
            tracing::warn!(
                "no job or service has a URL for heartbeats by HTTP; set url_secret_file in the configuration"
            );
        }
        let answer = async |State(listener): State<Arc<Self>>,
                            method: Method,
                            uri: Uri,
                            headers: HeaderMap,
                            mut body: Body| {
            let (status, text) = if preview::is_preview(&method, &headers) {
                PREVIEW
            } else {
                listener.answer(&method, &uri, &mut body).await
            };
            let patience =
                if status.is_client_error() { REFUSED_BODY_TIMEOUT } else { BODY_TIMEOUT };
            read_tail(&mut body, patience).await;
            let allowed =
                (status == StatusCode::METHOD_NOT_ALLOWED).then_some([(header::ALLOW, "POST")]);
            (status, [(header::CACHE_CONTROL, "no-store")], allowed, text).into_response()
        };
        let router =
            Router::new().fallback(get(answer).post(answer).put(answer)).with_state(self.into());
        server::serve(listener, access, router, std::future::pending()).await;
    }

    async fn answer(
        &self,
        method: &Method,
        uri: &Uri,
        body: &mut Body,
    ) -> (StatusCode, &'static str) {
        let config = self.config.borrow().clone();
        let Request { token, signal, run } =
            Request::parse(uri.path(), uri.query().unwrap_or_default());
        let subject = config.settings.get::<JobSettings>().tokens.subject(token);
        // Accepting a `log` request is as cheap as refusing it, so it bypasses the rate limit.
        if subject.is_some() && signal == Ok(Signal::Log) {
            return OK;
        }
        let outcome = match signal {
            Ok(Signal::End(outcome)) => Some(outcome),
            _ => None,
        };
        let is_failure = outcome.is_some_and(|outcome| outcome != Outcome::SUCCESS);
        if !self
            .limit
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .admits(subject.map(|subject| (subject, is_failure)), clock::monotonic())
        {
            return (
                StatusCode::TOO_MANY_REQUESTS,
                "rate limited: a URL takes 2 requests a second, and 30 at once",
            );
        }
        let Some(subject) = subject else {
            return UNKNOWN;
        };
        if method != Method::POST && self.jobs.job(subject).is_some_and(|job| job.is_post_only) {
            let mistake = "not recorded: this URL takes only POST; with curl, add -X POST";
            self.jobs.refuse(subject, mistake);
            return (StatusCode::METHOD_NOT_ALLOWED, mistake);
        }
        if let Err(mistake) = signal {
            self.jobs.refuse(subject, mistake);
            return (StatusCode::BAD_REQUEST, mistake);
        }
        let Ok(random) = random::epoch() else {
            return (StatusCode::SERVICE_UNAVAILABLE, "no random number; try again");
        };
        let jobs = &self.jobs;
        let report = HttpReport {
            name: run,
            random,
            outcome,
            has_output: is_failure && !body.is_end_stream(),
        };
        // The failure is recorded first, so that it counts even if its body breaks off.
        if let Some((run, mut version)) = jobs.receive_request(subject, report) {
            if report.has_output {
                let output = read_tail(body, BODY_TIMEOUT).await;
                version = jobs.receive_output(subject, run, &output).unwrap_or(version);
            }
            if jobs.saves.save(version, SAVE_TIMEOUT).await {
                return OK;
            }
            return (
                StatusCode::SERVICE_UNAVAILABLE,
                "not saved: the monitor has the report, but would forget it in a restart; check its disk",
            );
        }
        // A service has no runs.
        if outcome.is_none() {
            return OK;
        }
        match relay::send(self, config.keys, subject, random, !is_failure).await {
            Some(fate) if fate.is_recorded() => OK,
            Some(BeatFate::Stranger) => UNKNOWN,
            Some(_) => (StatusCode::CONFLICT, "refused: another sender beats for this service"),
            None => (
                StatusCode::SERVICE_UNAVAILABLE,
                "no monitor has recorded the heartbeat; try again",
            ),
        }
    }
}

/// Reads a body of any size for at most this time, and returns the last kilobyte that has arrived.
async fn read_tail(body: &mut Body, patience: Duration) -> Vec<u8> {
    let mut tail = Vec::new();
    let read = async {
        while let Some(Ok(frame)) =
            poll_fn(|context| Pin::new(&mut *body).poll_frame(context)).await
        {
            keep_tail(&mut tail, &frame.into_data().unwrap_or_default());
        }
    };
    let _ = timeout(patience, read).await;
    tail
}
