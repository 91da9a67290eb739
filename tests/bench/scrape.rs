//! Table 3: what a scrape costs, and what the daemon takes in memory.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    net::{Ipv4Addr, SocketAddr, TcpListener},
    process::{Command, Stdio},
    thread,
    time::{Duration, Instant},
};

use heartprobe_rig::{http, usage::Usage};
use heartprobe_tests::{
    daemon::Daemon,
    memory::Memory,
    net::{Namespace, Net},
};

use crate::{
    Plan, cost,
    fleet::{Engine, Fleet},
    table::{self, digits, median, megabytes, time},
};

const SCRAPES: usize = 7;

/// Larger fleets have no series for each target.
const MOST: u32 = 100_000;

/// Between two pings of a target.
const EACH: Duration = Duration::from_secs(1);

/// Targets that have a histogram each: as many as one scrape should have.
const WITH_HISTOGRAMS: u32 = 10_000;

/// Until a daemon's memory has settled.
const SETTLE: Duration = Duration::from_secs(3);

/// Measures at the largest size and prints the tables.
pub fn run(plan: &Plan) {
    let targets = plan.largest(MOST);
    let mut scrapes = table::new(&[
        "/metrics",
        "size",
        "time",
        "daemon's CPU time",
        "the bytes alone",
    ]);
    let mut memory = table::new(&["", "1 target", "all targets", "bytes a target"]);
    // The machine's best engine, and the one that every machine has.
    for engine in Engine::extremes() {
        let fleet = Fleet::of(engine);
        let least = {
            let daemon = fleet.monitor(1, engine, EACH, "all");
            thread::sleep(SETTLE);
            scrape(&fleet.net.monitor, Daemon::web(), "identity").expect("it serves");
            Memory::of(daemon.id()).unwrap_or_default()
        };
        let daemon = fleet.monitor(targets, engine, EACH, "all");
        thread::sleep(SETTLE);
        let before = Memory::of(daemon.id()).unwrap_or_default();
        if engine == Engine::fastest().0 {
            scrapes.add_row(row(&fleet.net, &daemon, "identity").expect("it serves"));
            scrapes.add_row(row(&fleet.net, &daemon, "gzip").expect("it serves"));
        } else {
            scrape(&fleet.net.monitor, Daemon::web(), "identity").expect("it serves");
        }
        let after = Memory::of(daemon.id()).unwrap_or_default();
        for (what, one, all) in [
            ("own, before any scrape", least.own, before.own),
            ("own, after scrapes", least.own, after.own),
            ("the table, as mapped", least.table, after.table),
            ("the kernel's maps", least.maps, after.maps),
        ] {
            memory.add_row([
                format!("{}: {what}", engine.name()),
                megabytes(one),
                megabytes(all),
                digits(((all - one) / f64::from(targets)).round()),
            ]);
        }
    }
    scrapes.add_row(with_histograms(targets.min(WITH_HISTOGRAMS)).expect("it serves"));
    println!("Scrape: {targets} targets, pinged once a second meanwhile\n\n{scrapes}\n");
    println!(
        "Medians of {SCRAPES}. The bytes alone: the same bytes from a socket that has them ready; for gzip, by gzip -1 from a file.\n\
         Aim: under 0.3 s for 100,000 targets.\n"
    );
    println!("Memory: {targets} targets\n\n{memory}\n");
    println!(
        "Own: resident heap and stacks. The table is in the kernel's maps; where sockets\n\
         receive it is in the daemon's own memory. Aim: under 400 bytes a target.\n"
    );
}

/// The same of targets that have a histogram each.
fn with_histograms(targets: u32) -> io::Result<[String; 5]> {
    let engine = Engine::SocketsAlone;
    let fleet = Fleet::of(engine);
    let config = Fleet::config(targets, engine, EACH, "all");
    let config = config.replace("defaults: {", "defaults: {rtt_histogram: target, ");
    let daemon = Daemon::run(&fleet.net.monitor, &config);
    thread::sleep(SETTLE);
    let [_, measured @ ..] = row(&fleet.net, &daemon, "identity")?;
    let [size, time, own, bare] = measured;
    let what = format!("plain, {targets} targets with a histogram each");
    Ok([what, size, time, own, bare])
}

/// Size, time, the daemon's own processor time, and the time of the bare bytes.
fn row(net: &Net, daemon: &Daemon<'_>, coding: &str) -> io::Result<[String; 5]> {
    let (before, start) = (Usage::now(&[daemon.id()]), Instant::now());
    let (took, size) = median_scrape(&net.monitor, Daemon::web(), coding, SCRAPES);
    let with_scrapes = Usage::now(&[daemon.id()]).since(&before);
    // What pings take meanwhile is seen in a pause that is as long.
    let own = with_scrapes.own() - cost::over(start.elapsed(), &[daemon.id()]).own();
    let (_, plain) = scrape(&net.monitor, Daemon::web(), "identity")?;
    let bare = match coding {
        "gzip" => bare_gzip(&plain)?,
        _ => bare_socket(&net.monitor, plain)?,
    };
    Ok([
        if coding == "gzip" { "gzip" } else { "plain" }.into(),
        megabytes(size as f64),
        time(took),
        time(own.max(0.0) / SCRAPES as f64),
        time(bare),
    ])
}

/// Returns one scrape: how long until its last byte, in seconds, and its bytes.
pub fn scrape(namespace: &Namespace, at: SocketAddr, coding: &str) -> io::Result<(f64, Vec<u8>)> {
    let begin = Instant::now();
    let (stream, mut body) = (http::connect(namespace.shared(), at)?, Vec::new());
    let header = format!("Accept-Encoding: {coding}\r\n");
    let mut response = http::request(stream, "GET /metrics", &header, "")?;
    response.body.read_to_end(&mut body)?;
    Ok((begin.elapsed().as_secs_f64(), body))
}

/// Returns the median time of `count` scrapes, s, and the size of the last one.
pub fn median_scrape(
    namespace: &Namespace,
    at: SocketAddr,
    coding: &str,
    count: usize,
) -> (f64, usize) {
    let mut size = 0;
    let times = (0..count).map(|_| {
        let (time, body) = scrape(namespace, at, coding).expect("it serves");
        size = body.len();
        time
    });
    (median(times.collect()), size)
}

/// Returns what the same bytes take from a server that has them ready.
fn bare_socket(namespace: &Namespace, body: Vec<u8>) -> io::Result<f64> {
    let listener = namespace.enter(|| TcpListener::bind((Ipv4Addr::LOCALHOST, 0)))?;
    let at = listener.local_addr()?;
    thread::spawn(move || {
        // The client tells of what goes wrong here.
        while let Ok((mut stream, _)) = listener.accept() {
            let _ = stream.read(&mut [0; 1024]);
            let _ = stream.write_all(b"HTTP/1.0 200 OK\r\n\r\n");
            let _ = stream.write_all(&body);
        }
    });
    Ok(median_scrape(namespace, at, "identity", SCRAPES).0)
}

/// Returns what `gzip -1` takes for the same bytes.
fn bare_gzip(body: &[u8]) -> io::Result<f64> {
    let file = tempfile::NamedTempFile::new()?;
    std::fs::write(file.path(), body)?;
    let times = (0..SCRAPES).map(|_| {
        let begin = Instant::now();
        let mut gzip = Command::new("gzip");
        gzip.arg("-1")
            .stdin(File::open(file.path())?)
            .stdout(Stdio::null());
        gzip.status()?;
        Ok(begin.elapsed().as_secs_f64())
    });
    Ok(median(times.collect::<io::Result<_>>()?))
}
