//! Targets called by DNS names: they join when they resolve, and nobody waits for them.

use std::time::Duration;

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, State},
    dns::{Dns, dnsmasq},
    http,
    net::{Net, WIRE},
    peer::Host,
    process::{Process, eventually},
    require_root,
};

const HOST: &str = "198.19.0.1";

/// The daemon notices changes of files and of DNS within this time: it looks every 5 s.
const NOTICED: Duration = Duration::from_secs(15);

#[test]
fn hanging_dns_delays_neither_start_nor_reload() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let dns = Dns::start(&net.monitor);
    dns.silence(true);
    let names: Vec<String> = (0..300).map(|n| format!("host-{n}.example.org")).collect();
    let mut targets = vec![HOST];
    targets.extend(names.iter().map(String::as_str));
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &fleet(&targets));
    daemon.until_state(HOST, State::Up);

    targets.push("another.example.org");
    daemon.configure(&fleet(&targets));
    let reloaded = http::post(&net.monitor, Daemon::web(), "/-/reload", "").unwrap();
    assert_eq!(reloaded.status, 200, "{}", reloaded.body);

    net.monitor.ip(&format!("link set {WIRE} down"));
    let scrape = daemon.until_state(HOST, State::Unknown);
    assert_eq!(scrape.changes_to("dead"), 0, "{}", daemon.log());
    let told = daemon.lines_with("names not resolved");
    assert!(told.len() <= 2, "one line for all: {told:?}");
}

#[test]
fn names_from_every_source_of_the_system_are_pinged() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let dns = Dns::start(&net.monitor);
    dns.write("resolv.conf", "search bad..domain example.org\nnameserver 127.0.0.1\n");
    dns.write("hosts", &format!("{HOST} db-1.example.org db_1 # alias\n"));
    for name in ["web_1.example.org", "web-2.example.org", "short.example.org"] {
        dns.set(name, HOST);
    }
    dns.set("nowhere.example.org", "0.0.0.0");
    let good = ["web_1.example.org", "Web-2.example.org.", "short", "db_1"];
    let bad = ["nowhere.example.org", "late.example.org"];
    let daemon =
        Daemon::run_by(dns.heartprobe(), &net.monitor, &fleet(&[&good[..], &bad[..]].concat()));
    for name in good {
        daemon.until_state(name, State::Up);
    }
    let line = daemon.until_logged("2 of 6 names not resolved");
    assert!(line.contains("late.example.org: no such name"), "{line}");
    assert!(line.contains("nowhere.example.org: 0.0.0.0 is not the address of a host"), "{line}");
    assert_eq!(daemon.scrape().pings("nowhere.example.org").unwrap_or(0), 0);

    // Though it was said to be missing for an hour.
    dns.set("late.example.org", HOST);
    daemon.until("the new name is up", NOTICED, |scrape| {
        scrape.state("late.example.org") == Some(State::Up)
    });
}

#[test]
fn changes_of_system_files_are_noticed() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let dns = Dns::start(&net.monitor);
    dns.remove("resolv.conf");
    dns.set("web.example.org", HOST);
    dns.silence(true);
    let daemon =
        Daemon::run_by(dns.heartprobe(), &net.monitor, &fleet(&[HOST, "web.example.org", "db"]));
    daemon.until_state(HOST, State::Up);
    daemon.until("a line tells of the missing file", NOTICED, |_| {
        !daemon.lines_with("/etc/resolv.conf names no server").is_empty()
    });
    dns.silence(false);
    dns.write("resolv.conf", "nameserver 127.0.0.1\n");
    dns.write("hosts", &format!("{HOST} db\n"));
    daemon.until("both names are up", NOTICED, |scrape| {
        ["web.example.org", "db"].map(|name| scrape.state(name)) == [Some(State::Up); 2]
    });
}

#[test]
fn refused_reload_changes_no_address() {
    require_root!();
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let dns = Dns::start(&net.monitor);
    dns.write("hosts", &format!("{HOST} web\n"));
    let daemon = Daemon::run_by(dns.heartprobe(), &net.monitor, &fleet(&["web"]));
    daemon.until_state("web", State::Up);
    // It is still there, but no more the first.
    dns.write("hosts", &format!("198.19.0.2 web\n{HOST} web\n"));
    daemon.reload(&fleet(&["web", "10.0.0.0/8"]));
    daemon.until_logged("configuration unchanged");
    daemon.holds("web", State::Up, 4);
}

#[test]
fn check_config_refuses_unknown_names_and_limits_the_wait_for_dns() {
    require_root!();
    let net = Net::new();
    let dns = Dns::start(&net.monitor);
    let names: Vec<String> = (0..800).map(|n| format!("host-{n}.example.org")).collect();
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    dns.write("heartprobe.yml", &fleet(&names));
    for (is_silent, told) in [
        (false, "target host-799.example.org: no such name"),
        (true, "800 names not checked: host-0.example.org"),
    ] {
        dns.silence(is_silent);
        let mut command = dns.heartprobe();
        command.args(["check-config", "--config.file", "/etc/heartprobe.yml"]);
        let mut check = Process::start(&net.monitor, &mut command);
        // One after the other they would take an hour, 64 at a time still a minute.
        let code = check.exit(Duration::from_secs(20) + after(0)).code();
        let said = check.stderr();
        assert_eq!(code, Some(2), "{said}");
        assert!(said.contains(told), "{said}");
    }
}

#[test]
fn name_that_dns_refuses_is_resolved_by_the_c_library() {
    require_root!("unshare", "dnsmasq");
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let etc = Dns::start(&net.monitor);
    etc.write("resolv.conf", "nameserver 127.0.0.2\nsearch lan\n");
    // The server refuses all names outside example.org.
    let record = format!("--host-record=pi.local.example.org,nas.example.org,{HOST}");
    let _server = Process::start(&net.monitor, dnsmasq().arg(record));
    // Only the C library reads these variables, so they stand in for a module such as mDNS.
    let mut program = etc.heartprobe();
    program.env("LOCALDOMAIN", "example.org").env("RES_OPTIONS", "ndots:2");
    let daemon = Daemon::run_by(program, &net.monitor, &fleet(&["pi.local", "nas"]));
    daemon.until_targets(2, "up", NOTICED);
}

#[test]
fn partial_answer_of_the_c_library_moves_no_host() {
    const NAMES: [&str; 2] = ["files.office.local", "nas.test"];
    require_root!("unshare", "dnsmasq");
    let net = Net::new();
    let _host = Host::start(&net.fleet, HOST);
    let etc = Dns::start(&net.monitor);
    etc.write("resolv.conf", "nameserver 127.0.0.2\nsearch lan\n");
    // Only the C library searches example.org. The monitor's own queries fail for the first
    // name, and find nothing for the second.
    let serve = |addresses: &str| {
        let records = NAMES.map(|name| format!("--host-record={name}.example.org,{addresses}"));
        let server = Process::start(
            &net.monitor,
            dnsmasq().args(["--local=/lan/test/", "--log-facility=-"]).args(records),
        );
        assert!(eventually(NOTICED, || server.stderr().contains("started")));
        server
    };
    let server = serve(&format!("{HOST},2001:db8:2::1"));
    let mut program = etc.heartprobe();
    program.env("LOCALDOMAIN", "example.org").env("RES_OPTIONS", "ndots:3");
    let daemon = Daemon::run_by(program, &net.monitor, &fleet(&NAMES));
    daemon.until_targets(2, "up", NOTICED);

    drop(server);
    let _server = serve("2001:db8:2::1");
    // A changed file makes all names due.
    etc.write("hosts", "");
    daemon.until_logged_times("2 of 2 names not resolved", 1, 2 * NOTICED);
    assert_eq!(daemon.lines_with("is now at"), [""; 0]);
    daemon.holds(NAMES[0], State::Up, 4);
}
