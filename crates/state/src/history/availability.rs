//! How available the targets of the fleet were, from the records.

use std::{collections::HashMap, io, ops::Range, path::Path};

use heartprobe_core::{
    availability::{Availability, StateTimeline},
    fleet::{Fleet, TargetId},
};
use probe_common::index::TargetIndex;

use super::{
    files::files,
    read,
    record::{PastEvent, Record},
};
use crate::snapshot::Snapshot;

/// The course of each target that is configured now.
#[derive(Debug)]
pub struct FleetAvailability {
    window: Range<u64>,
    /// That of a target of which nothing is recorded: it was well.
    quiet: StateTimeline,
    others: HashMap<TargetIndex, StateTimeline>,
}

impl FleetAvailability {
    /// Reads the history in `folder` of a window of time, ms since the Unix epoch. This run of the monitor began at
    /// `began`: until its history is recorded, the one of the last run ends with that.
    ///
    /// # Errors
    /// If the disk fails, or there is no history.
    pub fn read(folder: &Path, fleet: &Fleet, window: Range<u64>, began: u64) -> io::Result<Self> {
        let mut read_so_far = Self {
            quiet: StateTimeline::new(window.clone()),
            others: HashMap::new(),
            window,
        };
        let files = files(folder)?;
        if files.is_empty() {
            return Err(io::Error::new(io::ErrorKind::NotFound, "there is none"));
        }
        // The one that was written when the window began tells who was well then.
        let first = files.partition_point(|file| file.begun <= read_so_far.window.start);
        let mut is_recorded = false;
        for file in &files[first.saturating_sub(1)..] {
            for record in read(file)? {
                is_recorded |= matches!(record, Record::Start { at, .. } if at >= began);
                read_so_far.add(fleet, record);
            }
        }
        if let Some(last) = files.last().filter(|_| !is_recorded) {
            let known_until = last.known_until()?;
            let at = read_so_far.window.end.max(known_until + 1);
            read_so_far.add(fleet, Record::Start { at, known_until });
        }
        Ok(read_so_far)
    }

    fn add(&mut self, fleet: &Fleet, record: Record) {
        match record {
            Record::Start { at, known_until } => {
                let all = self.others.values_mut().chain([&mut self.quiet]);
                all.for_each(|timeline| timeline.observe_again(known_until, at));
            }
            Record::Event(PastEvent {
                group,
                target,
                service: None,
                from,
                to,
                time,
                ..
            }) => {
                let id = TargetId {
                    group: group.into(),
                    target: target.into(),
                };
                let Some(index) = fleet.find(&id) else { return };
                let timeline = self.others.entry(index).or_insert_with(|| match from {
                    // It is new.
                    None => StateTimeline::new(self.window.clone()),
                    Some(_) => self.quiet.clone(),
                });
                timeline.change([from, to], time);
            }
            Record::Event(_) => {}
        }
    }

    /// Returns what became of a target in the window.
    pub fn of(&self, snapshot: &Snapshot<'_>, target: TargetIndex) -> Availability {
        let timeline = self.others.get(&target).unwrap_or(&self.quiet);
        timeline.clone().end(snapshot.verdict(target).state())
    }
}
