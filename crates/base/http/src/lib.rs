//! The HTTP client and the HTTP server that monitor, agent and commands share, with their TLS, passwords and settings. It opens TCP
//! connections and reads certificates, and knows no route and nothing about fleets.
//!
//! Each request of the client has a connection of its own and no time limit: put `tokio::time::timeout` around [`HttpClient::send`].

#![forbid(unsafe_code)]

pub mod access;
mod accounts;
mod alt_names;
mod authorities;
pub mod bind;
mod certificates;
mod client;
pub mod client_config;
mod credentials;
mod error;
mod followed;
mod issuers;
mod passwords;
pub mod problem;
mod proxy;
pub mod server;
pub mod server_config;
pub mod server_names;
mod socket_owner;
pub mod tls;
pub mod x509;

use hyper::{
    Uri,
    header::{CONTENT_TYPE, HeaderMap},
    http::uri::InvalidUri,
};
use ring::digest::{SHA256, digest};

pub use self::{
    alt_names::first_dns_name,
    authorities::reload_system_authorities,
    client::{ClientOptions, HttpClient, OpenAnswer, SimulatedServer},
    credentials::Credentials,
    error::HttpError,
    proxy::Proxy,
    tls::TlsOptions,
};

/// Returns whether these headers announce JSON, with or without parameters such as `charset=utf-8`.
pub fn is_json(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let media_type = content_type.and_then(|value| value.split(';').next());
    media_type.is_some_and(|kind| kind.trim().eq_ignore_ascii_case("application/json"))
}

/// Returns a URL whose path is public. The query can contain a token, so it is replaced by four digits of its hash, which tell two URLs
/// apart without revealing the token. There is never a password: [`parse_url`] refuses user names.
pub fn redacted(url: &Uri) -> String {
    redact(&url.to_string())
}

/// Like [`redacted`], for the text of a URL. Also removes the fragment.
pub fn redact(url: &str) -> String {
    let url = url.split('#').next().unwrap_or(url);
    let Some((before, query)) = url.split_once('?') else {
        return url.to_owned();
    };
    let digest = digest(&SHA256, query.as_bytes());
    let digits = u16::from_be_bytes([digest.as_ref()[0], digest.as_ref()[1]]);
    format!("{before}?redacted-{digits:04x}")
}

/// Names a server whose URL may be a secret as a whole. Eight digits of a hash replace the path and
/// the query, and tell two URLs apart.
pub fn without_path(url: &Uri) -> String {
    let rest = url.path_and_query().map_or("/", |rest| rest.as_str());
    let server = url.authority().map_or("", |authority| authority.as_str());
    let server = format!("{}://{server}/", url.scheme_str().unwrap_or_default());
    if rest == "/" {
        return server;
    }
    let digest = digest(&SHA256, rest.as_bytes());
    let digits = u32::from_be_bytes(std::array::from_fn(|at| digest.as_ref()[at]));
    format!("{server}redacted-{digits:08x}")
}

/// Why [`parse_url`] refuses a URL. The messages do not repeat the URL, which can contain a token or a password.
#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    /// The text is not a URL.
    #[error("invalid URL ({0}): expected http://HOST:PORT/PATH or https://HOST:PORT/PATH")]
    Syntax(InvalidUri),
    /// The URL has no host, or another scheme than `http` and `https`.
    #[error("invalid URL: expected http://HOST:PORT/PATH or https://HOST:PORT/PATH")]
    NotHttp,
    /// The URL has a user name.
    #[error("invalid URL: a user name in it is not supported")]
    UserName,
    /// The port is not a number from 1 to 65535.
    #[error("invalid port in the URL: expected 1 to 65535")]
    Port,
}

/// Reads a URL of a server that [`HttpClient`] can send requests to.
pub fn parse_url(url: &str) -> Result<Uri, UrlError> {
    let uri: Uri = url.parse().map_err(UrlError::Syntax)?;
    let authority = uri.authority().map_or("", |authority| authority.as_str());
    if !matches!(uri.scheme_str(), Some("http" | "https")) || authority.is_empty() {
        return Err(UrlError::NotHttp);
    }
    if authority.contains('@') {
        return Err(UrlError::UserName);
    }
    // The parser takes any text for a port. An IPv6 address ends with a bracket.
    let has_port = authority.contains(':') && !authority.ends_with(']');
    if has_port && uri.port_u16().is_none_or(|port| port == 0) {
        return Err(UrlError::Port);
    }
    Ok(uri)
}

#[cfg(test)]
mod tests;
