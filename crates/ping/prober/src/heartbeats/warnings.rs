//! Warnings about beats that the monitor cannot use as their senders intend. The log gets one example of each kind per minute.

use std::{
    mem::{Discriminant, discriminant},
    net::IpAddr,
    time::Duration,
};

use heartprobe_fleet::Fleet;
use heartprobe_os::log_limit::LogLimit;
use heartprobe_time::Moment;
use heartprobe_values::duration::show;
use probe_common::index::ServiceIndex;

/// What is wrong with beats. Times are in ns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BeatWarning {
    /// No such service is configured.
    UnknownService {
        source: IpAddr,
        /// Whether its host is configured, with other services.
        knows_host: bool,
    },
    /// They do not come from the address that `beats_from: target` requires.
    WrongSource { service: ServiceIndex, source: IpAddr },
    /// They are older than earlier beats.
    Stale { service: ServiceIndex, source: IpAddr },
    /// Two senders beat at the same time.
    DuplicateSenders { service: ServiceIndex, sources: [IpAddr; 2] },
    /// One of two senders has ended.
    DuplicateEnded { service: ServiceIndex, source: IpAddr },
    /// They come less often than they should, and none is lost.
    Slow { service: ServiceIndex, interval: u64, expected: u64 },
}

/// New warnings, and what was logged recently.
#[derive(Debug, Default)]
pub(super) struct BeatWarnings {
    log_limit: LogLimit<Discriminant<BeatWarning>>,
    /// Each with the number of its kind since it was last logged.
    new: Vec<(BeatWarning, u64)>,
}

impl BeatWarnings {
    /// Notes a warning at `now`.
    pub(super) fn add(&mut self, warning: BeatWarning, now: Moment) {
        if let Some(times) = self.log_limit.count(discriminant(&warning), now) {
            self.new.push((warning, times));
        }
    }

    #[cfg(test)]
    pub(super) fn unreported(&self) -> Vec<BeatWarning> {
        self.new.iter().map(|&(warning, _)| warning).collect()
    }

    /// Writes new warnings to the log.
    pub(super) fn log(&mut self, fleet: &Fleet) {
        for (warning, times) in self.new.drain(..) {
            let more = match times {
                1 => String::new(),
                times => format!(" ({times} such beats in the last minute)"),
            };
            tracing::warn!("{}{more}", warning.explain(fleet));
        }
    }
}

impl BeatWarning {
    fn explain(&self, fleet: &Fleet) -> String {
        let name = |service: ServiceIndex| {
            let service = fleet.service(service)?;
            Some(format!("{} {}", fleet.host_of(service)?.host(), service.name))
        };
        let name = |service| name(service).unwrap_or_else(|| "a service".into());
        match *self {
            Self::UnknownService { source, knows_host: true } => format!(
                "beats from {source} are for a service that is not configured for their host: add it to the services of \
                 its group, or stop it there"
            ),
            Self::UnknownService { source, .. } => format!(
                "beats from {source} are for a service that is not configured: no host of this name has any. Add it to the services of its \
                 group, such as services: [agent]; if it is there, host: in the agent's configuration must equal the target's name"
            ),
            Self::WrongSource { service, source } => format!(
                "{}: beats from {source} are ignored, because beats_from: target requires the \
                 target's address. If the host sends from {source}, list it at that address, or \
                 give it beats_from: any",
                name(service)
            ),
            Self::Stale { service, source } => format!(
                "{}: beats from {source} are older than earlier ones: its machine was restored from a snapshot, or someone replays \
                 them. A sender that asks for acks recovers by itself, others after a reboot",
                name(service)
            ),
            Self::DuplicateSenders { service, sources: [heard, refused] } => format!(
                "{}: two senders use this name, {heard} and {refused}, and the latter is ignored: if one is a clone, give it its own \
                 name",
                name(service)
            ),
            Self::DuplicateEnded { service, source } => format!(
                "{}: of two senders with this name, the one at {source} has ended",
                name(service)
            ),
            Self::Slow { service, interval, expected } => {
                let show = |nanos: u64| show(Duration::from_millis(nanos / 1_000_000));
                format!(
                    "{}: its beats arrive every {}, but are expected every {}: send them more often, or raise its session_timeout",
                    name(service),
                    show(interval),
                    show(expected)
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_is_logged_once_a_minute() {
        let mut warnings = BeatWarnings::default();
        let source = IpAddr::from([192, 0, 2, 1]);
        let stale = |service| BeatWarning::Stale { service: ServiceIndex(service), source };
        warnings.add(stale(1), Moment(5));
        warnings.add(stale(2), Moment(6));
        let slow = BeatWarning::Slow {
            service: ServiceIndex(1),
            interval: 5_000_000_000,
            expected: 2_000_000_000,
        };
        warnings.add(slow, Moment(7));
        assert_eq!(warnings.new, [(stale(1), 1), (slow, 1)]);
        warnings.log(&Fleet::default());
        assert!(warnings.new.is_empty());
        let said = slow.explain(&Fleet::default());
        assert!(said.contains("every 5s, but are expected every 2s"), "{said}");
    }
}
