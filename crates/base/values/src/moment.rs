//! Moments as people write them: `2h` for two hours ago, or a date with an optional time of day and UTC offset.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use heartprobe_time::calendar::{CalendarError, time_zone};
use jiff::{
    SignedDuration,
    civil::{self, DateTime, Time},
    fmt::temporal::Pieces,
    tz::{AmbiguousOffset, Offset, TimeZone},
};

use super::duration::{self, DurationError};

const EXAMPLES: &str = "2026-01-31, 2026-01-31 03:00 or, as in RFC 3339, 2026-01-31T03:00:00Z";

const DAY: Duration = Duration::from_hours(24);

/// Why a text is not a valid moment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MomentError {
    /// The text is neither a date nor a duration.
    #[error("{0}; or a time such as {EXAMPLES}")]
    Duration(DurationError),
    /// The text looks like a date, but is invalid.
    #[error("invalid date or time {0:?}: expected one such as {EXAMPLES}")]
    Date(String),
    /// The duration reaches too far into the past.
    #[error("{0:?} ago is too long ago")]
    TooEarly(String),
    /// The duration reaches too far into the future.
    #[error("{0:?} is too far ahead")]
    TooLate(String),
    /// The time is ambiguous. These are its two readings.
    #[error("the clock change on that day skips or repeats this time: write {0} or {1}")]
    ClockChange(String, String),
    /// The variable `TZ` has this unknown value.
    #[error(
        "unknown time zone TZ={0}: correct it, or add an offset as in 2026-01-31T03:00:00+01:00"
    )]
    LocalZone(String),
    /// The time zone that was asked for is unknown.
    #[error(transparent)]
    Zone(#[from] CalendarError),
}

impl From<MomentError> for String {
    fn from(error: MomentError) -> Self {
        error.to_string()
    }
}

/// Parses a moment in the past, relative to `now`. A date without an offset is in UTC. A time of day needs an offset, and means its
/// most recent occurrence.
pub fn parse(text: &str, now: SystemTime) -> Result<SystemTime, MomentError> {
    if let Some(time) = last_time_of_day(text, now) {
        return Ok(time);
    }
    if let Some(date) = parse_date(text)? {
        // Nothing was recorded before the epoch.
        return Ok(UNIX_EPOCH + Duration::try_from(since_epoch(&date)).unwrap_or_default());
    }
    let ago = duration::parse(text).map_err(MomentError::Duration)?;
    let moment = now.checked_sub(ago);
    moment.ok_or_else(|| MomentError::TooEarly(text.into()))
}

/// Parses like [`parse`], but a duration counts forwards from `now`, and a time of day means its next occurrence.
pub fn parse_future(text: &str, now: SystemTime) -> Result<SystemTime, MomentError> {
    if let Some(time) = last_time_of_day(text, now) {
        return Ok(time + DAY);
    }
    let moment = parse(text, now)?;
    let ahead = now.duration_since(moment).ok().filter(|_| parse_date(text) == Ok(None));
    ahead
        .map_or(Some(moment), |ahead| now.checked_add(ahead))
        .ok_or_else(|| MomentError::TooLate(text.into()))
}

/// Validates a moment from the command line, and adds the local offset to a date that has none, because the monitor may be in another
/// time zone. A relative time such as `2h` stays relative, so the two clocks need not agree.
pub fn with_local_offset(text: &str) -> Result<String, MomentError> {
    with_offset(text, || {
        match (TimeZone::try_system(), std::env::var_os("TZ")) {
            (Ok(zone), _) => Ok(zone),
            // As in the C library, for containers without /etc/localtime.
            (Err(_), None) => Ok(TimeZone::UTC),
            (Err(_), Some(name)) => Err(MomentError::LocalZone(name.display().to_string())),
        }
    })
}

/// Works like [`with_local_offset`], but uses the named time zone if one is given.
pub fn in_zone(text: &str, zone: Option<&str>) -> Result<String, MomentError> {
    match zone {
        Some(_) => with_offset(text, || Ok(time_zone(zone)?)),
        None => with_local_offset(text),
    }
}

fn with_offset(
    text: &str,
    zone: impl FnOnce() -> Result<TimeZone, MomentError>,
) -> Result<String, MomentError> {
    parse(text, SystemTime::now())?;
    let Ok(Some(date)) = parse_date(text) else {
        return Ok(text.to_owned());
    };
    if date.offset().is_some() {
        return Ok(text.to_owned());
    }
    let time = wall_time(&date);
    let at = |offset: Offset| {
        let sign = if offset.is_negative() { '-' } else { '+' };
        let minutes = offset.seconds().abs() / 60;
        format!("{time}{sign}{:02}:{:02}", minutes / 60, minutes % 60)
    };
    match zone()?.to_ambiguous_timestamp(time).offset() {
        AmbiguousOffset::Unambiguous { offset } => Ok(at(offset)),
        // Some zones change their clocks at midnight. A date without a time is unambiguous all the same.
        AmbiguousOffset::Gap { before, .. } | AmbiguousOffset::Fold { before, .. }
            if date.time().is_none() =>
        {
            Ok(at(before))
        }
        AmbiguousOffset::Gap { before, after } | AmbiguousOffset::Fold { before, after } => {
            Err(MomentError::ClockChange(at(before), at(after)))
        }
    }
}

/// Reads a date; `None` if the text does not look like one.
fn parse_date(text: &str) -> Result<Option<Pieces<'static>>, MomentError> {
    let text = text.trim();
    let after_number = text.trim_start_matches(|c: char| c.is_ascii_digit());
    if after_number == text || !after_number.starts_with(['-', '/', ':']) {
        return Ok(None);
    }
    match Pieces::parse(&join_offset(text)) {
        Ok(date) if date.time_zone_annotation().is_none() => Ok(Some(date.into_owned())),
        _ => Err(MomentError::Date(text.into())),
    }
}

/// Writes `22:00 UTC` as `22:00Z`, and `22:00 +0100` as `22:00+0100`.
fn join_offset(text: &str) -> String {
    let text = text.trim();
    let (time, offset) = text.rsplit_once(' ').unwrap_or((text, ""));
    let offset = match &*offset.to_ascii_uppercase() {
        "UTC" | "GMT" | "Z" => "Z",
        _ if offset.starts_with(['+', '-']) => offset,
        _ => return text.to_owned(),
    };
    let midnight = if time.contains(':') { "" } else { "T00:00" };
    format!("{}{midnight}{offset}", time.trim_end())
}

/// Parses a time of day with an offset, and returns its most recent occurrence.
fn last_time_of_day(text: &str, now: SystemTime) -> Option<SystemTime> {
    let first = format!("1970-01-01T{}", join_offset(text));
    let first = parse_date(&first).ok()??;
    // `2026-01` would be 20:26 at an offset of one hour.
    first.offset().filter(|_| text.trim().find(':') == Some(2))?;
    let now = now.duration_since(UNIX_EPOCH).ok()?.as_secs();
    let ago =
        (now.cast_signed() - since_epoch(&first).as_secs()).rem_euclid(DAY.as_secs().cast_signed());
    Some(UNIX_EPOCH + Duration::from_secs(now.saturating_sub(ago.cast_unsigned())))
}

fn since_epoch(date: &Pieces<'_>) -> SignedDuration {
    let offset = date.to_numeric_offset().unwrap_or(Offset::UTC);
    let epoch = civil::date(1970, 1, 1).at(0, 0, 0, 0);
    wall_time(date).duration_since(epoch) - offset.duration_since(Offset::UTC)
}

fn wall_time(date: &Pieces<'_>) -> DateTime {
    date.date().to_datetime(date.time().unwrap_or(Time::midnight()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_relative_or_in_utc() {
        let now = UNIX_EPOCH + Duration::from_hours(24);
        let at = |text| parse(text, now).map(|moment| moment.duration_since(UNIX_EPOCH).unwrap());
        assert_eq!(at("2h"), Ok(Duration::from_hours(22)));
        for text in [
            "1970-01-01T03:00:00Z",
            "1970-01-01 03:00:00",
            "1970-01-01 03:00",
            "1970-01-01T03:00:00.000Z",
            "1970-01-01T04:30:00+01:30",
            "1970-01-01T04:30:00+0130",
            "1970-01-01T01:00:00-02:00",
            "1970-01-01 03:00 UTC",
            "1970-01-01 03:00:00  gmt",
            "1970-01-01 04:00 +0100",
            "1970-01-01 01:00 -02:00",
            "1970-01-01 -0300",
            "03:00 UTC",
            "04:00 +0100",
        ] {
            assert_eq!(at(text), Ok(Duration::from_hours(3)), "{text}");
        }
        assert_eq!(at("1970-01-03"), Ok(Duration::from_hours(48)));
        assert_eq!(at("0001-01-01"), Ok(Duration::ZERO));
        assert!(at("9999-12-31T23:59:59-12:00").is_ok());
        for text in [
            "yesterday",
            "30M",
            "2026-02-30",
            "01/02/2026",
            "22:00",
            "2026-01",
            "25:00 UTC",
            "2026-01-31 22:00 CET",
            "2026-01-31 22:00 UTC+1",
            "2026-01-31T22:00Z +0100",
            "25.12.2026",
        ] {
            assert!(at(text).unwrap_err().to_string().contains("RFC 3339"), "{text}");
        }
        assert!(at("500000000000years").is_err());
    }

    #[test]
    fn time_of_day_in_the_future_is_the_next_one() {
        let hour = |hour| UNIX_EPOCH + Duration::from_hours(hour);
        assert_eq!(
            ["22:00 UTC", "22:00 +0100", "10:00 UTC", "00:00 +0100"]
                .map(|text| parse_future(text, hour(36))),
            [46, 45, 58, 47].map(|expected| Ok(hour(expected)))
        );
    }

    #[test]
    fn dates_without_an_offset_get_the_local_one() {
        let in_zone = |zone, text| with_offset(text, || Ok(TimeZone::posix(zone).unwrap()));
        let berlin = |text| in_zone("CET-1CEST,M3.5.0,M10.5.0/3", text);
        for (text, sent) in [
            ("2026-12-25 22:00:00", "2026-12-25T22:00:00+01:00"),
            ("2026-07-01", "2026-07-01T00:00:00+02:00"),
            ("2026-12-25T22:00:00Z", "2026-12-25T22:00:00Z"),
            ("2026-12-25 22:00 UTC", "2026-12-25 22:00 UTC"),
            ("22:00 +0100", "22:00 +0100"),
            ("2h", "2h"),
        ] {
            assert_eq!(berlin(text).as_deref(), Ok(sent));
        }
        for text in ["2026-03-29 02:30", "2026-10-25 02:30"] {
            let error = berlin(text).unwrap_err().to_string();
            assert!(
                error.contains("02:30:00+01:00") && error.contains("02:30:00+02:00"),
                "{error}"
            );
        }
        let havana = in_zone("CST5CDT,M3.2.0/0,M11.1.0/1", "2026-03-08");
        assert_eq!(havana.as_deref(), Ok("2026-03-08T00:00:00-05:00"));
    }
}
