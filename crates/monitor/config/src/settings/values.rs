//! Reads the value of each kind of setting.

use std::{net::IpAddr, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_fleet::Probe;
use heartprobe_verdicts::mass_failure::MassFailureMode;
use heartprobe_yaml::{
    Node, Value, duration,
    interfaces::read_interface,
    problem::{Path, Problems},
    section::{number, percent, text, word},
};

use crate::services::{Named, read_list};

pub(super) const INTERVALS: RangeInclusive<Duration> =
    Duration::from_millis(10)..=Duration::from_hours(1);
/// The receiver counts nanoseconds in 32 bits: just over 4 s.
pub(super) const TIMEOUTS: RangeInclusive<Duration> =
    Duration::from_millis(1)..=Duration::from_secs(4);
pub(super) const LATES: RangeInclusive<Duration> =
    Duration::from_micros(1)..=Duration::from_secs(4);

/// A function that reads a value, or adds a problem.
pub(super) trait Reader<T>: Fn(&Node, &Path<'_>, &mut Problems) -> Option<T> {}

impl<T, F: Fn(&Node, &Path<'_>, &mut Problems) -> Option<T>> Reader<T> for F {}

pub(super) fn time(range: RangeInclusive<Duration>) -> impl Reader<Duration> {
    move |node, path, problems| duration::read_in(node, path, &range, problems)
}

pub(super) fn words<T: Copy>(words: &[(&'static str, T)]) -> impl Reader<T> {
    move |node, path, problems| word(node, path, words, problems)
}

pub(super) fn probe(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<Probe> {
    if text(node, path, problems)?.eq_ignore_ascii_case("https") {
        let advice = "unknown value \"https\"; write probe: http, with https:// targets or http: {scheme: https}";
        problems.add(node.place, path, advice);
        return None;
    }
    word(node, path, Probe::WORDS, problems)
}

pub(super) fn count(range: RangeInclusive<u32>) -> impl Reader<u32> {
    count_because(range, "")
}

/// `why` follows the range in the message about a count that is too low.
fn count_because(range: RangeInclusive<u32>, why: &str) -> impl Reader<u32> {
    move |node, path, problems| {
        let count = number(node, path, problems)?;
        if !range.contains(&count) {
            let (least, most) = (range.start(), range.end());
            let why = if count < *least { why } else { "" };
            problems.add(
                node.place,
                path,
                format!("{count} is out of range: expected {least} to {most}{why}"),
            );
            return None;
        }
        Some(count)
    }
}

/// Also accepts `off`, which is `None`.
pub(super) fn or_off<T>(read: impl Reader<T>) -> impl Reader<Option<T>> {
    move |node, path, problems| match &node.value {
        Value::Text(text) if matches!(&**text, "off" | "false") => Some(None),
        _ => read(node, path, problems).map(Some),
    }
}

pub(super) fn critical_after(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<u32> {
    count_because(2..=100, ", since one missed ping never changes a verdict")(node, path, problems)
}

pub(super) fn hundredths_of_percent(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<u16> {
    let written = text(node, path, problems)?;
    let share = written.strip_suffix('%').and_then(|number| {
        let plain = number.bytes().all(|c| c.is_ascii_digit() || c == b'.');
        let number: f64 = number.parse().ok().filter(|_| plain)?;
        (number <= 100.0).then(|| (number * 100.0).round() as u16)
    });
    if share.is_none() {
        problems.add(
            node.place,
            path,
            format!("invalid percentage {written:?}: expected 0% to 100%"),
        );
    }
    share
}

#[expect(clippy::unnecessary_wraps, reason = "it is a reader")]
pub(super) fn services(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<Arc<[Named]>> {
    Some(read_list(node, path, problems))
}

#[expect(clippy::unnecessary_wraps, reason = "it is a reader")]
pub(super) fn parents(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<Arc<[crate::parents::Parent]>> {
    Some(crate::parents::read(node, path, problems))
}

pub(super) fn mass_failure(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<MassFailureMode> {
    let modes = [
        ("tell", MassFailureMode::Tell),
        ("hold", MassFailureMode::Hold),
        ("off", MassFailureMode::Off),
    ];
    let mode = or_off(words(&modes))(node, path, problems)?;
    Some(mode.unwrap_or(MassFailureMode::Off))
}

pub(super) fn source_address(
    node: &Node,
    path: &Path<'_>,
    problems: &mut Problems,
) -> Option<IpAddr> {
    let written = text(node, path, problems)?;
    let what = || {
        format!(
            "invalid address {written:?}: expected one of this machine, as ip address lists them"
        )
    };
    let source = written
        .parse()
        .map_err(|_| what())
        .and_then(|ip| heartprobe_values::address::usable(ip).map_err(String::from));
    source
        .map_err(|what| problems.add(node.place, path, what))
        .ok()
}

pub(super) fn interface(node: &Node, path: &Path<'_>, problems: &mut Problems) -> Option<Arc<str>> {
    read_interface(node, path, problems).map(Arc::from)
}

pub(super) fn percentage(least: u8) -> impl Reader<u8> {
    move |node, path, problems| percent(node, path, least, problems)
}
