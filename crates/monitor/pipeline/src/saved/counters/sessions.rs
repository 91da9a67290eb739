//! Saves the sessions of services between two saves of all counters. Every heartbeat changes a
//! session, so they are a [`Supplement`], which spares the disk.
//!
//! The content is a [`Record::Start`] and the number of targets in the fleet. The records of
//! services follow, each after the position of its target among those of the counters, from 1.

use std::{
    io::{self, Write},
    iter,
    path::Path,
    sync::{Arc, Weak},
};

use heartprobe_fleet::Fleet;
use heartprobe_live::{exposition::Exporter, snapshot::Live};
use heartprobe_os::clock;
use heartprobe_storage::supplement::{Supplement, SupplementWriter};

use super::{
    FILE, Record, SavedCounters, SavedState,
    writer::{RecordWriter, service_records},
};

pub(super) const FILES: Supplement = Supplement { name: "sessions", base: &FILE };

/// Saves only the sessions where that is enough, and otherwise all counters.
#[derive(Default)]
pub struct SessionSaver(Option<Base>);

/// The counters that are on disk.
struct Base {
    fleet: Weak<Fleet>,
    writer: SupplementWriter,
}

impl SessionSaver {
    /// Works like [`SavedCounters::save`].
    pub fn save(
        &mut self,
        exporter: &Exporter,
        earlier: Option<&SavedState>,
        folder: &Path,
    ) -> io::Result<()> {
        let live = &exporter.live;
        let fleet = live.fleet.load_full();
        if let Some(base) = &mut self.0
            && base.fleet.as_ptr() == Arc::as_ptr(&fleet)
            && folder.join(FILE.name).exists()
            && base.writer.write(&|file| write(live, &fleet, file)).is_ok()
        {
            return Ok(());
        }
        // If this fails, the earlier base is still on disk. If it saves a newer fleet, the next
        // call sees that fleet too, and saves the counters again.
        let time = SavedCounters::save(exporter, earlier, folder)?;
        let mut writer = FILES.writer(folder, time);
        // Silences count only from a supplement. Its positions must be those of the base's fleet.
        if Arc::ptr_eq(&live.fleet.load(), &fleet) {
            // If this fails, the next call tries again.
            let _ = writer.write(&|file| write(live, &fleet, file));
        }
        self.0 = Some(Base { fleet: Arc::downgrade(&fleet), writer });
        Ok(())
    }
}

fn write(live: &Live, fleet: &Fleet, file: &mut dyn Write) -> io::Result<()> {
    let mut records = RecordWriter::new(file);
    let now = clock::monotonic();
    let start = Record::start(clock::realtime(), false);
    records.write(&(start, fleet.iter().count() as u32))?;
    for ((target, _), position) in fleet.iter().zip(1_u32..) {
        for record in service_records(live, fleet, target, now, false) {
            records.write(&(position, record))?;
        }
    }
    records.flush()
}

impl SavedCounters {
    /// Takes in the sessions that a killed monitor has saved after these counters.
    pub(super) fn with_newer_sessions(self, folder: &Path) -> Self {
        let Some(Record::Start { time, is_complete: false, .. }) = self.records().flatten().next()
        else {
            return self;
        };
        let sessions = FILES.read(folder, time);
        let merged = sessions.and_then(|sessions| self.merge(&sessions));
        merged.or_else(|| self.without_silences()).unwrap_or(self)
    }

    /// These counters may be months old, and a heartbeat may have ended each of their silences.
    fn without_silences(&self) -> Option<Self> {
        let records = self.records().flatten();
        let mut content = Vec::new();
        for record in records.filter(|record| !matches!(record, Record::Silence(..))) {
            postcard::to_extend(&record, &mut content).ok()?;
        }
        Some(Self(content))
    }

    /// Returns `None` if the sessions do not fit these counters.
    fn merge(&self, sessions: &[u8]) -> Option<Self> {
        let ((start, targets), mut rest): ((Record<'_>, u32), _) =
            postcard::take_from_bytes(sessions).ok()?;
        let mut newer = iter::from_fn(|| {
            let next: (u32, Record<'_>);
            (next, rest) = postcard::take_from_bytes(rest).ok()?;
            Some(next)
        })
        .peekable();
        let mut merged = Vec::with_capacity(self.0.len());
        postcard::to_extend(&start, &mut merged).ok()?;
        let mut position = 0;
        for record in self.records().flatten().skip(1) {
            match record {
                Record::Target(..) => position += 1,
                // Further targets are those of unread lists, and their sessions do not change.
                Record::Service(..) | Record::Silence(..) if position <= targets => continue,
                _ => {}
            }
            postcard::to_extend(&record, &mut merged).ok()?;
            while let Some((_, record)) = newer.next_if(|(target, _)| *target == position) {
                postcard::to_extend(&record, &mut merged).ok()?;
            }
        }
        (newer.next().is_none() && rest.is_empty()).then_some(Self(merged))
    }
}
