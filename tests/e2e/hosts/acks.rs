//! Acks from eBPF equal those from the socket, and end when the monitor stops working.

use std::{
    net::{IpAddr, UdpSocket},
    time::Duration,
};

use heartprobe_tests::{
    daemon::{Daemon, folder},
    net::Net,
    process::poll,
    require_root,
};
use probe_common::{
    beat::{BeatFate, SOCKET_ACK_PERIOD},
    siphash::{Key, identity},
    wire::{BEAT_PORT, LEN, Message, Packet},
};
use rustix::process::Signal;

/// Long enough for an emulated machine.
const WITHIN: Duration = Duration::from_secs(30);

const OLD_KEY: Key = Key::from_bytes([0x11; 16]);
const NEW_KEY: Key = Key::from_bytes([0x22; 16]);

/// The host, its neighbour and the monitor.
type Addresses = [&'static str; 3];
const IPV4: Addresses = ["198.19.0.1", "198.19.0.2", "198.18.0.1"];
const IPV6: Addresses = ["2001:db8:1::1", "2001:db8:1::2", "2001:db8::1"];

const AT_TC: &str = "engine: af-xdp\nxdp: tc";
const AT_XDP: &str = "engine: af-xdp\nxdp: native";

fn config(top: &str, host: &str, session: &str) -> String {
    format!(
        "{top}\nkeys: {{current: new, previous: old}}
defaults: {{probe: icmp, session_timeout: {session}, beats_from: target}}
groups: [{{name: web, services: [app], targets: ['{host}']}}]\n"
    )
}

fn start<'a>(net: &'a Net, top: &str, host: &str) -> Daemon<'a> {
    let files = folder();
    for (name, digit) in [("old", "1"), ("new", "2")] {
        std::fs::write(files.path().join(name), digit.repeat(32)).unwrap();
    }
    let daemon = Daemon::run_in(files, &net.monitor, &config(top, host, "3h"));
    daemon.until_logged_times("timed by eBPF", 1, WITHIN);
    daemon.until("the service is known", WITHIN, |scrape| {
        scrape.service("state", host, "app").is_some()
    });
    daemon
}

/// A service that sends each heartbeat by hand.
struct Sender<'a> {
    net: &'a Net,
    socket: UdpSocket,
    key: Key,
    last: Message,
}

impl<'a> Sender<'a> {
    fn new(net: &'a Net, host: &str, monitor: &str) -> Self {
        let [from, to] = [host, monitor].map(|ip| ip.parse::<IpAddr>().unwrap());
        let socket = net.fleet.enter(|| UdpSocket::bind((from, 0))).unwrap();
        socket.connect((to, BEAT_PORT)).unwrap();
        let beat = Message::beat(identity(host), identity("app"), 0, SOCKET_ACK_PERIOD, 0);
        Self { net, socket, key: OLD_KEY, last: Message { boot: 7, ..beat }.with_details() }
    }

    fn next(&mut self) -> Message {
        self.last.seq += 1;
        self.last.time += 1 << 20;
        self.last
    }

    fn send(&self, beat: Message, key: &Key) {
        self.socket.send(&beat.encode(key).to_bytes()).unwrap();
    }

    fn receive(&self, within: Duration) -> Option<Packet> {
        let mut bytes = [0; 2 * LEN];
        self.socket.set_read_timeout(Some(within)).unwrap();
        let length = self.socket.recv(&mut bytes).ok()?;
        Some(Packet::from_bytes(&bytes[..length]).unwrap())
    }

    /// Checks the answer to a heartbeat, and returns whether it bypassed the monitor's sockets.
    #[track_caller]
    fn exchange(&self, beat: Message, answer: Message) -> bool {
        let before = self.datagrams_read();
        self.send(beat, &self.key);
        assert_eq!(self.receive(WITHIN), Some(answer.encode(&self.key)));
        self.datagrams_read() == before
    }

    /// Sends the next heartbeat, and returns whether eBPF acknowledged it.
    #[track_caller]
    fn beat(&mut self) -> bool {
        let beat = self.next();
        self.exchange(beat, ack(beat))
    }

    /// Beats until the acks take this path, and the socket's turn is not near.
    #[track_caller]
    fn until_acked_by(&mut self, is_ebpf: bool) {
        let three_in_a_row = || {
            let is_steady = (0..3).all(|_| self.beat() == is_ebpf);
            (is_steady && self.last.seq % SOCKET_ACK_PERIOD < SOCKET_ACK_PERIOD - 4).then_some(())
        };
        poll(WITHIN, three_in_a_row).expect("the acks take that path");
    }

    /// Returns `InDatagrams` of UDP in the monitor's namespace, for both address families.
    fn datagrams_read(&self) -> [String; 2] {
        [("snmp", "Udp: "), ("snmp6", "Udp6InDatagrams")].map(|(file, name)| {
            let read = || std::fs::read_to_string(format!("/proc/thread-self/net/{file}"));
            let text = self.net.monitor.enter(read).unwrap();
            let line = text.lines().rfind(|line| line.starts_with(name)).unwrap();
            line.split_whitespace().nth(1).unwrap().to_owned()
        })
    }
}

fn ack(beat: Message) -> Message {
    beat.ack_expecting(3_600_000, 10_800_000)
}

#[test]
fn both_paths_give_the_same_answers() {
    require_root!();
    for (top, [host, neighbour, monitor]) in [("", IPV4), (AT_TC, IPV6), (AT_XDP, IPV4)] {
        eprintln!("{top:?}");
        let net = Net::new();
        let is_ebpf = !top.is_empty();
        let daemon = start(&net, top, host);
        let mut sender = Sender::new(&net, host, monitor);
        sender.until_acked_by(is_ebpf);
        let first = sender.last;
        let plain = sender.next().with_ack(true);
        assert_eq!(sender.exchange(plain, plain.ack()), is_ebpf);
        assert!(!sender.exchange(first, ack(first)), "a repeat");

        // An answer to one of these would arrive before the refusal below.
        let next = sender.next();
        let other = Sender::new(&net, neighbour, monitor);
        sender.send(next, &Key::default());
        other.send(next, &OLD_KEY);
        let unknown = Message { sent: 1, ..next };
        sender.exchange(unknown, unknown.refusal(BeatFate::Stranger));
        assert_eq!(other.receive(Duration::from_millis(100)), None);

        sender.last.seq += 100;
        assert!(!sender.beat(), "a gap");
        sender.until_acked_by(is_ebpf);
        let stale = |replay: Message, time| Message { time, ..replay.refusal(BeatFate::Stale) };
        sender.exchange(first, stale(first, sender.last.time));
        let of_old_sender = sender.next();
        sender.last.epoch += SOCKET_ACK_PERIOD;
        assert!(!sender.beat(), "a new sender");
        sender.exchange(of_old_sender, stale(of_old_sender, sender.last.time));

        for (key, old_senders) in [(OLD_KEY, 1), (NEW_KEY, 0), (OLD_KEY, 1)] {
            sender.key = key;
            sender.until_acked_by(is_ebpf);
            let counted = daemon.scrape().count("heartprobe_previous_key_senders", &[]);
            assert_eq!(counted, Some(old_senders));
        }
        daemon.until("an ack for each heartbeat and the repeat", WITHIN, |scrape| {
            scrape.count("heartprobe_acks_total", &[]) == Some(scrape.beats("ok") + 1)
        });

        daemon.reload(&config(top, host, "1h"));
        let tells_new_timeout = || {
            let beat = sender.next();
            sender.send(beat, &sender.key);
            let answer = sender.receive(WITHIN)?.message().unwrap();
            (answer == beat.ack_expecting(1_200_000, 3_600_000)).then_some(())
        };
        poll(WITHIN, tells_new_timeout).expect("the acks follow the reload");
    }
}

#[test]
fn hung_or_killed_monitor_sends_no_ack_after_its_lease() {
    /// The documented lease, and as much again for the signal to arrive.
    const LEASE: Duration = Duration::from_secs(2);
    require_root!();
    let [host, _, monitor] = IPV4;
    for (top, signal) in [(AT_XDP, Signal::STOP), (AT_TC, Signal::KILL)] {
        let net = Net::new();
        let daemon = start(&net, top, host);
        let mut sender = Sender::new(&net, host, monitor);
        sender.until_acked_by(true);
        daemon.signal(signal);
        std::thread::sleep(LEASE);
        let beat = sender.next();
        sender.send(beat, &sender.key);
        assert_eq!(sender.receive(LEASE), None, "{signal:?}");
        if signal == Signal::STOP {
            daemon.signal(Signal::CONT);
            assert_eq!(sender.receive(WITHIN), Some(ack(beat).encode(&sender.key)));
            sender.until_acked_by(true);
        }
    }
}

#[test]
#[ignore = "needs the module 8021q: see cargo xtask kernels"]
fn acks_keep_their_vlan() {
    require_root!();
    let net = Net::new();
    let [host, ..] = IPV4;
    for (side, address) in [(&net.monitor, 1), (&net.fleet, 2)] {
        side.ip("link add link hp0 name vlan7 type vlan id 7");
        side.ip(&format!("addr add 198.18.1.{address}/24 dev vlan7"));
        side.ip("link set vlan7 up");
    }
    net.monitor.ip("route replace 198.19.0.0/16 via 198.18.1.2");
    // The fleet drops an ack that arrives without the tag.
    net.fleet.sysctl("net/ipv4/conf/all/rp_filter", "1");
    net.fleet.sysctl("net/ipv4/conf/hp0/rp_filter", "1");
    for top in [AT_XDP, AT_TC] {
        let _daemon = start(&net, top, host);
        Sender::new(&net, host, "198.18.1.1").until_acked_by(true);
    }
}
