//! What all queries of the dashboards share.

use serde_json::{Value, json};

/// Returns what is written as `{"uid": ..}` wherever Grafana wants to know a data source.
pub fn datasource() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}

/// Restricts every metric of an expression to the monitors and the filter that are chosen above the panels. Only hosts and services
/// must have the filter's label: totals have no `rack`, and neither has the incident of a whole site.
pub fn of_monitors(expression: &str) -> String {
    const CHOSEN: &str = "job=~\"$job\", instance=~\"$instance\"";
    let is_of_name = |char: char| char.is_ascii_alphanumeric() || char == '_';
    let chosen = |part: &str| {
        let end = part.find(|char| !is_of_name(char)).unwrap_or(part.len());
        let (name, rest) = part.split_at(end);
        let is_of_host = name.starts_with("target_") || name.starts_with("service_");
        let or_absent = if is_of_host { "" } else { "|" };
        let matchers = format!("{CHOSEN}, $label=~\"$value{or_absent}\"");
        match rest.strip_prefix('{') {
            Some(rest) => format!("{name}{{{matchers}, {rest}"),
            None => format!("{name}{{{matchers}}}{rest}"),
        }
    };
    let mut parts = expression.split("heartprobe_");
    let first = parts.next().unwrap_or_default().to_owned();
    let parts: Vec<_> = std::iter::once(first).chain(parts.map(chosen)).collect();
    parts.join("heartprobe_")
}
