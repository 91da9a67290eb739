//! An operator silences an incident, and each kind of receiver gets what it can understand.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
    path::Path,
    sync::{Arc, Mutex},
    time::{Duration, SystemTime},
};

use heartprobe_tests::{
    daemon::{Daemon, folder, heartprobe},
    http,
    net::Net,
    process::eventually,
    require_root,
    worker::Worker,
};
use rustix::process::Signal;
use serde_json::Value;

use super::incidents::{printed, until_open};

const WITHIN: Duration = Duration::from_mins(1);

const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];

const CONFIG: &str = "\
defaults: {probe: icmp, interval: 250ms, timeout: 200ms, late_after: 150ms}
incidents: {resolve_after: 3s}
groups:
- name: web
  targets: [198.19.0.1, 198.19.0.2, 198.19.0.3, 198.19.0.4, 198.19.0.5]
actions:
- {name: chat, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/chat', format: slack}}
- {name: own, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/own'}}
- {name: am, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/am', format: alertmanager}}
- name: pd
  trigger: incidents
  webhook: {url: 'http://127.0.0.1:9080/pd', format: pagerduty, routing_key: key}
";

/// Records a word for each message, by the path of its receiver.
struct Receivers {
    heard: Arc<Mutex<Vec<(String, String)>>>,
    _worker: Worker,
}

impl Receivers {
    fn start(net: &Net) -> Self {
        let heard = Arc::<Mutex<Vec<_>>>::default();
        let writer = heard.clone();
        let hear = move |stream| writer.lock().unwrap().extend(receive(stream));
        let address = SocketAddr::from(([127, 0, 0, 1], 9080));
        Self { heard, _worker: http::serve(&net.monitor, address, hear) }
    }

    fn words(&self, receiver: &str) -> String {
        let heard = self.heard.lock().unwrap();
        let words = heard.iter().filter(|(path, _)| path == receiver).map(|(_, word)| &**word);
        words.collect::<Vec<_>>().join(" ")
    }

    /// Waits until the chat, PagerDuty, Alertmanager and the plain webhook have got these words.
    #[track_caller]
    fn expect(&self, expected: [&str; 4]) {
        let words = || ["/chat", "/pd", "/am", "/own"].map(|receiver| self.words(receiver));
        let _ = eventually(WITHIN, || words() == expected);
        assert_eq!(words(), expected);
    }
}

fn receive(stream: TcpStream) -> Vec<(String, String)> {
    let mut reader = BufReader::new(stream);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
    let length = head.iter().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    if body.is_empty() || reader.read_exact(&mut body).is_err() {
        return Vec::new();
    }
    let _ = reader.get_mut().write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
    let body: Value = serde_json::from_slice(&body).unwrap();
    let path = head[0].split(' ').nth(1).unwrap();
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let words = match path {
        "/chat" => {
            let text = text(&body["text"]);
            let lines = text.lines().filter(|line| !line.starts_with('<'));
            lines.map(word_of_chat).collect()
        }
        "/pd" => vec![text(&body["event_action"])],
        "/am" => {
            let alerts = body.as_array().unwrap().iter();
            let ends =
                alerts.map(|alert| humantime::parse_rfc3339(&text(&alert["endsAt"])).unwrap());
            let word = |end| if end > SystemTime::now() { "firing" } else { "resolved" };
            ends.map(|end| word(end).to_owned()).collect()
        }
        _ => vec![text(&body["data"]["action"])],
    };
    words.into_iter().map(|word| (path.to_owned(), word)).collect()
}

/// Returns the status of a line, with the author and the reason of a silence.
fn word_of_chat(line: &str) -> String {
    let status = line.split(' ').next().unwrap();
    match line.split_once("; silenced by ") {
        Some((_, silence)) => format!("{status}({silence})"),
        None => status.to_owned(),
    }
}

fn route(net: &Net, change: &str, hosts: &[&str]) {
    for host in hosts {
        net.fleet.ip(&format!("route {change} blackhole {host} table local"));
    }
}

/// Lets three of five hosts die, and silences their incident. Returns its id.
fn silence_outage(net: &Net, daemon: &Daemon<'_>, receivers: &Receivers) -> String {
    daemon.until_targets(5, "up", WITHIN);
    route(net, "add", &HOSTS);
    let open = until_open(daemon, &["down group=web"]);
    let id = open[0]["id"].as_str().unwrap();
    receivers.expect(["CRITICAL", "trigger", "firing", "start"]);
    printed(&net.monitor, &format!("maintenance add --incident {id} --until-up --reason power"));
    assert_eq!(daemon.json(&format!("incidents/{id}"))["silenced"]["reason"], "power");
    receivers.expect(SILENCED);
    let paging = daemon.json("targets/web/198.19.0.1")["paging"].take();
    let sent = paging["deliveries"].as_array().unwrap();
    assert!(sent.iter().any(|one| one["rule"] == "pd" && one["state"] == "delivered"), "{paging}");
    id.to_owned()
}

const SILENCED: [&str; 4] =
    ["CRITICAL SILENCED(root: power)", "trigger acknowledge", "firing resolved", "start"];

/// Returns the `command` of a rule, which writes each target as a line of `file`.
fn command_that_appends_to(file: &Path) -> String {
    let script = file.with_extension("sh");
    fs::write(&script, format!("echo $HEARTPROBE_TARGET >> {}\n", file.display())).unwrap();
    format!("command: {{start: [sh, {}]}}", script.display())
}

fn status_code(net: &Net) -> Option<i32> {
    net.monitor.enter(|| heartprobe().arg("status").output().unwrap().status.code())
}

#[test]
fn silence_survives_a_kill_holds_back_commands_and_ends_with_the_real_recovery() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let restarts = files.path().join("restarts");
    let command = command_that_appends_to(&restarts);
    let rule = format!("{{name: restart, states: [dead], at_most: 100%, {command}}}");
    let receivers = Receivers::start(&net);
    let daemon = Daemon::run(&net.monitor, CONFIG);
    let id = silence_outage(&net, &daemon, &receivers);

    daemon.reload(&format!("{CONFIG}- {rule}\n"));
    let daemon = daemon.restart(Signal::KILL);
    daemon.until_targets(2, "up", WITHIN);
    assert!(eventually(WITHIN, || status_code(&net) == Some(0)));
    let status = printed(&net.monitor, "status");
    assert!(status.starts_with("[silenced by root: power] group=web: 3 of 5"), "{status}");
    assert!(status.contains("3 dead (3 silenced)"), "{status}");
    let scrape = daemon.scrape();
    assert_eq!(scrape.count("heartprobe_incident_affected", &[("id", &id)]), Some(0));
    assert_eq!(scrape.count("heartprobe_target_maintenance", &[("target", HOSTS[0])]), None);

    route(&net, "add", &["198.19.0.4"]);
    assert!(eventually(WITHIN, || restarts.exists()), "{}", daemon.log());
    assert_eq!(status_code(&net), Some(2));
    route(&net, "del", &HOSTS);
    let incident = || daemon.json(&format!("incidents/{id}"));
    assert!(eventually(WITHIN, || incident()["ended"].is_string()));
    assert!(eventually(WITHIN, || receivers.words("/pd").ends_with("resolve")));
    assert_eq!(receivers.words("/pd").matches("acknowledge").count(), 1);
    assert_eq!(fs::read_to_string(restarts).unwrap(), "198.19.0.4\n");
    let shown = printed(&net.monitor, &format!("incidents {id}"));
    assert!(shown.contains("3 of 5 hosts were down") && !shown.contains("not rec"), "{shown}");
    assert!(shown.contains("  silenced by root: power\n") && shown.contains("  recovered\n"));
    assert_eq!(printed(&net.monitor, "maintenance list"), "no host is in maintenance\n");
}

#[test]
fn silenced_host_leaves_its_place_under_at_most_to_the_next() {
    require_root!();
    let net = Net::new();
    let files = folder();
    let restarts = files.path().join("restarts");
    let command = command_that_appends_to(&restarts);
    let rule = format!("{{name: restart, states: [dead], {command}}}");
    let restarted = || fs::read_to_string(&restarts).unwrap_or_default();
    let _receivers = Receivers::start(&net);
    let daemon = Daemon::run(&net.monitor, &format!("{CONFIG}- {rule}\n"));
    daemon.until_targets(5, "up", WITHIN);
    // This host takes the only place.
    route(&net, "add", &HOSTS[..1]);
    assert!(eventually(WITHIN, || restarted() == "198.19.0.1\n"), "{}", daemon.log());
    let open = until_open(&daemon, &["down target=web/198.19.0.1"]);
    let id = open[0]["id"].as_str().unwrap();
    printed(&net.monitor, &format!("maintenance add --incident {id} --until-up --reason power"));

    route(&net, "add", &["198.19.0.4"]);
    assert!(eventually(WITHIN, || restarted() == "198.19.0.1\n198.19.0.4\n"), "{}", daemon.log());
}

#[test]
fn end_of_a_silence_pages_again_under_a_new_id() {
    require_root!();
    let net = Net::new();
    let receivers = Receivers::start(&net);
    let daemon = Daemon::run(&net.monitor, CONFIG);
    let id = silence_outage(&net, &daemon, &receivers);

    let by_host = || heartprobe().args(["maintenance", "end", HOSTS[0]]).output().unwrap();
    let refusal = String::from_utf8(net.monitor.enter(by_host).stderr).unwrap();
    assert!(refusal.contains(&format!("run: heartprobe maintenance end {id}")), "{refusal}");
    let ended = printed(&net.monitor, &format!("maintenance end {id}"));
    assert!(ended.starts_with(&format!("ended: silence of incident {id}")), "{ended}");
    // The messages about two incidents are sent at the same time, and can overtake each other.
    for (receiver, earlier, [start, end]) in [
        ("/chat", SILENCED[0], ["CRITICAL", "CLOSED"]),
        ("/pd", SILENCED[1], ["trigger", "resolve"]),
        ("/own", SILENCED[3], ["start", "end"]),
    ] {
        let either = [format!("{earlier} {start} {end}"), format!("{earlier} {end} {start}")];
        let has_both = || either.contains(&receivers.words(receiver));
        assert!(eventually(WITHIN, has_both), "{}", receivers.words(receiver));
    }
    assert!(eventually(WITHIN, || receivers.words("/am").starts_with("firing resolved firing")));
    let first = daemon.json(&format!("incidents/{id}"));
    assert!(first["silenced"].is_null() && first["ended_silence"]["until"].is_string(), "{first}");
    let summary = first["summary"].as_str().unwrap();
    assert!(
        summary.contains("3 of 5 hosts down since") && summary.contains("not over"),
        "{summary}"
    );
    let next = first["successors"][0]["id"].as_str().unwrap();
    assert_eq!(daemon.scrape().count("heartprobe_incident_affected", &[("id", next)]), Some(3));
}
