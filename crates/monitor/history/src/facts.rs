//! How the [facts](CauseFacts) of an event are stored, and what they mean for reports.
//!
//! They follow the record, where older releases ignore them. Later fields can follow in the same
//! way. A name that the cause's text has too is stored as its place there, so the facts take about
//! seven bytes.

use std::ops::Range;

use heartprobe_verdicts::{
    availability::LapseKind,
    cause::{CauseFacts, CauseKind},
    check_failure::{CheckFailure, CheckFailureKind, FailedCheck},
    verdict::State,
};
use serde::{Deserialize, Serialize};

use crate::{legacy, record::PastEvent};

#[derive(Serialize, Deserialize)]
struct StoredFacts {
    kind: CauseKind,
    number: Option<u64>,
    total: Option<u8>,
    names: Vec<StoredName>,
    wrong_key: bool,
}

/// A list of these follows the [`StoredFacts`], unless it is empty.
#[derive(Serialize, Deserialize)]
struct StoredCheck {
    service: StoredName,
    kind: u8,
    number: u32,
    program: StoredName,
    output: StoredName,
}

/// The facts keep a name whatever the text says. A place only saves space.
#[derive(Serialize, Deserialize)]
enum StoredName {
    Place(Range<usize>),
    Whole(Box<str>),
}

impl PastEvent {
    /// Appends the facts to `bytes`.
    pub(crate) fn write_facts(&self, bytes: Vec<u8>) -> postcard::Result<Vec<u8>> {
        let facts = &self.facts;
        if facts.kind == CauseKind::Other {
            return Ok(bytes);
        }
        let store = |name: &str| match self.cause.find(name) {
            Some(at) => StoredName::Place(at..at + name.len()),
            None => StoredName::Whole(name.into()),
        };
        let stored = StoredFacts {
            kind: facts.kind,
            number: facts.number,
            total: facts.total,
            names: facts.names.iter().map(|name| store(name)).collect(),
            wrong_key: facts.wrong_key,
        };
        let bytes = postcard::to_extend(&stored, bytes)?;
        if facts.checks.is_empty() {
            return Ok(bytes);
        }
        let checks = facts.checks.iter().map(|check| StoredCheck {
            service: store(&check.service),
            kind: check.failure.kind as u8,
            number: check.failure.number,
            program: store(&check.failure.program),
            output: store(&check.failure.output),
        });
        postcard::to_extend(&checks.collect::<Vec<_>>(), bytes)
    }

    /// Sets the facts from the bytes of [`Self::write_facts`], or else from the text.
    pub(crate) fn read_facts(&mut self, bytes: &[u8]) {
        if let Ok((stored, rest)) = postcard::take_from_bytes::<StoredFacts>(bytes) {
            let find = |name| match name {
                StoredName::Place(place) => self.cause.get(place).map(Box::from),
                StoredName::Whole(name) => Some(name),
            };
            let text = |name| find(name).unwrap_or_default();
            let checks: Vec<StoredCheck> = postcard::from_bytes(rest).unwrap_or_default();
            let checks = checks.into_iter().map(|check| FailedCheck {
                service: text(check.service),
                failure: CheckFailure {
                    kind: CheckFailureKind::from_number(check.kind),
                    number: check.number,
                    program: text(check.program),
                    output: text(check.output),
                },
            });
            let names = stored.names.into_iter().filter_map(find);
            self.facts = CauseFacts {
                kind: stored.kind,
                number: stored.number,
                total: stored.total,
                names: names.collect(),
                wrong_key: stored.wrong_key,
                checks: checks.collect(),
            };
        }
        self.complete_facts();
    }

    /// Gives facts to an event that has come only with its text.
    pub fn complete_facts(&mut self) {
        if self.facts.kind == CauseKind::Other {
            self.facts = legacy::facts(&self.cause);
        }
    }

    /// Returns the kind of lapse that this event begins, if any.
    pub(crate) fn lapse(&self) -> Option<LapseKind> {
        use CauseKind::{BeatsUnheard, NameUnresolved, PingsUnsent, RestartAnnounced, TooFewJudge};
        match (self.to?, self.facts.kind) {
            // A lost quorum is the monitor's own fault.
            (State::Unknown, PingsUnsent | BeatsUnheard | NameUnresolved | TooFewJudge) => {
                Some(LapseKind::Unreachable)
            }
            (State::Critical, RestartAnnounced) => Some(LapseKind::Restart),
            _ => None,
        }
    }

    /// If a maintenance window begins, returns its planned end in ms since the Unix epoch. That is
    /// `u64::MAX` if it lasts for each host until the host is up.
    pub fn maintenance_until(&self) -> Option<u64> {
        let begins = self.facts.kind == CauseKind::MaintenanceBegins;
        begins.then(|| self.facts.number.unwrap_or(u64::MAX))
    }
}

/// The field of an event. It takes no byte within a record, whose layout is that of older releases.
pub(crate) mod only_in_json {
    use serde::{Deserialize as _, Deserializer, Serialize as _, Serializer};

    use super::CauseFacts;

    pub fn serialize<S: Serializer>(facts: &CauseFacts, to: S) -> Result<S::Ok, S::Error> {
        if to.is_human_readable() {
            facts.serialize(to)
        } else {
            to.serialize_unit()
        }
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
pub(crate) mod tests;
