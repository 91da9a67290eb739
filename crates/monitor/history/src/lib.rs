//! The history of all changes of state. A separate thread records every change on disk. While the disk is full or hangs, changes
//! are lost, and nothing waits for it.

#![forbid(unsafe_code)]

mod availability;
mod clock;
mod cohorts;
mod epochs;
mod files;
mod journal;
mod names;
pub mod record;
mod recorder;
mod roster;

use std::{
    collections::HashMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::atomic::AtomicBool,
};

use arc_swap::ArcSwap;
use heartprobe_live::{events::Subject, snapshot::Live};
use heartprobe_verdicts::verdict::State;

pub use self::{
    availability::FleetHistory,
    cohorts::{Cohort, Labels, TargetPeriod},
    names::TargetNumbers,
    record::PastEvent,
    recorder::History,
    roster::keep_roster,
};
use self::{
    clock::HistoryClock,
    files::{DatedFile, HistoryFile, dated_files},
    record::Record,
    roster::Membership,
};

/// The name of the events folder, inside the storage folder.
pub const FOLDER: &str = "events";

/// Where the history is.
#[derive(Clone, Debug)]
pub struct HistoryFolder {
    /// The folder.
    pub path: PathBuf,
    /// The size limit of all event files together, bytes.
    pub most: u64,
}

/// What the writers of the history share with its readers.
#[derive(Debug, Default)]
pub struct HistoryBoard {
    /// When each target of the last recorded fleet joined it.
    membership: ArcSwap<Membership>,
    clock: HistoryClock,
    /// Whether this run has recorded its start.
    has_begun: AtomicBool,
}

impl HistoryBoard {
    /// Returns whether events from this time on (ms since the Unix epoch) are in the order of their times: the clock has not been set
    /// back from a later one.
    pub fn is_in_order_since(&self, time: u64) -> bool {
        self.clock.read().repeats_until <= time
    }
}

fn is_unwell(state: State) -> bool {
    !matches!(state, State::Up | State::Pending)
}

/// The state in which the last run left the history.
#[derive(Debug, Default)]
pub struct HistoryEnd {
    /// The targets and services that were neither up nor pending, with their states.
    pub unwell: HashMap<Subject, State>,
    /// The highest number of an event.
    last_id: u64,
    /// The end of the history in [steady time](clock), and the skew at that time.
    time: u64,
    skew: u64,
    /// The latest time from which the clock was set back.
    repeats_until: u64,
}

impl HistoryEnd {
    /// Reads the end of the history in `folder`.
    ///
    /// # Errors
    /// If the disk fails.
    pub fn read(folder: &Path) -> io::Result<Self> {
        let (files, mut end) = (dated_files(folder)?, Self::default());
        let Some((last, earlier)) = files.split_last() else {
            return Ok(end);
        };
        // Each file begins by restating all open problems, so the last file suffices.
        last.file.visit(|record| {
            if let Record::Event(event) = record {
                end.last_id = end.last_id.max(event.id);
                match event.to.filter(|&state| is_unwell(state)) {
                    Some(state) => end.unwell.insert(event.subject(), state),
                    None => end.unwell.remove(&event.subject()),
                };
            }
        })?;
        if end.last_id == 0 {
            let newest = find(folder, u64::MAX, 0..u64::MAX, 1, |_| true)?
                .events
                .pop();
            end.last_id = newest.map_or(0, |event| event.id);
        }
        (end.time, end.skew) = (last.file.known_until()? + last.skew, last.skew);
        let stepped = earlier.iter().filter(|file| file.skew < last.skew);
        end.repeats_until = stepped.map(|file| file.time.end).max().unwrap_or(0);
        Ok(end)
    }

    /// Makes new event ids and times follow the recorded ones, even if the clock was set back. Call it before the first event.
    pub fn restore(&self, live: &Live) {
        live.events.continue_after(self.last_id);
        live.extensions
            .board::<crate::HistoryBoard>()
            .clock
            .continue_from(self.time, self.skew);
        live.extensions
            .board::<crate::HistoryBoard>()
            .clock
            .note_repeat(self.repeats_until);
    }
}

/// Events of the past.
#[derive(Debug, Default)]
pub struct FoundEvents {
    /// Newest first.
    pub events: Vec<PastEvent>,
    /// The start time of the file with the oldest of these events. Pass it as `newest_file` to get the next page.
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
    let mut found = FoundEvents::default();
    let files = dated_files(folder)?;
    let may_have = |dated: &&DatedFile| {
        dated.file.begun <= newest_file
            && dated.time.start < time.end
            && dated.time.end >= time.start
    };
    for DatedFile { file, .. } in files.iter().rev().filter(may_have) {
        for record in read(file)?.into_iter().rev() {
            let Record::Event(event) = record else {
                continue;
            };
            // An event at the very start of recording can be stored twice.
            let is_duplicate = found.events.last().is_some_and(|last| last.id == event.id);
            let is_listed = event.id != 0 && !is_duplicate;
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

fn read(file: &HistoryFile) -> io::Result<Vec<Record>> {
    let mut records = Vec::new();
    file.visit(|record| records.push(record))?;
    Ok(records)
}

#[cfg(test)]
mod tests;
