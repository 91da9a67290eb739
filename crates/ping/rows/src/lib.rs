//! What probers and engines share with the rest of the monitor: one row for each target, what the probers have
//! [observed](Observed), and the trait [`engine::Engine`].
//!
//! Each entry has one writer, and is read without a lock. Only [`neighbours`] has one.

pub mod distances;
pub mod engine;
mod findings;
pub mod histograms;
pub mod in_flight;
pub mod key_id;
pub mod marks;
pub mod neighbours;
mod observed;
pub mod outages;
pub mod packed_rtt;
pub mod path_quality;
pub mod paths;
pub mod probers;
pub mod received;
pub mod recent_pings;
pub mod rejections;
pub mod relays;
pub mod sessions;
pub mod table;
pub mod target_bitmap;
pub mod targets;
pub mod wrong_keys;
pub mod zeroed;

pub use self::observed::{BeatReceiver, Observed, PingListener, Sightings};

/// The first digits of the digest of the eBPF sources. The build of `heartprobe-kernel` fails if the digest is outdated.
pub const EBPF_DIGEST: &str =
    include_str!("../../../../probe-ebpf/heartprobe.bpf.sha256").split_at(12).0;
