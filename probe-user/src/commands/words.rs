//! Wording that several commands share.

use heartprobe_incidents::text;
use heartprobe_live::action_reports::ActionEffect;
use jiff::{Timestamp, ZonedDateTime};

/// Returns a number with its noun, such as `1 group` or `2 groups`.
pub fn counted(count: usize, noun: &str) -> String {
    let plural = if count == 1 { "" } else { "s" };
    format!("{} {noun}{plural}", text::number(count as u32))
}

/// Writes a time of the API in local time, with its date unless that is today's.
pub fn local_time(time: &str) -> String {
    let now = ZonedDateTime::now();
    let time = time.parse::<Timestamp>().unwrap_or_default();
    let time = time.to_zoned_datetime(now.time_zone().clone());
    let format = if time.date() == now.date() { "%R" } else { "%F %R" };
    time.strftime(format).to_string()
}

/// Returns a sentence for each rule in effect.
pub fn effects(effects: &[ActionEffect]) -> impl Iterator<Item = String> {
    effects.iter().map(|effect| effect.sentence(local_time))
}

/// Formats seconds as milliseconds, without the unit.
pub fn millis(seconds: Option<f64>) -> String {
    match seconds.map(|seconds| seconds * 1e3) {
        None => "-".to_owned(),
        Some(long) if long >= 999.0 => format!("{long:.0}"),
        Some(millis) => format!("{millis:.3}"),
    }
}

/// Formats a jitter like [`millis`]. It comes from times with about four digits, so a longer round
/// trip leaves it fewer decimals.
pub fn jitter(seconds: Option<f64>, rtt: Option<f64>) -> String {
    let Some(seconds) = seconds else {
        return millis(None);
    };
    let longest = seconds.max(rtt.unwrap_or(0.0));
    let decimals = [0.01, 0.1, 1.0].iter().filter(|&&limit| longest < limit).count();
    format!("{:.decimals$}", seconds * 1e3)
}

/// Says how many replies came after the timeout.
pub fn overdue(count: u32) -> String {
    let noun = if count == 1 { "reply" } else { "replies" };
    format!("{} {noun} came after the timeout", text::number(count))
}

/// Formats a loss from 0 to 1. Only no loss is `0%`, and only total loss is `100%`.
pub fn loss(fraction: Option<f64>) -> String {
    match fraction.map(|fraction| fraction * 100.0) {
        None => "-".to_owned(),
        Some(..=0.0) => "0%".to_owned(),
        Some(..0.1) => "<0.1%".to_owned(),
        Some(100.0..) => "100%".to_owned(),
        Some(percent) => format!("{:.1}%", percent.min(99.9)),
    }
}

#[test]
fn jitter_has_only_known_digits() {
    let shown = [0.005, 0.021, 0.6, 2.0].map(|rtt| jitter(Some(0.001_234), Some(rtt)));
    assert_eq!(shown, ["1.234", "1.23", "1.2", "1"]);
}
