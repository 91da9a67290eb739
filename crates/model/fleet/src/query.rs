//! What a probe asks of a server, and which answer it expects.

mod body_pattern;
mod dialogue;
mod dns;
mod http;
mod line_pattern;

use std::{
    any::Any,
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

use probe_common::siphash::identity;

pub use self::{
    body_pattern::{BodyPattern, BodySearch, PatternError},
    dialogue::{Dialogue, Expectation, Step},
    dns::DnsQuery,
    http::{HttpQuery, RedirectTls},
    line_pattern::LinePattern,
};

/// The query of one probe. What it sends can be a secret.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Query {
    /// For `probe: http`.
    Http(HttpQuery),
    /// For `probe: tls`, and for `probe: tcp` with `query_response`.
    Dialogue(Dialogue),
    /// For `probe: dns`.
    Dns(DnsQuery),
}

impl Query {
    /// Returns the request, if it is one of HTTP.
    pub const fn http(&self) -> Option<&HttpQuery> {
        match self {
            Self::Http(query) => Some(query),
            _ => None,
        }
    }

    /// Returns whether the target itself shows a certificate.
    pub const fn uses_tls(&self) -> bool {
        match self {
            Self::Http(query) => query.tls.is_some(),
            Self::Dialogue(dialogue) => dialogue.tls.is_some(),
            Self::Dns(_) => false,
        }
    }

    /// Returns whether redirects are followed.
    pub const fn follows_redirects(&self) -> bool {
        matches!(self, Self::Http(HttpQuery { redirects: Some(_), .. }))
    }

    /// Returns whether any server may show it a certificate.
    pub const fn may_use_tls(&self) -> bool {
        self.uses_tls() || self.follows_redirects()
    }

    /// Returns the port of its protocol, if that is known.
    pub const fn usual_port(&self) -> Option<u16> {
        match self {
            Self::Http(query) => Some(query.usual_port()),
            Self::Dialogue(_) => None,
            Self::Dns(_) => Some(DnsQuery::PORT),
        }
    }

    /// Returns what tells it from the other pages of one server.
    pub fn page(&self) -> Page<'_> {
        let (host, path) = match self {
            Self::Http(query) => (query.header("host"), &*query.path),
            Self::Dialogue(dialogue) => (dialogue.host.as_deref(), "/"),
            Self::Dns(_) => (None, "/"),
        };
        Page { is_https: self.uses_tls(), host, path }
    }

    /// Returns whether it tells the server a name, by `Host` or by TLS.
    pub const fn has_virtual_hosts(&self) -> bool {
        self.http().is_some() || self.uses_tls()
    }

    /// Returns the same query for this [virtual host](Self::has_virtual_hosts).
    pub fn with_host(self, host: &str) -> Self {
        match self {
            Self::Http(query) => Self::Http(query.with_host(host)),
            Self::Dialogue(dialogue) => {
                Self::Dialogue(Dialogue { host: Some(host.into()), ..dialogue })
            }
            Self::Dns(_) => self,
        }
    }

    /// Leaves out the loaded TLS settings, which differ after every reload.
    pub(crate) fn without_tls(self) -> Self {
        match self {
            Self::Http(query) => Self::Http(HttpQuery { tls: None, redirects: None, ..query }),
            Self::Dialogue(dialogue) => Self::Dialogue(Dialogue { tls: None, ..dialogue }),
            Self::Dns(_) => self,
        }
    }
}

impl fmt::Debug for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Query").finish_non_exhaustive()
    }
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
