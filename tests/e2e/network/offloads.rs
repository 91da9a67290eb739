//! The kernel may merge the datagrams of one flow into one packet before eBPF sees them.

use std::net::UdpSocket;

use heartprobe_tests::{
    config::{after, fleet},
    daemon::{Daemon, State},
    net::{Net, WIRE},
    peer::Host,
    require_root,
    service::Service,
};
use probe_common::{siphash::Key, wire::BEAT_PORT};

const HOST: &str = "198.19.0.1";

/// Far more than the invalid packets that eBPF passes on in one burst.
const PAIRS: u64 = 1_000;

/// Merges what arrives on the monitor's wire within 2 ms.
fn merge_by(net: &Net, feature: &str) {
    net.monitor.run("ethtool", &["-K", WIRE, "gro", "on", feature, "on"]);
    // Otherwise a veth bypasses GRO.
    net.fleet.run("ethtool", &["-K", WIRE, "tso", "off"]);
    let hold = format!(
        "mount -t sysfs none /sys && echo 2000000 > /sys/class/net/{WIRE}/gro_flush_timeout"
    );
    net.monitor.run("unshare", &["--mount", "sh", "-c", &hold]);
}

/// Returns how many datagrams the sockets in the monitor's namespace have read.
fn datagrams_read(net: &Net) -> u64 {
    let read = || std::fs::read_to_string("/proc/thread-self/net/snmp");
    let text = net.monitor.enter(read).unwrap();
    let line = text.lines().rfind(|line| line.starts_with("Udp: ")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn merged_heartbeats_reach_the_socket_unless_they_are_forged() {
    require_root!("ethtool", "unshare");
    for feature in ["rx-gro-list", "rx-udp-gro-forwarding"] {
        let net = Net::new();
        merge_by(&net, feature);
        let config = fleet(&[HOST]).replace("late_after:", "services: [web], late_after:");
        let _host = Host::start(&net.fleet, HOST);
        let daemon = Daemon::run(&net.monitor, &config);
        let sender = Service::of(HOST, "web").by_hand().start(&net.fleet);
        sender.beat();
        daemon.until_service(HOST, "web", State::Up, after(4));
        let send_pairs = |key: &Key| {
            net.fleet.enter(|| {
                for _ in 0..PAIRS {
                    // Each socket is a flow of its own.
                    let socket = UdpSocket::bind((HOST, 0)).unwrap();
                    for beat in [(); 2].map(|()| sender.withhold().encode(key).to_bytes()) {
                        socket.send_to(&beat, ("198.18.0.1", BEAT_PORT)).unwrap();
                    }
                }
            });
        };
        let before = datagrams_read(&net);
        send_pairs(&Key::default());
        // eBPF consumes the beats that were not merged. GRO reorders the flows, so some beats are
        // too old for their session.
        let scrape = daemon.until(feature, after(4), |scrape| {
            datagrams_read(&net) > before + PAIRS
                && scrape.beats("ok") + scrape.beats("stale") > PAIRS
        });
        assert_eq!(scrape.beats("malformed"), 0);

        // Only eBPF sees a pair as one packet, and counts it as malformed when it drops it.
        daemon.until("forged pairs are dropped", after(4), |scrape| {
            send_pairs(&Key::from_bytes([9; 16]));
            scrape.beats("malformed") > 0
        });
    }
}
