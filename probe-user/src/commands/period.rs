//! Reads `--since`, `--until` and `--start`. It only chooses the day for a time of day such as
//! `03:12`, and leaves the parsing to [`moment`].

use std::time::SystemTime;

use anyhow::{Context as _, ensure};
use heartprobe_values::moment::{self, MomentError, in_zone};
use jiff::{Timestamp, ToSpan as _, tz::TimeZone};

/// Which occurrence a time of day means.
#[derive(Clone, Copy)]
enum Occurrence {
    LastUntil(SystemTime),
    FirstAfter(SystemTime),
}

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

/// Works like [`read`], but refuses an empty period, which would look like one without outages.
pub fn read_nonempty(
    since: Option<&str>,
    until: Option<&str>,
    zone: Option<&str>,
) -> anyhow::Result<[Option<String>; 2]> {
    let now = SystemTime::now();
    let [since, until] = read_at(now, since, until, zone)?;
    let parse = |text: &str| moment::parse(text, now).ok();
    let start = since.as_deref().and_then(parse);
    if let Some((start, end)) = start.zip(until.as_deref().and_then(parse)) {
        ensure!(
            start < end,
            "--since: expected a time before --until; a date means the start of that day"
        );
    }
    Ok([since, until])
}

/// Reads a `--since` in local time.
pub fn start(text: &str) -> anyhow::Result<String> {
    resolve(text, None, Occurrence::LastUntil(SystemTime::now()))
}

/// Reads the start of something planned. A time of day means its next occurrence.
pub fn planned_start(text: &str, zone: Option<&str>) -> anyhow::Result<String> {
    resolve(text, zone, Occurrence::FirstAfter(SystemTime::now()))
}

fn read_at(
    now: SystemTime,
    since: Option<&str>,
    until: Option<&str>,
    zone: Option<&str>,
) -> anyhow::Result<[Option<String>; 2]> {
    let last = Occurrence::LastUntil(now);
    let parse = |text: &str| moment::parse(text, now).ok();
    let since = since.map(|text| resolve(text, zone, last));
    let since = since.transpose().context("--since")?;
    let start = since.as_deref().and_then(parse);
    let until = until.map(|text| resolve(text, zone, start.map_or(last, Occurrence::FirstAfter)));
    let until = until.transpose().context("--until")?;
    Ok([since, until])
}

fn resolve(text: &str, zone: Option<&str>, occurrence: Occurrence) -> anyhow::Result<String> {
    let time_of_day = text.trim().split_once(':');
    let Some((hour, rest)) = time_of_day.filter(|(hour, _)| matches!(hour.len(), 1 | 2)) else {
        return Ok(in_zone(text, zone)?);
    };
    let (near, step) = match occurrence {
        Occurrence::LastUntil(near) => (near, -1),
        Occurrence::FirstAfter(near) => (near, 1),
    };
    let today = TimeZone::UTC.to_datetime(Timestamp::try_from(near)?).date();
    // The date in another zone can differ by a day.
    for days in -2_i32..=2 {
        let date = today.checked_add((days * step).days())?;
        let dated = in_zone(&format!("{date}T{hour:0>2}:{rest}"), zone);
        let fits = |time: &str| {
            moment::parse(time, near).is_ok_and(|time| match occurrence {
                Occurrence::LastUntil(_) => time <= near,
                Occurrence::FirstAfter(_) => time > near,
            })
        };
        match &dated {
            Ok(time) if !fits(time) => {}
            Err(MomentError::ClockChange(one, other)) if !fits(one) && !fits(other) => {}
            Err(MomentError::Date(_) | MomentError::Duration(_)) => break,
            _ => return Ok(dated?),
        }
    }
    Err(MomentError::Date(text.to_owned()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_berlin(now: &str, since: &str, until: &str) -> anyhow::Result<String> {
        let now = humantime::parse_rfc3339(now).unwrap();
        let ends = read_at(now, Some(since), Some(until), Some("CET-1CEST,M3.5.0,M10.5.0/3"))?;
        Ok(ends.map(Option::unwrap).join(" "))
    }

    #[test]
    fn time_of_day_is_the_last_one_and_the_end_follows_the_start() {
        for (since, until, expected) in [
            ("3:12", "04:00", "2026-01-31T03:12:00+01:00 2026-01-31T04:00:00+01:00"),
            ("23:00", "01:00:30", "2026-01-30T23:00:00+01:00 2026-01-31T01:00:30+01:00"),
            ("2025-07-01 03:00", "04:00", "2025-07-01T03:00:00+02:00 2025-07-01T04:00:00+02:00"),
            ("2h", "02:00 UTC", "2h 2026-01-31T02:00 UTC"),
            ("2:00 UTC", "09:00 UTC", "2026-01-31T02:00 UTC 2026-01-31T09:00 UTC"),
            ("2025-12-30 03:00 UTC", "04:00 UTC", "2025-12-30 03:00 UTC 2025-12-30T04:00 UTC"),
            ("23:00 -1000", "00:10 +1400", "2026-01-29T23:00 -1000 2026-01-31T00:10 +1400"),
            // The clock change of the day before does not matter.
            ("2025-03-30 12:00", "02:30", "2025-03-30T12:00:00+02:00 2025-03-31T02:30:00+02:00"),
        ] {
            assert_eq!(in_berlin("2026-01-31T02:30:00Z", since, until).unwrap(), expected);
        }
    }

    #[test]
    fn empty_period_is_refused_only_on_request() {
        for (since, until) in [("2026-01-31", "2026-01-31"), ("1h", "2h")] {
            let since = Some(since);
            let until = Some(until);
            let zone = Some("+05:30");
            read(since, until, zone).unwrap();
            let error = read_nonempty(since, until, zone).unwrap_err();
            assert!(error.to_string().contains("before --until"), "{error}");
        }
    }

    #[test]
    fn planned_time_of_day_is_the_next_one() {
        let now = SystemTime::now();
        let start = planned_start("22:00", Some("+05:30")).unwrap();
        assert!(start.ends_with("T22:00:00+05:30"), "{start}");
        let ahead = moment::parse(&start, now).unwrap().duration_since(now);
        assert!(ahead.unwrap().as_secs() < 25 * 3_600, "{start}");
    }

    #[test]
    fn invalid_and_skipped_times_are_refused() {
        for since in ["25:00", "03:60", "03:", "02:30"] {
            assert!(in_berlin("2026-03-29T12:00:00Z", since, "1h").is_err(), "{since}");
        }
    }
}
