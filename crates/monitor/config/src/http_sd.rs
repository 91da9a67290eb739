//! Targets that a web server lists, as Prometheus' `http_sd_configs` has them
//! (<https://prometheus.io/docs/prometheus/latest/http_sd/>).

use std::{fmt, time::Duration};

use anyhow::{Context as _, ensure};
use heartprobe_http::{
    ClientOptions, HttpClient, client_config as http_client, is_json, parse_url, without_path,
};
use heartprobe_yaml::{Field, keys};
use hyper::{
    Request, StatusCode, Uri,
    body::Bytes,
    header::{ACCEPT, CONTENT_TYPE},
};
use tokio::time::timeout;

use super::listing::{MAX_BYTES, REFRESHES};

keys!(HttpKeys: url, refresh_interval);

/// How often the server is polled by default.
const REFRESH: Duration = Duration::from_mins(1);

/// The bounds of the time that an answer may take. The upper one lets a hung server be noticed.
const MIN_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_TIMEOUT: Duration = Duration::from_mins(10);

/// Returns how long an answer may take: until the next is due, as in Prometheus.
pub(super) fn time_limit(refresh_interval: Duration) -> Duration {
    refresh_interval.clamp(MIN_TIMEOUT, MAX_TIMEOUT)
}

/// A list on a web server.
#[derive(Clone)]
pub struct WebList {
    /// Where it is.
    pub url: Uri,
    client: HttpClient,
}

impl fmt::Debug for WebList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The client knows a password.
        without_path(&self.url).fmt(f)
    }
}

impl WebList {
    /// Asks for the list, and returns its text.
    ///
    /// # Errors
    /// If there is no answer, or another one than a list.
    pub async fn download(&self, refresh_interval: Duration) -> anyhow::Result<Bytes> {
        let seconds = refresh_interval.as_secs();
        let request = Request::get(self.url.clone())
            .header(ACCEPT, "application/json")
            .header("X-Prometheus-Refresh-Interval-Seconds", seconds)
            .body(Bytes::new())?;
        let most = MAX_BYTES as usize;
        let limit = time_limit(refresh_interval);
        let answer = timeout(limit, self.client.send(request, most + 1)).await;
        let answer =
            answer.with_context(|| format!("no answer within {} s", limit.as_secs()))??;
        let status = answer.status();
        ensure!(status == StatusCode::OK, "the server answered {status}");
        let content_type = answer.headers().get(CONTENT_TYPE);
        let content_type = content_type.map_or("", |value| value.to_str().unwrap_or_default());
        ensure!(
            is_json(answer.headers()),
            "the server answered with Content-Type {content_type:?}: expected application/json"
        );
        let list = answer.into_body();
        ensure!(list.len() <= most, "the list is larger than {} MiB", MAX_BYTES >> 20);
        Ok(list)
    }
}

/// Reads an entry of `http_sd_configs`. Returns its one list and the refresh interval.
pub(super) fn read(entry: &Field<'_>) -> Option<(Vec<WebList>, Duration)> {
    let keys = HttpKeys::read_with(entry, &http_client::keys())?;
    let defaults = ClientOptions { follows_redirects: true, ..ClientOptions::default() };
    let client = http_client::read(entry, defaults);
    let refresh = keys.refresh_interval.duration(&REFRESHES);
    let url = keys.url.required("write the URL of a list of targets")?;
    let list = WebList { url: url.parse(parse_url)?, client: client? };
    Some((vec![list], refresh.unwrap_or(REFRESH)))
}
