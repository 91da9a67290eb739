//! Makes each host of a list appear once. Lists often have both a network and some of its hosts,
//! which a configuration refuses.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use foldhash::HashSet;
use heartprobe_config::{Errors, MOST_TARGETS};
use heartprobe_values::address::{self, AddressKind};

use super::file::too_many;
use crate::ListedHost;

type Endpoint = (IpAddr, Option<u16>);

/// Returns the list without the addresses that an argument or a more specific line has, and without
/// the names that could mean another host.
pub fn resolve(
    arguments: &[String],
    mut listed: Vec<ListedHost>,
) -> Result<Vec<ListedHost>, Errors> {
    if listed.is_empty() {
        return Ok(listed);
    }
    drop_ambiguous_names(arguments, &mut listed);
    // An IPv4 address has only one spelling, and the list has no line twice.
    let is_ipv4 = |host: &ListedHost| host.address.parse::<Ipv4Addr>().is_ok();
    if arguments.is_empty() && listed.len() <= MOST_TARGETS && listed.iter().all(is_ipv4) {
        return Ok(listed);
    }
    let mut taken = HashSet::default();
    let mut take = |text: &str| {
        let mut free = endpoints(text);
        free.retain(|&endpoint| taken.insert(endpoint));
        if taken.len() > MOST_TARGETS {
            return Err(Errors(vec![format!("heartprobe: {text:?}: {}", too_many())]));
        }
        Ok(free)
    };
    for argument in arguments {
        take(argument)?;
    }
    let mut lines: Vec<_> = listed.into_iter().enumerate().collect();
    lines.sort_by_cached_key(|(_, host)| size(&host.address));
    let mut kept = Vec::new();
    for (line, host) in lines {
        let size = size(&host.address);
        // Later checks skip such a network for its family, or refuse it for its size.
        let free = (size <= MOST_TARGETS as u128).then(|| take(&host.address)).transpose()?;
        match free.filter(|free| (free.len() as u128) < size) {
            Some(free) => kept.extend(free.into_iter().map(|endpoint| (line, unnamed(endpoint)))),
            None => kept.push((line, host)),
        }
    }
    kept.sort_by_key(|&(line, _)| line);
    Ok(kept.into_iter().map(|(_, host)| host).collect())
}

fn drop_ambiguous_names(arguments: &[String], listed: &mut [ListedHost]) {
    if listed.iter().all(|host| host.name.is_none()) {
        return;
    }
    let key = |name: &String| heartprobe_values::host_name::normalize(name).into_owned();
    let addresses = listed.iter().map(|host| &host.address);
    let mut taken: HashSet<_> = addresses.chain(arguments).map(key).collect();
    for ListedHost { address, name } in listed {
        name.take_if(|name| size(address) > 1 || size(name) > 0 || !taken.insert(key(name)));
    }
}

/// Returns the number of IP addresses in a text; 0 for a name or a URL.
fn size(text: &str) -> u128 {
    match address::parse(text).map(|parsed| parsed.kind) {
        Ok(AddressKind::Ip(..)) => 1,
        Ok(AddressKind::Network(net)) => address::host_count(net),
        _ => 0,
    }
}

/// Returns the IP addresses in a text, but at most one more than a monitor can have.
fn endpoints(text: &str) -> Vec<Endpoint> {
    match address::parse(text).map(|parsed| (parsed.kind, parsed.port)) {
        Ok((AddressKind::Ip(ip, _), port)) => vec![(ip, port)],
        Ok((AddressKind::Network(net), port)) => {
            let hosts = address::hosts(net).take(MOST_TARGETS + 1);
            hosts.map(|ip| (ip, port)).collect()
        }
        _ => Vec::new(),
    }
}

fn unnamed((ip, port): Endpoint) -> ListedHost {
    let address = port.map_or_else(|| ip.to_string(), |port| SocketAddr::new(ip, port).to_string());
    ListedHost { address, name: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads words such as `ADDRESS` and `ADDRESS=NAME`.
    fn list(text: &str) -> Vec<ListedHost> {
        let hosts = text.split(' ').map(|word| {
            let mut parts = word.split('=').map(str::to_owned);
            ListedHost { address: parts.next().unwrap(), name: parts.next() }
        });
        hosts.collect()
    }

    #[test]
    fn each_host_is_left_once_with_its_name() {
        for (listed, expected) in [
            ("10.0.0.0/30 10.0.0.1=gate a", "10.0.0.2 10.0.0.1=gate a"),
            ("10.0.0.0/29 10.0.0.4/30", "10.0.0.1 10.0.0.2 10.0.0.3 10.0.0.4 10.0.0.4/30"),
            ("10.0.0.0/24=lan 10.0.0.255 192.0.2.1", "10.0.0.0/24 10.0.0.255"),
            ("2001:db8::1 2001:db8:0::1", "2001:db8::1"),
            ("10.0.0.1:22 10.0.0.1:80", "10.0.0.1:22 10.0.0.1:80"),
            ("a=B b c=x d=X e=10.0.0.1", "a b c=x d e"),
        ] {
            let resolved = resolve(&["192.0.2.0/30".to_owned()], list(listed));
            assert_eq!(resolved.unwrap(), list(expected));
        }
    }
}
