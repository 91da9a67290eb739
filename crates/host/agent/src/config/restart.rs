//! Reads how a service is restarted when it fails.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_yaml::{
    Entry, Node,
    problem::{Path, Problems},
    section::{get, mapping, number, percent},
};

use super::{check::read_command, filled, time};
use crate::{
    agent::restart::{RestartConfig, RestartLimits},
    checks::CommandCheck,
};

/// The keys of `on_failure`.
pub(super) const RESTART_KEYS: [&str; 6] = [
    "restart",
    "command",
    "failures",
    "wait",
    "per_hour",
    "min_available_memory",
];

const COUNTS: RangeInclusive<u32> = 1..=1000;
const WAITS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(1);

const USUAL: RestartLimits = RestartLimits {
    failures: 3,
    wait: Duration::from_secs(30),
    per_hour: 3,
    min_available_memory: 0,
};

/// Reads a value of `on_failure`.
pub(super) fn read(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<RestartConfig> {
    let entries = mapping(node, path, &RESTART_KEYS, problems)?;
    let command = match (get(entries, "restart"), get(entries, "command")) {
        (Some(unit), None) => {
            let unit = filled(unit, &path.key("restart"), problems)?;
            let argv = ["systemctl", "--no-ask-password", "restart", "--", unit];
            CommandCheck {
                argv: argv.map(Into::into).into(),
            }
        }
        (None, Some(command)) => read_command(command, &path.key("command"), problems)?,
        _ => {
            let what = "expected either restart or command, such as {restart: nginx.service}";
            problems.add(node.place, path, what);
            return None;
        }
    };
    let memory = get(entries, "min_available_memory")
        .and_then(|node| percent(node, &path.key("min_available_memory"), 1, problems));
    let limits = RestartLimits {
        failures: count(entries, path, "failures", problems).unwrap_or(USUAL.failures),
        wait: time(entries, path, "wait", &WAITS, problems).unwrap_or(USUAL.wait),
        per_hour: count(entries, path, "per_hour", problems).unwrap_or(USUAL.per_hour),
        min_available_memory: memory.unwrap_or(USUAL.min_available_memory),
    };
    Some(RestartConfig { command, limits })
}

fn count(entries: &[Entry], path: &Path<'_>, key: &str, problems: &mut Problems) -> Option<u32> {
    let (node, path) = (get(entries, key)?, path.key(key));
    let count = number(node, &path, problems)?;
    if !COUNTS.contains(&count) {
        let what = format!("{count} is out of range: expected 1 to {}", COUNTS.end());
        problems.add(node.place, path, what);
    }
    Some(count)
}
