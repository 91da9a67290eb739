//! What the history needs only for the records and monitors of older releases.
//!
//! * Releases up to 0.8.0 record and send an event's cause only as words, and read nothing else. So
//!   an event keeps these words, and its facts follow the record, where those releases ignore them.
//! * The facts of 0.9.0 lack the details, which follow them in the same way.
//! * A monitor of a release before copies existed recorded only its own shard. It neither offers
//!   its history to peers nor answers their requests, and skips entries of the journal that it does
//!   not know. It also replaces the snapshot of the roster without removing the changes beside it.
//! * Releases up to 0.10.0 have recorded `--until-up` windows as maintenance with a label.

pub(crate) mod upgrade;

use std::{collections::BTreeMap, time::UNIX_EPOCH};

use heartprobe_live::incidents::report::rfc3339;
use heartprobe_verdicts::{
    cause::{CauseFacts, CauseKind},
    compat,
};
use serde::{Deserialize, Deserializer};

/// Returns whether a span of maintenance with these labels only records a silence.
pub(crate) fn is_silence(labels: &BTreeMap<String, String>) -> bool {
    labels.contains_key("until_up")
}

/// Returns the facts of a cause that has come as these `words`, with whatever facts were `known`.
pub(crate) fn complete(known: CauseFacts, words: &str) -> CauseFacts {
    let mut facts = compat::complete(known, words);
    let description = facts.details.description.as_deref().unwrap_or_default();
    if facts.kind == CauseKind::MaintenanceBegins
        && facts.number.is_none()
        && !description.starts_with("until each host is up")
    {
        facts.number = planned_end(description);
        if facts.number.is_none() {
            return CauseFacts::of_text(words);
        }
    }
    facts
}

fn planned_end(description: &str) -> Option<u64> {
    let until = description.strip_prefix("until ")?;
    let end = humantime::parse_rfc3339(&until[..=until.find('Z')?]).ok()?;
    Some(end.duration_since(UNIX_EPOCH).ok()?.as_millis() as u64)
}

/// Says that the record before this time (ms since the Unix epoch) covers only one shard.
pub(crate) fn only_one_shard_before(time: u64) -> String {
    format!(
        "before {}, this monitor recorded only its own shard; ask the other monitors for the rest, with --url",
        rfc3339(time)
    )
}

/// The stored facts of each event of a copy. The copy of a release up to 0.8.0 ends before them.
pub(crate) struct TrailingFacts(pub Vec<Vec<u8>>);

impl<'de> Deserialize<'de> for TrailingFacts {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(Self(Vec::deserialize(from).unwrap_or_default()))
    }
}

/// The facts of an event. They take no byte within a record, whose layout is that of 0.8.0.
pub(crate) mod only_in_json {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    use super::CauseFacts;

    pub fn serialize<S: Serializer>(facts: &CauseFacts, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() { facts.serialize(to) } else { to.serialize_unit() }
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<CauseFacts, D::Error> {
        if from.is_human_readable() {
            CauseFacts::deserialize(from)
        } else {
            Ok(CauseFacts::default())
        }
    }
}

#[cfg(test)]
mod tests;
