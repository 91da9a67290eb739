//! The HTTP server of monitor and agent. A full server accepts a new connection by closing another.
//! Connections end when the access rules change.

use std::{
    collections::BTreeMap,
    io::{self, IoSlice},
    net::IpAddr,
    pin::{Pin, pin},
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll},
    time::Duration,
};

use axum::{Router, middleware::from_fn};
use heartprobe_os::{clock, open_files};
use hyper::{
    Request,
    body::Incoming,
    server::conn::http1,
    service::{Service as _, service_fn},
};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::graceful::{GracefulShutdown, Watcher},
    service::TowerToHyperService,
};
use socket2::SockRef;
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::{TcpListener, TcpStream},
    task::{JoinHandle, yield_now},
    time::{sleep, timeout},
};

use super::access::{Client, ConnectionState, CurrentAccess, guard};

/// The maximum number of connections. It is lower if this process may open few files: at most a quarter of them are connections.
pub const MOST: usize = 128;

/// A connection without a complete request for this long is closed. Prometheus closes unused ones after five minutes.
const NO_REQUEST: Duration = Duration::from_mins(6);

/// A client that reads nothing for this long is gone.
const CLIENT_GONE_AFTER: Duration = Duration::from_mins(1);

/// The time limit of a TLS handshake.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// How long current answers may continue when the server stops.
const GRACE: Duration = Duration::from_millis(500);

/// How long to wait if no connection can be accepted, for lack of descriptors or memory.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Serves until `stop` is ready, and ends within half a second after that, whatever its clients do.
pub async fn serve(
    listener: TcpListener,
    mut access: CurrentAccess,
    router: Router,
    stop: impl Future<Output = ()>,
) {
    let mut stop = pin!(stop);
    let router = router.layer(from_fn(guard));
    let most = open_files::limit().map_or(MOST, |files| MOST.min(files.rlim_cur as usize / 4));
    let listens_on_loopback =
        listener.local_addr().is_ok_and(|address| address.ip().to_canonical().is_loopback());
    let mut graceful = GracefulShutdown::new();
    let mut connections: Vec<Connection> = Vec::new();
    loop {
        let accepted = tokio::select! {
            // No connection is accepted after `stop`.
            biased;
            () = &mut stop => break,
            Ok(()) = access.changed() => {
                // Clients that the new rules admit will reconnect.
                tokio::spawn(std::mem::take(&mut graceful).shutdown());
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        connections.retain(|connection| !connection.task.is_finished());
        if accepted.is_err() || connections.len() >= most {
            close_one(&mut connections);
            // Lets the accepted connections run, so that a flood of new ones cannot close them unread.
            yield_now().await;
        }
        let Ok((stream, address)) = accepted else {
            sleep(RETRY_INTERVAL).await;
            continue;
        };
        let stream = ClientStream::new(stream);
        let state = stream.state.clone();
        let server = stream.stream.local_addr().unwrap_or(address);
        let router = router.clone();
        let watcher = graceful.watcher();
        let tls = access.borrow().tls.clone();
        let client = Client {
            address,
            server,
            listens_on_loopback,
            access: access.clone(),
            state: state.clone(),
        };
        let task = tokio::spawn(async move {
            let Some(tls) = tls else {
                return answer(stream, client, router, watcher).await;
            };
            match timeout(HANDSHAKE, tls.accept(stream)).await {
                Ok(Ok(stream)) => answer(stream, client, router, watcher).await,
                Ok(Err(error)) => tracing::debug!("no TLS with {address}: {error}"),
                Err(_) => {}
            }
        });
        connections.push(Connection { address: address.ip(), state, task });
    }
    drop(listener);
    let _ = timeout(GRACE, graceful.shutdown()).await;
}

/// Answers the requests of one connection.
async fn answer(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    client: Client,
    router: Router,
    watcher: Watcher,
) {
    let router = TowerToHyperService::new(router);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(client.clone());
        router.call(request)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(NO_REQUEST)
        .serve_connection(TokioIo::new(stream), service);
    // An error concerns only the client of this connection.
    let _ = watcher.watch(connection).await;
}

/// Closes the connection that has been idle longest. Prefers clients whose credentials were refused,
/// and then one with over half of the connections, whose new ones would displace a waiting scrape.
fn close_one(connections: &mut Vec<Connection>) {
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for connection in &*connections {
        *counts.entry(connection.address).or_default() += 1;
    }
    let use_of = |i: &usize| {
        let ConnectionState { last_active, is_suspect } = &*connections[*i].state;
        let has_majority = 2 * counts[&connections[*i].address] > connections.len();
        (!is_suspect.load(Relaxed), !has_majority, last_active.load(Relaxed))
    };
    if let Some(useless) = (0..connections.len()).min_by_key(use_of) {
        connections.swap_remove(useless);
    }
}

/// A connection, closed when this is dropped.
struct Connection {
    address: IpAddr,
    state: Arc<ConnectionState>,
    task: JoinHandle<()>,
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A stream that remembers when it last read or wrote.
struct ClientStream {
    stream: TcpStream,
    state: Arc<ConnectionState>,
}

impl ClientStream {
    fn new(stream: TcpStream) -> Self {
        let socket = SockRef::from(&stream);
        // Without these options it works as well.
        let _ = socket.set_tcp_nodelay(true);
        let _ = socket.set_tcp_user_timeout(Some(CLIENT_GONE_AFTER));
        let state = ConnectionState::default();
        state.last_active.store(clock::monotonic().0, Relaxed);
        Self { stream, state: Arc::new(state) }
    }

    /// Reads or writes, and notes the time.
    fn poll<T>(
        self: Pin<&mut Self>,
        work: impl FnOnce(Pin<&mut TcpStream>) -> Poll<io::Result<T>>,
    ) -> Poll<io::Result<T>> {
        let this = self.get_mut();
        let done = work(Pin::new(&mut this.stream));
        if done.is_ready() {
            this.state.last_active.store(clock::monotonic().0, Relaxed);
        }
        done
    }
}

impl AsyncRead for ClientStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.poll(|stream| stream.poll_read(context, buffer))
    }
}

impl AsyncWrite for ClientStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.poll(|stream| stream.poll_write_vectored(context, parts))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}
