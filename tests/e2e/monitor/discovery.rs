//! Targets that web servers and DNS list: whatever becomes of these, the last good list counts.

use std::{thread, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent},
    daemon::{Daemon, State, folder, heartprobe},
    dns::{Dns, dnsmasq},
    lists::ListServer,
    net::{Namespace, Net},
    peer::Host,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

const HOSTS: [&str; 3] = ["198.19.0.1", "198.19.0.2", "198.19.0.3"];

/// In which a list is read again, and its targets are judged.
const NOTICED: Duration = Duration::from_secs(20);

const DEFAULTS: &str = "defaults: {interval: 250ms, timeout: 200ms, late_after: 80ms}\n";

/// The public name of the list at `/hosts`.
const HOSTS_NAME: &str = "http://127.0.0.1:9080/redacted-097b87b1";

/// Returns what the API reports of a list.
fn report(daemon: &Daemon<'_>, source: &str) -> Value {
    let report = daemon.json("monitor");
    let mut lists = report["sources"].as_array().unwrap().iter();
    lists.find(|list| list["source"] == source).unwrap().clone()
}

fn error(daemon: &Daemon<'_>, source: &str) -> Option<String> {
    report(daemon, source)["error"].as_str().map(str::to_owned)
}

#[test]
fn invalid_entry_is_reported_and_the_others_are_probed() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let server = ListServer::start(&net.monitor);
    let url = "http://127.0.0.1:9080/hosts";
    let set = |targets: &[&str]| server.set(Some(&targets.join("\", \"")));
    set(&[HOSTS[0], "patch panel"]);
    let list = format!("http_sd_configs: [{{url: '{url}', refresh_interval: 1s}}]");
    let config = format!("{DEFAULTS}groups: [{{name: test, {list}}}]");
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(HOSTS[0], State::Up);
    set(&[HOSTS[0], "patch panel", HOSTS[1]]);
    daemon.until_state(HOSTS[1], State::Up);
    daemon.logged_once("patch panel");
    let listed = report(&daemon, HOSTS_NAME);
    assert_eq!(listed["skipped_entries"], 1);
    let reason = listed["skipped_reasons"][0].as_str().unwrap();
    assert!(reason.contains("[0].targets[1]: invalid host name"), "{reason}");
    let until_metrics = |expected: [u64; 2]| {
        daemon.until("the metrics of the list", NOTICED, |scrape| {
            let metric = |name| scrape.sum(&format!("heartprobe_file_sd_{name}"), &[]);
            ["skipped_entries", "last_read_successful"].map(metric) == expected
        })
    };
    until_metrics([1, 0]);
    set(&HOSTS);
    until_metrics([0, 1]);
}

#[test]
fn dead_host_that_is_listed_again_keeps_its_verdict() {
    require_root!();
    let net = Net::new();
    let _alive = Host::start(&net.fleet, HOSTS[0]);
    let dying = Host::start(&net.fleet, HOSTS[1]);
    let server = ListServer::start(&net.monitor);
    let both = HOSTS[..2].join("\", \"");
    server.set(Some(&both));
    let list = "http_sd_configs: [{url: 'http://127.0.0.1:9080/hosts', refresh_interval: 1s}]";
    let config = format!("{DEFAULTS}groups: [{{name: test, dead_after: 12, {list}}}]");
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(HOSTS[1], State::Up);
    dying.now(silent());
    daemon.until_state(HOSTS[1], State::Dead);

    server.set(Some(HOSTS[0]));
    daemon.until("the removal", NOTICED, |scrape| scrape.state(HOSTS[1]).is_none());
    server.set(Some(&both));
    let first = poll(NOTICED, || daemon.scrape().state(HOSTS[1]));
    assert_eq!(first, Some(State::Dead));
    daemon.holds(HOSTS[1], State::Dead, 16);
    dying.now(answer());
    daemon.until_state(HOSTS[1], State::Up);
}

#[test]
fn host_that_was_repaired_while_it_was_unlisted_gets_no_command() {
    require_root!();
    let net = Net::new();
    let _alive = Host::start(&net.fleet, HOSTS[0]);
    let repaired = Host::start(&net.fleet, HOSTS[1]);
    let server = ListServer::start(&net.monitor);
    let both = HOSTS[..2].join("\", \"");
    server.set(Some(&both));
    let files = folder();
    let ran = files.path().join("ran");
    let list = "http_sd_configs: [{url: 'http://127.0.0.1:9080/hosts', refresh_interval: 1s}]";
    let rule = format!("for: 6s, command: {{start: [touch, {}]}}", ran.display());
    let config = format!(
        "defaults: {{interval: 1s, timeout: 500ms}}\ngroups: [{{name: test, {list}}}]\n\
         actions: [{{name: restart, {rule}}}]"
    );
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_state(HOSTS[1], State::Up);
    repaired.now(silent());
    daemon.until_state(HOSTS[1], State::Dead);
    server.set(Some(HOSTS[0]));
    daemon.until("the removal", NOTICED, |scrape| scrape.state(HOSTS[1]).is_none());
    repaired.now(answer());
    // The `for` of the rule passes while nobody watches the host.
    thread::sleep(Duration::from_secs(6));

    server.set(Some(&both));
    daemon.until_state(HOSTS[1], State::Up);
    assert!(!ran.exists());
}

#[test]
fn path_of_a_list_is_shown_only_by_check_config() {
    require_root!();
    let net = Net::new();
    let url = "http://127.0.0.1:9080/sesame";
    let config = format!("groups: [{{name: test, http_sd_configs: [{{url: '{url}'}}]}}]");
    let files = folder();
    let file = files.path().join("heartprobe.yml");
    let daemon = Daemon::run_unready(files, &net.monitor, &config);
    daemon.until_logged("probing 0 targets");
    let name = "http://127.0.0.1:9080/redacted-ff1e356c";
    poll(NOTICED, || error(&daemon, name)).expect("an error");
    let answers = ["monitor", "summary", "incidents"].map(|path| daemon.json(path).to_string());
    for text in answers.into_iter().chain([daemon.metrics(), daemon.log()]) {
        assert!(!text.contains("sesame"), "{text}");
    }
    let mut check = heartprobe();
    check.args(["check-config", "--config.file"]).arg(file);
    let said = String::from_utf8(net.monitor.enter(|| check.output()).unwrap().stderr).unwrap();
    assert!(said.contains(&format!("{name} stands for {url}")), "{said}");
}

#[test]
fn unusable_list_of_a_web_server_stops_no_reload() {
    require_root!();
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let server = ListServer::start(&net.monitor);
    let url = "http://127.0.0.1:9080/hosts";
    // Many services reach a limit with few targets.
    let services: Vec<_> = (0..1024).map(|number| format!("s{number}")).collect();
    let services = format!("session_timeout: 1h, services: [{}]", services.join(", "));
    let config = |target: &str| {
        let list = format!("http_sd_configs: [{{url: '{url}', refresh_interval: 1s}}]");
        format!(
            "{DEFAULTS}groups:\n- {{name: test, session_timeout: 1h, services: [a], targets: [{target}]}}\n\
             - {{name: listed, {services}, {list}}}\n"
        )
    };
    server.set(Some(HOSTS[0]));
    let daemon = Daemon::run(&net.monitor, &config("198.19.0.9"));
    daemon.until_state(HOSTS[0], State::Up);
    assert_eq!(error(&daemon, HOSTS_NAME), None);

    // Together with the configured target it exceeds the limit.
    server.set(Some(r#"10.0.0.0/22", "10.0.4.0/30"#));
    let said = poll(NOTICED, || error(&daemon, HOSTS_NAME)).expect("an error");
    assert!(said.contains("exceeds the limit"), "{said}");
    daemon.reload(&config(HOSTS[1]));
    daemon.until_state(HOSTS[1], State::Up);
    daemon.holds(HOSTS[0], State::Up, 4);
    assert!(error(&daemon, HOSTS_NAME).is_some());

    server.set(None);
    daemon.reload(&config(HOSTS[2]));
    daemon.until_state(HOSTS[2], State::Up);
    daemon.holds(HOSTS[0], State::Up, 4);

    server.set(Some(HOSTS[1]));
    daemon.until("the next good list", NOTICED, |scrape| {
        scrape.state(HOSTS[1]) == Some(State::Up) && scrape.state(HOSTS[0]).is_none()
    });
    assert_eq!(error(&daemon, HOSTS_NAME), None);
    assert_eq!(daemon.lines_with("reload failed").len(), 0);
}

/// Starts a name server that knows the first hosts, as `web-1` and so on.
fn start_dns(namespace: &Namespace, hosts: usize) -> Process {
    let mut dnsmasq = dnsmasq();
    for (number, host) in (1..).zip(&HOSTS[..hosts]) {
        let name = format!("web-{number}.example.org");
        dnsmasq
            .arg(format!("--srv-host=_heartprobe._udp.example.org,{name},4862"))
            .arg(format!("--host-record={name},{host}"))
            .arg(format!("--host-record=web.example.org,{host}"));
    }
    Process::start(namespace, &mut dnsmasq)
}

#[test]
fn records_of_a_name_server_are_followed() {
    require_root!("dnsmasq");
    let net = Net::new();
    let _hosts = HOSTS.map(|host| Host::start(&net.fleet, host));
    let etc = Dns::start(&net.monitor);
    etc.write("resolv.conf", "nameserver 127.0.0.2\n");
    let config = format!(
        "{DEFAULTS}groups:
- name: services
  dns_sd_configs: [{{names: [_heartprobe._udp.example.org], refresh_interval: 1s}}]
  relabel_configs: [{{source_labels: [__meta_dns_srv_record_target], regex: '([^.]+).*', target_label: host}}]
- name: addresses
  dns_sd_configs: [{{names: [web.example.org], type: A, refresh_interval: 1s}}]
"
    );
    let server = start_dns(&net.monitor, 1);
    let daemon = Daemon::run_by(etc.heartprobe(), &net.monitor, &config);
    let scrape = daemon.until_state("web-1.example.org", State::Up);
    let labels = [("group", "services"), ("host", "web-1")];
    assert_eq!(scrape.metric("heartprobe_target_up", &labels), Some(1.0));
    daemon.until_state(HOSTS[0], State::Up);

    drop(server);
    let server = start_dns(&net.monitor, 2);
    daemon.until_state("web-2.example.org", State::Up);
    daemon.until_state(HOSTS[1], State::Up);

    drop(server);
    let daemon = daemon.restart_by(etc.heartprobe(), Signal::TERM);
    daemon.until_state(HOSTS[1], State::Up);
    let source = "dns:web.example.org?type=A";
    let silent = |said: &String| said.contains("no answer from 127.0.0.2");
    poll(NOTICED, || error(&daemon, source).filter(silent)).expect("an error");

    let _server = start_dns(&net.monitor, 1);
    daemon.until("the records of now", NOTICED, |scrape| {
        scrape.state(HOSTS[1]).is_none() && scrape.state(HOSTS[0]) == Some(State::Up)
    });
    assert_eq!(error(&daemon, source), None);
}
