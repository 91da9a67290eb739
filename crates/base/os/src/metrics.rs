//! Registration of metrics.

use prometheus::{Registry, core::Collector};

/// Registers a metric, and panics if the registry rejects it. Names and labels are constants, so any test would hit that panic.
pub fn register<C: Collector + Clone + 'static>(
    registry: &Registry,
    metric: prometheus::Result<C>,
) -> C {
    let metric = metric.expect("a valid name and valid labels");
    let registered = registry.register(Box::new(metric.clone()));
    registered.expect("a name of its own");
    metric
}
