//! What a fleet asks of this machine: pings a second, and entries in the kernel's tables.

use std::collections::BTreeMap;

use heartprobe_engine::descriptor_limit;
use heartprobe_fleet::{Fleet, Query};
use heartprobe_net::network::{Conntrack, NeighbourTable, Network};
use heartprobe_rows::neighbours::{capacity, entries_per_host};
use probe_common::index::InterfaceIndex;

use super::hops::Routing;

/// How long conntrack keeps a UDP flow or an ICMP echo by default, s.
const CONNTRACK_TIMEOUT: f64 = 30.0;

/// How long it keeps a TCP connection after its reset, s.
const CONNTRACK_CLOSED: f64 = 10.0;

/// How long it keeps one that both sides have closed, s.
const CONNTRACK_TIME_WAIT: f64 = 120.0;

/// The load of a fleet.
#[derive(Debug, Default)]
pub struct FleetLoad {
    /// Pings a second.
    pub rate: f64,
    /// The same by the interface that they leave by: for a VLAN that is its parent.
    pub rates: BTreeMap<InterfaceIndex, f64>,
    /// Probes of all kinds a second, by the interface of their route.
    pub probe_rates: BTreeMap<InterfaceIndex, f64>,
    /// The heartbeats a second that the configured services are expected to send.
    pub beat_rate: f64,
    /// The flows that conntrack has if sockets send all pings.
    flows: f64,
    /// The TCP and HTTP probes in flight if all hosts are silent, and how many descriptors they may take.
    connections: f64,
    descriptor_limit: i32,
    /// The targets on this machine's own links, for IPv4 and IPv6, and how many neighbours the kernel keeps.
    neighbours: [usize; 2],
    neighbour_limits: [Option<u64>; 2],
}

impl FleetLoad {
    /// Finds the load of a fleet whose pings use `paths` source ports in turn.
    pub fn of(fleet: &Fleet, network: &Network, routing: &Routing, paths: u8) -> Self {
        let mut load = Self {
            neighbour_limits: NeighbourTable::read().map(|table| Some(table?.limit)),
            descriptor_limit: descriptor_limit(),
            ..Self::default()
        };
        for address in routing.neighbours.keys() {
            load.neighbours[usize::from(address.is_ipv6())] += 1;
        }
        for (kind, &count) in &routing.counts {
            let class = &fleet.classes[kind.class.get()];
            let count = f64::from(count);
            load.beat_rate += count * class.beat_rate();
            if !kind.has_address || !class.pinged {
                continue;
            }
            let rate = count * class.ping_rate();
            if let Some(interface) = routing.interface(kind, network) {
                *load.probe_rates.entry(interface).or_default() += rate;
            }
            if class.probe.is_connection() {
                load.connections += rate * class.timeout.as_secs_f64();
            }
            load.flows += match &class.query {
                Some(Query::Dns(query)) if !query.is_tcp => rate * CONNTRACK_TIMEOUT,
                Some(Query::Dialogue(dialogue)) if dialogue.tls.is_none() => {
                    rate * CONNTRACK_TIME_WAIT
                }
                _ if class.probe.is_connection() => rate * CONNTRACK_CLOSED,
                _ => count * (class.ping_rate() * CONNTRACK_TIMEOUT).min(paths.into()),
            };
            // The rates decide on raw frames, which carry neither of these.
            let rate =
                if class.probe.is_connection() || !class.egress.is_usual() { 0.0 } else { rate };
            load.rate += rate;
            let Some(path) = kind.route.path() else {
                continue;
            };
            let interface = network.routes.path(path).interface;
            let exit = network.exit(interface);
            let exit = exit.map_or(interface, |exit| exit.interface);
            *load.rates.entry(exit).or_default() += rate;
        }
        // Sums of many fractions fall just short of a round threshold.
        for rate in load.rates.values_mut().chain([&mut load.rate]) {
            *rate = (*rate * 1e3).round() / 1e3;
        }
        load
    }

    /// Returns the number of target addresses on this machine's own links.
    pub fn on_link(&self) -> usize {
        self.neighbours.iter().sum()
    }

    /// Returns a warning for each table of the kernel that the fleet may fill. That holds with raw frames, too: in an outage, all
    /// silent hosts are checked through sockets.
    pub fn warnings(&self, conntrack: Option<Conntrack>) -> Vec<String> {
        let mut warnings = Vec::new();
        // Other programs need entries, too.
        if let Some(Conntrack { max, .. }) = conntrack
            && self.flows > max as f64 / 2.0
        {
            warnings.push(format!(
                "pings may need {:.0} entries of the conntrack table, which holds {max}. When it is full, hosts become \
                 unknown and other programs cannot connect: exempt pings by a notrack rule (see the manual's page on sizing), or raise \
                 net.netfilter.nf_conntrack_max",
                self.flows
            ));
        }
        // Retries and the monitor's other files need descriptors, too.
        if self.connections > f64::from(self.descriptor_limit) / 2.0 {
            warnings.push(format!(
                "in an outage, TCP and HTTP probes hold {:.0} descriptors, and the limit of open files leaves them fewer than {}. When \
                 these run out, silent hosts may be unknown instead of dead: raise LimitNOFILE (ulimit -Hn) to {}",
                self.connections,
                self.descriptor_limit,
                ((4.0 * self.connections) as u64).next_power_of_two()
            ));
        }
        for (family, name) in ["ipv4", "ipv6"].into_iter().enumerate() {
            let count = self.neighbours[family] as u64;
            let is_ipv6 = family == 1;
            if let Some(limit) = self.neighbour_limits[family]
                && count > capacity(limit, is_ipv6)
            {
                warnings.push(format!(
                    "{count} targets are on this machine's own links, and the neighbour table holds \
                     {limit}. To leave room for other programs, the monitor watches at most {} live \
                     hosts there, and the others are unknown: sysctl net.{name}.neigh.default.gc_thresh3={}",
                    capacity(limit, is_ipv6),
                    (2 * count * entries_per_host(is_ipv6)).next_power_of_two()
                ));
            }
        }
        warnings
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use heartprobe_fleet::{Probe, Target};
    use heartprobe_net::network::testing::network;

    use super::*;

    #[test]
    fn load_is_summed_by_exit_and_held_against_the_limits() {
        let target =
            |address: &str| Some(Target { address: address.parse().ok(), ..Target::default() });
        let addresses = ["192.0.2.1:1", "192.0.2.1:2", "192.0.2.2:1", "198.18.0.1:1"];
        let mut fleet = Fleet::of_group("g", addresses.map(target).into());
        fleet.classes[0].interval = Duration::from_secs(10);
        fleet.classes[0].pinged = true;
        // Interface 5 is a VLAN on 2.
        let gateway = Some("203.0.113.1");
        let network = network(&[("192.0.2.0/24", 5, None), ("0.0.0.0/0", 3, gateway)]);
        let mut load = FleetLoad::of(&fleet, &network, &Routing::find(&fleet, &network), 4);
        let rates = [(InterfaceIndex(2), 0.3), (InterfaceIndex(3), 0.1)];
        assert_eq!(load.rates, rates.into());
        assert_eq!(load.neighbours, [2, 0]);

        load.neighbour_limits = [Some(2), Some(1)];
        let table = |max| Some(Conntrack { count: 1, max });
        assert_eq!(load.warnings(table(24)), [""; 0]);
        load.neighbour_limits[0] = Some(1);
        let warnings = load.warnings(table(23));
        assert!(warnings[0].contains("need 12 entries"), "{warnings:?}");
        assert!(warnings[1].ends_with("net.ipv4.neigh.default.gc_thresh3=4"));
    }

    #[test]
    fn connections_are_held_against_the_descriptors() {
        let target = Target { address: "198.18.0.1:80".parse().ok(), ..Target::default() };
        let mut fleet = Fleet::of_group("g", vec![Some(target); 1_000]);
        let class = &mut fleet.classes[0];
        class.probe = Probe::Tcp;
        class.pinged = true;
        class.interval = Duration::from_secs(4);
        class.timeout = Duration::from_secs(2);
        let network = network(&[("0.0.0.0/0", 3, Some("203.0.113.1"))]);
        let mut load = FleetLoad::of(&fleet, &network, &Routing::find(&fleet, &network), 4);
        load.descriptor_limit = 1_000;
        assert_eq!(load.warnings(None), [""; 0]);
        load.descriptor_limit = 768;
        let warning = load.warnings(None).concat();
        assert!(
            warning.contains("hold 500 descriptors") && warning.ends_with("to 2048"),
            "{warning}"
        );
    }
}
