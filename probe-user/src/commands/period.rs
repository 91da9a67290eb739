//! Reads `--since` and `--until`, which also take a time of day such as `03:12`.

use std::time::SystemTime;

use anyhow::Context as _;
use heartprobe_time::calendar::{self, TimeZone};
use heartprobe_values::moment::{self, in_zone};
use jiff::{Timestamp, civil::Time};

/// Returns both ends of a period as the API takes them. `zone` is by default the local one.
///
/// A time of day means its last occurrence, but in `until` its first one after `since`.
pub fn read(
    since: Option<&str>,
    until: Option<&str>,
    zone: Option<&str>,
) -> anyhow::Result<[Option<String>; 2]> {
    read_at(SystemTime::now(), since, until, zone)
}

/// Reads a `--since` in local time.
pub fn start(text: &str) -> anyhow::Result<String> {
    resolve(text, None, SystemTime::now(), None)
}

fn read_at(
    now: SystemTime,
    since: Option<&str>,
    until: Option<&str>,
    zone: Option<&str>,
) -> anyhow::Result<[Option<String>; 2]> {
    let since = since.map(|text| resolve(text, zone, now, None));
    let since = since.transpose().context("--since")?;
    let start = since
        .as_ref()
        .and_then(|since| moment::parse(since, now).ok());
    let until = until.map(|text| resolve(text, zone, now, start));
    Ok([since, until.transpose().context("--until")?])
}

fn resolve(
    text: &str,
    zone_name: Option<&str>,
    now: SystemTime,
    after: Option<SystemTime>,
) -> anyhow::Result<String> {
    let Some(time) = time_of_day(text) else {
        return Ok(in_zone(text, zone_name)?);
    };
    let zone: TimeZone = calendar::time_zone(zone_name)?;
    let near = zone.to_datetime(Timestamp::try_from(after.unwrap_or(now))?);
    let date = match after {
        Some(_) if time <= near.time() => near.date().tomorrow()?,
        None if time > near.time() => near.date().yesterday()?,
        _ => near.date(),
    };
    Ok(in_zone(&format!("{date}T{time}"), zone_name)?)
}

/// Parses `3:12`, `03:12` or `03:12:30`.
fn time_of_day(text: &str) -> Option<Time> {
    let (hour, rest) = text.trim().split_once(':')?;
    let text = format!("{hour:0>2}:{rest}");
    let is_plain = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b':');
    text.parse().ok().filter(|_| is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_berlin(now: &str, since: &str, until: &str) -> anyhow::Result<String> {
        let now = humantime::parse_rfc3339(now).unwrap();
        let ends = read_at(
            now,
            Some(since),
            Some(until),
            Some("CET-1CEST,M3.5.0,M10.5.0/3"),
        )?;
        Ok(ends.map(Option::unwrap).join(" "))
    }

    #[test]
    fn time_of_day_is_the_last_one_and_the_end_follows_the_start() {
        for (since, until, expected) in [
            (
                "3:12",
                "04:00",
                "2026-01-31T03:12:00+01:00 2026-01-31T04:00:00+01:00",
            ),
            (
                "23:00",
                "01:00:30",
                "2026-01-30T23:00:00+01:00 2026-01-31T01:00:30+01:00",
            ),
            (
                "2025-07-01 03:00",
                "04:00",
                "2025-07-01T03:00:00+02:00 2025-07-01T04:00:00+02:00",
            ),
            ("2h", "02:00 UTC", "2h 02:00 UTC"),
        ] {
            assert_eq!(
                in_berlin("2026-01-31T02:30:00Z", since, until).unwrap(),
                expected
            );
        }
    }

    #[test]
    fn invalid_and_skipped_times_are_refused() {
        for since in ["25:00", "03:60", "03:", "02:30"] {
            assert!(
                in_berlin("2026-03-29T12:00:00Z", since, "1h").is_err(),
                "{since}"
            );
        }
    }
}
