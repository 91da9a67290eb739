//! The one rule for comparing the names of hosts: case, a final dot and the notation of an IPv6
//! address do not matter.

use std::{
    borrow::Cow,
    net::{Ipv6Addr, SocketAddrV6},
};

/// Returns the spelling that all spellings of a name have in common. The name may have a port. A
/// URL stays as it is, because case matters in its path.
pub fn normalize(name: &str) -> Cow<'_, str> {
    if name.contains('/') {
        return name.into();
    }
    let (host, port) = name.split_at(name.find(':').unwrap_or(name.len()));
    if port.matches(':').count() > 1 {
        if let Ok(ip) = name.parse::<Ipv6Addr>() {
            return ip.to_string().into();
        }
        if let Ok(address) = name.parse::<SocketAddrV6>() {
            return address.to_string().into();
        }
    }
    if !host.ends_with('.') && !name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        return name.into();
    }
    [host.trim_end_matches('.'), port].concat().to_ascii_lowercase().into()
}

/// Returns whether two names are spellings of one name.
pub fn is_same(one: &str, other: &str) -> bool {
    normalize(one) == normalize(other)
}

/// Returns how a machine with this name usually spells it: in lower case, or in capitals.
/// Heartbeats carry only a hash of the name, so the monitor must know each spelling in advance.
pub fn usual_spellings(name: &str) -> [Cow<'_, str>; 2] {
    let normal = normalize(name);
    let capitals = normal.to_ascii_uppercase();
    [normal, capitals.into()]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_a_name_are_normalized() {
        for (name, normal) in [
            ("DB-1.Example.org.", "db-1.example.org"),
            ("db-1.example.org.:5432", "db-1.example.org:5432"),
            ("GW@192.0.2.1", "gw@192.0.2.1"),
            ("2001:DB8:0::01", "2001:db8::1"),
            ("[2001:DB8:0::01]:80", "[2001:db8::1]:80"),
            ("http://a/Login", "http://a/Login"),
            ("", ""),
        ] {
            assert_eq!(normalize(name), normal);
        }
    }
}
