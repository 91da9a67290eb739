//! Reports the faults of the monitor and of its inventory, as findings of the kind `unwatched`.
//! Hosts that it cannot probe have a symptom instead, and are left to the tracker.
//!
//! `discovery` and `empty` have an incident for each group and condition. The first has the scope
//! `unwatched=discovery` or `unwatched=empty`, and further ones have scopes such as
//! `unwatched=discovery/db/unreadable`, `discovery/db/invalid` or `empty/db`. Once a cause has 20
//! incidents, the remaining groups share one, such as `empty/*`.
//!
//! Each emptied file or URL has its own ticket, such as `empty/db/5f3a09c1`, which ends after an
//! hour, or when it lists a target again. A deleted file counts only if its pattern matches no
//! other file.

mod monitor;
mod namesakes;
mod renamed;
mod stale;
mod tickets;

use std::{cell::RefCell, collections::HashSet, sync::Arc, time::Duration};

use heartprobe_cluster::faults::{FaultSource, Faults, UNWATCHED_AFTER};
use heartprobe_incidents::{Finding, IncidentKind, Role, Severity};
use heartprobe_live::{overview::Overview, snapshot::Live};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_os::clock;
use heartprobe_time::Moment;
use heartprobe_web::api::cluster::ClusterReader as _;

use self::{namesakes::Namesakes, renamed::RenamedHosts, stale::StaleAddresses};
use crate::cluster::ClusterView;

/// The source of the findings.
pub struct Unwatched {
    cluster: Option<Arc<ClusterView>>,
    metrics: Arc<MonitorMetrics>,
    memory: RefCell<Memory>,
}

#[derive(Debug, Default)]
struct Memory {
    stale: StaleAddresses,
    renamed: RenamedHosts,
    namesakes: Namesakes,
    quorum_lost: Option<Moment>,
    /// The ids of the findings in the first [`UNWATCHED_AFTER`] of this run.
    found_again: HashSet<String>,
}

impl Unwatched {
    pub fn new(metrics: Arc<MonitorMetrics>, cluster: Option<Arc<ClusterView>>) -> Self {
        Self { cluster, metrics, memory: RefCell::default() }
    }

    pub fn is_unfit(&self) -> bool {
        !self.metrics.fitness.is_fit()
    }

    /// Returns the findings at `time`, ms since the Unix epoch.
    pub fn findings(&self, live: &Live, overview: &Overview<'_>, time: u64) -> Vec<Finding> {
        let now = clock::monotonic();
        let mut memory = self.memory.borrow_mut();
        let cluster = self.cluster.as_ref();
        if let Some(cluster) = cluster.filter(|cluster| cluster.role() == Role::Unable) {
            let lasted = Duration::from_nanos(now.since(*memory.quorum_lost.get_or_insert(now)));
            return Vec::from_iter((lasted >= UNWATCHED_AFTER).then(|| lost_quorum(cluster, time)));
        }
        memory.quorum_lost = None;
        memory.renamed.report(live, now);
        memory.namesakes.report(live, now);
        if let Some(cluster) = cluster {
            live.extensions
                .board::<Faults>()
                .set_each(FaultSource::Lists, cluster.differing_lists());
        }
        let mut findings = monitor::findings(live, &self.metrics, now, time);
        findings.extend(memory.stale.findings(live, overview, now, time));
        let age = live.observed.probers.age();
        keep_restored(live, age, &mut memory.found_again, &mut findings);
        findings
    }
}

/// Returns when a fault began that becomes due at `time`, ms since the Unix epoch.
const fn began(time: u64, allowance: Duration) -> u64 {
    time.saturating_sub(allowance.as_millis() as u64)
}

fn lost_quorum(cluster: &ClusterView, time: u64) -> Finding {
    let report = cluster.report();
    let unheard = report.members.iter().filter(|member| !member.heard);
    let unheard: Vec<_> = unheard.map(|member| &*member.name).collect();
    let summary = format!(
        "monitor {} has no quorum, so it can report no outage; it does not hear {}",
        report.monitor,
        unheard.join(", ")
    );
    let since = began(time, UNWATCHED_AFTER);
    Finding::unwatched(Finding::QUORUM, Severity::Critical, summary, since)
}

/// Keeps the incidents of the last run open until this run has had time to find their causes again.
fn keep_restored(
    live: &Live,
    age: Duration,
    found_again: &mut HashSet<String>,
    findings: &mut Vec<Finding>,
) {
    if age >= UNWATCHED_AFTER {
        return;
    }
    found_again.extend(findings.iter().map(|finding| finding.id.clone()));
    for incident in &live.incidents.current().open {
        let headline = &incident.headline;
        if headline.kind == IncidentKind::Unwatched
            && let Some(id) = headline.scope.finding()
            && !found_again.contains(id)
        {
            findings.push(Finding {
                is_explained: true,
                ..Finding::unwatched(id, headline.severity, headline.cause.clone(), headline.since)
            });
        }
    }
}

#[test]
fn ids_of_findings_are_kept_only_at_the_start() {
    let live = heartprobe_live::testing::sample().live;
    let mut ids = HashSet::new();
    for (id, age) in [("empty/a", Duration::ZERO), ("empty/b", UNWATCHED_AFTER)] {
        let finding = Finding::unwatched(id, Severity::Warning, String::new(), 0);
        keep_restored(&live, age, &mut ids, &mut vec![finding]);
    }
    assert_eq!(Vec::from_iter(ids), ["empty/a"]);
}
