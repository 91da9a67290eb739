//! Tables of the kernel that a fleet can fill: conntrack and neighbours. Their limits belong to the whole machine, so no test
//! changes them.

use std::{fs, process::Command};

use heartprobe_tests::{
    config::{SLACK, fleet},
    daemon::{Daemon, State, folder, heartprobe},
    net::{Net, WIRE},
    process::Process,
    require_root,
};

fn check_config(net: &Net, mut program: Command, config: &str) -> String {
    let file = tempfile::NamedTempFile::new().expect("room for a file");
    fs::write(file.path(), config).expect("room for a file");
    program.args(["check-config", "--config.file"]).arg(file.path());
    let mut process = Process::start(&net.monitor, &mut program);
    assert_eq!(process.exit(30 * SLACK).code(), Some(0), "{}", process.stderr());
    process.stdout()
}

#[test]
fn small_conntrack_table_is_named() {
    require_root!("nft", "unshare");
    let net = Net::new();
    let limit = tempfile::NamedTempFile::new().unwrap();
    fs::write(limit.path(), "900\n").unwrap();
    let with_limit = || {
        let mount = "mount --bind \"$0\" /proc/sys/net/netfilter/nf_conntrack_max && exec \"$@\"";
        let mut program = Command::new("unshare");
        program.args(["--mount", "sh", "-c", mount]).arg(limit.path());
        program.arg(heartprobe().get_program());
        program
    };
    let config = format!("engine: socket\nsource_ports: 4\n{}", fleet(&["198.18.64.0/25"]));
    // Loads the module, and tracks nothing yet.
    net.fleet.run("nft", &["table ip t { chain c { ct state new accept; }; }"]);
    let said = check_config(&net, with_limit(), &config);
    assert!(!said.contains("conntrack"), "{said}");

    let rule = "table ip t { chain c { type filter hook input priority 0; ct state established accept; }; }";
    net.monitor.run("nft", &[rule]);
    let warning = "may need 504 entries of the conntrack table, which holds 900";
    let said = check_config(&net, with_limit(), &config);
    assert!(said.contains(warning) && said.contains("notrack"), "{said}");
    let daemon = Daemon::run_by(with_limit(), &net.monitor, &config);
    daemon.logged_once(warning);

    daemon.until_state("198.18.64.1", State::Dead);
    fs::write(limit.path(), "100\n").unwrap();
    let rule =
        "table ip full { chain c { type filter hook output priority 0; udp dport 4862 drop; }; }";
    net.monitor.run("nft", &[rule]);
    daemon.until_logged("the conntrack table of this machine is full");
}

#[test]
fn small_neighbour_table_is_named() {
    require_root!();
    let limit = fs::read_to_string("/proc/sys/net/ipv6/neigh/default/gc_thresh3").unwrap();
    let limit: u32 = limit.trim().parse().unwrap();
    let length = 128 - (limit + 2).next_power_of_two().ilog2();
    // So seldom that the table stays nearly empty.
    let config =
        format!("groups: [{{name: link, interval: 1h, targets: [\"2001:db8:3::/{length}\"]}}]");
    let net = Net::new();
    net.monitor.ip("route add 2001:db8:3::/64 via 2001:db8::2");
    let said = check_config(&net, heartprobe(), &config);
    assert!(!said.contains("neighbour"), "behind a router: {said}");

    net.monitor.ip(&format!("route replace 2001:db8:3::/64 dev {WIRE}"));
    let warning = format!("on this machine's own links, and the neighbour table holds {limit}");
    let said = check_config(&net, heartprobe(), &config);
    assert!(said.contains(&warning) && said.contains("net.ipv6.neigh"), "{said}");
    // Half a million targets on some machines.
    Daemon::run_measured(heartprobe(), true, folder(), &net.monitor, &config).logged_once(&warning);
}
