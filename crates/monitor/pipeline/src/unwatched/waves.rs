//! Divides the unwatched hosts of one cause among incidents. Pure.
//!
//! A host belongs to the first incident of its severity that opened while the host was unwatched.
//! Later hosts get their own, so that one forgotten container cannot hide the loss of a site.

use heartprobe_cluster::faults::UNWATCHED_AFTER;
use heartprobe_incidents::Severity;
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;

#[derive(Clone, Copy, Debug)]
pub struct UnwatchedHost {
    pub index: TargetIndex,
    pub since: Moment,
    /// When its wait for an incident of this severity began.
    pub waits_since: Moment,
    pub severity: Severity,
}

/// An incident that is open or due.
#[derive(Debug)]
pub struct Wave {
    /// `CAUSE`, or `CAUSE/2` and so on.
    pub id: String,
    pub severity: Severity,
    pub opened: Moment,
    pub hosts: Vec<UnwatchedHost>,
}

/// Gives each host to its wave. Returns the hosts that have none.
pub fn assign(waves: &mut [Wave], mut hosts: Vec<UnwatchedHost>) -> Vec<UnwatchedHost> {
    waves.sort_by_key(|wave| wave.opened);
    hosts.retain(|host| {
        let mut waves = waves.iter_mut();
        let wave =
            waves.find(|wave| wave.opened >= host.waits_since && wave.severity == host.severity);
        wave.map(|wave| wave.hosts.push(*host)).is_none()
    });
    hosts
}

/// Adds a wave for each severity in which a host has waited long enough. It takes the other hosts
/// of that severity along.
pub fn open_due(cause: &str, waves: &mut Vec<Wave>, waiting: &[UnwatchedHost], now: Moment) {
    for severity in Severity::ALL {
        let hosts = waiting.iter().filter(|host| host.severity == severity);
        if hosts
            .clone()
            .any(|host| now >= host.waits_since + UNWATCHED_AFTER)
        {
            let (mut id, mut number) = (cause.to_owned(), 1);
            while waves.iter().any(|wave| wave.id == id) {
                number += 1;
                id = format!("{cause}/{number}");
            }
            waves.push(Wave {
                id,
                severity,
                opened: now,
                hosts: hosts.copied().collect(),
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use Severity::{Critical, Warning};

    use super::*;

    /// Takes each host's severity and beginning, in seconds. Returns the waves with their hosts.
    fn step(waves: &mut Vec<Wave>, hosts: &[(Severity, u64)], now: u64) -> Vec<String> {
        let at = |seconds| Moment(0) + Duration::from_secs(seconds);
        let hosts = (0..)
            .zip(hosts)
            .map(|(index, &(severity, since))| UnwatchedHost {
                index: TargetIndex(index),
                since: at(since),
                waits_since: at(since),
                severity,
            });
        let waiting = assign(waves, hosts.collect());
        open_due("x", waves, &waiting, at(now));
        let describe = |wave: &mut Wave| {
            let hosts: Vec<_> = wave.hosts.drain(..).map(|host| host.index.0).collect();
            format!("{} {} {hosts:?}", wave.id, wave.severity.name())
        };
        waves.iter_mut().map(describe).collect()
    }

    #[test]
    fn standing_incident_hides_no_later_hosts() {
        let (waves, hosts) = (
            &mut Vec::new(),
            [(Critical, 0), (Critical, 30), (Critical, 61)],
        );
        assert!(step(waves, &hosts[..2], 59).is_empty());
        assert_eq!(step(waves, &hosts[..2], 60), ["x critical [0, 1]"]);
        assert_eq!(step(waves, &hosts, 120), ["x critical [0, 1]"]);
        for now in [121, 500] {
            assert_eq!(
                step(waves, &hosts, now),
                ["x critical [0, 1]", "x/2 critical [2]"]
            );
        }
    }

    #[test]
    fn each_severity_has_its_own_incident() {
        let (waves, hosts) = (&mut Vec::new(), [(Warning, 0), (Critical, 30)]);
        assert_eq!(step(waves, &hosts, 60), ["x warning [0]"]);
        for now in [90, 500] {
            assert_eq!(
                step(waves, &hosts, now),
                ["x warning [0]", "x/2 critical [1]"]
            );
        }
    }
}
