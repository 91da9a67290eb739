//! Somebody is told when the monitor is blind, late, cut off or hung.

mod inventory;
mod namesakes;

use std::{
    collections::BTreeSet,
    fs,
    io::{self, BufRead as _, BufReader, Read as _, Write as _},
    net::TcpStream,
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::Duration,
};

use heartprobe_tests::{
    behaviour::silent,
    cluster::{ALIVE, Cluster, HOST, configure, until_all_up},
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe, reflect},
    dns::Dns,
    http,
    net::{Namespace, Net, WIRE},
    peer::Host,
    process::{eventually, poll},
    racks::{FRA, Racks, host, rack},
    require_root,
    worker::Worker,
};
use rustix::process::Signal;
use serde_json::Value;

/// An `unwatched` incident takes a minute.
const WITHIN: Duration = Duration::from_secs(100);

const PAGER: &str =
    "actions: [{name: pager, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/'}}]\n";

/// Receives the messages of some monitors, each as a line such as `start critical SCOPE: SUMMARY`.
pub struct Pager {
    lines: Arc<Mutex<Vec<String>>>,
    gate: Arc<Mutex<()>>,
    _servers: Vec<Worker>,
}

impl Pager {
    pub fn start(namespaces: &[&Namespace]) -> Self {
        Self::start_at(namespaces, 9080)
    }

    pub fn start_at(namespaces: &[&Namespace], port: u16) -> Self {
        let gate = Arc::<Mutex<()>>::default();
        let lines = Arc::<Mutex<Vec<_>>>::default();
        let serve = |namespace: &&Namespace| {
            let lines = lines.clone();
            let gate = gate.clone();
            http::serve(namespace, ([127, 0, 0, 1], port).into(), move |stream| {
                drop(gate.lock());
                let line = receive(&stream);
                lines.lock().unwrap().extend(line);
            })
        };
        Self { _servers: namespaces.iter().map(serve).collect(), lines, gate }
    }

    /// Leaves requests unanswered until the result is dropped.
    pub fn stall(&self) -> MutexGuard<'_, ()> {
        self.gate.lock().unwrap()
    }

    pub fn with(&self, text: &str) -> Vec<String> {
        let lines = self.lines.lock().unwrap();
        lines.iter().filter(|line| line.contains(text)).cloned().collect()
    }

    /// Waits for a line with all these texts.
    #[track_caller]
    pub fn until(&self, texts: &[&str]) {
        let fits = |line: &String| texts.iter().all(|text| line.contains(text));
        let has_come = eventually(WITHIN, || self.with("").iter().any(fits));
        assert!(has_come, "no {texts:?} in {:#?}", self.with(""));
    }
}

/// Describes a request. One without an incident is described by its first line.
fn receive(mut stream: &TcpStream) -> Option<String> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let mut headers = head.iter().filter_map(|line| line.split_once(": "));
    let (_, length) = headers.find(|(name, _)| name.eq_ignore_ascii_case("content-length"))?;
    let mut body = vec![0; length.parse().ok()?];
    reader.read_exact(&mut body).ok()?;
    stream
        .write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: 2\r\n\r\nOK")
        .ok()?;
    let Ok(message) = serde_json::from_slice::<Value>(&body) else {
        return head.into_iter().next();
    };
    let action = message["data"]["action"].as_str()?;
    let incident = &message["data"]["incident"];
    let [severity, scope, summary] =
        ["severity", "scope", "summary"].map(|key| incident[key].as_str());
    Some(format!("{action} {} {}: {}", severity?, scope?, summary?))
}

/// Stops the threads of one name in a daemon, until it is dropped.
struct Frozen(Vec<i32>);

impl Frozen {
    fn new(daemon: &Daemon<'_>, name: &str) -> Self {
        let named = threads(daemon).into_iter().filter(|(_, thread_name)| thread_name == name);
        let ids: Vec<_> = named.map(|(id, _)| id).collect();
        assert!(!ids.is_empty(), "no thread {name}");
        for &id in &ids {
            // SAFETY: the call is given no memory to read or write.
            let trace = |request| unsafe { libc::ptrace(request, id, 0_usize, 0_usize) } == 0;
            // SAFETY: a null pointer asks for no status.
            let wait = || unsafe { libc::waitpid(id, std::ptr::null_mut(), libc::__WALL) } == id;
            let is_stopped = trace(libc::PTRACE_SEIZE) && trace(libc::PTRACE_INTERRUPT) && wait();
            assert!(is_stopped, "{name}: {}", io::Error::last_os_error());
        }
        Self(ids)
    }
}

impl Drop for Frozen {
    fn drop(&mut self) {
        for &id in &self.0 {
            // SAFETY: the call is given no memory to read or write.
            unsafe { libc::ptrace(libc::PTRACE_DETACH, id, 0_usize, 0_usize) };
        }
    }
}

/// Returns the id and name of each thread.
fn threads(daemon: &Daemon<'_>) -> Vec<(i32, String)> {
    let tasks = fs::read_dir(format!("/proc/{}/task", daemon.id())).unwrap();
    let threads = tasks.flatten().filter_map(|task| {
        let name = fs::read_to_string(task.path().join("comm")).ok()?;
        Some((task.file_name().to_str()?.parse().ok()?, name.trim().to_owned()))
    });
    threads.collect()
}

/// Returns the series of each open incident about unreachable hosts.
fn unreachable(daemon: &Daemon<'_>) -> Vec<String> {
    let metrics = daemon.metrics();
    let series = metrics.lines().filter(|line| {
        line.starts_with("heartprobe_incident_affected") && line.contains("unwatched=unreachable")
    });
    let mut open: Vec<_> = series.filter(|line| !line.ends_with(" 0")).map(str::to_owned).collect();
    open.sort();
    open
}

#[test]
fn blind_spots_are_incidents_and_stop_no_other_page() {
    require_root!("unshare");
    let net = Net::new();
    let racks = Racks::start(&net, 6, 8);
    let dns = Dns::start(&net.monitor);
    let container = net.monitor.attach("side");
    net.monitor.ip("addr add 198.18.200.1/24 dev side");
    container.ip(&format!("addr add 198.18.200.2/24 dev {WIRE}"));
    let _reflector = reflect(&container);
    dns.write("hosts", "198.19.200.1 gone.example.org\n");
    racks.kill(&host(1, 3));
    let files = folder();
    let pager = Pager::start(&[&net.monitor]);
    let config = format!(
        "{PAGER}defaults: {{interval: 1s, timeout: 900ms, late_after: 900ms, witnesses: off}}\n{}\
         - {{name: misc, targets: [198.18.200.2, gone.example.org, typo.example.org]}}\n\
         - {{name: bound, source_address: 198.18.201.1, targets: [198.19.200.2]}}\n",
        racks.configure(files.path())
    );
    let daemon = Daemon::run_by_in(dns.heartprobe(), files, &net.monitor, &config);
    daemon.until_targets(u64::from(racks.targets()) + 1, "up", WITHIN);

    container.ip(&format!("link set {WIRE} down"));
    net.monitor.ip(&format!("route add unreachable {FRA}"));
    dns.write("hosts", "");
    daemon.write("db.json", "[{");
    daemon.reload("groups: 7");
    daemon.until_targets(22, "unknown", WITHIN);
    racks.kill(&rack(0));
    pager.until(&["start critical", "r00"]);
    assert_eq!(daemon.scrape().metric("heartprobe_monitor_fit", &[]), Some(1.0));

    pager.until(&["start critical unwatched=unreachable", "; 20 hosts"]);
    pager.until(&["start warning unwatched=unreachable", "bound/198.19.200.2 unreachable"]);
    pager.until(&["start warning unwatched=unresolved", "typo.example.org"]);
    pager.until(&["start warning unwatched=stale-address", "gone.example.org"]);
    pager.until(&["start warning unwatched=discovery", "db.json"]);
    pager.until(&["start warning unwatched=reload", ".yml:1;"]);
    assert_eq!(pager.with("unwatched=").len(), 6, "{:#?}", pager.with(""));
    let report = net.monitor.enter(|| heartprobe().arg("report").output());
    let report = String::from_utf8(report.unwrap().stdout).unwrap();
    assert!(report.contains(" % unknown)"), "{report}");

    dns.write("hosts", "198.19.200.1 gone.example.org\n");
    daemon.reload(&config);
    pager.until(&["end warning unwatched=stale-address"]);
    pager.until(&["end warning unwatched=reload"]);

    let before = unreachable(&daemon);
    assert_eq!(before.len(), 2);
    let daemon = daemon.restart_by(dns.heartprobe(), Signal::TERM);
    daemon.until_targets(30, "unknown", WITHIN);
    assert!(eventually(WITHIN, || unreachable(&daemon) == before), "{}", daemon.log());
    net.monitor.ip(&format!("route del unreachable {FRA}"));
    container.ip(&format!("link set {WIRE} up"));
    // The page ends after `resolve_after`, and is shown as recovered until then.
    let incidents = || daemon.json("incidents").to_string();
    assert!(
        eventually(WITHIN, || incidents().contains("; 20 hosts unwatched from ")),
        "{}",
        incidents()
    );
}

#[test]
fn monitor_is_fit_and_pages_after_a_failover() {
    require_root!();
    let net = Net::new();
    let [host, _alive] = [HOST, ALIVE].map(|host| Host::start(&net.fleet, host));
    net.monitor.ip(&format!("link add spare type veth peer name spare netns {}", net.fleet.name()));
    for (side, address) in [(&net.monitor, "198.18.9.1"), (&net.fleet, "198.18.9.2")] {
        side.ip(&format!("addr add {address}/24 dev spare"));
        side.ip("link set spare up");
    }
    let pager = Pager::start(&[&net.monitor]);
    let daemon = Daemon::run(&net.monitor, &(fleet(&[HOST, ALIVE]) + PAGER));
    daemon.until_targets(2, "up", WITHIN);
    net.monitor.ip(&format!("link set {WIRE} down"));
    daemon.until_targets(2, "unknown", WITHIN);
    net.monitor.ip("route add 198.19.0.0/16 via 198.18.9.2");
    daemon.until_targets(2, "up", WITHIN);
    daemon.until("it is fit", WITHIN, |scrape| {
        scrape.metric("heartprobe_monitor_fit", &[]) == Some(1.0)
    });
    host.now(silent());
    pager.until(&["start critical", HOST]);
}

#[test]
fn monitor_behind_schedule_pages() {
    require_root!();
    let net = Net::new();
    let [host, _alive] = [HOST, ALIVE].map(|host| Host::start(&net.fleet, host));
    let pager = Pager::start(&[&net.monitor]);
    let daemon = Daemon::run(&net.monitor, &(fleet(&[HOST, ALIVE]) + PAGER));
    daemon.until_targets(2, "up", WITHIN);
    // Returns whether the monitor is behind schedule. The pauses are too short to count as outages.
    let starve = || {
        daemon.signal(Signal::STOP);
        thread::sleep(Duration::from_millis(700));
        daemon.signal(Signal::CONT);
        thread::sleep(Duration::from_millis(250));
        let reason = [("reason", "behind-schedule")];
        daemon.scrape().metric("heartprobe_monitor_unfit", &reason) == Some(1.0)
    };
    assert!(eventually(WITHIN, starve));
    host.now(silent());
    let has_paged = eventually(WITHIN, || starve() && !pager.with(HOST).is_empty());
    assert!(has_paged, "{}", daemon.log());
}

#[test]
fn every_frozen_thread_is_noticed() {
    require_root!();
    let config = |watchdog: &str| {
        format!(
            "{}  - {{name: tcp, probe: tcp, targets: ['{ALIVE}:9']}}\n  \
             - {{name: listed, file_sd_configs: [{{files: ['hosts-*.json'], refresh_interval: 1s}}]}}\n\
             xdp: off\n{PAGER}watchdog: {{url: 'http://127.0.0.1:9080/{watchdog}'}}\n",
            fleet(&[HOST])
        )
    };
    let with_monitor = |check: &dyn Fn(&Daemon<'_>, &Pager, &Host)| {
        let net = Net::new();
        let host = Host::start(&net.fleet, HOST);
        let pager = Pager::start(&[&net.monitor]);
        let daemon = Daemon::run(&net.monitor, &config("first"));
        daemon.until_state(HOST, State::Up);
        daemon.holds(HOST, State::Up, 8);
        pager.until(&["POST /first"]);
        check(&daemon, &pager, &host);
    };
    let vital = ["incidents", "actions", "tcp-probes", "heartprobe", "prober", "publisher"];
    let freeze_vital = |name: &str| {
        with_monitor(&|daemon, pager, _| {
            let frozen = Frozen::new(daemon, name);
            assert!(
                eventually(WITHIN, || daemon.get("/-/healthy").unwrap().status == 503),
                "{name}"
            );
            daemon.until("it is not alerting", WITHIN, |scrape| {
                scrape.metric("heartprobe_monitor_alerting", &[]) == Some(0.0)
            });
            // A new URL is due at once.
            daemon.reload(&config("second"));
            assert!(
                !eventually(Duration::from_secs(3), || !pager.with("/second").is_empty()),
                "{name}"
            );
            drop(frozen);
            pager.until(&["POST /second"]);
        });
    };
    thread::scope(|scope| {
        for name in vital {
            scope.spawn(move || freeze_vital(name));
        }
        with_monitor(&|daemon, pager, host| {
            // The test reads the log, and Tokio's threads serve `/-/healthy` itself.
            let is_spared = |name: &str| {
                vital.contains(&name)
                    || ["log", "blocking"].contains(&name)
                    || name.starts_with("tokio")
            };
            let names = threads(daemon).into_iter().map(|(_, name)| name);
            let names: BTreeSet<_> = names.filter(|name| !is_spared(name)).collect();
            let _frozen: Vec<_> = names.iter().map(|name| Frozen::new(daemon, name)).collect();
            for name in &names {
                daemon.until_logged_times(&format!("thread {name} has stalled"), 1, WITHIN);
            }
            host.now(silent());
            pager.until(&["start critical", HOST]);
            assert_eq!(daemon.get("/-/healthy").unwrap().status, 200);
        });
    });
}

#[test]
fn leader_that_cannot_page_steps_down_and_is_reported() {
    require_root!();
    let cluster = Cluster::new(3);
    let [host, _alive] = cluster.start_hosts();
    let pager = Pager::start(&[0, 1, 2].map(|number| cluster.namespace(number)));
    let monitors = [0, 1, 2].map(|number| start_member(&cluster, number));
    until_all_up(&monitors);
    let leader = poll(WITHIN, || {
        monitors.iter().position(|monitor| monitor.json("cluster")["leads"] == true)
    })
    .unwrap();
    let _frozen = Frozen::new(&monitors[leader], "actions");
    // The other two still judge this host.
    cluster.namespace(leader).ip(&format!("route add unreachable {ALIVE}"));
    host.now(silent());
    pager.until(&["start critical", HOST]);
    pager.until(&[&format!(
        "start warning unwatched=thread: monitor mon-{leader}: thread actions has stalled"
    )]);
    assert_eq!(pager.with("unwatched=").len(), 1, "{:#?}", pager.with(""));
}

fn start_member(cluster: &Cluster, number: usize) -> Daemon<'_> {
    let config =
        configure(number, &cluster.addresses(), &(fleet(&[HOST, ALIVE]) + "xdp: off\n" + PAGER));
    cluster.start_by(heartprobe(), number, &config)
}
