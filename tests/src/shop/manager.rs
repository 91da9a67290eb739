//! What stands in for sshd and systemd on a host.

use std::{
    io::{self, BufReader, Read as _},
    net::TcpStream,
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use super::{
    application::{Application, Mode, START_TIME, listen, read_head, respond},
    files::Files,
    guide,
};
use crate::{
    net::Namespace,
    worker::{NAP, Worker, locked},
};

/// `/restart/WHO` restarts the application, and `/run/WHO` runs the body as a script.
pub const MANAGER_PORT: u16 = 2222;

/// Serves the port until this is dropped.
#[derive(Debug)]
pub struct Manager {
    restarts: Arc<Mutex<Vec<String>>>,
    _worker: Worker,
}

#[derive(Clone)]
struct Host {
    mode: Arc<Mutex<Mode>>,
    restarts: Arc<Mutex<Vec<String>>>,
    files: Arc<Files>,
}

impl Manager {
    pub fn start(namespace: &Namespace, application: &Application, files: &Arc<Files>) -> Self {
        let host =
            Host { mode: application.mode.clone(), restarts: Arc::default(), files: files.clone() };
        let restarts = host.restarts.clone();
        // The scripts run in the namespace in which their thread was born.
        let worker = namespace.enter(|| {
            let listener = listen(MANAGER_PORT, 10 * NAP).expect("the port is free");
            Worker::repeat(move || {
                if let Ok((stream, _)) = listener.accept() {
                    let host = host.clone();
                    thread::spawn(move || host.answer(&stream));
                }
            })
        });
        Self { restarts, _worker: worker }
    }

    /// Returns who has restarted the application.
    pub fn restarts(&self) -> Vec<String> {
        locked(&self.restarts).clone()
    }
}

impl Host {
    fn answer(&self, stream: &TcpStream) -> io::Result<()> {
        let mut reader = BufReader::new(stream);
        let head = read_head(&mut reader)?;
        let path = head.split(' ').nth(1).unwrap_or_default();
        let mut output = String::new();
        if let Some(who) = path.strip_prefix("/restart/") {
            locked(&self.restarts).push(who.to_owned());
            if *locked(&self.mode) == Mode::Deadlocked {
                thread::sleep(stop_timeout());
            }
            *locked(&self.mode) = Mode::Starting(Instant::now() + START_TIME);
        } else if let Some(who) = path.strip_prefix("/run/") {
            let length = head.lines().find_map(|line| line.strip_prefix("Content-Length: "));
            let length = length.and_then(|length| length.parse().ok());
            let script = io::read_to_string(reader.take(length.unwrap_or(0)))?;
            let mut shell = self.files.command("sh");
            let printed = shell.args(["-c", &script]).env("WHO", who).output()?.stdout;
            output = String::from_utf8_lossy(&printed).into_owned();
        }
        respond(stream, 200, &output);
        Ok(())
    }
}

/// Returns how long systemd waits for an application that ignores SIGTERM.
fn stop_timeout() -> Duration {
    let unit = guide::block("services", "[Service]");
    let seconds = unit.lines().find_map(|line| line.strip_prefix("TimeoutStopSec="));
    Duration::from_secs(seconds.and_then(|seconds| seconds.parse().ok()).unwrap_or(90))
}
