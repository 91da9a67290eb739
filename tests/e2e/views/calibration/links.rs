//! The links that the delay line plays: one for each address, the same in each group.

use std::{fmt::Write as _, net::Ipv4Addr, time::Duration};

use heartprobe_tests::delay_line::Arrival;
use probe_common::siphash::identity;

/// The groups, which are named after their probes, with the third byte of their addresses.
pub const GROUPS: [(&str, u8); 2] = [("heartprobe", 64), ("icmp", 65)];

/// The settings, s.
pub const INTERVAL: f64 = 1.0;
pub const TIMEOUT: f64 = 0.9;
pub const LATE_AFTER: f64 = 0.25;

/// The delay in a round, ms; `None`: the link drops the ping.
type Link = fn(u32) -> Option<f64>;

/// Each link is a site. The first one counts the rounds, so it must always answer.
pub const LINKS: [(&str, Link); 13] = [
    ("lan", |_| Some(0.3)),
    ("metro", |_| Some(5.5)),
    ("rerouted", |round| Some(if round < 25 { 21.0 } else { 46.0 })),
    ("two-paths", |round| Some(137.0 + 10.0 * f64::from(round % 2))),
    ("calm", |round| Some(133.8 + 0.8 * f64::from(round % 2))),
    ("satellite", |round| Some(586.0 + 28.0 * uniform(round))),
    ("congested", |round| Some(100.0 + 80.0 * uniform(round))),
    ("heavy-tail", |round| Some(19.0 + 1.5 / uniform(round).max(0.005))),
    ("bursts", |round| (round % 20 < 18).then_some(30.0)),
    ("lossy", |round| (round % 5 < 4).then_some(12.0)),
    ("outages", |round| (round % 60 < 47).then_some(105.0)),
    ("overdue", |round| Some(if round % 60 / 15 == 1 { 1_500.0 } else { 30.0 })),
    ("dead", |_| None),
];

/// Returns a number from 0 to 1 that depends only on the round.
fn uniform(round: u32) -> f64 {
    (identity(&round.to_string()) % 1_000) as f64 / 1e3
}

pub fn play(ping: Arrival) -> Option<Duration> {
    let (_, link) = LINKS[usize::from(ping.host.octets()[3]) - 1];
    link(ping.round).map(|millis| Duration::from_secs_f64(millis / 1e3))
}

/// A link in a group.
#[derive(Clone, Copy)]
pub struct Host {
    pub address: Ipv4Addr,
    pub group: &'static str,
    pub site: &'static str,
}

impl Host {
    pub fn scope(self) -> String {
        format!("target={}", self.address)
    }
}

pub fn all_hosts() -> impl Iterator<Item = Host> {
    GROUPS.into_iter().flat_map(|(group, network)| {
        LINKS.into_iter().zip(1..).map(move |((site, _), last)| Host {
            address: Ipv4Addr::new(198, 18, network, last),
            group,
            site,
        })
    })
}

/// Returns the hosts of a scope such as `site=lan`. The scope `group=.*` has all.
pub fn hosts_of(scope: &str) -> impl Iterator<Item = Host> {
    let (_, name) = scope.split_once('=').unwrap();
    all_hosts().filter(move |host| {
        [host.group, host.site, ".*"].contains(&name) || name.parse() == Ok(host.address)
    })
}

/// Returns the scopes of all groups and sites.
pub fn scopes() -> Vec<String> {
    let groups = GROUPS.iter().map(|(group, _)| format!("group={group}"));
    groups.chain(LINKS.map(|(site, _)| format!("site={site}"))).collect()
}

pub fn config(xdp: &str) -> String {
    let mut text = format!(
        "xdp: {xdp}\nkeys: {{current: key}}\ntopology: [site]\n\
         defaults: {{interval: 1s, timeout: 900ms, rtt_histogram: target}}\ngroups:\n"
    );
    for (group, _) in GROUPS {
        writeln!(text, "- name: {group}\n  probe: {group}\n  targets:").unwrap();
        for Host { address, site, .. } in hosts_of(&format!("group={group}")) {
            writeln!(text, "  - {{address: {address}, labels: {{site: {site}}}}}").unwrap();
        }
    }
    text
}
