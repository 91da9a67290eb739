//! One monitor with four uplinks: WireGuard, a VLAN, a bond and a VRF. Each test restarts one of
//! these devices three times, and then cuts it while a host dies behind the next one. `fping` is
//! the reference for who can be reached.
//!
//! `cargo xtask kernels` runs these tests on kernels that have the modules.

use std::{collections::BTreeSet, process::Command, thread, time::Duration};

use heartprobe_tests::{
    daemon::{Daemon, State, folder},
    net::{Namespace, Net, WIRE},
    peer::Host,
    process::eventually,
    require_root,
    service::{Sender, Service},
};
use serde_json::Value;
use tempfile::TempDir;

/// An emulated machine is some ten times slower than a real one.
const WITHIN: Duration = Duration::from_secs(90);

/// How long a device stays away: longer than a host or a service needs to die.
const ABSENCE: Duration = Duration::from_secs(14);

const DEFAULTS: &str = "defaults: {interval: 2s, timeout: 1500ms, late_after: 1500ms, \
                        session_timeout: 10s, incident_after: 0s}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Device {
    WireGuard = 1,
    Vlan,
    Bond,
    Vrf,
}

const DEVICES: [Device; 4] = [Device::WireGuard, Device::Vlan, Device::Bond, Device::Vrf];

/// A device of the monitor, the wire below it, and the far end with three hosts.
struct Uplink {
    device: Device,
    monitor: Namespace,
    far: Namespace,
    keys: TempDir,
    /// The service of the first host asks for acks.
    hosts: Vec<(Host, Sender)>,
}

impl Uplink {
    fn new(monitor: &Namespace, device: Device) -> Self {
        let number = device as u8;
        let mut uplink = Self {
            device,
            monitor: monitor.clone(),
            far: monitor.attach(&format!("wire{number}")),
            keys: folder(),
            hosts: Vec::new(),
        };
        uplink.set_up_far_end();
        uplink.create();
        for (host, address) in uplink.addresses().iter().enumerate() {
            uplink.far.ip(&format!("addr add {address}/32 dev lo"));
            let service = Service::of(address, "web").every(Duration::from_secs(1));
            let service = if host == 0 { service.with_acks() } else { service };
            let sender = service.start_to(&uplink.far, &format!("198.18.{number}.1"));
            uplink.hosts.push((Host::start(&uplink.far, address), sender));
        }
        uplink
    }

    fn name(&self) -> String {
        format!("{:?}", self.device).to_lowercase()
    }

    /// `ip` would take `vrf` and `bond` for keywords.
    fn interface(&self) -> String {
        format!("{}7", self.name())
    }

    fn addresses(&self) -> [String; 3] {
        [1, 2, 3].map(|host| format!("198.19.{}.{host}", self.device as u8))
    }

    fn group(&self) -> String {
        let name = self.name();
        let targets = self.addresses().join(", ");
        let bound = match self.device {
            Device::Vrf => format!(", source_interface: {}", self.interface()),
            _ => String::new(),
        };
        format!("- {{name: {name}, targets: [{targets}], services: [web]{bound}}}\n")
    }

    /// Runs shell commands, in which `$dev` is the device, `$wire` the monitor's end of the wire,
    /// and `$n` the number of the uplink.
    fn run(&self, side: &Namespace, commands: &str) {
        let number = self.device as u8;
        let keys = self.keys.path().display();
        // BusyBox's shell has an `ip` of its own, which lacks these devices.
        let script = format!(
            "set -e; umask 077; cd {keys}; ip=$(which ip); dev={}; wire=wire{number}; n={number}\n{commands}",
            self.interface()
        );
        side.run("sh", &["-c", &script]);
    }

    fn set_up_far_end(&self) {
        let commands = match self.device {
            Device::WireGuard => {
                self.run(&self.monitor, "$ip addr add 198.18.100.1/24 dev $wire");
                format!(
                    "for side in near far; do wg genkey >$side; wg pubkey <$side >$side.pub; done
                     $ip addr add 198.18.100.2/24 dev {WIRE}
                     $ip link add $dev type wireguard
                     wg set $dev listen-port 51820 private-key far peer $(cat near.pub) \
                       allowed-ips 198.18.$n.1/32 endpoint 198.18.100.1:51820"
                )
            }
            Device::Vlan => format!("$ip link add link {WIRE} name $dev type vlan id 7"),
            Device::Bond | Device::Vrf => format!("dev={WIRE}"),
        };
        let address = "$ip addr add 198.18.$n.2/24 dev $dev; $ip link set $dev up";
        self.run(&self.far, &format!("{commands}\n{address}"));
    }

    fn create(&self) {
        let commands = match self.device {
            Device::WireGuard => {
                "$ip link add $dev type wireguard
                 wg set $dev listen-port 51820 private-key near peer $(cat far.pub) \
                   allowed-ips 198.18.$n.2/32,198.19.$n.0/24 endpoint 198.18.100.2:51820"
            }
            Device::Vlan => "$ip link add link $wire name $dev type vlan id 7",
            Device::Bond => {
                "$ip link add $dev type bond mode active-backup miimon 100
                 $ip link set $wire down
                 $ip link set $wire master $dev"
            }
            Device::Vrf => {
                "$ip link add $dev type vrf table 7
                 $ip link set $dev up
                 $ip link set $wire master $dev
                 dev=$wire table='table 7'"
            }
        };
        let route = "$ip addr replace 198.18.$n.1/24 dev $dev
                     $ip link set $dev up
                     $ip route replace 198.19.$n.0/24 via 198.18.$n.2 $table";
        self.run(&self.monitor, &format!("{commands}\n{route}"));
    }

    fn delete(&self) {
        self.run(&self.monitor, "$ip link del $dev");
    }

    /// Pulls the cable. A tunnel has none, so it is switched off.
    fn cut(&self) {
        match self.device {
            Device::WireGuard => self.run(&self.monitor, "$ip link set $dev down"),
            _ => self.run(&self.far, &format!("$ip link set {WIRE} down")),
        }
    }

    /// Switches the last host off, and returns its address.
    fn kill_host(&mut self) -> String {
        let [.., address] = self.addresses();
        self.hosts.pop();
        self.far.ip(&format!("addr del {address}/32 dev lo"));
        address
    }

    /// Returns the hosts that answer `fping`.
    fn alive(&self) -> Vec<String> {
        let mut fping = Command::new("fping");
        fping.args(["-a", "-r", "2", "-B", "1", "-t", "1000"]);
        if self.device == Device::Vrf {
            fping.args(["-I", &self.interface()]);
        }
        let output = self.monitor.enter(|| fping.args(self.addresses()).output());
        let alive = String::from_utf8(output.unwrap().stdout).unwrap();
        alive.lines().map(str::to_owned).collect()
    }
}

/// Waits until the hosts behind `away` are `unknown`, the `dead` one is dead, and all others and
/// their services are up. Then checks that `fping` reaches exactly the hosts that are up.
#[track_caller]
fn assert_verdicts(daemon: &Daemon<'_>, uplinks: &[Uplink], away: Option<Device>, dead: &str) {
    let expected = uplinks.iter().flat_map(|uplink| {
        uplink.addresses().map(|host| match host {
            _ if Some(uplink.device) == away => (host, State::Unknown),
            _ if host == dead => (host, State::Dead),
            _ => (host, State::Up),
        })
    });
    let expected: Vec<_> = expected.collect();
    let mut wrong = Vec::new();
    let is_settled = eventually(WITHIN, || {
        thread::sleep(Duration::from_millis(500));
        let scrape = daemon.scrape();
        let seen = |host| (scrape.state(host), scrape.service_state(host, "web"));
        let differences = expected.iter().filter_map(|(host, state)| {
            let (of_host, of_service) = seen(host);
            let is_right =
                of_host == Some(*state) && (*state != State::Up || of_service == of_host);
            (!is_right).then(|| format!("{host} is {of_host:?} with {of_service:?}, not {state:?}"))
        });
        wrong = differences.collect();
        wrong.is_empty()
    });
    assert!(is_settled, "without {away:?}: {wrong:#?}\n{}", daemon.log());

    let up = expected.into_iter().filter(|(_, state)| *state == State::Up);
    let up: BTreeSet<_> = up.map(|(host, _)| host).collect();
    assert_eq!(up, uplinks.iter().flat_map(Uplink::alive).collect());

    let events = daemon.json("events?limit=1000");
    assert!(events["next"].is_null(), "too many events\n{}", daemon.log());
    let is_false = |event: &&Value| {
        (event["to"] == "dead" || event["to"] == "zombie") && event["target"] != dead
    };
    let events = events["events"].as_array().unwrap();
    let false_deaths: Vec<_> = events.iter().filter(is_false).collect();
    assert!(false_deaths.is_empty(), "{false_deaths:#?}\n{}", daemon.log());
}

fn restart_and_cut(device: Device) {
    let net = Net::new();
    // Its routes would lead to the hosts while their device is away.
    net.unplug();
    let monitor = net.monitor;
    let mut uplinks = DEVICES.map(|device| Uplink::new(&monitor, device));
    monitor.sysctl("net/ipv4/udp_l3mdev_accept", "1");
    let groups: String = uplinks.iter().map(Uplink::group).collect();
    let daemon = Daemon::run(&monitor, &format!("{DEFAULTS}\ngroups:\n{groups}"));
    assert_verdicts(&daemon, &uplinks, None, "");

    let own = device as usize - 1;
    let next = device as usize % DEVICES.len();
    for _ in 0..3 {
        uplinks[own].delete();
        thread::sleep(ABSENCE);
        assert_verdicts(&daemon, &uplinks, Some(device), "");
        uplinks[own].create();
        assert_verdicts(&daemon, &uplinks, None, "");
    }
    let acks = uplinks.each_ref().map(|uplink| uplink.hosts[0].1.acks());
    // Acks are routed by the main table, so none reaches the VRF. `docs/reference/probes.md` says so.
    let acked = uplinks.iter().zip(acks);
    for (uplink, before) in acked.filter(|(uplink, _)| uplink.device != Device::Vrf) {
        let is_acked = eventually(WITHIN, || uplink.hosts[0].1.acks() > before);
        assert!(is_acked, "no ack through {}\n{}", uplink.name(), daemon.log());
    }

    uplinks[own].cut();
    let dead = uplinks[next].kill_host();
    thread::sleep(ABSENCE);
    assert_verdicts(&daemon, &uplinks, Some(device), &dead);
    let is_reported = eventually(WITHIN, || {
        let incidents = daemon.json("incidents");
        let mut open = incidents["incidents"].as_array().unwrap().iter();
        open.any(|open| open["kind"] == "down" && open.to_string().contains(&dead))
    });
    assert!(is_reported, "no incident for {dead}\n{}", daemon.log());
}

#[test]
#[ignore = "needs the modules of four devices: see cargo xtask kernels"]
fn wireguard_restarts_kill_nothing_and_its_outage_hides_no_death() {
    require_root!("fping", "wg");
    restart_and_cut(Device::WireGuard);
}

#[test]
#[ignore = "needs the modules of four devices: see cargo xtask kernels"]
fn vlan_restarts_kill_nothing_and_its_outage_hides_no_death() {
    require_root!("fping", "wg");
    restart_and_cut(Device::Vlan);
}

#[test]
#[ignore = "needs the modules of four devices: see cargo xtask kernels"]
fn bond_restarts_kill_nothing_and_its_outage_hides_no_death() {
    require_root!("fping", "wg");
    restart_and_cut(Device::Bond);
}

#[test]
#[ignore = "needs the modules of four devices: see cargo xtask kernels"]
fn vrf_restarts_kill_nothing_and_its_outage_hides_no_death() {
    require_root!("fping", "wg");
    restart_and_cut(Device::Vrf);
}
