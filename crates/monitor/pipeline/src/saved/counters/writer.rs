//! Writes the records of the counters. A file that is not complete gets no counts, because no run
//! would use them, and they would take most of its size.

use std::{
    fmt::Write as _,
    io::{self, Write},
};

use heartprobe_fleet::Fleet;
use heartprobe_live::{exposition::Exporter, snapshot::Live};
use heartprobe_metrics::{GroupCounters, totals};
use heartprobe_os::clock;
use heartprobe_rows::{
    histograms::RttHistogram, received::Received, sessions::ServiceCounts, targets::TargetCounts,
};
use heartprobe_time::Moment;
use probe_common::index::TargetIndex;
use serde::Serialize;

use super::{Record, SavedState};

/// Records are passed to the compressor in chunks of this many bytes.
const CHUNK_SIZE: usize = 1 << 16;

/// Packs records into a file.
pub(super) struct RecordWriter<'a> {
    file: &'a mut dyn Write,
    chunk: Vec<u8>,
}

impl<'a> RecordWriter<'a> {
    pub fn new(file: &'a mut dyn Write) -> Self {
        let chunk = Vec::new();
        Self { file, chunk }
    }

    pub fn write(&mut self, record: &impl Serialize) -> io::Result<()> {
        postcard::to_extend(record, &mut self.chunk).map_err(io::Error::other)?;
        if self.chunk.len() >= CHUNK_SIZE {
            self.flush()?;
        }
        Ok(())
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.file.write_all(&self.chunk)?;
        self.chunk.clear();
        Ok(())
    }
}

pub(super) fn write(
    exporter: &Exporter,
    earlier: Option<&SavedState>,
    time: u64,
    is_complete: bool,
    file: &mut dyn Write,
) -> io::Result<()> {
    let mut records = RecordWriter::new(file);
    records.write(&Record::start(time, is_complete))?;
    let mut received = Received::default();
    let mut counters = None;
    if is_complete {
        received = exporter.received();
        counters = Some(exporter.metrics.group_counters());
        for (series, total) in totals(&exporter.metrics.gather()) {
            records.write(&Record::Series(series, total))?;
        }
        records.write(&Record::Received(received.fates, received.beats))?;
    }
    let live = &exporter.live;
    let fleet = live.fleet.load_full();
    for (number, group) in fleet.groups.iter().enumerate() {
        // Another fleet may just have taken its place.
        let counters = counters
            .as_ref()
            .and_then(|counters| counters.get(number))
            .filter(|counters| counters.name == group.name);
        let totals = counters.map_or_default(GroupCounters::totals);
        let rtt = received.rtt.get(number).copied().unwrap_or_default();
        let group = Record::Group(&group.name, totals, rtt.buckets, rtt.sum_ns);
        records.write(&group)?;
    }
    let rows = live.observed.table.rows();
    let mut name = String::new();
    let now = clock::monotonic();
    for (index, target) in fleet.iter() {
        let class = fleet.class_of(target);
        name.clear();
        // Writing to a string cannot fail.
        let _ = write!(name, "{}", target.label());
        let states = &live.observed.target_states;
        let counts = if is_complete { states.counts(rows, index) } else { TargetCounts::default() };
        records.write(&Record::Target(class.group, &name, counts))?;
        let scheduled = states.scheduled(index);
        if is_complete && scheduled > 0 {
            records.write(&Record::Scheduled(scheduled, states.scheduled_missed(index)))?;
        }
        if is_complete && class.own_histogram {
            let rtt = live.observed.rtt_histograms.get(index);
            records.write(&Record::TargetRtt(to_sparse(&rtt), rtt.sum_ns))?;
        }
        for record in service_records(live, &fleet, index, now, is_complete) {
            records.write(&record)?;
        }
    }
    if let Some(SavedState { counters: Some(counters), verdicts, .. }) = earlier {
        for record in counters.missing_in(&fleet, verdicts.is_some()) {
            records.write(&record)?;
        }
    }
    records.flush()
}

/// Returns the records of a target's services at `now`.
pub(super) fn service_records<'a>(
    live: &'a Live,
    fleet: &'a Fleet,
    target: TargetIndex,
    now: Moment,
    has_counts: bool,
) -> impl Iterator<Item = Record<'a>> {
    let sessions = &live.observed.sessions;
    let rows = live.observed.table.rows();
    fleet.services_of(target).flat_map(move |(index, service)| {
        let session = sessions.save(rows, index).map(|mut session| {
            if !has_counts {
                session.counts = ServiceCounts::default();
            }
            Record::Service(&service.name, session)
        });
        let silence = sessions.silence(rows, index, now);
        let silence = silence.map(|silence| Record::Silence(&service.name, silence.0));
        session.into_iter().chain(silence)
    })
}

/// Returns the buckets that are not empty, with their numbers.
fn to_sparse(rtt: &RttHistogram) -> Vec<(u8, u32)> {
    let buckets = (0..).zip(rtt.buckets);
    buckets.filter(|&(_, pongs)| pongs > 0).collect()
}
