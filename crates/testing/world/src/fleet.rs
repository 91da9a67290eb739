//! The 50 hosts of the world: two sites with two racks each.

use std::{net::Ipv4Addr, sync::LazyLock};

/// A set of hosts or of monitors, with one bit for each.
pub type Set = u64;

pub const HOST_COUNT: usize = 50;
pub const ALL: Set = (1 << HOST_COUNT) - 1;
pub const RACKS: [&str; 4] = ["r1", "r2", "r3", "r4"];
pub const SITES: [&str; 2] = ["fra", "lon"];
pub const GROUPS: [&str; 5] = ["switches", "web", "db", "cache", "ldap"];
/// The group that hosts move to. It is configured only in scenarios with such a move.
pub const SPARE: &str = "spare";
/// What a renamed host or group gains.
pub const SUFFIX: &str = "-new";
/// The services of each host of the group `db`.
pub const SERVICES: [&str; 4] = ["agent", "postgres", "shipper", "exporter"];
pub const AGENT: usize = 0;
pub const POSTGRES: usize = 1;
pub const SHIPPER: usize = 2;
pub const EXPORTER: usize = 3;
/// By service, the program of its check, and the exit status while the service is stopped.
pub const CHECKS: [Option<(&str, i32)>; SERVICES.len()] =
    [None, Some(("pg_isready", 2)), Some(("check-queue", 11)), Some(("scrape", 22))];
/// How many places before a database its heir is in [`HOSTS`].
const HEIR_OFFSET: usize = 3;

pub struct Host {
    pub name: String,
    pub group: &'static str,
    /// An index into [`RACKS`].
    pub rack: usize,
    pub labels: [(&'static str, &'static str); 4],
}

pub static HOSTS: LazyLock<Vec<Host>> = LazyLock::new(|| {
    let mut hosts: Vec<Host> = Vec::new();
    for (rack, rack_name) in RACKS.into_iter().enumerate() {
        for (group, count) in GROUPS.into_iter().zip([1, 6, 3, 2, rack % 2]) {
            for place in 0..count {
                let number = hosts.iter().filter(|host| host.group == group).count() + 1;
                let (name, team) = match group {
                    "switches" => (format!("tor-{rack_name}"), "net"),
                    "web" | "cache" => (format!("{group}-{number}"), "shop"),
                    _ => (format!("{group}-{number}"), "data"),
                };
                let labels = [
                    ("site", SITES[rack / 2]),
                    ("rack", rack_name),
                    ("team", team),
                    ("env", if place < 3 { "prod" } else { "staging" }),
                ];
                hosts.push(Host { name, group, rack, labels });
            }
        }
    }
    assert_eq!(hosts.len(), HOST_COUNT);
    hosts
});

pub static IN_RACK: LazyLock<[Set; 4]> = LazyLock::new(|| RACKS.map(|r| with_label("rack", r)));
pub static IN_GROUP: LazyLock<[Set; 5]> = LazyLock::new(|| GROUPS.map(|g| with_label("group", g)));
pub static SWITCHES: LazyLock<Set> = LazyLock::new(|| with_label("group", "switches"));
pub static DATABASES: LazyLock<Set> = LazyLock::new(|| with_label("group", "db"));
/// These hosts are always listed by their DNS names.
pub static CACHES: LazyLock<Set> = LazyLock::new(|| with_label("group", "cache"));
/// The monitors reach these hosts through a tunnel.
pub static REMOTE: LazyLock<Set> = LazyLock::new(|| with_label("site", "lon"));

pub const fn has(set: Set, member: usize) -> bool {
    set >> member & 1 == 1
}

pub fn members(mut set: Set) -> impl Iterator<Item = usize> {
    std::iter::from_fn(move || {
        let first = (set != 0).then(|| set.trailing_zeros() as usize)?;
        set &= set - 1;
        Some(first)
    })
}

/// Returns the members of `set` that pass a test.
pub fn filter(set: Set, test: impl Fn(usize) -> bool) -> Set {
    let passed = members(set).filter(|&member| test(member));
    passed.fold(0, |set, member| set | 1 << member)
}

/// Returns the hosts with a label. `group` and `target` count as labels, also after a rename.
pub fn with_label(name: &str, value: &str) -> Set {
    let value = value.trim_end_matches(SUFFIX);
    filter(ALL, |host| match name {
        "group" => HOSTS[host].group == value,
        "target" => HOSTS[host].name == value,
        _ => HOSTS[host].labels.contains(&(name, value)),
    })
}

/// Returns the hosts of a selector: `all`, `web-1`, `web-1+db-2` or `rack=r1,group=web`.
pub fn select(selector: &str) -> Set {
    let term = |term: &str| match term.split_once('=') {
        Some((name, value)) => with_label(name, value),
        None if term == "all" => ALL,
        None => with_label("target", term),
    };
    let part = |part: &str| part.split(',').fold(ALL, |set, text| set & term(text));
    selector.split('+').fold(0, |set, text| set | part(text))
}

/// Returns the whole of each of the `parts` that has one of the `hosts`.
pub fn widen(hosts: Set, parts: &[Set]) -> Set {
    parts.iter().filter(|&part| part & hosts != 0).sum()
}

/// Returns the hosts, with the racks of those that are switches.
pub fn with_children(hosts: Set) -> Set {
    hosts | widen(hosts & *SWITCHES, &*IN_RACK)
}

pub fn address(host: usize, is_readdressed: bool) -> Ipv4Addr {
    let rack = HOSTS[host].rack as u8;
    let last = host as u8 + if is_readdressed { 101 } else { 1 };
    Ipv4Addr::new(10, rack / 2, rack, last)
}

/// Returns the address of the other switch with this one's name.
pub fn namesake_address(host: usize) -> Ipv4Addr {
    Ipv4Addr::from_bits(address(host, false).to_bits() + 200)
}

/// Returns the web servers that get the addresses of these databases, each in the same rack.
pub fn heirs(hosts: Set) -> Set {
    (hosts & *DATABASES) >> HEIR_OFFSET
}

/// The hosts that are not at their first address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Addresses {
    pub second: Set,
    /// These [`heirs`] are at the first address of their database.
    pub inherited: Set,
}

impl Addresses {
    pub fn of(self, host: usize) -> Ipv4Addr {
        if has(self.inherited, host) {
            address(host + HEIR_OFFSET, false)
        } else {
            address(host, has(self.second, host))
        }
    }

    /// Returns the hosts that have another address in `other`.
    pub const fn differences(self, other: Self) -> Set {
        (self.inherited ^ other.inherited) | (self.second ^ other.second) & !self.inherited
    }
}

/// Returns the host to which an address belongs, unless its heir has it.
pub fn host_at(address: Ipv4Addr) -> usize {
    usize::from(address.octets()[3] - 1) % 100
}

pub fn name(host: usize, is_renamed: bool) -> String {
    HOSTS[host].name.clone() + if is_renamed { SUFFIX } else { "" }
}

/// Names a few hosts, for people.
pub fn describe(hosts: Set) -> String {
    let names: Vec<_> = members(hosts).map(|host| &*HOSTS[host].name).collect();
    match names.len() {
        ..=3 => names.join(", "),
        count => format!("{} and {} more", names[..2].join(", "), count - 2),
    }
}
