//! What the tracker needs to know about hosts.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::Fleet;
use heartprobe_verdicts::{
    cause::{Cause, CauseFacts},
    check_failure::FailedCheck,
};
use probe_common::index::TargetIndex;

use crate::{
    CrashLoop, Domains, Edge, FlapOutages, IncidentFacts, IncidentKind, Measurement, MeshFindings,
    Severity, Silence, Timing,
};

/// The whole fleet at one moment.
pub trait FleetView {
    /// Returns the fleet.
    fn fleet(&self) -> &Arc<Fleet>;

    /// Returns its failure domains. Asked only while a host lacks an incident, since indexing a large fleet takes time.
    fn domains(&self) -> Arc<Domains>;

    /// Returns at least all hosts that are silent, have a symptom or are in maintenance.
    fn unwell(&self) -> Vec<TargetIndex>;

    /// Returns the hosts whose condition may have changed since the last step; `None`: any may have.
    fn changed(&self) -> Option<Vec<TargetIndex>> {
        None
    }

    /// Returns the hosts that the monitor's last run did not have; `None` if that is not known.
    fn new_hosts(&self) -> Option<Vec<TargetIndex>> {
        None
    }

    /// Returns whether a new host that counts as well has answered. In a cluster it counts as well until the others know it.
    fn has_answered(&self, _host: TargetIndex) -> bool {
        true
    }

    /// Returns whether a host is known to have answered since it was listed, whatever its condition.
    fn has_ever_answered(&self, _host: TargetIndex) -> bool {
        false
    }

    /// Returns whether another monitor says that a host has not paged yet.
    fn is_unannounced_elsewhere(&self, _host: TargetIndex) -> bool {
        false
    }

    /// Returns the members that other monitors have in the incident with this id.
    fn members_elsewhere(&self, _id: &str) -> Vec<Arc<crate::SharedMembers>> {
        Vec::new()
    }

    /// Returns the names of the monitors that miss a disputed host.
    fn missed_by(&self, _host: TargetIndex) -> Option<Arc<str>> {
        None
    }

    /// Returns the hosts of each scope that loses pings, in ascending order.
    fn lossy_scopes(&self) -> &[Vec<TargetIndex>] {
        &[]
    }

    /// Returns the condition of a host, apart from its services and its probe.
    fn condition(&self, host: TargetIndex) -> HostCondition;

    /// Returns each service that does not work on a host that answers, and its probe if that fails.
    /// The tracker derives the symptoms `zombie` and `service` from these.
    fn service_faults(&self, host: TargetIndex) -> Vec<ServiceFault>;

    /// Returns for how long a host has been [`HostCondition::Silent`] at the time of the step.
    fn silent_for(&self, _host: TargetIndex) -> Duration {
        Duration::ZERO
    }

    /// Returns for how long a host that is down has announced that it restarts.
    fn restart_time(&self, _host: TargetIndex) -> Option<Duration> {
        None
    }

    /// Returns whether a service, or else the host itself, has no verdict that shows a recovery,
    /// although the host's condition may be well.
    fn is_in_doubt(&self, _host: TargetIndex, _service: Option<&str>) -> bool {
        false
    }

    /// Returns whether a host in maintenance is down, or lacks one of these services.
    fn is_out_in_window(&self, _host: TargetIndex, _services: &[&str]) -> bool {
        false
    }

    /// Returns whether a host answers and these of its services work, even if it is in maintenance.
    fn works(&self, host: TargetIndex, services: &[&str]) -> bool {
        self.condition(host) == HostCondition::Well
            && self.service_faults(host).iter().all(|fault| !services.contains(&&*fault.name))
    }

    /// Returns the silences that hold, by the ids of their incidents; `None` while they are unread.
    fn silences(&self) -> Option<&BTreeMap<String, Silence>> {
        None
    }

    /// Returns why a host is unwatched, such as `tun0 is down`.
    fn obstacle(&self, host: TargetIndex) -> Option<CauseFacts> {
        Some(self.cause(host)?.facts())
    }

    /// Returns whether maintenance covers a removed host, or a group, with this key and these labels.
    fn excuses(&self, _key: u64, _labels: &BTreeMap<String, String>) -> bool {
        false
    }

    /// Returns whether the host with this key is in maintenance until it is up.
    fn is_known_dead(&self, _key: u64) -> bool {
        false
    }

    /// Returns the cause of a host's verdict, without failed checks: it becomes a label of alerts.
    fn cause(&self, host: TargetIndex) -> Option<Cause>;

    /// Returns the known reasons why the services of a host are dead; `None` if none is dead.
    fn failed_checks(&self, _host: TargetIndex) -> Option<Vec<FailedCheck>> {
        None
    }

    /// Returns how much these hosts suffer from a symptom, if it has a measure and they show it.
    fn measure(&self, kind: IncidentKind, hosts: &[TargetIndex]) -> Option<Measurement>;

    /// Returns when a symptom of these hosts began or ended; `None` if their verdicts tell that.
    fn date(&self, _kind: IncidentKind, _hosts: &[TargetIndex], _edge: Edge) -> Option<Timing> {
        None
    }

    /// Returns whether the loss of these hosts comes from paths that lose everything.
    fn has_dead_paths(&self, _hosts: &[TargetIndex]) -> bool {
        false
    }

    /// Returns the service that makes a host flap, if one does.
    fn crash_loop(&self, _host: TargetIndex) -> Option<CrashLoop> {
        None
    }

    /// Returns the outages of a host that flaps.
    fn flap_outages(&self, _host: TargetIndex) -> Option<FlapOutages> {
        None
    }

    /// Returns whether a host flaps mostly because it stops answering.
    fn flaps_by_silence(&self, _host: TargetIndex) -> bool {
        false
    }

    /// Returns the faults that features report.
    fn findings(&self) -> Vec<Finding> {
        Vec::new()
    }

    /// Returns the start of this run, in ms since the Unix epoch, while the findings of a kind may
    /// lack faults that the last run saved.
    fn lacks_findings_before(&self, _kind: IncidentKind) -> Option<u64> {
        None
    }

    /// Returns whether those faults are lost for good, and not merely unread.
    fn has_lost_findings(&self, _kind: IncidentKind) -> bool {
        false
    }

    /// Returns what the mesh has found; `None` if the mesh is off.
    fn mesh(&self) -> Option<Arc<MeshFindings>> {
        None
    }
}

/// What a verdict means for incidents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HostCondition {
    /// Healthy.
    Well,
    /// It or its dead parent is in maintenance, which counts as healthy.
    Maintenance,
    /// Neither opens nor ends an incident.
    Unknown,
    /// It answers, but its loss has not certainly ended. That ends an outage, and no milder incident.
    Improving,
    /// Not dead yet. It opens no incident, but helps to find the scope of one.
    Silent,
    /// Has a symptom that is too recent to open an incident, but helps to find a scope. For other kinds it counts as healthy.
    Suspect(IncidentKind),
    /// Needs an incident.
    Symptom(Symptom),
}

/// The worst that is wrong with a host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Symptom {
    /// Its kind.
    pub kind: IncidentKind,
    /// The dead service for the kind `service`, and the cause for the kind `unwatched`.
    pub service: Option<Arc<str>>,
    /// When it began, ms since the Unix epoch.
    pub since: u64,
}

impl Symptom {
    /// The cause of a host that the monitor cannot probe.
    pub const UNREACHABLE: &str = "unreachable";
    /// The cause of a host whose name has no address.
    pub const UNRESOLVED: &str = "unresolved";
}

/// A service that does not work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceFault {
    /// Its name, or [`Self::PROBE`].
    pub name: Arc<str>,
    /// Why it does not work.
    pub state: ServiceState,
    /// When that began, ms since the Unix epoch; `None`: just now.
    pub since: Option<u64>,
}

impl ServiceFault {
    /// Stands for what the host's probe asks: its reflector, port or URL.
    pub const PROBE: &str = "";
}

/// Why a service does not work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceState {
    /// It is owed a page.
    Dead,
    /// It has announced a restart of this length.
    Restarting(Duration),
    /// The same because its check fails, and its session would have ended by now.
    FailedRestarting(Duration),
    /// It is in maintenance until it is up.
    KnownDead,
}

/// A fault that a feature reports, such as a failed job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// The kind of its incident.
    pub kind: IncidentKind,
    /// `NAME` or `HOST/NAME`.
    pub id: String,
    /// Its name without the host.
    pub name: String,
    /// How many hosts could have a fault of this name.
    pub hosts: u32,
    /// What is wrong, as a verb: `failed`.
    pub fault: &'static str,
    /// What is wrong, in a sentence that names the subject.
    pub summary: String,
    /// When that began, ms since the Unix epoch.
    pub since: u64,
    /// How urgent it is.
    pub severity: Severity,
    /// Its labels and those of its host, `group` among them.
    pub labels: BTreeMap<String, String>,
    /// The targets that share this one fault, such as a certificate; empty if it is not about targets.
    pub targets: Vec<TargetIndex>,
    /// Whether its host is down or in maintenance. Then no incident opens, but an open one stays.
    pub is_explained: bool,
    /// How many reasons `summary` gives, if each further one is news.
    pub reasons: Option<u32>,
    /// What `summary` says, as fields.
    pub facts: IncidentFacts,
}

impl Finding {
    /// The id of the finding that the monitor has lost its quorum.
    pub const QUORUM: &str = "quorum";

    /// Creates the finding that something is not watched, without targets or labels.
    pub fn unwatched(id: &str, severity: Severity, summary: String, since: u64) -> Self {
        Self {
            kind: IncidentKind::Unwatched,
            id: id.to_owned(),
            name: id.to_owned(),
            hosts: 1,
            fault: "is not watched",
            summary,
            since,
            severity,
            labels: BTreeMap::new(),
            targets: Vec::new(),
            is_explained: false,
            reasons: None,
            facts: IncidentFacts::default(),
        }
    }
}
