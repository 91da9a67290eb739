//! Many targets on the monitor's own link.

use std::{env, fmt::Write as _, fs, net::TcpListener, process::Command, thread, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, heartprobe, heartprobe_as_nobody},
    metrics::Scrape,
    net::{Net, WIRE},
    require_root,
};

/// On an emulated machine.
const WITHIN: Duration = Duration::from_mins(5);

/// Settings that an emulated machine can keep up with.
const SLOW: &str = "metrics: {detail: groups}\nprobers: 1\n\
    defaults: {probe: icmp, interval: 20s, timeout: 3s, late_after: 3s}\ngroups:\n";

/// Waits for a condition, and leaves the emulator's CPU to the monitor meanwhile.
fn until(daemon: &Daemon<'_>, what: &str, condition: impl Fn(&Scrape) -> bool) -> Scrape {
    daemon.until(what, WITHIN, |scrape| {
        thread::sleep(Duration::from_secs(3));
        condition(scrape)
    })
}

/// Returns a network in which all of 198.19.0.0/16 is on the link, and nobody in 198.18.64.0/18.
fn flat() -> Net {
    let net = Net::new();
    for prefix in ["198.19.0.0/16", "198.18.64.0/18", "2001:db8:2::/48"] {
        net.monitor.ip(&format!("route replace {prefix} dev {WIRE}"));
    }
    net
}

/// Fails outside the emulator, because the limits of the neighbour table apply to the whole machine.
fn require_emulator() {
    assert!(env::var_os("HEARTPROBE_TEST_EMULATED").is_some(), "run `cargo xtask kernels`");
}

fn limit_file(family: &str) -> String {
    format!("/proc/sys/net/{family}/neigh/default/gc_thresh3")
}

fn set_default_limits() {
    for family in ["ipv4", "ipv6"] {
        fs::write(limit_file(family), "1024").unwrap();
        fs::write(limit_file(family).replace("thresh3", "thresh2"), "512").unwrap();
    }
}

/// Runs the command with which the systemd unit raises the limits.
fn raise_limits() {
    let unit = include_str!("../../../deploy/heartprobe.service");
    let line = unit.lines().find(|line| line.starts_with("ExecStartPre=")).unwrap();
    let script = line.split('\'').nth(1).unwrap().replace("$$", "$");
    assert!(Command::new("sh").args(["-c", &script]).status().unwrap().success());
}

/// Returns how often the tables were full: the last column of their statistics.
fn overflows() -> u64 {
    let text = ["arp", "ndisc"]
        .map(|table| fs::read_to_string(format!("/proc/net/stat/{table}_cache")).unwrap())
        .concat();
    let last = text.lines().filter_map(|line| line.split_whitespace().last());
    last.filter_map(|count| u64::from_str_radix(count, 16).ok()).sum()
}

#[test]
#[ignore = "changes limits of the whole machine: cargo xtask kernels"]
fn hosts_beyond_the_neighbour_table_are_unwatched_until_the_unit_raises_its_limits() {
    require_emulator();
    set_default_limits();
    let net = flat();
    let mut addresses = String::new();
    for host in 0x400..0x600 {
        let _ = writeln!(addresses, "addr add 2001:db8::{host:x}/128 dev {WIRE} nodad");
    }
    let batch = tempfile::NamedTempFile::new().unwrap();
    fs::write(batch.path(), addresses).unwrap();
    net.fleet.ip(&format!("-batch {}", batch.path().display()));
    let _server = net.fleet.enter(|| TcpListener::bind("0.0.0.0:80").unwrap());
    let config = "\
        - {name: lan, targets: [198.19.0.0/22, 198.19.4.0/23, '2001:db8::400/119']}\n\
        - {name: servers, probe: tcp, port: 80, targets: [198.19.8.0/27]}";
    let before = overflows();
    let daemon = Daemon::run(&net.monitor, &format!("{SLOW}{config}"));
    let scrape = until(&daemon, "the other hosts are unwatched", |scrape| {
        assert_eq!(overflows(), before);
        let scope = [("scope", "unwatched=unreachable")];
        scrape.targets("up") == 922 + 461 && scrape.sum("heartprobe_incident_affected", &scope) > 0
    });
    assert_eq!(scrape.changes_to("dead"), 0);

    fs::write(limit_file("ipv6"), "500000").unwrap();
    raise_limits();
    let limits = ["ipv4", "ipv6"].map(|family| fs::read_to_string(limit_file(family)).unwrap());
    assert_eq!(limits, ["131072\n", "500000\n"]);
    until(&daemon, "all are up", |scrape| scrape.targets("up") == 1_022 + 510 + 512 + 30);
}

#[test]
#[ignore = "changes limits of the whole machine: cargo xtask kernels"]
fn neighbour_table_that_others_have_filled_causes_no_death() {
    require_emulator();
    set_default_limits();
    let net = flat();
    net.monitor.sysctl(&format!("net/ipv4/neigh/{WIRE}/base_reachable_time_ms"), "900000");
    let _server = net.fleet.enter(|| TcpListener::bind("0.0.0.0:80").unwrap());
    let other = net.monitor.enter(|| std::net::UdpSocket::bind("0.0.0.0:0").unwrap());
    // The test itself needs 127.0.0.1.
    net.monitor.ip("neigh replace 0.0.0.0 dev lo lladdr 0:0:0:0:0:0 nud permanent");
    for host in 0..1_100 {
        let _ = other.send_to(&[], format!("198.19.{}.{}:9", host / 200, host % 200 + 1));
    }
    let config = "groups: [{name: servers, probe: tcp, port: 80, targets: [198.19.8.0/27]}]";
    let daemon = Daemon::run(&net.monitor, config);
    let is_judged = |scrape: &Scrape| scrape.targets("unknown") + scrape.targets("dead") > 20;
    assert_eq!(daemon.until("most are judged", WITHIN, is_judged).changes_to("dead"), 0);
    daemon.until_logged("the neighbour table of this machine is full");
}

#[test]
#[ignore = "changes limits of the whole machine: cargo xtask kernels"]
fn unresolved_neighbours_do_not_fill_the_buffers_of_an_ordinary_user() {
    require_emulator();
    raise_limits();
    // An eighth of the default, so that the emulator needs fewer pings.
    let set_buffer = |bytes| fs::write("/proc/sys/net/core/wmem_max", bytes).unwrap();
    set_buffer("26624");
    let mut with_raw_sockets = Command::new("/sbin/setpriv");
    with_raw_sockets
        .args(["--reuid=65534", "--inh-caps=+net_raw", "--ambient-caps=+net_raw"])
        .arg(heartprobe().get_program());
    for (program, groups) in [(heartprobe_as_nobody(), "0 65535"), (with_raw_sockets, "1 0")] {
        let net = flat();
        net.monitor.sysctl("net/ipv4/ping_group_range", groups);
        // Pings wait for 15 s, so that a rate which the emulator can send fills the buffers.
        for family in ["ipv4", "ipv6"] {
            net.monitor.sysctl(&format!("net/{family}/neigh/{WIRE}/retrans_time_ms"), "5000");
        }
        let config = "\
            - {name: live, targets: [198.19.0.0/27, '2001:db8::2']}\n\
            - {name: empty, targets: [198.18.64.0/24, '2001:db8:2::/120']}";
        let daemon = Daemon::run_by(program, &net.monitor, &format!("{SLOW}{config}"));
        let errors = |scrape: &Scrape| scrape.sum("heartprobe_send_errors_total", &[]);
        let scrape = until(&daemon, "the empty addresses are dead", |scrape| {
            scrape.targets("dead") == 254 + 256 || errors(scrape) > 0
        });
        assert_eq!(
            (errors(&scrape), scrape.targets("up")),
            (0, 31),
            "{:?}",
            daemon.lines_with("cannot send")
        );
    }
    set_buffer("212992");
}

#[test]
fn vacant_addresses_take_turns_unless_the_kernel_learns_of_them() {
    require_root!();
    let net = flat();
    let config = |interval| {
        format!(
            "defaults: {{probe: icmp, interval: {interval}, timeout: 100ms, late_after: 100ms}}\n\
             groups: [{{name: lan, targets: [198.18.0.2, 198.18.64.0/25, '2001:db8:2::/121']}}]"
        )
    };
    // As many pings as in five minutes at the later interval.
    let daemon = Daemon::run(&net.monitor, &config("100ms"));
    let rounds = |scrape: &Scrape| scrape.pings("198.18.0.2").unwrap_or(0);
    daemon.until("the time to boot is over", WITHIN, |scrape| rounds(scrape) > 130);
    daemon.configure(&config("3s"));
    daemon.reload_and_wait();
    let before = daemon.scrape();
    let after_rounds = |count| {
        daemon.until("more rounds", WITHIN, |scrape| rounds(scrape) >= rounds(&before) + count)
    };
    let pings = |scrape: &Scrape| scrape.sum("heartprobe_target_pings_total", &[]);
    let sent = pings(&after_rounds(3)) - pings(&before);
    assert!((10..100).contains(&sent), "{sent} pings to 254 vacant addresses");

    for host in 1..=8 {
        let address = format!("198.18.64.{}", 15 * host);
        net.fleet.ip(&format!("addr add {address}/32 dev {WIRE}"));
        // The new host asks for the monitor's address.
        net.fleet.ip(&format!("neigh flush dev {WIRE}"));
        let socket = net.fleet.enter(|| std::net::UdpSocket::bind((&*address, 0)).unwrap());
        socket.send_to(&[], "198.18.0.1:9").unwrap();
    }
    assert_eq!(after_rounds(7).targets("up"), 9);
}
