//! Grafana's files, as far as tests and pictures ask what they ask.

use std::{fs, path::Path};

use serde_json::Value;

/// Returns a file of `deploy/grafana`.
pub fn file(name: &str) -> Value {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../deploy/grafana");
    let text = fs::read(folder.join(name)).expect("a file of the repository");
    serde_json::from_slice(&text).expect("Grafana's files are JSON")
}

/// Returns the items of a list; none where there is no list.
pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Returns what a panel's target asks of Prometheus, for all monitors, with steps and rates of this length.
pub fn expression(target: &Value, rate_interval: &str) -> String {
    filtered_expression(target, rate_interval, ("group", ".*"))
}

/// Returns the same with a filter by a label and its value.
pub fn filtered_expression(target: &Value, rate_interval: &str, filter: (&str, &str)) -> String {
    target["expr"]
        .as_str()
        .unwrap_or_default()
        .replace("$__rate_interval", rate_interval)
        .replace("$__interval", rate_interval)
        .replace("$__range", "6h")
        .replace("$label", filter.0)
        .replace("$value", filter.1)
        .replace("$job", ".+")
        .replace("$instance", ".+")
}
