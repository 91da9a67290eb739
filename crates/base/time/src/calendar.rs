//! Time zones, months and cron expressions. Times are in ms since the Unix epoch.

use std::{env, fmt, fs, ops::Range};

use croner::{
    Cron, JobType,
    parser::{CronParser, FixedTimeRule, Year},
};
pub use jiff::tz::TimeZone;
use jiff::{
    Timestamp, ToSpan as _, ZonedDateTime,
    civil::Date,
    fmt::temporal::{DateTimeParser, DateTimePrinter},
};

/// An invalid time zone, month or cron expression. Each variant holds the text as written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CalendarError {
    /// The time zone is unknown.
    #[error(
        "unknown time zone {0:?}: expected one such as Europe/Berlin, UTC or +01:00; names need the package tzdata"
    )]
    UnknownZone(String),
    /// The text is not a valid month.
    #[error("invalid month {0:?}: expected one such as 2026-11")]
    InvalidMonth(String),
    /// The cron expression is invalid for this reason.
    #[error(
        "invalid cron expression {0:?}: {1}; expected MINUTE HOUR DAY MONTH WEEKDAY, such as \"30 2 * * *\""
    )]
    InvalidCron(String, String),
}

impl From<CalendarError> for String {
    fn from(error: CalendarError) -> Self {
        error.to_string()
    }
}

/// Returns the time zone with this name, offset (`+01:00`) or POSIX rule (`CET-1CEST,M3.5.0,M10.5.0/3`). `None` selects this machine's
/// zone.
///
/// # Errors
/// If the name is unknown.
pub fn time_zone(name: Option<&str>) -> Result<TimeZone, CalendarError> {
    let zone = match name {
        None => return Ok(TimeZone::try_system().unwrap_or(TimeZone::UTC)),
        Some(name) if name.eq_ignore_ascii_case("UTC") => return Ok(TimeZone::UTC),
        // A POSIX zone without dates is refused: `UTC+1` would be an hour behind UTC, which nobody means.
        Some(name) if name.contains(',') => TimeZone::posix(name),
        Some(name) if name.starts_with(['+', '-']) => DateTimeParser::new().parse_time_zone(name),
        Some(name) => TimeZone::get(name),
    };
    zone.ok()
        .filter(|zone| !zone.is_unknown())
        .ok_or_else(|| CalendarError::UnknownZone(name.unwrap_or_default().into()))
}

/// Returns this machine's zone as text that [`time_zone`] can parse on another machine. An unknown `TZ` is passed on unchanged, so
/// that the other machine rejects it.
pub fn local_zone() -> Option<String> {
    let variable = env::var("TZ").ok();
    let Ok(zone) = TimeZone::try_system() else {
        return variable.or_else(|| Some("UTC".to_owned()));
    };
    zone_text(&zone).or_else(|| {
        // A copy of a zone file, as in containers, has no name.
        let file = variable.as_deref().unwrap_or("/etc/localtime");
        zone_text(&current_rule(&fs::read(file.trim_start_matches(':')).ok()?)?)
    })
}

/// Returns the POSIX zone that ends a zone file (RFC 9636, section 3.3).
fn current_rule(file: &[u8]) -> Option<TimeZone> {
    let footer = file.rsplit(|&byte| byte == b'\n').nth(1)?;
    TimeZone::posix(str::from_utf8(footer).ok()?).ok()
}

/// Returns the text that [`time_zone`] parses into this zone; `None` for a zone file without a name.
pub fn zone_text(zone: &TimeZone) -> Option<String> {
    let print = |zone: &TimeZone| DateTimePrinter::new().time_zone_to_string(zone).ok();
    let text = print(zone)?;
    if zone.iana_name().is_some() || text.contains(',') {
        return Some(text);
    }
    print(&TimeZone::fixed(zone.to_offset(Timestamp::UNIX_EPOCH)))
}

/// Returns the name of a zone for display.
pub fn zone_name(zone: &TimeZone) -> String {
    zone_text(zone).unwrap_or_else(|| "local time".to_owned())
}

fn zoned(time: u64, zone: &TimeZone) -> ZonedDateTime {
    let time = i64::try_from(time).ok().and_then(|time| Timestamp::from_millisecond(time).ok());
    time.unwrap_or(Timestamp::MAX).to_zoned_datetime(zone.clone())
}

fn millis(time: &ZonedDateTime) -> u64 {
    time.timestamp().as_millisecond().max(0) as u64
}

/// Writes a time in a zone, in the format of `strftime`.
pub fn format(time: u64, zone: &TimeZone, format: &str) -> String {
    zoned(time, zone).strftime(format).to_string()
}

/// Returns the beginning and the end of a month such as `2026-11`.
///
/// # Errors
/// If the text is not a valid month.
pub fn month(text: &str, zone: &TimeZone) -> Result<Range<u64>, CalendarError> {
    let bounds = || {
        let first: Date = format!("{text}-01").parse().ok()?;
        let [start, end] = [first, first.checked_add(1.month()).ok()?]
            .map(|day| day.to_zoned_datetime(zone.clone()).ok());
        Some(millis(&start?)..millis(&end?))
    };
    bounds().ok_or_else(|| CalendarError::InvalidMonth(text.into()))
}

/// The times at which a cron expression matches in a zone.
///
/// Daylight saving is handled as in Vixie cron: a fixed time that the change skips fires right after the change, and a repeated time
/// fires once. Expressions whose hour or minute begins with `*` follow the wall clock.
#[derive(Clone, Debug)]
pub struct Recurrence {
    text: String,
    cron: Box<Cron>,
    zone: TimeZone,
}

impl Recurrence {
    /// Reads five fields, six with seconds first, or a nickname such as `@daily`.
    ///
    /// # Errors
    /// If it is invalid, or never matches.
    pub fn parse(text: &str, zone: TimeZone) -> Result<Self, CalendarError> {
        let fields: Vec<_> = text.split_whitespace().collect();
        let invalid = |why| CalendarError::InvalidCron(fields.join(" "), why);
        let text = with_ranges(&fields);
        let cron = parser(&text).parse(&text).map_err(|_| invalid(describe_error(&fields)))?;
        let recurrence = Self { text, cron: cron.into(), zone };
        recurrence.after(0).ok_or_else(|| invalid("it never matches".to_owned()))?;
        Ok(recurrence)
    }

    /// Formats the next three matches after `now` for display.
    pub fn next_times(&self, now: u64) -> String {
        let times = std::iter::successors(self.after(now), |&time| self.after(time));
        let times = times.take(3).map(|time| format(time, self.zone(), "%a %Y-%m-%d %H:%M %Z"));
        times.collect::<Vec<_>>().join(", ")
    }

    /// Returns the first match after a time.
    pub fn after(&self, time: u64) -> Option<u64> {
        let next = self.cron.find_next_occurrence(&zoned(time - time % 1_000, &self.zone), false);
        next.ok().as_ref().map(millis)
    }

    /// Returns whether the expression names fixed times of day, which cron does not repeat when the clock goes back.
    pub fn is_fixed_time(&self) -> bool {
        self.cron.determine_job_type() == JobType::FixedTime
    }

    /// Returns the expression.
    pub fn expression(&self) -> &str {
        &self.text
    }

    /// Returns the zone.
    pub const fn zone(&self) -> &TimeZone {
        &self.zone
    }
}

/// Returns the name and the highest value of each field; `None` if their number is wrong.
fn field_kinds(count: usize) -> Option<&'static [(&'static str, u8)]> {
    const KINDS: &[(&str, u8)] =
        &[("second", 59), ("minute", 59), ("hour", 23), ("day", 31), ("month", 12), ("weekday", 7)];
    match count {
        5 => Some(&KINDS[1..]),
        6 => Some(KINDS),
        _ => None,
    }
}

/// Joins the fields, and writes each `N/STEP` as a range to the field's end. Every cron reads that
/// form, and so do the other monitors, which get the expressions of windows.
fn with_ranges(fields: &[&str]) -> String {
    let Some(kinds) = field_kinds(fields.len()) else {
        return fields.join(" ");
    };
    let fields = fields.iter().zip(kinds).map(|(field, (_, last))| {
        let items = field.split(',').map(|item| match item.split_once('/') {
            Some((first, step)) if first.parse::<u8>().is_ok() => format!("{first}-{last}/{step}"),
            _ => item.to_owned(),
        });
        items.collect::<Vec<_>>().join(",")
    });
    fields.collect::<Vec<_>>().join(" ")
}

/// Says what is wrong with an expression. The parser's errors do not name the field.
fn describe_error(fields: &[&str]) -> String {
    let Some(kinds) = field_kinds(fields.len()) else {
        let is_nickname = fields.first().is_some_and(|first| first.starts_with('@'));
        return if is_nickname { "unknown nickname" } else { "wrong number of fields" }.to_owned();
    };
    for (at, (name, _)) in kinds.iter().enumerate() {
        let mut alone = vec!["*"; fields.len()];
        alone[at] = fields[at];
        let text = with_ranges(&alone);
        if parser(&text).parse(&text).is_err() {
            return format!("the {name} {:?} is unknown or out of range", fields[at]);
        }
    }
    "its fields do not fit together".to_owned()
}

/// Returns a parser that reads an expression as Vixie cron does. Vixie cron treats exactly the fields that begin with `*` as
/// wildcards; croner's defaults differ.
fn parser(text: &str) -> CronParser {
    let parser = CronParser::builder().year(Year::Disallowed);
    let is_wildcard: Vec<_> = text.split(' ').map(|field| field.starts_with(['*', '?'])).collect();
    match &is_wildcard[..] {
        [time @ .., day, _month, weekday] if !time.contains(&true) => {
            parser.dom_and_dow(*day || *weekday).fixed_time_rule(FixedTimeRule::All)
        }
        [.., day, _month, weekday] => {
            parser.dom_and_dow(*day || *weekday).fixed_time_rule(FixedTimeRule::NoWildcard)
        }
        _nickname => parser.fixed_time_rule(FixedTimeRule::NoWildcard),
    }
    .build()
}

impl PartialEq for Recurrence {
    fn eq(&self, other: &Self) -> bool {
        (&self.text, &self.zone) == (&other.text, &other.zone)
    }
}

impl Eq for Recurrence {}

impl fmt::Display for Recurrence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.text, zone_name(&self.zone))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Central Europe, without a need for tzdata.
    fn berlin() -> TimeZone {
        TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap()
    }

    fn next_three(cron: &str, after: &str) -> String {
        let recurrence = Recurrence::parse(cron, berlin()).unwrap();
        let first = recurrence.after(after.parse::<Timestamp>().unwrap().as_millisecond() as u64);
        let times = std::iter::successors(first, |&time| recurrence.after(time)).take(3);
        times.map(|time| format(time, &berlin(), "%d %H:%M %Z")).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn daylight_saving_is_handled_as_by_cron() {
        let spring = "2026-03-29T00:00:00Z";
        let autumn = "2026-10-24T23:59:00Z";
        for (cron, after, expected) in [
            ("30 2 * * *", spring, "29 03:00 CEST, 30 02:30 CEST, 31 02:30 CEST"),
            ("30 2,14 * * *", spring, "29 03:00 CEST, 29 14:30 CEST, 30 02:30 CEST"),
            ("30 * * * *", spring, "29 01:30 CET, 29 03:30 CEST, 29 04:30 CEST"),
            ("30 2 * * *", autumn, "25 02:30 CEST, 26 02:30 CET, 27 02:30 CET"),
            ("30 * * * *", autumn, "25 02:30 CEST, 25 02:30 CET, 25 03:30 CET"),
            // Only a leading `*` makes a field follow the clock.
            ("0 0-23/2 * * *", autumn, "25 02:00 CEST, 25 04:00 CET, 25 06:00 CET"),
            ("0 */2 * * *", autumn, "25 02:00 CEST, 25 02:00 CET, 25 04:00 CET"),
            ("0 0-23/2 * * *", spring, "29 03:00 CEST, 29 04:00 CEST, 29 06:00 CEST"),
            ("0 */2 * * *", spring, "29 04:00 CEST, 29 06:00 CEST, 29 08:00 CEST"),
            ("0-59/30 2 * * *", autumn, "25 02:00 CEST, 25 02:30 CEST, 26 02:00 CET"),
            ("*/30 2 * * *", autumn, "25 02:00 CEST, 25 02:30 CEST, 25 02:00 CET"),
            ("@hourly", autumn, "25 02:00 CEST, 25 02:00 CET, 25 03:00 CET"),
        ] {
            assert_eq!(next_three(cron, after), expected, "{cron}");
        }
    }

    #[test]
    fn expressions_of_crontabs_are_understood() {
        for (cron, expected) in [
            ("@midnight", "02 00:00 CET, 03 00:00 CET, 04 00:00 CET"),
            ("0\t4  * * sun", "04 04:00 CET, 11 04:00 CET, 18 04:00 CET"),
            ("0 4 * * 7", "04 04:00 CET, 11 04:00 CET, 18 04:00 CET"),
            // Day and weekday are alternatives.
            ("0 4 6 * 0", "04 04:00 CET, 06 04:00 CET, 11 04:00 CET"),
            ("0 4 1-31/2 * 1", "03 04:00 CET, 05 04:00 CET, 07 04:00 CET"),
            // Both must match if either begins with `*`: Mondays that are odd days, and first Sundays.
            ("0 4 */2 * 1", "05 04:00 CET, 19 04:00 CET, 09 04:00 CET"),
            ("0 4 1-7 * */7", "04 04:00 CET, 01 04:00 CET, 01 04:00 CET"),
            ("0 0 4 */2 * 1", "05 04:00 CET, 19 04:00 CET, 09 04:00 CET"),
            ("0 0 31 * *", "31 00:00 CET, 31 00:00 CEST, 31 00:00 CEST"),
        ] {
            assert_eq!(next_three(cron, "2026-01-01T12:00:00.5Z"), expected, "{cron}");
        }
        for wrong in ["", "@reboot", "0 2 * *", "61 2 * * *", "0 2 30 2 *", "0 2 * * * backup.sh"] {
            let error = Recurrence::parse(wrong, TimeZone::UTC).unwrap_err();
            assert!(error.to_string().starts_with("invalid cron expression"), "{wrong}: {error}");
        }
    }

    #[test]
    fn step_from_a_number_runs_to_the_end_of_its_field() {
        for (cron, expected) in [
            ("0/5 * * * *", "01 13:05 CET, 01 13:10 CET, 01 13:15 CET"),
            ("0 0/6 * * *", "01 18:00 CET, 02 00:00 CET, 02 06:00 CET"),
            ("5/25 * * * *", "01 13:05 CET, 01 13:30 CET, 01 13:55 CET"),
            ("0 0 4 2,29/2 * ?", "02 04:00 CET, 29 04:00 CET, 31 04:00 CET"),
        ] {
            assert_eq!(next_three(cron, "2026-01-01T12:00:00.5Z"), expected, "{cron}");
        }
    }

    #[test]
    fn error_names_the_field() {
        for (cron, why) in [
            ("61 2 * * *", "the minute \"61\" is"),
            ("75/5 2 * * *", "the minute \"75/5\" is"),
            ("0 0 24 * * *", "the hour \"24\" is"),
            ("0 2 * * someday", "the weekday \"someday\" is"),
            ("@reboot", "unknown nickname"),
            ("0 2 * *", "wrong number of fields"),
        ] {
            let error = Recurrence::parse(cron, TimeZone::UTC).unwrap_err().to_string();
            assert!(error.contains(why), "{error}");
        }
    }

    #[test]
    fn zone_without_a_name_reaches_another_machine() {
        for (posix, text, noon) in [
            ("CET-1CEST,M3.5.0,M10.5.0/3", "CET-1CEST,M3.5.0,M10.5.0/3", "13:00"),
            ("IST-5:30", "+05:30", "17:30"),
            ("UTC+1", "-01:00", "11:00"),
            ("UTC0", "UTC", "12:00"),
        ] {
            let file = format!("TZif2\0\n\0\n{posix}\n");
            let zone = current_rule(file.as_bytes()).unwrap();
            assert_eq!(zone_text(&zone).as_deref(), Some(text));
            assert_eq!(format(12 * 3_600_000, &time_zone(Some(text)).unwrap(), "%H:%M"), noon);
        }
        for wrong in ["UTC+1", "CET-1CEST,M13", "+1x"] {
            assert!(time_zone(Some(wrong)).is_err(), "{wrong}");
        }
    }

    #[test]
    fn month_has_the_hours_of_its_zone() {
        let hours = |text| month(text, &berlin()).map(|time| (time.end - time.start) / 3_600_000);
        assert_eq!(["2026-03", "2026-10", "2028-02"].map(hours), [Ok(743), Ok(745), Ok(696)]);
        assert!(
            ["2026-13", "2026", "2026-11-01", "9999-12"].iter().all(|text| hours(text).is_err())
        );
    }

    proptest! {
        #[test]
        fn any_expression_is_read_without_panic(text in "([-0-9*/,L#W?@ä]{1,4} ){4,6}", time: u64) {
            if let Ok(recurrence) = Recurrence::parse(&text, berlin()) {
                prop_assert!(recurrence.after(time).is_none_or(|next| next > time));
            }
        }
    }
}
