//! Keys that jobs and maintenance share.

use heartprobe_time::calendar::{Recurrence, TimeZone, time_zone};
use heartprobe_values::is_invisible;
use heartprobe_yaml::{Field, problem::INVISIBLE};

/// The maximum length of a line, in bytes.
const MAX_LENGTH: usize = 1_000;

/// Reads one line of text that is not empty, with its tabs as spaces.
pub fn read_line(field: &Field<'_>) -> Option<String> {
    read_line_up_to(field, MAX_LENGTH)
}

/// Works like [`read_line`], for a line of at most so many bytes.
pub(crate) fn read_line_up_to(field: &Field<'_>, max_length: usize) -> Option<String> {
    match field.text()?.trim() {
        "" => field.refuse("empty; write a value, or remove the key"),
        line if line.len() > max_length => {
            field.refuse(format!("too long: expected at most {max_length} bytes"))
        }
        line if line.contains(|c| c != '\t' && is_invisible(c)) => field.refuse(INVISIBLE),
        line => Some(line.replace('\t', " ")),
    }
}

/// Reports an absent key, with an example of its value.
pub fn require(field: &Field<'_>, example: &str) {
    field.required(&format!("write one such as {}: {example}", field.name()));
}

/// Reads `time_zone`, which defaults to the zone of this machine.
pub fn read_time_zone(field: &Field<'_>) -> TimeZone {
    let zone = read_line(field).and_then(|name| field.accept(time_zone(Some(&name))));
    zone.or_else(|| time_zone(None).ok()).unwrap_or(TimeZone::UTC)
}

/// Reads `cron`.
pub fn read_cron(field: &Field<'_>, zone: TimeZone) -> Option<Recurrence> {
    field.accept(Recurrence::parse(&read_line(field)?, zone))
}
