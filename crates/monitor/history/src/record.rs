//! The records of the history, and how they are written to disk. Each has a checksum and ends with a zero byte (COBS), so damage
//! costs only the records that it is in.

use std::{
    io,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use heartprobe_fleet::{ServiceId, TargetId};
use heartprobe_live::events::{Event, Subject};
use heartprobe_verdicts::{
    availability::LapseKind,
    cause::{Cause, CauseFacts, CauseKind},
    verdict::State,
};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{compat, facts};

/// The id of a copied event is about its time in ms multiplied by this. A monitor's own ids start at the time in µs, so they are
/// higher, and clients that follow new events by id never mistake a copy for one.
const COPY_ID_FACTOR: u64 = 500;

/// Returns whether the event with this id and time was copied from another monitor.
pub fn is_copy(id: u64, time: u64) -> bool {
    // A burst of events pushes the ids beyond the exact multiple.
    id.checked_div(time)
        .is_some_and(|factor| (COPY_ID_FACTOR..COPY_ID_FACTOR + 100).contains(&factor))
}

pub(super) fn is_unwell(state: State) -> bool {
    !matches!(state, State::Up | State::Pending)
}

/// One entry of an event file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// Recording starts or resumes. The next records list what is new since the last run, and then all targets and
    /// services that are neither up nor pending.
    Start {
        /// When recording starts, ms since the Unix epoch.
        at: u64,
        /// When the previous recording ended. The time from then until `at` is a gap.
        known_until: u64,
    },
    /// A change.
    Event(PastEvent),
}

/// A change of the verdict on a target or a service.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct PastEvent {
    /// The event's id; later events have higher ids. 0 marks a restated state, which is not listed as an event.
    pub id: u64,
    /// When it happened, ms since the Unix epoch; in JSON as in RFC 3339.
    #[serde(with = "rfc3339")]
    pub time: u64,
    /// The group of the target; empty for maintenance, whose hosts are in `target`, and for a
    /// change of the fleet, whose source is there.
    pub group: Box<str>,
    /// The target, or the one that the service is on.
    pub target: Box<str>,
    /// The service; `null`: it is about the target.
    pub service: Option<Box<str>>,
    /// The state before; `null`: it was not configured.
    pub from: Option<State>,
    /// The new state; `null`: it is no longer configured.
    pub to: Option<State>,
    /// Why, in the [stored words](CauseFacts::words). People get [`Self::explanation`].
    pub cause: Box<str>,
    /// Why, for programs.
    #[serde(default, with = "compat::only_in_json")]
    pub facts: CauseFacts,
}

impl Serialize for PastEvent {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Explained<'a> {
            #[serde(flatten, serialize_with = "PastEvent::serialize")]
            event: &'a PastEvent,
            explanation: String,
        }
        if !to.is_human_readable() {
            return Self::serialize(self, to);
        }
        let explanation = self.explanation();
        Explained { event: self, explanation }.serialize(to)
    }
}

impl<'de> Deserialize<'de> for PastEvent {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let is_json = from.is_human_readable();
        let mut event = Self::deserialize(from)?;
        if is_json {
            event.complete_facts();
        }
        Ok(event)
    }
}

/// A record with its checksum, as stored between two zero bytes.
#[derive(Serialize, Deserialize)]
struct RecordFrame<'a> {
    /// CRC-32 of the record.
    checksum: u32,
    #[serde(serialize_with = "serialize_bytes")]
    record: &'a [u8],
}

/// Writes the same as a sequence of bytes does, but in one call.
fn serialize_bytes<S: Serializer>(bytes: &[u8], to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(bytes)
}

impl PastEvent {
    /// Creates an event. `change` holds the old and the new state.
    pub fn new(
        id: u64,
        time: u64,
        subject: &Subject,
        change: [Option<State>; 2],
        cause: &Cause,
    ) -> Self {
        Self::with_facts(id, time, subject, change, cause.facts())
    }

    /// Creates an event whose cause has no kind.
    pub fn with_text(
        id: u64,
        time: u64,
        subject: &Subject,
        change: [Option<State>; 2],
        cause: &str,
    ) -> Self {
        Self::with_facts(id, time, subject, change, CauseFacts::of_text(cause))
    }

    fn with_facts(
        id: u64,
        time: u64,
        subject: &Subject,
        change: [Option<State>; 2],
        facts: CauseFacts,
    ) -> Self {
        let target = subject.target();
        let [from, to] = change;
        Self {
            id,
            time,
            group: (*target.group).into(),
            target: (*target.target).into(),
            service: match subject {
                Subject::Target(_) => None,
                Subject::Service(id) => Some((*id.service).into()),
            },
            from,
            to,
            cause: facts.words().into(),
            facts,
        }
    }

    /// Completes the facts of an event that has come from outside, as JSON or CSV.
    pub fn complete_facts(&mut self) {
        self.facts = compat::complete(std::mem::take(&mut self.facts), &self.cause);
    }

    /// Returns the cause for people.
    pub fn explanation(&self) -> String {
        self.facts.to_string()
    }

    /// Returns the kind of lapse that this event begins, if any.
    pub(crate) fn lapse(&self) -> Option<LapseKind> {
        use CauseKind::{BeatsUnheard, NameUnresolved, PingsUnsent, RestartAnnounced, TooFewJudge};
        match (self.to?, self.facts.kind) {
            // A lost quorum is the monitor's own fault.
            (State::Unknown, PingsUnsent | BeatsUnheard | NameUnresolved | TooFewJudge) => {
                Some(LapseKind::Unreachable)
            }
            (State::Critical, RestartAnnounced) if self.facts.checks.is_empty() => {
                Some(LapseKind::Restart)
            }
            (State::Critical, RestartAnnounced) => Some(LapseKind::Crash),
            _ => None,
        }
    }

    /// Returns whether it adds a service that was configured while the monitor was stopped.
    pub(crate) const fn is_service_added_at_start(&self) -> bool {
        self.id == 0 && self.from.is_none() && self.service.is_some()
    }

    /// If a maintenance window begins, returns its planned end in ms since the Unix epoch. That is
    /// `u64::MAX` if it lasts for each host until the host is up.
    pub fn maintenance_until(&self) -> Option<u64> {
        let begins = self.facts.kind == CauseKind::MaintenanceBegins;
        begins.then(|| self.facts.number.unwrap_or(u64::MAX))
    }

    /// Returns the target or service that changed.
    pub fn subject(&self) -> Subject {
        let target = TargetId { group: (*self.group).into(), target: (*self.target).into() };
        match &self.service {
            None => Subject::Target(target),
            Some(service) => Subject::Service(ServiceId { target, service: (**service).into() }),
        }
    }

    /// Returns whether it was copied from another monitor. Ids give the order only among copies, and among the other events.
    pub fn is_copy(&self) -> bool {
        is_copy(self.id, self.time)
    }

    pub(super) const fn id_as_copy(&self) -> u64 {
        self.time.saturating_mul(COPY_ID_FACTOR)
    }

    /// Returns when it happened.
    pub fn happened(&self) -> SystemTime {
        UNIX_EPOCH + Duration::from_millis(self.time)
    }

    /// Returns whether it is the beginning or the end of maintenance. Then `target` says which hosts that is for.
    pub fn is_maintenance(&self) -> bool {
        self.group.is_empty() && !self.is_fleet_change()
    }

    /// Returns whether it sums up a change of this monitor's fleet. Each monitor reloads by itself,
    /// so such an event is never copied, and no copy hides it.
    pub fn is_fleet_change(&self) -> bool {
        self.facts.kind == CauseKind::FleetChanged
    }

    /// Returns whether the event is worth listing. The addition of a target and its first reply are not.
    pub fn is_news(&self) -> bool {
        let change = (self.from, self.to);
        self.group.is_empty()
            || self.from.is_some() && change != (Some(State::Pending), Some(State::Up))
    }
}

impl From<&Event> for PastEvent {
    fn from(event: &Event) -> Self {
        let change = [event.from, event.to];
        let time = event.time / 1_000_000;
        Self::new(event.sequence, time, &event.subject, change, &event.cause)
    }
}

impl Record {
    /// Returns its bytes on disk.
    ///
    /// # Errors
    /// If serialisation fails, which no known record causes.
    pub fn encode(&self) -> io::Result<Vec<u8>> {
        // Growing a buffer byte by byte would take most of the time of a mass outage.
        let mut record = Vec::with_capacity(128);
        postcard::to_extend(self, &mut record).map_err(io::Error::other)?;
        if let Self::Event(event) = self {
            record = facts::write(&event.facts, &event.cause, record)?;
        }
        frame(&record)
    }
}

/// Returns bytes with their checksum, ended by the only zero byte.
pub(super) fn frame(record: &[u8]) -> io::Result<Vec<u8>> {
    let checksum = crc32fast::hash(record);
    // The checksum and the length take up to 15 bytes.
    let mut plain = Vec::with_capacity(record.len() + 15);
    postcard::to_extend(&RecordFrame { checksum, record }, &mut plain).map_err(io::Error::other)?;
    let mut framed = vec![0; cobs::max_encoding_length(plain.len()) + 1];
    let length = cobs::encode(&plain, &mut framed);
    framed.truncate(length);
    framed.push(0);
    Ok(framed)
}

/// Returns the bytes of a [`frame`], unless it is damaged.
pub(super) fn unframe(frame: &mut [u8]) -> Option<&[u8]> {
    let length = cobs::decode_in_place(frame).ok()?;
    let RecordFrame { checksum, record } = postcard::from_bytes(&frame[..length]).ok()?;
    (crc32fast::hash(record) == checksum).then_some(record)
}

/// Returns the length of `bytes` without an unfinished last frame. A power cut ends a file within a
/// frame, or with zeros up to the end of a block. More zeros than that are damage, and stay.
pub(super) fn finished_length(bytes: &[u8]) -> usize {
    /// Two blocks, because the last write can begin in one and end in the next.
    const MAX_ZEROS: usize = 8 << 10;
    let end = bytes.iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1);
    let zeros = bytes.len() - end;
    if zeros == 1 && end > 0 || zeros > MAX_ZEROS {
        return bytes.len();
    }
    let start = bytes[..end].iter().rposition(|&byte| byte == 0).map_or(0, |zero| zero + 1);
    if zeros > 0 && unframe(&mut bytes[start..=end].to_vec()).is_some() {
        return end + 1;
    }
    // An entry of a journal begins with a zero of its own.
    bytes[..start].iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 2)
}

/// Returns the records that these bytes hold, and how many are damaged. The last one may not be complete yet.
pub fn decode(bytes: &mut [u8]) -> (Vec<Record>, usize) {
    let mut records = Vec::new();
    let mut damaged = 0;
    visit(bytes, |record| match record {
        Some(record) => records.push(record),
        None => damaged += 1,
    });
    (records, damaged)
}

/// Calls `take` for each record in `bytes`, with `None` for a damaged one.
pub(super) fn visit(bytes: &mut [u8], mut take: impl FnMut(Option<Record>)) {
    let frames = bytes.split_inclusive_mut(|&byte| byte == 0).filter(|frame| frame.ends_with(&[0]));
    for frame in frames {
        match unframe(frame).filter(|record| !record.is_empty()).map(postcard::take_from_bytes) {
            Some(Ok((mut record, rest))) => {
                if let Record::Event(event) = &mut record {
                    event.facts = facts::read(rest, &event.cause);
                }
                take(Some(record));
            }
            // The checksum is right, so a later release has written this type of record.
            Some(Err(_)) => {}
            None => take(None),
        }
    }
}

/// Times as texts for people, and as numbers on disk.
mod rfc3339 {
    use serde::{Deserializer, Serializer, de::Error as _};

    use super::{Deserialize as _, Duration, UNIX_EPOCH};

    #[allow(clippy::trivially_copy_pass_by_ref, reason = "serde wants it")]
    pub fn serialize<S: Serializer>(time: &u64, to: S) -> Result<S::Ok, S::Error> {
        if !to.is_human_readable() {
            return to.serialize_u64(*time);
        }
        let time = UNIX_EPOCH + Duration::from_millis(*time);
        to.collect_str(&humantime::format_rfc3339_millis(time))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        if !from.is_human_readable() {
            return u64::deserialize(from);
        }
        let time =
            humantime::parse_rfc3339(&String::deserialize(from)?).map_err(D::Error::custom)?;
        let since = time.duration_since(UNIX_EPOCH).map_err(D::Error::custom)?;
        Ok(since.as_millis() as u64)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn event(id: u64) -> Record {
        Record::Event(PastEvent {
            id,
            time: 1_767_225_600_123,
            group: "web".into(),
            target: "web-1".into(),
            service: None,
            from: Some(State::Up),
            to: Some(State::Dead),
            cause: "3 missed in a row".into(),
            facts: Cause::Missed(3).facts(),
        })
    }

    #[test]
    fn record_takes_about_sixty_bytes() {
        let size = event(1_767_225_600_000_000).encode().unwrap().len();
        assert!(size < 70, "{size}: docs/reference/storage.md tells how many fit");
    }

    #[test]
    fn records_and_fields_of_a_later_release_are_no_damage() {
        let longer = [postcard::to_vec(&event(1)).unwrap(), vec![7]].concat();
        let mut bytes = [frame(&[99, 1]).unwrap(), frame(&longer).unwrap()].concat();
        assert_eq!(decode(&mut bytes), (vec![event(1)], 0));
    }

    proptest! {
        #[test]
        fn damage_affects_only_damaged_records(
            count in 1_u64..20,
            at in any::<prop::sample::Index>(),
            value: u8,
            torn in 0_usize..30,
        ) {
            let records: Vec<_> = (0..count).map(event).collect();
            let mut bytes: Vec<u8> = records.iter().flat_map(|record| record.encode().unwrap()).collect();
            prop_assert_eq!(decode(&mut bytes.clone()), (records.clone(), 0));
            let at = at.index(bytes.len());
            bytes[at] = value;
            bytes.truncate(bytes.len() - torn);
            let (left, _) = decode(&mut bytes);
            // A damaged zero byte joins two records.
            prop_assert!(left.len() + 3 >= records.len());
            prop_assert!(left.iter().all(|record| records.contains(record)));
        }

        #[test]
        fn any_bytes_are_read_without_panic(mut bytes: Vec<u8>) {
            decode(&mut bytes);
        }
    }
}
