//! The simulated fleet: its addresses, its connections to the monitors, and their configuration.
//!
//! The veth pair has one queue per CPU, and the fleet takes frames in batches of 50 µs. Up to
//! 131,072 hosts have addresses from `198.18.0.0/15`, larger fleets from `10.0.0.0/12`, and IPv6
//! hosts from `2001:db8:1::/108`.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket},
};

use heartprobe_net::{namespace::Namespace, network::enable_gro};
use heartprobe_rig::{
    fleet::{WIRE, connect, groups, moderate, sysctl, targets},
    monitor,
    usage::cores,
};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};

/// Returns the name of the fleet's interface that leads to the monitor with this number.
pub fn wire(monitor: usize) -> String {
    format!("hp{monitor}")
}

/// Number of addresses in 198.18.0.0/15, which is reserved for such measurements (RFC 2544).
const BENCHMARKING: u32 = 1 << 17;

/// A fleet with consecutive addresses. The connection uses addresses for documentation (RFC 5737, RFC 3849).
#[derive(Clone, Copy, Debug)]
pub struct SimulatedFleet {
    /// A prefix that contains all addresses.
    pub prefix: IpNet,
    /// Number of hosts, from the first address on: 1 to [`heartprobe_rig::fleet::MOST`].
    pub hosts: u32,
}

impl SimulatedFleet {
    /// Creates a fleet with this many hosts.
    pub fn new(hosts: u32, ipv6: bool) -> Self {
        let v4 = |a, b, length| Ipv4Net::new_assert(Ipv4Addr::new(a, b, 0, 0), length).into();
        let prefix = if ipv6 {
            Ipv6Net::new_assert(Ipv6Addr::new(0x2001, 0xdb8, 1, 0, 0, 0, 0, 0), 108).into()
        } else if hosts <= BENCHMARKING {
            v4(198, 18, 15)
        } else {
            v4(10, 0, 12)
        };
        Self { prefix, hosts }
    }

    /// Returns the two ends of the connection between a monitor and the fleet: that of the monitor comes first.
    pub fn ends(&self, monitor: usize) -> [IpAddr; 2] {
        [1, 2].map(|end| match self.prefix {
            IpNet::V4(_) => Ipv4Addr::new(192, 0, 2, (4 * monitor + end) as u8).into(),
            IpNet::V6(_) => {
                Ipv6Addr::new(0x2001, 0xdb8, 0, monitor as u16, 0, 0, 0, end as u16).into()
            }
        })
    }

    /// Assigns all addresses of the fleet to a namespace, and connects monitors with it, which reach each other through it. There
    /// are no other connections.
    pub fn plug(&self, monitors: &[Namespace], fleet: &Namespace) -> anyhow::Result<()> {
        let prefix = self.prefix;
        let is_ipv6 = self.prefix.addr().is_ipv6();
        fleet.ip("link set lo up")?;
        for (number, monitor) in monitors.iter().enumerate() {
            self.plug_monitor(number, monitor, fleet)?;
        }
        // The kernel itself must not reply for late hosts.
        let (family, settings) = if is_ipv6 {
            // For IPv6, a local route alone does not allow a socket to send from an address of the prefix.
            (
                "-6",
                ["ipv6/conf/all/forwarding", "ipv6/ip_nonlocal_bind", "ipv6/icmp/echo_ignore_all"]
                    .as_slice(),
            )
        } else {
            ("-4", ["ipv4/ip_forward", "ipv4/icmp_echo_ignore_all"].as_slice())
        };
        fleet.ip(&format!("{family} route add local {prefix} dev lo"))?;
        for setting in settings {
            sysctl(fleet, &format!("net/{setting}"), "1")?;
        }
        Ok(())
    }

    fn plug_monitor(
        &self,
        number: usize,
        monitor: &Namespace,
        fleet: &Namespace,
    ) -> anyhow::Result<()> {
        let wire = wire(number);
        monitor.ip("link set lo up")?;
        // A queue for each CPU, as a NIC has.
        connect(monitor, fleet, &wire, cores())?;
        let [own, gateway] = self.ends(number);
        let (length, options, monitors) =
            if own.is_ipv6() { (64, " nodad", "2001:db8::/48") } else { (30, "", "192.0.2.0/24") };
        // After both ends are up: otherwise an IPv6 address does not answer for the first second.
        monitor.ip(&format!("addr add {own}/{length} dev {WIRE}{options}"))?;
        fleet.ip(&format!("addr add {gateway}/{length} dev {wire}{options}"))?;
        for prefix in [self.prefix.to_string(), monitors.to_owned()] {
            monitor.ip(&format!("route add {prefix} via {gateway}"))?;
        }
        monitor.enter(|| greet(gateway))?;
        // Without it the simulation only needs more CPU time.
        let _ = fleet.enter(|| moderate(&wire));
        // For a monitor without an XDP program.
        monitor.enter(|| enable_gro(WIRE))?;
        Ok(())
    }

    /// Returns the part of a monitor's configuration that names the others, of so many in all. Without others there is none.
    pub fn cluster(&self, monitors: usize, own: usize, key: &str) -> String {
        if monitors == 1 {
            return String::new();
        }
        let addresses: Vec<_> = (0..monitors).map(|number| self.ends(number)[0]).collect();
        monitor::cluster(&addresses, own, key)
    }

    /// Returns a configuration that probes the fleet, with these lines at the top.
    pub fn configuration(&self, top: &[String]) -> String {
        let top: String = top.iter().flat_map(|line| [line, "\n"]).collect();
        top + &groups(&targets(self.prefix.addr(), self.hosts))
    }
}

/// Makes the kernel resolve the gateway, as on any machine that has used its network.
fn greet(gateway: IpAddr) -> io::Result<()> {
    const DISCARD: u16 = 9;
    let any = if gateway.is_ipv6() { "[::]:0" } else { "0.0.0.0:0" };
    UdpSocket::bind(any)?.send_to(b"", (gateway, DISCARD)).map(drop)
}

#[cfg(test)]
mod tests {
    use heartprobe_config as config;

    use super::*;

    #[test]
    fn configuration_lists_exactly_the_simulated_hosts() {
        let sizes = [1, 2, 3, 5, 1000, 10_000, BENCHMARKING, BENCHMARKING + 1];
        for (hosts, ipv6) in sizes.into_iter().flat_map(|n| [(n, false), (n, true)]) {
            let fleet = SimulatedFleet::new(hosts, ipv6);
            let file = tempfile::NamedTempFile::new().unwrap();
            std::fs::write(file.path(), fleet.configuration(&[])).unwrap();
            let config = config::load(file.path(), &[]).unwrap();
            let mut found: Vec<IpAddr> = config
                .targets
                .iter()
                .map(|target| match target.host {
                    config::TargetHost::Ip(ip) => ip,
                    config::TargetHost::Name(ref name) => panic!("{name}"),
                })
                .collect();
            found.sort_unstable();
            found.dedup();
            assert_eq!(found.len(), hosts as usize);
            assert_eq!(found[0], fleet.prefix.addr());
            assert!(found.iter().all(|ip| fleet.prefix.contains(ip)));
        }
    }
}
