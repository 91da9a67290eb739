//! A web server for TCP and HTTP probes to ask.

use std::{
    io::{self, Read, Write},
    net::{Shutdown, SocketAddr, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
    time::Duration,
};

use socket2::{Domain, SockRef, Socket, Type};
use tokio_rustls::rustls::{
    ServerConfig, ServerConnection, StreamOwned,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
};

use crate::net::Namespace;

/// A private key and its certificate for 127.0.0.1, and when that expires.
pub const VALID: &str = include_str!("../../crates/base/http/src/tests.pem");
/// In s since the Unix epoch.
pub const VALID_UNTIL: u64 = 4_951_213_373;

/// A private key and its certificate, which expired when 2021 began. Made by openssl, for nothing but these tests.
pub const EXPIRED: &str = include_str!("expired.pem");

/// Each serves one connection at a time.
const THREADS: usize = 8;

/// A client that does nothing for so long is left.
const PATIENCE: Duration = Duration::from_secs(5);

/// What the server does with a request.
#[derive(Clone, Copy, Debug, Default)]
pub enum Answer {
    /// Status 200.
    #[default]
    Good,
    /// Status 200, after this time.
    Slow(Duration),
    /// Another status.
    Status(u16),
    /// Nothing.
    Hang,
    /// Status 200, and a body that ends with the connection. TLS is not closed first.
    Unframed,
    /// Status 200, and a body without end.
    Endless,
}

#[derive(Debug, Default)]
struct Shared {
    answer: Answer,
    accepted: u64,
    last: Option<(SocketAddr, String)>,
}

/// A running server. Its port is closed when this is dropped.
#[derive(Debug)]
pub struct Server {
    listener: Arc<TcpListener>,
    shared: Arc<Mutex<Shared>>,
    threads: Vec<JoinHandle<()>>,
}

impl Server {
    /// Listens at an address of a namespace; by TLS if there is a key with its certificate.
    pub fn start(namespace: &Namespace, at: &str, identity: Option<&str>) -> Self {
        let at: SocketAddr = at.parse().expect("an address and a port");
        let listen = || -> io::Result<TcpListener> {
            let socket = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
            socket.set_reuse_address(true)?;
            socket.bind(&at.into())?;
            socket.listen(4096)?;
            Ok(socket.into())
        };
        let listener = Arc::new(namespace.enter(listen).expect("the port is free"));
        let shared = Arc::<Mutex<Shared>>::default();
        let tls = identity.map(tls);
        let start = |_| {
            let listener = listener.clone();
            let shared = shared.clone();
            let tls = tls.clone();
            thread::spawn(move || {
                while let Ok((stream, _)) = listener.accept() {
                    // Probes leave as they like.
                    let _ = serve(&stream, tls.clone(), &shared);
                }
            })
        };
        Self { threads: (0..THREADS).map(start).collect(), listener, shared }
    }

    /// Answers so from now on.
    pub fn answer(&self, answer: Answer) {
        self.shared.lock().expect("no thread panics").answer = answer;
    }

    /// Returns how many connections it has accepted.
    pub fn accepted(&self) -> u64 {
        self.shared.lock().expect("no thread panics").accepted
    }

    /// Returns the last request, and its source.
    pub fn last(&self) -> Option<(SocketAddr, String)> {
        self.shared.lock().expect("no thread panics").last.clone()
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        // It ends `accept`.
        let _ = SockRef::from(&*self.listener).shutdown(Shutdown::Both);
        self.threads.drain(..).for_each(|thread| drop(thread.join()));
    }
}

/// Returns the settings of a server with this key and certificate.
#[expect(deprecated, reason = "the product has the same algorithms")]
pub fn tls(identity: &str) -> Arc<ServerConfig> {
    let certificate = CertificateDer::from_pem_slice(identity.as_bytes()).expect("a certificate");
    let key = PrivateKeyDer::from_pem_slice(identity.as_bytes()).expect("a key");
    let config = ServerConfig::builder_with_provider(Arc::new(ring::default_provider()))
        .with_safe_default_protocol_versions()
        .and_then(|config| config.with_no_client_auth().with_single_cert(vec![certificate], key));
    Arc::new(config.expect("they belong together"))
}

fn serve(
    stream: &TcpStream,
    tls: Option<Arc<ServerConfig>>,
    shared: &Mutex<Shared>,
) -> io::Result<()> {
    shared.lock().expect("no thread panics").accepted += 1;
    stream.set_read_timeout(Some(PATIENCE))?;
    stream.set_write_timeout(Some(PATIENCE))?;
    stream.set_nodelay(true)?;
    let source = stream.peer_addr()?;
    let Some(tls) = tls else {
        return answer(stream, source, shared);
    };
    let session = ServerConnection::new(tls).map_err(io::Error::other)?;
    answer(StreamOwned::new(session, stream), source, shared)
}

fn answer(
    mut stream: impl Read + Write,
    source: SocketAddr,
    shared: &Mutex<Shared>,
) -> io::Result<()> {
    let mut buffer = [0; 4096];
    let length @ 1.. = stream.read(&mut buffer)? else {
        return Ok(());
    };
    let answer = {
        let mut shared = shared.lock().expect("no thread panics");
        shared.last = Some((source, String::from_utf8_lossy(&buffer[..length]).into_owned()));
        shared.answer
    };
    let status = match answer {
        Answer::Good => 200,
        Answer::Slow(delay) => {
            thread::sleep(delay);
            200
        }
        Answer::Status(status) => status,
        Answer::Hang => return stream.read(&mut buffer).map(drop),
        Answer::Unframed => return stream.write_all(b"HTTP/1.0 200 OK\r\n\r\nok"),
        Answer::Endless => {
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n")?;
            loop {
                stream.write_all(&buffer)?;
            }
        }
    };
    let text = format!("HTTP/1.1 {status} So\r\nContent-Length: 2\r\nConnection: close\r\n\r\nok");
    stream.write_all(text.as_bytes())
}
