//! The task that records each change of the fleet and of maintenance.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use heartprobe_live::{maintenance::PlannedWork, snapshot::Live};
use heartprobe_os::threads;
use heartprobe_storage::faults::WriteStatus;
use tokio::time::sleep;

use super::{Listing, folder, open_file};
use crate::{
    HistoryBoard, HistoryFolder,
    journal::{Journal, SpanKind},
};

/// How often the fleet is polled for changes. After a write for a large fleet, the task rests
/// `PAUSE` times as long as the write took. A window that begins meanwhile is recorded late.
const INTERVAL: Duration = Duration::from_millis(250);
const PAUSE: u32 = 19;

/// How long to wait for a disk that failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// How long appended changes wait until they are merged into the snapshot.
const MERGE_AFTER: Duration = Duration::from_hours(1);

/// Records every change of the fleet and of maintenance until the future is dropped. The journal
/// may use half of the events' size limit.
pub async fn keep_roster(live: Arc<Live>, events: HistoryFolder) {
    // This logs damage before a report depends on it. If the disk fails, the open spans cannot be
    // written either, and that is logged.
    let journal = folder(&events.path);
    let check = threads::run(move || {
        threads::lower_priority();
        drop(Journal::visit(&journal, u64::MAX, drop));
    });
    let _ = tokio::join!(
        keep(SpanKind::Members, &live, &events),
        keep(SpanKind::Maintenance, &live, &events),
        check
    );
}

async fn keep(kind: SpanKind, live: &Live, events: &HistoryFolder) {
    let board = live.extensions.board::<HistoryBoard>();
    let mut recorded = None::<Listing>;
    let mut first_append = None::<Instant>;
    let status = WriteStatus::new(open_file(kind, &folder(&events.path)), "roster");
    let mut planned = PlannedWork::default();
    loop {
        sleep(INTERVAL).await;
        // Before the fleet is read, which may be empty until the monitor is ready.
        if !live.observed.probers.is_ready() {
            continue;
        }
        let fleet = live.whole_fleet();
        let began = Instant::now();
        let maintenance =
            (kind == SpanKind::Maintenance).then(|| planned.targets(&live.maintenance, &fleet));
        let clock = board.clock.read();
        let present = Listing { fleet, maintenance, skew: Some(clock.skew) };
        let is_merge_due = first_append.is_some_and(|at| at.elapsed() >= MERGE_AFTER);
        let before = recorded.replace(present.clone()).filter(|_| !is_merge_due);
        if before.as_ref().is_some_and(|before| before.is_same(&present)) {
            continue;
        }
        let is_large = present.fleet.is_large();
        let may_append = kind == SpanKind::Members && is_large;
        let before = if may_append { before } else { None };
        let folder = folder(&events.path);
        let most = events.most / 2;
        let known = board.membership.load_full();
        let now = clock.steady();
        status.begin();
        let written = threads::run(move || {
            match before
                .and_then(|before| present.record_changes((&before, &known), &folder, most, now))
            {
                Some(appended) => appended.map(|membership| (membership, true)),
                None => Ok((present.record(&folder, most, now)?, false)),
            }
        });
        match written.await.flatten() {
            Ok((membership, has_appended)) => {
                status.succeed();
                first_append = has_appended.then(|| first_append.unwrap_or(began));
                if kind == SpanKind::Members {
                    // If the events were deleted, the skew went with them, and hosts would not
                    // count until the clock has caught up.
                    board.clock.continue_from(membership.latest(), 0);
                    board.membership.store(Arc::new(membership));
                }
                if is_large {
                    sleep(began.elapsed() * PAUSE).await;
                }
            }
            Err(error) => {
                status.fail(&error);
                recorded = None;
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}
