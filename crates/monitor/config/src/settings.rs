//! How targets are probed and judged: the keys that `defaults`, groups and overrides share.

pub(crate) mod values;

use std::{net::IpAddr, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_fleet::{BeatsFrom, Class, DnsQuery, ExpectedService, Probe, Step, TlsHandle};
use heartprobe_probes::settings::{self as probe_config, HttpSettings, QuerySettings};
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
    Field,
    interfaces::read_interface,
    problem::{Place, Problems},
};
use probe_common::{icmp, stamp::STAMP_PORT, wire::REFLECTOR_PORT};

use self::values::or_off;
use super::{
    parents::{self, Parent},
    services::{self, ConfiguredService},
};

const INTERVALS: RangeInclusive<Duration> = Duration::from_millis(10)..=Duration::from_hours(1);
const TIMEOUTS: RangeInclusive<Duration> = Duration::from_millis(1)..=Probe::Http.max_timeout();
const LATE_TIMES: RangeInclusive<Duration> = Duration::from_micros(1)..=Probe::Http.max_timeout();
const INCIDENT_DELAYS: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(24);
const MTUS: RangeInclusive<u32> = *mtu::SIZES.start() as u32..=*mtu::SIZES.end() as u32;

/// The longest default timeout of a query. A server takes longer than a ping.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// Where a value was set. Of two origins, the more specific one is greater.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Origin {
    /// How specific the section is: 0 for the defaults, 1 for the group, more for its overrides.
    rank: usize,
    place: Place,
    path: String,
}

impl Origin {
    fn of(field: &Field<'_>, rank: usize) -> Arc<Self> {
        let place = field.place;
        let path = field.path.to_string();
        Arc::new(Self { rank, place, path })
    }
}

/// The value of a key with its origin, if some section sets the key.
#[derive(Clone, Debug)]
struct Setting<T> {
    value: Option<T>,
    origin: Option<Arc<Origin>>,
}

impl<T> Setting<T> {
    const UNSET: Self = Self { value: None, origin: None };

    fn read(&mut self, field: &Field<'_>, rank: usize, read: fn(&Field<'_>) -> Option<T>) {
        if field.is_given() {
            self.value = read(field);
        }
        if self.value.is_some() {
            self.origin = Some(Origin::of(field, rank));
        }
    }

    fn origin(&self) -> Option<&Origin> {
        self.origin.as_deref()
    }
}

impl<T: Copy> Setting<T> {
    fn or(&self, default: T) -> T {
        self.value.unwrap_or(default)
    }
}

/// Declares each setting once: its key, its type, and the function that reads its value.
macro_rules! settings {
    ($($key:ident: $type:ty = $read:expr,)*) => {
        /// The keys that say how targets are probed: under `defaults`, in a group and in its overrides.
        pub(super) const PROBE_KEYS: &[&str] = &[$(stringify!($key)),*];

        /// The keys that one section sets.
        #[derive(Clone, Debug)]
        pub(super) struct ProbeSettings {
            $($key: Setting<$type>,)*
            /// Whether some value is invalid. Comparing the remaining values would then report false contradictions.
            broken: bool,
        }

        impl ProbeSettings {
            /// Reads the keys of a section; `rank` is how specific it is.
            #[expect(clippy::redundant_closure_for_method_calls, reason = "a method is not generic over the lifetime of its type")]
            pub(super) fn read(section: &Field<'_>, rank: usize) -> Self {
                let before = section.problems.len();
                let mut settings = Self { $($key: Setting::UNSET,)* broken: false };
                $(settings.$key.read(&section.key(stringify!($key)), rank, $read);)*
                settings.broken = section.problems.len() > before;
                settings
            }

            /// Returns these settings, with the values of `below` for the keys that they do not set.
            pub(super) fn over(mut self, below: &Self) -> Self {
                $(if self.$key.value.is_none() {
                    self.$key.clone_from(&below.$key);
                })*
                self.broken |= below.broken;
                self
            }
        }
    };
}

settings! {
    probe: Probe = values::probe,
    interval: Duration = |field| field.duration(&INTERVALS),
    timeout: Duration = |field| field.duration(&TIMEOUTS),
    late_after: Duration = |field| field.duration(&LATE_TIMES),
    critical_after: u32 = values::critical_after,
    dead_after: u32 = |field| field.number_in(2..=1000),
    up_after: u32 = |field| field.number_in(1..=100),
    port: u16 = |field| field.port(),
    http: HttpSettings = probe_config::read_http,
    dns: DnsQuery = probe_config::read_dns,
    query_response: Arc<[Step]> = probe_config::read_steps,
    tls_config: TlsHandle = probe_config::read_tls,
    address_family: AddressFamily = |field| field.word(AddressFamily::WORDS),
    source_address: Option<IpAddr> = |field| or_off(field, values::source_address),
    source_interface: Option<Arc<str>> = |field| or_off(field, |name| read_interface(name).map(Arc::from)),
    dscp: u32 = |field| field.number_in(0..=63),
    overload_cpu: u16 = values::hundredths_of_percent,
    overload_memory: u16 = values::hundredths_of_percent,
    pings: bool = |field| field.switch(),
    services: Arc<[ConfiguredService]> = |field| Some(services::read_list(field)),
    session_timeout: Duration = |field| field.duration(&services::TIMEOUTS),
    beat_interval: Duration = |field| field.duration(&services::INTERVALS),
    beats_from: BeatsFrom = |field| field.word(&[("any", BeatsFrom::Any), ("target", BeatsFrom::Target)]),
    confirm_interval: Option<Duration> = |field| or_off(field, |time| time.duration(&INTERVALS)),
    witnesses: Option<u32> = |field| or_off(field, |count| count.number_in(1..=10)),
    rtt_histogram: bool = |field| field.word(&[("group", false), ("target", true)]),
    parents: Arc<[Parent]> = |field| Some(parents::read(field)),
    mass_failure: MassFailureMode = values::mass_failure,
    mass_failure_threshold: u8 = |field| field.percent(10),
    flapping: bool = |field| field.switch(),
    retries: bool = |field| field.switch(),
    loss_threshold: u8 = |field| field.percent(1),
    loss_recovery: u8 = |field| field.percent(0),
    mtu: Option<u32> = |field| or_off(field, |size| size.number_in(MTUS)),
    mtu_every: u32 = |field| field.number_in(1..=10_000),
    incident_after: Duration = |field| field.duration(&INCIDENT_DELAYS),
    shared_incident_after: Duration = |field| field.duration(&INCIDENT_DELAYS),
    incident_backoff: Duration = |field| field.duration(&INCIDENT_DELAYS),
    history: Option<bool> = |field| field.word(&values::HISTORY),
}

impl ProbeSettings {
    /// Returns the class of a target, without its group, and the port for targets without their own, if there is one. Values that do not fit
    /// together are a problem of the more specific section.
    pub(super) fn effective(&self, problems: &Problems) -> (Class, Option<u16>) {
        let default = Class::default();
        let probe = self.queries().refine(self.probe.or(default.probe));
        let interval = self.interval.or(default.interval);
        let is_request = probe.measures_server();
        let timeout = if is_request { interval.min(REQUEST_TIMEOUT) } else { default.timeout };
        let timeout = self.timeout.or(timeout);
        let follows_timeout = is_request || timeout < default.late_after;
        let late_after = if follows_timeout { timeout / 2 } else { default.late_after };
        let policy = self.policy(default.policy);
        // Witnesses ping the target's reflector, which only this probe has.
        let witnesses = self.witnesses.or(Some(default.witnesses.into()));
        let witnesses = witnesses.filter(|_| probe == Probe::Heartprobe).unwrap_or(0) as u8;
        let egress = Egress {
            source: self.source_address.or(None),
            interface: self.source_interface.value.clone().flatten(),
            dscp: self.dscp.value.map(|dscp| dscp as u8),
        };
        let class = Class {
            probe,
            family: self.family(egress.source, problems),
            egress,
            interval,
            timeout,
            late_after: self.late_after.or(late_after),
            allows_for_distance: self.late_after.value.is_none() && !is_request,
            policy,
            confirm_interval: self.confirm_interval.or(default.confirm_interval),
            witnesses,
            pinged: self.pings.or(default.pinged),
            services: self.expected_services(policy.critical_after, problems),
            beats_from: self.beats_from.or(default.beats_from),
            own_histogram: self.rtt_histogram.or(default.own_histogram),
            parents: self.parents().iter().filter_map(|parent| parent.resolve(|_| None)).collect(),
            mass_failure: self.mass_failure.or(default.mass_failure),
            mass_failure_threshold: self.mass_failure_threshold.or(default.mass_failure_threshold),
            flapping: self.flapping.or(default.flapping),
            retries: self.retries.or(default.retries),
            loss: self.loss_policy(default.loss, problems),
            mtu: self.mtu.or(None).filter(|_| has_mtu(probe)).map(|size| size as u16),
            mtu_every: self.mtu_every.or(default.mtu_every),
            history: self.history.or(default.history),
            incident_after: self.incident_after.or(default.incident_after),
            shared_incident_after: self.shared_incident_after.or(default.shared_incident_after),
            incident_backoff: self.incident_backoff.or(match self.incident_after.value {
                // A host that is told to page at once must not wait for its group.
                Some(Duration::ZERO) => Duration::ZERO,
                _ => (interval * 60).min(default.incident_backoff),
            }),
            ..default
        };
        if !self.broken {
            self.check_probe(probe, problems);
            self.check_pings(&class, problems);
            self.check_confirmation(&class, problems);
        }
        (class, self.port_for(probe))
    }

    /// Returns whether pings carry the fleet's signature.
    pub(super) fn is_signed(&self) -> bool {
        self.probe.or(Probe::default()) == Probe::Heartprobe
    }

    /// Returns whether these settings list a service.
    pub(super) fn has_services(&self) -> bool {
        self.services.value.as_ref().is_some_and(|services| !services.is_empty())
    }

    /// Returns what probes ask of a server.
    pub(super) fn queries(&self) -> QuerySettings {
        QuerySettings {
            http: self.http.value.clone(),
            dns: self.dns.value.clone(),
            steps: self.query_response.value.clone(),
            tls: self.tls_config.value.clone(),
        }
    }

    /// Returns the address family. A source address decides it.
    fn family(&self, source: Option<IpAddr>, problems: &Problems) -> AddressFamily {
        let family = self.address_family.or(AddressFamily::default());
        let Some(source) = source else {
            return family;
        };
        if !family.admits(source) {
            let what =
                format!("source_address {source} is not of the address_family; change one of them");
            blame(self.source_address.origin(), self.address_family.origin(), &what, problems);
        }
        AddressFamily::of(source)
    }

    /// Returns the parents, with their templates.
    pub(super) fn parents(&self) -> &[Parent] {
        self.parents.value.as_deref().unwrap_or_default()
    }

    fn policy(&self, default: Policy) -> Policy {
        let Overload { cpu, memory } = default.overload;
        Policy {
            critical_after: self.critical_after.or(default.critical_after.into()) as u8,
            dead_after: self.dead_after.or(default.dead_after),
            up_after: self.up_after.or(default.up_after.into()) as u8,
            overload: Overload {
                cpu: self.overload_cpu.or(cpu),
                memory: self.overload_memory.or(memory),
            },
        }
    }

    fn loss_policy(&self, default: LossPolicy, problems: &Problems) -> LossPolicy {
        let threshold = self.loss_threshold.or(default.threshold);
        let recovery = self.loss_recovery.or(LossPolicy::above(threshold).recovery);
        if recovery > threshold && !self.broken {
            let what = format!(
                "loss_recovery {recovery}% is above loss_threshold {threshold}%; make loss_recovery {threshold}% or less"
            );
            blame(self.loss_recovery.origin(), self.loss_threshold.origin(), &what, problems);
        }
        LossPolicy { threshold, recovery }
    }

    /// Returns the rank of the section that sets `probe`.
    fn probe_rank(&self) -> usize {
        self.probe.origin().map_or(0, |origin| origin.rank)
    }

    /// Returns the port for targets without their own.
    fn port_for(&self, probe: Probe) -> Option<u16> {
        // A port from a broader section than the one that sets `probe` is meant for heartprobe's reflectors.
        let is_own = self.port.origin().is_some_and(|port| port.rank >= self.probe_rank());
        let own = self.port.value.filter(|_| is_own);
        match probe {
            Probe::Heartprobe => Some(self.port.or(REFLECTOR_PORT)),
            Probe::Icmp => Some(icmp::PORT),
            Probe::Stamp => Some(own.unwrap_or(STAMP_PORT)),
            Probe::Tcp | Probe::Dialogue | Probe::Tls | Probe::Http | Probe::Dns => own,
        }
    }

    /// Refuses the keys that have no effect with this probe. Keys in `defaults`, or in a broader section than the one that sets
    /// `probe`, are accepted, because they can apply to other targets.
    fn check_probe(&self, probe: Probe, problems: &Problems) {
        let refuse = |origin: Option<&Origin>, what: &str| {
            let origin = origin.filter(|origin| origin.rank >= self.probe_rank().max(1));
            blame(origin, None, what, problems);
        };
        for misfit in self.queries().misfits(probe) {
            let origin = match misfit.key {
                "http" => self.http.origin(),
                "dns" => self.dns.origin(),
                "query_response" => self.query_response.origin(),
                "tls_config" => self.tls_config.origin(),
                _ => self.probe.origin(),
            };
            if misfit.is_unused {
                refuse(origin, misfit.what);
            } else {
                blame(origin, None, misfit.what, problems);
            }
        }
        if self.mtu.or(None).is_some() && !has_mtu(probe) {
            refuse(self.mtu.origin(), "needs probe: heartprobe or icmp; remove it");
        }
        let what =
            "has no effect with this probe, which uses no reflector of heartprobe; remove it";
        if probe == Probe::Icmp {
            refuse(self.port.origin(), what);
        }
        if probe != Probe::Heartprobe {
            refuse(self.witnesses.origin(), what);
            refuse(self.overload_cpu.origin(), what);
            refuse(self.overload_memory.origin(), what);
        }
    }

    /// Checks that times and numbers of pings fit together.
    fn check_pings(&self, class: &Class, problems: &Problems) {
        let [interval, timeout, late_after] =
            [class.interval, class.timeout, class.late_after].map(show);
        if class.timeout > class.probe.max_timeout() {
            let max = show(class.probe.max_timeout());
            let what = format!(
                "timeout {timeout} needs probe: tcp, tls, http or dns; make it {max} or less for other probes"
            );
            blame(self.timeout.origin(), self.probe.origin(), &what, problems);
        } else if class.timeout > class.interval {
            let what = format!(
                "interval {interval} is shorter than timeout {timeout}; make the timeout {interval} or less, or the interval longer"
            );
            blame(self.interval.origin(), self.timeout.origin(), &what, problems);
        }
        if class.late_after > class.timeout {
            let what = format!(
                "late_after {late_after} is longer than timeout {timeout}: nothing would ever be late; make late_after {timeout} or less"
            );
            blame(self.late_after.origin(), self.timeout.origin(), &what, problems);
        }
        let Policy { critical_after, dead_after, .. } = class.policy;
        if dead_after < critical_after.into() {
            let what = format!(
                "dead_after {dead_after} is less than critical_after {critical_after}; make dead_after {critical_after} or more"
            );
            blame(self.dead_after.origin(), self.critical_after.origin(), &what, problems);
        }
    }

    /// Checks that confirming pings fit with the others.
    fn check_confirmation(&self, class: &Class, problems: &Problems) {
        let Some(confirm) = class.confirm_interval else {
            return;
        };
        let interval = class.interval;
        let timeout = class.timeout;
        if confirm > interval {
            let what = format!(
                "confirm_interval {} is longer than interval {}: nothing would be known sooner; make it {} or less",
                show(confirm),
                show(interval),
                show(interval)
            );
            blame(self.confirm_interval.origin(), self.interval.origin(), &what, problems);
        }
        let in_flight = timeout.as_nanos().div_ceil(confirm.as_nanos());
        if in_flight.min(u128::from(class.policy.dead_after)) > MOST_IN_FLIGHT.into() {
            let what = format!(
                "confirm_interval {} is too short for timeout {}: more than {MOST_IN_FLIGHT} pings of a target would be out; make it {} or longer",
                show(confirm),
                show(timeout),
                show(timeout / MOST_IN_FLIGHT)
            );
            blame(self.confirm_interval.origin(), self.timeout.origin(), &what, problems);
        }
    }

    /// Returns the services of a target with their times.
    fn expected_services(&self, critical_after: u8, problems: &Problems) -> Arc<[ExpectedService]> {
        let services = self.services.value.as_deref().unwrap_or_default();
        let timeout = self.session_timeout.value;
        let interval = self.beat_interval.value;
        services
            .iter()
            .map(|service| service.expected(timeout, interval, critical_after, problems))
            .collect()
    }
}

/// Returns whether a probe's pings can be padded to check the MTU.
const fn has_mtu(probe: Probe) -> bool {
    matches!(probe, Probe::Heartprobe | Probe::Icmp)
}

/// Reports a contradiction at the more specific of two values.
fn blame(one: Option<&Origin>, other: Option<&Origin>, what: &str, problems: &Problems) {
    if let Some(origin) = one.max(other) {
        problems.add(origin.place, &origin.path, what);
    }
}
