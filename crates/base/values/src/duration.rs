//! Durations as people write them: `5s`, `250ms`, `1m30s`.

use std::time::Duration;

use super::did_you_mean;

/// The units that are suggested; humantime knows more.
const UNITS: [&str; 10] = ["ms", "s", "m", "h", "us", "sec", "min", "seconds", "minutes", "hours"];

/// Why a text is not a valid duration. The first field of each variant is the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DurationError {
    /// `M` could mean minutes or months.
    #[error("ambiguous unit \"M\" in {0:?}: write m for minutes, or months")]
    AmbiguousUnit(String),
    /// This number has no unit.
    #[error("missing unit in {0:?}: write {1}s or {1}ms")]
    MissingUnit(String, String),
    /// This unit is unknown, but resembles a known one.
    #[error("unknown unit {1:?} in {0:?}; did you mean {2}?")]
    MisspeltUnit(String, String, &'static str),
    /// This unit is unknown.
    #[error("unknown unit {1:?} in {0:?}; expected ms, s, m or h")]
    UnknownUnit(String, String),
    /// The duration cannot be represented.
    #[error("{0:?} is too large, or finer than a nanosecond")]
    OutOfRange(String),
    /// Any other mistake.
    #[error("invalid duration {0:?}: expected one like 5s, 250ms or 1m30s")]
    Invalid(String),
}

impl From<DurationError> for String {
    fn from(error: DurationError) -> Self {
        error.to_string()
    }
}

/// Formats a duration in the syntax of the configuration.
pub fn show(duration: Duration) -> String {
    humantime::format_duration(duration).to_string().replace(' ', "")
}

/// Formats milliseconds in their largest units, for use in sentences: `20 min`, `3 h 5 min`.
pub fn rounded(millis: u64) -> String {
    let seconds = millis / 1_000;
    let two = |large: u64, unit: &str, small: u64, smaller: &str| match small {
        0 => format!("{large} {unit}"),
        _ => format!("{large} {unit} {small} {smaller}"),
    };
    match seconds {
        0 => format!("{millis} ms"),
        1..120 => format!("{seconds} s"),
        120..3_600 => format!("{} min", seconds / 60),
        3_600..172_800 => two(seconds / 3_600, "h", seconds / 60 % 60, "min"),
        _ => two(seconds / 86_400, "days", seconds / 3_600 % 24, "h"),
    }
}

/// Parses a duration.
pub fn parse(text: &str) -> Result<Duration, DurationError> {
    use humantime::DurationError as Error;
    // humantime reads it as months, but people often mean minutes.
    if text.split(|c: char| !c.is_alphabetic()).any(|unit| unit == "M") {
        return Err(DurationError::AmbiguousUnit(text.into()));
    }
    humantime::parse_duration(text).map_err(|error| match error {
        // `0` parses, so only other numbers come here.
        Error::UnknownUnit { unit, .. } if unit.is_empty() => {
            DurationError::MissingUnit(text.into(), text.trim().into())
        }
        Error::UnknownUnit { unit, .. } => match did_you_mean(&unit, UNITS) {
            Some(close) => DurationError::MisspeltUnit(text.into(), unit, close),
            None => DurationError::UnknownUnit(text.into(), unit),
        },
        Error::NumberOverflow => DurationError::OutOfRange(text.into()),
        _ => DurationError::Invalid(text.into()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn valid_durations_are_parsed() {
        assert_eq!(parse("5s"), Ok(Duration::from_secs(5)));
        assert_eq!(parse("1m30s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse("0.5s"), Ok(Duration::from_millis(500)));
        assert_eq!(show(Duration::from_secs(90)), "1m30s");
    }

    #[test]
    fn capital_m_is_refused() {
        for text in ["10M", "10 M", "1h30M", "1M30s", "0.5M"] {
            assert_eq!(parse(text), Err(DurationError::AmbiguousUnit(text.into())));
            assert!(parse(&text.replace('M', "months")).is_ok());
        }
    }

    #[test]
    fn invalid_durations_are_refused() {
        let says = |text| parse(text).unwrap_err().to_string();
        assert_eq!(says("5"), r#"missing unit in "5": write 5s or 5ms"#);
        assert_eq!(says("5S"), r#"unknown unit "S" in "5S"; did you mean s?"#);
        assert_eq!(says("5msc"), r#"unknown unit "msc" in "5msc"; did you mean ms?"#);
        assert_eq!(
            says("3 parsecs"),
            r#"unknown unit "parsecs" in "3 parsecs"; expected ms, s, m or h"#
        );
        assert_eq!(says("-5s"), r#"invalid duration "-5s": expected one like 5s, 250ms or 1m30s"#);
        assert_eq!(says(""), r#"invalid duration "": expected one like 5s, 250ms or 1m30s"#);
    }
}
