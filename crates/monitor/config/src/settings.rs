//! How targets are probed and judged: the keys that `defaults`, groups and overrides share.

mod values;

use std::{net::IpAddr, sync::Arc, time::Duration};

use heartprobe_fleet::{Class, ExpectedService, Probe};
use heartprobe_probes::{settings as probe_config, settings::HttpSettings};
use heartprobe_values::{
    duration::show,
    egress::{AddressFamily, Egress},
};
use heartprobe_verdicts::{
    confirm::MOST_IN_FLIGHT,
    loss::LossPolicy,
    mass_failure::MassFailureMode,
    mtu,
    verdict::{Overload, Policy},
};
use heartprobe_yaml::{
    Entry,
    problem::{Path, Place, Problems},
    section::{get, port, switch},
};
use probe_common::{icmp, stamp::STAMP_PORT, wire::REFLECTOR_PORT};

use self::values::{INTERVALS, LATES, TIMEOUTS, count, or_off, percentage, time, words};
use super::{
    parents::Parent,
    services::{self, Named},
};

/// A value with the place that it was set at.
#[derive(Clone, Debug)]
struct Set<T> {
    value: T,
    place: Place,
    /// The key's path.
    path: String,
    /// How specific its section is: 0 for the defaults, 1 for the group, more for its overrides.
    rank: usize,
}

/// Declares each setting once: its key, its type, and the function that reads its value.
macro_rules! settings {
    ($($key:ident: $type:ty = $read:expr,)*) => {
        /// The keys that say how targets are probed: under `defaults`, in a group and in its overrides.
        pub(super) const PROBE_KEYS: &[&str] = &[$(stringify!($key)),*];

        /// The keys that one section sets.
        #[derive(Clone, Debug, Default)]
        pub(super) struct ProbeSettings {
            $($key: Option<Set<$type>>,)*
            /// Whether a value is already a problem, so that it makes no sense to compare them.
            broken: bool,
        }

        impl ProbeSettings {
            /// Reads the keys of a section; `rank` is how specific it is.
            pub(super) fn read(entries: &[Entry], path: &Path<'_>, rank: usize, problems: &mut Problems) -> Self {
                let before = problems.len();
                Self {
                    $($key: get(entries, stringify!($key)).and_then(|node| {
                        let path = path.key(stringify!($key));
                        let value = $read(node, &path, problems)?;
                        Some(Set { value, place: node.place, path: path.to_string(), rank })
                    }),)*
                    broken: problems.len() > before,
                }
            }

            /// Returns these settings, and for keys that they do not have, those of `below`.
            pub(super) fn over(self, below: &Self) -> Self {
                Self {
                    $($key: self.$key.or_else(|| below.$key.clone()),)*
                    broken: self.broken || below.broken,
                }
            }
        }
    };
}

settings! {
    probe: Probe = values::probe,
    interval: Duration = time(INTERVALS),
    timeout: Duration = time(TIMEOUTS),
    late_after: Duration = time(LATES),
    critical_after: u32 = values::critical_after,
    dead_after: u32 = count(2..=1000),
    up_after: u32 = count(1..=100),
    port: u16 = port,
    http: HttpSettings = probe_config::read,
    address_family: AddressFamily = words(AddressFamily::WORDS),
    source_address: Option<IpAddr> = or_off(values::source_address),
    source_interface: Option<Arc<str>> = or_off(values::interface),
    dscp: u32 = count(0..=63),
    overload_cpu: u16 = values::hundredths_of_percent,
    overload_memory: u16 = values::hundredths_of_percent,
    pings: bool = switch,
    services: Arc<[Named]> = values::services,
    session_timeout: Duration = time(services::TIMEOUTS),
    beat_interval: Duration = time(services::INTERVALS),
    confirm_interval: Option<Duration> = or_off(time(INTERVALS)),
    witnesses: Option<u32> = or_off(count(1..=10)),
    rtt_histogram: bool = words(&[("group", false), ("target", true)]),
    parents: Arc<[Parent]> = values::parents,
    mass_failure: MassFailureMode = values::mass_failure,
    mass_failure_threshold: u8 = percentage(10),
    flapping: bool = switch,
    retries: bool = switch,
    loss_threshold: u8 = percentage(1),
    loss_recovery: u8 = percentage(0),
    mtu: Option<u32> = or_off(count((*mtu::SIZES.start()).into()..=(*mtu::SIZES.end()).into())),
    mtu_every: u32 = count(1..=10_000),
    incident_after: Duration = time(Duration::ZERO..=Duration::from_hours(24)),
    history: Option<bool> = words(&[("auto", None), ("on", Some(true)), ("true", Some(true)), ("off", Some(false)), ("false", Some(false))]),
}

impl ProbeSettings {
    /// Returns the class of a target, without its group, and the port for targets without their own, if there is one. Values that do not fit
    /// together are a problem of the more specific section.
    pub(super) fn effective(&self, problems: &mut Problems) -> (Class, Option<u16>) {
        let usual = Class::default();
        let timeout = value(self.timeout.as_ref(), usual.timeout);
        // Half the timeout where the default would be longer than it.
        let late_after = if timeout < usual.late_after {
            timeout / 2
        } else {
            usual.late_after
        };
        let policy = self.policy(usual.policy);
        let probe = value(self.probe.as_ref(), usual.probe);
        // Another host could only ask the target's reflector.
        let witnesses = value(self.witnesses.as_ref(), Some(usual.witnesses.into()));
        let witnesses = witnesses
            .filter(|_| probe == Probe::Heartprobe)
            .unwrap_or(0) as u8;
        let egress = Egress {
            source: value(self.source_address.as_ref(), None),
            interface: self
                .source_interface
                .as_ref()
                .and_then(|set| set.value.clone()),
            dscp: self.dscp.as_ref().map(|set| set.value as u8),
        };
        let class = Class {
            probe,
            family: self.family(egress.source, problems),
            egress,
            interval: value(self.interval.as_ref(), usual.interval),
            timeout,
            late_after: value(self.late_after.as_ref(), late_after),
            policy,
            confirm_interval: value(self.confirm_interval.as_ref(), usual.confirm_interval),
            witnesses,
            pinged: value(self.pings.as_ref(), usual.pinged),
            services: self.expected_services(policy.critical_after, problems),
            own_histogram: value(self.rtt_histogram.as_ref(), usual.own_histogram),
            parents: self
                .parents()
                .iter()
                .filter_map(|parent| parent.resolve(|_| None))
                .collect(),
            mass_failure: value(self.mass_failure.as_ref(), usual.mass_failure),
            mass_failure_threshold: value(
                self.mass_failure_threshold.as_ref(),
                usual.mass_failure_threshold,
            ),
            flapping: value(self.flapping.as_ref(), usual.flapping),
            retries: value(self.retries.as_ref(), usual.retries),
            loss: self.loss_policy(usual.loss, problems),
            mtu: value(self.mtu.as_ref(), None)
                .filter(|_| has_mtu(probe))
                .map(|size| size as u16),
            mtu_every: value(self.mtu_every.as_ref(), usual.mtu_every),
            history: value(self.history.as_ref(), usual.history),
            incident_after: value(self.incident_after.as_ref(), usual.incident_after),
            ..usual
        };
        if !self.broken {
            self.check_probe(&class, problems);
            self.check_http(probe, problems);
            self.check_pings(&class, problems);
            self.check_confirmation(&class, problems);
        }
        (class, self.port_for(probe))
    }

    /// Returns whether pings or beats carry the fleet's signature.
    pub(super) fn is_signed(&self) -> bool {
        value(self.probe.as_ref(), Probe::default()) == Probe::Heartprobe || self.services.is_some()
    }

    /// Returns what `probe: http` asks.
    pub(super) fn http(&self) -> HttpSettings {
        self.http
            .as_ref()
            .map(|set| set.value.clone())
            .unwrap_or_default()
    }

    /// Returns the address family. A source address decides it.
    fn family(&self, source: Option<IpAddr>, problems: &mut Problems) -> AddressFamily {
        let family = value(self.address_family.as_ref(), AddressFamily::default());
        let Some(source) = source else {
            return family;
        };
        if !family.admits(source) {
            let what =
                format!("source_address {source} is not of the address_family; change one of them");
            blame(
                self.source_address.as_ref(),
                self.address_family.as_ref(),
                &what,
                problems,
            );
        }
        AddressFamily::of(source)
    }

    /// Returns the parents, with their templates.
    pub(super) fn parents(&self) -> &[Parent] {
        self.parents.as_ref().map_or(&[], |set| &set.value)
    }

    fn policy(&self, usual: Policy) -> Policy {
        let Overload { cpu, memory } = usual.overload;
        Policy {
            critical_after: value(self.critical_after.as_ref(), usual.critical_after.into()) as u8,
            dead_after: value(self.dead_after.as_ref(), usual.dead_after),
            up_after: value(self.up_after.as_ref(), usual.up_after.into()) as u8,
            overload: Overload {
                cpu: value(self.overload_cpu.as_ref(), cpu),
                memory: value(self.overload_memory.as_ref(), memory),
            },
        }
    }

    fn loss_policy(&self, usual: LossPolicy, problems: &mut Problems) -> LossPolicy {
        let threshold = value(self.loss_threshold.as_ref(), usual.threshold);
        let recovery = value(
            self.loss_recovery.as_ref(),
            LossPolicy::above(threshold).recovery,
        );
        if recovery > threshold && !self.broken {
            let what = format!(
                "loss_recovery {recovery}% is above loss_threshold {threshold}%; make loss_recovery {threshold}% or less"
            );
            blame(
                self.loss_recovery.as_ref(),
                self.loss_threshold.as_ref(),
                &what,
                problems,
            );
        }
        LossPolicy {
            threshold,
            recovery,
        }
    }

    /// Returns the port for targets without their own.
    fn port_for(&self, probe: Probe) -> Option<u16> {
        // That of more general sections is for reflectors of heartprobe.
        let rank = self.probe.as_ref().map_or(0, |set| set.rank);
        let own = self.port.as_ref().filter(|set| set.rank >= rank);
        match probe {
            Probe::Heartprobe => Some(value(self.port.as_ref(), REFLECTOR_PORT)),
            Probe::Icmp => Some(icmp::PORT),
            Probe::Stamp => Some(value(own, STAMP_PORT)),
            Probe::Tcp | Probe::Http => own.map(|set| set.value),
        }
    }

    /// Refuses `http` where it has no effect. In a more general section it can be for other targets.
    fn check_http(&self, probe: Probe, problems: &mut Problems) {
        let rank = self.probe.as_ref().map_or(0, |set| set.rank);
        if let Some(set) = &self.http
            && probe != Probe::Http
            && set.rank >= rank.max(1)
        {
            problems.add(
                set.place,
                &set.path,
                "has no effect without probe: http; add that, or remove it",
            );
        }
    }

    /// Refuses keys that need a reflector where hosts are probed without one. In `defaults` they can be for other groups.
    fn check_probe(&self, class: &Class, problems: &mut Problems) {
        let Some(probe) = self.probe.as_ref() else {
            return;
        };
        if class.probe == Probe::Heartprobe {
            return;
        }
        if let Some(set) = &self.mtu
            && set.value.is_some()
            && !has_mtu(class.probe)
            && set.rank >= probe.rank.max(1)
        {
            problems.add(
                set.place,
                &set.path,
                "needs probe: heartprobe or icmp; remove it",
            );
        }
        let mut refuse = |place, path: &str, rank: usize| {
            if rank >= probe.rank.max(1) {
                let what = "has no effect with this probe, which uses no reflector of heartprobe; remove it";
                problems.add(place, path, what);
            }
        };
        if let Some(set) = &self.port
            && class.probe == Probe::Icmp
        {
            refuse(set.place, &set.path, set.rank);
        }
        if let Some(set) = &self.witnesses {
            refuse(set.place, &set.path, set.rank);
        }
        for set in [&self.overload_cpu, &self.overload_memory]
            .into_iter()
            .flatten()
        {
            refuse(set.place, &set.path, set.rank);
        }
    }

    /// Checks that times and numbers of pings fit together.
    fn check_pings(&self, class: &Class, problems: &mut Problems) {
        let [interval, timeout, late_after] =
            [class.interval, class.timeout, class.late_after].map(show);
        if class.timeout > class.interval {
            let what = format!(
                "interval {interval} is shorter than timeout {timeout}; make the timeout {interval} or less, or the interval longer"
            );
            blame(
                self.interval.as_ref(),
                self.timeout.as_ref(),
                &what,
                problems,
            );
        }
        if class.late_after > class.timeout {
            let what = format!(
                "late_after {late_after} is longer than timeout {timeout}: nothing would ever be late; make late_after {timeout} or less"
            );
            blame(
                self.late_after.as_ref(),
                self.timeout.as_ref(),
                &what,
                problems,
            );
        }
        let Policy {
            critical_after,
            dead_after,
            ..
        } = class.policy;
        if dead_after < critical_after.into() {
            let what = format!(
                "dead_after {dead_after} is less than critical_after {critical_after}; make dead_after {critical_after} or more"
            );
            blame(
                self.dead_after.as_ref(),
                self.critical_after.as_ref(),
                &what,
                problems,
            );
        }
    }

    /// Checks that confirming pings fit with the others.
    fn check_confirmation(&self, class: &Class, problems: &mut Problems) {
        let Some(confirm) = class.confirm_interval else {
            return;
        };
        let (interval, timeout) = (class.interval, class.timeout);
        if confirm > interval {
            let what = format!(
                "confirm_interval {} is longer than interval {}: nothing would be known sooner; make it {} or less",
                show(confirm),
                show(interval),
                show(interval)
            );
            blame(
                self.confirm_interval.as_ref(),
                self.interval.as_ref(),
                &what,
                problems,
            );
        }
        let in_flight = timeout.as_nanos().div_ceil(confirm.as_nanos());
        if in_flight.min(u128::from(class.policy.dead_after)) > MOST_IN_FLIGHT.into() {
            let what = format!(
                "confirm_interval {} is too short for timeout {}: more than {MOST_IN_FLIGHT} pings of a target would be out; make it {} or longer",
                show(confirm),
                show(timeout),
                show(timeout / MOST_IN_FLIGHT)
            );
            blame(
                self.confirm_interval.as_ref(),
                self.timeout.as_ref(),
                &what,
                problems,
            );
        }
    }
}

impl ProbeSettings {
    /// Returns the services of a target with their times.
    fn expected_services(
        &self,
        critical_after: u8,
        problems: &mut Problems,
    ) -> Arc<[ExpectedService]> {
        let services = self.services.iter().flat_map(|set| set.value.iter());
        let timeout = self.session_timeout.as_ref().map(|set| set.value);
        let interval = self.beat_interval.as_ref().map(|set| set.value);
        services
            .map(|named| named.expected(timeout, interval, critical_after, problems))
            .collect()
    }
}

/// Returns whether a probe's pings can be padded to check the MTU.
const fn has_mtu(probe: Probe) -> bool {
    matches!(probe, Probe::Heartprobe | Probe::Icmp)
}

fn value<T: Copy>(set: Option<&Set<T>>, default: T) -> T {
    set.map_or(default, |set| set.value)
}

/// Reports a problem at the more specific of two values.
fn blame<T, U>(one: Option<&Set<T>>, other: Option<&Set<U>>, what: &str, problems: &mut Problems) {
    let one = one.map(|set| (set.rank, set.place, &set.path));
    let other = other.map(|set| (set.rank, set.place, &set.path));
    if let Some((_, place, path)) = one.max(other) {
        problems.add(place, path, what);
    }
}
