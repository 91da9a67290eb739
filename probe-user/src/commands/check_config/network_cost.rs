//! The figures for a network team: what one monitor sends normally, and when every host is silent.

use std::{collections::HashMap, fmt, time::Duration};

use heartprobe_fleet::{Fleet, retry::RetryBudget};
use heartprobe_prober::{ports_used, vacant_request_rate};
use heartprobe_values::table::{Alignment, write_table};

use super::traffic::Traffic;

/// How long a firewall is assumed to keep an idle flow.
const FLOW_TIMEOUT: Duration = Duration::from_mins(2);

/// The mean time after which Linux asks for a neighbour again, s.
const REACHABLE_TIME: f64 = 30.0;

/// Each pair holds the normal figure, and the peak while every host is silent.
#[derive(Debug)]
pub struct NetworkCost {
    sent: [Traffic; 2],
    flows: [f64; 2],
    on_link: usize,
}

impl NetworkCost {
    /// Calculates the cost of a fleet with `paths` source ports, and `on_link` addresses on this
    /// machine's own links.
    pub fn of(fleet: &Fleet, paths: u8, on_link: usize) -> Self {
        let mut hosts = vec![[0; 2]; fleet.classes.len()];
        for (_, target) in fleet.iter() {
            let is_ipv6 = target.address.is_some_and(|address| address.ip().is_ipv6());
            hosts[target.class.get()][usize::from(is_ipv6)] += 1;
        }
        let [mut scheduled, mut confirming, mut retries] = [Traffic::default(); 3];
        let mut flows = [0.0; 2];
        let mut ports = HashMap::new();
        for (class, [v4, v6]) in fleet.classes.iter().zip(hosts).filter(|(class, _)| class.pinged) {
            let each = Traffic::of_each(v4, v6);
            let plan = class.retry_plan(0.0);
            let retry_time = Duration::from_nanos(plan.duration()).max(class.interval);
            scheduled = scheduled + each * class.ping_rate();
            confirming = confirming + each * class.most_confirming();
            retries = retries + each * (f64::from(plan.count) / retry_time.as_secs_f64());
            let pings = FLOW_TIMEOUT.div_duration_f64(class.interval);
            let [normal, silent] = if class.probe.is_connection() {
                [pings, pings + f64::from(plan.count)]
            } else {
                let used = ports
                    .entry((class.interval, class.policy.dead_after))
                    .or_insert_with(|| ports_used(paths, class, FLOW_TIMEOUT));
                [pings.min(paths.into()), f64::from(*used)]
            };
            flows = [flows[0] + normal * each.packets, flows[1] + silent * each.packets];
        }
        let granted = (RetryBudget::rate(scheduled.packets) / retries.packets).min(1.0);
        Self { sent: [scheduled, scheduled + confirming + retries * granted], flows, on_link }
    }
}

impl fmt::Display for NetworkCost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.sent[0].packets == 0.0 {
            return Ok(());
        }
        let row = |name: &str, [normal, silent]: [String; 2]| [name.to_owned(), normal, silent];
        let flows = format!("firewall flows, kept for {} s", FLOW_TIMEOUT.as_secs());
        // The kernel asks for an unresolved address once a second, and three times for a ping.
        let on_link = self.on_link as f64;
        let requests = [
            (on_link / REACHABLE_TIME).min(self.sent[0].packets),
            on_link.min(3.0 * self.sent[1].packets),
        ];
        let rows = [
            row(
                "network load",
                ["normally, if all answer", "peak if all hosts are silent"].map(str::to_owned),
            ),
            row("pings and SYNs, one direction", self.sent.map(|sent| sent.to_string())),
            row(&flows, self.flows.map(|flows| flows.ceil().to_string())),
            row("ARP and NDP requests", requests.map(|rate| format!("{rate:.1}/s"))),
        ];
        writeln!(f)?;
        write_table(f, &rows, Alignment::Right)?;
        writeln!(f, "not counted: witnesses, ARP for DNS names, and the ARP checks of raw frames")?;
        if self.on_link > 0 {
            writeln!(
                f,
                "addresses on this machine's own links: {on_link}; after five minutes, those that \
                 have never answered share at most {:.0} requests a second",
                vacant_request_rate(self.on_link).min(on_link)
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::{Class, Probe, Target};

    use super::*;

    fn printed(hosts: usize, class: Class) -> String {
        let mut fleet = Fleet::of_group("g", vec![Some(Target::default()); hosts]);
        fleet.classes[0] = class;
        let text = NetworkCost::of(&fleet, 1, 300).to_string();
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn silence_adds_half_the_pings_and_four_flows_for_each_host() {
        let text = printed(1_000, Class::default());
        for part in [
            "200.0 packets/s, 176.0 kbit/s 300.0 packets/s, 264.0 kbit/s",
            "120 s 1000 5000",
            "requests 10.0/s 300.0/s",
            "at most 10 requests",
        ] {
            assert!(text.contains(part), "{part}: {text}");
        }
    }

    #[test]
    fn each_connection_is_a_flow() {
        let text = printed(10, Class { probe: Probe::Tcp, retries: false, ..Class::default() });
        assert!(text.contains("120 s 240 240"), "{text}");
        assert_eq!(text.matches("2.0 packets/s").count(), 2, "{text}");
    }
}
