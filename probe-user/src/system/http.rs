//! The HTTP client: one request on a connection of its own. Redirects are not followed.
//!
//! Requests have no time limit: put `tokio::time::timeout` around [`HttpClient::send`]. A request that is dropped closes its
//! connection.

use std::{
    path::PathBuf,
    sync::{Arc, LazyLock},
};

use anyhow::Context as _;
use http_body_util::{BodyExt as _, Full};
use hyper::{
    Request, Response, Uri,
    body::{Bytes, Incoming},
    client::conn::http1,
    header::{AUTHORIZATION, CONNECTION, CONTENT_TYPE, HOST, HeaderMap, HeaderValue, USER_AGENT},
    http::uri::Scheme,
};
use hyper_util::rt::TokioIo;
use ring::digest::{SHA256, digest};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{
    TlsConnector,
    rustls::{ClientConfig, RootCertStore, pki_types::ServerName},
};

use super::{
    threads,
    tls::{cryptography, read_certificates, read_identity},
};

/// Files in PEM format that connections by TLS use.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsFiles {
    /// Certificates of the authorities that servers are trusted by; `None`: those of the system.
    pub ca: Option<PathBuf>,
    /// The certificate and the private key that prove to servers who this is.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Sends requests. By default it trusts the servers that the system trusts.
#[derive(Clone, Default)]
pub struct HttpClient {
    tls: Option<TlsConnector>,
    /// Sent with each request.
    authorization: Option<HeaderValue>,
}

/// With the certificates of the system, which are read when they are needed first.
static SYSTEM: LazyLock<Result<TlsConnector, String>> =
    LazyLock::new(|| connector(&TlsFiles::default()).map_err(|error| format!("{error:#}")));

/// Returns whether these headers announce JSON, with or without parameters such as `charset=utf-8`.
pub fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok());
    let media_type = content_type.and_then(|value| value.split(';').next());
    media_type.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json"))
}

/// Returns a URL as everybody may see it. Its query can have a token: four digits in its place tell two URLs apart, and say too
/// little to guess it. There is never a password: [`parse_url`] refuses user names.
pub fn redacted(url: &Uri) -> String {
    let shown = url.to_string();
    let Some((before, query)) = shown.split_once('?') else {
        return shown;
    };
    let digest = digest(&SHA256, query.as_bytes());
    let digits = u16::from_be_bytes([digest.as_ref()[0], digest.as_ref()[1]]);
    format!("{before}?redacted-{digits:04x}")
}

/// Reads a URL of a server that [`HttpClient`] can send requests to.
///
/// # Errors
/// What is wrong, and what to write instead, without the URL: it can have a token or a password.
pub fn parse_url(url: &str) -> Result<Uri, String> {
    let expected = "expected http://HOST:PORT/PATH or https://HOST:PORT/PATH";
    let uri: Uri = url
        .parse()
        .map_err(|error| format!("invalid URL ({error}): {expected}"))?;
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    if !matches!(uri.scheme_str(), Some("http" | "https")) || authority.is_empty() {
        return Err(format!("invalid URL: {expected}"));
    }
    if authority.contains('@') {
        return Err("invalid URL: a user name in it is not supported".to_owned());
    }
    // The parser takes any text for a port. An IPv6 address ends with a bracket.
    let has_port = authority.contains(':') && !authority.ends_with(']');
    if has_port && uri.port_u16().is_none_or(|port| port == 0) {
        return Err("invalid port in the URL: expected 1 to 65535".to_owned());
    }
    Ok(uri)
}

impl HttpClient {
    /// Returns a client that uses these files for `https` URLs.
    ///
    /// # Errors
    /// When a file cannot be read, or does not hold what it should.
    pub fn with_tls(files: &TlsFiles) -> anyhow::Result<Self> {
        Ok(Self {
            tls: Some(connector(files)?),
            authorization: None,
        })
    }

    /// Returns the client with this value of the header `Authorization` (RFC 9110) for each request.
    #[must_use]
    pub fn authorized(self, authorization: HeaderValue) -> Self {
        Self {
            authorization: Some(authorization),
            ..self
        }
    }

    /// Sends a request, whose URI is a whole URL, and returns the answer. Of its body at most `limit` bytes are read, and with 0
    /// none are waited for.
    ///
    /// # Errors
    /// When no answer comes. One that reports an error is an answer.
    pub async fn send(
        &self,
        mut request: Request<Bytes>,
        limit: usize,
    ) -> anyhow::Result<Response<Bytes>> {
        let uri = std::mem::take(request.uri_mut());
        let (server, host) = uri
            .authority()
            .map(|at| (at.as_str(), at.host()))
            .context("a URL without a host")?;
        let host = host.trim_matches(['[', ']']);
        let is_secure = uri.scheme() == Some(&Scheme::HTTPS);
        let port = uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let headers = request.headers_mut();
        headers.insert(HOST, HeaderValue::from_str(server)?);
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
        let agent = concat!("heartprobe/", env!("CARGO_PKG_VERSION"));
        headers.insert(USER_AGENT, HeaderValue::from_static(agent));
        if let Some(authorization) = &self.authorization {
            headers.insert(AUTHORIZATION, authorization.clone());
        }
        // `path` is "/" if the URL has none, which `path_and_query` leaves out before a query.
        let query = uri.query().map(|query| format!("?{query}"));
        *request.uri_mut() = format!("{}{}", uri.path(), query.unwrap_or_default()).parse()?;

        let connect = async { TcpStream::connect(&*threads::look_up(host, port).await?).await };
        let stream = connect
            .await
            .with_context(|| format!("cannot connect to {server}"))?;
        let answer = if is_secure {
            let tls = match &self.tls {
                Some(tls) => tls,
                None => SYSTEM.as_ref().map_err(anyhow::Error::msg)?,
            };
            let name = ServerName::try_from(host.to_owned())?;
            let stream = tls.connect(name, stream).await;
            let stream = stream.with_context(|| format!("no TLS with {server}"))?;
            exchange(stream, request, limit).await
        } else {
            exchange(stream, request, limit).await
        };
        answer.with_context(|| format!("no answer from {}", redacted(&uri)))
    }
}

fn connector(files: &TlsFiles) -> anyhow::Result<TlsConnector> {
    let authorities = match &files.ca {
        Some(file) => read_certificates(file)?,
        // Where there are none, every server is refused with a reason.
        None => rustls_native_certs::load_native_certs().certs,
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities);
    let config = ClientConfig::builder_with_provider(cryptography())
        .with_safe_default_protocol_versions()?
        .with_root_certificates(roots);
    let config = match &files.identity {
        None => config.with_no_client_auth(),
        Some((certificate, key)) => {
            let (chain, secret) = read_identity(certificate, key)?;
            let config = config.with_client_auth_cert(chain, secret);
            config.with_context(|| {
                let (certificate, key) = (certificate.display(), key.display());
                format!("{key} is not the key of {certificate}")
            })?
        }
    };
    Ok(Arc::new(config).into())
}

async fn exchange(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    request: Request<Bytes>,
    limit: usize,
) -> anyhow::Result<Response<Bytes>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    let mut answer = std::pin::pin!(async {
        let (head, body) = sender
            .send_request(request.map(Full::new))
            .await?
            .into_parts();
        Ok(Response::from_parts(head, read_body(body, limit).await?))
    });
    tokio::select! {
        biased;
        answer = &mut answer => answer,
        // What was read before the end is still there. If that is not all, the answer gives the reason.
        _ = connection => answer.await,
    }
}

async fn read_body(mut body: Incoming, limit: usize) -> anyhow::Result<Bytes> {
    let mut read = Vec::new();
    while read.len() < limit
        && let Some(frame) = body.frame().await
    {
        if let Some(data) = frame?.data_ref() {
            let room = limit - read.len();
            read.extend_from_slice(&data[..data.len().min(room)]);
        }
    }
    Ok(read.into())
}

#[cfg(test)]
mod tests;
