//! Reads the values of settings that [`Field`] has no method for.

use std::net::IpAddr;

use heartprobe_fleet::Probe;
use heartprobe_values::address;
use heartprobe_verdicts::mass_failure::MassFailureMode;
use heartprobe_yaml::{Field, Value};

/// The values of `history`.
pub(super) const HISTORY: [(&str, Option<bool>); 5] = [
    ("auto", None),
    ("on", Some(true)),
    ("true", Some(true)),
    ("off", Some(false)),
    ("false", Some(false)),
];

pub(super) fn probe(field: &Field<'_>) -> Option<Probe> {
    if field.text()?.eq_ignore_ascii_case("https") {
        return field.refuse("unknown value \"https\"; write probe: http, with https:// targets or http: {scheme: https}");
    }
    field.word(Probe::WORDS)
}

/// Reads `off` as `Some(None)`, and any other value with `read`.
#[expect(clippy::option_option, reason = "the outer option tells whether the key is set")]
pub(crate) fn or_off<T>(field: &Field<'_>, read: fn(&Field<'_>) -> Option<T>) -> Option<Option<T>> {
    match field.value()? {
        Value::Text(text) if matches!(&**text, "off" | "false") => Some(None),
        _ => read(field).map(Some),
    }
}

pub(super) fn critical_after(field: &Field<'_>) -> Option<u32> {
    match field.number::<u32>()? {
        count @ ..2 => field.refuse(format!(
            "{count} is out of range: expected 2 to 100, since one missed ping never changes a verdict"
        )),
        _ => field.number_in(2..=100),
    }
}

pub(super) fn hundredths_of_percent(field: &Field<'_>) -> Option<u16> {
    let text = field.text()?;
    let hundredths = text.strip_suffix('%').and_then(|number| {
        let plain = number.bytes().all(|c| c.is_ascii_digit() || c == b'.');
        let number: f64 = number.parse().ok().filter(|_| plain)?;
        (number <= 100.0).then(|| (number * 100.0).round() as u16)
    });
    hundredths.or_else(|| field.refuse(format!("invalid percentage {text:?}: expected 0% to 100%")))
}

pub(super) fn mass_failure(field: &Field<'_>) -> Option<MassFailureMode> {
    const MODES: [(&str, MassFailureMode); 3] = [
        ("tell", MassFailureMode::Tell),
        ("hold", MassFailureMode::Hold),
        ("off", MassFailureMode::Off),
    ];
    Some(or_off(field, |field| field.word(&MODES))?.unwrap_or(MassFailureMode::Off))
}

pub(super) fn source_address(field: &Field<'_>) -> Option<IpAddr> {
    let text = field.text()?;
    match text.parse() {
        Ok(ip) => field.accept(address::usable(ip)),
        Err(_) => field.refuse(format!(
            "invalid address {text:?}: expected one of this machine, as ip address lists them"
        )),
    }
}
