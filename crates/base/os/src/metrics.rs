//! Registration of metrics.

use prometheus::{Registry, core::Collector};

/// Registers a metric. Names and labels are constants, so any test finds those that the registry refuses.
pub fn register<C: Collector + Clone + 'static>(
    registry: &Registry,
    metric: prometheus::Result<C>,
) -> C {
    let metric = metric.expect("a valid name and valid labels");
    let registered = registry.register(Box::new(metric.clone()));
    registered.expect("a name of its own");
    metric
}
