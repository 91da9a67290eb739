//! What stands behind and before a load balancer: web servers in the fleet's namespace, and a client that sends requests all the
//! time and notes who answered.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    net::{SocketAddr, TcpStream},
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use crate::{
    http,
    net::Namespace,
    process::{Process, poll},
    worker::{Worker, locked},
};

/// The port of the web servers.
pub const WEB_PORT: u16 = 8080;

/// Until requests go where they should, on a busy machine.
const SETTLED: Duration = Duration::from_secs(30);

/// Between two requests of a client.
const PAUSE: Duration = Duration::from_millis(5);

/// A web server whose pages are its address; its port is closed when this is dropped.
#[derive(Debug)]
pub struct WebServer {
    served: Arc<AtomicU64>,
    _worker: Worker,
}

impl WebServer {
    /// Starts it at an address of the namespace.
    pub fn start(namespace: &Namespace, address: &str) -> Self {
        let at = SocketAddr::new(address.parse().expect("an IP address"), WEB_PORT);
        let served = Arc::new(AtomicU64::new(0));
        let count = served.clone();
        let name = address.to_owned();
        let serve = move |stream| {
            // A client that is gone needs no answer.
            if answer(stream, &name).is_ok() {
                count.fetch_add(1, Relaxed);
            }
        };
        Self { served, _worker: http::serve(namespace, at, serve) }
    }

    /// Returns how many requests it has answered.
    pub fn served(&self) -> u64 {
        self.served.load(Relaxed)
    }
}

/// Reads a request and answers with a page that is only this text.
fn answer(stream: TcpStream, page: &str) -> std::io::Result<()> {
    stream.set_nonblocking(false)?;
    stream.set_read_timeout(Some(Duration::from_secs(2)))?;
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    while stream.read_line(&mut line)? > 2 {
        line.clear();
    }
    let length = page.len();
    let headers =
        format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
    stream.get_mut().write_all((headers + page).as_bytes())
}

/// A client that sends one request after the other until this is dropped.
#[derive(Debug)]
pub struct Client {
    answers: Arc<Mutex<Vec<ClientAnswer>>>,
    _worker: Worker,
}

/// What became of a request.
#[derive(Clone, Debug)]
pub struct ClientAnswer {
    /// When the answer was there.
    pub at: Instant,
    /// The page, or what went wrong.
    pub page: Result<String, String>,
}

impl Client {
    /// Starts it in a namespace, with requests to this server.
    pub fn start(namespace: &Namespace, server: SocketAddr) -> Self {
        let answers: Arc<Mutex<Vec<ClientAnswer>>> = Arc::default();
        let all = answers.clone();
        let ask = move || {
            let page = match http::get_here(server, "/") {
                Ok(answer) if answer.status == 200 => Ok(answer.body),
                Ok(answer) => Err(answer.status.to_string()),
                Err(error) => Err(error.to_string()),
            };
            let at = Instant::now();
            locked(&all).push(ClientAnswer { at, page });
            thread::sleep(PAUSE);
        };
        Self {
            answers,
            // The thread opens its sockets where it was born.
            _worker: namespace.enter(|| Worker::repeat(ask)),
        }
    }

    /// Returns what became of the requests since then.
    pub fn since(&self, since: Instant) -> Vec<ClientAnswer> {
        locked(&self.answers).iter().filter(|answer| answer.at >= since).cloned().collect()
    }

    /// Waits until the newest requests, sent from now on, were answered by exactly these servers.
    pub fn until_served_by(&self, servers: &[&str]) {
        const ENOUGH: usize = 20;
        let start = Instant::now();
        let settled = || {
            let answers = self.since(start);
            let newest = answers.iter().rev().take(ENOUGH);
            let mut pages: Vec<_> = newest.filter_map(|answer| answer.page.clone().ok()).collect();
            let is_whole = pages.len() == ENOUGH;
            pages.sort();
            pages.dedup();
            (is_whole && pages == servers).then_some(())
        };
        poll(SETTLED, settled)
            .unwrap_or_else(|| panic!("not served by {servers:?}: {:?}", self.since(start)));
    }
}

/// Waits until a server listens inside the namespace.
pub fn until_listening(namespace: &Namespace, at: SocketAddr, process: &Process) {
    let connected = || namespace.enter(|| TcpStream::connect(at)).ok().map(drop);
    poll(Duration::from_secs(10), connected).unwrap_or_else(|| {
        panic!("nobody listens on {at}: {}{}", process.stdout(), process.stderr())
    });
}
