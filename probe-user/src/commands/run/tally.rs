//! Counts each host's scheduled pings for the summary, and limits them for `--count`. The monitor's
//! own counters would include retries and earlier runs.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use heartprobe_cluster::topic::Topic;
use heartprobe_feature::{Feature, FeatureConfig, MonitorHandle};
use heartprobe_fleet::Capacity;
use heartprobe_live::{readings::TargetReading, snapshot::Live};
use heartprobe_os::clock;
use heartprobe_rows::{PingListener, recent_pings::PingResult, zeroed::Chunked};
use heartprobe_time::Moment;
use heartprobe_verdicts::{availability::BOOT_TIME, cause::Cause};
use heartprobe_web::Routes;
use probe_common::index::TargetIndex;
use tokio::time::sleep;

use super::summary::{HostResult, PingCounts};

const POLL: Duration = Duration::from_millis(50);

/// A ping gets no result if its host's address changes meanwhile. It is replaced after this long.
const MAX_RESULT_WAIT: Duration = Duration::from_secs(10);

/// Names are given up when none has resolved for this long. A resolver tries its second server
/// after five seconds.
const LOOKUP_WAIT: Duration = Duration::from_secs(6);

/// A missed ping may still be answered. As in `ping`, the wait is twice the longest round trip, but
/// at least this long.
const MIN_OVERDUE_WAIT: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct Tally {
    /// The pings for each host; `None`: no limit.
    count: Option<u32>,
    /// Each has its own lock, so that no prober waits while all are read.
    hosts: Chunked<Mutex<HostTally>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct HostTally {
    pings: PingCounts,
    admitted: u32,
    last_admitted: Moment,
    last_missed: Moment,
}

impl HostTally {
    fn awaits_replies(&self, now: Moment) -> bool {
        let longest = self.pings.times.figures().map_or(0.0, |[_, _, max, _]| max / 1e3);
        let wait = Duration::from_secs_f64(2.0 * longest).max(MIN_OVERDUE_WAIT);
        self.pings.unanswered() > 0 && now < self.last_missed + wait
    }
}

impl Tally {
    pub fn new(count: Option<u32>) -> Self {
        let hosts = Chunked::new(Capacity::within(None, [0, 0]).targets);
        Self { count, hosts }
    }

    fn host(&self, target: TargetIndex) -> MutexGuard<'_, HostTally> {
        let host = self.hosts.get_or_create(target.get());
        host.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until every host has had its pings. Without a count it never ends.
    pub async fn completed(&self, live: &Live) {
        let Some(count) = self.count else {
            return std::future::pending().await;
        };
        let begin = Instant::now();
        let mut version = 0;
        let mut last_resolved = begin;
        loop {
            sleep(POLL).await;
            let fleet = live.fleet.load_full();
            let now = clock::monotonic();
            if fleet.version != version {
                version = fleet.version;
                last_resolved = Instant::now();
            }
            let is_complete = fleet.iter().all(|(index, target)| {
                let host = *self.host(index);
                if host.pings.sent >= count {
                    return !host.awaits_replies(now);
                }
                if target.address.is_none() {
                    return last_resolved.elapsed() >= LOOKUP_WAIT;
                }
                // After the time to boot, a link's vacant addresses are pinged only now and then.
                let planned = fleet.class_of(target).interval * count.saturating_add(2);
                host.pings.sent > 0
                    && host.pings.received() == 0
                    && begin.elapsed() > planned.max(Duration::from_millis(BOOT_TIME))
            });
            if is_complete && !fleet.targets.is_empty() {
                return;
            }
        }
    }

    pub fn results(&self, live: &Live) -> Vec<HostResult> {
        let snapshot = live.snapshot();
        snapshot.readings(None).map(|reading| self.result(&reading)).collect()
    }

    fn result(&self, reading: &TargetReading<'_>) -> HostResult {
        let mut pings = self.host(reading.index).pings;
        // The run ended before the timeout of the host's first answered ping.
        if pings.received() == 0
            && let Some(rtt) = reading.rtt()
        {
            pings.sent += 1;
            pings.times.add(rtt.as_nanos() as u64);
        }
        // A short run ends before the verdict.
        let cause = match reading.cause() {
            Cause::NoResult | Cause::Missed(_) if let Some(failure) = reading.last_failure() => {
                Cause::Failed(failure)
            }
            Cause::NoResult if reading.target.address.is_none() => Cause::NameUnresolved,
            Cause::NoResult | Cause::Missed(_) if pings.unanswered() > 0 => {
                Cause::Missed(pings.unanswered())
            }
            Cause::NoResult if pings.unsent > 0 => Cause::PingsUnsent,
            cause => cause,
        };
        HostResult { name: reading.target.label().to_string(), pings, cause }
    }
}

impl PingListener for Tally {
    fn admit(&self, target: TargetIndex, now: Moment) -> bool {
        let Some(count) = self.count else { return true };
        let mut host = self.host(target);
        let is_due = host.pings.sent < count
            && (host.admitted < count || now >= host.last_admitted + MAX_RESULT_WAIT);
        if is_due {
            host.admitted = host.admitted.saturating_add(1);
            host.last_admitted = now;
        }
        is_due
    }

    fn add(&self, target: TargetIndex, result: PingResult) {
        let mut host = self.host(target);
        if host.pings.sent == self.count.unwrap_or(u32::MAX) {
            return;
        }
        host.pings.sent += 1;
        match result {
            PingResult::Answered(nanos) => host.pings.times.add(nanos),
            PingResult::Unsent => host.pings.unsent += 1,
            PingResult::Missed | PingResult::Overdue => host.last_missed = clock::monotonic(),
        }
    }

    fn add_overdue(&self, target: TargetIndex, rtt_ns: u64) {
        let mut host = self.host(target);
        if host.pings.unanswered() > 0 {
            host.pings.overdue += 1;
            host.pings.times.add(rtt_ns);
        }
    }
}

/// Gives a tally to the probers before their first ping.
pub struct TallyFeature(pub Arc<Tally>);

impl Feature for TallyFeature {
    fn attach(&mut self, live: &Live, _: &FeatureConfig) -> Option<Arc<dyn Topic>> {
        live.observed.ping_listener.get_or_init(|| self.0.clone());
        None
    }

    fn start(&mut self, _: &MonitorHandle, _: &FeatureConfig) -> anyhow::Result<Routes> {
        Ok(Routes::default())
    }
}

#[test]
fn only_a_ping_without_a_result_is_replaced() {
    let tally = Tally::new(Some(2));
    let host = TargetIndex(0);
    let admit = |second: u64| tally.admit(host, Moment(second * 1_000_000_000));
    assert_eq!([1, 2, 3].map(admit), [true, true, false]);
    tally.add(host, PingResult::Unsent);
    assert_eq!([20, 21].map(admit), [true, false]);
    tally.add(host, PingResult::Answered(1));
    assert!(!admit(60));
}
