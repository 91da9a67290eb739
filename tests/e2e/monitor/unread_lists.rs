//! A list of targets that has not been read is unknown, not empty; and a fleet grows without a restart.

use std::{fmt::Write as _, fs, path::Path, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, folder},
    lists::{ListServer, URL},
    net::Net,
    peer::Host,
    process::poll,
    require_root,
};
use rustix::process::Signal;

const OTHER: &str = "198.19.0.9";
const LIVING: &str = "198.19.0.1";
const DEAD: &str = "198.19.0.2";

/// In which a list is read again, and its targets are judged and acted on.
const NOTICED: Duration = Duration::from_secs(30);

const DEFAULTS: &str = "defaults: {interval: 250ms, timeout: 200ms, late_after: 190ms}\n";

/// Returns a group `web` from the list server, beside a configured one. Actions write `up.conf` and `orders` in `folder`.
fn config(folder: &Path) -> String {
    let folder = folder.display();
    format!(
        "{DEFAULTS}groups:
- {{name: other, targets: [{OTHER}]}}
- {{name: web, http_sd_configs: [{{url: '{URL}', refresh_interval: 1s}}]}}
actions:
- {{name: nginx, groups: [web], file: {{path: {folder}/up.conf, template: nginx, values: {{port: 80}}}}}}
- name: orders
  groups: [web]
  command:
    start: [sh, -c, 'echo start >> {folder}/orders']
    end: [sh, -c, 'echo end >> {folder}/orders']
"
    )
}

fn until(daemon: &Daemon<'_>, what: &str, condition: impl Fn() -> bool) {
    let held = poll(NOTICED, || condition().then_some(()));
    assert!(held.is_some(), "not in time: {what}\n{}", daemon.log());
}

fn status(daemon: &Daemon<'_>, path: &str) -> u16 {
    daemon.get(path).unwrap().status
}

#[test]
fn slow_list_is_awaited_while_other_targets_are_probed() {
    require_root!();
    let net = Net::new();
    let _hosts = [OTHER, LIVING].map(|host| Host::start(&net.fleet, host));
    let server = ListServer::start(&net.monitor);
    let folder = folder();
    let config = config(folder.path());
    let file = folder.path().join("up.conf");
    fs::write(&file, "as before").unwrap();
    let daemon = Daemon::run_unready(folder, &net.monitor, &config);
    daemon.until_state(OTHER, State::Up);
    daemon.until_logged("up.conf stays as it is");
    let scrape = daemon.holds(OTHER, State::Up, 4);
    assert_eq!(scrape.count("heartprobe_file_sd_unread_sources", &[]), Some(1));
    let ready = daemon.get("/-/ready").unwrap();
    assert_eq!(ready.status, 503);
    assert!(ready.body.contains("http://127.0.0.1:9080/redacted-"), "{}", ready.body);
    assert_eq!(status(&daemon, "/v1/health/service/web"), 503);
    assert_eq!(status(&daemon, "/v1/health/service/other"), 200);
    let summary = daemon.get("/api/v1/summary").unwrap().body;
    assert!(summary.contains("targets of group web: not read"), "{summary}");
    assert_eq!(fs::read_to_string(&file).unwrap(), "as before");

    server.set(Some(LIVING));
    let scrape = daemon.until_state(LIVING, State::Up);
    assert_eq!(scrape.count("heartprobe_file_sd_unread_sources", &[]), Some(0));
    until(&daemon, "the file is written", || fs::read_to_string(&file).unwrap().contains(LIVING));
    assert_eq!(daemon.get("/-/ready").unwrap().body, "heartprobe is ready\n");
    assert_eq!(status(&daemon, "/v1/health/service/web"), 200);
}

#[test]
fn verdicts_counters_and_actions_outlive_restarts_without_their_list() {
    require_root!();
    let net = Net::new();
    let _hosts = [OTHER, LIVING].map(|host| Host::start(&net.fleet, host));
    let server = ListServer::start(&net.monitor);
    let both = format!(r#"{LIVING}", "{DEAD}"#);
    server.set(Some(&both));
    let folder = folder();
    let path = folder.path().to_owned();
    let read = |name: &str| fs::read_to_string(path.join(name)).unwrap_or_default();
    let mut daemon = Daemon::run_in(folder, &net.monitor, &config(&path));
    until(&daemon, "the dead host is out", || {
        read("up.conf").contains(" down;") && read("orders") == "start\n"
    });
    let since = |daemon: &Daemon<'_>| {
        let target = daemon.get(&format!("/api/v1/targets/web/{DEAD}")).unwrap().body;
        let target: serde_json::Value = serde_json::from_str(&target).unwrap();
        target["since"].as_str().unwrap()[..19].to_owned()
    };
    let file = read("up.conf");
    let died = since(&daemon);
    let pongs = daemon.holds(LIVING, State::Up, 20).pongs(LIVING);

    // The second restart shows that a run without the list saves what it has inherited.
    for _ in 0..2 {
        daemon = daemon.restart_unready(Signal::TERM, || {
            server.set(None);
            let _ = fs::remove_dir_all(path.join("lists"));
        });
        daemon.until_state(OTHER, State::Up);
        assert_eq!(daemon.holds(OTHER, State::Up, 12).state(DEAD), None);
        assert_eq!((read("up.conf"), read("orders")), (file.clone(), "start\n".to_owned()));
    }

    server.set(Some(&both));
    let scrape = daemon.until("the list is read", NOTICED, |scrape| scrape.state(DEAD).is_some());
    assert_eq!(scrape.state(DEAD), Some(State::Dead));
    assert!(scrape.pongs(LIVING) >= pongs);
    daemon.holds(DEAD, State::Dead, 16);
    assert_eq!(since(&daemon), died);
    assert_eq!((read("up.conf"), read("orders")), (file, "start\n".to_owned()));

    let _back = Host::start(&net.fleet, DEAD);
    until(&daemon, "the host is back in service", || {
        !read("up.conf").contains(" down;") && read("orders") == "start\nend\n"
    });
}

#[test]
fn reload_that_replaces_a_source_keeps_its_targets_until_the_new_one_is_read() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, OTHER);
    let server = ListServer::start(&net.monitor);
    server.set(Some(DEAD));
    let folder = folder();
    let config = config(folder.path());
    let daemon = Daemon::run_in(folder, &net.monitor, &config);
    daemon.until_state(DEAD, State::Dead);
    server.set(None);
    daemon.reload(&config.replace("/hosts", "/moved"));
    daemon.until_logged("configuration reloaded: 2 targets");
    daemon.holds(DEAD, State::Dead, 4);
    assert_eq!(status(&daemon, "/-/ready"), 200);
    server.set(Some(LIVING));
    daemon.until("the new list counts", NOTICED, |scrape| {
        scrape.state(DEAD).is_none() && scrape.state(LIVING).is_some()
    });
}

#[test]
fn fleet_grows_without_a_restart_and_ebpf_receives_for_all_of_it() {
    require_root!("nft");
    let net = Net::new();
    let rule = "table inet t { chain c { type filter hook prerouting priority 0; udp sport 4862 drop; }; }";
    net.monitor.run("nft", &[rule]);
    let _host = Host::start(&net.fleet, LIVING);
    let mut config = format!(
        "{DEFAULTS}metrics: {{detail: exceptions}}\ngroups:\n- {{name: first, targets: [{DEAD}]}}\n"
    );
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(DEAD, State::Dead);

    config += "- {name: crowd, interval: 1h, session_timeout: 1h, services: [a], targets: [198.18.64.0/18]}\n";
    for group in 0..300 {
        writeln!(config, "- {{name: g{group}, interval: 1h, targets: [198.19.1.1]}}").unwrap();
    }
    writeln!(config, "- {{name: last, targets: [{LIVING}]}}").unwrap();
    daemon.reload(&config);
    let last = [("group", "last"), ("state", "up")];
    let scrape = daemon.until("the last target is up", NOTICED, |scrape| {
        scrape.count("heartprobe_targets", &last) == Some(1)
    });
    assert_eq!(scrape.state(DEAD), Some(State::Dead));
    assert_eq!(scrape.changes_to("dead"), 1);
}
