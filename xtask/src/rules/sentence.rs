//! Gives a Grafana rule the monitor's sentence, although its templates cannot run queries.
//!
//! A second query would be unsafe. Grafana takes its failure for No Data, and resolves all alerts
//! of the rule. So the rule's only query also returns a copy of each alert's series, with the label
//! `text` and a value that never fires. Two expressions select these copies for the summary. The
//! condition does not depend on them, so Grafana ignores their errors and empty results.
//!
//! See `queryDataResponseToExecutionResults` in Grafana's `pkg/services/ngalert/eval/eval.go`, and
//! `ReduceCommand` in `pkg/expr/commands.go`.

use serde_json::{Value, json};

/// The value of a copy. It is below the threshold of the condition.
const COPY: i32 = super::THRESHOLD - 1;

/// Returns a query for these `alerts` and their copies. Each side of the join is aggregated, so
/// that duplicates cannot fail it.
pub fn query(alerts: &str) -> String {
    format!(
        "({alerts})\nor max without (text) ({alerts})\n\
         * on (id) group_left (text) (0 * topk by (id) (1, heartprobe_incident_text)) - {}",
        -COPY
    )
}

/// Returns the expressions that leave only the copies. A template would otherwise get the alert's
/// own series, which matches its labels exactly.
pub fn expressions() -> [Value; 2] {
    // The division makes each alert infinite, and `dropNN` drops what is not a finite number.
    let models = [
        json!({"refId": "copies", "type": "math", "expression": "1 / ($query < 0)"}),
        json!({
            "refId": "sentence", "type": "reduce", "expression": "copies",
            "reducer": "last", "settings": {"mode": "dropNN"},
        }),
    ];
    models.map(|model| {
        json!({
            "refId": model["refId"], "datasourceUid": "__expr__",
            "relativeTimeRange": {"from": 0, "to": 0}, "model": model,
        })
    })
}

/// Returns a template that prints the sentence, or else the `fallback`.
pub fn summary(fallback: &str) -> String {
    ["{{ with .Values.sentence.Labels.text }}{{ . }}{{ else }}", fallback, "{{ end }}"].concat()
}
