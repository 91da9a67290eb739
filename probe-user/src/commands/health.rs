//! `heartprobe health`, the health check of the container image, which has no other program that could ask.

use std::{process::ExitCode, time::Duration};

use heartprobe_http::parse_url;
use heartprobe_os::{program::runtime, stdout};
use hyper::{Request, StatusCode, Uri, body::Bytes};
use tokio::time::timeout;

use super::api::{ClientArgs, DEFAULT_URL, unanswered};

/// More than any answer has.
const MAX_ANSWER: usize = 1 << 16;

/// Less than the image's health check may take, so that its log has the reason.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Check that the monitor itself works, whatever the state of its hosts
///
/// Asks /-/healthy. The exit code is 0 if the monitor is healthy, and 1 if it has stalled or does not answer, as container
/// engines expect of a health check.
#[derive(Debug, clap::Args)]
pub struct HealthArgs {
    /// The monitor to ask
    #[arg(long, default_value = DEFAULT_URL, value_parser = parse_url)]
    url: Uri,

    #[command(flatten)]
    client: ClientArgs,
}

impl HealthArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let url = self.url.to_string();
        let url = url.trim_end_matches('/');
        let request = Request::get(format!("{url}/-/healthy")).body(Bytes::new())?;
        let client = self.client.http()?;
        let answer =
            async { anyhow::Ok(timeout(ANSWER_TIMEOUT, client.send(request, MAX_ANSWER)).await??) };
        let answer = runtime()?.block_on(answer);
        let answer = answer.map_err(|error| unanswered(url, &error))?;
        let status = answer.status();
        let text = String::from_utf8_lossy(answer.body());
        let said = text.lines().next().unwrap_or_default();
        anyhow::ensure!(status == StatusCode::OK, "{url} answered {status}: {said}");
        stdout::line(format_args!("{said}"))?;
        Ok(ExitCode::SUCCESS)
    }
}
