//! Runs the eBPF programs under the real verifier, over handmade frames. Loading them needs root, so
//! `cargo test` ignores these tests, and `cargo xtask test` runs them.

mod acks;
mod beats;
mod drafts;
pub(super) mod frames;
mod interfaces;
mod model;
pub(super) mod network;
mod random_frames;
mod receive;
mod reflect;
mod simulate;
mod stamp;
mod xdp_socket;

use std::{
    env, io,
    net::{IpAddr, SocketAddr},
    num::NonZeroU16,
    os::fd::{AsFd as _, BorrowedFd},
};

use probe_common::{
    index::TargetIndex,
    maps::{Histogram, ProbeKind, Reflector},
    ports::{self, Ports},
    siphash::Key,
    wire::Kind,
};
use rustix::time::{ClockId, clock_gettime};

use self::frames::{TestFrame, assert_limited, flood, run};
use super::*;

pub(super) const XDP_DROP: u32 = 1;
const XDP_PASS: u32 = 2;
const XDP_TX: u32 = 3;

pub(super) const EPOCH: u32 = 0xdead_beef;
pub(super) const FIRST_PORTS: [u16; 2] = [40_003, 60_005];
const BEAT_PORT: u16 = 4863;
pub(super) const PORTS: Ports = Ports {
    first: [NonZeroU16::new(FIRST_PORTS[0]), NonZeroU16::new(FIRST_PORTS[1])],
    paths: 4,
    probers: 1,
    beats: NonZeroU16::new(BEAT_PORT),
};

/// Maps for so many targets, classes and next hops, and for two services.
pub(super) const fn sizes(targets: u32, classes: u32, hops: u32) -> MapSizes {
    MapSizes { targets, services: 2, classes, hops }
}

impl Kernel {
    fn receive(&self) -> BorrowedFd<'_> {
        self.programs.as_ref().unwrap().receive.as_fd()
    }

    fn stamp(&mut self) -> BorrowedFd<'_> {
        let stamp = self.programs.as_mut().unwrap().stamp();
        stamp.unwrap().fd().unwrap().as_fd()
    }
}

pub(super) fn keys() -> [Key; 2] {
    [1, 2].map(|byte| Key::from_bytes([byte; 16]))
}

/// Returns the settings of a monitor with this many rows for targets.
pub(super) fn settings(rows: u32) -> Settings {
    Settings { keys: keys(), epoch: EPOCH, rows, ports: PORTS }
}

/// Returns the settings of a reflector that answers only heartprobe's own pings.
pub(super) fn reflector() -> Reflector {
    Reflector { keys: keys(), port: NonZeroU16::new(4862), ..Reflector::default() }
}

/// Returns a class whose pongs are late after 1 s and stale after 4 s.
fn class(group: u32, probe: ProbeKind) -> ProbePolicy {
    ProbePolicy { timeout_ns: 4_000_000_000, late_after_ns: 1_000_000_000, group, probe }
}

/// Returns all addresses of both families.
pub(super) fn everything() -> impl Iterator<Item = ipnet::IpNet> {
    ["::/0".parse().unwrap()].into_iter()
}

/// Returns the monotonic time, ns, as the programs see it.
pub(super) fn now() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000_000 + now.tv_nsec as u64
}

/// Returns the monitor's and a host's address, in IPv4 and in IPv6.
pub(super) fn ends() -> [(SocketAddr, SocketAddr); 2] {
    [("198.18.0.1:40004", "198.18.0.2:4862"), ("[fd00::1]:60006", "[fd00::2]:4862")]
        .map(|(monitor, host)| (monitor.parse().unwrap(), host.parse().unwrap()))
}

/// The same datagram in each shape of frame that the programs know.
fn shapes(frame: &TestFrame) -> Vec<TestFrame> {
    let mut shapes = vec![frame.clone()];
    for vlan in [vec![0x8100], vec![0x88a8], vec![0x88a8, 0x8100], vec![0x8100, 0x8100]] {
        shapes.push(TestFrame { vlan, ..frame.clone() });
    }
    shapes
}

/// The same datagram with each length of options that an IPv4 header can have.
fn with_options(frame: &TestFrame) -> Vec<TestFrame> {
    let lengths = if frame.source.is_ipv4() { 1..11 } else { 0..0 };
    lengths.map(|options| TestFrame { options, ..frame.clone() }).collect()
}

/// What a frame may be instead, and its bytes.
type WrongFrames = Vec<(&'static str, Vec<u8>)>;

fn changed(frame: &TestFrame, change: impl FnOnce(&mut TestFrame)) -> Vec<u8> {
    let mut frame = frame.clone();
    change(&mut frame);
    frame.bytes()
}

/// Frames that no program may touch: each differs in one thing from `frame`, which is right.
fn strangers(frame: &TestFrame) -> WrongFrames {
    [unknown(frame), malformed(frame)].concat()
}

/// Those that are not whole UDP datagrams.
fn unknown(frame: &TestFrame) -> WrongFrames {
    let mut unknown = vec![
        ("TCP", changed(frame, |frame| frame.protocol = 6)),
        ("three tags", changed(frame, |frame| frame.vlan = vec![0x8100; 3])),
        ("another ether type", changed(frame, |frame| frame.vlan = vec![0x0806])),
    ];
    if frame.source.is_ipv4() {
        for (what, fragment) in [("a first fragment", 0x2000), ("a last fragment", 0x0001)] {
            unknown.push((what, changed(frame, |frame| frame.fragment = fragment)));
        }
    } else {
        let extended = changed(frame, |frame| frame.protocol = 0);
        unknown.push(("an extension header", extended));
    }
    let whole = frame.bytes();
    for length in 14..whole.len() - frame.payload.len() {
        unknown.push(("headers cut off", whole[..length].to_vec()));
    }
    unknown
}

/// Those that are for the same port and hold no message.
fn malformed(frame: &TestFrame) -> WrongFrames {
    let whole = frame.bytes();
    let cut_off = whole[..whole.len() - 1].to_vec();
    vec![
        ("a short message", changed(frame, |frame| frame.payload.truncate(63))),
        ("a long message", changed(frame, |frame| frame.payload.push(0))),
        ("no message", changed(frame, |frame| frame.payload.clear())),
        ("another magic", changed(frame, |frame| frame.payload[3] ^= 1)),
        ("another kind", changed(frame, |frame| frame.payload[4] = 9)),
        ("a message cut off", cut_off),
    ]
}

/// The packet that GRO makes of two such datagrams.
fn merged(frame: &TestFrame) -> Vec<u8> {
    changed(frame, |frame| frame.payload.extend_from_within(..))
}

#[test]
#[ignore = "needs root"]
fn every_program_is_accepted() {
    for check in check::programs().unwrap() {
        println!("{check:?}");
        assert!(check.result.is_ok(), "{check:?}");
    }
}
