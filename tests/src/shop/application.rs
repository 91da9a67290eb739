//! The application on a host.

use std::{
    collections::VecDeque,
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

/// The usual time from a start until the application listens.
pub const START_TIME: Duration = Duration::from_secs(3);

/// What the application does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// It answers every request with 200.
    Serving,
    /// It serves, but `/health` returns 503.
    Unhealthy,
    /// It answers every request with this status.
    Failing(u16),
    /// It accepts connections, never answers, and ignores SIGTERM.
    Deadlocked,
    /// Its port is closed until this time.
    Starting(Instant),
}

/// An application, which stops when this is dropped.
#[derive(Debug)]
pub struct Application {
    pub(super) mode: Arc<Mutex<Mode>>,
    _worker: Worker,
}

impl Application {
    /// Starts one that needs `work` for each request of a client, one after the other. Checks wait
    /// in the same queue.
    pub fn start(namespace: &Namespace, work: Duration) -> Self {
        let mode = Arc::new(Mutex::new(Mode::Serving));
        let worker = namespace.enter(|| {
            let mut server =
                Server { work, listener: None, queue: VecDeque::new(), stuck: Vec::new() };
            let mode = mode.clone();
            Worker::repeat(move || {
                let mode = *locked(&mode);
                server.turn(mode);
            })
        });
        Self { mode, _worker: worker }
    }

    pub fn set(&self, mode: Mode) {
        *locked(&self.mode) = mode;
    }
}

struct Server {
    work: Duration,
    listener: Option<TcpListener>,
    /// The requests, each with its status and the time of its response.
    queue: VecDeque<(TcpStream, u16, Instant)>,
    stuck: Vec<TcpStream>,
}

impl Server {
    fn turn(&mut self, mode: Mode) {
        if matches!(mode, Mode::Starting(until) if Instant::now() < until) {
            (self.listener, self.queue, self.stuck) = Default::default();
            return thread::sleep(NAP);
        }
        // A process that is just being forked can still hold the last listener.
        self.listener = self.listener.take().or_else(|| listen(WEB_PORT, NAP).ok());
        let Some(listener) = &self.listener else {
            return thread::sleep(NAP);
        };
        if let Ok((stream, _)) = listener.accept() {
            if mode == Mode::Deadlocked {
                self.stuck.push(stream);
            } else if let Ok(head) = read_head(&mut BufReader::new(&stream)) {
                let status = match mode {
                    Mode::Failing(status) => status,
                    Mode::Unhealthy if head.starts_with("GET /health ") => 503,
                    _ => 200,
                };
                let work = self.work * head.starts_with("GET / ").into();
                let start = self.queue.back().map_or_else(Instant::now, |last| last.2);
                self.queue.push_back((stream, status, start + work));
            }
        }
        while let Some((stream, status, _)) =
            self.queue.pop_front_if(|next| next.2 <= Instant::now())
        {
            respond(&stream, status, "");
        }
    }
}

/// Returns a listener whose `accept` waits for at most `patience`.
pub fn listen(port: u16, patience: Duration) -> io::Result<TcpListener> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port))?;
    SockRef::from(&listener).set_read_timeout(Some(patience))?;
    Ok(listener)
}

/// Reads a request up to its body.
pub fn read_head(reader: &mut BufReader<&TcpStream>) -> io::Result<String> {
    let stream = reader.get_ref();
    let mut head = String::new();
    stream.set_read_timeout(Some(Duration::from_secs(1)))?;
    while reader.read_line(&mut head)? > 2 {}
    Ok(head)
}

pub fn respond(mut stream: &TcpStream, status: u16, body: &str) {
    let length = body.len();
    let head =
        format!("HTTP/1.1 {status} -\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n");
    // A client that is gone needs no answer.
    let _ = stream.write_all((head + body).as_bytes());
}
