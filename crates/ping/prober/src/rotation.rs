//! Decides when a silent target moves to its next round of source ports.
//!
//! A firewall or NAT may drop a flow until its stale session has been idle for some time. Fresh ports
//! get through, but there are only 32. So a target tries half of them quickly, and then moves so
//! slowly that each session expires before its port is used again.

use std::time::Duration;

use heartprobe_time::nanos;
use probe_common::ports::PORTS;

/// How long each port rests during a long silence: the UDP timeout that RFC 4787 recommends.
const PORT_REST: Duration = Duration::from_mins(5);

/// Returns whether a target changes its ports after `missed` pings in a row.
pub(super) fn is_due(missed: u32, paths: u8, interval: Duration) -> bool {
    let (missed, paths, ports) = (u64::from(missed), u64::from(paths.max(1)), u64::from(PORTS));
    if missed <= ports / 2 {
        return missed.is_multiple_of(paths);
    }
    let pings_per_port = nanos(PORT_REST).div_ceil(nanos(interval) * (ports - paths));
    missed.is_multiple_of(paths * pings_per_port)
}

#[cfg(test)]
mod tests {
    use probe_common::ports::Ports;

    use super::*;

    /// Returns how long after an outage the first ping passes a firewall, whose sessions from the
    /// outage drop all packets until they have been `idle`.
    fn recovery(paths: u8, interval: Duration, outage: Duration, idle: Duration) -> Duration {
        let ports = Ports {
            paths,
            ..Ports::default()
        };
        let (mut round, mut last_used) = (0, [None; PORTS as usize]);
        for seq in 1..100_000 {
            let now = interval * seq;
            let last = last_used[usize::from(ports.index(round, seq))].replace(now);
            if now >= outage && last.is_none_or(|last| now >= last + idle) {
                return now.saturating_sub(outage);
            }
            if is_due(seq, paths, interval) {
                round = ports.next_round(round);
            }
        }
        Duration::MAX
    }

    #[test]
    fn host_recovers_behind_a_firewall_that_keeps_stale_sessions() {
        for interval in [100, 1_000, 5_000].map(Duration::from_millis) {
            for outage in (1..1_000).step_by(7).map(Duration::from_secs) {
                let usual = recovery(1, interval, outage, Duration::from_mins(1));
                assert!(
                    usual <= Duration::from_secs(10),
                    "{interval:?} {outage:?}: {usual:?}"
                );
                for paths in [1, 4, 16] {
                    let worst = recovery(paths, interval, outage, PORT_REST);
                    assert!(
                        worst <= 2 * PORT_REST,
                        "{paths} {interval:?} {outage:?}: {worst:?}"
                    );
                }
            }
        }
    }
}
