//! Sends requests with reqwest.

use std::{fmt, sync::Arc};

use anyhow::Context as _;
use heartprobe_os::{simulation, threads};
use hyper::{
    Method, Request, Response, StatusCode,
    body::Bytes,
    header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, LOCATION},
};
use reqwest::{
    Url,
    dns::{Addrs, Name, Resolve, Resolving},
    redirect,
};
use tokio_rustls::rustls::ClientConfig;

use super::{Credentials, HttpError, Proxy, TlsOptions};

const USER_AGENT: &str = concat!("heartprobe/", env!("CARGO_PKG_VERSION"));

/// As many as Prometheus follows.
const MAX_REDIRECTS: usize = 10;

/// The server that a [simulated](simulation) machine sends all requests to.
#[derive(Clone)]
pub struct SimulatedServer(pub Arc<Deliver>);

/// Takes the body of a request, and returns whether it arrives.
type Deliver = dyn Fn(&[u8]) -> bool + Send + Sync;

/// The settings of a client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientOptions {
    /// For `https` URLs.
    pub tls: TlsOptions,
    /// Sent with each request.
    pub credentials: Option<Credentials>,
    /// Which requests go through a proxy.
    pub proxy: Proxy,
    /// Whether redirects are followed.
    pub follows_redirects: bool,
}

/// Sends requests. By default it trusts the servers that the system trusts, heeds the proxy variables, and follows no redirect.
#[derive(Clone, Default)]
pub struct HttpClient {
    options: Arc<ClientOptions>,
    /// `None`: the default settings.
    tls: Option<Arc<ClientConfig>>,
}

impl PartialEq for HttpClient {
    fn eq(&self, other: &Self) -> bool {
        self.options == other.options
    }
}

impl Eq for HttpClient {}

impl fmt::Debug for HttpClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The URL of a proxy can contain a password.
        f.debug_struct("HttpClient").finish_non_exhaustive()
    }
}

impl HttpClient {
    /// Creates a client.
    ///
    /// # Errors
    /// If a file for TLS cannot be read, or does not hold what it should.
    pub fn new(options: ClientOptions) -> anyhow::Result<Self> {
        let tls = (options.tls != TlsOptions::default()).then(|| options.tls.load());
        Ok(Self { tls: tls.transpose()?.map(Arc::new), options: Arc::new(options) })
    }

    /// Returns the default client, but without any proxy.
    pub fn direct() -> Self {
        let options = ClientOptions { proxy: Proxy::None, ..ClientOptions::default() };
        Self { options: Arc::new(options), tls: None }
    }

    /// Sends a request, whose URI is a whole URL, and returns the answer. Of its body at most `limit` bytes are read, and with 0
    /// none are waited for.
    ///
    /// Redirects keep method and body, except for 303: otherwise a message would be lost, and count as delivered. Another origin
    /// gets no header but the content type, because any may hold a secret.
    ///
    /// # Errors
    /// If no answer comes. One that reports an error is an answer.
    pub async fn send(
        &self,
        request: Request<Bytes>,
        limit: usize,
    ) -> Result<Response<Bytes>, HttpError> {
        if let Some(SimulatedServer(deliver)) = simulation::device() {
            if !deliver(request.body()) {
                std::future::pending::<()>().await;
            }
            return Ok(Response::default());
        }
        self.open(request).await?.read(limit).await
    }

    /// Sends a request likewise, and returns the answer before its body has arrived.
    ///
    /// # Errors
    /// If no answer comes.
    pub async fn open(&self, request: Request<Bytes>) -> Result<OpenAnswer, HttpError> {
        let (mut head, mut body) = request.into_parts();
        let mut url = Url::parse(&head.uri.to_string()).context("invalid URL")?;
        if let Some(credentials) = &self.options.credentials {
            head.headers.insert(AUTHORIZATION, credentials.header().await?);
        }
        for _ in 0..=MAX_REDIRECTS {
            let proxy = self.options.proxy.for_url(&url)?;
            let (proxy, proxy_name) = proxy.map(|proxy| (proxy.settings, proxy.name)).unzip();
            let failed = |error| HttpError::of(&url, proxy_name.as_deref(), error);
            let (client, request) =
                self.prepare(&url, proxy, head.method.clone(), head.headers.clone())?;
            let request = reqwest::RequestBuilder::from_parts(client, request);
            let answer = request.body(body.clone()).send().await.map_err(failed)?;
            let Some(next) = redirection(&url, &answer).filter(|_| self.options.follows_redirects)
            else {
                return Ok(OpenAnswer { answer, url, proxy_name });
            };
            if answer.status() == StatusCode::SEE_OTHER {
                head.method = Method::GET;
                body = Bytes::new();
            }
            if next.origin() != url.origin() {
                let content_type = head.headers.remove(CONTENT_TYPE);
                head.headers =
                    content_type.map(|value| (CONTENT_TYPE, value)).into_iter().collect();
            }
            url = next;
        }
        Err(HttpError::Redirects(MAX_REDIRECTS))
    }

    /// Returns a request without its body, and the client for it. That is cheap, and no connection outlives its runtime.
    fn prepare(
        &self,
        url: &Url,
        proxy: Option<reqwest::Proxy>,
        method: Method,
        mut headers: HeaderMap,
    ) -> anyhow::Result<(reqwest::Client, reqwest::Request)> {
        let tls = match &self.tls {
            Some(tls) => ClientConfig::clone(tls),
            None if url.scheme() == "https" || proxy.is_some() => TlsOptions::default().load()?,
            None => TlsOptions::unused()?,
        };
        let mut url = url.clone();
        let mut resolver = SystemResolver(None);
        let server_name = self.options.tls.server_name.as_deref();
        if let Some(name) = server_name.filter(|name| {
            url.scheme() == "https" && proxy.is_none() && name.parse::<std::net::IpAddr>().is_err()
        }) {
            // reqwest takes the name for SNI from the URL.
            headers.insert(HOST, HeaderValue::from_str(url.authority())?);
            resolver.0 = url.host_str().map(|host| host.trim_matches(['[', ']']).to_owned());
            url.set_host(Some(name))?;
        }
        let client = reqwest::Client::builder()
            .no_proxy()
            .tls_backend_preconfigured(tls)
            .dns_resolver(resolver)
            .redirect(redirect::Policy::none())
            .pool_max_idle_per_host(0)
            .user_agent(USER_AGENT);
        let client = proxy.into_iter().fold(client, reqwest::ClientBuilder::proxy);
        let mut request = reqwest::Request::new(method, url);
        *request.headers_mut() = headers;
        Ok((client.build()?, request))
    }
}

/// Resolves names on a thread that nobody has to wait for at the end. With a host, every name stands for that one.
struct SystemResolver(Option<String>);

impl Resolve for SystemResolver {
    fn resolve(&self, name: Name) -> Resolving {
        let host = self.0.clone().unwrap_or_else(|| name.as_str().to_owned());
        Box::pin(async move {
            let addresses = threads::look_up(&host, 0).await?;
            Ok(Box::new(addresses.into_iter()) as Addrs)
        })
    }
}

/// Returns where an answer redirects to, if it does.
fn redirection(url: &Url, answer: &reqwest::Response) -> Option<Url> {
    let location = answer.headers().get(LOCATION)?.to_str().ok()?;
    let next = url.join(location).ok()?;
    let is_redirect = matches!(answer.status().as_u16(), 301..=303 | 307 | 308);
    (is_redirect && matches!(next.scheme(), "http" | "https")).then_some(next)
}

/// An answer whose body is still to be read.
pub struct OpenAnswer {
    answer: reqwest::Response,
    url: Url,
    proxy_name: Option<String>,
}

impl OpenAnswer {
    /// Returns its status and headers.
    pub fn head(&self) -> (StatusCode, &HeaderMap) {
        (self.answer.status(), self.answer.headers())
    }

    /// Returns the next part of its body; `None` at the end.
    ///
    /// # Errors
    /// If the body is broken off.
    pub async fn part(&mut self) -> Result<Option<Bytes>, HttpError> {
        self.answer
            .chunk()
            .await
            .map_err(|error| HttpError::of(&self.url, self.proxy_name.as_deref(), error))
    }

    /// Reads at most `limit` bytes of its body.
    ///
    /// # Errors
    /// If the body is broken off.
    pub async fn read(mut self, limit: usize) -> Result<Response<Bytes>, HttpError> {
        let mut body = Vec::new();
        while body.len() < limit
            && let Some(part) = self.part().await?
        {
            body.extend_from_slice(&part[..part.len().min(limit - body.len())]);
        }
        let mut read = Response::new(Bytes::from(body));
        *read.status_mut() = self.answer.status();
        *read.headers_mut() = std::mem::take(self.answer.headers_mut());
        Ok(read)
    }
}
