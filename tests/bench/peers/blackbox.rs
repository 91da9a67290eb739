//! `blackbox_exporter`: probes a target when it is asked to, once.

use std::{
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread,
    time::{Duration, Instant},
};

use super::exporter::Exporter;
use crate::{
    fleet::{Fleet, addresses},
    line::Line,
    round_trips::{Load, RoundTrips},
};

pub const PROGRAM: &str = "prometheus-blackbox-exporter";

/// As many ask at a time: at 1,000 targets a probe may then take 32 ms.
const WORKERS: usize = 32;

/// Until connections stand.
const WARM_UP: Duration = Duration::from_secs(1);

/// What was asked so far, and how many of it found a host that answers.
#[derive(Default)]
struct Asked {
    probes: AtomicU64,
    failures: AtomicU64,
    /// The round-trip time of each success, s.
    round_trips: Mutex<Vec<f64>>,
    stop: AtomicBool,
}

/// A module of its configuration.
#[derive(Clone, Copy)]
pub struct Module<'a> {
    /// Its keys in YAML, without `timeout`.
    pub keys: &'a str,
    /// A target, with `HOST` in place of its address.
    pub target: &'a str,
    /// The series with the time of a probe.
    pub time: &'a str,
}

const ICMP: Module<'_> = Module {
    keys: "prober: icmp",
    target: "HOST",
    time: r#"probe_icmp_duration_seconds{phase="rtt"} "#,
};

/// Returns what so many targets cost it.
pub fn measure(fleet: &Fleet, targets: u32, window: Duration) -> Result<Line, String> {
    measure_module(fleet, ICMP, targets, window)
}

/// Returns the same for another module.
pub fn measure_module(
    fleet: &Fleet,
    module: Module<'_>,
    targets: u32,
    window: Duration,
) -> Result<Line, String> {
    run(fleet, module, Load::each_second(targets), |exporter, asked| {
        exporter.watch("blackbox_exporter", targets, window, || asked.counts())
    })
}

/// Has it ping for `window`.
pub fn round_trips(fleet: &Fleet, load: Load, window: Duration) -> Result<RoundTrips, String> {
    run(fleet, ICMP, load, |_, asked| {
        let started = Instant::now();
        let failures = asked.failures.load(Relaxed);
        thread::sleep(window);
        let times = asked.round_trips.lock().expect("no worker panics").clone();
        let lost = asked.failures.load(Relaxed) - failures;
        RoundTrips::of_times(times, lost, started.elapsed())
    })
}

/// Requests probes while `watch` runs.
fn run<T>(
    fleet: &Fleet,
    module: Module<'_>,
    load: Load,
    watch: impl FnOnce(&Exporter, &Asked) -> T,
) -> Result<T, String> {
    let config = format!("modules: {{bench: {{timeout: 900ms, {}}}}}\n", module.keys);
    let exporter = Exporter::start(fleet, PROGRAM, &config, 9115)?;
    let hosts = addresses(load.hosts).map(|host| module.target.replace("HOST", &host.to_string()));
    let hosts: Vec<_> = hosts.collect();
    let asked = Asked::default();
    let workers = WORKERS.min(hosts.len());
    let watched = thread::scope(|scope| {
        let begin = Instant::now();
        for worker in 0..workers {
            let share: Vec<_> = hosts
                .iter()
                .map(String::as_str)
                .enumerate()
                .skip(worker)
                .step_by(workers)
                .collect();
            let asked = &asked;
            let at = exporter.at;
            let connect = move || fleet.net.monitor.enter(|| Connection::open(at, module.time));
            scope.spawn(move || {
                // What goes wrong shows in the counts.
                let _ = connect().and_then(|connection| asked.ask(connection, &share, load, begin));
            });
        }
        thread::sleep(WARM_UP);
        asked.round_trips.lock().expect("no worker panics").clear();
        let watched = watch(&exporter, &asked);
        asked.stop.store(true, Relaxed);
        watched
    });
    Ok(watched)
}

impl Asked {
    fn counts(&self) -> (f64, f64) {
        let successes = self.round_trips.lock().expect("no worker panics").len();
        (self.probes.load(Relaxed) as f64, successes as f64)
    }

    /// Asks for each of these hosts once an interval, each at its place in the interval.
    fn ask(
        &self,
        mut connection: Connection<'_>,
        share: &[(usize, &str)],
        load: Load,
        begin: Instant,
    ) -> io::Result<()> {
        for round in 0.. {
            for &(place, host) in share {
                let intervals = f64::from(round) + place as f64 / f64::from(load.hosts);
                let due = begin + load.interval.mul_f64(intervals);
                thread::sleep(due.saturating_duration_since(Instant::now()));
                if self.stop.load(Relaxed) {
                    return Ok(());
                }
                self.probes.fetch_add(1, Relaxed);
                if let Some(time) = connection.probe(host)? {
                    self.round_trips.lock().expect("no worker panics").push(time);
                } else {
                    self.failures.fetch_add(1, Relaxed);
                }
            }
        }
        Ok(())
    }
}

/// A connection that stays open from one probe to the next, as Prometheus keeps it.
struct Connection<'a> {
    stream: BufReader<TcpStream>,
    /// See [`Module::time`].
    time: &'a str,
}

impl<'a> Connection<'a> {
    fn open(at: SocketAddr, time: &'a str) -> io::Result<Self> {
        let stream = TcpStream::connect(at)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        Ok(Self { stream: BufReader::new(stream), time })
    }

    /// Returns the round-trip time if this host answers, s.
    fn probe(&mut self, host: &str) -> io::Result<Option<f64>> {
        let request =
            format!("GET /probe?module=bench&target={host} HTTP/1.1\r\nHost: exporter\r\n\r\n");
        self.stream.get_mut().write_all(request.as_bytes())?;
        let mut length = None;
        let mut line = String::new();
        while self.stream.read_line(&mut line)? > 2 {
            if let Some(value) = line.to_ascii_lowercase().strip_prefix("content-length:") {
                length = Some(value.trim().parse().map_err(io::Error::other)?);
            }
            line.clear();
        }
        let body = match length {
            Some(length) => self.read(length)?,
            None => self.read_chunks()?,
        };
        let body = String::from_utf8_lossy(&body);
        let value = |series| body.lines().find_map(|line| line.strip_prefix(series));
        let time = value(self.time);
        let time = time.filter(|_| value("probe_success ") == Some("1"));
        Ok(time.and_then(|time| time.parse().ok()))
    }

    fn read(&mut self, length: usize) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        self.stream.read_exact(&mut bytes)?;
        Ok(bytes)
    }

    /// Reads a body that comes in chunks, as any of more than 2 KiB does.
    fn read_chunks(&mut self) -> io::Result<Vec<u8>> {
        let mut body = Vec::new();
        loop {
            let mut line = String::new();
            self.stream.read_line(&mut line)?;
            let length = usize::from_str_radix(line.trim(), 16).map_err(io::Error::other)?;
            body.extend(&self.read(length + "\r\n".len())?[..length]);
            if length == 0 {
                return Ok(body);
            }
        }
    }
}
