//! `heartprobe ask`.

use std::{process::ExitCode, time::Duration};

use heartprobe_live::maintenance::with_author;
use heartprobe_os::program::{refuse, runtime};
use hyper::{Request, StatusCode, body::Bytes};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value;
use tokio::time::timeout;

use super::{
    api::{ClientArgs, DEFAULT_URL, unanswered},
    targets::paging_sentence,
    verdict_output,
};

/// More than any answer has.
const MAX_ANSWER: usize = 1 << 16;

/// Query the state of one target, for scripts
///
/// The exit status is 0 if it does or if the monitor cannot tell, 1 if it is critical, dead or a zombie, and 2 if there is no
/// answer or no such target.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  heartprobe ask web-3
  heartprobe ask lb-1 --fail-open    # for keepalived, which takes every status but 0 for a failure
  heartprobe ask web-3 --url http://monitor.example.org:9862")]
pub struct AskArgs {
    /// The target, as its label shows it, or GROUP/TARGET
    target: String,

    /// The monitor's web address
    #[arg(long, value_name = "URL", default_value = DEFAULT_URL)]
    url: String,

    #[command(flatten)]
    client: ClientArgs,

    /// How long the answer may take, in milliseconds
    #[arg(long, value_name = "MS", default_value_t = 1000)]
    timeout: u64,

    /// Exit with 0 instead of 2 if there is no answer or no such target
    #[arg(long)]
    fail_open: bool,
}

impl AskArgs {
    /// Runs the command.
    pub fn run(self) -> anyhow::Result<ExitCode> {
        let answer = runtime()?.block_on(self.ask());
        let (status, answer) = match answer {
            Ok(answer) => answer,
            Err(error) => {
                let code = refuse(&error);
                return Ok(if self.fail_open { ExitCode::SUCCESS } else { code });
            }
        };
        let of = |key: &str| answer[key].as_str().unwrap_or_default().to_owned();
        let group = of("group");
        let target = of("target");
        let state = of("state");
        let since = of("since");
        let cause = of("cause");
        let author = answer["maintenance_author"].as_str();
        let maintenance = answer["maintenance"].as_str().map(|why| with_author(why, author));
        let maintenance =
            maintenance.map_or_else(String::new, |why| format!("; in maintenance: {why}"));
        let paging = serde_json::from_value(answer["paging"].clone());
        let paging = paging
            .map_or_else(|_| String::new(), |paging| format!(". {}", paging_sentence(&paging)));
        verdict_output::print(format!(
            "{group} {target}: {state} since {since}, {cause}{maintenance}{paging}\n"
        ))?;
        let is_down = status == StatusCode::SERVICE_UNAVAILABLE;
        Ok(ExitCode::from(u8::from(is_down)))
    }

    async fn ask(&self) -> anyhow::Result<(StatusCode, Value)> {
        let target = utf8_percent_encode(&self.target, NON_ALPHANUMERIC);
        let url = format!("{}/health/{target}", self.url.trim_end_matches('/'));
        let request = Request::get(&url).body(Bytes::new())?;
        let client = self.client.http()?;
        let limit = Duration::from_millis(self.timeout);
        let answer = async { anyhow::Ok(timeout(limit, client.send(request, MAX_ANSWER)).await??) };
        let answer = answer.await;
        let answer = answer.map_err(|error| unanswered(&self.url, &error))?;
        let body = serde_json::from_slice(answer.body());
        let body = body.map_err(|_| {
            let said = String::from_utf8_lossy(answer.body());
            let said = format!("{} answered {}: {said}", self.url, answer.status());
            anyhow::anyhow!("{}", said.trim_end().trim_end_matches(':'))
        });
        Ok((answer.status(), body?))
    }
}
