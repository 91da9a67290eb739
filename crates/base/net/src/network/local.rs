//! The addresses of this machine.

use std::io;

use ipnet::IpNet;
use rtnetlink::{
    packet_core::Parseable as _,
    packet_route::route::{RouteMessage, RouteType},
};

use super::{
    dump::dump,
    routes::{LOCAL_TABLE, RouteKey},
};

/// Returns the addresses that the kernel delivers to sockets: single ones, and whole prefixes with a route of the type `local`. Only
/// the local table is read, because a router may have a million other routes.
///
/// # Errors
/// Without netlink.
pub fn local_prefixes() -> io::Result<Vec<IpNet>> {
    let mut prefixes = Vec::new();
    for family in [libc::AF_INET, libc::AF_INET6] {
        // `struct rtmsg`.
        let mut request = [0; 12];
        request[0] = family as u8;
        request[4] = LOCAL_TABLE as u8;
        let each = |route: &[u8]| {
            let route = RouteMessage::parse(route).ok();
            let route = route.filter(|route| route.header.kind == RouteType::Local);
            let key = route.and_then(|route| RouteKey::read(&route));
            prefixes.extend(key.filter(RouteKey::is_followed).map(|key| key.prefix));
        };
        match dump(None, (libc::RTM_GETROUTE, &request), each) {
            // The family has no addresses yet.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(prefixes)
}
