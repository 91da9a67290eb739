//! The limits of names, labels and URLs.

use serde_json::{Map, Value, json};

use super::{lists::listed, read, says};

/// Returns the number in a row of the manual's table of limits.
fn documented(item: &str) -> usize {
    let manual = include_str!("../../../../../docs/reference/configuration.md");
    let row = manual.lines().find(|line| line.starts_with(&format!("| {item}"))).unwrap();
    let cell = row.split('|').nth(2).unwrap();
    cell.replace(|c: char| !c.is_ascii_digit(), "").parse().unwrap()
}

fn labels(prefix: &str, count: usize) -> Map<String, Value> {
    (0..count).map(|number| (format!("{prefix}{number}"), json!("x"))).collect()
}

#[test]
fn texts_can_be_as_long_as_the_manual_says() {
    let limit = documented("a name, a label's value or a URL");
    for (start, group) in [
        ("", "name: TEXT, targets: [192.0.2.1]"),
        ("", "name: a, targets: [{name: TEXT, address: 192.0.2.1}]"),
        ("", "name: a, services: [TEXT], targets: [192.0.2.1]"),
        ("", "name: a, labels: {note: TEXT}, targets: [192.0.2.1]"),
        ("", "name: a, targets: [{address: 192.0.2.1, labels: {? TEXT : x}}]"),
        ("http://192.0.2.1/?", "name: a, probe: http, targets: ['TEXT']"),
        ("/", "name: a, probe: http, http: {path: TEXT}, targets: [192.0.2.1]"),
    ] {
        let config = |length: usize| {
            let text = format!("{start:x<length$}");
            format!("keys: none\ngroups: [{{{}}}]", group.replace("TEXT", &text))
        };
        assert_eq!(read(&config(limit)).err(), None, "{group}");
        let said = says(&config(limit + 1));
        assert!(said.contains("too long: it has 16385 bytes") && said.len() < 3_000, "{said}");
    }
}

#[test]
fn labels_can_be_as_many_as_the_manual_says() {
    let limit = documented("labels of a group");
    let config = |count| {
        let group = json!({"name": "a", "labels": labels("l", count), "targets": ["192.0.2.1"]});
        format!("groups: [{group}]")
    };
    assert_eq!(read(&config(limit)).err(), None);
    assert!(says(&config(limit + 1)).contains("groups[0].labels: 1001 labels exceed"));
}

#[test]
fn list_loses_only_what_is_above_a_limit() {
    let long = "x".repeat(20_000);
    let list = json!([
        {"targets": ["192.0.2.1"], "labels": {"note": long, "rack": "r1"}},
        {"targets": ["192.0.2.2"], "labels": labels("l", 1_001)},
        {"targets": [format!("http://192.0.2.3/{long}")]},
        {"targets": ["192.0.2.4"], "labels": labels("__meta_", 2_000)},
        {"targets": ["192.0.2.5"], "labels": {"__name": long}},
    ]);
    let named = "relabel_configs: [{source_labels: [__name], target_label: target}]";
    for (rules, kept) in [("", 3), (named, 2)] {
        let group = format!("probe: http, {rules}");
        let (targets, skipped) = listed(&group, "a.json", &list.to_string()).unwrap();
        let expected = ["192.0.2.1:80 rack=r1 5", "192.0.2.4:80 5", "192.0.2.5:80 5"];
        assert_eq!(targets, expected[..kept]);
        let reasons = [
            "[0].labels.note: too long",
            "[1].labels: 1001 labels exceed",
            "[2].targets[0]: the URL is too long",
            "[4].labels.target: too long",
        ];
        assert_eq!(skipped.len(), 6 - kept, "{skipped:?}");
        for (said, reason) in skipped.iter().zip(reasons) {
            assert!(said.contains(reason), "{said}");
        }
    }
}
