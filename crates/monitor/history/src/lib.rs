//! The history of all changes of state. A separate thread records every change on disk. Nothing waits for that thread: changes
//! are queued for it, and are lost only while the disk fails, or if the queue overflows.
//!
//! In a cluster, each monitor records the whole fleet. For periods of which a peer has a better record, it stores a copy of that
//! record. [`find`] and [`FleetHistory`] read the monitor's own record with these copies spliced in.
//!
//! The rows that `events --maintenance` adds have an empty group, the window's selector as their
//! target, and no states. The monitor records the beginning and the end of a window only while it
//! runs. In a cluster, it copies the missed rows from a peer.

#![forbid(unsafe_code)]

mod availability;
mod backlog;
mod catch_up;
mod clock;
mod cohorts;
mod compat;
mod copies;
pub mod cuts;
mod epochs;
mod facts;
mod files;
mod interner;
mod journal;
mod names;
mod outline;
mod parents;
mod ranks;
pub mod record;
mod recorder;
mod restatements;
mod roster;
mod search;
mod skim;
mod splice;

use std::{
    collections::HashMap,
    io,
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{
            AtomicBool, AtomicU64,
            Ordering::{Acquire, Relaxed},
        },
    },
};

use arc_swap::ArcSwap;
use heartprobe_live::{events::Subject, snapshot::Live};
use heartprobe_time::time_set::TimeSet;
use heartprobe_verdicts::verdict::State;

pub use self::{
    availability::{
        FleetHistory, HistoryScope, PastCause, costs::IncidentPart, outages::PastOutage,
    },
    catch_up::HistoryTopic,
    cohorts::{Cohort, Labels, TargetPeriod},
    copies::add_copied_incidents,
    names::TargetNumbers,
    outline::HistoryOutline,
    record::PastEvent,
    recorder::History,
    roster::keep_roster,
    search::{FoundEvents, find, find_for_hosts, merge},
};
use self::{
    clock::HistoryClock,
    files::dated_files,
    record::{Record, is_unwell},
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
    /// Whether this run has recorded its start, and the disk has not failed since.
    has_begun: AtomicBool,
    /// Whether the recorder has yet to make its first attempt at that.
    is_starting: AtomicBool,
    /// When the last run stopped recording, ms since the Unix epoch; 0 if there was none.
    last_run_end: AtomicU64,
    /// The wall-clock time for which copies from other monitors replace this monitor's own record.
    copied: ArcSwap<TimeSet>,
    /// Before this time, the record covers only this monitor's shard.
    whole_since: AtomicU64,
}

impl HistoryBoard {
    /// Returns whether this run's first record is still to come. It follows the first fleet.
    pub fn is_starting(&self) -> bool {
        self.is_starting.load(Acquire)
    }

    /// Returns whether events from this time on (ms since the Unix epoch) are in the order of their times: the clock has not been set
    /// back from a later one.
    pub fn is_in_order_since(&self, time: u64) -> bool {
        self.clock.read().repeats_until <= time
    }

    /// Returns the time (ms since the Unix epoch) for which copies from other monitors replace this monitor's own events.
    pub fn copied(&self) -> Arc<TimeSet> {
        self.copied.load_full()
    }
}

/// Returns when the history in `folder` begins, ms since the Unix epoch; `None` if it is empty.
///
/// # Errors
/// If the disk fails.
pub fn beginning(folder: &Path) -> io::Result<Option<u64>> {
    Ok(dated_files(folder)?.first().map(|file| file.time.start))
}

/// Says which part of the history from `since` on (ms since the Unix epoch) covers only one shard; `None` if no part does.
pub fn describe_shard(live: &Live, since: u64) -> Option<String> {
    let whole_since = live.extensions.board::<HistoryBoard>().whole_since.load(Relaxed);
    (live.shared.get().is_some() && since < whole_since)
        .then(|| compat::only_one_shard_before(whole_since))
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
        let files = dated_files(folder)?;
        let mut end = Self::default();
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
            let newest = find(folder, u64::MAX, 0..u64::MAX, 1, |_| true)?.events.pop();
            end.last_id = newest.map_or(0, |event| event.id);
        }
        end.time = last.file.known_until()? + last.skew;
        end.skew = last.skew;
        let stepped = earlier.iter().filter(|file| file.skew < last.skew);
        end.repeats_until = stepped.map(|file| file.time.end).max().unwrap_or(0);
        Ok(end)
    }

    /// Makes new event ids and times follow the recorded ones, even if the clock was set back. Call it before the first event.
    pub fn restore(&self, live: &Live) {
        live.whole_events().continue_after(self.last_id);
        let board = live.extensions.board::<HistoryBoard>();
        board.clock.continue_from(self.time, self.skew);
        board.clock.note_repeat(self.repeats_until);
        board.last_run_end.store(self.time - self.skew, Relaxed);
    }
}

#[cfg(test)]
mod tests;
