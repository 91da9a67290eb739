//! The parts of a report.

use heartprobe_fleet::TargetId;
use heartprobe_history::PastCause;
use heartprobe_latency::{PeriodGraph, PingEndpoints};
use heartprobe_live::incidents::report::IncidentReport;
use heartprobe_verdicts::{availability::Availability, cause::CauseFacts};
use serde::{Deserialize, Serialize};

/// What became of a window of time.
#[derive(Debug, Serialize, Deserialize)]
pub struct FleetReport {
    /// When it began.
    pub since: String,
    /// When it ended.
    pub until: String,
    /// Both times in ms since the Unix epoch, so that the report can be repeated exactly.
    #[serde(default)]
    pub unix_ms: [u64; 2],
    /// The service whose availability this is; absent for that of hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service: Option<String>,
    /// Each group, in the order of the configuration, then those that were removed.
    pub groups: Vec<GroupAvailability>,
    /// The targets that were down for longest, and then the others.
    pub targets: Vec<TargetAvailability>,
    /// Which targets and times it lacks, and which damaged files affect it; `null`: none.
    pub missing: Option<String>,
    /// The zone of the month, and of times in `missing`.
    pub time_zone: String,
    /// The availability that is aimed at, in percent.
    pub objective: Option<f64>,
    /// How many targets there were.
    pub target_count: usize,
    /// The sum of them.
    pub total: AvailabilityReport,
    /// The sums for each value of the label `by`, the least available first.
    pub zones: Vec<ZoneAvailability>,
    /// The ten outages that took the most time of hosts.
    pub incidents: Vec<IncidentCost>,
    /// Delay and loss, which availability does not show. The report of a service and that of the
    /// archive lack it.
    pub network: Option<NetworkReport>,
}

/// How well the network worked while hosts were up.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct NetworkReport {
    /// The monitor that measured it; `null` outside of a cluster.
    pub monitor: Option<String>,
    /// The zones of the report's hosts, and the groups of those without a zone.
    pub scopes: Vec<ScopeQuality>,
    /// The incidents of loss, delay, MTU, flapping, disputed hosts and partitions, the oldest first.
    pub incidents: Vec<IncidentReport>,
    /// The IDs of those `incidents` that are about HTTP or TLS requests, and not about pings.
    pub request_incidents: Vec<String>,
    /// A notice of what these lists lack.
    pub missing: Option<String>,
    /// The graphs of the worst scopes, the worst first, if they were asked for.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub graphs: Vec<PeriodGraph>,
}

/// The delay and loss of a whole zone or group.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ScopeQuality {
    /// Its name in the history, such as `site=fra` or `group=web`.
    pub scope: String,
    /// The names and values of its labels, from coarse to fine. A group has the label `group`.
    pub labels: Vec<[String; 2]>,
    /// Whether its figures also cover hosts outside of the selection.
    pub has_other_hosts: bool,
    /// Its value of the label `by`, if that row of `zones` has exactly the same hosts.
    pub zone: Option<String>,
    /// Its name, if that row of `groups` has exactly the same hosts.
    pub group: Option<String>,
    /// Whether the delay and loss of this group or zone now include HTTP or TLS targets.
    pub requests: bool,
    /// The median round-trip time; `null` without a reply.
    pub rtt_median_seconds: Option<f64>,
    /// The 95th percentile of the round-trip times.
    pub rtt_p95_seconds: Option<f64>,
    /// The fraction of pings that live hosts lost.
    pub loss: Option<f64>,
    /// The time that these figures cover.
    pub observed_seconds: u64,
    /// The pings that `loss` is a fraction of; `null` unless they were counted in all that time.
    pub pings_sent: Option<u64>,
    /// How many of them were lost.
    pub pings_lost: Option<u64>,
    /// The fraction of the time in which pinged hosts were dead or cut off, and their pings were
    /// not counted; `null` if `pings_sent` is.
    pub unreachable: Option<f64>,
    /// From where to where its pings go today; only if the report has no other zone or group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoints: Option<PingEndpoints>,
}

/// What became of the targets with one value of a label.
#[derive(Debug, Serialize, Deserialize)]
pub struct ZoneAvailability {
    /// The value; empty for targets without the label.
    pub zone: String,
    /// How many targets had it.
    pub targets: usize,
    /// The sum of them.
    #[serde(flatten)]
    pub availability: AvailabilityReport,
}

/// What an incident has cost.
#[derive(Debug, Serialize, Deserialize)]
pub struct IncidentCost {
    /// The downtime of the report's hosts in it, s. Beyond 200 hosts it is extrapolated.
    pub host_seconds: f64,
    /// The incident.
    pub incident: IncidentReport,
}

/// What became of a group.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupAvailability {
    /// Its name.
    pub group: String,
    /// How many targets it had.
    pub targets: usize,
    /// The sum of them.
    #[serde(flatten)]
    pub availability: AvailabilityReport,
}

/// What became of a target.
#[derive(Debug, Serialize, Deserialize)]
pub struct TargetAvailability {
    /// Its group and its name.
    #[serde(flatten)]
    pub id: TargetId,
    /// Whether another group has a target of this name.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
    /// Its times.
    #[serde(flatten)]
    pub availability: AvailabilityReport,
}

/// The times of a target, or of all targets of a group together.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct AvailabilityReport {
    /// Which part of the known time it was up, of 1; `null` if nothing is known.
    pub availability: Option<f64>,
    /// How often it was down.
    pub outages: u64,
    /// For how long it was up, s.
    pub up_seconds: f64,
    /// For how long it was down, s.
    pub down_seconds: f64,
    /// For how long the monitor could not tell, or it was booting, s.
    pub unknown_seconds: f64,
    /// The mean length of an outage (MTTR), s.
    pub mean_outage_seconds: Option<f64>,
    /// The longest outage, s.
    pub longest_outage_seconds: f64,
    /// The cause of the longest outage, in the stored words.
    pub cause: Option<String>,
    /// That cause for people, with the reasons of failed checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
    /// That cause for programs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub facts: Option<Box<CauseFacts>>,
    /// For how long it was in a timed window or an announced restart, s.
    pub maintenance_seconds: f64,
    /// For how long this monitor has no record of it, s.
    pub unobserved_seconds: f64,
    /// The fraction of the period that was recorded, from 0 to 1.
    pub observed: Option<f64>,
    /// Which part of the downtime that the objective allows is left, of 1; negative if it is exceeded.
    pub budget_left: Option<f64>,
    /// The same as time, s.
    pub budget_left_seconds: Option<f64>,
    /// For a sum of targets: how many incidents had their outages, if any are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incidents: Option<usize>,
}

impl AvailabilityReport {
    /// Adds the cause of the longest outage.
    pub(crate) fn with_cause(self, cause: Option<&PastCause>) -> Self {
        Self {
            cause: cause.map(|cause| cause.words.to_string()),
            explanation: cause.map(|cause| cause.facts.to_string()),
            facts: cause.map(|cause| Box::new(cause.facts.clone())),
            ..self
        }
    }

    /// Creates it without a cause. The budget also covers the time that is `ahead` in the period, ms.
    pub fn new(of: Availability, ahead: u64, objective: Option<f64>) -> Self {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        let budget = objective.map(|percent| {
            (100.0 - percent) / 100.0 * seconds((of.up + of.down).saturating_add(ahead))
        });
        let budget = budget.filter(|&budget| budget > 0.0);
        Self {
            availability: of.share(),
            outages: of.outages,
            up_seconds: seconds(of.up),
            down_seconds: seconds(of.down),
            unknown_seconds: seconds(of.unknown),
            mean_outage_seconds: of.mean_outage().map(seconds),
            longest_outage_seconds: seconds(of.longest),
            cause: None,
            explanation: None,
            facts: None,
            incidents: None,
            maintenance_seconds: seconds(of.maintenance),
            unobserved_seconds: seconds(of.unobserved),
            observed: of.observed(),
            budget_left: budget.map(|budget| 1.0 - seconds(of.down) / budget),
            budget_left_seconds: budget
                .map(|budget| ((budget - seconds(of.down)) * 1e3).round() / 1e3),
        }
    }
}
