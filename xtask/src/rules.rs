//! Prometheus' alerting rules as Grafana-managed ones, for those who alert by Grafana itself.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde_json::{Value, json};

const FILE: &str = "deploy/prometheus/heartprobe.rules.yml";

/// How often Grafana evaluates rules that do not ask for another interval: a multiple of its scheduler's 10 s.
const INTERVAL: &str = "20s";

/// Rules of earlier releases. Grafana keeps a provisioned rule until a file deletes it.
const DELETED: [&str; 8] = [
    "HeartprobeFleetDown",
    "HeartprobeGroupDegraded",
    "HeartprobeGroupDown",
    "HeartprobeGroupFlapping",
    "HeartprobeGroupImpaired",
    "HeartprobeMassFailure",
    "HeartprobeMonitorsDisagree",
    "HeartprobeTargetCritical",
];

/// The alerts that are about failed scrapes, and so must not bridge them.
const ABOUT_SCRAPES: [&str; 2] = ["HeartprobeMonitorAbsent", "HeartprobeMonitorDown"];

/// Begins the part of a summary that adds the note of an incident.
const NOTE_QUERY: &str = "{{ range printf";

#[derive(Deserialize)]
struct RuleFile {
    groups: Vec<RuleGroup>,
}

#[derive(Deserialize)]
struct RuleGroup {
    name: String,
    interval: Option<String>,
    rules: Vec<Alert>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Alert {
    #[serde(rename = "alert")]
    name: String,
    expr: String,
    #[serde(rename = "for")]
    pending: Option<String>,
    keep_firing_for: Option<String>,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

/// Returns the file that Grafana provisions these alert rules from.
pub fn for_grafana(root: &Path) -> Result<Value> {
    let text = fs::read_to_string(root.join(FILE)).with_context(|| format!("read {FILE}"))?;
    let mut file = convert(&text).with_context(|| format!("convert {FILE}"))?;
    file["deleteRules"] = DELETED
        .map(|name| json!({"orgId": 1, "uid": name.to_lowercase()}))
        .into();
    Ok(file)
}

fn convert(rules: &str) -> Result<Value> {
    let file: RuleFile = serde_saphyr::from_str(rules)?;
    let groups = file.groups.iter().map(|group| {
        json!({
            "orgId": 1, "name": group.name, "folder": "Heartprobe", "interval": group.interval.as_deref().unwrap_or(INTERVAL),
            "rules": group.rules.iter().map(Alert::for_grafana).collect::<Vec<_>>(),
        })
    });
    Ok(json!({"apiVersion": 1, "groups": groups.collect::<Vec<_>>()}))
}

/// Has each metric without a range keep its last value for two minutes. Before version 12, Grafana has no `keep_firing_for`, and
/// resolves an alert as soon as its query returns nothing.
fn bridge_failed_scrapes(expression: &str) -> String {
    let bridged = expression.split("heartprobe_").skip(1).map(|part| {
        let name = part
            .find(|char: char| !char.is_ascii_alphanumeric() && char != '_')
            .unwrap_or(part.len());
        let end = part
            .find('}')
            .filter(|_| part[name..].starts_with('{'))
            .map_or(name, |brace| brace + 1);
        match part.split_at(end) {
            (_, rest) if rest.starts_with('[') => format!("heartprobe_{part}"),
            (selector, rest) => format!("last_over_time(heartprobe_{selector}[2m]){rest}"),
        }
    });
    expression
        .split("heartprobe_")
        .take(1)
        .map(str::to_owned)
        .chain(bridged)
        .collect()
}

impl Alert {
    fn for_grafana(&self) -> Value {
        // Grafana reads `$` as the beginning of a variable of the environment, in some versions; these names need none.
        let template = |(name, text): (&String, &String)| {
            // Its templates cannot run queries.
            let text = text
                .split_once(NOTE_QUERY)
                .map_or(&**text, |(text, _)| text);
            (
                name.clone(),
                text.replace("$labels", ".Labels")
                    .replace("$value", ".Values.query.Value")
                    .into(),
            )
        };
        let annotations: serde_json::Map<_, _> = self.annotations.iter().map(template).collect();
        let on_error = match &*self.name {
            // Its `for` outlasts a restart of Prometheus.
            "HeartprobeMonitorAbsent" => "Alerting",
            // It has to stop, and `DatasourceError` names the error in a ticket.
            "Watchdog" => "Error",
            // `Alerting` and `Error` would page once for each critical rule, and `OK` would resolve open alerts.
            _ => "KeepLast",
        };
        let expression = match self.expr.trim() {
            expression if ABOUT_SCRAPES.contains(&&*self.name) => expression.to_owned(),
            expression => bridge_failed_scrapes(expression),
        };
        let mut rule = json!({
            "uid": self.name.to_lowercase(),
            "title": self.name,
            "condition": "fires",
            "data": [
                {
                    "refId": "query", "datasourceUid": "heartprobe", "relativeTimeRange": {"from": 600, "to": 0},
                    "model": {"refId": "query", "expr": expression, "instant": true, "range": false},
                },
                {
                    // Whatever the query returns is an alert, also a 0.
                    "refId": "fires", "datasourceUid": "__expr__", "relativeTimeRange": {"from": 0, "to": 0},
                    "model": {
                        "refId": "fires", "type": "threshold", "expression": "query",
                        "conditions": [{"evaluator": {"type": "gt", "params": [-1]}}],
                    },
                },
            ],
            "for": self.pending.as_deref().unwrap_or("0s"),
            "labels": self.labels,
            "annotations": annotations,
            "noDataState": "OK",
            "execErrState": on_error,
            "isPaused": false,
        });
        if let Some(time) = &self.keep_firing_for {
            rule["keepFiringFor"] = time.as_str().into();
        }
        rule
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shipped() -> Vec<Value> {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let file = for_grafana(&root).unwrap();
        file["groups"]
            .as_array()
            .unwrap()
            .iter()
            .flat_map(|group| group["rules"].as_array().unwrap().clone())
            .collect()
    }

    #[test]
    fn incident_rules_are_short_and_the_same_as_in_prometheus() {
        let prometheus = include_str!("../../deploy/prometheus/heartprobe.rules.yml")
            .split_whitespace()
            .collect::<String>();
        let rules = shipped();
        let expressions = rules
            .iter()
            .map(|rule| rule["data"][0]["model"]["expr"].as_str().unwrap());
        let of_incidents: Vec<_> = expressions
            .filter(|expression| expression.contains("heartprobe_incident"))
            .collect();
        assert_eq!(of_incidents.len(), 17);
        for expression in of_incidents {
            assert!(expression.len() <= 400, "{expression}");
            assert!(
                prometheus.contains(&expression.split_whitespace().collect::<String>()),
                "{expression}"
            );
            assert!(
                !expression
                    .replace("heartprobe_incident_affected", "")
                    .contains("heartprobe_"),
                "{expression}"
            );
        }
    }

    #[test]
    fn failed_query_pages_only_for_the_absent_monitor() {
        for rule in shipped() {
            assert!(
                rule.get("missing_series_evals_to_resolve").is_none()
                    && !rule.to_string().contains('$'),
                "{rule}"
            );
        }
        let others = shipped()
            .into_iter()
            .filter(|rule| rule["execErrState"] != "KeepLast");
        let others: Vec<_> = others
            .map(|rule| {
                json!([
                    rule["title"],
                    rule["execErrState"],
                    rule["for"],
                    rule["labels"]["severity"]
                ])
            })
            .collect();
        let expected = [
            json!(["HeartprobeMonitorAbsent", "Alerting", "1m", "critical"]),
            json!(["Watchdog", "Error", "0s", "none"]),
        ];
        assert_eq!(others, expected);
    }

    #[test]
    fn instant_selectors_bridge_failed_scrapes() {
        assert_eq!(
            bridge_failed_scrapes(
                r#"max(heartprobe_a{b="c"}) > rate(heartprobe_d{e="f"}[5m]) + heartprobe_g"#
            ),
            r#"max(last_over_time(heartprobe_a{b="c"}[2m])) > rate(heartprobe_d{e="f"}[5m]) + last_over_time(heartprobe_g[2m])"#
        );
    }
}
