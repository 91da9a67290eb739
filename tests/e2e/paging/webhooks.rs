//! Webhooks, whatever becomes of their receiver and of the daemon.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::Path,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU16, Ordering::Relaxed},
    },
    time::Duration,
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use heartprobe_tests::{
    behaviour::{answer, silent},
    daemon::{Daemon, State, folder},
    http,
    net::{Namespace, Net},
    peer::Host,
    process::poll,
    prometheus::alertmanager_at,
    require_root,
    worker::Worker,
};
use ring::hmac;
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

const HOST: &str = "198.19.0.1";

/// Until a message comes that has failed a few times.
const WITHIN: Duration = Duration::from_secs(40);

/// Of the receiver in place of a status: it does not answer.
const HANG: u16 = 0;

/// The example of the specification of Standard Webhooks.
const SECRET: &str = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// What receives webhooks.
struct Receiver {
    /// The messages that it has accepted, with their ids.
    accepted: Arc<Mutex<Vec<(String, Value)>>>,
    /// Messages with a wrong signature.
    forged: Arc<AtomicBool>,
    /// What it answers.
    status: Arc<AtomicU16>,
    _worker: Worker,
}

impl Receiver {
    fn start(namespace: &Namespace) -> Self {
        let at = SocketAddr::from(([127, 0, 0, 1], 9080));
        let accepted: Arc<Mutex<Vec<_>>> = Arc::default();
        let forged = Arc::new(AtomicBool::new(false));
        let status = Arc::new(AtomicU16::new(200));
        let all = accepted.clone();
        let wrong = forged.clone();
        let answer = status.clone();
        let mut hanging = Vec::new();
        let hear = move |stream| {
            let status = answer.load(Relaxed);
            if status == HANG {
                hanging.push(stream);
            } else if let Some((id, signed, message)) = receive(stream, status) {
                wrong.fetch_or(!signed, Relaxed);
                if status == 200 {
                    all.lock().unwrap().push((id, message));
                }
            }
        };
        Self { accepted, forged, status, _worker: http::serve(namespace, at, hear) }
    }

    fn now(&self, status: u16) {
        self.status.store(status, Relaxed);
    }

    /// Waits until it has accepted these changes, each as often as it was sent.
    fn until(&self, changes: &[&str], daemon: &Daemon<'_>) {
        let accepted = || {
            let mut accepted = self.accepted.lock().unwrap().clone();
            accepted.dedup_by(|next, one| next.0 == one.0);
            let change = |(_, message): (String, Value)| {
                let word = |key: &str| message["data"][key].as_str().unwrap_or("?").to_owned();
                format!("{} {} {}", word("action"), word("target"), word("to"))
            };
            accepted.into_iter().map(change).collect::<Vec<_>>()
        };
        poll(WITHIN, || (accepted() == changes).then_some(()))
            .unwrap_or_else(|| panic!("{:?}\n{}", accepted(), daemon.log()));
        assert!(!self.forged.load(Relaxed));
    }
}

/// Reads a message and answers with this status. Returns its id, whether it is signed right, and what it says.
fn receive(stream: TcpStream, status: u16) -> Option<(String, bool, Value)> {
    stream.set_nonblocking(false).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(5))).ok()?;
    let mut stream = BufReader::new(stream);
    let mut line = String::new();
    let mut headers = Vec::new();
    while stream.read_line(&mut line).ok()? > 2 {
        if let Some((name, value)) = line.split_once(':') {
            headers.push((name.to_ascii_lowercase(), value.trim().to_owned()));
        }
        line.clear();
    }
    let header = |name: &str| Some(&headers.iter().find(|(known, _)| known == name)?.1);
    let mut body = vec![0; header("content-length")?.parse().ok()?];
    stream.read_exact(&mut body).ok()?;
    let id = header("webhook-id")?.clone();
    let time = header("webhook-timestamp")?;
    let mut signed = format!("{id}.{time}.").into_bytes();
    signed.extend(&body);
    let key = hmac::Key::new(hmac::HMAC_SHA256, &STANDARD.decode(SECRET).ok()?);
    let signature = STANDARD.decode(header("webhook-signature")?.strip_prefix("v1,")?).ok()?;
    let is_right = hmac::verify(&key, &signed, &signature).is_ok();
    let answer = format!("HTTP/1.1 {status} x\r\nContent-Length: 0\r\nConnection: close\r\n\r\n");
    stream.get_mut().write_all(answer.as_bytes()).ok()?;
    Some((id, is_right, serde_json::from_slice(&body).ok()?))
}

const CONFIG: &str = "\
defaults: {interval: 250ms, timeout: 200ms, late_after: 80ms}
groups: [{name: web, targets: [198.19.0.1]}]
actions:
- name: tell
  states: [dead]
  at_most: 100%
  webhook: {url: 'http://127.0.0.1:9080/', secret: secret, timeout: 300ms}
";

/// Returns a folder with the secret, and with what the monitor kept in another one.
fn folder_after(other: Option<&Path>) -> TempDir {
    let folder = folder();
    fs::write(folder.path().join("secret"), format!("whsec_{SECRET}\n")).unwrap();
    if let Some(other) = other {
        let actions = folder.path().join("actions");
        fs::create_dir(&actions).unwrap();
        fs::copy(other.join("actions/tell.json"), actions.join("tell.json")).unwrap();
    }
    folder
}

#[test]
fn every_change_arrives_in_order_despite_failures() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let folder = folder_after(None);
    let path = folder.path().to_owned();
    let mut daemon = Daemon::run_in(folder, &net.monitor, CONFIG);
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    let start = format!("start {HOST} dead");
    let end = format!("end {HOST} up");
    receiver.until(&[&start], &daemon);

    receiver.now(500);
    host.now(answer());
    daemon.until_logged("answered 500");
    receiver.now(HANG);
    host.now(silent());
    // Both changes wait, and are on disk.
    let waiting = || {
        let orders: Value =
            serde_json::from_slice(&fs::read(path.join("actions/tell.json")).ok()?).ok()?;
        (orders[0]["waiting"].as_array()?.len() == 2).then_some(())
    };
    poll(WITHIN, waiting).unwrap_or_else(|| panic!("{}", daemon.log()));
    let folder = folder_after(Some(&path));
    daemon.signal(Signal::KILL);
    daemon.exit(WITHIN);
    drop(daemon);

    receiver.now(200);
    let daemon = Daemon::run_in(folder, &net.monitor, CONFIG);
    receiver.until(&[&start, &end, &start], &daemon);
    host.now(answer());
    receiver.until(&[&start, &end, &start, &end], &daemon);
}

#[test]
fn refusals_are_dropped_and_overload_is_retried() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let config = CONFIG.replace("defaults: {", "defaults: {flapping: off, ");
    let daemon = Daemon::run_in(folder_after(None), &net.monitor, &config);
    let until_refused = |count| {
        let labels = [("rule", "tell"), ("result", "refused")];
        daemon.until("the refusal is counted", WITHIN, |scrape| {
            scrape.count("heartprobe_action_orders_total", &labels) == Some(count)
        });
    };
    daemon.until_state(HOST, State::Up);
    receiver.now(429);
    host.now(silent());
    daemon.until_logged("answered 429");
    receiver.now(200);
    let start = format!("start {HOST} dead");
    receiver.until(&[&start], &daemon);

    receiver.now(404);
    host.now(answer());
    until_refused(1);
    daemon.until_logged("refused, not tried again: 127.0.0.1:9080 answered 404");
    receiver.now(200);
    host.now(silent());
    receiver.until(&[&start, &start], &daemon);

    receiver.now(410);
    host.now(answer());
    until_refused(2);
    receiver.now(200);
    host.now(silent());
    until_refused(3);
    daemon.reload(&config);
    receiver.until(&[&start, &start, &start], &daemon);
    host.now(answer());
    let end = format!("end {HOST} up");
    receiver.until(&[&start, &start, &start, &end], &daemon);
}

#[test]
fn log_names_whom_a_removed_rule_did_not_end() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let daemon = Daemon::run_in(folder_after(None), &net.monitor, CONFIG);
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    receiver.until(&[&format!("start {HOST} dead")], &daemon);
    receiver.now(500);
    let (without, _) = CONFIG.split_once("actions").unwrap();
    daemon.reload(without);
    daemon.until_logged("answered 500");
    let daemon = daemon.restart(Signal::TERM);
    daemon.until_logged(&format!(
        "action tell was removed, but what it did for web {HOST} could not be ended"
    ));
    let daemon = daemon.restart(Signal::TERM);
    assert!(!daemon.log().contains("action tell"), "it is logged once");
}

#[test]
fn removed_rule_leaves_no_series_once_it_has_ended_its_actions() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let daemon = Daemon::run_in(folder_after(None), &net.monitor, CONFIG);
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    receiver.until(&[&format!("start {HOST} dead")], &daemon);
    receiver.now(500);
    daemon.reload(CONFIG.split_once("actions").unwrap().0);
    daemon.until("the end fails", WITHIN, |scrape| {
        let failed = [("rule", "tell"), ("result", "failed")];
        scrape.count("heartprobe_action_orders_total", &failed) > Some(0)
    });
    receiver.now(200);
    let is_gone = || (!daemon.metrics().contains("rule=\"tell\"")).then_some(());
    poll(WITHIN, is_gone).unwrap_or_else(|| panic!("{}", daemon.log()));
}

#[test]
fn changed_rule_begins_anew_only_after_its_end() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let daemon = Daemon::run_in(folder_after(None), &net.monitor, CONFIG);
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    let start = format!("start {HOST} dead");
    receiver.until(&[&start], &daemon);
    // Another timeout is no reason to tell anything.
    daemon.reload(&CONFIG.replace("300ms", "400ms"));
    daemon.until_logged("configuration reloaded");

    receiver.now(500);
    daemon.reload(&CONFIG.replace("9080/", "9080/other"));
    daemon.until_logged("answered 500");
    receiver.now(200);
    receiver.until(&[&start, &format!("end {HOST} dead"), &start], &daemon);
}

#[test]
fn page_arrives_after_its_receiver_has_refused_everything_for_a_while() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let (fleet, _) = CONFIG.split_once("actions").unwrap();
    let webhook =
        "{url: 'http://127.0.0.1:9080/', format: pagerduty, routing_key: key, secret: secret}";
    let config =
        format!("{fleet}actions: [{{name: page, trigger: incidents, webhook: {webhook}}}]");
    let daemon = Daemon::run_in(folder_after(None), &net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    receiver.now(404);
    host.now(silent());
    daemon.until_logged("answered 404");
    receiver.now(410);
    daemon.until_logged("answered 410");
    receiver.now(200);
    let page = poll(WITHIN, || receiver.accepted.lock().unwrap().pop());
    let (_, page) = page.unwrap_or_else(|| panic!("no page\n{}", daemon.log()));
    assert_eq!(page["event_action"], "trigger");
}

#[test]
fn pagerduty_gets_open_incidents_after_a_change_of_token_or_key() {
    require_root!();
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let receiver = Receiver::start(&net.monitor);
    let config = |token: &str, key: &str| {
        let (fleet, _) = CONFIG.split_once("actions").unwrap();
        let webhook = format!(
            "url: 'http://127.0.0.1:9080/', secret: secret, format: pagerduty, routing_key: {key}, headers: {{X-Token: {token}}}"
        );
        format!(
            "{fleet}incidents: {{resolve_after: 1s}}\nactions: [{{name: page, trigger: incidents, webhook: {{{webhook}}}}}]\n"
        )
    };
    let daemon = Daemon::run_in(folder_after(None), &net.monitor, &config("wrong", "old"));
    let until = |expected: &[&str]| {
        let accepted = || {
            let accepted = receiver.accepted.lock().unwrap();
            let text = |(_, event): &(String, Value)| {
                ["event_action", "routing_key"].map(|key| event[key].as_str().unwrap()).join(" ")
            };
            accepted.iter().map(text).collect::<Vec<_>>()
        };
        poll(WITHIN, || (accepted() == expected).then_some(()))
            .unwrap_or_else(|| panic!("{:?}\n{}", accepted(), daemon.log()));
    };
    let events = ["trigger old", "resolve old", "trigger new", "resolve new"];
    daemon.until_state(HOST, State::Up);
    receiver.now(403);
    host.now(silent());
    daemon.until_logged("answered 403");
    receiver.now(200);
    daemon.reload(&config("right", "old"));
    until(&events[..1]);
    daemon.reload(&config("right", "new"));
    until(&events[..3]);
    host.now(answer());
    until(&events);
}

#[test]
fn every_alertmanager_has_an_alert_until_its_incident_ends() {
    require_root!("prometheus-alertmanager");
    let net = Net::new();
    let host = Host::start(&net.fleet, HOST);
    let folders = [folder(), folder()];
    let routes = folders[0].path().join("alertmanager.yml");
    // An alert without endsAt would resolve at once.
    let text =
        "global: {resolve_timeout: 1ms}\nroute: {receiver: none}\nreceivers: [{name: none}]\n";
    fs::write(&routes, text).unwrap();
    let ports = [9093, 9094];
    let start = |n: usize| alertmanager_at(ports[n], &net.monitor, &routes, folders[n].path());
    let _first = start(0);

    // The example of the documentation.
    let document = include_str!("../../../docs/reference/actions.md");
    let (_, example) = document.split_once("  - name: alertmanager\n").unwrap();
    let (example, _) = example.split_once("```").unwrap();
    let example = example
        .replace("am-1.example.org:9093", "127.0.0.1:9093")
        .replace("am-2.example.org:9093", "127.0.0.1:9094");
    let config = CONFIG.split("- name: tell").next().unwrap().to_owned();
    let daemon = Daemon::run(
        &net.monitor,
        &format!(
            "{config}  - name: alertmanager\n    repeat: 1s\n{example}incidents: {{resolve_after: 1s}}\n"
        ),
    );
    let alerts = |n: usize| {
        let at = SocketAddr::from(([127, 0, 0, 1], ports[n]));
        let answer = http::get(&net.monitor, at, "/api/v2/alerts").ok()?;
        let alerts: Value = serde_json::from_str(&answer.body).ok()?;
        let labels = alerts.as_array()?.iter().map(|alert| alert["labels"]["target"].clone());
        Some(labels.collect::<Vec<_>>())
    };
    let until = |n: usize, expected: &[&str]| {
        poll(WITHIN, || (alerts(n)? == expected).then_some(()))
            .unwrap_or_else(|| panic!("{n}: {:?}\n{}", alerts(n), daemon.log()));
    };
    daemon.until_state(HOST, State::Up);
    host.now(silent());
    until(0, &[HOST]);

    // Only a repetition can bring the alert to an instance that starts during a hold.
    daemon.until_action_is_saved("alertmanager", HOST);
    http::put(&net.monitor, Daemon::web(), "/api/v1/actions/hold").unwrap();
    daemon.until_logged("all actions are held");
    let _second = start(1);
    until(1, &[HOST]);

    host.now(answer());
    until(0, &[]);
    until(1, &[]);
}
