//! The dead man's switch: a request every minute while the chain from pings to notifications works.

use std::{sync::Arc, time::Duration};

use anyhow::Context as _;
use heartprobe_http::{self as http, HttpClient, client_config};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_yaml::{Field, keys};
use hyper::{Request, Uri, body::Bytes};
use tokio::time::{Instant, sleep, sleep_until, timeout};

keys!(WatchdogKeys: url, url_file);

const INTERVAL: Duration = Duration::from_mins(1);

/// The time limit of a request, and the time between two attempts. One lost request must not page.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How often a broken chain is checked again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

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
            keys.url
                .forbid("url_file sets the URL already; remove one of them");
            file.accept(http::parse_url(file.secret()?.trim()))?
        } else {
            let advice = "write the URL that expects a request every minute, or url_file";
            keys.url.required(advice)?.parse(http::parse_url)?
        };
        Some(Self {
            url,
            client: client?,
        })
    }

    /// Returns the server's name. The rest of the URL is a secret.
    pub fn server(&self) -> &str {
        self.url.host().unwrap_or_default()
    }

    /// Sends the requests until the future is dropped.
    pub async fn run(self, metrics: Arc<MonitorMetrics>) {
        let (server, mut is_failing) = (self.server(), false);
        loop {
            while !metrics.fitness.is_alerting() {
                sleep(POLL_INTERVAL).await;
            }
            let (began, sent) = (Instant::now(), self.send().await);
            match (&sent, std::mem::replace(&mut is_failing, sent.is_err())) {
                (Err(error), false) => {
                    tracing::warn!("watchdog: request to {server} failed: {error}; trying again");
                }
                (Ok(()), true) => tracing::info!("watchdog: {server} accepts requests again"),
                _ => {}
            }
            sleep_until(began + if is_failing { TIMEOUT } else { INTERVAL }).await;
        }
    }

    async fn send(&self) -> anyhow::Result<()> {
        // Receivers can be set to ignore GET, which link previews also send.
        let request = Request::post(&self.url).header(hyper::header::CONTENT_LENGTH, 0);
        let answer = timeout(TIMEOUT, self.client.send(request.body(Bytes::new())?, 0)).await;
        let status = answer.context("no answer in time")??.status();
        anyhow::ensure!(status.is_success(), "status {status}");
        Ok(())
    }
}
