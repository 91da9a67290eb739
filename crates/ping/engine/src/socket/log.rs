//! What the log says about pings that cannot be sent, are rejected, or are answered wrongly.

use std::{io, net::SocketAddr};

use heartprobe_net::{
    network::Conntrack,
    udp::{ICMP_NEEDS, ReceivedDatagram, Rejection},
};
use heartprobe_rows::table::Table;
use probe_common::{
    icmp::Echo,
    maps::{ProbeKind, ProbePolicy, Settings},
    row::Row,
    stamp::SHORTEST_ANSWER,
    wire::LEN,
};

use super::verify;

/// Logs why a ping did not leave.
pub fn log_send_error(errno: i32, error: &io::Error, to: Option<SocketAddr>, times: u64) {
    let advice = send_advice(errno);
    let to = to.map_or_default(|to| to.ip().to_string());
    let times = again(times);
    tracing::warn!(
        address = %to, errno,
        "cannot send to {to}: {error}: {advice}; its pings count as unsent, not as missed{times}"
    );
}

/// Logs why a TCP or HTTP probe was not made.
pub fn log_connect_error(errno: i32, error: &io::Error, to: SocketAddr, times: u64) {
    let times = again(times);
    let advice = match errno {
        libc::EMFILE | libc::ENFILE => {
            tracing::warn!(
                errno,
                "TCP and HTTP probes are out of descriptors: {error}; raise LimitNOFILE (ulimit -Hn), or shorten the timeout. Until then \
                 some count as unsent, and silent hosts may be unknown instead of dead{times}"
            );
            return;
        }
        libc::EADDRNOTAVAIL => {
            "source_address is not on this machine, or no port is free (net.ipv4.ip_local_port_range)"
        }
        libc::ENODEV => "there is no such source_interface",
        libc::ETIME => "the monitor is behind; raise probers, or the interval",
        _ => send_advice(errno),
    };
    tracing::warn!(
        address = %to, errno,
        "cannot connect to {to}: {error}: {advice}; its probes count as unsent, not as missed{times}"
    );
}

fn send_advice(errno: i32) -> &'static str {
    match errno {
        libc::ENETUNREACH | libc::EHOSTUNREACH => {
            "this machine has no route there, or not the group's source_address"
        }
        libc::EADDRNOTAVAIL => "this machine has no address to send from on that way",
        libc::ENETDOWN | libc::ENODEV => "the interface is down",
        libc::EPERM if Conntrack::read().is_some_and(Conntrack::is_full) => {
            "the conntrack table of this machine is full; exempt pings by a notrack rule, or raise net.netfilter.nf_conntrack_max"
        }
        libc::EPERM => "a firewall on this machine rejects pings",
        libc::EACCES => "it is a broadcast address, or a route of this machine prohibits it",
        libc::EAGAIN => "the socket's buffer is full; raise net.core.wmem_max",
        libc::ENOBUFS => {
            "the interface's queue is full or it has no carrier (look at ip -s link, raise its txqueuelen), or the kernel has no \
             room for so many neighbours (raise net.ipv4.neigh.default.gc_thresh3, or that of ipv6)"
        }
        libc::EMSGSIZE => "the interface's MTU is below 92 bytes",
        libc::EINVAL => "its route is a blackhole, or it is not an address that can be pinged",
        _ => "look into the kernel's log",
    }
}

/// Logs why no host of this family can be pinged by ICMP.
pub fn log_icmp_error(is_ipv6: bool, error: &io::Error) {
    let family = if is_ipv6 { "IPv6" } else { "IPv4" };
    let advice = match error.kind() {
        io::ErrorKind::PermissionDenied => {
            format!("this process may not open ICMP sockets; {ICMP_NEEDS}")
        }
        io::ErrorKind::AddrInUse => "another program uses one of the identifiers".to_owned(),
        _ => "look into the kernel's log".to_owned(),
    };
    tracing::warn!(
        %family,
        "cannot ping {family} hosts by ICMP: {error}: {advice}. Until then these pings count as unsent, not as missed"
    );
}

/// Logs an ICMP error for a ping.
pub fn log_rejection(rejection: &Rejection, probe: ProbeKind, times: u64) {
    let destination = shown(rejection.destination, probe);
    let advice = rejection.advice();
    let times = again(times);
    tracing::warn!(address = %destination, "pings to {destination} are rejected: {advice}{times}");
}

/// Logs the source of a forged pong, and the likely cause.
pub fn log_forged(
    datagram: &ReceivedDatagram<'_>,
    probe: ProbeKind,
    table: &Table,
    settings: &Settings,
    times: u64,
) {
    let source = shown(datagram.source, probe);
    let times = again(times);
    let pong = verify(datagram, probe, table.rows(), settings).ok();
    let row = pong.and_then(|pong| table.rows().get(pong.target().get()));
    let Some((address, port)) = row.and_then(Row::address) else {
        tracing::warn!(
            %source,
            "pongs from {source} have an invalid signature: somebody forges them, or they are changed on the way{times}"
        );
        return;
    };
    let pinged = shown(SocketAddr::new(address.ip(), port), probe);
    if pinged == source && pong.is_some_and(|pong| table.hosts()[pong.target()].is_replaced()) {
        tracing::warn!(
            %source,
            "another host answers at {source}: its pongs carry the name of another target at this \
             address, and count only for that target. Correct or remove the outdated target{times}"
        );
        return;
    }
    tracing::warn!(
        %source, address = %pinged,
        "{source} answers pings that were sent to {pinged}: such pongs do not count. Look for NAT on the way{times}"
    );
}

/// Returns why a malformed datagram proves nothing, if it looks like an answer to ICMP or STAMP pings.
pub fn unusable_answer(
    datagram: &ReceivedDatagram<'_>,
    probe: ProbeKind,
    classes: &[ProbePolicy],
) -> Option<String> {
    let (length, needed) = if probe == ProbeKind::Icmp {
        (Echo::reply(datagram.bytes)?.payload.len(), LEN)
    } else {
        classes.iter().find(|class| class.probe == ProbeKind::Stamp)?;
        (datagram.bytes.len(), SHORTEST_ANSWER)
    };
    Some(if length < needed {
        format!("have {length} bytes, and need {needed} to return the signature of the ping")
    } else {
        "do not return the content of the ping".to_owned()
    })
}

/// Logs the source of such an answer.
pub fn log_unusable(datagram: &ReceivedDatagram<'_>, probe: ProbeKind, cause: &str, times: u64) {
    let source = shown(datagram.source, probe);
    let times = again(times);
    tracing::warn!(
        %source,
        "answers from {source} {cause}: they do not count. If that host is a target, give it another kind of probe{times}"
    );
}

/// Returns an address as it is written: ICMP has no ports.
fn shown(address: SocketAddr, probe: ProbeKind) -> String {
    match probe {
        ProbeKind::Heartprobe | ProbeKind::Stamp => address.to_string(),
        ProbeKind::Icmp => address.ip().to_string(),
    }
}

fn again(times: u64) -> String {
    if times > 1 { format!(" ({times} such in the last minute)") } else { String::new() }
}
