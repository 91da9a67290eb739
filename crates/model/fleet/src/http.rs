//! The request of `probe: http`. `probe: tls` is an HTTPS probe that ends after the handshake.

use std::{
    any::Any,
    fmt,
    hash::{Hash, Hasher},
    iter,
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    sync::Arc,
};

use probe_common::siphash::identity;

use super::BodyPattern;

const USER_AGENT: &str = concat!("heartprobe/", env!("CARGO_PKG_VERSION"));

/// What an HTTP probe asks, and which answer it expects. Its query and its headers can be secrets.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct HttpQuery {
    /// Path and query.
    pub path: Arc<str>,
    /// Names and values, which are valid in a request.
    pub headers: Arc<[(String, String)]>,
    /// Set for HTTPS.
    pub tls: Option<TlsHandle>,
    /// The statuses of a good answer.
    pub valid_statuses: Arc<[RangeInclusive<u16>]>,
    /// What the body of a good answer contains; `None`: the body does not count.
    pub body: Option<BodyPattern>,
    /// Set if redirects are followed.
    pub redirects: Option<RedirectTls>,
    /// Whether the TLS handshake is all, so that only `tls` and the `Host` count.
    pub is_handshake_only: bool,
}

/// One of the pages at an address and port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Page<'a> {
    is_https: bool,
    host: Option<&'a str>,
    path: &'a str,
}

impl<'a> Page<'a> {
    /// Returns the path and the query.
    pub const fn path(self) -> &'a str {
        self.path
    }

    /// Returns the name that tells a URL from another one with the same digest. The usual `name`
    /// has only 16 bits of the query's digest, so that it does not reveal a token.
    pub fn longer_name(self, name: &str) -> Option<String> {
        let (_, digits) = name.rsplit_once("?redacted-")?;
        (digits.len() == 4).then(|| format!("{name}{:08x}", identity(self.path) >> 32))
    }
}

/// The settings for redirects to HTTPS.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RedirectTls {
    /// For the host of the request.
    pub same_host: TlsHandle,
    /// The same without client certificate and `server_name`.
    pub other_hosts: TlsHandle,
}

impl Default for HttpQuery {
    fn default() -> Self {
        Self {
            path: "/".into(),
            headers: Arc::default(),
            tls: None,
            valid_statuses: Arc::new([RangeInclusive::new(200, 399)]),
            body: None,
            redirects: None,
            is_handshake_only: false,
        }
    }
}

impl HttpQuery {
    /// Returns whether a server may show it a certificate.
    pub const fn may_use_tls(&self) -> bool {
        self.tls.is_some() || self.redirects.is_some()
    }

    /// Returns the port of its scheme.
    pub const fn usual_port(&self) -> u16 {
        if self.tls.is_some() { 443 } else { 80 }
    }

    /// Returns the value of a configured header.
    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.headers.iter();
        let (_, value) = headers.find(|(known, _)| known.eq_ignore_ascii_case(name))?;
        Some(value)
    }

    /// Returns what tells it from the other pages of one server.
    pub fn page(&self) -> Page<'_> {
        Page { is_https: self.tls.is_some(), host: self.header("host"), path: &self.path }
    }

    /// Returns the same request with this `Host`.
    #[must_use]
    pub fn with_host(self, host: &str) -> Self {
        let others = self.headers.iter().filter(|(name, _)| !name.eq_ignore_ascii_case("host"));
        let host = ("Host".to_owned(), host.to_owned());
        Self { headers: iter::once(host).chain(others.cloned()).collect(), ..self }
    }

    /// Returns the `Host` for a target at `to`, which may have a DNS `name`.
    pub fn host(&self, name: Option<&str>, to: SocketAddr) -> String {
        let host = match (self.header("host"), name, to.ip()) {
            (Some(host), ..) => return host.to_owned(),
            (_, Some(name), _) => name.trim_end_matches('.').to_owned(),
            (_, None, IpAddr::V4(ip)) => ip.to_string(),
            (_, None, IpAddr::V6(ip)) => format!("[{ip}]"),
        };
        if to.port() == self.usual_port() { host } else { format!("{host}:{}", to.port()) }
    }

    /// Returns the request, given its [host](Self::host).
    pub fn request(&self, host: &str) -> Vec<u8> {
        if self.is_handshake_only {
            return Vec::new();
        }
        let usual = [
            ("Host", host),
            ("User-Agent", USER_AGENT),
            ("Accept", "*/*"),
            ("Connection", "close"),
        ];
        let usual = usual.into_iter().filter(|(name, _)| self.header(name).is_none());
        let own = self.headers.iter().map(|(name, value)| (&**name, &**value));
        let mut request = String::with_capacity(256);
        request.extend(["GET ", &self.path, " HTTP/1.1\r\n"]);
        for (name, value) in usual.chain(own) {
            request.extend([name, ": ", value, "\r\n"]);
        }
        request.push_str("\r\n");
        request.into_bytes()
    }
}

impl fmt::Debug for HttpQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpQuery").finish_non_exhaustive()
    }
}

/// Loaded TLS settings. The type is erased so that this crate needs no TLS library. A handle equals only its clones, so each reload
/// puts the certificates that it has read into use.
#[derive(Clone, Debug)]
pub struct TlsHandle(pub Arc<dyn Any + Send + Sync>);

impl PartialEq for TlsHandle {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for TlsHandle {}

impl Hash for TlsHandle {
    fn hash<H: Hasher>(&self, state: &mut H) {
        Arc::as_ptr(&self.0).addr().hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn request_names_the_host_unless_a_header_does() {
        let mut query = HttpQuery { path: "/healthz?a=b".into(), ..HttpQuery::default() };
        let request = |query: &HttpQuery, name, to: &str| {
            String::from_utf8(query.request(&query.host(name, to.parse().unwrap()))).unwrap()
        };
        assert_eq!(
            request(&query, Some("a.example."), "192.0.2.1:80"),
            format!(
                "GET /healthz?a=b HTTP/1.1\r\nHost: a.example\r\nUser-Agent: {USER_AGENT}\r\nAccept: */*\r\nConnection: close\r\n\r\n"
            )
        );
        let by_address = request(&query, None, "[2001:db8::1]:8080");
        assert!(by_address.contains("Host: [2001:db8::1]:8080\r\n"));
        query.headers = [("host".to_owned(), "b.example".to_owned())].into();
        let replaced = request(&query, Some("a.example"), "192.0.2.1:80");
        assert!(replaced.contains("host: b.example\r\n") && !replaced.contains("a.example"));
        assert!(!format!("{query:?}").contains("b.example"));
    }
}
