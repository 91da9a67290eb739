//! The keys `topology` and `incidents`.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_fleet::{Group, relabel::is_label_name};
use heartprobe_incident_types::{IncidentKind, IncidentSettings, Severity, SeverityRule};
use heartprobe_verdicts::baseline::SlowPolicy;
use heartprobe_yaml::{Field, keys};

use super::{
    labels::{INVALID_NAME, read_labels},
    selectors::{read_groups, read_words},
    settings::values::or_off,
    top_keys::TopKeys,
};

keys!(
    IncidentKeys: resolve_after, max_open, severities, loss_threshold, slow_factor, slow_margin,
    slow_rise, slow_after, owner_label
);
keys!(RuleKeys: groups, labels, kinds, severity);

const RESOLVE_TIMES: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(24);
const SLOW_MARGINS: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_secs(4);
const SLOW_RISES: RangeInclusive<Duration> = Duration::from_millis(1)..=Duration::from_secs(4);
const SLOW_TIMES: RangeInclusive<Duration> = Duration::from_secs(10)..=Duration::from_hours(24);

/// Each open incident is a series, and is announced to the other monitors.
const OPEN_LIMITS: RangeInclusive<usize> = 1..=1_000;

/// Reads both keys from the top of the file.
pub(super) fn read(top: &TopKeys<'_>, groups: &[Group]) -> IncidentSettings {
    let default =
        IncidentSettings { topology: read_topology(&top.topology), ..IncidentSettings::default() };
    let Some(keys) = IncidentKeys::read(&top.incidents) else {
        return default;
    };
    IncidentSettings {
        resolve_after: keys.resolve_after.duration(&RESOLVE_TIMES).unwrap_or(default.resolve_after),
        max_open: keys.max_open.number_in(OPEN_LIMITS).unwrap_or(default.max_open),
        loss_threshold: keys.loss_threshold.parse(parse_percent).unwrap_or(default.loss_threshold),
        owner_label: keys.owner_label.parse(|name| match name {
            "target" | "service" => {
                Err(format!("{name} names no owner; write a label such as team"))
            }
            _ if is_label_name(name) => Ok(name.to_owned()),
            _ => Err(INVALID_NAME.to_owned()),
        }),
        slow: read_slow(&keys),
        severities: keys.severities.list(|rule| read_rule(rule, groups)),
        ..default
    }
}

fn parse_percent(text: &str) -> Result<f64, String> {
    match text.strip_suffix('%').map(str::parse) {
        Some(Ok(percent @ 0.1..=100.0_f64)) => Ok(percent),
        _ => Err(format!(
            "invalid percentage {text:?}: expected 0.1% to 100%, with the percent sign"
        )),
    }
}

fn read_slow(keys: &IncidentKeys<'_>) -> SlowPolicy {
    let default = SlowPolicy::default();
    let factor = keys.slow_factor.parse(|text| match text.parse() {
        Ok(factor) if (1.1..=1_000.0).contains(&factor) => Ok(factor),
        _ => Err(format!("invalid factor {text:?}: expected 1.1 to 1000")),
    });
    SlowPolicy {
        factor: factor.unwrap_or(default.factor),
        margin: keys.slow_margin.duration(&SLOW_MARGINS).unwrap_or(default.margin),
        rise: or_off(&keys.slow_rise, |field| field.duration(&SLOW_RISES)).flatten(),
        after: keys.slow_after.duration(&SLOW_TIMES).unwrap_or(default.after),
    }
}

fn read_topology(field: &Field<'_>) -> Vec<String> {
    let mut levels = Vec::new();
    for item in field.items() {
        match item.text().map(str::to_owned) {
            Some(name) if !is_label_name(&name) => item.report(INVALID_NAME),
            Some(name) if levels.contains(&name) => item.report(format!(
                "{name} is listed twice; name each label once, from coarse to fine"
            )),
            name => levels.extend(name),
        }
    }
    levels
}

fn read_rule(field: &Field<'_>, groups: &[Group]) -> Option<SeverityRule> {
    let keys = RuleKeys::read(field)?;
    // Jobs, silent clusters and unwatched hosts have severities of their own.
    let kinds = IncidentKind::ALL
        .into_iter()
        .filter(|&kind| {
            !matches!(kind, IncidentKind::Job | IncidentKind::Cluster | IncidentKind::Unwatched)
        })
        .map(|kind| (kind.name(), kind));
    let severity = keys.severity.required("write critical, warning or info");
    Some(SeverityRule {
        groups: read_groups(&keys.groups, groups),
        labels: read_labels(&keys.labels, &[]),
        kinds: read_words(&keys.kinds, &kinds.collect::<Vec<_>>()),
        severity: severity?.word(&severity_words())?,
    })
}

/// Returns the severities by their names.
pub fn severity_words() -> [(&'static str, Severity); 3] {
    Severity::ALL.map(|severity| (severity.name(), severity))
}
