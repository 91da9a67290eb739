//! Asks a monitor through its API, and prints the answer.

use std::{env, io::Read as _, path::PathBuf, process::ExitCode, time::Duration};

use clap::{Args, ValueEnum};
use flate2::read::GzDecoder;
use heartprobe_config as config;
use heartprobe_http::{HttpClient, HttpError, parse_url};
use heartprobe_os::{
    program::{refuse, runtime},
    stdout,
};
use heartprobe_web::api::csv;
use hyper::{
    Method, Request, Response, StatusCode, Uri,
    body::Bytes,
    header::{
        ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE, ETAG, HeaderValue, IF_NONE_MATCH,
    },
    http::request::Builder,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use tokio_rustls::rustls::{self, CertificateError};

/// The monitor that is asked if nobody names another.
pub const DEFAULT_URL: &str = "http://127.0.0.1:9862";

/// The most that is read of an answer, bytes: the states of the largest fleet have one for each target.
const MAX_ANSWER: usize = 1 << 22;

/// How long the monitor may take.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a reload may take. The monitor gives up reading the file after a minute.
const RELOAD_TIMEOUT: Duration = Duration::from_mins(3);

/// The environment variable with the default of `--http.config.file`.
const HTTP_CONFIG_VARIABLE: &str = "HEARTPROBE_HTTP_CONFIG_FILE";

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Formats the body of an answer as text, and returns whether all is well.
type ShowAnswer<'a> = dyn Fn(&[u8]) -> anyhow::Result<(String, bool)> + 'a;

/// Which monitor is asked.
#[derive(Debug, Args)]
pub struct MonitorArgs {
    /// The monitor to ask
    #[arg(long, default_value = DEFAULT_URL, value_parser = parse_url)]
    url: Uri,

    #[command(flatten)]
    client: ClientArgs,
}

/// Which monitor is asked, and how its answer is shown.
#[derive(Debug, Args)]
pub struct ApiArgs {
    #[command(flatten)]
    monitor: MonitorArgs,

    /// Output format
    #[arg(long, value_enum, default_value_t)]
    output: Output,
}

/// How a command proves to a monitor who asks.
#[derive(Debug, Args)]
pub struct ClientArgs {
    /// User, password and TLS for a monitor that requires them, in the format of promtool, see docs/security.md
    /// [default: the variable `HEARTPROBE_HTTP_CONFIG_FILE`]
    #[arg(long = "http.config.file", value_name = "FILE")]
    http_config: Option<PathBuf>,
}

impl ClientArgs {
    /// Returns the client that sends the requests.
    ///
    /// # Errors
    /// If the file has errors.
    pub fn http(&self) -> Result<HttpClient, config::Errors> {
        let default = env::var_os(HTTP_CONFIG_VARIABLE).filter(|file| !file.is_empty());
        match self.http_config.clone().or(default.map(PathBuf::from)) {
            Some(file) => heartprobe_http::client_config::load(&file),
            None => Ok(HttpClient::default()),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, ValueEnum)]
enum Output {
    #[default]
    Table,
    Json,
}

impl MonitorArgs {
    /// Builds the API client.
    ///
    /// # Errors
    /// If the file for the client has errors.
    pub fn client(&self) -> Result<ApiClient, config::Errors> {
        let mut client = ApiClient::new(self.client.http()?, &self.url.to_string());
        let file = self.client.http_config.as_deref();
        let file = file.map(|file| file.to_string_lossy().into_owned());
        client.options += &options([("--http.config.file", file)]);
        Ok(client)
    }
}

/// The last answer to a question that is asked repeatedly.
#[derive(Default)]
pub struct LastAnswer {
    tag: Option<HeaderValue>,
    body: Bytes,
}

/// The monitor's answer to a reload, as text for people.
pub enum ReloadResult {
    /// The new configuration is in use.
    Applied(String),
    /// The configuration has errors, and nothing has changed.
    Failed(String),
}

/// Asks a monitor.
pub struct ApiClient {
    http: HttpClient,
    /// The address of the monitor, without a slash at the end.
    pub url: String,
    /// The options with which other commands ask the same monitor.
    pub options: String,
}

impl ApiClient {
    /// Creates it for the monitor at this address.
    pub fn new(http: HttpClient, url: &str) -> Self {
        let url = url.trim_end_matches('/').to_owned();
        let other = (url != DEFAULT_URL).then(|| url.clone());
        Self { http, url, options: options([("--url", other)]) }
    }

    /// Returns the answer to a question.
    ///
    /// # Errors
    /// If the monitor refuses or does not answer, and what to do.
    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> anyhow::Result<T> {
        read(&self.ask(Method::GET, path, Bytes::new()).await?)
    }

    /// The same for a question that was asked before. An answer that has not changed since then is not sent again.
    ///
    /// # Errors
    /// If the monitor refuses or does not answer, and what to do.
    pub async fn get_again<T: DeserializeOwned>(
        &self,
        path: &str,
        last: &mut LastAnswer,
    ) -> anyhow::Result<T> {
        let mut request = Request::builder();
        if let Some(tag) = &last.tag {
            request = request.header(IF_NONE_MATCH, tag);
        }
        let answer = self.send(request, path, Bytes::new()).await?;
        if answer.status() != StatusCode::NOT_MODIFIED {
            last.tag = answer.headers().get(ETAG).cloned();
            last.body = answer.into_body();
        }
        read(&last.body)
    }

    /// The same with any method and a body in JSON, and without reading the answer.
    ///
    /// # Errors
    /// If the monitor refuses or does not answer, and what to do.
    pub async fn ask(&self, method: Method, path: &str, body: Bytes) -> anyhow::Result<Bytes> {
        let answer = self.send(Request::builder().method(method), path, body);
        Ok(answer.await?.into_body())
    }

    async fn send(
        &self,
        request: Builder,
        path: &str,
        body: Bytes,
    ) -> anyhow::Result<Response<Bytes>> {
        let url = &self.url;
        let request = request
            .uri(format!("{url}/api/v1/{path}"))
            .header(CONTENT_TYPE, "application/json")
            .header(ACCEPT, "application/json")
            .header(ACCEPT_ENCODING, "gzip")
            .body(body)?;
        let answer = timeout(ANSWER_TIMEOUT, self.http.send(request, MAX_ANSWER));
        let answer = async { Ok(answer.await??) };
        let mut answer = answer.await.map_err(|error| unanswered(url, &error))?;
        if answer.headers().get(CONTENT_ENCODING).is_some_and(|coding| coding == "gzip") {
            let mut plain = Vec::new();
            let gzipped = GzDecoder::new(&answer.body()[..]);
            gzipped.take(MAX_ANSWER as u64).read_to_end(&mut plain)?;
            *answer.body_mut() = plain.into();
        }
        self.check(&answer).await?;
        Ok(answer)
    }

    /// Reloads the monitor's configuration, and waits for the result.
    ///
    /// # Errors
    /// If the monitor refuses or does not answer, and what to do.
    pub async fn reload(&self) -> anyhow::Result<ReloadResult> {
        let url = &self.url;
        let request = Request::post(format!("{url}/-/reload")).body(Bytes::new())?;
        let Ok(answer) = timeout(RELOAD_TIMEOUT, self.http.send(request, MAX_ANSWER)).await else {
            anyhow::bail!("{url} has not finished the reload yet; its log will have the result");
        };
        let answer = answer.map_err(|error| unanswered(url, &error.into()))?;
        let text = String::from_utf8_lossy(answer.body()).into_owned();
        if text.starts_with("reload failed") {
            return Ok(ReloadResult::Failed(text));
        }
        anyhow::ensure!(!text.starts_with("nothing to reload"), "{url}: {}", text.trim_end());
        self.check(&answer).await?;
        anyhow::ensure!(
            text.starts_with("configuration reloaded"),
            "{url} did not confirm the reload: is it a monitor?"
        );
        Ok(ReloadResult::Applied(text))
    }

    /// Fails with what the monitor says, if it refuses.
    async fn check(&self, answer: &Response<Bytes>) -> anyhow::Result<()> {
        let url = &self.url;
        let status = answer.status();
        if !matches!(status, StatusCode::OK | StatusCode::NOT_MODIFIED) {
            let problem = serde_json::from_slice(answer.body());
            let problem: serde_json::Value = problem.unwrap_or_default();
            let detail = problem["detail"].as_str().unwrap_or_else(|| {
                // So does nginx answer a request without TLS.
                if status == StatusCode::BAD_REQUEST && url.starts_with("http:") {
                    "is it a monitor? If its port expects TLS, begin --url with https://"
                } else if answer.body().starts_with(b"heartprobe is starting") {
                    "the monitor is starting"
                } else {
                    "is it a monitor?"
                }
            });
            // A monitor of another version may lack the path or a parameter.
            if problem["detail"].is_string()
                && matches!(status, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND)
                && let Some(version) = self.monitor_version().await
                && version != VERSION
            {
                anyhow::bail!(
                    "{url} answered {status}: {detail}; the monitor has version {version} and \
                     this command has {VERSION}, so use the same version for both"
                );
            }
            anyhow::bail!("{url} answered {status}: {detail}");
        }
        Ok(())
    }

    /// Returns the version in the monitor's description of its API.
    async fn monitor_version(&self) -> Option<String> {
        let request = Request::get(format!("{}/api/v1/openapi.json", self.url));
        let answer = self.http.send(request.body(Bytes::new()).ok()?, MAX_ANSWER);
        let answer = timeout(ANSWER_TIMEOUT, answer).await.ok()?.ok()?;
        let description: serde_json::Value = serde_json::from_slice(answer.body()).ok()?;
        description["info"]["version"].as_str().map(str::to_owned)
    }

    /// Prints an answer in CSV as it arrives. The inner error is the monitor's.
    async fn print_csv(&self, path: &str) -> anyhow::Result<anyhow::Result<()>> {
        let url = &self.url;
        let request = Request::get(format!("{url}/api/v1/{path}&format=csv")).body(Bytes::new())?;
        let opened = async { Ok(timeout(ANSWER_TIMEOUT, self.http.open(request)).await??) };
        let mut answer = match opened.await {
            Ok(answer) => answer,
            Err(error) => return Ok(Err(unanswered(url, &error))),
        };
        let (status, headers) = answer.head();
        if status != StatusCode::OK {
            let refusal = timeout(ANSWER_TIMEOUT, answer.read(MAX_ANSWER)).await??;
            return Ok(self.check(&refusal).await);
        }
        if let Some(missing) = headers.get(csv::MISSING) {
            tracing::warn!("{}", String::from_utf8_lossy(missing.as_bytes()));
        }
        // A part can end within a character.
        let mut rest = Vec::new();
        loop {
            match timeout(ANSWER_TIMEOUT, answer.part()).await {
                Ok(Ok(Some(part))) => rest.extend(part),
                Ok(Ok(None)) => return Ok(Ok(())),
                _ => {
                    return Ok(Err(anyhow::anyhow!(
                        "the answer of {url} broke off, so rows are missing; see the monitor's log, and ask again"
                    )));
                }
            }
            let lines = rest.iter().rposition(|&byte| byte == b'\n').map_or(0, |end| end + 1);
            stdout::print(String::from_utf8_lossy(rest.drain(..lines).as_slice()))?;
        }
    }
}

/// Says why a monitor does not answer, and what to do.
pub fn unanswered(url: &str, error: &anyhow::Error) -> anyhow::Error {
    let http = error.downcast_ref::<HttpError>();
    let tls = match http {
        Some(HttpError::Tls { cause, .. }) => Some(cause),
        _ => None,
    };
    let advice = match tls {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "this machine does not know its certificate: write tls_config: {ca_file: FILE} with that of its authority into a file, and \
             name this with --http.config.file"
        }
        Some(rustls::Error::InvalidCertificate(_)) => {
            "which certificates work is in docs/security.md, under \"The web server\""
        }
        Some(rustls::Error::AlertReceived(_)) => {
            "if it wants a certificate from you, write tls_config: {cert_file: FILE, key_file: FILE} into a file, and name this with \
             --http.config.file"
        }
        Some(rustls::Error::InvalidMessage(_)) => {
            "its port expects no TLS: begin --url with http://"
        }
        None if matches!(http, Some(HttpError::Exchange { is_not_http: true, .. })) => {
            "its port expects TLS, or is not that of a monitor: begin --url with https://"
        }
        _ => {
            "is it running? See: systemctl status heartprobe. To ask another monitor: --url http://MONITOR:9862"
        }
    };
    anyhow::anyhow!("no answer from {url}: {error:#}; {advice}")
}

impl ApiArgs {
    /// Returns what asks the monitor.
    ///
    /// # Errors
    /// If the file for the client has errors.
    pub fn client(&self) -> Result<ApiClient, config::Errors> {
        self.monitor.client()
    }

    /// Asks the monitor, and prints its answer. `show` formats it as text, and returns whether all is well. The exit code is 2 if
    /// there is no answer.
    ///
    /// # Errors
    /// If the answer cannot be printed.
    pub fn get<T: DeserializeOwned>(
        self,
        path: &str,
        show: fn(&T) -> (String, bool),
    ) -> anyhow::Result<ExitCode> {
        self.send(Method::GET, path, Bytes::new(), show)
    }

    /// The same with another method and a body in JSON.
    ///
    /// # Errors
    /// If the answer cannot be printed.
    pub fn send<T: DeserializeOwned>(
        self,
        method: Method,
        path: &str,
        body: Bytes,
        show: fn(&T) -> (String, bool),
    ) -> anyhow::Result<ExitCode> {
        self.print(method, path, body, &|body| Ok(show(&read(body)?)))
    }

    /// The part of [`Self::send`] that is the same for all types of answer.
    fn print(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
        show: &ShowAnswer<'_>,
    ) -> anyhow::Result<ExitCode> {
        let body = match runtime()?.block_on(self.ask(method, path, body))? {
            Ok(body) => body,
            Err(code) => return Ok(code),
        };
        let (text, is_well) = match show(&body) {
            Ok(shown) => shown,
            Err(error) => return Ok(refuse(&error)),
        };
        match self.output {
            Output::Table => super::verdict_output::print(text)?,
            Output::Json => super::verdict_output::print(String::from_utf8_lossy(&body))?,
        }
        Ok(ExitCode::from(u8::from(!is_well)))
    }

    /// Asks the monitor, and returns the body of its answer. If it refuses or does not answer, that is logged, and the exit code
    /// is returned.
    ///
    /// # Errors
    /// If the file for the client has errors.
    pub async fn ask(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> anyhow::Result<Result<Bytes, ExitCode>> {
        let answer = self.client()?.ask(method, path, body).await;
        Ok(answer.map_err(|error| refuse(&error)))
    }

    /// Asks the monitor for CSV by a path with a query, and prints that. The exit code is 2 if the
    /// answer is incomplete. Fails if the answer cannot be printed.
    pub fn print_csv(&self, path: &str) -> anyhow::Result<ExitCode> {
        let printed = runtime()?.block_on(self.client()?.print_csv(path))?;
        Ok(printed.map_or_else(|error| refuse(&error), |()| ExitCode::SUCCESS))
    }

    /// Returns whether the answer is printed as it came.
    pub fn is_json(&self) -> bool {
        matches!(self.output, Output::Json)
    }
}

/// Reads an answer.
///
/// # Errors
/// If it is none that this version knows.
pub fn read<T: DeserializeOwned>(body: &[u8]) -> anyhow::Result<T> {
    let document = serde_json::from_slice(body);
    document.map_err(|error| anyhow::anyhow!("cannot read the answer of the monitor: {error}"))
}

/// Returns the query of a URL with those parameters that have a value.
pub fn query<const N: usize>(parameters: [(&str, Option<String>); N]) -> String {
    let parameters = parameters.into_iter().filter_map(|(key, value)| {
        let value = value?;
        let value = utf8_percent_encode(&value, NON_ALPHANUMERIC);
        Some(format!("{key}={value}"))
    });
    parameters.collect::<Vec<_>>().join("&")
}

/// Returns those options that have a value, each after a space, as a shell reads them.
pub fn options<const N: usize>(options: [(&str, Option<String>); N]) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,@%+".contains(c);
    let options = options.into_iter().filter_map(|(name, value)| {
        let value = value?;
        Some(if !value.is_empty() && value.chars().all(is_plain) {
            format!(" {name} {value}")
        } else {
            format!(" {name} '{}'", value.replace('\'', r"'\''"))
        })
    });
    options.collect()
}

#[cfg(test)]
mod tests;
