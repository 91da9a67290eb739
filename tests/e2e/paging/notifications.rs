//! From a host that dies to what reaches people: a fleet, the daemon, Prometheus with the rules, Alertmanager with the example
//! configuration. All durations of both are divided by 30, so that a minute takes two seconds.

mod clock;
mod contract;
mod excuses;
mod grafana;
mod groups;
mod sentences;
mod sites;
mod two_jobs;

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{SocketAddr, TcpStream},
    sync::{Arc, Mutex},
    time::Duration,
};

use heartprobe_tests::{
    daemon::{Daemon, folder},
    metrics::Scrape,
    net::{Namespace, Net},
    process::{Process, poll},
    prometheus::{Prometheus, alertmanager, plain_job},
    racks::{FRA, Racks, host, rack},
    repository, require_root,
    worker::Worker,
};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::probing::nginx::Nginx;

/// Until a notification comes, on a busy machine.
const WITHIN: Duration = Duration::from_secs(40);

const SPEED: u64 = 30;

/// Beside the fleet: 3,243 hosts in 3 sites and 40 racks.
const CONFIG: &str = "\
metrics: {detail: groups}
defaults: {interval: 2s, timeout: 1s, late_after: 1s, witnesses: off, incident_after: 0s}
incidents: {resolve_after: 2s}
actions: [{name: chat, trigger: incidents, webhook: {url: 'http://127.0.0.1:9080/slack', format: slack}}]
";

/// Returns a file of the repository with its durations divided.
fn sped_up(file: &str) -> String {
    let file = repository("deploy").join(file);
    let text = fs::read_to_string(file).unwrap();
    let text = text.replace(" + 60\n", &format!(" + {}\n", 60 / SPEED));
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
    _worker: Worker,
}

#[derive(Clone, Debug, PartialEq)]
struct Notification {
    receiver: String,
    status: String,
    /// The summaries of its alerts, or the text for Slack, without the times of day.
    text: String,
}

impl Receivers {
    fn start(namespace: &Namespace) -> Self {
        let at = SocketAddr::from(([127, 0, 0, 1], 9080));
        let heard = Arc::<Mutex<Vec<_>>>::default();
        let writer = heard.clone();
        let hear = move |stream| writer.lock().unwrap().extend(receive(stream));
        Self { heard, expected: 0, _worker: heartprobe_tests::http::serve(namespace, at, hear) }
    }

    fn of(&self, receiver: &str) -> Vec<Notification> {
        let heard = self.heard.lock().unwrap();
        let of_receiver = heard.iter().filter(|heard| heard.receiver == receiver);
        of_receiver.cloned().collect()
    }

    /// Waits for the pager's next notifications, and returns their texts in order. All must have this status.
    fn next(&mut self, status: &str, count: usize) -> Vec<String> {
        let known = self.expected;
        self.expected += count;
        let heard =
            poll(WITHIN, || Some(self.of("pager")).filter(|heard| heard.len() >= self.expected));
        let heard = heard.unwrap_or_else(|| self.of("pager"));
        assert!(heard[known..].iter().all(|new| new.status == status), "{heard:#?}");
        let mut texts: Vec<_> = heard[known..].iter().map(|new| new.text.clone()).collect();
        texts.sort_unstable();
        texts
    }

    /// Expects one notification for each of these summaries.
    #[track_caller]
    fn expect(&mut self, status: &str, summaries: &[&str]) {
        assert_eq!(self.next(status, summaries.len()), summaries);
    }

    /// Expects the alert of each of these scopes to resolve.
    #[track_caller]
    fn expect_resolved(&mut self, scopes: &[&str]) {
        let texts = self.next("resolved", scopes.len());
        assert_eq!(
            texts.iter().map(|text| text.split(':').next().unwrap()).collect::<Vec<_>>(),
            scopes
        );
    }

    /// Expects one page that begins with this.
    #[track_caller]
    fn expect_page(&mut self, beginning: &str) {
        let pages = self.next("firing", 1);
        assert!(
            matches!(&pages[..], [page] if page.starts_with(beginning)),
            "expected {beginning}\ngot {pages:?}\n{:#?}",
            self.of("pager")
        );
    }

    /// Waits for a ticket that begins with this.
    #[track_caller]
    fn until_ticket(&self, beginning: &str) {
        let has_it = || self.of("tickets").iter().any(|ticket| ticket.text.starts_with(beginning));
        assert!(
            poll(2 * WITHIN, || has_it().then_some(())).is_some(),
            "{beginning}: {:#?}",
            self.of("tickets")
        );
    }

    /// Waits until Alertmanager has sent to the dead man's switch once more, and all before it to the pager.
    fn expect_nothing(&self) {
        let rounds = || self.of("dead-mans-switch").len();
        let before = rounds();
        assert!(poll(WITHIN, || (rounds() > before).then_some(())).is_some());
        assert_eq!(self.of("pager").len(), self.expected, "{:#?}", self.of("pager"));
    }
}

/// Takes one notification in, or the incidents of one message for Slack.
fn receive(mut stream: TcpStream) -> Vec<Notification> {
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
    let Some(alerts) = body["alerts"].as_array() else {
        // Every other line is a link.
        let lines = body["text"].as_str().unwrap().lines().step_by(2);
        let incidents = lines.map(|line| line.split_once(' ').unwrap());
        let incidents = incidents.map(|(status, message)| Notification {
            receiver: "slack".to_owned(),
            status: status.to_owned(),
            text: without_times(message),
        });
        return incidents.collect();
    };
    let summaries: Vec<_> =
        alerts.iter().map(|alert| without_times(&text(&alert["annotations"]["summary"]))).collect();
    vec![Notification {
        receiver: text(&body["receiver"]),
        status: text(&body["status"]),
        text: summaries.join(" + "),
    }]
}

/// Returns the first line of a text without `since 22:05 UTC`. In place of
/// `from 22:05 UTC to 22:13 UTC`, it ends with `; recovered`.
fn without_times(text: &str) -> String {
    let line = text.lines().next().unwrap();
    let Some((before, after)) = line.split_once(" since ").or(line.split_once(" from ")) else {
        return line.to_owned();
    };
    let recovery = if line.contains(" since ") { "" } else { "; recovered" };
    format!("{before}{}{recovery}", after.find([',', ';']).map_or("", |end| &after[end..]))
}

/// Starts Prometheus and Alertmanager with the shipped files, once so many hosts are `up`.
fn start_alerting(net: &Net, up: u32) -> (Prometheus<'_>, Process, TempDir) {
    start_alerting_with_jobs(net, up, &plain_job())
}

fn start_alerting_with_jobs<'net>(
    net: &'net Net,
    up: u32,
    jobs: &str,
) -> (Prometheus<'net>, Process, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let rules = folder.path().join("heartprobe.rules.yml");
    fs::write(&rules, sped_up("prometheus/heartprobe.rules.yml")).unwrap();
    let alerting = "alerting: {alertmanagers: [{static_configs: [{targets: ['127.0.0.1:9093']}]}]}";
    let prometheus = Prometheus::start_with_only(
        &net.monitor,
        jobs,
        &format!("rule_files: ['{}']\n{alerting}\n", rules.display()),
    );
    prometheus.until("sum(heartprobe_targets{state='up'})", &[&up.to_string()]);
    // Until the first scrape, for five seconds, no monitor was there.
    prometheus.until("ALERTS{alertname!='Watchdog', scope!='fleet'}", &[]);
    let routes = folder.path().join("alertmanager.yml");
    fs::write(&routes, sped_up("alertmanager/alertmanager.yml")).unwrap();
    let alertmanager = alertmanager(&net.monitor, &routes, folder.path());
    (prometheus, alertmanager, folder)
}

#[test]
fn one_outage_sends_one_page() {
    const RACK: &str = "rack=r07: 81 of 81 hosts down; behind tor-r07, which failed";
    const RACKS: [&str; 2] = [
        "rack=r01: 80 of 81 hosts down; behind tor-r01, which failed; in total, 81 of 81 hosts are down now",
        "rack=r04: 81 of 81 hosts down; behind tor-r04, which failed",
    ];
    const SITE: &str = "site=fra: 1,054 of 1,054 hosts down; behind fra, which failed";
    const EARLY: &str = "198.19.32.1: down; no reply to 3 probes in a row; in group web, 1 of 800 hosts is down now";
    const BESIDE: &str = "198.19.16.2: down; no reply to 3 probes in a row; in group db, 261 of 800 hosts are down now";
    const ABSENT: &str = "No monitor watches the hosts.";
    require_root!("prometheus", "prometheus-alertmanager");
    let net = Net::new();
    let fleet = Racks::start(&net, 40, 80);
    let files = folder();
    let config = CONFIG.to_owned() + &fleet.configure(files.path());
    let mut receivers = Receivers::start(&net.monitor);
    let daemon = Daemon::run_in(files, &net.monitor, &config);

    let _alerting = start_alerting(&net, 3_243);
    receivers.expect_nothing();

    fleet.kill(&rack(7));
    receivers.expect("firing", &[RACK]);
    fleet.revive(&rack(7));
    let closing = receivers.next("resolved", 1).remove(0);
    assert!(
        closing == format!("{RACK}; recovered").replace("hosts down", "hosts were down")
            || closing.contains(" of the 81 affected hosts had recovered by "),
        "{closing}"
    );

    // A host that was dead before two racks die stays in its own incident.
    fleet.kill(&host(1, 1));
    receivers.expect("firing", &[EARLY]);
    fleet.kill(&rack(1));
    fleet.kill(&rack(4));
    receivers.expect("firing", &RACKS);
    fleet.revive(&rack(1));
    fleet.revive(&rack(4));
    receivers.expect_resolved(&["rack=r01", "rack=r04"]);

    fleet.kill(FRA);
    receivers.expect("firing", &[SITE]);
    fleet.kill(&host(0, 2));
    receivers.expect("firing", &[BESIDE]);
    daemon.until_action_is_saved("chat", "198.19.16.2");

    // Nothing resolves with the monitor, and nothing pages again when it is back.
    let _daemon = daemon.restart_unready(Signal::KILL, || receivers.expect("firing", &[ABSENT]));
    receivers.expect("resolved", &[ABSENT]);

    fleet.revive(FRA);
    receivers.expect_resolved(&["site=fra"]);
    fleet.revive(&host(1, 1));
    fleet.revive(&host(0, 2));
    receivers.expect_resolved(&["198.19.16.2", "198.19.32.1"]);
    receivers.expect_nothing();

    let chat = poll(WITHIN, || Some(receivers.of("slack")).filter(|chat| chat.len() >= 12));
    let chat = chat.unwrap_or_else(|| receivers.of("slack"));
    let count = |status: &str| chat.iter().filter(|message| message.status == status).count();
    assert_eq!([count("CRITICAL"), count("RESOLVED"), chat.len()], [6, 6, 12], "{chat:#?}");
    assert!(chat.iter().any(|message| message.text == SITE), "{chat:#?}");
}

#[test]
fn fleet_that_is_never_healthy_hides_no_outage() {
    const CONFIG: &str = "metrics: {detail: groups}\ndefaults: {interval: 500ms, timeout: 450ms, late_after: 450ms, witnesses: off, incident_after: 0s}\n";
    require_root!("prometheus", "prometheus-alertmanager", "nft");
    let net = Net::new();
    let fleet = Racks::start(&net, 15, 48);
    let files = folder();
    let kill =
        |hosts: Vec<String>| fleet.lose(&format!("ip daddr {{ {} }}", hosts.join(", ")), 100);
    let config = CONFIG.to_owned() + &fleet.configure(files.path());
    let mut receivers = Receivers::start(&net.monitor);

    // 3 % of the inventory is stale, and six hosts die one by one.
    kill((0..22).map(|number| host(number % 15, 42 + number % 3 + number / 15 * 4)).collect());
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    let _alerting = start_alerting(&net, fleet.targets() - 22);
    receivers.expect_page("fleet: 22 of 738 hosts down; none of these hosts had ever answered");
    // The hosts 2 to 4 of a rack are in the groups db, cache and batch.
    for (rack, number) in (3..9).zip((2..5).cycle()) {
        fleet.kill(&host(rack, number));
        receivers.expect_page(&format!("{}: down", host(rack, number)));
    }

    // Four hosts of a rack die, and later the rack with its switch.
    kill((5..9).map(|number| host(1, number)).collect());
    receivers.expect_page("rack=r01: 4 of 49 hosts down; affected: 198.19.32.");
    fleet.kill(&rack(1));
    receivers.expect_page("rack=r01: 43 of 49 hosts down; behind tor-r01, which failed");

    // Eight hosts of a group die, later many more, and later a single one.
    let until_wave_is_over = || {
        // Each of the three routers is pinged once in an interval.
        let pings =
            |scrape: &Scrape| scrape.sum("heartprobe_rtt_seconds_count", &[("group", "router")]);
        let before = pings(&daemon.scrape());
        daemon.until("the wave is over", WITHIN, |scrape| pings(scrape) > before + 3 * 26);
    };
    kill((2..10).map(|rack| host(rack, 1)).collect());
    receivers.expect_page("group=web: 8 of 180 hosts down");
    until_wave_is_over();
    kill(
        (2..15).flat_map(|rack| (5..36).step_by(4).map(move |number| host(rack, number))).collect(),
    );
    receivers.expect_page("group=web: 104 of 180 hosts down");
    until_wave_is_over();
    fleet.kill(&host(0, 1));
    receivers.expect_page("198.19.16.1: down");

    // A site loses a few pings, and then one of its racks many.
    fleet.lose(&format!("ip daddr {FRA}"), 4);
    receivers.until_ticket("site=fra loses ");
    fleet.lose(&format!("ip daddr {}", rack(2)), 25);
    receivers.expect_page("rack=r02 loses ");
    receivers.expect_nothing();
}

#[test]
fn certificate_makes_one_ticket_and_then_one_page() {
    const EXPIRES: &str = "certificate shop.test, issued by root, expires 2";
    require_root!("prometheus", "prometheus-alertmanager", "nginx", "openssl");
    let net = Net::new();
    let mut nginx = Nginx::new();
    nginx.install("any", "root", 90);
    nginx.start(&net, &[], "");
    let config = nginx.tls_group("198.19.0.0/28");
    let mut receivers = Receivers::start(&net.monitor);
    let daemon =
        Daemon::run(&net.monitor, &format!("certificates: {{warning_before: 14d}}\n{config}"));
    let _alerting = start_alerting(&net, 14);

    nginx.install("any", "root", 10);
    receivers.until_ticket(EXPIRES);
    receivers.expect_nothing();

    daemon.reload(&format!("certificates: {{critical_before: 11d}}\n{config}"));
    receivers.expect_page(EXPIRES);
    let page = receivers.of("pager").remove(0).text;
    assert!(page.ends_with(" and 13 more"), "{page}");

    let daemon = daemon.restart(Signal::KILL);
    let pings = |scrape: &Scrape| scrape.sum("heartprobe_target_pings_total", &[]);
    let before = pings(&daemon.scrape());
    daemon.until("each target was probed six times", WITHIN, |scrape| {
        pings(scrape) > before + 6 * 14
    });
    let ended = daemon.log().contains("incident ended: certificate");
    assert!(!ended, "{}", daemon.log());

    nginx.install("any", "root", 90);
    let of_certificate = |receiver| {
        let heard = receivers.of(receiver).into_iter();
        let heard = heard.filter(|heard| heard.text.starts_with(EXPIRES));
        heard.map(|heard| heard.status).collect::<Vec<_>>()
    };
    let heard = || ["tickets", "pager"].map(of_certificate);
    poll(WITHIN, || heard().iter().all(|all| all.len() > 1).then_some(()));
    assert_eq!(heard(), [["firing", "resolved"]; 2]);
}
