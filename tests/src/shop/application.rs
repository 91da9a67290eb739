//! The application on a host, and the service manager that restarts it on request.

use std::{
    io::{self, BufRead as _, BufReader, Write as _},
    net::{Ipv4Addr, TcpListener, TcpStream},
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use socket2::SockRef;

use crate::{
    balanced::WEB_PORT,
    net::Namespace,
    worker::{NAP, Worker, locked},
};

/// A request to this port restarts the application. Its path says who asks.
pub const MANAGER_PORT: u16 = 2222;

/// The usual time from a start until the application listens.
pub const START_TIME: Duration = Duration::from_secs(3);

/// What the application does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It answers every request with 200.
    Serving,
    /// It serves, but `/health` returns 503.
    Unhealthy,
    /// It accepts connections, and never answers.
    Deadlocked,
    /// Its port is closed until this time.
    Starting(Instant),
}

#[derive(Debug)]
struct Status {
    mode: Mode,
    restarts: Vec<String>,
}

/// An application, which stops when this is dropped.
#[derive(Debug)]
pub struct Application {
    status: Arc<Mutex<Status>>,
    _worker: Worker,
}

impl Application {
    pub fn start(namespace: &Namespace) -> Self {
        let (mode, restarts) = (Mode::Serving, Vec::new());
        let status = Arc::new(Mutex::new(Status { mode, restarts }));
        let worker = namespace.enter(|| {
            let mut sockets = Sockets {
                manager: listen(MANAGER_PORT),
                web: None,
                stuck: Vec::new(),
            };
            sockets
                .manager
                .set_nonblocking(true)
                .expect("a socket can be that");
            let status = status.clone();
            Worker::repeat(move || sockets.turn(&status))
        });
        Self {
            status,
            _worker: worker,
        }
    }

    pub fn set(&self, mode: Mode) {
        locked(&self.status).mode = mode;
    }

    /// Returns who has restarted it.
    pub fn restarts(&self) -> Vec<String> {
        locked(&self.status).restarts.clone()
    }
}

struct Sockets {
    manager: TcpListener,
    web: Option<TcpListener>,
    stuck: Vec<TcpStream>,
}

impl Sockets {
    fn turn(&mut self, status: &Mutex<Status>) {
        if let Ok((stream, _)) = self.manager.accept() {
            let _ = answer(&stream, |path| {
                let mut status = locked(status);
                status
                    .restarts
                    .push(path.trim_start_matches('/').to_owned());
                status.mode = Mode::Starting(Instant::now() + START_TIME);
                self.web = None;
                200
            });
        }
        let mode = locked(status).mode;
        if matches!(mode, Mode::Starting(until) if Instant::now() < until) {
            (self.web, self.stuck) = (None, Vec::new());
            return thread::sleep(NAP);
        }
        let Ok((stream, _)) = self.web.get_or_insert_with(|| listen(WEB_PORT)).accept() else {
            return;
        };
        if mode == Mode::Deadlocked {
            return self.stuck.push(stream);
        }
        // A client that is gone needs no answer.
        let _ = answer(&stream, |path| match (mode, path) {
            (Mode::Unhealthy, "/health") => 503,
            _ => 200,
        });
    }
}

fn listen(port: u16) -> TcpListener {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).expect("the port is free");
    SockRef::from(&listener)
        .set_read_timeout(Some(NAP))
        .expect("a valid timeout");
    listener
}

/// Reads a request, and sends the status for its path.
fn answer(mut stream: &TcpStream, status: impl FnOnce(&str) -> u16) -> io::Result<()> {
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while reader.read_line(&mut head)? > 2 {}
    let status = status(head.split(' ').nth(1).unwrap_or_default());
    let response = format!("HTTP/1.1 {status} -\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    stream.write_all(response.as_bytes())
}
