//! What all queries of the dashboards share.

use serde_json::{Value, json};

/// Returns what is written as `{"uid": ..}` wherever Grafana wants to know a data source.
pub fn datasource() -> Value {
    json!({"type": "prometheus", "uid": "${datasource}"})
}

/// Returns one series for each cluster and combination of `labels`, ready to be added up: all
/// monitors of a cluster report its totals. `labels` must be all that the monitor gives the metric.
pub fn per_cluster(labels: &str, series: &str) -> String {
    let matching = format!("ignoring (cluster_identity, {labels})");
    join_identity(labels, series, &matching, "without (cluster_identity)")
}

/// Returns the same for a metric that also has configured labels. These cannot be told from scrape
/// labels, so monitors must differ in `job` or `instance`.
pub fn per_cluster_by_instance(labels: &str, series: &str) -> String {
    join_identity(labels, series, "on (job, instance)", "by (job, instance)")
}

/// After a failed scrape a monitor has no identity, and `or` keeps the peak of that step. `topk`
/// keeps the join valid while a former identity is not yet stale.
///
/// A monitor without quorum calls dead hosts unknown, so it counts only if no other has a quorum.
fn join_identity(labels: &str, series: &str, matching: &str, per_monitor: &str) -> String {
    let all = format!("topk {per_monitor} (1, heartprobe_monitor_info)");
    let trusted = format!(
        "({all} unless ignoring (cluster_identity) heartprobe_cluster_quorum == 0 \
         or on (cluster_identity) {all})"
    );
    format!(
        "max by (cluster_identity, {labels}) ({series} * {matching} group_left (cluster_identity) \
         {trusted} or on ({labels}) {series})"
    )
}

/// Adds up a metric with the labels `group` and `state` over all clusters. Each monitor's states
/// are added first, or a host on which two scrapes differ would count twice.
pub fn total(series: &str) -> String {
    let per_group = format!("sum without (state) ({series})");
    format!("sum({})", per_cluster("group", &per_group))
}

/// Returns the worst state that any monitor reports. `unknown` (6) is worse only than `pending`
/// and `up`.
pub fn worst_state(labels: &str, series: &str) -> String {
    format!("(max by ({labels}) ({series} > 1 != 6) or max by ({labels}) ({series}))")
}

/// Adds up a metric like [`total`], for each state.
pub fn total_by_state(series: &str) -> String {
    format!("sum by (state) ({})", per_cluster("group, state", series))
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

/// Returns the highest value of each step. A plain selector would skip an outage that is shorter than
/// a step. It remains as the fallback for steps without a scrape, where `1 *` drops the name.
pub fn peak(series: &str) -> String {
    format!("(max_over_time({series}[$__interval]) or 1 * {series})")
}

/// Returns by how much a counter grew in each step. `increase` would extrapolate, and count each event
/// in several steps. `last_over_time` bridges failed scrapes.
pub fn count_per_step(counter: &str) -> String {
    let now = format!("last_over_time({counter}[5m])");
    let before = format!("last_over_time({counter}[5m] offset $__interval)");
    // After a reset, the whole value is new.
    format!("({now} - {before} >= 0 or {now} + 0 * {before})")
}
