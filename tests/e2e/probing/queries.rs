//! DNS probes, dialogues, and the name and the body of a URL.

use std::{fs, process::Command, time::Duration};

use heartprobe_tests::{
    config::after,
    daemon::{Daemon, State, folder, heartprobe},
    dns::Dns,
    mail,
    net::{Net, WIRE},
    process::Process,
    require_root,
    server::{Answer, EXPIRED, Server, VALID, VALID_UNTIL},
};
use rustix::process::Signal;

use super::connections::{expect, group};

const NAME_SERVER: &str = "198.18.0.2:53";

/// The certificate [`VALID`] is for this address.
const MAIL_SERVER: &str = "127.0.0.1:25";

/// Starts dnsmasq in the fleet. Its TXT record of `shop.test` does not fit into a datagram.
pub fn name_server(net: &Net, address: &str) -> Process {
    let long = ["a", "b", "c"].map(|letter| letter.repeat(200)).join(",");
    let mut command = Command::new("dnsmasq");
    command
        .args(["--keep-in-foreground", "--conf-file=/dev/null", "--pid-file", "--user=root"])
        .args(["--no-hosts", "--no-resolv", "--local=/test/", &format!("--interface={WIRE}")])
        .arg(format!("--host-record=shop.test,{address}"))
        .arg(format!("--txt-record=shop.test,{long}"));
    Process::start(&net.fleet, &mut command).with_children()
}

#[test]
fn name_server_is_judged_by_its_answer() {
    require_root!("dnsmasq");
    let net = Net::new();
    net.reject_pings(true);
    let server = name_server(&net, "192.0.2.7");
    let keys = ["probe: dns", "dns: {query_name: shop.test, answer_matches: '192.0.2.7$'}"];
    let daemon = Daemon::run(&net.monitor, &group(&keys, &[NAME_SERVER]));
    expect(&daemon, NAME_SERVER, State::Up, "answers in time");
    server.signal(Signal::STOP);
    expect(&daemon, NAME_SERVER, State::Dead, "no reply");
    server.signal(Signal::CONT);
    expect(&daemon, NAME_SERVER, State::Up, "");
    drop(server);
    expect(&daemon, NAME_SERVER, State::Zombie, "connection refused");
    let server = name_server(&net, "192.0.2.7");
    expect(&daemon, NAME_SERVER, State::Up, "");
    drop(server);
    let _server = name_server(&net, "192.0.2.8");
    let cause = "no record matches answer_matches; got A 192.0.2.8";
    daemon.until_logged(cause);
    let daemon = daemon.restart(Signal::TERM);
    let events = daemon.json("events").to_string();
    assert!(events.contains(r#""answer":"got A 192.0.2.8""#), "{events}");
}

#[test]
fn truncated_answer_is_asked_for_by_tcp() {
    require_root!("dnsmasq", "nft");
    let net = Net::new();
    let _server = name_server(&net, "192.0.2.7");
    let keys = ["probe: dns", "dns: {query_name: shop.test, query_type: TXT, answer_matches: ccc}"];
    let daemon = Daemon::run(&net.monitor, &group(&keys, &[NAME_SERVER]));
    expect(&daemon, NAME_SERVER, State::Up, "");
    let rules =
        "add table inet t { chain c { type filter hook input priority 0; tcp dport 53 drop; }; }";
    net.fleet.run("nft", &[rules]);
    expect(&daemon, NAME_SERVER, State::Zombie, "truncated, and the server accepts no TCP");
}

/// Returns the keys of a probe that logs in after STARTTLS.
fn smtp(password: &str) -> [String; 3] {
    let steps = format!(
        r#"[{{expect: ^220}}, {{send: "EHLO prober\r"}}, {{expect: STARTTLS, send: "STARTTLS\r"}}, {{expect: ^220}}, {{starttls: true}}, {{send: "AUTH {password}\r"}}, {{expect: ^235}}]"#
    );
    [
        "probe: tcp".into(),
        "tls_config: {ca_file: ca.pem}".into(),
        format!("query_response: {steps}"),
    ]
}

#[test]
fn dialogue_watches_the_certificate_after_starttls_and_keeps_its_password_secret() {
    require_root!();
    let net = Net::new();
    let server = mail::serve(&net.monitor, MAIL_SERVER, VALID);
    let files = folder();
    fs::write(files.path().join("ca.pem"), [VALID, EXPIRED].concat()).unwrap();
    let config = |password| group(&smtp(password).each_ref().map(String::as_str), &[MAIL_SERVER]);
    let daemon = Daemon::run_in(files, &net.monitor, &config("sesame"));
    let scrape = daemon.until_state(MAIL_SERVER, State::Up);
    let expiry = scrape.count("heartprobe_target_certificate_expiry_timestamp_seconds", &[]);
    assert_eq!(expiry, Some(VALID_UNTIL));

    daemon.reload(&config("hunter2"));
    let cause = "step 7 of query_response got '535 refused: *** ***'";
    expect(&daemon, MAIL_SERVER, State::Zombie, cause);
    let pages = ["events", "incidents", "targets"].map(|path| daemon.json(path).to_string());
    for text in pages.iter().chain(&[daemon.log(), daemon.metrics()]) {
        assert!(!text.contains("hunter2") && !text.contains("sesame"), "{text}");
    }

    daemon.reload(&config("sesame"));
    expect(&daemon, MAIL_SERVER, State::Up, "");
    drop(server);
    let _server = mail::serve(&net.monitor, MAIL_SERVER, EXPIRED);
    expect(
        &daemon,
        MAIL_SERVER,
        State::Zombie,
        "not valid yet; step 5 of query_response starts TLS",
    );
}

#[test]
fn body_may_end_with_a_connection_whose_tls_was_not_closed() {
    const URL: &str = "https://198.19.0.1/";
    require_root!();
    let net = Net::new();
    let server = Server::start(&net.fleet, "198.19.0.1:443", Some(VALID));
    server.answer(Answer::Unframed);
    let keys =
        ["probe: http", "http: {body_matches: ok, tls_config: {insecure_skip_verify: true}}"];
    Daemon::run(&net.monitor, &group(&keys, &[URL])).until_state(URL, State::Up);
}

#[test]
fn ping_asks_servers_too() {
    require_root!("dnsmasq");
    let net = Net::new();
    let _servers = (mail::serve(&net.monitor, MAIL_SERVER, VALID), name_server(&net, "192.0.2.7"));
    let files = folder();
    fs::write(files.path().join("ca.pem"), VALID).unwrap();
    fs::write(files.path().join("smtp.yml"), smtp("sesame").join("\n") + "\nport: 25").unwrap();
    for (arguments, is_good, expected) in [
        ("--probe.config.file smtp.yml 127.0.0.1", true, "certificate_expiry="),
        ("--tls 127.0.0.1:25", false, "the answer is not TLS"),
        ("--dns shop.test 198.18.0.2", true, "good answer from"),
        ("--dns blog.test 198.18.0.2", false, "got NXDOMAIN"),
    ] {
        let mut command = heartprobe();
        command.current_dir(files.path()).args(["ping", "-c2"]).args(arguments.split(' '));
        let mut ping = Process::start(&net.monitor, &mut command);
        let status = ping.exit(after(40));
        let printed = ping.stdout() + &ping.stderr();
        assert!(status.success() == is_good && printed.contains(expected), "{printed}");
    }
}

#[test]
fn url_fails_without_its_name_and_plain_hosts_keep_the_last_address() {
    const URL: &str = "http://shop.test:8080/";
    const PORT: &str = "shop.test:8080";
    const WITHIN: Duration = Duration::from_secs(45);
    require_root!();
    let net = Net::new();
    let _server = Server::start(&net.fleet, "198.19.0.1:8080", None);
    let dns = Dns::start(&net.monitor);
    dns.set("shop.test", "198.19.0.1");
    let other = format!("  - {{name: ports, probe: http, targets: ['{PORT}']}}\n");
    let config = group(&["probe: http"], &[URL]) + &other;
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &config);
    daemon.until_state(URL, State::Up);

    dns.forget("shop.test");
    daemon.until("it fails", WITHIN, |scrape| scrape.state(URL) == Some(State::Zombie));
    expect(&daemon, URL, State::Zombie, "probe failed: no such name");
    daemon.holds(PORT, State::Up, 2);

    net.fleet.ip("route add table local blackhole 198.19.0.1/32");
    expect(&daemon, URL, State::Dead, "probes in a row");
    net.fleet.ip("route del table local blackhole 198.19.0.1/32");
    expect(&daemon, URL, State::Zombie, "probe failed: no such name");

    // The new monitor has never had an address for it.
    let daemon = daemon.restart_by(dns.heartprobe(), Signal::TERM);
    daemon.until("it is probed", WITHIN, |scrape| scrape.missed(URL) > Some(20));
    expect(&daemon, URL, State::Zombie, "probe failed: no such name");
    assert_eq!(daemon.lines_with(&format!("{URL}: zombie ->")), [""; 0]);

    dns.set("shop.test", "198.19.0.1");
    daemon.reload_and_wait();
    daemon.until("it is back", WITHIN, |scrape| scrape.state(URL) == Some(State::Up));
}
