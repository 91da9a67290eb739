//! Destinations that policy routing or IPsec may divert from the main routing table. Raw frames to them would take the wrong gateway,
//! or leave unencrypted.

use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use prefix_trie::PrefixSet;
use rtnetlink::packet_route::{
    AddressFamily,
    route::RouteMessage,
    rule::{RuleAction, RuleAttribute, RuleFlags, RuleHeader, RuleMessage},
};

use super::routes::{LOCAL_TABLE, MAIN_TABLE, RouteKey};

/// The prefixes that routing rules or IPsec policies may affect. Doubtful prefixes are included.
#[derive(Debug, Default)]
pub struct Diversions {
    affected: Prefixes,
    /// For each rule that sends unmarked packets to another table: the sources that it requires,
    /// and the destinations that the table has.
    other_tables: Vec<(Option<IpNet>, Prefixes)>,
    /// The destinations of all rules, and of all routes that [`Routes`](super::Routes) lacks.
    regions: Prefixes,
}

/// Addresses that all rules and other tables treat alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Region(IpNet);

#[derive(Debug, Default)]
struct Prefixes {
    v4: PrefixSet<Ipv4Net>,
    v6: PrefixSet<Ipv6Net>,
}

impl Prefixes {
    fn add(&mut self, prefix: IpNet) {
        match prefix {
            IpNet::V4(prefix) => self.v4.insert(prefix),
            IpNet::V6(prefix) => self.v6.insert(prefix),
        };
    }

    fn longest(&self, address: IpAddr) -> Option<IpNet> {
        match address {
            IpAddr::V4(v4) => self.v4.get_lpm(&v4.into()).map(IpNet::V4),
            IpAddr::V6(v6) => self.v6.get_lpm(&v6.into()).map(IpNet::V6),
        }
    }
}

impl Diversions {
    /// Computes the diversions from the ordered rules and the routes of all tables. `ipsec` has the destinations of IPsec policies, or
    /// is `None` if they are unknown.
    pub(super) fn read(
        rules: &[RuleMessage],
        routes: &[RouteMessage],
        ipsec: Option<Vec<IpNet>>,
    ) -> Self {
        let mut diversions = Self::default();
        let everything = [Ipv4Net::default().into(), Ipv6Net::default().into()];
        for prefix in ipsec.unwrap_or(everything.into()) {
            diversions.affected.add(prefix);
        }
        let routes = routes.iter().filter_map(RouteKey::read);
        let others: Vec<_> = routes.filter(|route| !route.is_followed()).collect();
        for route in &others {
            diversions.regions.add(route.prefix);
            if route.table == MAIN_TABLE {
                diversions.affected.add(route.prefix);
            }
        }
        let families = [AddressFamily::Inet, AddressFamily::Inet6];
        for (family, all) in families.into_iter().zip(everything) {
            let rules = rules.iter().filter(|rule| rule.header.family == family);
            let rules: Vec<_> = rules.map(|rule| Rule::read(rule, all)).collect();
            for rule in rules.iter().filter(|rule| rule.destination != all) {
                diversions.regions.add(rule.destination);
            }
            match rules.iter().position(Rule::is_main) {
                // Later rules apply only to destinations without a route in the main table.
                Some(main) => diversions.add_rules(&rules[..main], &others),
                // A kernel without policy routing has no rules.
                None if rules.is_empty() => {}
                None => diversions.affected.add(all),
            }
        }
        diversions
    }

    /// Returns whether packets to an address may be diverted.
    pub fn contain(&self, address: IpAddr) -> bool {
        self.affected.longest(address).is_some()
    }

    /// Returns whether a rule sends packets from `source` to an address to another table.
    pub(super) fn use_other_table(&self, address: IpAddr, source: Option<IpAddr>) -> bool {
        self.other_tables.iter().any(|(sources, destinations)| {
            sources.is_none_or(|sources| source.is_some_and(|source| sources.contains(&source)))
                && destinations.longest(address).is_some()
        })
    }

    /// Returns the narrowest prefix around an address that a rule or another table names. The
    /// kernel routes two addresses alike if they have the same region and route in the main table.
    pub fn region(&self, address: IpAddr) -> Option<Region> {
        self.regions.longest(address).map(Region)
    }

    fn add_rules(&mut self, rules: &[Rule], routes: &[RouteKey]) {
        for rule in rules.iter().filter(|rule| rule.may_match) {
            match rule.action {
                RuleAction::Nop => {}
                RuleAction::ToTable if [MAIN_TABLE, LOCAL_TABLE].contains(&rule.table) => {}
                RuleAction::ToTable => {
                    let mut destinations = Prefixes::default();
                    let table = routes.iter().filter(|route| route.table == rule.table);
                    for prefix in table.filter_map(|to| overlap(rule.destination, to.prefix)) {
                        self.affected.add(prefix);
                        destinations.add(prefix);
                    }
                    if !rule.needs_mark {
                        self.other_tables.push((rule.source, destinations));
                    }
                }
                // VPNs use such rules to reject their own marked packets. Pings are not marked.
                _ if rule.needs_mark => {}
                _ => self.affected.add(rule.destination),
            }
        }
    }
}

fn overlap(one: IpNet, other: IpNet) -> Option<IpNet> {
    if one.contains(&other) { Some(other) } else { other.contains(&one).then_some(one) }
}

/// A routing rule, as far as it matters for pings.
struct Rule {
    action: RuleAction,
    table: u32,
    source: Option<IpNet>,
    destination: IpNet,
    /// Whether it can match packets of a local socket that is bound to no interface.
    may_match: bool,
    /// Whether it matches only packets that netfilter has marked.
    needs_mark: bool,
    is_unconditional: bool,
}

impl Rule {
    /// Reads a rule; `all` is the prefix of all addresses of its family.
    fn read(message: &RuleMessage, all: IpNet) -> Self {
        let header = &message.header;
        let is_inverted = header.flags.contains(RuleFlags::Invert);
        let mut rule = Self {
            action: header.action,
            table: header.table.into(),
            source: None,
            destination: all,
            may_match: true,
            needs_mark: false,
            is_unconditional: !is_inverted && header.tos == 0,
        };
        for attribute in &message.attributes {
            match attribute {
                RuleAttribute::Table(table) => rule.table = *table,
                // The kernel reports -1 for a rule that suppresses nothing.
                RuleAttribute::Priority(_)
                | RuleAttribute::Protocol(_)
                | RuleAttribute::SuppressPrefixLen(u32::MAX) => {}
                selector => {
                    rule.is_unconditional = false;
                    if !is_inverted {
                        rule.restrict(selector, header);
                    }
                }
            }
        }
        rule
    }

    fn restrict(&mut self, selector: &RuleAttribute, header: &RuleHeader) {
        match selector {
            RuleAttribute::Source(address) => {
                self.source = IpNet::new(*address, header.src_len).ok();
            }
            RuleAttribute::Destination(address) => {
                let prefix = IpNet::new(*address, header.dst_len);
                self.destination = prefix.map_or(self.destination, |prefix| prefix.trunc());
            }
            RuleAttribute::IifName(name) if name != "lo" => self.may_match = false,
            RuleAttribute::OifName(_) | RuleAttribute::L3MDev => self.may_match = false,
            RuleAttribute::FwMark(mark) => self.needs_mark = *mark != 0,
            _ => {}
        }
    }

    fn is_main(&self) -> bool {
        self.is_unconditional && self.action == RuleAction::ToTable && self.table == MAIN_TABLE
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::testing::on_link;

    fn rule(action: RuleAction, table: u32, selectors: &[RuleAttribute]) -> RuleMessage {
        let mut rule = RuleMessage::default();
        rule.header.family = AddressFamily::Inet;
        rule.header.action = action;
        rule.header.dst_len = 25;
        rule.attributes = [selectors, &[RuleAttribute::Table(table)]].concat();
        rule
    }

    /// Returns which of three addresses are diverted. Table 52 has a route to the first two.
    fn diverted(rules: &[RuleMessage]) -> [bool; 3] {
        let mut route = on_link("192.0.2.0/24", 2);
        route.header.table = 52;
        let diversions = Diversions::read(rules, &[route], Some(Vec::new()));
        ["192.0.2.1", "192.0.2.200", "198.18.0.1"].map(|ip| diversions.contain(ip.parse().unwrap()))
    }

    #[test]
    fn rules_divert_what_they_may_match() {
        use RuleAction::{ToTable, Unreachable};
        let main = || rule(ToTable, MAIN_TABLE, &[]);
        let before_main =
            |action, selectors: &[_]| diverted(&[rule(action, 52, selectors), main()]);
        let to = RuleAttribute::Destination([192, 0, 2, 128].into());
        let mark = [RuleAttribute::FwMark(7)];
        let to = [to];
        assert_eq!(before_main(ToTable, &[]), [true, true, false]);
        assert_eq!(before_main(ToTable, &mark), [true, true, false]);
        assert_eq!(before_main(ToTable, &to), [false, true, false]);
        assert_eq!(before_main(Unreachable, &to), [false, true, false]);
        assert_eq!(before_main(Unreachable, &mark), [false; 3]);
        let forwarded = [RuleAttribute::IifName("eth1".into())];
        assert_eq!(before_main(ToTable, &forwarded), [false; 3]);

        let mut inverted = rule(ToTable, 52, &to);
        inverted.header.flags = RuleFlags::Invert;
        assert_eq!(diverted(&[inverted, main()]), [true, true, false]);
        assert_eq!(diverted(&[main(), rule(ToTable, 52, &[])]), [false; 3]);
        assert_eq!(diverted(&[rule(ToTable, MAIN_TABLE, &mark)]), [true; 3]);
    }

    #[test]
    fn rule_for_a_source_sends_only_that_source_to_its_table() {
        let [wan1, wan2, inside, outside] =
            [[198, 18, 1, 1], [198, 18, 2, 1], [192, 0, 2, 1], [192, 0, 3, 1]].map(IpAddr::from);
        let mut from = rule(RuleAction::ToTable, 52, &[RuleAttribute::Source(wan2)]);
        from.header.src_len = 32;
        let mut route = on_link("192.0.2.0/24", 2);
        route.header.table = 52;
        let rules = [from, rule(RuleAction::ToTable, MAIN_TABLE, &[])];
        let diversions = Diversions::read(&rules, &[route], Some(Vec::new()));
        let sources = [None, Some(wan1), Some(wan2)];
        let uses = |to| sources.map(|source| diversions.use_other_table(to, source));
        assert_eq!([uses(inside), uses(outside)], [[false, false, true], [false; 3]]);
        let regions = [inside, outside].map(|to| diversions.region(to));
        assert_eq!(regions, ["192.0.2.0/24".parse().ok().map(Region), None]);
    }

    #[test]
    fn unknown_ipsec_policies_divert_everything() {
        let diversions = Diversions::read(&[], &[], None);
        assert!(diversions.contain("2001:db8::1".parse().unwrap()));
    }
}
