//! Which requests go through a proxy.

use std::net::IpAddr;

use hyper::Uri;
use hyper_util::client::proxy::matcher::Matcher;
use reqwest::Url;

/// Where a client gets its proxy from.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Proxy {
    /// From `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and `NO_PROXY`. As in Go, they never apply to this machine.
    #[default]
    Environment,
    /// It uses none.
    None,
    /// From its configuration.
    Configured {
        /// The proxy, possibly with user and password.
        url: String,
        /// The names, addresses and networks that are reached directly, separated by commas.
        no_proxy: String,
    },
}

/// The proxy of one request.
pub(super) struct ChosenProxy {
    pub settings: reqwest::Proxy,
    /// Its host and port, for errors.
    pub name: String,
}

impl Proxy {
    /// Returns whether a text is the URL of a proxy that can be used.
    pub fn is_valid_url(url: &str) -> bool {
        let url = Url::parse(url);
        url.is_ok_and(|url| matches!(url.scheme(), "http" | "https") && url.has_host())
    }

    /// Returns the proxy for a request, if it has one.
    pub(super) fn for_url(&self, url: &Url) -> anyhow::Result<Option<ChosenProxy>> {
        let matcher = match self {
            Self::Environment if !is_local(url) => Matcher::from_env(),
            Self::Environment | Self::None => return Ok(None),
            Self::Configured { url, no_proxy } => {
                Matcher::builder().all(url).no(no_proxy).build_lossy()
            }
        };
        let origin: Uri = url.origin().ascii_serialization().parse()?;
        // `ALL_PROXY` often names a SOCKS proxy that is meant for other programs.
        let proxy = matcher.intercept(&origin);
        let Some(proxy) = proxy.filter(|proxy| Self::is_valid_url(&proxy.uri().to_string())) else {
            return Ok(None);
        };
        let plain = reqwest::Proxy::all(proxy.uri().to_string())?;
        let login = proxy.basic_auth().cloned().into_iter();
        Ok(Some(ChosenProxy {
            settings: login.fold(plain, reqwest::Proxy::custom_http_auth),
            // The matcher has taken user and password out of it.
            name: proxy.uri().authority().map_or_default(ToString::to_string),
        }))
    }
}

fn is_local(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}
