//! Reads how a service is restarted when it fails.

use std::{ops::RangeInclusive, time::Duration};

use heartprobe_yaml::{Field, keys};

use super::check::{read_command, read_name};
use crate::{
    agent::restart::{RestartConfig, RestartLimits},
    checks::CommandCheck,
};

keys!(RestartKeys: restart, command, failures, wait, per_hour, min_available_memory);

const COUNTS: RangeInclusive<u32> = 1..=1000;
const WAITS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(1);

const DEFAULT: RestartLimits = RestartLimits {
    failures: 3,
    wait: Duration::from_secs(30),
    per_hour: 3,
    min_available_memory: 0,
};

/// Reads a value of `on_failure`.
pub(super) fn read(field: &Field<'_>) -> Option<RestartConfig> {
    let keys = RestartKeys::read(field)?;
    let (command, unit) = match (keys.restart.given(), keys.command.given()) {
        (Some(unit), None) => {
            let unit = read_name(unit)?;
            let argv = ["systemctl", "--no-ask-password", "restart", "--", unit];
            (CommandCheck::of(&argv), Some(unit.to_owned()))
        }
        (None, Some(command)) => (read_command(command)?, None),
        _ => {
            let what = "expected either restart or command, such as {restart: nginx.service}";
            return field.refuse(what);
        }
    };
    let memory = keys.min_available_memory.percent(1);
    let limits = RestartLimits {
        failures: keys.failures.number_in(COUNTS).unwrap_or(DEFAULT.failures),
        wait: keys.wait.duration(&WAITS).unwrap_or(DEFAULT.wait),
        per_hour: keys.per_hour.number_in(COUNTS).unwrap_or(DEFAULT.per_hour),
        min_available_memory: memory.unwrap_or(DEFAULT.min_available_memory),
    };
    Some(RestartConfig { command, unit, limits })
}
