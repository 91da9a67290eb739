//! Finds past events, in the monitor's own files and in the [copies](super::copies) from other monitors.

use std::{io, ops::Range, path::Path, sync::Arc};

use heartprobe_time::time_set::{TimeSet, overlap};

use super::{
    copies::{self, CopyFile},
    files::{DatedFile, dated_files},
    ranks::Runs,
    record::{PastEvent, Record},
};

/// Events of the past.
#[derive(Debug, Default)]
pub struct FoundEvents {
    /// Newest first.
    pub events: Vec<PastEvent>,
    /// Pass this as `newest_file` to get the next page: no older event is in a file that started later. `None` without events.
    pub file: Option<u64>,
}

/// Returns up to `most` wanted events in `time` (ms since the Unix epoch), newest first. It skips files that started after
/// `newest_file`.
///
/// # Errors
/// If the disk fails.
pub fn find(
    folder: &Path,
    newest_file: u64,
    time: Range<u64>,
    most: usize,
    is_wanted: impl Fn(&PastEvent) -> bool,
) -> io::Result<FoundEvents> {
    find_for_hosts(folder, None, newest_file, time, most, is_wanted)
}

/// Works like [`find`], and is faster if `hosts` has the names of all targets whose events can be
/// wanted.
///
/// # Errors
/// If the disk fails.
pub fn find_for_hosts(
    folder: &Path,
    hosts: Option<&[Box<str>]>,
    newest_file: u64,
    mut time: Range<u64>,
    most: usize,
    is_wanted: impl Fn(&PastEvent) -> bool,
) -> io::Result<FoundEvents> {
    let copies = copies::best(folder)?;
    let hidden = copies.iter().map(|(time, _)| time.clone()).collect();
    let own = find_own(folder, hosts, newest_file, &time, &hidden, most, &is_wanted)?;
    if let Some(oldest) = own.events.last().filter(|_| own.events.len() == most) {
        time.start = oldest.time;
    }
    let copied = find_copied(&copies, &time, most, &is_wanted)?;
    if copied.is_empty() {
        return Ok(own);
    }
    let mut events = merge(own.events, copied);
    events.truncate(most);
    Ok(FoundEvents { events, file: Some(newest_file) })
}

/// Merges two lists of events that are each newest first, and keeps the order within each list.
pub fn merge(newer: Vec<PastEvent>, other: Vec<PastEvent>) -> Vec<PastEvent> {
    let mut merged = Vec::new();
    let mut other = other.into_iter().peekable();
    for event in newer {
        while let Some(copy) = other.next_if(|next| next.is_copy() && next.time > event.time) {
            merged.push(copy);
        }
        merged.push(event);
    }
    merged.extend(other);
    merged
}

/// `hidden` is the steady time for which copies replace the monitor's own events.
fn find_own(
    folder: &Path,
    hosts: Option<&[Box<str>]>,
    newest_file: u64,
    time: &Range<u64>,
    hidden: &TimeSet,
    most: usize,
    is_wanted: &dyn Fn(&PastEvent) -> bool,
) -> io::Result<FoundEvents> {
    let mut found = FoundEvents::default();
    let files = dated_files(folder)?;
    let may_have = |dated: &&DatedFile| {
        dated.file.begun <= newest_file
            && dated.time.start < time.end
            && dated.time.end >= time.start
    };
    for DatedFile { file, skew, .. } in files.iter().rev().filter(may_have) {
        for record in file.records(hosts)?.into_iter().rev() {
            let Record::Event(event) = record else {
                continue;
            };
            // An event at the very start of recording can be stored twice.
            let is_duplicate = found.events.last().is_some_and(|last| last.id == event.id);
            let steady = event.time + skew;
            let is_hidden =
                hidden.length_within(&(steady..steady + 1)) > 0 && !event.is_fleet_change();
            let is_listed = event.id != 0 && !is_duplicate && !is_hidden;
            if is_listed && time.contains(&event.time) && is_wanted(&event) {
                found.file = Some(file.begun);
                found.events.push(event);
                if found.events.len() == most {
                    return Ok(found);
                }
            }
        }
    }
    Ok(found)
}

fn find_copied(
    copies: &Runs<Arc<CopyFile>>,
    time: &Range<u64>,
    most: usize,
    is_wanted: &dyn Fn(&PastEvent) -> bool,
) -> io::Result<Vec<PastEvent>> {
    let mut found = Vec::new();
    for (steady, file) in copies.iter().rev() {
        if found.len() < most && !overlap(&file.time, time).is_empty() {
            let events = file.read(steady)?.into_iter().flat_map(|excerpt| excerpt.events);
            let listed = events.rev().filter(|event| event.id != 0 && time.contains(&event.time));
            found.extend(listed.filter(|event| is_wanted(event)).take(most - found.len()));
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use heartprobe_fleet::TargetId;
    use heartprobe_live::events::Subject;
    use heartprobe_verdicts::{cause::Cause, verdict::State};

    use super::*;
    use crate::{copies::Excerpt, ranks::Rank, splice::Cutter};

    #[test]
    fn change_of_the_fleet_is_neither_copied_nor_hidden_by_a_copy() {
        let subject = |group: &str, target: &str| {
            Subject::Target(TargetId { group: group.into(), target: target.into() })
        };
        let death = [Some(State::Up), Some(State::Dead)];
        let death = PastEvent::new(1, 1_100, &subject("web", "a"), death, &Cause::Missed(3));
        let counts = Cause::FleetChanged("1 target added".into());
        let reload = PastEvent::new(2, 1_200, &subject("", "reload"), [None, None], &counts);

        let mut cutter = Cutter::new(1_000..2_000, usize::MAX);
        cutter.push(death.clone());
        cutter.push(reload.clone());
        let (time, events) = cutter.finish();
        assert_eq!(events, std::slice::from_ref(&death));

        let storage = tempfile::tempdir().unwrap();
        let folder = storage.path().join("events");
        let start = Record::Start { at: 1_000, known_until: 0 };
        let records = [start, Record::Event(death), Record::Event(reload)];
        let bytes = records.map(|record| record.encode().unwrap()).concat();
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("1000.events"), bytes).unwrap();
        let rank = Rank { heard: 2, monitors: 3, preference: 0 };
        let excerpt = Excerpt { time, rank, events, spans: Vec::new(), incidents: Vec::new() };
        copies::write(&folder, excerpt, 0).unwrap();

        let found = find(&folder, u64::MAX, 0..u64::MAX, 10, PastEvent::is_news).unwrap().events;
        let found: Vec<_> = found.iter().map(|event| (&*event.target, event.is_copy())).collect();
        assert_eq!(found, [("reload", false), ("a", true)]);
    }
}
