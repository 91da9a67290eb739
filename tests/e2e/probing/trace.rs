//! Where the path to a dead host ends, found out without privileges.

use std::time::Duration;

use heartprobe_tests::{
    config::fleet,
    daemon::{Daemon, State, heartprobe_as_nobody},
    net::{Namespace, Net},
    peer::Host,
    process::poll,
    require_root,
};

/// Two addresses of the host behind three routers: one is pinged by us, the other by ICMP.
const HOSTS: [&str; 2] = ["198.18.102.2", "198.18.102.3"];

const END: &str = "the path ends after 198.18.0.2, hop 1 of 4; when the path worked, the next hop was 198.18.100.2";

/// Enough for the sweeps of both hosts.
const SWEPT: Duration = Duration::from_secs(20);

/// How many pings ended at this router because of their TTL.
fn expired(router: &Namespace) -> Option<u64> {
    let counters = router.run("cat", &["/proc/net/snmp"]);
    let mut lines = counters.lines().filter(|line| line.starts_with("Icmp:"));
    let names = lines.next()?.split_whitespace();
    let mut named = names.zip(lines.next()?.split_whitespace());
    let (_, count) = named.find(|(name, _)| *name == "OutTimeExcds")?;
    count.parse().ok()
}

#[test]
fn dead_host_has_the_end_of_its_path_in_the_reason() {
    require_root!();
    let net = Net::new();
    let [second, third, host] = net.behind_routers();
    host.ip(&format!("addr add {}/24 dev hp0", HOSTS[1]));
    net.monitor.sysctl("net/ipv4/ping_group_range", "0 2147483647");
    let _reflector = Host::start(&host, HOSTS[0]);
    let config =
        format!("{}  - {{name: bare, probe: icmp, targets: [{}]}}\n", fleet(&HOSTS[..1]), HOSTS[1]);
    let daemon = Daemon::run_by(heartprobe_as_nobody(), &net.monitor, &config);
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
    // The path is looked up while it works: after the last router only the host is left.
    poll(SWEPT, || expired(&third).filter(|&count| count > 0)).expect("the path is looked up");
    daemon.holds(HOSTS[0], State::Up, 4);

    second.sysctl("net/ipv4/ip_forward", "0");
    for host in HOSTS {
        daemon.until_state(host, State::Dead);
    }
    for host in HOSTS {
        let told = || {
            let lines = daemon.lines_with(END);
            lines.into_iter().find(|line| line.contains(host))
        };
        poll(SWEPT, told).unwrap_or_else(|| panic!("{host}: no path\n{}", daemon.log()));
    }
    for page in ["targets", "events"] {
        let page = daemon.get(&format!("/api/v1/{page}")).expect("it answers");
        assert_eq!(page.body.matches(END).count(), 2, "{}", page.body);
    }
    for host in HOSTS {
        daemon.holds(host, State::Dead, 1);
    }
    second.sysctl("net/ipv4/ip_forward", "1");
    for host in HOSTS {
        daemon.until_state(host, State::Up);
    }
}
