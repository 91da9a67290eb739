//! Passes over the events of other hosts without decoding them. A long history has half a million
//! records, and a question about one host needs a handful.

use std::io::BufRead as _;

use serde::Deserialize;

use super::record::{self, Record};

/// Up to this length, each code byte of a COBS frame except the first stands for a zero byte.
const MAX_SHORT_FRAME: usize = 255;

/// The number of [`Record::Event`] on disk.
const EVENT: u32 = 1;

/// What a frame of an event file holds.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Skimmed {
    Record(Record),
    /// An intact event of another host, of which only the time is read.
    Other(u64),
    Damaged,
}

/// The first fields of a stored event.
#[derive(Deserialize)]
struct Head<'a> {
    variant: u32,
    _id: u64,
    time: u64,
    group: &'a [u8],
    target: &'a [u8],
}

/// An event of another host, which may yet turn out to be damaged.
struct OtherEvent<'a> {
    time: u64,
    checksum: u32,
    record: &'a [u8],
}

/// Calls `take` for each frame in `bytes`. With `hosts`, it decodes few events of other targets.
pub(super) fn visit(bytes: &mut [u8], hosts: Option<&[Box<str>]>, mut take: impl FnMut(Skimmed)) {
    let mut buffer = [0; MAX_SHORT_FRAME];
    for frame in frames(bytes) {
        match hosts.and_then(|hosts| other_event(frame, hosts, &mut buffer)) {
            Some(other) if crc32fast::hash(other.record) == other.checksum => {
                take(Skimmed::Other(other.time));
            }
            _ => record::visit(frame, |record| {
                take(record.map_or(Skimmed::Damaged, Skimmed::Record));
            }),
        }
    }
}

/// Returns the intact records in `bytes`. With `hosts`, it leaves out most events of other targets.
pub(super) fn records(bytes: &mut [u8], hosts: Option<&[Box<str>]>) -> Vec<Record> {
    let mut records = Vec::new();
    let mut buffer = [0; MAX_SHORT_FRAME];
    for frame in frames(bytes) {
        if hosts.and_then(|hosts| other_event(frame, hosts, &mut buffer)).is_none() {
            record::visit(frame, |record| records.extend(record));
        }
    }
    records
}

/// Splits bytes after each zero. `skip_until` searches by words, and so beats `split_inclusive`.
fn frames(mut bytes: &mut [u8]) -> impl Iterator<Item = &mut [u8]> {
    std::iter::from_fn(move || {
        let length = (&*bytes).skip_until(0).ok().filter(|&length| length > 0)?;
        bytes.split_off_mut(..length)
    })
}

/// Returns the event in a short frame, if it is about a target that is not among the `hosts`.
fn other_event<'a>(
    frame: &[u8],
    hosts: &[Box<str>],
    buffer: &'a mut [u8; MAX_SHORT_FRAME],
) -> Option<OtherEvent<'a>> {
    let (checksum, record): (u32, &[u8]) = postcard::from_bytes(unstuff(frame, buffer)?).ok()?;
    let head: Head<'_> = postcard::from_bytes(record).ok()?;
    // An event without a group, such as one of maintenance, can be about any host.
    let is_other = head.variant == EVENT
        && !head.group.is_empty()
        && hosts.iter().all(|host| host.as_bytes() != head.target);
    is_other.then_some(OtherEvent { time: head.time, checksum, record })
}

/// Returns the content of a short COBS frame. It jumps from zero to zero, whereas a general decoder
/// moves every byte, which would take most of the time.
fn unstuff<'a>(frame: &[u8], buffer: &'a mut [u8]) -> Option<&'a [u8]> {
    let stuffed = frame.strip_suffix(&[0])?;
    let content = buffer.get_mut(..frame.len())?;
    content.copy_from_slice(frame);
    let mut at = 0;
    while let Some(&code) = stuffed.get(at) {
        content[at] = 0;
        at += usize::from(code);
    }
    if at == stuffed.len() { content.get(1..at) } else { None }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::TargetId;
    use heartprobe_live::events::Subject;
    use heartprobe_verdicts::verdict::State;
    use proptest::prelude::*;

    use super::*;
    use crate::PastEvent;

    fn event(time: u64, group: &str, target: &str, cause: &str) -> Record {
        let host = Subject::Target(TargetId { group: group.into(), target: target.into() });
        Record::Event(PastEvent::with_text(time, time, &host, [None, Some(State::Dead)], cause))
    }

    fn encode(records: &[Record]) -> Vec<u8> {
        records.iter().flat_map(|record| record.encode().unwrap()).collect()
    }

    fn skim(bytes: &[u8], hosts: Option<&[Box<str>]>) -> Vec<Skimmed> {
        let mut all = Vec::new();
        visit(&mut bytes.to_vec(), hosts, |one| all.push(one));
        all
    }

    #[test]
    fn events_of_other_hosts_are_not_decoded() {
        let start = Record::Start { at: 1, known_until: 0 };
        let wanted = [start, event(2, "web", "a", ""), event(3, "", "group=web", "")];
        let mut bytes = encode(&wanted);
        bytes.extend(encode(&[event(4, "web", "ab", "")]));
        let hosts = ["a".into()];
        let expected = wanted.map(Skimmed::Record).into_iter().chain([Skimmed::Other(4)]);
        assert_eq!(skim(&bytes, Some(&hosts)), expected.collect::<Vec<_>>());
    }

    proptest! {
        #[test]
        fn skimming_finds_the_same_events_times_and_damage(
            events in prop::collection::vec((0_u64..300, 0_usize..280, "[ab]", 0_usize..280), 1..8),
            damage in prop::option::of((any::<prop::sample::Index>(), any::<u8>())),
            torn in 0_usize..3,
        ) {
            let events = events.iter().map(|(time, group, target, cause)| {
                event(*time, &"g".repeat(*group), target, &"c".repeat(*cause / 3))
            });
            let mut bytes = encode(&events.collect::<Vec<_>>());
            if let Some((at, value)) = damage {
                *at.get_mut(&mut bytes) = value;
            }
            bytes.truncate(bytes.len() - torn);
            let outline = |one| match one {
                Skimmed::Record(Record::Event(event)) if &*event.target != "a" => {
                    Skimmed::Other(event.time)
                }
                one => one,
            };
            let mut whole = Vec::new();
            record::visit(&mut bytes.clone(), |record| {
                whole.push(outline(record.map_or(Skimmed::Damaged, Skimmed::Record)));
            });
            let hosts = ["a".into()];
            let skimmed: Vec<_> = skim(&bytes, Some(&hosts)).into_iter().map(outline).collect();
            prop_assert_eq!(&skimmed, &whole);
        }
    }
}
