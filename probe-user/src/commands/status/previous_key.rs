//! The progress of a key rotation.

use heartprobe_web::api::summary::FleetSummary;
use serde_json::Value;

const MAX_NAMES: usize = 10;

/// Says who still signs with the previous key, if the monitor has one.
pub(super) fn line(fleet: &FleetSummary) -> Option<String> {
    let rotation = fleet.features.get("previous_key")?;
    let count = rotation["senders"].as_u64()?;
    let names = rotation["first"].as_array()?.iter().take(MAX_NAMES);
    let names: Vec<_> = names.filter_map(Value::as_str).collect();
    let more = count.saturating_sub(names.len() as u64);
    let names = names.join(", ");
    Some(match (count, more) {
        (0, _) => "no sender heard since the monitor started still uses the previous key\n".into(),
        (1, _) => format!("1 sender still uses the previous key: {names}\n"),
        (_, 0) => format!("{count} senders still use the previous key: {names}\n"),
        _ => format!("{count} senders still use the previous key: {names} and {more} more\n"),
    })
}
