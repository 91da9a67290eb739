//! Clients that arrive at a steady rate, however slow the responses are.

use std::{
    io::{self, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use crate::{net::Namespace, worker::Worker};

const TIMEOUT: Duration = Duration::from_secs(2);

/// How many requests were sent, and how many got no 200 within two seconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct RequestCount {
    /// All requests.
    pub sent: u32,
    /// The failed ones.
    pub failed: u32,
}

#[derive(Debug)]
pub struct Load {
    worker: Worker,
    results: mpsc::Receiver<bool>,
}

impl Load {
    /// Starts so many requests a second.
    pub fn start(namespace: &Namespace, front: SocketAddr, rate: u32) -> Self {
        let (sender, results) = mpsc::channel();
        let mut due = Instant::now();
        let turn = move || {
            let sender = sender.clone();
            thread::spawn(move || sender.send(request(front).unwrap_or(false)));
            due += Duration::from_secs(1) / rate;
            thread::sleep(due.saturating_duration_since(Instant::now()));
        };
        Self { worker: namespace.enter(|| Worker::repeat(turn)), results }
    }

    /// Stops, and waits for the open requests.
    pub fn finish(self) -> RequestCount {
        drop(self.worker);
        let mut count = RequestCount::default();
        for is_served in self.results {
            count.sent += 1;
            count.failed += u32::from(!is_served);
        }
        count
    }
}

fn request(front: SocketAddr) -> io::Result<bool> {
    let mut stream = TcpStream::connect_timeout(&front, TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response.split(' ').nth(1) == Some("200"))
}
