//! The dead man's switch: a request every minute while the chain from pings to notifications works.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use heartprobe_cluster::faults::{FaultSource, Faults};
use heartprobe_http::{self as http, HttpClient, client_config};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_yaml::{Field, keys};
use hyper::{Request, StatusCode, Uri, body::Bytes};
use tokio::time::{Instant, sleep, sleep_until, timeout};

keys!(WatchdogKeys: url, url_file);

const INTERVAL: Duration = Duration::from_mins(1);

/// The time limit of a request, and the time between two attempts. One lost request must not page.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How often a broken chain is checked again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How many bytes of an answer are read.
const MAX_ANSWER: usize = 64;

/// The receiver of the requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watchdog {
    url: Uri,
    client: HttpClient,
}

impl Watchdog {
    /// Reads the key `watchdog`.
    pub fn read(field: &Field<'_>) -> Option<Self> {
        let keys = WatchdogKeys::read_with(field.given()?, &client_config::keys())?;
        let client = client_config::read(field, http::ClientOptions::default());
        let url = if let Some(file) = keys.url_file.given() {
            keys.url.forbid("url_file sets the URL already; remove one of them");
            file.accept(http::parse_url(&file.secret()?))?
        } else {
            let advice = "write the URL that expects a request every minute, or url_file";
            keys.url.required(advice)?.parse(http::parse_url)?
        };
        Some(Self { url, client: client? })
    }

    /// Returns the server's name. The rest of the URL is a secret.
    pub fn server(&self) -> &str {
        self.url.host().unwrap_or_default()
    }

    /// Sends the requests until the future is dropped.
    pub async fn run(self, metrics: Arc<MonitorMetrics>, faults: Arc<Faults>) {
        let mut health = SwitchHealth { server: self.server(), faults: &faults, is_failing: false };
        loop {
            while !metrics.fitness.is_alerting() {
                sleep(POLL_INTERVAL).await;
            }
            let began = Instant::now();
            let pause = health.record(self.send().await);
            sleep_until(began + pause).await;
        }
    }

    async fn send(&self) -> anyhow::Result<Answer> {
        // Receivers can be set to ignore GET, which link previews also send.
        let request = Request::post(&self.url).header(hyper::header::CONTENT_LENGTH, 0);
        let request = request.body(Bytes::new())?;
        let answer = timeout(TIMEOUT, self.client.send(request, MAX_ANSWER)).await;
        let answer = answer.context("no answer in time")??;
        Answer::parse(answer.status(), answer.body())
    }
}

enum Answer {
    Accepted,
    /// The receiver gets more requests than it needs, and does not say whether it knows the URL.
    RateLimited,
}

impl Answer {
    fn parse(status: StatusCode, body: &[u8]) -> anyhow::Result<Self> {
        anyhow::ensure!(status.is_success(), "status {status}");
        // Hosted healthchecks also answers the requests that it ignores with status 200.
        match body.trim_ascii() {
            b"OK (not found)" => anyhow::bail!("the server knows no check with this URL"),
            b"OK (rate limited)" => Ok(Self::RateLimited),
            _ => Ok(Self::Accepted),
        }
    }
}

/// Reports failing requests. A check that has never had a request raises no alarm by itself.
struct SwitchHealth<'a> {
    server: &'a str,
    faults: &'a Faults,
    is_failing: bool,
}

impl SwitchHealth<'_> {
    /// Records the result of a request, and returns the time until the next one.
    fn record(&mut self, result: anyhow::Result<Answer>) -> Duration {
        let server = self.server;
        match result {
            Ok(Answer::RateLimited) => INTERVAL,
            Ok(Answer::Accepted) => {
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!("watchdog: {server} accepts requests again");
                }
                self.faults.set(FaultSource::Watchdog, None);
                INTERVAL
            }
            Err(error) => {
                let what = format!("watchdog: request to {server} failed: {error}");
                if !std::mem::replace(&mut self.is_failing, true) {
                    tracing::warn!("{what}; trying again");
                }
                let fault = format!("{what}; check watchdog.url");
                self.faults.set(FaultSource::Watchdog, Some(fault));
                TIMEOUT
            }
        }
    }
}

impl Drop for SwitchHealth<'_> {
    /// Withdraws the fault when a reload changes or removes the watchdog.
    fn drop(&mut self) {
        self.faults.set(FaultSource::Watchdog, None);
    }
}

#[test]
fn ignored_request_is_a_fault_until_one_is_accepted_or_the_watchdog_is_removed() {
    let faults = Faults::default();
    let has_fault = || !faults.all(heartprobe_os::clock::monotonic()).is_empty();
    let mut health = SwitchHealth { server: "example.org", faults: &faults, is_failing: false };
    for (status, body, is_fault) in [
        (StatusCode::OK, "OK (rate limited)", false),
        (StatusCode::OK, "OK (not found)\n", true),
        (StatusCode::OK, "OK (rate limited)", true),
        (StatusCode::ACCEPTED, "", false),
        (StatusCode::NOT_FOUND, "OK", true),
    ] {
        health.record(Answer::parse(status, body.as_bytes()));
        assert_eq!(has_fault(), is_fault, "{status} {body}");
    }
    drop(health);
    assert!(!has_fault());
}
