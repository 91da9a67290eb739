//! Where a redirect leads, and what the next request may carry.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use heartprobe_fleet::HttpQuery;
use heartprobe_values::address;
use heartprobe_verdicts::connection::Failure;
use url::{Host, Position, Url};

/// How many redirects a probe follows.
pub const MOST_REDIRECTS: u8 = 10;

/// The longest origin in a message, bytes. The server chooses this text.
const MAX_ORIGIN: usize = 100;

/// The configured headers that other hosts get. Any other one may be a credential.
const PUBLIC_HEADERS: [&str; 3] = ["user-agent", "accept", "accept-language"];

/// The headers that describe a body, and go where that goes.
const BODY_HEADERS: [&str; 5] =
    ["content-encoding", "content-language", "content-length", "content-location", "content-type"];

/// The next request.
#[derive(Debug)]
pub struct Redirect {
    /// The request, with its `Host`.
    pub query: HttpQuery,
    /// The server.
    pub server: Server,
    /// Its port.
    pub port: u16,
    /// Scheme, host and port, for messages. Path and query may be secrets.
    pub origin: Arc<str>,
}

/// The server that a redirect leads to.
#[derive(Debug, PartialEq, Eq)]
pub enum Server {
    /// Its address is known.
    Address(IpAddr),
    /// Its name must be resolved.
    Name(String),
}

impl Redirect {
    /// Follows `location` in the answer to `query`, which was sent to `from` with this `host`. A redirect to the same host stays
    /// at that address, because the target is this server and not another one with the same name.
    pub fn new(
        query: &HttpQuery,
        host: &str,
        from: SocketAddr,
        status: u16,
        location: &str,
    ) -> Option<Self> {
        let mut tls = query.redirects.clone()?;
        let scheme = if query.tls.is_some() { "https" } else { "http" };
        let base = Url::parse(&format!("{scheme}://{host}{}", query.path)).ok()?;
        let url = base.join(location).ok()?;
        let is_https = match url.scheme() {
            "https" => true,
            "http" => false,
            _ => return None,
        };
        let is_same_host = url.host() == base.host();
        let is_downgrade = query.tls.is_some() && !is_https;
        // The rule of browsers (https://fetch.spec.whatwg.org/#http-redirect-fetch).
        let becomes_get = match status {
            301 | 302 => &*query.method == "POST",
            303 => !matches!(&*query.method, "GET" | "HEAD"),
            _ => false,
        };
        let mut headers = query.headers.to_vec();
        headers.retain(|(name, _)| match &*name.to_ascii_lowercase() {
            name if BODY_HEADERS.contains(&name) && becomes_get => false,
            name if BODY_HEADERS.contains(&name) && !query.body.is_empty() => true,
            name => is_same_host && !is_downgrade || PUBLIC_HEADERS.contains(&name),
        });
        if !is_same_host {
            tls.same_host = tls.other_hosts.clone();
        }
        let query = HttpQuery {
            method: if becomes_get { "GET".into() } else { query.method.clone() },
            body: if becomes_get { Arc::default() } else { query.body.clone() },
            path: url[Position::BeforePath..Position::AfterQuery].into(),
            headers: headers.into(),
            tls: is_https.then(|| tls.same_host.clone()),
            redirects: Some(tls),
            ..query.clone()
        };
        let origin = url.origin().ascii_serialization();
        Some(Self {
            origin: origin[..origin.floor_char_boundary(MAX_ORIGIN)].into(),
            query: query.with_host(&url[Position::BeforeHost..Position::AfterPort]),
            server: match url.host()? {
                _ if is_same_host => Server::Address(from.ip()),
                Host::Ipv4(ip) => Server::Address(ip.into()),
                Host::Ipv6(ip) => Server::Address(ip.into()),
                Host::Domain(name) => Server::Name(name.to_owned()),
            },
            // A configured `Host` need not have the port of the target.
            port: if url.origin() == base.origin() {
                from.port()
            } else {
                url.port_or_known_default()?
            },
        })
    }
}

/// Checks that a server at `from` may send a probe to `to`. It must not reach what only the monitor's machine can reach.
pub fn check_destination(from: IpAddr, to: IpAddr) -> Result<(), Failure> {
    let is_local =
        |ip: IpAddr| ip.is_loopback() || matches!(ip, IpAddr::V4(ip) if ip.is_link_local());
    let is_allowed = from == to || from.is_loopback() && to.is_loopback() || !is_local(to);
    if is_allowed && address::usable(to).is_ok() { Ok(()) } else { Err(Failure::RedirectInvalid) }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{RedirectTls, TlsHandle};

    use super::*;

    /// Follows redirects from `https://shop.test/a/b`, which is served at 192.0.2.1:8443, and describes the last request.
    fn follow(locations: &[&str]) -> Option<String> {
        let [own, anonymous] = [(); 2].map(|()| TlsHandle(Arc::new(0)));
        let headers = [("Authorization", "a"), ("X-Key", "b"), ("Accept", "c")];
        let query = HttpQuery {
            path: "/a/b".into(),
            headers: headers.map(|(name, value)| (name.into(), value.into())).into(),
            tls: Some(own.clone()),
            redirects: Some(RedirectTls { same_host: own.clone(), other_hosts: anonymous }),
            ..HttpQuery::default()
        };
        let from = "192.0.2.1:8443".parse().unwrap();
        let mut query = query.with_host("shop.test");
        let mut server = String::new();
        for location in locations {
            let next = Redirect::new(&query, &query.host(None, from), from, 302, location)?;
            server = match next.server {
                Server::Address(ip) => format!("{ip} {}", next.port),
                Server::Name(name) => format!("{name} {}", next.port),
            };
            query = next.query;
        }
        let identity = if query.tls == Some(own) { " certificate" } else { "" };
        let values: Vec<_> = query.headers.iter().map(|(_, value)| &**value).collect();
        Some(format!("{server} {} {}{identity}", query.path, values.join(",")))
    }

    #[test]
    fn credentials_stay_with_their_host_and_with_https() {
        for (locations, expected) in [
            (&["../c d?e#f"][..], "192.0.2.1 8443 /c%20d?e shop.test,a,b,c certificate"),
            (&["HTTPS://Shop.test"], "192.0.2.1 8443 / shop.test,a,b,c certificate"),
            (&["https://shop.test:444/"], "192.0.2.1 444 / shop.test:444,a,b,c certificate"),
            (&["http://shop.test/"], "192.0.2.1 80 / shop.test,c"),
            (&["//www.shop.test/"], "www.shop.test 443 / www.shop.test,c"),
            (&["https://shop.test@[2001:db8::1]/"], "2001:db8::1 443 / [2001:db8::1],c"),
            (&["//other.test/", "/x"], "192.0.2.1 8443 /x other.test,c"),
            (&["//other.test/", "//shop.test/"], "shop.test 443 / shop.test,c"),
        ] {
            assert_eq!(follow(locations).unwrap(), expected);
        }
        for location in ["ftp://shop.test/", "https://", "https://a b/"] {
            assert_eq!(follow(&[location]), None);
        }
    }

    #[test]
    fn method_and_body_change_as_in_browsers() {
        let tls = TlsHandle(Arc::new(0));
        for (method, status, expected) in [
            ("POST", 301, "GET"),
            ("POST", 302, "GET"),
            ("PUT", 302, "PUT"),
            ("PUT", 303, "GET"),
            ("HEAD", 303, "HEAD"),
            ("POST", 307, "POST"),
            ("POST", 308, "POST"),
        ] {
            let query = HttpQuery {
                method: method.into(),
                headers: [("Content-Type".into(), "text/plain".into())].into(),
                body: b"text"[..].into(),
                redirects: Some(RedirectTls { same_host: tls.clone(), other_hosts: tls.clone() }),
                ..HttpQuery::default()
            };
            for location in ["/a", "//other.test/"] {
                let from = "192.0.2.1:80".parse().unwrap();
                let next =
                    Redirect::new(&query, "shop.test", from, status, location).unwrap().query;
                let has_body = [!next.body.is_empty(), next.header("content-type").is_some()];
                assert_eq!((&*next.method, has_body), (expected, [method == expected; 2]));
            }
        }
    }

    #[test]
    fn remote_server_cannot_send_a_probe_to_the_monitors_machine() {
        for (from, to, is_allowed) in [
            ("192.0.2.1", "192.0.2.2", true),
            ("127.0.0.1", "::1", true),
            ("192.0.2.1", "127.0.0.1", false),
            ("192.0.2.1", "::ffff:127.0.0.1", false),
            ("192.0.2.1", "0.0.0.0", false),
            ("192.0.2.1", "169.254.1.1", false),
        ] {
            let checked = check_destination(from.parse().unwrap(), to.parse().unwrap());
            assert_eq!(checked.is_ok(), is_allowed, "{from} {to}");
        }
    }
}
