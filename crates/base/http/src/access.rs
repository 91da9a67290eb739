//! Access control of the web server: TLS, users with passwords, and permission to make changes.

use std::{
    collections::HashSet,
    future::pending,
    io,
    net::{IpAddr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

use axum::{
    Extension,
    extract::Request,
    http::{HeaderMap, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use heartprobe_os::threads;
use tokio::{
    io::{AsyncRead, AsyncWrite},
    sync::{Semaphore, watch},
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};

use super::{
    accounts::Accounts,
    alt_names::{self, AltName},
    passwords::Users,
    socket_owner,
};
use crate::{problem::Problem, server_names::ServerNames};

/// The current access rules. A server checks them for each connection and each request.
pub type CurrentAccess = watch::Receiver<Arc<WebAccess>>;

/// What the server requires of its clients, and adds to its answers. By default everybody can read,
/// and only some local accounts can make changes.
#[derive(Default)]
pub struct WebAccess {
    /// How connections are encrypted; `None`: they are not.
    pub tls: Option<TlsAccess>,
    /// Who can read; if there are none, everybody can.
    pub users: Users,
    /// The users who can also change something.
    pub operators: HashSet<String>,
    /// Whether everybody who can read can also change something.
    pub allows_changes: bool,
    /// The names of a server that has a web UI; `None`: any name will do.
    pub names: Option<ServerNames>,
    /// Headers of each answer that does not have them already.
    pub headers: HeaderMap,
}

/// Who has sent a request. Each admitted request has this as an extension.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Requester {
    /// A user who has given a password.
    User(String),
    /// An account of this machine. Accounts are looked up only for changes.
    Account {
        /// Its user ID.
        uid: u32,
        /// Its name, or else its number.
        name: String,
    },
    /// A client of which only the address is known.
    Address(IpAddr),
}

/// How connections are encrypted.
#[derive(Clone)]
pub struct TlsAccess {
    /// Has the certificate of this server, and knows whether clients need one.
    pub acceptor: TlsAcceptor,
    /// The certificate of a client must have one of these names; `None`: any name will do.
    pub clients: Option<Arc<[AltName]>>,
}

impl TlsAccess {
    /// Returns the encrypted connection.
    ///
    /// # Errors
    /// If the client does not use TLS, or may not connect.
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<TlsStream<S>> {
        let stream = self.acceptor.accept(stream).await?;
        if let Some(allowed) = &self.clients {
            let (_, session) = stream.get_ref();
            let certificate = session.peer_certificates().and_then(<[_]>::first);
            let Some(certificate) = certificate else {
                return Err(io::Error::other("the client has no certificate"));
            };
            if !alt_names::of_certificate(certificate).any(|name| allowed.contains(&name)) {
                return Err(io::Error::other("the certificate of the client is for another name"));
            }
        }
        Ok(stream)
    }
}

/// The facts by which a full server chooses the connection to close.
#[derive(Debug, Default)]
pub(super) struct ConnectionState {
    /// When the last byte was read or written, in nanoseconds of the monotonic clock.
    pub last_active: AtomicU64,
    /// Whether the last request was refused, or is queued behind requests that are likely to be refused.
    pub is_suspect: AtomicBool,
}

/// The client of a connection, and the access rules that admitted it.
#[derive(Clone)]
pub struct Client {
    /// The client's address.
    pub address: SocketAddr,
    /// The local address that the client connected to.
    pub server: SocketAddr,
    /// Whether the server listens only on a loopback address.
    pub(super) listens_on_loopback: bool,
    /// The access rules at the start of the connection.
    pub access: CurrentAccess,
    /// What the server knows of the connection.
    pub(super) state: Arc<ConnectionState>,
}

impl Client {
    /// Records whether the client may be guessing passwords. A full server closes such connections first.
    fn suspect(&self, is_suspect: bool) {
        self.state.is_suspect.store(is_suspect, Relaxed);
    }

    /// Returns whether the access rules have changed, in which case the connection is about to end.
    fn is_outdated(&self) -> bool {
        self.access.has_changed().unwrap_or(false)
    }

    /// Waits until the access rules change. Without `--web.config.file` they never do.
    pub async fn access_changed(mut self) {
        if self.access.changed().await.is_err() {
            pending::<()>().await;
        }
    }
}

/// Answers a request if its client may make it.
pub(super) async fn guard(
    Extension(client): Extension<Client>,
    mut request: Request,
    next: Next,
) -> Response {
    let access = client.access.borrow().clone();
    let is_change = !request.method().is_safe();
    let authorization = request.headers().get(header::AUTHORIZATION).cloned();
    let admission = if client.is_outdated() {
        Err(outdated())
    } else if access.refuses_host(&client, is_change, request.headers()) {
        Err(unknown_host(request.headers()))
    } else if is_change && is_of_other_site(request.headers(), !access.users.is_empty()) {
        let detail = "the page of another site cannot make changes; behind a proxy on plain HTTP, \
                      name operators in --web.config.file"
            .to_owned();
        Err(Problem(StatusCode::FORBIDDEN, detail).into_response())
    } else {
        let address = client.address.ip();
        let user = access.users.authenticate(authorization, address, || client.suspect(true)).await;
        access.admit(user, is_change, &client, request.headers()).await
    };
    client.suspect(admission.is_err());
    let admission = admission.map(|requester| request.extensions_mut().insert(requester));
    let mut answer = match admission {
        Err(refusal) => refusal,
        // A request that makes a change is never interrupted.
        Ok(_) if is_change => next.run(request).await,
        // A read request can wait for minutes.
        Ok(_) => tokio::select! {
            answer = next.run(request) => answer,
            () = client.access_changed() => outdated(),
        },
    };
    for (name, value) in &access.headers {
        answer.headers_mut().entry(name).or_insert_with(|| value.clone());
    }
    answer
}

fn outdated() -> Response {
    let detail = "who has access has just changed: ask again".to_owned();
    Problem(StatusCode::SERVICE_UNAVAILABLE, detail).into_response()
}

fn unknown_host(headers: &HeaderMap) -> Response {
    let host = headers.get(header::HOST).map_or_default(header::HeaderValue::as_bytes);
    let detail = format!(
        "{:?} is not a name of this monitor; use its address, or start it with that name in \
         --web.external-url",
        String::from_utf8_lossy(host)
    );
    Problem(StatusCode::FORBIDDEN, detail).into_response()
}

/// Returns whether this is a cross-site request, to which a browser adds its user's password automatically. The rule is that of Go's
/// `CrossOriginProtection`.
///
/// Over plain HTTP browsers send only `Origin`, and nginx replaces `Host`. So the web UI repeats its
/// origin in a header, which a browser sends to another site only after a CORS preflight. This
/// server agrees to none. A page whose name was rebound to the proxy's address needs no preflight.
/// Only the password stops that page, so the header counts only if there are users.
fn is_of_other_site(headers: &HeaderMap, has_users: bool) -> bool {
    let get = |name| Some(headers.get(name)?.to_str().unwrap_or_default());
    if let Some(site) = get("sec-fetch-site") {
        return !["same-origin", "none"].contains(&site);
    }
    let is_web_ui = has_users && get("origin") == get("heartprobe-origin");
    has_other_origin(headers) && !is_web_ui
}

/// Returns whether a browser's page is not at the `Host` of its request. It then belongs to another
/// site, or a proxy has replaced that header.
fn has_other_origin(headers: &HeaderMap) -> bool {
    let get = |name| Some(headers.get(name)?.to_str().unwrap_or_default());
    get("origin").is_some_and(|origin| {
        let host = origin.split_once("://").map(|(_, host)| host);
        host.is_none() || host != get("host")
    })
}

/// Returns whether the client is on this machine, and shows no sign that it relays a request.
fn is_local(client: &Client, headers: &HeaderMap) -> bool {
    let is_forwarded =
        ["forwarded", "x-forwarded-for", "via"].iter().any(|name| headers.contains_key(*name));
    let asks_for_others = is_forwarded || has_other_origin(headers);
    let address = client.address.ip();
    let is_here = address == client.server.ip() || address.to_canonical().is_loopback();
    is_here && !asks_for_others
}

/// Returns the account of a client without a user name, or why it may not make changes. Being
/// local is not enough, because a reverse proxy is local too.
async fn permitted_account(client: &Client, headers: &HeaderMap) -> Result<Requester, Problem> {
    /// Every client can cause a search of the kernel's sockets, so few run at once.
    static SEARCHES: Semaphore = Semaphore::const_new(2);

    let is_local = is_local(client, headers);
    let address = client.address;
    let server = client.server;
    let check = move || {
        let accounts = Accounts::read();
        let owner = if is_local { socket_owner::find(address, server) } else { Ok(None) };
        let origin = match owner {
            Ok(Some(uid)) if accounts.may_change(uid) => {
                return Ok(Requester::Account { uid, name: accounts.name(uid) });
            }
            Ok(Some(uid)) => format!("this request is from the user {}", accounts.name(uid)),
            Ok(None) => "this request is from no known local account".to_owned(),
            Err(error) => format!("the account of this request is unknown: reading /proc: {error}"),
        };
        Err(format!(
            "only {} can make changes, on the monitor itself, and {origin}; use sudo there, \
             or name operators in --web.config.file",
            accounts.permitted()
        ))
    };
    match threads::run_in_turn(&SEARCHES, check).await {
        Ok(account) => account.map_err(|detail| Problem(StatusCode::FORBIDDEN, detail)),
        Err(error) => Err(Problem(StatusCode::SERVICE_UNAVAILABLE, error.to_string())),
    }
}

impl WebAccess {
    /// Returns what URLs of the server begin with: `http` or `https`.
    pub fn scheme(&self) -> &'static str {
        if self.tls.is_some() { "https" } else { "http" }
    }

    /// Returns whether this user, or a client without a name, may make changes from anywhere.
    pub fn is_operator(&self, user: Option<&str>) -> bool {
        self.allows_changes || user.is_some_and(|user| self.operators.contains(user))
    }

    /// Returns whether a request may come from a page whose name was rebound to this server. Such a
    /// page has no password. A server on the network has names that it cannot know, so there this
    /// stops only the changes of browsers.
    fn refuses_host(&self, client: &Client, is_change: bool, headers: &HeaderMap) -> bool {
        let is_change_by_browser = is_change && headers.contains_key(header::ORIGIN);
        self.users.is_empty()
            && (client.listens_on_loopback || is_change_by_browser)
            && self.names.as_ref().is_some_and(|names| !names.has_host_of(headers))
    }

    /// Returns who has sent a request that is allowed, or else the answer that refuses it.
    async fn admit(
        &self,
        user: Option<String>,
        is_change: bool,
        client: &Client,
        headers: &HeaderMap,
    ) -> Result<Requester, Response> {
        if user.is_none() && !self.users.is_empty() {
            let detail = "a valid user name and password are required".to_owned();
            // A browser holds back the answer to `Basic` while it asks for a password. The web UI
            // would take that for a silent monitor, so it gets a scheme that no browser knows.
            let is_web_ui = headers.contains_key("heartprobe-origin");
            let scheme = if is_web_ui { "Reload" } else { "Basic" };
            let challenge = [(header::WWW_AUTHENTICATE, format!("{scheme} realm=\"heartprobe\""))];
            return Err((challenge, Problem(StatusCode::UNAUTHORIZED, detail)).into_response());
        }
        let Some(user) = user else {
            let anonymous = Requester::Address(client.address.ip().to_canonical());
            if !is_change {
                return Ok(anonymous);
            }
            return match permitted_account(client, headers).await {
                Err(_) if self.allows_changes => Ok(anonymous),
                account => account.map_err(Problem::into_response),
            };
        };
        if !is_change || self.is_operator(Some(&user)) {
            return Ok(Requester::User(user));
        }
        let detail = format!(
            "{user} can only read; to let this user change something, add the name to operators in --web.config.file"
        );
        Err(Problem(StatusCode::FORBIDDEN, detail).into_response())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use axum::http::HeaderValue;
    use base64::{Engine as _, prelude::BASE64_STANDARD};

    use super::*;

    /// Everybody has the password `sesame`, and Ann is an operator.
    fn access() -> WebAccess {
        let hash = bcrypt::hash("sesame", 4).unwrap();
        WebAccess {
            users: HashMap::from(["ann", "bob"].map(|name| (name.to_owned(), hash.clone()))).into(),
            operators: HashSet::from(["ann".to_owned()]),
            ..WebAccess::default()
        }
    }

    fn client(address: &str) -> Client {
        Client {
            address: SocketAddr::new(address.parse().unwrap(), 40_000),
            server: ([10, 0, 0, 1], 9862).into(),
            listens_on_loopback: false,
            access: watch::channel(Arc::default()).1,
            state: Arc::default(),
        }
    }

    async fn status(access: &WebAccess, credentials: Option<&str>, change: bool) -> u16 {
        let authorization = credentials.map(|credentials| {
            let encoded = BASE64_STANDARD.encode(credentials);
            HeaderValue::from_str(&format!("Basic {encoded}")).unwrap()
        });
        let client = client("192.0.2.1");
        let user = access.users.authenticate(authorization, client.address.ip(), || {}).await;
        let admission = access.admit(user, change, &client, &HeaderMap::new()).await;
        admission.err().map_or(200, |refusal| refusal.status().as_u16())
    }

    #[tokio::test]
    async fn users_need_their_password_each_time() {
        let access = access();
        for _ in 0..2 {
            assert_eq!(status(&access, Some("bob:sesame"), false).await, 200);
            assert_eq!(status(&access, Some("bob:sesam"), false).await, 401);
            assert_eq!(status(&access, Some("eve:sesame"), false).await, 401);
            assert_eq!(status(&access, Some("sesame"), false).await, 401);
            assert_eq!(status(&access, None, false).await, 401);
        }
    }

    #[tokio::test]
    async fn renamed_user_has_only_the_new_name() {
        let hash = bcrypt::hash("sesame", 4).unwrap();
        for (name, expected) in [("kate", [200, 401]), ("katherine", [401, 200])] {
            let users = HashMap::from([(name.to_owned(), hash.clone())]).into();
            let access = WebAccess { users, ..WebAccess::default() };
            let old = status(&access, Some("kate:sesame"), false).await;
            let new = status(&access, Some("katherine:sesame"), false).await;
            assert_eq!([old, new], expected, "{name}");
        }
    }

    #[tokio::test]
    async fn only_operators_change_something() {
        let mut access = access();
        assert_eq!(status(&access, Some("ann:sesame"), true).await, 200);
        assert_eq!(status(&access, Some("bob:sesame"), true).await, 403);
        access.allows_changes = true;
        assert_eq!(status(&access, Some("bob:sesame"), true).await, 200);
        assert_eq!(status(&access, None, true).await, 401);
    }

    #[tokio::test]
    async fn remote_changes_are_refused_without_users() {
        let mut access = WebAccess::default();
        assert_eq!(status(&access, None, true).await, 403);
        assert_eq!(status(&access, None, false).await, 200);
        access.allows_changes = true;
        assert_eq!(status(&access, None, true).await, 200);
    }

    #[test]
    fn unknown_name_reads_only_from_the_network_and_its_page_changes_nothing() {
        let names = Some(ServerNames::new("mon-1", None));
        let open = WebAccess { names: names.clone(), allows_changes: true, ..WebAccess::default() };
        let with_users = WebAccess { names, ..access() };
        let local = Client { listens_on_loopback: true, ..client("127.0.0.1") };
        let public = client("127.0.0.1");
        let program = HeaderMap::from_iter([(header::HOST, "other".parse().unwrap())]);
        let mut page = program.clone();
        page.insert(header::ORIGIN, "http://other".parse().unwrap());
        assert!(open.refuses_host(&local, false, &program));
        assert!(open.refuses_host(&public, true, &page));
        assert!(!open.refuses_host(&public, false, &page));
        assert!(!open.refuses_host(&public, true, &program));
        assert!(!with_users.refuses_host(&local, true, &page));
    }

    #[test]
    fn pages_of_other_sites_are_known() {
        let is_other = |headers: &[(&'static str, &str)]| {
            let headers = headers.iter().map(|(name, value)| {
                let name = header::HeaderName::from_static(name);
                (name, HeaderValue::from_str(value).unwrap())
            });
            is_of_other_site(&headers.collect(), true)
        };
        let host = ("host", "hp:9862");
        assert!(!is_other(&[host]), "no browser");
        assert!(!is_other(&[host, ("origin", "https://hp:9862")]));
        for origin in ["http://evil", "http://hp", "null"] {
            assert!(is_other(&[host, ("origin", origin)]), "{origin}");
        }
        // A proxy may change the host.
        let proxied = [host, ("origin", "https://hp.example")];
        assert!(!is_other(&[&proxied[..], &[("sec-fetch-site", "same-origin")]].concat()));
        assert!(is_other(&[host, ("sec-fetch-site", "cross-site")]));
        assert!(is_other(&proxied));
        let own = [&proxied[..], &[("heartprobe-origin", "https://hp.example")]].concat();
        assert!(!is_other(&own));
        assert!(is_other(&[&own[..], &[("sec-fetch-site", "same-site")]].concat()));
    }

    #[test]
    fn only_programs_of_this_machine_are_local() {
        let request = |address: &str, header: Option<&str>| {
            let header = header.map(|name| {
                let name = header::HeaderName::from_bytes(name.as_bytes()).unwrap();
                (name, HeaderValue::from_static("192.0.2.1"))
            });
            is_local(&client(address), &header.into_iter().collect())
        };
        assert!(request("127.0.0.1", None));
        assert!(request("::ffff:127.0.0.1", None));
        assert!(request("10.0.0.1", None));
        assert!(!request("127.0.0.1", Some("Origin")));
        assert!(!request("192.0.2.1", None));
        assert!(!request("127.0.0.1", Some("X-Forwarded-For")));
        for (origin, expected) in [("http://localhost:1234", true), ("https://hp.example", false)] {
            let headers = [(header::HOST, "localhost:1234"), (header::ORIGIN, origin)];
            let headers = headers.map(|(name, value)| (name, HeaderValue::from_static(value)));
            assert_eq!(is_local(&client("127.0.0.1"), &HeaderMap::from_iter(headers)), expected);
        }
    }
}
