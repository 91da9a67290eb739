//! What is shipped to alert by: the rules for Prometheus, and the example for Alertmanager.

use std::{collections::BTreeSet, fs, process::Command};

use heartprobe_tests::{repository, require_programs, require_root};

fn read(name: &str) -> String {
    fs::read_to_string(repository(name)).unwrap()
}

fn rules() -> String {
    read("deploy/prometheus/heartprobe.rules.yml")
}

/// Returns what follows this mark in a text, as far as it may be part of a name.
fn names_after<'a>(text: &'a str, mark: &'a str) -> impl Iterator<Item = &'a str> {
    let is_of_name = |char: char| char.is_ascii_alphanumeric() || char == '_';
    text.split(mark).skip(1).map(move |rest| rest.split(|char| !is_of_name(char)).next().unwrap())
}

/// Runs a program in a folder of `deploy`; panics with what it says if that is not good.
fn check(program: &str, folder: &str, arguments: &[&str]) {
    let output = Command::new(program)
        .args(arguments)
        // Otherwise much of its time goes to garbage collection.
        .env("GOGC", "800")
        .current_dir(repository("deploy").join(folder))
        .output()
        .unwrap();
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}

#[test]
fn alerts_fire_only_when_they_should() {
    require_programs!("promtool");
    check("promtool", "prometheus", &["check", "rules", "heartprobe.rules.yml"]);
    check("promtool", "prometheus", &["test", "rules", "heartprobe.rules.test.yml"]);
}

#[test]
fn alertmanager_accepts_its_example() {
    require_root!("amtool");
    check("amtool", "alertmanager", &["check-config", "alertmanager.yml"]);
}

#[test]
fn only_our_watchdog_feeds_the_switch() {
    require_root!("amtool");
    for (label, receiver) in
        [("watchdog=heartprobe", "dead-mans-switch"), ("prometheus=k8s", "nobody")]
    {
        let arguments = format!(
            "config routes test --config.file=alertmanager.yml --verify.receivers={receiver} \
             alertname=Watchdog severity=none {label}"
        );
        check("amtool", "alertmanager", &arguments.split(' ').collect::<Vec<_>>());
    }
}

#[test]
fn every_alert_has_a_test_and_a_runbook() {
    let rules = rules();
    let alerts: Vec<_> = names_after(&rules, "- alert: ").collect();
    assert!(alerts.len() > 20, "{alerts:?}");

    let tests = read("deploy/prometheus/heartprobe.rules.test.yml");
    let tested: BTreeSet<_> =
        names_after(&tests, "alertname=\"").chain(names_after(&tests, "alertname: ")).collect();
    assert_eq!(tested, alerts.iter().copied().collect());

    let runbooks = read("docs/runbooks.md");
    assert_eq!(names_after(&runbooks, "\n## ").collect::<Vec<_>>(), alerts);
    let links: Vec<_> = names_after(&rules, "runbooks.md#").collect();
    // The alerts of incidents link to the incident's page instead.
    assert_eq!(
        links,
        alerts[rules.matches("runbook_url: '{{ $labels.url }}'").count()..]
            .iter()
            .map(|name| name.to_lowercase())
            .collect::<Vec<_>>()
    );
}

/// Returns the labels that rules name: matched in braces, listed after `by`, `on` or `without`, or shown in a description.
fn labels(rules: &str) -> BTreeSet<&str> {
    let is_of_name = |char: char| char.is_ascii_alphanumeric() || char == '_';
    let matched = ["=\"", "=~\"", "!~\""].into_iter().flat_map(|sign| {
        let signs = rules.match_indices(sign);
        signs.map(|(at, _)| rules[..at].rsplit(|char| !is_of_name(char)).next().unwrap())
    });
    let listed = ["by (", "on (", "without ("].into_iter().flat_map(|word| {
        let lists = rules.split(word).skip(1);
        lists.flat_map(|rest| rest.split(')').next().unwrap().split(", "))
    });
    matched
        .chain(listed)
        .chain(names_after(rules, "$labels."))
        .filter(|name| !name.is_empty())
        .collect()
}

#[test]
fn every_metric_and_label_in_a_rule_is_documented() {
    let documentation = read("docs/reference/metrics.md");
    let documented: BTreeSet<_> = names_after(&documentation, "### `").collect();
    for (file, text) in [("rules", rules()), ("runbooks", read("docs/runbooks.md"))] {
        for name in names_after(&text, "heartprobe_") {
            let name = name.trim_end_matches("_bucket");
            let name = format!("heartprobe_{}", name.trim_end_matches("_count"));
            assert!(documented.contains(name.as_str()), "{file}: {name}");
        }
    }

    let rules = rules();
    for label in labels(&rules) {
        // These are Prometheus' own.
        let is_known = ["instance", "job", "le"].contains(&label);
        assert!(is_known || documentation.contains(&format!("`{label}`")), "{label}");
    }
}
