//! Why a request got no answer. No message contains the path or the query of its URL, which are often secrets.

use std::{error::Error, io, iter};

use reqwest::Url;
use tokio_rustls::rustls;

/// Why a request got no answer.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    /// There is no connection to the server or to the proxy.
    #[error("cannot connect to {server}: {cause}")]
    Connect {
        /// Host and port, and the proxy if there is one.
        server: String,
        /// The root cause.
        cause: String,
    },
    /// TLS has failed.
    #[error("no TLS with {server}: {cause}")]
    Tls {
        /// Host and port, and the proxy if there is one.
        server: String,
        /// The reason.
        cause: rustls::Error,
    },
    /// The connection ended without a valid answer.
    #[error("no answer from {server}: {cause}")]
    Exchange {
        /// Host and port, and the proxy if there is one.
        server: String,
        /// The root cause.
        cause: String,
        /// Whether the server sent something that is not HTTP.
        is_not_http: bool,
    },
    /// Too many redirects.
    #[error("more than {0} redirects")]
    Redirects(usize),
    /// The request cannot be made.
    #[error("{0:#}")]
    Request(anyhow::Error),
}

impl From<anyhow::Error> for HttpError {
    fn from(error: anyhow::Error) -> Self {
        Self::Request(error)
    }
}

impl HttpError {
    pub(super) fn of(url: &Url, proxy: Option<&str>, error: reqwest::Error) -> Self {
        let host = url.host_str().unwrap_or_default();
        let server = url.port().map_or_else(|| host.to_owned(), |port| format!("{host}:{port}"));
        let server = match proxy {
            Some(proxy) => format!("{server} through the proxy {proxy}"),
            None => server,
        };
        let error = error.without_url();
        if let Some(cause) = causes(&error).find_map(|cause| cause.downcast_ref::<rustls::Error>())
        {
            let cause = cause.clone();
            return Self::Tls { server, cause };
        }
        let cause = causes(&error).last().map_or_default(ToString::to_string);
        if error.is_connect() {
            return Self::Connect { server, cause };
        }
        let mut protocol = causes(&error).filter_map(|cause| cause.downcast_ref::<hyper::Error>());
        Self::Exchange { server, cause, is_not_http: protocol.any(hyper::Error::is_parse) }
    }
}

/// Returns an error and its causes, including those within an [`io::Error`], whose `source` skips them.
fn causes<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    iter::successors(Some(error), |&error| match error.downcast_ref::<io::Error>() {
        Some(error) => error.get_ref().map(|inner| inner as _),
        None => error.source(),
    })
}
