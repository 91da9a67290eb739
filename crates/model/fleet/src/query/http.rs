//! The request of `probe: http`.

use std::{
    fmt, iter,
    net::{IpAddr, SocketAddr},
    ops::RangeInclusive,
    sync::Arc,
};

use super::{BodyPattern, TlsHandle};

const USER_AGENT: &str = concat!("heartprobe/", env!("CARGO_PKG_VERSION"));

/// What an HTTP probe asks, and which answer it expects. Its query, its headers and its
/// body can be secrets.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct HttpQuery {
    /// The method, in upper case.
    pub method: Arc<str>,
    /// Path and query.
    pub path: Arc<str>,
    /// Whether the target is written as a URL, so that its name is part of what is checked.
    pub is_url: bool,
    /// Names and values, which are valid in a request.
    pub headers: Arc<[(String, String)]>,
    /// The body of the request.
    pub body: Arc<[u8]>,
    /// Set for HTTPS.
    pub tls: Option<TlsHandle>,
    /// The statuses of a good answer.
    pub valid_statuses: Arc<[RangeInclusive<u16>]>,
    /// What the body of a good answer contains.
    pub body_matches: Option<BodyPattern>,
    /// What it does not contain.
    pub body_not_matches: Option<BodyPattern>,
    /// Set if redirects are followed.
    pub redirects: Option<RedirectTls>,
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
            method: "GET".into(),
            path: "/".into(),
            is_url: false,
            headers: Arc::default(),
            body: Arc::default(),
            tls: None,
            valid_statuses: Arc::new([RangeInclusive::new(200, 399)]),
            body_matches: None,
            body_not_matches: None,
            redirects: None,
        }
    }
}

impl HttpQuery {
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
        let usual = [
            ("Host", host),
            ("User-Agent", USER_AGENT),
            ("Accept", "*/*"),
            ("Connection", "close"),
        ];
        // Servers refuse these methods without a length.
        let has_length = !self.body.is_empty() || matches!(&*self.method, "POST" | "PUT" | "PATCH");
        let length = has_length.then(|| self.body.len().to_string());
        let length = length.as_deref().map(|length| ("Content-Length", length));
        let usual = usual.into_iter().chain(length).filter(|(name, _)| self.header(name).is_none());
        let own = self.headers.iter().map(|(name, value)| (&**name, &**value));
        let mut request = String::with_capacity(256);
        request.extend([&self.method, " ", &self.path, " HTTP/1.1\r\n"]);
        for (name, value) in usual.chain(own) {
            request.extend([name, ": ", value, "\r\n"]);
        }
        request.push_str("\r\n");
        let mut request = request.into_bytes();
        request.extend_from_slice(&self.body);
        request
    }
}

impl fmt::Debug for HttpQuery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpQuery").finish_non_exhaustive()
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

    #[test]
    fn body_follows_its_length() {
        for (method, body, end) in [
            ("POST", "{}", "close\r\nContent-Length: 2\r\n\r\n{}"),
            ("POST", "", "close\r\nContent-Length: 0\r\n\r\n"),
            ("GET", "ä", "close\r\nContent-Length: 2\r\n\r\nä"),
            ("HEAD", "", "close\r\n\r\n"),
        ] {
            let body = body.as_bytes().into();
            let query = HttpQuery { method: method.into(), body, ..HttpQuery::default() };
            let request = String::from_utf8(query.request("a")).unwrap();
            assert!(request.starts_with(&format!("{method} / HTTP/1.1")), "{request}");
            assert!(request.ends_with(end), "{request}");
        }
    }
}
