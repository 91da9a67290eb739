//! Prometheus' alerting rules as Grafana-managed ones, for those who alert by Grafana itself.

use std::{collections::BTreeMap, fs, path::Path};

use anyhow::{Context as _, Result};
use serde::Deserialize;
use serde_json::{Value, json};

const FILE: &str = "deploy/prometheus/heartprobe.rules.yml";

/// How often Grafana evaluates rules that do not ask for another interval: a multiple of its scheduler's 10 s.
const INTERVAL: &str = "20s";

/// The only alert that pages when its query fails.
const ABSENT: &str = "HeartprobeMonitorAbsent";

/// Selects nothing, but reads all that the rules of incidents read, and so fails when they do.
const INCIDENT_CANARY: &str = "count(last_over_time(heartprobe_incident_affected[1d]) \
    or heartprobe:dropped_incidents) < 0";

/// The alerts that are about failed scrapes, and so must not bridge them.
const ABOUT_SCRAPES: [&str; 3] = [ABSENT, "HeartprobeClusterAbsent", "HeartprobeMonitorDown"];

/// Precedes the query of each rule for incidents, for those who read it in Grafana.
const WHY_A_DAY: &str = "\
    # One series for each open incident. It reads a day, so that failed scrapes and dead monitors\n\
    # resolve no alert. An incident has ended once any monitor reports it as 0.\n";

/// Leaves out the incidents whose end was missed. Its recording is most of a query's length.
const UNLESS_DROPPED: &str = "unless on (id) heartprobe:dropped_incidents";
const WHY_DROPPED: &str = "# If that 0 was never scraped: the cluster has since worked for a minute without the incident.";

/// The summary of each rule for incidents. Grafana's templates cannot query the live sentence.
const SUMMARY: &str = "{{ with .Labels.summary }}{{ . }}{{ else }}\
    {{ .Labels.scope }}{{ with .Labels.cause }}: {{ . }}{{ end }}{{ end }}";

#[derive(Deserialize)]
struct RuleFile {
    groups: Vec<RuleGroup>,
}

#[derive(Deserialize)]
struct RuleGroup {
    name: String,
    interval: Option<String>,
    rules: Vec<Rule>,
}

#[derive(Deserialize)]
#[serde(untagged)]
enum Rule {
    Recording { record: String, expr: String },
    Alert(Alert),
}

impl RuleGroup {
    fn alerts(&self) -> impl Iterator<Item = &Alert> {
        self.rules.iter().filter_map(|rule| match rule {
            Rule::Alert(alert) => Some(alert),
            Rule::Recording { .. } => None,
        })
    }
}

impl RuleFile {
    /// Replaces recorded series with their expressions, so that Grafana needs no rules in Prometheus.
    fn inline_recordings(&self, mut expression: String) -> String {
        // Backwards, because a recording rule may use earlier ones.
        for rule in self.groups.iter().flat_map(|group| &group.rules).rev() {
            if let Rule::Recording { record, expr } = rule {
                expression = expression.replace(record, &format!("({})", expr.trim()));
            }
        }
        expression
    }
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
    convert(&text).with_context(|| format!("convert {FILE}"))
}

fn convert(rules: &str) -> Result<Value> {
    let file: RuleFile = serde_saphyr::from_str(rules)?;
    let groups = file.groups.iter().map(|group| {
        json!({
            "orgId": 1, "name": group.name, "folder": "Heartprobe", "interval": group.interval.as_deref().unwrap_or(INTERVAL),
            "rules": group.alerts().map(|alert| alert.for_grafana(&file)).collect::<Vec<_>>(),
        })
    });
    Ok(json!({"apiVersion": 1, "groups": groups.collect::<Vec<_>>()}))
}

/// Has each metric without a range keep its last value for two minutes. Before 12.1.2, Grafana
/// ignores `keepFiringFor` in files, and resolves an alert as soon as its query returns nothing.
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
    expression.split("heartprobe_").take(1).map(str::to_owned).chain(bridged).collect()
}

/// Restricts an inlined recording to the incidents of its alert, by the alert's first matcher.
/// Otherwise every rule would read a day of samples of all incidents.
fn restrict_to_kind(expression: &str) -> String {
    const REPORTED: &str = "heartprobe_incident_reported_timestamp_seconds";
    let matchers = expression.split_once("heartprobe_incident_affected{kind=");
    match matchers.and_then(|(_, rest)| rest.split_once([',', '}'])) {
        Some((kind, _)) => {
            expression.replace(&format!("{REPORTED}["), &format!("{REPORTED}{{kind={kind}}}["))
        }
        None => expression.to_owned(),
    }
}

impl Alert {
    fn is_of_incidents(&self) -> bool {
        self.expr.contains(UNLESS_DROPPED)
    }

    fn query(&self, file: &RuleFile) -> String {
        let expression = match self.expr.trim() {
            expression if self.is_of_incidents() => {
                let explained = format!("{WHY_DROPPED}\n{UNLESS_DROPPED}");
                WHY_A_DAY.to_owned() + &expression.replace(UNLESS_DROPPED, &explained)
            }
            expression if self.name == ABSENT => format!("{expression}\nor {INCIDENT_CANARY}"),
            expression if ABOUT_SCRAPES.contains(&&*self.name) => expression.to_owned(),
            expression => bridge_failed_scrapes(expression),
        };
        restrict_to_kind(&file.inline_recordings(expression))
    }

    /// Returns what the description must add to be true in Grafana.
    fn caveat(&self) -> &'static str {
        if self.name == ABSENT {
            " This alert also fires when Grafana cannot query the incidents."
        } else if self.is_of_incidents() {
            " Maintenance and removal also resolve this alert; the link says how it ended."
        } else {
            ""
        }
    }

    fn for_grafana(&self, file: &RuleFile) -> Value {
        // Grafana reads `$` as the beginning of a variable of the environment, in some versions; these names need none.
        let template = |(name, text): (&String, &String)| {
            let text = match &**name {
                "description" => format!("{text}{}", self.caveat()),
                "summary" if self.is_of_incidents() => SUMMARY.to_owned(),
                _ => text.clone(),
            };
            let text = text.replace("$labels", ".Labels").replace("$value", ".Values.query.Value");
            (name.clone(), text.into())
        };
        let annotations: serde_json::Map<_, _> = self.annotations.iter().map(template).collect();
        // An incident has at least one host. The other queries may also return a 0 as an alert.
        let threshold = if self.is_of_incidents() { 0 } else { -1 };
        let on_error = match &*self.name {
            // Its `for` outlasts a restart of Prometheus.
            ABSENT => "Alerting",
            // It has to stop, and `DatasourceError` names the error in a ticket.
            "Watchdog" => "Error",
            // `Alerting` and `Error` would page once for each critical rule, and `OK` would resolve open alerts.
            _ => "KeepLast",
        };
        let mut rule = json!({
            "uid": self.name.to_lowercase(),
            "title": self.name,
            "condition": "fires",
            "data": [
                {
                    "refId": "query", "datasourceUid": "heartprobe", "relativeTimeRange": {"from": 600, "to": 0},
                    "model": {"refId": "query", "expr": self.query(file), "instant": true, "range": false},
                },
                {
                    "refId": "fires", "datasourceUid": "__expr__", "relativeTimeRange": {"from": 0, "to": 0},
                    "model": {
                        "refId": "fires", "type": "threshold", "expression": "query",
                        "conditions": [{"evaluator": {"type": "gt", "params": [threshold]}}],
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

    fn query(rule: &Value) -> &str {
        rule["data"][0]["model"]["expr"].as_str().unwrap()
    }

    #[test]
    fn incident_rules_are_short_and_end_dropped_incidents() {
        let text = include_str!("../../deploy/prometheus/heartprobe.rules.yml");
        let file: RuleFile = serde_saphyr::from_str(text).unwrap();
        let expressions = file.groups[0].alerts().map(|alert| &alert.expr);
        let of_incidents: Vec<_> =
            expressions.filter(|expression| expression.contains("heartprobe_incident")).collect();
        assert_eq!(of_incidents.len(), 18);
        for alert in file.groups[0].alerts() {
            let quotes = alert.annotations["summary"].contains("heartprobe_incident_text");
            assert_eq!(quotes, of_incidents.contains(&&alert.expr), "{}", alert.name);
        }
        for expression in of_incidents {
            let (before, after) =
                expression.split_once("unless on (id) heartprobe:dropped_incidents").unwrap();
            assert!(before.len() + after.len() <= 400, "{expression}");
            assert_eq!(&bridge_failed_scrapes(expression), expression);
        }
    }

    #[test]
    fn pinned_grafana_reads_keep_firing_for() {
        let compose = include_str!("../../deploy/compose/compose.yaml");
        let (_, rest) = compose.split_once("grafana/grafana:").unwrap();
        let numbers = rest.lines().next().unwrap().split('.');
        let version: Vec<u32> = numbers.map(|number| number.parse().unwrap()).collect();
        assert!(version >= vec![12, 1, 2], "{version:?}");
    }

    #[test]
    fn each_rule_has_one_query_and_one_threshold() {
        for rule in shipped() {
            let [query, threshold] = &rule["data"].as_array().unwrap()[..] else {
                panic!("{rule}");
            };
            assert_eq!(threshold["refId"], rule["condition"], "{rule}");
            assert_eq!(threshold["model"]["expression"], query["refId"], "{rule}");
            assert!(!rule["annotations"].to_string().contains("| query"), "{rule}");
        }
    }

    #[test]
    fn grafana_needs_no_recording_rules() {
        let rules = shipped();
        for rule in &rules {
            assert!(!query(rule).contains("heartprobe:"), "{rule}");
        }
        assert!(query(&rules[0]).contains(r#"reported_timestamp_seconds{kind="down"}[1d]"#));
    }

    #[test]
    fn rule_that_pages_on_errors_reads_all_that_incident_rules_read() {
        let rules = shipped();
        let absent = query(rules.iter().find(|rule| rule["title"] == ABSENT).unwrap());
        let of_incidents = rules.iter().map(query).filter(|query| query.contains("affected{"));
        for selector in of_incidents.flat_map(|query| query.split("heartprobe_").skip(1)) {
            let name = selector.split(['{', '[', ' ', ')']).next().unwrap();
            assert!(absent.contains(&format!("{name}[1d]")), "{name}");
        }
    }

    #[test]
    fn failed_query_pages_only_for_the_absent_monitor() {
        for mut rule in shipped() {
            // Grafana replaces no variables in the model of a query or an expression.
            for one in rule["data"].as_array_mut().unwrap() {
                one["model"].take();
            }
            assert!(
                rule.get("missing_series_evals_to_resolve").is_none()
                    && !rule.to_string().contains('$'),
                "{rule}"
            );
        }
        let others = shipped().into_iter().filter(|rule| rule["execErrState"] != "KeepLast");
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
