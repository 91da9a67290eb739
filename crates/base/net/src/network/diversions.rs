//! Destinations that policy routing or IPsec may divert from the main routing table. Raw frames to them would take the wrong gateway,
//! or leave unencrypted.

use std::net::IpAddr;

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use prefix_trie::PrefixSet;
use rtnetlink::packet_route::{
    AddressFamily,
    route::RouteMessage,
    rule::{RuleAction, RuleAttribute, RuleFlags, RuleMessage},
};

use super::routes::{LOCAL_TABLE, MAIN_TABLE, RouteKey};

/// The prefixes that routing rules or IPsec policies may affect. Doubtful prefixes are included.
#[derive(Debug, Default)]
pub struct Diversions {
    v4: PrefixSet<Ipv4Net>,
    v6: PrefixSet<Ipv6Net>,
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
            diversions.add(prefix);
        }
        let routes = routes.iter().filter_map(RouteKey::read);
        let others: Vec<_> = routes.filter(|route| !route.is_followed()).collect();
        for route in others.iter().filter(|route| route.table == MAIN_TABLE) {
            diversions.add(route.prefix);
        }
        let families = [AddressFamily::Inet, AddressFamily::Inet6];
        for (family, all) in families.into_iter().zip(everything) {
            let rules = rules.iter().filter(|rule| rule.header.family == family);
            let rules: Vec<_> = rules.map(|rule| Rule::read(rule, all)).collect();
            match rules.iter().position(Rule::is_main) {
                // Later rules apply only to destinations without a route in the main table.
                Some(main) => diversions.add_rules(&rules[..main], &others),
                // A kernel without policy routing has no rules.
                None if rules.is_empty() => {}
                None => diversions.add(all),
            }
        }
        diversions
    }

    /// Returns whether packets to an address may be diverted.
    pub fn contain(&self, address: IpAddr) -> bool {
        match address {
            IpAddr::V4(v4) => self.v4.get_lpm(&v4.into()).is_some(),
            IpAddr::V6(v6) => self.v6.get_lpm(&v6.into()).is_some(),
        }
    }

    fn add_rules(&mut self, rules: &[Rule], routes: &[RouteKey]) {
        for rule in rules.iter().filter(|rule| rule.may_match) {
            match rule.action {
                RuleAction::Nop => {}
                RuleAction::ToTable if [MAIN_TABLE, LOCAL_TABLE].contains(&rule.table) => {}
                RuleAction::ToTable => {
                    for route in routes.iter().filter(|route| route.table == rule.table) {
                        self.add_overlap(rule.destination, route.prefix);
                    }
                }
                // VPNs use such rules to reject their own marked packets. Pings are not marked.
                _ if rule.needs_mark => {}
                _ => self.add(rule.destination),
            }
        }
    }

    fn add_overlap(&mut self, one: IpNet, other: IpNet) {
        if one.contains(&other) {
            self.add(other);
        } else if other.contains(&one) {
            self.add(one);
        }
    }

    fn add(&mut self, prefix: IpNet) {
        match prefix {
            IpNet::V4(prefix) => self.v4.insert(prefix),
            IpNet::V6(prefix) => self.v6.insert(prefix),
        };
    }
}

/// A routing rule, as far as it matters for pings.
struct Rule {
    action: RuleAction,
    table: u32,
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
                        rule.restrict(selector, header.dst_len);
                    }
                }
            }
        }
        rule
    }

    fn restrict(&mut self, selector: &RuleAttribute, prefix_length: u8) {
        match selector {
            RuleAttribute::Destination(address) => {
                let prefix = IpNet::new(*address, prefix_length);
                self.destination = prefix.map_or(self.destination, |prefix| prefix.trunc());
            }
            RuleAttribute::Iifname(name) if name != "lo" => self.may_match = false,
            RuleAttribute::Oifname(_) | RuleAttribute::L3MDev(true) => self.may_match = false,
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
        (rule.header.family, rule.header.action) = (AddressFamily::Inet, action);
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
        let (mark, to) = ([RuleAttribute::FwMark(7)], [to]);
        assert_eq!(before_main(ToTable, &[]), [true, true, false]);
        assert_eq!(before_main(ToTable, &mark), [true, true, false]);
        assert_eq!(before_main(ToTable, &to), [false, true, false]);
        assert_eq!(before_main(Unreachable, &to), [false, true, false]);
        assert_eq!(before_main(Unreachable, &mark), [false; 3]);
        let forwarded = [RuleAttribute::Iifname("eth1".into())];
        assert_eq!(before_main(ToTable, &forwarded), [false; 3]);

        let mut inverted = rule(ToTable, 52, &to);
        inverted.header.flags = RuleFlags::Invert;
        assert_eq!(diverted(&[inverted, main()]), [true, true, false]);
        assert_eq!(diverted(&[main(), rule(ToTable, 52, &[])]), [false; 3]);
        assert_eq!(diverted(&[rule(ToTable, MAIN_TABLE, &mark)]), [true; 3]);
    }

    #[test]
    fn unknown_ipsec_policies_divert_everything() {
        let diversions = Diversions::read(&[], &[], None);
        assert!(diversions.contain("2001:db8::1".parse().unwrap()));
    }
}
