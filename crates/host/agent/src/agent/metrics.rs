//! The metrics of the agent.

use std::collections::HashMap;

use axum::{Router, http::StatusCode, response::IntoResponse, routing::get};
use heartprobe_os::{clock, log, metrics::register};
use probe_common::witness::WitnessResult;
use prometheus::{
    GaugeVec, IntCounter, IntCounterVec, IntGauge, IntGaugeVec, Opts, Registry, TEXT_FORMAT,
    TextEncoder,
    core::{Collector as _, MetricVec, MetricVecBuilder},
};

/// The agent's metrics.
pub struct Metrics {
    beats: IntCounterVec,
    acks: IntCounterVec,
    check_up: IntGaugeVec,
    restarts: IntCounterVec,
    last_ack: GaugeVec,
    witnessed: IntCounterVec,
    registry: Registry,
}

impl Metrics {
    /// Creates the metrics, without series.
    pub fn new() -> Self {
        let registry = Registry::new();
        let each = ["service", "monitor"];
        let build = Opts::new(
            "heartprobe_build_info",
            "1; the version of heartprobe and the digest of its eBPF sources.",
        )
        .const_label("version", env!("CARGO_PKG_VERSION"))
        .const_label("ebpf", heartprobe_rows::EBPF_DIGEST);
        register(&registry, IntGauge::with_opts(build)).set(1);
        register(&registry, Ok(log::LOST.clone()));
        let beats =
            Opts::new("heartprobe_agent_beats_total", "Beats of a service sent to a monitor.");
        let acks =
            Opts::new("heartprobe_agent_acks_total", "Acks of a service's beats by a monitor.");
        let check_up =
            Opts::new("heartprobe_agent_check_up", "Whether the last check of a service passed.");
        let restarts = Opts::new(
            "heartprobe_agent_restarts_total",
            "Restarts of a service that failed, by result.",
        );
        let last_ack = Opts::new(
            "heartprobe_agent_last_ack_timestamp_seconds",
            "When a monitor last acked a beat.",
        );
        let witnessed = Opts::new(
            "heartprobe_agent_witness_requests_total",
            "Requests of monitors to ping another host, by result.",
        );
        Self {
            witnessed: register(&registry, IntCounterVec::new(witnessed, &["result"])),
            beats: register(&registry, IntCounterVec::new(beats, &each)),
            acks: register(&registry, IntCounterVec::new(acks, &each)),
            check_up: register(&registry, IntGaugeVec::new(check_up, &["service"])),
            restarts: register(&registry, IntCounterVec::new(restarts, &["service", "result"])),
            last_ack: register(&registry, GaugeVec::new(last_ack, &["monitor"])),
            registry,
        }
    }

    /// Returns a counter of beats.
    pub fn beats(&self, service: &str, monitor: &str) -> IntCounter {
        // Created at the start, so that the first ack is an increase.
        self.acks.with_label_values(&[service, monitor]);
        self.beats.with_label_values(&[service, monitor])
    }

    /// Counts an ack.
    pub fn acked(&self, service: &str, monitor: &str) {
        self.acks.with_label_values(&[service, monitor]).inc();
        let last = self.last_ack.with_label_values(&[monitor]);
        last.set(clock::realtime() as f64 / 1e9);
    }

    /// Notes the result of a check.
    pub fn check(&self, service: &str, passed: bool) {
        let up = self.check_up.with_label_values(&[service]);
        up.set(i64::from(passed));
    }

    /// Returns the counters of restarts: those that failed, and those that worked.
    pub fn restarts(&self, service: &str) -> [IntCounter; 2] {
        ["failed", "done"].map(|result| self.restarts.with_label_values(&[service, result]))
    }

    /// Sets how many requests to ping another host had each result, in the order of [`WitnessResult::ALL`].
    pub fn witnessed(&self, counts: [u64; WitnessResult::ALL.len()]) {
        for (result, count) in WitnessResult::ALL.into_iter().zip(counts) {
            let counter = self.witnessed.with_label_values(&[result.name()]);
            if count < counter.get() {
                // A new reflector counts from 0.
                counter.reset();
            }
            counter.inc_by(count - counter.get());
        }
    }

    /// Removes the series of services and monitors that are gone.
    pub fn keep(&self, service: impl Fn(&str) -> bool, monitor: impl Fn(&str) -> bool) {
        let is_gone = |label: &str, value: &str| match label {
            "service" => !service(value),
            "monitor" => !monitor(value),
            _ => false,
        };
        prune(&self.beats, is_gone);
        prune(&self.acks, is_gone);
        prune(&self.check_up, is_gone);
        prune(&self.restarts, is_gone);
        prune(&self.last_ack, is_gone);
    }

    /// Returns a router that serves the metrics.
    pub fn router(&self) -> Router {
        let registry = self.registry.clone();
        let page = async move || {
            let text = TextEncoder::new().encode_to_string(&registry.gather());
            match text {
                Ok(text) => ([("content-type", TEXT_FORMAT)], text).into_response(),
                Err(error) => {
                    (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response()
                }
            }
        };
        Router::new().route("/metrics", get(page))
    }
}

/// Removes the series with such a label.
fn prune<T: MetricVecBuilder>(series: &MetricVec<T>, is_gone: impl Fn(&str, &str) -> bool) {
    for family in series.collect() {
        for metric in family.get_metric() {
            let labels = metric.get_label().iter().map(|l| (l.name(), l.value()));
            let labels: HashMap<&str, &str> = labels.collect();
            if labels.iter().any(|(label, value)| is_gone(label, value)) {
                // This cannot fail, because the series was just listed.
                let _ = series.remove(&labels);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_removed_services_disappear() {
        let metrics = Metrics::new();
        for (service, monitor) in [("a", "m"), ("b", "m"), ("a", "n")] {
            metrics.beats(service, monitor).inc();
            metrics.acked(service, monitor);
            metrics.check(service, true);
        }
        metrics.keep(|service| service == "a", |monitor| monitor == "m");
        let text = TextEncoder::new().encode_to_string(&metrics.registry.gather());
        let text = text.unwrap();
        let lines = text.lines().filter(|line| line.starts_with("heartprobe_agent"));
        let series: Vec<&str> = lines.filter_map(|line| Some(line.split_once(' ')?.0)).collect();
        assert_eq!(
            series,
            [
                r#"heartprobe_agent_acks_total{monitor="m",service="a"}"#,
                r#"heartprobe_agent_beats_total{monitor="m",service="a"}"#,
                r#"heartprobe_agent_check_up{service="a"}"#,
                r#"heartprobe_agent_last_ack_timestamp_seconds{monitor="m"}"#,
            ]
        );
        assert!(text.contains("heartprobe_build_info{ebpf="));
    }
}
