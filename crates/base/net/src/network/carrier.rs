//! Polls the carrier of links, because the kernel's notifications can be late.

use std::{collections::HashMap, io};

use rtnetlink::{packet_core::Parseable as _, packet_route::link::LinkMessage};

use super::{Link, dump::dump};

/// Bytes of `struct ifinfomsg`.
const LINK_HEADER: usize = 16;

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

/// Returns for each link whether it works, and how often its carrier has changed. VLANs, bonds and bridges notice a failure of their
/// lower links late, so the lower links are checked too.
pub fn carriers(links: &[&Link]) -> Vec<(bool, u32)> {
    let by_index: HashMap<_, _> = links.iter().map(|&link| (link.index, link)).collect();
    let mut any_member_works = HashMap::new();
    for link in links {
        if let Some(master) = link.master {
            *any_member_works.entry(master).or_default() |= link.works;
        }
    }
    let works = |link: &Link| link.works && any_member_works.get(&link.index) != Some(&false);
    let carrier = |&link: &&Link| {
        let parent = link.vlan.and_then(|vlan| by_index.get(&vlan.parent?).copied());
        let changes = parent.map_or(0, |parent| parent.carrier_changes);
        (works(link) && parent.is_none_or(works), link.carrier_changes.wrapping_add(changes))
    };
    links.iter().map(carrier).collect()
}

#[cfg(test)]
mod tests {
    use probe_common::index::InterfaceIndex;

    use super::*;
    use crate::network::link::Vlan;

    #[test]
    fn vlan_on_a_bond_is_down_with_the_last_member() {
        let link = |index, master: Option<u32>| Link {
            index: InterfaceIndex(index),
            master: master.map(InterfaceIndex),
            ..Link::loopback()
        };
        let mut links = [link(2, Some(4)), link(3, Some(4)), link(4, None), link(5, None)];
        let parent = Some(InterfaceIndex(4));
        links[3].vlan = Some(Vlan { parent, tag: 7 });
        let working = |links: &[Link; 4]| -> Vec<bool> {
            carriers(&links.each_ref()).iter().map(|carrier| carrier.0).collect()
        };
        links[0].works = false;
        assert_eq!(working(&links), [false, true, true, true]);
        links[1].works = false;
        assert_eq!(working(&links), [false; 4]);
    }

    #[test]
    fn links_of_this_machine_include_the_loopback() {
        assert!(read_links().unwrap().iter().any(|link| link.loopback));
    }
}
