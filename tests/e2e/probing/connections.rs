//! Hosts that are probed by TCP and HTTP.

use std::{fs, process::Command, thread, time::Duration};

use heartprobe_tests::{
    cluster::{Cluster, configure, until_heard},
    config::{TIMEOUT, after, fleet},
    daemon::{Daemon, State, folder, heartprobe, heartprobe_as_nobody},
    net::{Namespace, Net},
    process::{Process, poll},
    require_root,
    server::{Answer, EXPIRED, Server, VALID, VALID_UNTIL},
};
use rustix::process::Signal;

const SERVER: &str = "198.19.0.1:8080";
const SERVER_V6: &str = "[2001:db8:1::1]:8080";

/// Nothing answers for this address.
const SILENT: &str = "198.18.64.1:8080";

/// As [`fleet`], with these further keys of the group.
pub fn group(keys: &[&str], targets: &[&str]) -> String {
    format!("{}    {}\n", fleet(targets), keys.join("\n    "))
}

/// Waits until a target is in this state, and checks what the API gives as the cause.
#[track_caller]
pub fn expect(daemon: &Daemon<'_>, target: &str, state: State, cause: &str) {
    let is_there = |scrape: &heartprobe_tests::metrics::Scrape| scrape.state(target) == Some(state);
    daemon.until(&format!("{target} is {state:?}"), after(20), is_there);
    let encoded: Vec<_> = target.bytes().map(|byte| format!("%{byte:02x}")).collect();
    let page = daemon.get(&format!("/api/v1/targets/test/{}", encoded.concat())).unwrap();
    assert!(page.body.contains(cause), "{cause}: {}", page.body);
}

/// Returns how many TCP sockets of a namespace have the port of the servers at one end, without those that listen.
fn sockets(namespace: &Namespace) -> usize {
    let tables = namespace.run("cat", &["/proc/net/tcp", "/proc/net/tcp6"]);
    tables.lines().filter(|line| line.contains(":1F90 ") && !line.contains(" 0A ")).count()
}

#[test]
fn open_port_is_up_closed_port_a_zombie_and_silence_death() {
    require_root!();
    let net = Net::new();
    let servers = [SERVER, SERVER_V6].map(|at| Server::start(&net.fleet, at, None));
    // The list's port counts, and so few ports are enough.
    net.monitor.sysctl("net/ipv4/ip_local_port_range", "40000 40127");
    let files = folder();
    fs::write(files.path().join("list.json"), format!(r#"[{{"targets": ["{SERVER_V6}"]}}]"#))
        .unwrap();
    let keys = ["probe: tcp", "port: 22", "file_sd_configs: [{files: [list.json]}]"];
    let config = group(&keys, &[SERVER, SILENT]);
    let daemon = Daemon::run_by_in(heartprobe_as_nobody(), files, &net.monitor, &config);
    for target in [SERVER, SERVER_V6] {
        daemon.until_state(target, State::Up);
        let scrape = daemon.holds(target, State::Up, 3);
        let rtt = scrape.metric("heartprobe_target_rtt_seconds", &[("target", target)]);
        assert!(rtt.is_some_and(|rtt| rtt > 0.0 && rtt < 0.2), "{rtt:?}");
        assert!(scrape.count("heartprobe_rtt_seconds_count", &[]) >= Some(3));
    }
    expect(&daemon, SILENT, State::Dead, "no reply to 3 probes in a row");

    drop(servers);
    expect(&daemon, SERVER, State::Zombie, "probe failed: connection refused");
    let daemon = daemon.restart_by(heartprobe_as_nobody(), Signal::TERM);
    expect(&daemon, SERVER, State::Zombie, "connection refused");
    daemon.holds(SERVER, State::Zombie, 4);
    let incidents = || {
        Some(daemon.get("/api/v1/incidents").ok()?.body).filter(|body| body.contains("\"zombie\""))
    };
    poll(after(40), incidents).expect("an incident");

    net.fleet.ip("route add table local blackhole 198.19.0.1/32");
    expect(&daemon, SERVER, State::Dead, "probes in a row");
    net.fleet.ip("route del table local blackhole 198.19.0.1/32");
    let _server = Server::start(&net.fleet, SERVER, None);
    daemon.until_state(SERVER, State::Up);

    // A socket in TIME_WAIT would stay for a minute.
    daemon.reload(&fleet(&[]));
    let is_clean = || (sockets(&net.monitor) + sockets(&net.fleet) == 0).then_some(());
    poll(after(4), is_clean).expect("no socket is left");
}

#[test]
fn server_that_takes_over_a_second_is_up_by_default() {
    require_root!();
    let net = Net::new();
    let server = Server::start(&net.fleet, SERVER, None);
    server.answer(Answer::Slow(Duration::from_millis(1_200)));
    let config = format!("groups: [{{name: test, probe: http, targets: ['{SERVER}']}}]");
    let daemon = Daemon::run(&net.monitor, &config);
    let is_judged = |scrape: &heartprobe_tests::metrics::Scrape| scrape.changes() > 0;
    let scrape = daemon.until("a verdict", Duration::from_mins(1), is_judged);
    assert_eq!(scrape.state(SERVER), Some(State::Up), "{}", daemon.log());
}

#[test]
fn status_decides_and_secrets_stay_hidden() {
    require_root!();
    let net = Net::new();
    let server = Server::start(&net.fleet, SERVER, None);
    let files = folder();
    fs::write(files.path().join("token"), "sesame-1\n").unwrap();
    let http = "http: {path: '/healthz?key=sesame-2', headers: {X-Key: sesame-3}, bearer_token_file: token}";
    let config = group(&["probe: http", "flapping: off", http], &[SERVER]);
    let daemon = Daemon::run_in(files, &net.monitor, &config);
    daemon.until_state(SERVER, State::Up);
    let (_, request) = server.last().unwrap();
    assert!(
        request.starts_with("GET /healthz?key=sesame-2 HTTP/1.1\r\nHost: 198.19.0.1:8080\r\n"),
        "{request}"
    );
    assert!(
        request.ends_with("X-Key: sesame-3\r\nAuthorization: Bearer sesame-1\r\n\r\n"),
        "{request}"
    );

    for (answer, state, cause) in [
        (Answer::Status(503), State::Zombie, "HTTP status 503"),
        (Answer::Status(302), State::Up, "answers in time"),
        (Answer::Hang, State::Zombie, "no answer within the timeout"),
        (Answer::Endless, State::Up, "answers in time"),
    ] {
        server.answer(answer);
        expect(&daemon, SERVER, state, cause);
    }
    // The cause follows the failure while the state stays.
    server.answer(Answer::Status(404));
    expect(&daemon, SERVER, State::Zombie, "HTTP status 404");
    server.answer(Answer::Status(429));
    let follows =
        || daemon.get("/api/v1/targets").ok().filter(|page| page.body.contains("HTTP status 429"));
    poll(after(2), follows).expect("the new status");
    assert_eq!(daemon.scrape().changes_to("dead"), 0);
    let pages = ["targets", "events", "incidents", "status"]
        .map(|page| daemon.get(&format!("/api/v1/{page}")).unwrap().body);
    let shown = pages.concat() + &daemon.metrics() + &daemon.log();
    assert!(shown.contains("HTTP status 503") && !shown.contains("sesame"), "{shown}");
}

#[test]
fn certificates_are_verified_and_their_expiry_is_a_metric() {
    require_root!();
    let net = Net::new();
    let identities = [(1, Some(VALID)), (2, Some(EXPIRED)), (3, None)];
    let _servers = identities.map(|(host, identity)| {
        Server::start(&net.fleet, &format!("198.19.0.{host}:443"), identity)
    });
    let files = folder();
    fs::write(files.path().join("ca.pem"), VALID).unwrap();
    let [valid, expired, plain] =
        ["https://198.19.0.1/a", "https://198.19.0.2/", "https://198.19.0.3/"];
    let config = |tls: &str| {
        let http = format!("http: {{tls_config: {{{tls}}}}}");
        let config = group(&["probe: http", "flapping: off", &http], &[valid, expired, plain]);
        format!("metrics: {{detail: all}}\n{config}").replace("80ms", "200ms")
    };
    let trusting = config("ca_file: ca.pem, server_name: 127.0.0.1");
    let daemon = Daemon::run_in(files, &net.monitor, &trusting);
    expect(&daemon, valid, State::Up, "answers in time");
    expect(&daemon, expired, State::Zombie, "the certificate has expired");
    expect(&daemon, plain, State::Zombie, "the answer is not TLS");
    let expiries = || {
        let name = "heartprobe_target_certificate_expiry_timestamp_seconds";
        let scrape = daemon.scrape();
        [valid, expired, plain].map(|target| scrape.count(name, &[("target", target)]))
    };
    assert_eq!(expiries(), [Some(VALID_UNTIL), Some(1_609_459_200), None]);

    // Each reload reads the certificates again, which must not reset a verdict.
    daemon.reload(&trusting);
    daemon.until_logged("configuration reloaded");
    daemon.holds(valid, State::Up, 3);
    let changes = daemon.scrape().sum("heartprobe_state_changes_total", &[("state", "up")]);
    assert_eq!(changes, 1, "{}", daemon.log());

    daemon.reload(&config("ca_file: ca.pem"));
    expect(&daemon, valid, State::Zombie, "for another name");
    daemon
        .reload(&config("insecure_skip_verify: true").replace("detail: all", "detail: exceptions"));
    daemon.until_targets(2, "up", after(8));
    assert_eq!(expiries()[0], Some(VALID_UNTIL));
    daemon.reload(&config("server_name: 127.0.0.1"));
    expect(&daemon, valid, State::Zombie, "unknown authority");
}

#[test]
fn monitor_without_descriptors_blames_no_host() {
    require_root!("prlimit");
    let net = Net::new();
    let _server = Server::start(&net.fleet, "0.0.0.0:8080", None);
    let mut program = Command::new("prlimit");
    program.arg("--nofile=256").arg(heartprobe().get_program());
    let silent =
        "  - {name: silent, probe: tcp, timeout: 250ms, targets: ['198.18.64.0/23:8080']}\n";
    let config = format!(
        "xdp: off\ntrace: off\n{}{silent}",
        group(&["probe: http"], &["198.19.0.0/28:8080"])
    );
    let daemon = Daemon::run_by(program, &net.monitor, &config);
    daemon.until_logged("out of descriptors");
    let scrape = daemon.until("many are unsent", after(20), |scrape| {
        scrape.count("heartprobe_send_errors_total", &[("errno", "EMFILE")]) > Some(2_000)
    });
    assert!(scrape.sum("heartprobe_pings_unsent_total", &[]) > 1_000);
    assert_eq!(
        scrape.sum("heartprobe_group_pings_missed_total", &[("group", "test")]),
        0,
        "{}",
        daemon.log()
    );
}

#[test]
fn silent_hosts_leave_descriptors_for_healthy_ones() {
    require_root!("prlimit");
    let net = Net::new();
    let _server = Server::start(&net.fleet, "0.0.0.0:8080", None);
    let mut program = Command::new("prlimit");
    program.arg("--nofile=512").arg(heartprobe().get_program());
    let others = "  - {name: tcp, probe: tcp, targets: ['198.19.1.0/28:8080']}\n  \
        - {name: silent, probe: tcp, interval: 1s, timeout: 1s, retries: off, targets: ['198.18.64.0/23:8080']}\n";
    let config = group(&["probe: http"], &["198.19.0.0/28:8080"]).replace("80ms", "200ms");
    let config = format!("xdp: off\ntrace: off\nprobers: 1\n{config}{others}");
    let daemon = Daemon::run_by(program, &net.monitor, &config);
    daemon.until_logged("in an outage, TCP and HTTP probes hold");
    daemon.until_logged("out of descriptors");
    daemon.until("each has its verdict", after(240), |scrape| {
        ["up", "dead"].map(|state| scrape.targets(state)) == [28, 510]
    });
    daemon.holds("198.19.1.1:8080", State::Up, 8);
}

#[test]
fn host_that_limits_its_rejections_is_a_zombie_on_all_ports() {
    require_root!("nft");
    let net = Net::new();
    net.reject_pings(true);
    let reject = "table ip f { chain c { type filter hook input priority 0; tcp dport 8000-8019 reject; }; }";
    net.fleet.run("nft", &[reject]);
    let targets: Vec<_> = (8000..8020).map(|port| format!("198.19.0.1:{port}")).collect();
    let targets: Vec<_> = targets.iter().map(String::as_str).collect();
    let daemon = Daemon::run(&net.monitor, &group(&["probe: tcp"], &targets));
    daemon.until_targets(20, "zombie", after(20));
    let scrape = daemon.holds(targets[0], State::Zombie, 16);
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());

    net.fleet.ip("route add table local blackhole 198.19.0.1/32");
    daemon.until_targets(20, "dead", after(30));
}

#[test]
fn monitor_without_ports_blames_no_host() {
    require_root!();
    let net = Net::new();
    let _server = Server::start(&net.fleet, SERVER, None);
    let daemon = Daemon::run(&net.monitor, &group(&["probe: tcp"], &[SERVER]));
    daemon.until_state(SERVER, State::Up);
    net.monitor.sysctl("net/ipv4/ip_local_reserved_ports", "1024-65535");
    // Scrapes need a port, too.
    daemon.until_logged("no port is free");
    daemon.until_logged("unknown");
    net.monitor.sysctl("net/ipv4/ip_local_reserved_ports", "\n");
    let scrape = daemon.until_state(SERVER, State::Up);
    assert_eq!(
        (scrape.changes_to("unknown"), scrape.sum("heartprobe_pings_missed_total", &[])),
        (1, 0)
    );
}

#[test]
fn stalled_monitor_blames_no_server() {
    require_root!();
    let net = Net::new();
    let _server = Server::start(&net.fleet, "0.0.0.0:8080", None);
    let tcp = "  - {name: tcp, probe: tcp, targets: ['198.19.1.0/26:8080']}\n";
    let daemon =
        Daemon::run(&net.monitor, &(group(&["probe: http"], &["198.19.0.0/26:8080"]) + tcp));
    daemon.until_targets(124, "up", after(8));
    for _ in 0..4 {
        daemon.signal(Signal::STOP);
        thread::sleep(2 * TIMEOUT);
        daemon.signal(Signal::CONT);
        let before = daemon.scrape().fate("ok");
        daemon.until("it goes on", after(4), |scrape| scrape.fate("ok") > before + 124);
    }
    let scrape = daemon.scrape();
    assert_eq!(scrape.changes_to("critical") + scrape.changes_to("zombie"), 0, "{}", daemon.log());
}

#[test]
fn firewall_on_the_way_proves_no_life_and_the_path_is_traced() {
    require_root!("nft");
    let net = Net::new();
    let [second, _third, host] = net.behind_routers();
    let target = "198.18.102.2:8080";
    let _server = Server::start(&host, target, None);
    second.sysctl("net/ipv4/icmp_ratemask", "0");
    let daemon = Daemon::run(&net.monitor, &group(&["probe: tcp"], &[target]));
    daemon.until_state(target, State::Up);
    let reject = "add table ip f; add chain ip f c { type filter hook forward priority 0; }; add rule ip f c tcp dport 8080 reject";
    second.run("nft", &[reject]);
    expect(&daemon, target, State::Dead, "ICMP error from 198.18.100.2: port unreachable");
    daemon.until_logged("the path ends at 198.18.100.2, which says port unreachable");
}

#[test]
fn cluster_agrees_on_a_zombie_and_names_the_status() {
    require_root!();
    let cluster = Cluster::new(2);
    let server = Server::start(&cluster.net.fleet, SERVER, None);
    let monitors = [0, 1].map(|number| {
        let config = configure(number, &cluster.addresses(), &group(&["probe: http"], &[SERVER]));
        cluster.start_by(heartprobe(), number, &config)
    });
    for monitor in &monitors {
        until_heard(monitor, 1);
        expect(monitor, SERVER, State::Up, "answers in time");
    }
    server.answer(Answer::Status(500));
    for monitor in &monitors {
        expect(monitor, SERVER, State::Zombie, "HTTP status 500");
    }
}

#[test]
fn monitor_that_does_not_observe_a_target_invents_no_cause() {
    require_root!();
    let cluster = Cluster::new(3);
    let server = Server::start(&cluster.net.fleet, SERVER, None);
    server.answer(Answer::Status(500));
    let rest = format!("  observers: 2\n{}", group(&["probe: http"], &[SERVER]));
    let monitors = [0, 1, 2].map(|number| {
        cluster.start_by(heartprobe(), number, &configure(number, &cluster.addresses(), &rest))
    });
    let count = |cause| {
        let targets = |monitor: &Daemon<'_>| monitor.get("/api/v1/targets").unwrap().body;
        monitors.iter().filter(|monitor| targets(monitor).contains(cause)).count()
    };
    let causes = || ["HTTP status 500", "only they show the reason"].map(count);
    assert!(poll(after(100), || (causes() == [2, 1]).then_some(())).is_some(), "{:?}", causes());
}

#[test]
fn ping_command_connects_and_asks() {
    require_root!();
    let net = Net::new();
    let server = Server::start(&net.fleet, SERVER, None);
    server.answer(Answer::Status(404));
    let _secure = Server::start(&net.fleet, "198.19.0.1:443", Some(VALID));
    let files = folder();
    let file = files.path().join("http.yml");
    fs::write(&file, "tls_config: {insecure_skip_verify: true}").unwrap();
    let trusting = format!("--http --http.config.file {} 198.19.0.1", file.display());
    for (arguments, code, said) in [
        ("--tcp 198.19.0.1:8080", 0, "connected to 198.19.0.1:8080: seq=2 rtt="),
        ("--tcp 198.19.0.1:1", 1, "seq=1 connection refused"),
        ("--tcp -t 50ms 198.18.64.1:1", 1, "2 pings, 0 pongs, 100% lost"),
        ("--tcp 198.19.0.1", 2, "has no port"),
        ("--tcp --source-address 198.18.0.9 198.19.0.1:1", 1, "2 could not be sent"),
        ("--http http://198.19.0.1:8080/a?sesame", 1, "seq=2 HTTP status 404"),
        ("--http https://198.19.0.1", 1, "unknown authority"),
        (&trusting, 0, "ms certificate_expiry=2126-11-24T17:02:53Z"),
    ] {
        let mut command = heartprobe();
        command.args(["ping", "-c2", "-i20ms"]).args(arguments.split(' '));
        let mut ping = Process::start(&net.monitor, &mut command);
        let status = ping.exit(after(8));
        let printed = ping.stdout() + &ping.stderr();
        assert_eq!(status.code(), Some(code), "{arguments}: {printed}");
        assert!(printed.contains(said) && !printed.contains("sesame"), "{arguments}: {printed}");
    }
}

#[test]
fn single_probe_of_a_run_names_its_failure() {
    require_root!();
    let net = Net::new();
    let server = Server::start(&net.fleet, SERVER, None);
    server.answer(Answer::Status(500));
    let _secure = Server::start(&net.fleet, "198.19.0.1:443", Some(VALID));
    let urls = ["http://198.19.0.1:8080/", "http://198.19.0.1:1/", "https://198.19.0.1/"];
    let mut run = Process::start(&net.monitor, heartprobe().args(["run", "-c1"]).args(urls));
    assert_eq!(run.exit(after(100)).code(), Some(1));
    let printed = run.stdout();
    for cause in ["HTTP status 500", "connection refused", "the certificate is from an unknown"] {
        let line = format!("1 sent, 0 received: probe failed: {cause}");
        assert!(printed.contains(&line), "{printed}");
    }
}
