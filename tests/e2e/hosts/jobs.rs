//! Jobs report to real monitors, by `heartprobe beat` and by HTTP.

use std::{fs, path::Path, process::Command, thread, time::Duration};

use heartprobe_tests::{
    behaviour::{answer, silent},
    browser::Browser,
    cluster::{ALIVE, Cluster, HOST, configure, folder_with_key, until_heard},
    config::fleet,
    daemon::{Daemon, State, folder, heartprobe},
    http,
    net::{Namespace, Net},
    peer::Host,
    process::{Process, poll},
    require_root,
};
use rustix::process::Signal;
use serde_json::Value;

use crate::paging::incidents::{json, printed, until_open, until_recorded};

const WITHIN: Duration = Duration::from_secs(40);

const BEATS: &str = "127.0.0.1:9863";

/// The token of a job that has come from healthchecks.
pub const UUID: &str = "5bf66975-d4c7-4bf5-bcc8-b8d8a82ea278";

fn beat(host: &str, job: &str, command: &[&str]) -> Command {
    let mut beat = heartprobe();
    beat.args(["beat", "--to", "198.18.0.1", "--host", host, "--job", job, "--"]).args(command);
    beat
}

fn run(net: &Net, mut beat: Command) -> (Option<i32>, String) {
    let output = net.fleet.enter(|| beat.output()).unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

#[track_caller]
pub fn until_job(daemon: &Daemon<'_>, name: &str, state: &str) -> Value {
    let job = || json(daemon, &format!("jobs?name={name}"))["jobs"][0].clone();
    poll(WITHIN, || Some(job()).filter(|job| job["state"] == state))
        .unwrap_or_else(|| panic!("not {state}: {:#}\n{}", job(), daemon.log()))
}

/// Returns the program, which also listens for heartbeats by HTTP.
pub fn listening() -> Command {
    let mut shell = Command::new("sh");
    shell
        .args(["-c", &format!(r#"exec "$0" "$@" --beats.listen-address {BEATS}"#)])
        .arg(heartprobe().get_program());
    shell.env("RUST_LOG", "debug");
    shell
}

pub fn write_secrets(folder: &Path) {
    fs::write(folder.join("url-secret"), "0123456789abcdef0123456789abcdef\n").unwrap();
    fs::write(folder.join("uuid"), UUID).unwrap();
}

pub fn path_of(namespace: &Namespace, folder: &Path, name: &str) -> String {
    let url = printed(
        namespace,
        &format!(
            "beat-urls {name} --base-url http://{BEATS} --config.file {}/heartprobe.yml",
            folder.display()
        ),
    );
    url.trim()
        .strip_prefix(&format!("http://{BEATS}"))
        .unwrap_or_else(|| panic!("{url}"))
        .to_owned()
}

pub fn curl(namespace: &Namespace, path: &str) -> u16 {
    http::post(namespace, BEATS.parse().unwrap(), path, "the output of the job").unwrap().status
}

#[test]
fn failed_job_has_an_incident_and_leaves_its_host_up() {
    require_root!("chromium", "chromedriver");
    let net = Net::new();
    let config = format!(
        "{}\njobs: [{{name: backup, host: {HOST}, every: 7d, max_duration: 2s}}]",
        fleet(&[HOST])
    );
    let (_host, daemon) = Host::watched(&net, HOST, &config);
    assert_eq!(run(&net, beat(HOST, "backup", &["true"])), (Some(0), String::new()));
    until_job(&daemon, "backup", "ok");
    let (code, log) = run(&net, beat("another-host", "backup", &["true"]));
    assert!(code == Some(0) && log.contains("does not know it"), "{log}");

    assert_eq!(run(&net, beat(HOST, "backup", &["sh", "-c", "exit 3"])).0, Some(3));
    let scope = format!("job job={HOST}/backup");
    let failed = until_open(&daemon, &[&scope]).remove(0);
    assert_eq!(failed["summary"], format!("backup on {HOST} failed with status 3"));
    let scrape = daemon.holds(HOST, State::Up, 3);
    assert_eq!(
        scrape.count("heartprobe_job_state", &[("job_name", "backup"), ("state", "failed")]),
        Some(1)
    );

    let daemon = daemon.restart(Signal::TERM);
    daemon.until_state(HOST, State::Up);
    assert_eq!(until_open(&daemon, &[&scope])[0]["id"], failed["id"]);
    let runs = printed(&net.monitor, "jobs backup");
    assert!(runs.contains("failed with status 3") && runs.contains("succeeded"), "{runs}");
    let browser = Browser::start(&net.monitor);
    browser.open(&format!("http://{}/jobs?job=backup", Daemon::web()));
    browser.until("document.querySelectorAll('#page tbody tr').length === 2 && document.body.innerText.includes('status 3')");
    run(&net, beat(HOST, "backup", &[]));
    until_open(&daemon, &[]);

    let mut hanging = Process::start(&net.fleet, &mut beat(HOST, "backup", &["sleep", "100"]));
    let summary = until_open(&daemon, &[&scope])[0]["summary"].to_string();
    assert!(summary.contains("has run for") && summary.contains(", usually "), "{summary}");
    hanging.signal(Signal::TERM);
    assert_eq!(hanging.exit(WITHIN).code(), Some(143));
    assert_eq!(until_job(&daemon, "backup", "failed")["runs"][0]["exit_status"], 143);
}

#[test]
fn spelling_of_a_host_name_does_not_matter() {
    require_root!();
    let net = Net::new();
    // The senders have none of these addresses, as behind NAT.
    let config = "
groups:
  - name: g
    pings: off
    services: [app]
    targets:
      - {name: DB-1.example.org, address: 198.19.7.1}
      - {name: sql-1.example.org, address: 198.19.7.2}
      - {name: web-1.example.org., address: 198.19.7.3}
      - {name: mail-1, address: 198.19.7.4}
  - name: agents
    pings: off
    services: [agent]
    targets: [{name: app-1.example.org, address: 198.19.7.5}]
keys: {current: cluster-key}
jobs:
  - {name: backup, hosts: group=g, every: 1d}
  - {name: backup, host: MAIL-1, every: 1d}
";
    let files = folder_with_key('1');
    let key = files.path().join("cluster-key");
    let daemon = Daemon::run_in(files, &net.monitor, config);
    until_job(&daemon, "backup", "pending");
    let report = |arguments: &[&str]| {
        let mut beat = heartprobe();
        beat.args(["beat", "--to", "198.18.0.1", "--key"]).arg(&key).args(arguments);
        let (code, log) = run(&net, beat);
        assert_eq!(code, Some(0), "{arguments:?}: {log}");
    };
    let jobs = || json(&daemon, "jobs")["jobs"].as_array().unwrap().clone();
    poll(WITHIN, || (jobs().len() >= 4).then_some(())).unwrap();
    for host in ["db-1", "SQL-1", "web-1.example.org", "Mail-1"] {
        report(&["--host", host, "--job", "backup"]);
    }
    assert!(jobs().iter().all(|job| job["state"] == "ok"), "{:#?}", jobs());

    for (host, target) in [
        ("db-1.example.org", "DB-1.example.org"),
        ("MAIL-1", "mail-1"),
        ("SQL-1.example.org", "sql-1.example.org"),
    ] {
        report(&["--host", host, "--service", "app", "--ack"]);
        daemon.until_state(target, State::Up);
    }
    let file = key.with_file_name("agent.yml");
    let config = "{host: App-1.example.org., monitors: [198.18.0.1], keys: {current: cluster-key}, \
        beat_interval: 200ms, reflect: off, socket: agent.sock}";
    fs::write(&file, config).unwrap();
    let agent = || {
        let mut agent = heartprobe();
        agent.args(["agent", "--config.file"]).arg(&file);
        agent
    };
    let mut check = agent();
    check.arg("--check");
    let (code, log) = run(&net, check);
    assert_eq!(code, Some(0), "{log}");
    let _agent = Process::start(&net.fleet, &mut agent());
    daemon.until_state("app-1.example.org", State::Up);

    let added = printed(&net.monitor, "maintenance add Mail-1. --for 1h --reason disk");
    assert!(added.contains("g/mail-1"), "{added}");
    let is_covered = |job: &Value| job["maintenance"] == true;
    poll(WITHIN, || jobs().iter().any(is_covered).then_some(())).unwrap();
}

#[test]
fn link_preview_does_not_resolve_a_failed_job() {
    require_root!("curl");
    let net = Net::new();
    let files = folder();
    write_secrets(files.path());
    let config = "jobs: [{name: backup, every: 1d, token_file: uuid}]";
    let daemon = Daemon::run_by_in(listening(), files, &net.monitor, config);
    let request = |path: &str, options: &[&str]| {
        let mut curl = Command::new("curl");
        curl.args(["-s", "-o", "/dev/null", "-w", "%{http_code}"]).args(options);
        let output = net.monitor.enter(|| curl.arg(format!("{BEATS}/{UUID}{path}")).output());
        String::from_utf8(output.unwrap().stdout).unwrap()
    };
    assert_eq!(request("/1", &[]), "200");
    let slack = "Slackbot-LinkExpanding 1.0 (+https://api.slack.com/robots)";
    assert_eq!(request("", &["--head", "--user-agent", slack]), "403");
    assert_eq!(request("", &["--user-agent", slack]), "403");
    assert_eq!(until_job(&daemon, "backup", "failed")["runs"].as_array().unwrap().len(), 1);
    assert_eq!(request("", &["--head"]), "200");
    until_job(&daemon, "backup", "ok");
}

#[test]
fn output_of_a_selected_job_reaches_only_the_rule_that_asks() {
    require_root!();
    let net = Net::new();
    let files = folder();
    write_secrets(files.path());
    let folder = files.path().to_owned();
    let _host = Host::start(&net.fleet, HOST);
    let rule = |name: &str, output: &str| {
        let file = folder.join(name);
        let start = format!(r#"[sh, -c, 'echo "<$HEARTPROBE_OUTPUT>" >> {}']"#, file.display());
        format!(
            "{{name: {name}, trigger: incidents, output: {output}, command: {{start: {start}}}}}"
        )
    };
    let config = format!(
        "{}\nurl_secret_file: url-secret\njobs: [{{name: dump, hosts: group=test, every: 1d, post_only: on}}]\nactions: [{}, {}]",
        fleet(&[HOST]),
        rule("asks", "on"),
        rule("plain", "off")
    );
    let daemon = Daemon::run_by_in(listening(), files, &net.monitor, &config);
    until_job(&daemon, "dump", "pending");
    let failing = || {
        let mut beat = heartprobe();
        beat.args([
            "beat",
            "--to",
            "198.18.0.1",
            "--host",
            HOST,
            "--job",
            "dump",
            "--output",
            "--",
        ])
        .args(["sh", "-c", r"printf '\033[31mdisk full' >&2; exit 3"]);
        run(&net, beat)
    };
    assert_eq!(failing(), (Some(3), "\x1b[31mdisk full".to_owned()));
    until_recorded(&folder.join("asks"), &["<disk full>"]);
    until_recorded(&folder.join("plain"), &["<>"]);
    assert!(printed(&net.monitor, "jobs dump").contains("\n    disk full\n"));

    let url = path_of(&net.monitor, &folder, "dump");
    let preview = http::get(&net.monitor, BEATS.parse().unwrap(), &url);
    assert_eq!(preview.unwrap().status, 405);
    assert_eq!(curl(&net.monitor, &format!("{url}/fail")), 200);
    let runs = until_job(&daemon, "dump", "failed")["runs"].clone();
    assert_eq!(
        (&runs[0]["output"], &runs[1]["exit_status"]),
        (&"the output of the job".into(), &3.into())
    );

    assert_eq!(curl(&net.monitor, &url), 200);
    let added = printed(&net.monitor, "maintenance add job_name=dump --for 1h --reason tape");
    assert!(added.contains(&format!("these are: job {HOST}/dump")), "{added}");
    let listed = printed(&net.monitor, "maintenance list");
    assert!(listed.contains(&format!("job {HOST}/dump")), "{listed}");
    failing();
    assert_eq!(until_job(&daemon, "dump", "ok")["maintenance"], true);
}

#[test]
fn job_of_a_dead_host_is_no_second_incident() {
    require_root!();
    let net = Net::new();
    let hosts = [HOST, ALIVE].map(|host| Host::start(&net.fleet, host));
    let config = format!("{}\nincidents: {{resolve_after: 0s}}\n", fleet(&[HOST, ALIVE]));
    let daemon = Daemon::run(&net.monitor, &config);
    daemon.until_state(HOST, State::Up);
    hosts[0].now(silent());
    let down = format!("down target=test/{HOST}");
    until_open(&daemon, &[&down]);
    let job = |host| format!("{{name: sync, host: {host}, cron: '* * * * * *', grace: 1s}}");
    daemon.reload(&format!("{config}jobs: [{}, {}]", job(HOST), job(ALIVE)));
    let [own, other] = [HOST, ALIVE].map(|host| format!("job job={host}/sync"));
    let summary = until_open(&daemon, &[&down, &other])[1]["summary"].to_string();
    assert!(summary.contains(&format!("sync on {ALIVE} did not start at ")), "{summary}");
    hosts[0].now(answer());
    until_open(&daemon, &[&own, &other]);
}

#[test]
fn stopped_job_and_service_are_found_although_the_monitor_keeps_restarting() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let config = format!(
        "groups: [{{name: web, targets: [{HOST}], services: [cron, never], session_timeout: 8s, beat_interval: 5s}}]\n\
         jobs: [{{name: backup, every: 5s, grace: 3s}}]"
    );
    let mut daemon = Daemon::run(&net.monitor, &config);
    run(&net, beat(HOST, "backup", &[]));
    let mut service = heartprobe();
    service.args(["beat", "--to", "198.18.0.1", "--host", HOST, "--service", "cron", "--ack"]);
    assert_eq!(run(&net, service).0, Some(0));
    for _ in 0..12 {
        // Each run is shorter than a session.
        thread::sleep(Duration::from_secs(3));
        let dead = daemon.scrape().sum("heartprobe_services", &[("state", "dead")]);
        if dead == 2 && json(&daemon, "jobs")["jobs"][0]["state"] == "missed" {
            return;
        }
        daemon = daemon.restart(Signal::TERM);
    }
    panic!("{:#}\n{:#}", json(&daemon, "services"), json(&daemon, "jobs"));
}

#[test]
fn url_of_healthchecks_reports_a_job_and_opens_nothing_else() {
    require_root!();
    let net = Net::new();
    let files = folder();
    write_secrets(files.path());
    let config = "jobs: [{name: backup, every: 1d, token_file: uuid}, {name: other, every: 1d}]\nurl_secret_file: url-secret";
    let folder = files.path().to_owned();
    let daemon = Daemon::run_by_in(listening(), files, &net.monitor, config);
    for (suffix, state, fault) in [
        ("/start", "running", Value::Null),
        ("/7", "failed", "failed with status 7".into()),
        ("", "ok", Value::Null),
        ("/fail", "failed", "reported a failure".into()),
    ] {
        assert_eq!(curl(&net.monitor, &format!("/{UUID}{suffix}")), 200);
        assert_eq!(until_job(&daemon, "backup", state)["fault"], fault);
    }
    assert_eq!(until_job(&daemon, "backup", "failed")["runs"].as_array().unwrap().len(), 3);
    until_open(&daemon, &["job job=backup"]);
    let refused = ["/metrics", "/api/v1/jobs", "/", &format!("/{UUID}x"), &format!("/{UUID}/256")];
    assert_eq!(refused.map(|path| curl(&net.monitor, path)), [404, 404, 404, 404, 400]);
    assert!((0..1_000).any(|_| curl(&net.monitor, &format!("/{UUID}?exit=1")) == 429));
    assert_eq!(curl(&net.monitor, &format!("/{UUID}/fail")), 200);
    let other = path_of(&net.monitor, &folder, "other");
    assert_eq!(http::get(&net.monitor, BEATS.parse().unwrap(), &other).unwrap().body, "OK");
    until_job(&daemon, "other", "ok");
    let pages = ["jobs", "monitor", "incidents", "summary", "events"]
        .map(|path| json(&daemon, path).to_string());
    let shown = pages.concat() + &daemon.metrics() + &daemon.log();
    assert!(!shown.contains(UUID) && !shown.contains(&other[1..]));
}

#[test]
fn confirmed_reports_survive_a_kill() {
    require_root!();
    let net = Net::new();
    let files = folder();
    write_secrets(files.path());
    let config = "jobs: [{name: backup, every: 30d, token_file: uuid}, {name: other, every: 30d}]";
    let storage = files.path().to_owned();
    let daemon = Daemon::run_by_in(listening(), files, &net.monitor, config);
    for suffix in ["/log"; 40].into_iter().chain(["/start?rid=", "/0?rid=", "/start?rid="]) {
        assert_eq!(curl(&net.monitor, &format!("/{UUID}{suffix}")), 200);
    }
    let output = "x".repeat(10 << 20);
    let answer =
        http::post(&net.monitor, BEATS.parse().unwrap(), &format!("/{UUID}/2?rid="), &output);
    assert_eq!(answer.unwrap().status, 200);
    let daemon = daemon.restart_by(listening(), Signal::KILL);
    until_job(&daemon, "backup", "failed");
    assert_eq!(run(&net, beat("any", "other", &["false"])), (Some(1), String::new()));
    let daemon = daemon.restart_by(listening(), Signal::KILL);
    until_job(&daemon, "other", "failed");

    // No file can take the place of a folder.
    for name in ["jobs-recent.json.gz", "jobs.json.gz"] {
        let path = storage.join(name);
        let replace = || fs::remove_file(&path).and_then(|()| fs::create_dir(&path)).ok();
        assert!(poll(WITHIN, replace).is_some());
    }
    assert_eq!(curl(&net.monitor, &format!("/{UUID}")), 503);
    let (code, log) = run(&net, beat("any", "other", &[]));
    assert!(code == Some(1) && log.contains("cannot save it"), "{log}");
    daemon.until_logged("cannot save the runs of jobs");
}

#[test]
fn url_of_a_job_is_printed_while_a_discovery_source_is_down() {
    require_root!();
    let net = Net::new();
    let files = folder();
    write_secrets(files.path());
    let config = "keys: none\njobs: [{name: backup, every: 1h, token_file: uuid}]\ngroups: [{name: web, http_sd_configs: [{url: 'http://127.0.0.1:8099/'}]}]";
    fs::write(files.path().join("heartprobe.yml"), config).unwrap();
    assert_eq!(path_of(&net.monitor, files.path(), "backup"), format!("/{UUID}"));
}

#[test]
fn one_monitor_of_a_cluster_is_enough_to_tell() {
    require_root!();
    let cluster = Cluster::new(3);
    let _host = cluster.start_hosts();
    let rest = format!(
        "groups: [{{name: web, targets: [{HOST}], services: [queue], session_timeout: 1h}}]\n\
         jobs: [{{name: backup, every: 1d, token_file: uuid}}]\nurl_secret_file: url-secret"
    );
    let mut folder = None;
    let [first, second, third] = [0, 1, 2].map(|number| {
        let files = folder_with_key('1');
        write_secrets(files.path());
        folder.get_or_insert(files.path().to_owned());
        Daemon::run_by_in(
            listening(),
            files,
            cluster.namespace(number),
            &configure(number, &cluster.addresses(), &rest),
        )
    });
    for monitor in [&first, &second, &third] {
        until_heard(monitor, 2);
    }
    assert_eq!(curl(cluster.namespace(1), &format!("/{UUID}/start")), 200);
    until_job(&third, "backup", "running");
    assert_eq!(curl(cluster.namespace(2), &format!("/{UUID}/3")), 200);
    let id = |monitor| until_open(monitor, &["job job=backup"])[0]["id"].clone();
    assert!(
        poll(WITHIN, || (id(&first) == id(&second) && id(&first) == id(&third)).then_some(()))
            .is_some()
    );
    assert!(until_job(&first, "backup", "failed")["runs"][0]["duration_seconds"].is_number());

    let third = third.restart_unready(Signal::TERM, || {
        assert_eq!(curl(cluster.namespace(0), &format!("/{UUID}")), 200);
    });
    let queue = path_of(cluster.namespace(0), &folder.unwrap(), "queue");
    for monitor in [&first, &second, &third] {
        until_job(monitor, "backup", "ok");
        until_open(monitor, &[]);
        until_heard(monitor, 2);
    }
    for (suffix, state) in [("", "up"), ("/fail", "dead"), ("/0", "up")] {
        assert_eq!(curl(cluster.namespace(1), &format!("{queue}{suffix}")), 200);
        for monitor in [&first, &second, &third] {
            monitor.until(state, WITHIN, |scrape| {
                scrape.sum("heartprobe_services", &[("state", state)]) == 1
            });
        }
    }
}

#[test]
fn cluster_of_jobs_alone_alerts() {
    require_root!();
    let cluster = Cluster::new(2);
    let monitors = [0, 1].map(|number| {
        cluster.start_by(
            heartprobe(),
            number,
            &configure(number, &cluster.addresses(), "jobs: [{name: backup, every: 1d}]"),
        )
    });
    until_heard(&monitors[1], 1);
    let status = || printed(cluster.namespace(1), "status --nagios");
    assert!(
        poll(WITHIN, || status().starts_with("HEARTPROBE OK: jobs: 1 pending").then_some(()))
            .is_some(),
        "{}",
        status()
    );
    run(&cluster.net, beat("any", "backup", &["false"]));
    until_open(&monitors[1], &["job job=backup"]);
    assert!(
        status().starts_with(
            "HEARTPROBE CRITICAL: jobs: 1 failed; critical backup failed with status 1"
        ),
        "{}",
        status()
    );
}
