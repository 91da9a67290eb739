//! Polls the carrier of links, because the kernel's notifications can be late.

use std::{collections::HashMap, io};

use probe_common::index::InterfaceIndex;
use rtnetlink::{packet_core::Parseable as _, packet_route::link::LinkMessage};

use super::{Link, Uplinks, dump::dump};

/// Bytes of `struct ifinfomsg`.
const LINK_HEADER: usize = 16;

/// The kernel stacks links at most this deep. Links from two readings could form a circle.
pub(super) const MAX_NESTING: u8 = 8;

/// For each link, the links of which it needs one.
type LowerLinks<'a> = HashMap<InterfaceIndex, Vec<&'a Link>>;

/// Reads all links. Blocks while another process holds the lock of the network configuration.
///
/// # Errors
/// If netlink is not available.
pub fn read_links() -> io::Result<Vec<Link>> {
    if let Some(super::SimulatedNetlink(network)) = heartprobe_os::simulation::device() {
        return Ok(network.borrow().links.clone());
    }
    let mut links = Vec::new();
    dump(None, (libc::RTM_GETLINK, &[0; LINK_HEADER]), |payload| {
        links.extend(LinkMessage::parse(payload).map(Link::read));
    })?;
    Ok(links)
}

/// Returns for each link whether it works, and how often its carrier has changed. The links below
/// it count too: a VLAN or a bond notices their failure late, and a bridge with guests never.
pub fn carriers(links: &[&Link], uplinks: &Uplinks) -> Vec<(bool, u32)> {
    let by_index: HashMap<_, _> = links.iter().map(|&link| (link.index, link)).collect();
    let mut lower = LowerLinks::new();
    for &link in links {
        if let Some(master) = link.master {
            lower.entry(master).or_default().push(link);
        }
    }
    for &link in links {
        let named = link.lower.and_then(|index| by_index.get(&index));
        let needed = match named {
            // The two ends of a pair name each other, and neither is below the other.
            Some(&named) if named.lower != Some(link.index) => vec![named],
            _ if link.is_bridge => uplinks.of(link, links),
            _ => Vec::new(),
        };
        if !needed.is_empty() {
            lower.insert(link.index, needed);
        }
    }
    links.iter().map(|link| carrier(link, &lower, MAX_NESTING)).collect()
}

fn carrier(link: &Link, lower: &LowerLinks<'_>, depth: u8) -> (bool, u32) {
    let Some(below) = lower.get(&link.index) else {
        return (link.works, link.carrier_changes);
    };
    if depth == 0 {
        return (link.works, link.carrier_changes);
    }
    // Members replace each other, so the short outage of one is none of their master.
    let has_spares = below.len() > 1 || link.lower.is_none() && !link.is_bridge;
    let mut any_works = false;
    let mut changes = link.carrier_changes;
    for member in below {
        let (works, member_changes) = carrier(member, lower, depth - 1);
        any_works |= works;
        if !has_spares {
            changes = changes.wrapping_add(member_changes);
        }
    }
    (link.works && any_works, changes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vlan_on_a_bond_is_down_with_the_last_member() {
        let link = |index, master: Option<u32>| Link {
            index: InterfaceIndex(index),
            master: master.map(InterfaceIndex),
            ..Link::loopback()
        };
        let mut links = [link(2, Some(4)), link(3, Some(4)), link(4, None), link(5, None)];
        links[3].lower = Some(InterfaceIndex(4));
        let working = |links: &[Link; 4]| -> Vec<bool> {
            let carriers = carriers(&links.each_ref(), &Uplinks::default());
            carriers.iter().map(|carrier| carrier.0).collect()
        };
        links[0].works = false;
        assert_eq!(working(&links), [false, true, true, true]);
        links[1].works = false;
        assert_eq!(working(&links), [false; 4]);
    }

    #[test]
    fn link_on_a_bridge_is_down_with_the_uplink_but_not_with_a_guest() {
        let link = |index, master: Option<u32>| Link {
            index: InterfaceIndex(index),
            master: master.map(InterfaceIndex),
            ..Link::loopback()
        };
        // A NIC in a bond, which shares a bridge with a guest.
        let mut links =
            [link(2, Some(3)), link(3, Some(5)), link(4, Some(5)), link(5, None), link(6, None)];
        links[2].is_tap = true;
        links[3].is_bridge = true;
        links[4].lower = Some(InterfaceIndex(5));
        let vlan = |links: &[Link; 5]| carriers(&links.each_ref(), &Uplinks::default())[4];
        links[2].works = false;
        links[2].carrier_changes = 1;
        assert_eq!(vlan(&links), (true, 0));
        links[2].works = true;
        links[1].carrier_changes = 2;
        assert_eq!(vlan(&links), (true, 2));
        links[0].works = false;
        assert_eq!(vlan(&links), (false, 2));
    }

    #[test]
    fn ends_of_a_pair_are_not_below_each_other() {
        let end = |index, peer, works| Link {
            index: InterfaceIndex(index),
            lower: Some(InterfaceIndex(peer)),
            works,
            carrier_changes: 1,
            ..Link::loopback()
        };
        let links = [end(2, 3, true), end(3, 2, false)];
        assert_eq!(carriers(&links.each_ref(), &Uplinks::default()), [(true, 1), (false, 1)]);
    }

    #[test]
    fn links_of_this_machine_include_the_loopback() {
        assert!(read_links().unwrap().iter().any(|link| link.loopback));
    }
}
