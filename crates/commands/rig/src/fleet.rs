//! The network of a simulated fleet, and the configuration that lists its hosts.

use std::{
    fmt::Write as _,
    fs::{self, File},
    io::{self, Write as _},
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
};

use heartprobe_net::namespace::Namespace;
use ipnet::{Ipv4Subnets, Ipv6Subnets};
use rustix::{
    fs::{Mode, OFlags, openat},
    mount::{FsMountFlags, FsOpenFlags, MountAttrFlags, fsconfig_create, fsmount, fsopen},
};

/// How long frames wait for the fleet while others arrive, ns: a usual `rx-usecs`.
const MODERATION_NS: u32 = 50_000;

/// The name of the interface that leads a monitor to the fleet.
pub const WIRE: &str = "hp0";

/// Maximum targets per monitor.
pub const MOST: u32 = 1 << 20;

/// Connects two namespaces by a veth pair with `queues` queues in each direction, and sets both ends up. The end in `near` is
/// called [`WIRE`], and the end in `far` is called `interface`.
pub fn connect(
    near: &Namespace,
    far: &Namespace,
    interface: &str,
    queues: usize,
) -> io::Result<()> {
    let queues = format!("numtxqueues {queues} numrxqueues {queues}");
    near.ip(&format!(
        "link add {WIRE} {queues} type veth peer name {interface} {queues} netns {}",
        far.path()
    ))?;
    near.ip(&format!("link set {WIRE} up"))?;
    far.ip(&format!("link set {interface} up")).map(drop)
}

/// Has an interface of this thread's namespace process its frames in batches, as interrupt moderation does on a NIC. Otherwise the
/// fleet's answer to each single frame would cost the monitor's CPU as much as the ping.
pub fn moderate(interface: &str) -> io::Result<()> {
    // The sysfs that is mounted shows another namespace. This one is mounted nowhere.
    let context = fsopen("sysfs", FsOpenFlags::FSOPEN_CLOEXEC)?;
    fsconfig_create(&context)?;
    let sysfs = fsmount(context, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())?;
    for (setting, value) in [("gro_flush_timeout", MODERATION_NS), ("napi_defer_hard_irqs", 1)] {
        let path = format!("class/net/{interface}/{setting}");
        let file = openat(&sysfs, path, OFlags::WRONLY | OFlags::CLOEXEC, Mode::empty())?;
        File::from(file).write_all(value.to_string().as_bytes())?;
    }
    Ok(())
}

/// Sets a parameter of a namespace's network stack, such as `net/ipv4/ip_forward`.
pub fn sysctl(namespace: &Namespace, parameter: &str, value: &str) -> io::Result<()> {
    namespace.enter(|| fs::write(format!("/proc/sys/{parameter}"), value))
}

/// Returns `hosts` consecutive addresses, at least one, as targets of a configuration, in the largest possible networks.
pub fn targets(first: IpAddr, hosts: u32) -> Vec<String> {
    let mut targets = Vec::new();
    match first {
        IpAddr::V4(first) => {
            let last = Ipv4Addr::from_bits(first.to_bits() + (hosts - 1));
            for block in Ipv4Subnets::new(first, last, 0) {
                targets.push(block.to_string());
                // Network and broadcast addresses are not part of a network in the configuration, but they are hosts here.
                if block.prefix_len() <= 30 {
                    targets.push(block.network().to_string());
                    targets.push(block.broadcast().to_string());
                }
            }
        }
        IpAddr::V6(first) => {
            let last = Ipv6Addr::from_bits(first.to_bits() + u128::from(hosts - 1));
            let blocks = Ipv6Subnets::new(first, last, 0);
            targets.extend(blocks.map(|block| block.to_string()));
        }
    }
    targets
}

/// Returns the end of a configuration with these targets as the group `fleet`. More groups can be appended.
pub fn groups(targets: &[String]) -> String {
    let mut text = "groups:\n- name: fleet\n  targets:\n".to_owned();
    for target in targets {
        // Writing to a string never fails.
        let _ = writeln!(text, "  - \"{target}\"");
    }
    text
}

#[cfg(test)]
mod tests {
    use ipnet::Ipv4Net;

    use super::*;

    #[test]
    fn blocks_have_exactly_the_requested_hosts() {
        let sizes = (1..300).chain((1_000..150_000).step_by(997)).chain([999_999, 1_000_000, MOST]);
        let first = Ipv4Addr::new(10, 0, 0, 0);
        for hosts in sizes {
            let mut is_listed = vec![false; hosts as usize];
            for target in targets(first.into(), hosts) {
                let block = target.parse();
                let block: Ipv4Net =
                    block.unwrap_or_else(|_| target.parse::<Ipv4Addr>().unwrap().into());
                assert_eq!(block, block.trunc());
                for host in block.hosts() {
                    let place = (host.to_bits() - first.to_bits()) as usize;
                    assert!(!std::mem::replace(&mut is_listed[place], true), "{host}");
                }
            }
            assert!(!is_listed.contains(&false), "{hosts}");
        }
    }
}
