//! Keys that jobs and maintenance share.

use heartprobe_time::calendar::{Recurrence, TimeZone, time_zone};
use heartprobe_values::is_invisible;
use heartprobe_yaml::{
    Entry, Node,
    problem::{INVISIBLE, Path, Problems},
    section::{get, text},
};

/// The longest text, bytes.
const LONGEST: usize = 1_000;

/// Reads a key whose value is one line, and hands that to `parse`.
pub fn read_line<T>(
    entries: &[Entry],
    key: &str,
    path: &Path<'_>,
    problems: &mut Problems,
    parse: impl FnOnce(&str) -> Result<T, String>,
) -> Option<T> {
    let (node, path) = (get(entries, key)?, path.key(key));
    let parsed = match text(node, &path, problems)?.trim() {
        "" => Err("empty; write a value, or remove the key".to_owned()),
        line if line.len() > LONGEST => Err(format!("too long: expected at most {LONGEST} bytes")),
        line if line.contains(|c| c != '\t' && is_invisible(c)) => Err(INVISIBLE.to_owned()),
        line => parse(&line.replace('\t', " ")),
    };
    parsed
        .map_err(|what| problems.add(node.place, path, what))
        .ok()
}

/// Reports the keys that an entry lacks, each with an example.
pub fn require(
    node: &Node,
    entries: &[Entry],
    keys: &[(&str, &str)],
    path: &Path<'_>,
    problems: &mut Problems,
) {
    for (key, example) in keys.iter().filter(|(key, _)| get(entries, key).is_none()) {
        problems.add(
            node.place,
            path.key(key),
            format!("missing; write one such as {key}: {example}"),
        );
    }
}

/// Reads `time_zone` and `cron`.
pub fn read_cron(
    entries: &[Entry],
    path: &Path<'_>,
    problems: &mut Problems,
) -> (TimeZone, Option<Recurrence>) {
    let zone = read_line(entries, "time_zone", path, problems, |name| {
        time_zone(Some(name)).map_err(String::from)
    });
    let zone = zone
        .or_else(|| time_zone(None).ok())
        .unwrap_or(TimeZone::UTC);
    (
        zone.clone(),
        read_line(entries, "cron", path, problems, |cron| {
            Recurrence::parse(cron, zone).map_err(String::from)
        }),
    )
}
