//! From a host that dies to what reaches people: a fleet, the daemon, Prometheus with the rules, Alertmanager with the example
//! configuration. All durations of both are divided by 30, so that a minute takes two seconds.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpListener, TcpStream},
    path::Path,
    process::Command,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use heartprobe_tests::{
    daemon::{Daemon, heartprobe},
    net::{Namespace, Net},
    process::{Process, poll},
    prometheus::Prometheus,
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

/// Until a notification comes, on a busy machine.
const WITHIN: Duration = Duration::from_secs(40);

const SPEED: u64 = 30;

const CONFIG: &str = "\
metrics: {detail: exceptions}
defaults: {interval: 1s, timeout: 500ms}
groups:
  - {name: web, targets: [198.19.0.0/28]}
  - {name: rack, targets: [198.19.4.0/22]}
";

/// Returns a file of the repository with its durations divided.
fn sped_up(file: &str) -> String {
    let file = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../deploy")
        .join(file);
    let text = fs::read_to_string(file).unwrap();
    let is_of_word = |char: char| char.is_ascii_alphanumeric() || char == '_';
    let words = text.split_inclusive(|char| !is_of_word(char));
    words
        .map(|word| {
            let end = word.find(|char| !is_of_word(char)).unwrap_or(word.len());
            let (word, rest) = word.split_at(end);
            duration(word).map_or_else(
                || format!("{word}{rest}"),
                |seconds| format!("{}ms{rest}", seconds * 1000 / SPEED),
            )
        })
        .collect()
}

/// Returns the seconds of a duration such as `5m`.
fn duration(word: &str) -> Option<u64> {
    let unit = match word.chars().last()? {
        's' => 1,
        'm' => 60,
        'h' => 3600,
        'd' => 86400,
        _ => return None,
    };
    Some(word[..word.len() - 1].parse::<u64>().ok()? * unit)
}

/// What Alertmanager sends to: the receivers of the example.
struct Receivers {
    heard: Arc<Mutex<Vec<Notification>>>,
    /// How many of the pager's were expected so far.
    expected: usize,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Clone, Debug, PartialEq)]
struct Notification {
    receiver: String,
    status: String,
    alert: String,
    /// How many alerts it lists.
    alerts: usize,
}

impl Receivers {
    fn start(namespace: &Namespace) -> Self {
        let at = SocketAddr::from(([127, 0, 0, 1], 9080));
        let listener = namespace.enter(|| TcpListener::bind(at)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let heard = Arc::<Mutex<Vec<_>>>::default();
        let stop = Arc::<AtomicBool>::default();
        let (writer, stopped) = (heard.clone(), stop.clone());
        let thread = thread::spawn(move || {
            while !stopped.load(Relaxed) {
                match listener.accept() {
                    Ok((stream, _)) => writer.lock().unwrap().push(receive(stream)),
                    Err(_) => thread::sleep(Duration::from_millis(10)),
                }
            }
        });
        Self {
            heard,
            expected: 0,
            stop,
            thread: Some(thread),
        }
    }

    fn of(&self, receiver: &str) -> Vec<Notification> {
        let heard = self.heard.lock().unwrap();
        let of_receiver = heard.iter().filter(|heard| heard.receiver == receiver);
        of_receiver.cloned().collect()
    }

    /// Waits for the pager's next notifications, in any order: one for each of these alerts.
    fn expect(&mut self, status: &str, alerts: &[&str]) {
        let expected = self.expected + alerts.len();
        let heard = poll(WITHIN, || {
            Some(self.of("pager")).filter(|heard| heard.len() >= expected)
        });
        let heard = heard.unwrap_or_else(|| self.of("pager"));
        let new = heard.iter().skip(self.expected);
        let mut new: Vec<_> = new
            .map(|new| (new.status.as_str(), new.alert.as_str(), new.alerts))
            .collect();
        new.sort_unstable();
        let wanted: Vec<_> = alerts.iter().map(|&alert| (status, alert, 1)).collect();
        assert_eq!(new, wanted, "{heard:#?}");
        self.expected = expected;
    }

    /// Waits until Alertmanager has sent to the dead man's switch once more, and all before it to the pager.
    fn expect_nothing(&self) {
        let rounds = || self.of("dead-mans-switch").len();
        let before = rounds();
        assert!(poll(WITHIN, || (rounds() > before).then_some(())).is_some());
        assert_eq!(
            self.of("pager").len(),
            self.expected,
            "{:#?}",
            self.of("pager")
        );
    }
}

impl Drop for Receivers {
    fn drop(&mut self) {
        self.stop.store(true, Relaxed);
        if let Some(thread) = self.thread.take() {
            // Its panic has been printed already.
            let _ = thread.join();
        }
    }
}

/// Takes one notification in.
fn receive(mut stream: TcpStream) -> Notification {
    stream.set_nonblocking(false).unwrap();
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).unwrap();
        let line = line.trim_end().to_ascii_lowercase();
        if let Some(value) = line.strip_prefix("content-length: ") {
            length = value.parse().unwrap();
        }
        if line.is_empty() {
            break;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let answer = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
    stream.write_all(answer.as_bytes()).unwrap();
    let body: Value = serde_json::from_slice(&body).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    Notification {
        receiver: text(&body["receiver"]),
        status: text(&body["status"]),
        alert: text(&body["groupLabels"]["alertname"]),
        alerts: body["alerts"].as_array().unwrap().len(),
    }
}

fn alertmanager(namespace: &Namespace, folder: &Path) -> Process {
    let config = folder.join("alertmanager.yml");
    fs::write(&config, sped_up("alertmanager/alertmanager.yml")).unwrap();
    let mut command = Command::new("prometheus-alertmanager");
    command
        .arg(format!("--config.file={}", config.display()))
        .arg(format!("--storage.path={}", folder.join("data").display()))
        .args([
            "--web.listen-address=127.0.0.1:9093",
            "--cluster.listen-address=",
        ]);
    Process::start(namespace, &mut command)
}

#[test]
fn one_outage_sends_one_page() {
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    // One reflector answers for all hosts; those that have no route back to life are dead.
    let _hosts = Process::start(&net.fleet, heartprobe().arg("reflect"));
    let dies = |host: &str| {
        net.fleet
            .ip(&format!("route add blackhole {host} table local"))
    };
    let recovers = |host: &str| {
        net.fleet
            .ip(&format!("route del blackhole {host} table local"))
    };
    let daemon = Daemon::run(&net.monitor, CONFIG);

    let folder = tempfile::tempdir().unwrap();
    let rules = folder.path().join("heartprobe.rules.yml");
    fs::write(&rules, sped_up("prometheus/heartprobe.rules.yml")).unwrap();
    let mut receivers = Receivers::start(&net.monitor);
    let alerting = "alerting: {alertmanagers: [{static_configs: [{targets: ['127.0.0.1:9093']}]}]}";
    let rules = format!("rule_files: ['{}']\n{alerting}\n", rules.display());
    let prometheus = Prometheus::start(&net.monitor, &rules);
    prometheus.until("sum(heartprobe_targets{state='up'})", &["1036"]);
    // Until the first scrape, for five seconds, no monitor was there.
    prometheus.until("count(ALERTS{alertname!='Watchdog'}) or vector(0)", &["0"]);
    let _alertmanager = alertmanager(&net.monitor, folder.path());
    receivers.expect_nothing();

    let mut began = Instant::now();
    let mut tell = |what: &str| {
        println!("{what}: {:.1} s", began.elapsed().as_secs_f32());
        began = Instant::now();
    };

    dies("198.19.0.5");
    receivers.expect("firing", &["HeartprobeTargetDead"]);
    tell("a host dies, one page");

    daemon.signal(Signal::STOP);
    receivers.expect("firing", &["HeartprobeMonitorAbsent"]);
    tell("the monitor is paused, one page");
    daemon.signal(Signal::CONT);
    receivers.expect("resolved", &["HeartprobeMonitorAbsent"]);
    tell("it goes on, resolved");

    drop(daemon);
    receivers.expect("firing", &["HeartprobeMonitorAbsent"]);
    tell("the monitor is killed, one page");
    let _daemon = Daemon::run(&net.monitor, CONFIG);
    receivers.expect("resolved", &["HeartprobeMonitorAbsent"]);
    tell("it is started again, resolved; the host is still dead, no page");

    dies("198.19.4.0/22");
    receivers.expect("firing", &["HeartprobeGroupDown"]);
    tell("1,022 hosts die, one page");

    dies("198.19.4.7");
    recovers("198.19.4.0/22");
    receivers.expect("firing", &["HeartprobeTargetDead"]);
    tell("all but one recover, one page for that one");
    receivers.expect("resolved", &["HeartprobeGroupDown"]);

    recovers("198.19.0.5");
    recovers("198.19.4.7");
    receivers.expect(
        "resolved",
        &["HeartprobeTargetDead", "HeartprobeTargetDead"],
    );
    tell("everybody recovers, resolved");
    receivers.expect_nothing();
}
