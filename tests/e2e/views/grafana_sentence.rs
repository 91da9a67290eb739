//! The query with which Grafana's rules for services and zombies get the monitor's sentence.

use std::{fs, process::Command};

use heartprobe_tests::{
    grafana::{self, list},
    require_programs,
};
use serde_json::{Value, json};

/// Returns two monitors' series of the incidents `a` and `old`, which end after 30 minutes, and of
/// an incident of another kind. `old` has no sentence.
fn series(kind: &str) -> Vec<Value> {
    let series = |name: &str, monitor: &str, labels: &str, values: &str| {
        let series = format!(r#"heartprobe_incident_{name}{{instance="{monitor}", {labels}}}"#);
        json!({"series": series, "values": values})
    };
    let of_monitor = |monitor, [first, second]: [&str; 2]| {
        let of_kind = |id| format!(r#"id="{id}", kind="{kind}", scope="s""#);
        [
            series("affected", monitor, &of_kind("a"), "_x4 3x25 0x5"),
            series("affected", monitor, &of_kind("old"), "_x4 1x25 0x5"),
            series("affected", monitor, r#"id="b", kind="down""#, "1x40"),
            series("text", monitor, r#"id="b", text="down""#, "1x40"),
            series("text", monitor, r#"id="a", text="timed out""#, first),
            series("text", monitor, r#"id="a", text="HTTP 503""#, second),
        ]
    };
    // The second monitor changes its sentence later, and without a marker that the first is stale.
    let monitors = [
        of_monitor("one", ["_x4 1x5 stale", "_x10 1x19 stale"]),
        of_monitor("two", ["_x4 1x8", "_x13 1x16 stale"]),
    ];
    monitors.concat()
}

#[test]
fn sentence_has_the_labels_of_its_alert_and_never_fires() {
    require_programs!("promtool");
    let file = grafana::file("alerting/heartprobe.json");
    for (title, kind) in
        [("HeartprobeServiceDead", "service"), ("HeartprobeTargetZombie", "zombie")]
    {
        let mut rules = list(&file["groups"]).flat_map(|group| list(&group["rules"]));
        let data = &rules.find(|rule| rule["title"] == title).unwrap()["data"];
        let query = data[0]["model"]["expr"].as_str().unwrap();
        let threshold = &data[1]["model"]["conditions"][0]["evaluator"]["params"][0];
        let sample = |labels: &str, value: i32| {
            let labels = format!(r#"{{{labels}, kind="{kind}", scope="s"}}"#);
            json!({"labels": labels, "value": value})
        };
        let case = |expression: &str, minute: u32, samples: &[Value]| json!({"expr": expression, "eval_time": format!("{minute}m"), "exp_samples": samples});
        let firing = format!("({query}) > {threshold}");
        let copies = format!("({query}) <= {threshold}");
        let counted = format!("count without (text) ({copies})");

        let alerts = [sample(r#"id="a""#, 3), sample(r#"id="old""#, 1)];
        let mut cases = vec![
            case(&copies, 6, &[sample(r#"id="a", text="timed out""#, -2)]),
            case(&copies, 25, &[sample(r#"id="a", text="HTTP 503""#, -2)]),
        ];
        for minute in 0..40 {
            if (4..30).contains(&minute) {
                cases.push(case(&firing, minute, &alerts));
                cases.push(case(&counted, minute, &[sample(r#"id="a""#, 1)]));
            } else {
                cases.push(case(query, minute, &[]));
            }
        }
        let test =
            json!({"interval": "1m", "input_series": series(kind), "promql_expr_test": cases});
        let tests = tempfile::NamedTempFile::new().unwrap();
        fs::write(&tests, json!({"tests": [test]}).to_string()).unwrap();
        let mut promtool = Command::new("promtool");
        let output = promtool.args(["test", "rules"]).arg(tests.path()).output();
        let output = output.unwrap();
        let text = [output.stdout, output.stderr].concat();
        let text = String::from_utf8_lossy(&text);
        assert!(output.status.success(), "{title}: {text}");
    }
}
