//! What heartprobe's end-to-end tests stand on: networks in namespaces, a simulated fleet, the daemon under test.
//!
//! Every test builds its own [`net::Net`], so that tests run side by side and no ping leaves the machine.
#![expect(
    clippy::missing_panics_doc,
    reason = "whatever goes wrong in a test panics: that is its failure"
)]

pub mod agent;
pub mod balanced;
pub mod beats;
pub mod behaviour;
pub mod bpf;
pub mod browser;
pub mod cgroup;
pub mod cluster;
pub mod config;
pub mod daemon;
pub mod delay_line;
pub mod dns;
pub mod etcd;
pub mod frame;
pub mod grafana;
pub mod http;
pub mod icmp;
pub mod junk;
pub mod lease;
pub mod lists;
pub mod mail;
pub mod memory;
pub mod metrics;
pub mod net;
pub mod packet;
pub mod peer;
pub mod postgres;
pub mod privilege;
pub mod process;
pub mod prometheus;
pub mod racks;
pub mod raw;
pub mod seccomp;
pub mod server;
pub mod service;
pub mod shop;
pub mod sites;
pub mod systemd;
pub mod tunnel;
pub mod worker;

use std::path::{Path, PathBuf};

/// Returns the place of a file in the repository.
pub fn repository(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}
