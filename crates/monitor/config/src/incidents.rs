//! The keys `topology` and `incidents`.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_fleet::{Group, LabelSet, relabel::is_label_name};
use heartprobe_incidents::{IncidentKind, IncidentSettings, Severity, SeverityRule};
use heartprobe_verdicts::baseline::SlowPolicy;
use heartprobe_yaml::{
    Entry, Node, duration,
    problem::{Path, Problems},
    section::{get, list, mapping, number, percent, text, word},
};

use super::{
    labels::{INVALID_NAME, read_labels},
    selectors::{read_groups, read_words},
};

/// The keys of `incidents`.
pub(super) const KEYS: [&str; 7] = [
    "resolve_after",
    "max_open",
    "severities",
    "loss_threshold",
    "slow_factor",
    "slow_margin",
    "slow_after",
];

/// The keys of a rule in `severities`.
pub(super) const RULE_KEYS: [&str; 4] = ["groups", "labels", "kinds", "severity"];

const RESOLVE_TIMES: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(24);

/// Each open incident is a series, and is announced to the other monitors.
const OPEN_LIMITS: RangeInclusive<usize> = 1..=1_000;

/// Reads both keys from the top of the file.
pub(super) fn read(top: &[Entry], groups: &[Group], problems: &mut Problems) -> IncidentSettings {
    let mut settings = IncidentSettings::default();
    if let Some(node) = get(top, "topology") {
        settings.topology = read_topology(node, problems);
    }
    let path = Path::Top.key("incidents");
    let entries = get(top, "incidents")
        .and_then(|node| mapping(node, &path, &KEYS, problems))
        .unwrap_or_default();
    if let Some(time) = get(entries, "resolve_after").and_then(|node| {
        duration::read_in(node, &path.key("resolve_after"), &RESOLVE_TIMES, problems)
    }) {
        settings.resolve_after = time;
    }
    if let Some(node) = get(entries, "max_open")
        && let Some(most) = number(node, &path.key("max_open"), problems)
    {
        settings.max_open = most;
        if !OPEN_LIMITS.contains(&most) {
            let what = format!(
                "{most} is out of range: expected {} to {}",
                OPEN_LIMITS.start(),
                OPEN_LIMITS.end()
            );
            problems.add(node.place, path.key("max_open"), what);
        }
    }
    if let Some(threshold) = get(entries, "loss_threshold")
        .and_then(|node| percent(node, &path.key("loss_threshold"), 1, problems))
    {
        settings.loss_threshold = threshold;
    }
    settings.slow = read_slow(entries, &path, problems);
    if let Some(node) = get(entries, "severities") {
        let path = path.key("severities");
        let rules = list(node, &path, problems).iter().enumerate();
        settings.severities = rules
            .filter_map(|(index, rule)| read_rule(rule, &path.item(index), groups, problems))
            .collect();
    }
    settings
}

fn read_slow(entries: &[Entry], path: &Path<'_>, problems: &mut Problems) -> SlowPolicy {
    let usual = SlowPolicy::default();
    let factor = get(entries, "slow_factor").and_then(|node| {
        let path = path.key("slow_factor");
        let written = text(node, &path, problems)?;
        let factor = written
            .parse()
            .ok()
            .filter(|factor| (1.1..=1_000.0).contains(factor));
        if factor.is_none() {
            problems.add(
                node.place,
                path,
                format!("invalid factor {written:?}: expected 1.1 to 1000"),
            );
        }
        factor
    });
    let mut time =
        |key: &str, range| duration::read_in(get(entries, key)?, &path.key(key), &range, problems);
    SlowPolicy {
        factor: factor.unwrap_or(usual.factor),
        margin: time("slow_margin", Duration::ZERO..=Duration::from_secs(4))
            .unwrap_or(usual.margin),
        after: time(
            "slow_after",
            Duration::from_secs(10)..=Duration::from_hours(24),
        )
        .unwrap_or(usual.after),
    }
}

fn read_topology(node: &Node, problems: &mut Problems) -> Vec<String> {
    let (path, mut levels) = (Path::Top.key("topology"), Vec::new());
    for (index, item) in list(node, &path, problems).iter().enumerate() {
        let path = path.item(index);
        match text(item, &path, problems).map(str::to_owned) {
            Some(name) if !is_label_name(&name) => problems.add(item.place, path, INVALID_NAME),
            Some(name) if levels.contains(&name) => problems.add(
                item.place,
                path,
                format!("{name} is listed twice; name each label once, from coarse to fine"),
            ),
            name => levels.extend(name),
        }
    }
    levels
}

fn read_rule(
    node: &Node,
    path: &Path<'_>,
    groups: &[Group],
    problems: &mut Problems,
) -> Option<SeverityRule> {
    let entries = mapping(node, path, &RULE_KEYS, problems)?;
    let groups = read_groups(entries, path, groups, problems);
    let labels = get(entries, "labels").map_or_else(LabelSet::default, |node| {
        read_labels(node, &path.key("labels"), &[], problems)
    });
    // A job has a severity of its own.
    let of_hosts = IncidentKind::ALL
        .into_iter()
        .filter(|&kind| kind != IncidentKind::Job)
        .map(|kind| (kind.name(), kind));
    let kinds = read_words(
        entries,
        "kinds",
        path,
        &of_hosts.collect::<Vec<_>>(),
        problems,
    );
    let Some(severity) = get(entries, "severity") else {
        problems.add(
            node.place,
            path.key("severity"),
            "missing; write critical, warning or info",
        );
        return None;
    };
    let severity = word(severity, &path.key("severity"), &severity_words(), problems)?;
    Some(SeverityRule {
        groups,
        labels,
        kinds,
        severity,
    })
}

/// Returns the severities by their names.
pub fn severity_words() -> [(&'static str, Severity); 3] {
    Severity::ALL.map(|severity| (severity.name(), severity))
}
