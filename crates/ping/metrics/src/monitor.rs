//! Metrics of the monitor itself. Probers write them with an atomic operation or two.

use std::{
    collections::HashMap,
    fmt,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::{SystemTime, UNIX_EPOCH},
};

use arc_swap::{ArcSwap, ArcSwapOption};
use heartprobe_fleet::Group;
use heartprobe_os::{log, metrics::register};
use heartprobe_verdicts::verdict::State;
use probe_common::{ports::MOST_PROBERS, witness::WitnessResult};
use prometheus::{
    Gauge, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, proto::MetricFamily,
};

use super::{
    engine::{self, InterfaceEngine},
    files::{FileMetrics, ReadResult},
    group_counters::{CountersByGroup, GroupCounters, GroupTotals},
    pings::PingMetrics,
    totals::{EarlierTotals, SeriesId, SeriesTotal},
    unfit::FitnessMetrics,
};

const PROBERS: usize = MOST_PROBERS as usize;

/// Metrics of the monitor itself.
pub struct MonitorMetrics {
    /// Counters and histograms of pings.
    pub pings: PingMetrics,
    /// The time between two pings of a target, in intervals of its policy.
    interval_ratio: Gauge,
    /// The interval ratio of each prober, as the bits of an `f64`.
    interval_ratios: [AtomicU64; PROBERS],
    witnesses: IntCounterVec,
    /// Whether the monitor itself can judge.
    pub fitness: FitnessMetrics,
    /// Metrics of files with targets.
    pub files: FileMetrics,
    reload_successful: IntGauge,
    reloaded_at: IntGauge,
    config: Mutex<ReadResult>,
    engines: ArcSwap<Vec<InterfaceEngine>>,
    ebpf_obstacle: ArcSwapOption<String>,
    /// A sentence for each interface whose missed pings are often excused.
    pub excused_pings: ArcSwap<Vec<String>>,
    /// A sentence for each setting that does not fit the fleet.
    pub config_warnings: ArcSwap<Vec<String>>,
    groups: CountersByGroup,
    earlier: EarlierTotals,
    registry: Registry,
}

impl MonitorMetrics {
    /// Registers them. The monitor is not fit until [`FitnessMetrics::set`] says so.
    pub fn new() -> Self {
        let registry = Registry::new();
        register_build(&registry);
        register(&registry, Ok(log::LOST.clone()));
        let gauge = |name, help| register(&registry, IntGauge::new(name, help));
        let interval_ratio = Gauge::new(
            "heartprobe_ping_interval_ratio",
            "Time between two pings of a target, in intervals as configured.",
        );
        let interval_ratio = register(&registry, interval_ratio);
        interval_ratio.set(1.0);
        Self {
            pings: PingMetrics::new(&registry),
            interval_ratio,
            interval_ratios: Default::default(),
            witnesses: witness_requests(&registry),
            fitness: FitnessMetrics::new(&registry),
            files: FileMetrics::new(&registry),
            reload_successful: gauge(
                "heartprobe_config_last_reload_successful",
                "Whether the last reload succeeded.",
            ),
            reloaded_at: gauge(
                "heartprobe_config_last_reload_success_timestamp_seconds",
                "Time of the last successful reload, Unix time.",
            ),
            config: Mutex::default(),
            engines: ArcSwap::default(),
            ebpf_obstacle: ArcSwapOption::default(),
            excused_pings: ArcSwap::default(),
            config_warnings: ArcSwap::default(),
            groups: CountersByGroup::default(),
            earlier: EarlierTotals::default(),
            registry,
        }
    }

    /// Counts a request to a witness, by its result.
    pub fn count_witness(&self, result: &str) {
        self.witnesses.with_label_values(&[result]).inc();
    }

    /// Notes that a configuration is in use now, or why it could not be.
    pub fn set_reload_result(&self, error: Option<String>) {
        self.reload_successful.set(error.is_none().into());
        let mut config = self.config.lock().unwrap_or_else(PoisonError::into_inner);
        if error.is_none() {
            let now = SystemTime::now();
            config.at = Some(now);
            let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
            self.reloaded_at.set(now.as_secs() as i64);
        }
        config.error = error;
    }

    /// Returns how the configuration was read.
    pub fn config(&self) -> ReadResult {
        let config = self.config.lock();
        config.unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Sets the engines of each interface.
    pub fn set_engines(&self, engines: Vec<InterfaceEngine>) {
        self.engines.store(Arc::new(engines));
    }

    /// Returns the engines of each interface.
    pub fn engines(&self) -> Arc<Vec<InterfaceEngine>> {
        self.engines.load_full()
    }

    /// Records why no interface can use eBPF.
    pub fn set_ebpf_obstacle(&self, reason: String) {
        self.ebpf_obstacle.store(Some(Arc::new(reason)));
    }

    /// Says that replies are "timed by eBPF", or why not. `None` while no interface is in use.
    pub fn timing(&self) -> Option<String> {
        match &*self.ebpf_obstacle.load() {
            Some(reason) => Some(format!("timed by sockets: {reason}")),
            None => engine::timing(&self.engines.load()),
        }
    }

    /// Continues what an earlier run counted. To be called before there is a fleet.
    pub fn set_totals(
        &self,
        groups: impl Iterator<Item = (Arc<str>, GroupTotals)>,
        series: HashMap<SeriesId, SeriesTotal>,
    ) {
        self.groups.set_totals(groups);
        self.earlier.set(series);
    }

    /// Sets the groups of the fleet, by their numbers. Groups that stay keep their counts.
    pub fn set_groups(&self, groups: &[Group]) {
        self.groups.set_groups(groups);
    }

    /// Counts a target of a group that changed to `state`.
    pub fn count_change(&self, group: u32, state: State) {
        self.groups.count(group, state);
    }

    /// Counts a missed ping, also for its group unless the target is already dead.
    pub fn count_missed(&self, group: u32, before: State) {
        self.pings.missed.inc();
        if before != State::Dead {
            self.groups.count_missed(group);
        }
    }

    /// Returns the counters of each group.
    pub fn group_counters(&self) -> Arc<Vec<GroupCounters>> {
        self.groups.groups()
    }

    /// Sets the time between two pings of a prober's targets, in intervals. The metric shows the longest one.
    pub fn set_interval_ratio(&self, prober: u8, ratio: f64) {
        self.interval_ratios[usize::from(prober)].store(ratio.to_bits(), Relaxed);
        let ratios = self.interval_ratios.iter();
        let ratios = ratios.map(|ratio| f64::from_bits(ratio.load(Relaxed)));
        self.interval_ratio.set(ratios.fold(1.0, f64::max));
    }

    /// Registers the gauge for the Unix time up to which all events are on disk. Call this only once.
    pub fn events_recorded(&self) -> IntGauge {
        let gauge = IntGauge::new(
            "heartprobe_events_recorded_timestamp_seconds",
            "Until when all events are recorded on disk, Unix time.",
        );
        register(&self.registry, gauge)
    }

    /// Returns the registry for further metrics of the monitor.
    pub fn registry(&self) -> &Registry {
        &self.registry
    }

    /// Returns the metrics in the registry. Engines and changes of state are not in it.
    pub fn gather(&self) -> Vec<MetricFamily> {
        let mut families = self.registry.gather();
        self.earlier.add_to(&mut families);
        families
    }
}

impl Default for MonitorMetrics {
    fn default() -> Self {
        Self::new()
    }
}

impl fmt::Debug for MonitorMetrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MonitorMetrics").finish_non_exhaustive()
    }
}

/// Registers the counters of requests to other hosts. All of them are there from the start.
fn witness_requests(registry: &Registry) -> IntCounterVec {
    let requests = Opts::new(
        "heartprobe_witness_requests_total",
        "Requests to other hosts to ping a target that the monitor misses, by result.",
    );
    let requests = register(registry, IntCounterVec::new(requests, &["result"]));
    let reported = WitnessResult::ALL.iter().map(|result| result.name());
    for result in reported.chain(["unanswered", "unsent"]) {
        requests.with_label_values(&[result]);
    }
    requests
}

/// Registers the version of this program.
fn register_build(registry: &Registry) {
    let build = IntGaugeVec::new(
        Opts::new(
            "heartprobe_build_info",
            "1; the version of heartprobe and the digest of its eBPF sources.",
        ),
        &["version", "ebpf"],
    );
    let build = register(registry, build);
    build.with_label_values(&[env!("CARGO_PKG_VERSION"), heartprobe_rows::EBPF_DIGEST]).set(1);
}

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::rejection::RejectionReason;
    use prometheus::TextEncoder;

    use super::*;

    fn text(metrics: &MonitorMetrics) -> String {
        TextEncoder::new().encode_to_string(&metrics.gather()).unwrap()
    }

    #[test]
    fn counters_are_exported() {
        let metrics = MonitorMetrics::new();
        metrics.pings.lag.observe(0.0015);
        metrics.pings.unsent.inc();
        metrics.pings.overflows.inc_by(3);
        metrics.fitness.set(0, |_| false);
        metrics.pings.send_error(libc::ENETUNREACH);
        metrics.pings.send_error(libc::EXFULL);
        for reason in RejectionReason::ALL {
            metrics.pings.rejected(reason);
        }
        let text = text(&metrics);
        for line in [
            "heartprobe_ping_lag_seconds_bucket{le=\"0.001\"} 0",
            "heartprobe_ping_lag_seconds_bucket{le=\"0.002\"} 1",
            "heartprobe_pings_unsent_total 1",
            "heartprobe_receive_overflows_total 3",
            "heartprobe_monitor_fit 1",
            "heartprobe_monitor_unfit{reason=\"link-down\"} 0",
            "heartprobe_send_errors_total{errno=\"ENETUNREACH\"} 1",
            "heartprobe_send_errors_total{errno=\"ENOBUFS\"} 0",
            "heartprobe_send_errors_total{errno=\"other\"} 1",
            "heartprobe_rejections_total{reason=\"port-unreachable\"} 1",
            "heartprobe_rejections_total{reason=\"other\"} 1",
        ] {
            assert!(text.lines().any(|l| l == line), "{line} not in\n{text}");
        }
    }

    #[test]
    fn failed_reload_keeps_the_time_of_the_last_success() {
        let metrics = MonitorMetrics::new();
        metrics.set_reload_result(None);
        let at = metrics.reloaded_at.get();
        assert!(at > 1_700_000_000);
        metrics.reloaded_at.set(at - 60);
        metrics.set_reload_result(Some("no such file".to_owned()));
        assert_eq!((metrics.reload_successful.get(), metrics.reloaded_at.get()), (0, at - 60));
    }
}
