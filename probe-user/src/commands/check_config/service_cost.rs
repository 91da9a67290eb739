//! What a large fleet's services cost the monitor. The figures are those of `docs/reference/performance.md`,
//! rounded up.

use heartprobe_daemon::RAW_FRAMES_FROM;

const BYTES_PER_SERVICE: usize = 500;

/// The CPU time of a heartbeat with its ack, s.
const BY_EBPF: f64 = 1.5e-6;
const BY_SOCKET: f64 = 10e-6;

/// Fewer heartbeats a second take less than a percent of a core.
const NOTICEABLE_RATE: f64 = 1_000.0;

/// Describes the cost of so many services, which send `rate` heartbeats a second together.
pub fn describe(services: usize, rate: f64) -> Option<String> {
    let megabytes = (services * BYTES_PER_SERVICE).div_ceil(1_000_000);
    let [ebpf, socket] = [BY_EBPF, BY_SOCKET].map(|time| 100.0 * time * rate);
    let cpu = if rate < RAW_FRAMES_FROM {
        format!("up to {socket:.0} % of a core")
    } else {
        format!(
            "{ebpf:.0} % of a core if eBPF sends the acks, or {socket:.0} % of one thread if sockets do"
        )
    };
    (rate >= NOTICEABLE_RATE).then(|| format!("cost of services: about {megabytes} MB, and {cpu}"))
}

#[test]
fn cost_is_told_once_it_is_noticeable() {
    assert_eq!(describe(100, 20.0), None);
    let of_small = describe(10_000, 2_000.0).unwrap();
    assert!(of_small.ends_with("5 MB, and up to 2 % of a core"), "{of_small}");
    let of_large = describe(1_000_000, 200_000.0).unwrap();
    for part in ["500 MB", "30 % of a core", "200 % of one thread"] {
        assert!(of_large.contains(part), "{of_large}");
    }
}
