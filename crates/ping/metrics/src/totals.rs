//! Continues the registry's counters and histograms across restarts of the monitor.
//!
//! The earlier run's values are added when metrics are gathered, so the code that counts is unaware of them.

use std::{collections::HashMap, sync::OnceLock};

use prometheus::proto::{Bucket, Counter, Histogram, Metric, MetricFamily, MetricType};
use serde::{Deserialize, Serialize};

/// The name of a series and its labels.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SeriesId {
    name: String,
    labels: Vec<(String, String)>,
}

/// What a series has counted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum SeriesTotal {
    /// A counter.
    Count(f64),
    /// A histogram: each upper bound with its cumulative count, then the total count and the sum.
    Histogram(Vec<(f64, u64)>, u64, f64),
}

/// The totals of an earlier run.
#[derive(Debug, Default)]
pub struct EarlierTotals(OnceLock<HashMap<SeriesId, SeriesTotal>>);

impl SeriesId {
    fn new(family: &MetricFamily, metric: &Metric) -> Self {
        let labels = metric.get_label().iter();
        let labels = labels.map(|label| (label.name().to_owned(), label.value().to_owned()));
        Self { name: family.name().to_owned(), labels: labels.collect() }
    }
}

impl SeriesTotal {
    /// Returns the total of a metric; `None` if it does not count anything.
    fn of(kind: MetricType, metric: &Metric) -> Option<Self> {
        match kind {
            MetricType::COUNTER => Some(Self::Count(metric.get_counter().get_value())),
            MetricType::HISTOGRAM => {
                let histogram = metric.get_histogram();
                let buckets = histogram.get_bucket().iter();
                let buckets =
                    buckets.map(|bucket| (bucket.upper_bound(), bucket.cumulative_count()));
                Some(Self::Histogram(
                    buckets.collect(),
                    histogram.get_sample_count(),
                    histogram.get_sample_sum(),
                ))
            }
            _ => None,
        }
    }

    /// Adds the total to the current metric of the same series. A histogram whose bounds have changed starts from zero.
    fn add_to(&self, metric: &mut Metric) {
        match self {
            Self::Count(earlier) => {
                let mut counter = Counter::default();
                counter.set_value(metric.get_counter().get_value() + earlier);
                metric.set_counter(counter);
            }
            Self::Histogram(earlier, count, sum) => {
                let now = metric.get_histogram();
                let buckets = now.get_bucket().iter().zip(earlier);
                let buckets = buckets.map(|(bucket, &(bound, count))| {
                    let mut added = Bucket::default();
                    added.set_upper_bound(bound);
                    added.set_cumulative_count(bucket.cumulative_count() + count);
                    bucket.upper_bound().total_cmp(&bound).is_eq().then_some(added)
                });
                let buckets: Option<Vec<_>> = buckets.collect();
                let is_same = now.get_bucket().len() == earlier.len();
                if let Some(buckets) = buckets.filter(|_| is_same) {
                    let mut histogram = Histogram::default();
                    histogram.set_sample_count(now.get_sample_count() + count);
                    histogram.set_sample_sum(now.get_sample_sum() + sum);
                    histogram.set_bucket(buckets);
                    metric.set_histogram(histogram);
                }
            }
        }
    }
}

impl EarlierTotals {
    /// Sets them, once.
    pub fn set(&self, totals: HashMap<SeriesId, SeriesTotal>) {
        // A second call keeps the first values.
        let _ = self.0.set(totals);
    }

    /// Adds them to these metrics.
    pub fn add_to(&self, families: &mut [MetricFamily]) {
        let Some(totals) = self.0.get().filter(|totals| !totals.is_empty()) else {
            return;
        };
        for family in families {
            let mut metrics = family.take_metric();
            for metric in &mut metrics {
                if let Some(earlier) = totals.get(&SeriesId::new(family, metric)) {
                    earlier.add_to(metric);
                }
            }
            family.set_metric(metrics);
        }
    }
}

/// Returns all series that count something.
pub fn totals(families: &[MetricFamily]) -> impl Iterator<Item = (SeriesId, SeriesTotal)> {
    families.iter().flat_map(|family| {
        let metrics = family.get_metric().iter();
        metrics.filter_map(|metric| {
            let total = SeriesTotal::of(family.get_field_type(), metric)?;
            Some((SeriesId::new(family, metric), total))
        })
    })
}

#[cfg(test)]
mod tests {
    use prometheus::{HistogramOpts, IntCounterVec, IntGauge, Opts, Registry, TextEncoder};

    use super::*;

    /// Returns what is registered after these labels were counted, and these values observed.
    fn gathered(labels: &[&str], values: &[f64], bounds: &[f64]) -> Vec<MetricFamily> {
        let registry = Registry::new();
        let counters = IntCounterVec::new(Opts::new("a_total", "a"), &["b"]).unwrap();
        let gauge = IntGauge::new("c", "c").unwrap();
        let opts = HistogramOpts::new("d", "d").buckets(bounds.to_vec());
        let histogram = prometheus::Histogram::with_opts(opts).unwrap();
        registry.register(Box::new(counters.clone())).unwrap();
        registry.register(Box::new(gauge.clone())).unwrap();
        registry.register(Box::new(histogram.clone())).unwrap();
        gauge.set(7);
        for label in labels {
            counters.with_label_values(&[label]).inc();
        }
        for &value in values {
            histogram.observe(value);
        }
        registry.gather()
    }

    fn text(families: &[MetricFamily]) -> String {
        TextEncoder::new().encode_to_string(families).unwrap()
    }

    #[test]
    fn runs_add_up() {
        let bounds = [1.0, 2.0];
        let before = gathered(&["x", "x", "gone"], &[0.5, 1.5], &bounds);
        let earlier = EarlierTotals::default();
        earlier.set(totals(&before).collect());
        let mut after = gathered(&["x", "new"], &[0.5, 9.0], &bounds);
        earlier.add_to(&mut after);
        let together = gathered(&["x", "x", "x", "new"], &[0.5, 1.5, 0.5, 9.0], &bounds);
        assert_eq!(text(&after), text(&together));
        let mut other = gathered(&[], &[0.5], &[1.0, 3.0]);
        let expected = text(&other);
        earlier.add_to(&mut other);
        assert_eq!(text(&other), expected, "it has other bounds now");
    }
}
