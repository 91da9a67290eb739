//! What Linux itself does to pings, pongs and beats: VLANs by 8021q; bonds; delay, loss and duplicates by netem.
//!
//! Not every kernel has these modules. `cargo xtask kernels` runs the tests on kernels that do.

use std::time::Duration;

use heartprobe_tests::{
    bpf::xdp_mode,
    daemon::{Daemon, heartprobe},
    metrics::Scrape,
    net::{Net, WIRE},
    process::{Process, poll},
    require_root,
};

/// Sixteen hosts that one reflector answers for.
const HOSTS: &str = "198.19.0.0/28";

/// An emulated machine is some ten times slower than a real one.
const WITHIN: Duration = Duration::from_secs(30);

/// Returns a monitor that gives an emulated machine the time to answer.
fn config(xdp: &str) -> String {
    format!(
        "xdp: {xdp}\n\
         services: {{auto: true}}\n\
         defaults: {{interval: 500ms, timeout: 450ms, late_after: 400ms, critical_after: 20, dead_after: 30}}\n\
         groups: [{{name: test, targets: [{HOSTS}]}}]\n"
    )
}

/// Starts a command on the fleet's side.
fn start(net: &Net, arguments: &str) -> Process {
    Process::start(&net.fleet, heartprobe().args(arguments.split(' ')))
}

fn until_all_are_up(daemon: &Daemon<'_>) {
    daemon.until("all are up", WITHIN, |scrape| {
        let all = scrape.all("heartprobe_target_up", &[]).count() as u64;
        all > 0 && scrape.sum("heartprobe_target_up", &[]) == all
    });
}

/// Checks that an engine is in use, and that its pings are answered: otherwise half of them would be missed.
fn assert_no_ping_is_missed(daemon: &Daemon<'_>, engine: &str) {
    let count = |scrape: &Scrape, name| scrape.sum(name, &[]);
    let before = daemon.scrape();
    let after = daemon.until("50 more pongs", WITHIN, |scrape| {
        let pongs = "heartprobe_target_pongs_total";
        count(scrape, pongs) >= count(&before, pongs) + 50
    });
    assert_eq!(after.sum("heartprobe_engine_info", &[("transmit", engine)]), 1);
    let missed = "heartprobe_pings_missed_total";
    assert!(count(&after, missed) - count(&before, missed) < 14, "{}", daemon.log());
    assert_eq!(daemon.lines_with("the pings from sockets between them"), [""; 0]);
}

#[test]
#[ignore = "needs the module bonding: see cargo xtask kernels"]
fn fleet_behind_a_bond_is_probed() {
    require_root!();
    let net = Net::new();
    for change in [
        "link add bond7 type bond mode active-backup",
        "link set hp0 down",
        "addr flush dev hp0",
        "link set hp0 master bond7",
        "link set bond7 up",
        "addr add 198.18.0.1/24 dev bond7",
        "route replace 198.19.0.0/16 via 198.18.0.2",
    ] {
        net.monitor.ip(change);
    }
    let is_up = || net.monitor.ip("link show bond7").contains("state UP").then_some(());
    poll(WITHIN, is_up).expect("the bond comes up");
    let _reflector = start(&net, "reflect");
    let daemon = Daemon::run(&net.monitor, &format!("engine: af-xdp\n{}", config("tc")));
    until_all_are_up(&daemon);
    assert_no_ping_is_missed(&daemon, "af-xdp");
}

#[test]
#[ignore = "needs the module 8021q: see cargo xtask kernels"]
fn fleet_in_a_vlan_is_probed() {
    require_root!();
    let with_xdp = "reflect --xdp hp0 --xdp-mode generic";
    for (xdp, engine, reflect) in [
        ("native", "socket", "reflect"),
        ("generic", "socket", with_xdp),
        ("tc", "af-xdp", "reflect"),
    ] {
        let net = Net::new();
        for (side, address) in [(&net.monitor, 1), (&net.fleet, 2)] {
            side.ip(&format!("link add link {WIRE} name vlan7 type vlan id 7"));
            side.ip(&format!("addr add 198.18.1.{address}/24 dev vlan7"));
            side.ip("link set vlan7 up");
        }
        net.monitor.ip("route replace 198.19.0.0/16 via 198.18.1.2");
        let _reflector = start(&net, reflect);
        let daemon = Daemon::run(&net.monitor, &format!("engine: {engine}\n{}", config(xdp)));
        until_all_are_up(&daemon);
        assert_eq!(xdp_mode(&net.monitor).as_deref().unwrap_or("tc"), xdp);
        assert_no_ping_is_missed(&daemon, engine);
        let _service = start(&net, "beat --to 198.18.1.1 --service job --interval 100ms");
        daemon.until("ten beats", WITHIN, |scrape| {
            scrape.sum("heartprobe_service_beats_total", &[]) >= 10
        });
    }
}

#[test]
#[ignore = "needs the module sch_netem: see cargo xtask kernels"]
fn lossy_line_is_measured_and_changes_no_verdict() {
    require_root!("tc");
    let net = Net::new();
    let _reflector = start(&net, "reflect");
    let daemon = Daemon::run(&net.monitor, &config("native"));
    until_all_are_up(&daemon);
    // Pongs overtake each other, as the delay of each is another.
    let line = "qdisc add dev hp0 root netem delay 150ms 100ms loss 20% duplicate 20%";
    net.fleet.run("tc", &line.split(' ').collect::<Vec<_>>());
    let counts = |scrape: &Scrape| {
        ["pings", "pongs"].map(|what| scrape.sum(&format!("heartprobe_target_{what}_total"), &[]))
    };
    let [pings, pongs] = counts(&daemon.scrape());
    let scrape =
        daemon.until("500 more pings", 2 * WITHIN, |scrape| counts(scrape)[0] >= pings + 500);
    let [more_pings, more_pongs] = counts(&scrape);
    let lost = 1.0 - (more_pongs - pongs) as f64 / (more_pings - pings) as f64;
    assert!((0.1..0.4).contains(&lost), "{lost} lost\n{}", daemon.log());
    assert!(scrape.fate("duplicate") > 10, "{}", daemon.metrics());
    for fate in ["forged", "malformed"] {
        assert_eq!(scrape.fate(fate), 0, "{fate}");
    }
    assert_eq!(scrape.changes_to("critical"), 0, "{}", daemon.log());
}
