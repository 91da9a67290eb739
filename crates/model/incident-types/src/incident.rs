//! An incident as readers see it. These types are saved on disk: add fields with a default, and rename none. Times are in ms since
//! the Unix epoch.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::TargetId;
use heartprobe_verdicts::{check_failure::FailedCheck, unknown_variant::or_default};
use serde::{Deserialize, Serialize};

use crate::{
    CrashLoop, FaultKey, FlapOutages, IncidentFacts, IncidentKind, IncidentScope, LabelValues,
    Lack, Measurement, Rule, Severity, Silence, Timing, WrittenTime,
};

/// How many members an incident names.
const NAMED: usize = 200;

/// How many milestones an incident keeps.
const MILESTONES: usize = 100;

/// Changes within this time are merged into one milestone.
const MILESTONE_STEP: Duration = Duration::from_secs(10);

/// Two monitors that open alike incidents within this time have raced for one outage. Otherwise the
/// older incident is left over from an earlier outage.
const RACE: Duration = Duration::from_secs(30);

/// What the members of an incident have in common, besides their symptom and scope.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Pattern {
    /// They failed together.
    #[default]
    Outage,
    /// They are stale inventory.
    NeverAnswered,
    /// They came back before their deadline.
    Restarts,
    /// They are in two zones that different monitors miss.
    Monitors,
}

impl Pattern {
    /// Returns the cause of a ticket for routine work; `None` for an outage.
    pub const fn ticket(self) -> Option<&'static str> {
        match self {
            Self::NeverAnswered => Some("never answered"),
            Self::Restarts => Some("rolling restart"),
            Self::Outage | Self::Monitors => None,
        }
    }
}

/// The part of an incident that is fixed when it opens. The monitors of a cluster share it, so that their series are equal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
pub struct Headline {
    /// Unique, and safe in a URL.
    pub id: String,
    /// The symptom.
    pub kind: IncidentKind,
    /// The dead service, for the kind `service`.
    pub service: Option<String>,
    /// The other dead services of its hosts that the page of a service took along.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub further_services: Vec<String>,
    /// What its hosts have in common.
    #[serde(deserialize_with = "or_default")]
    pub scope: IncidentScope,
    /// The severity of its most important host.
    pub severity: Severity,
    /// When its first symptom began.
    pub since: u64,
    /// `since` as a time of day, with the zone.
    pub since_text: String,
    /// When it was opened.
    pub opened: u64,
    /// The number of hosts in its scope; 0 for `other`, and for a group that lacks hosts.
    pub total: u32,
    /// The dead parent, the first measurement, the names of a few hosts, or the cause of a single host's verdict; may be empty.
    pub cause: String,
    /// The sentence with which it opened, as a [label](crate::summary_label). It is empty if the
    /// incident opened under a release without this field, or beside one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub summary: String,
    /// The labels that its first hosts share.
    pub labels: BTreeMap<String, String>,
    /// The address of its page.
    pub url: String,
    /// When it was closed.
    pub ended: Option<u64>,
    /// What else its members have in common.
    #[serde(default, deserialize_with = "or_default")]
    pub pattern: Pattern,
    /// The number of affected members when it opened; 0 if that is not known.
    #[serde(default)]
    pub count: u32,
    /// Distinguishes incidents of one kind and scope that are open together. The first has 0.
    #[serde(default)]
    pub wave: u32,
    /// The ids of the earlier incidents whose members it includes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub absorbs: Vec<String>,
    /// The rule that opened it.
    #[serde(default)]
    pub rule: Rule,
    /// How many hosts of its shared scope were out of service when it opened, in any incident.
    #[serde(default)]
    pub down: u32,
    /// The end of `cause` that gives the total, such as `now 70 of 741 down`; may be empty.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tally: String,
    /// `cause` without `tally`, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause_before_tally: Option<String>,
    /// Whether a follower opened it. It then yields to a twin that the leader may have sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_follower: bool,
    /// What `cause` and `tally` say, as fields.
    #[serde(default = "IncidentFacts::missing")]
    pub facts: IncidentFacts,
}

impl Headline {
    /// Returns whether the page of a service has also reported this one.
    pub fn takes_along(&self, service: &str) -> bool {
        self.further_services.iter().any(|name| name == service)
    }

    /// Returns whether this release knows the kind and the scope, and so can continue the incident.
    pub fn is_known(&self) -> bool {
        self.kind != IncidentKind::Unknown && self.scope != IncidentScope::Unknown
    }

    /// Returns one that [`Locale::complete`](crate::text::Locale::complete) has yet to give an id.
    #[doc(hidden)]
    pub fn draft(
        kind: IncidentKind,
        scope: IncidentScope,
        severity: Severity,
        since: u64,
        opened: u64,
    ) -> Self {
        Self {
            id: String::new(),
            kind,
            service: None,
            scope,
            severity,
            since,
            since_text: String::new(),
            opened,
            total: 0,
            cause: String::new(),
            summary: String::new(),
            labels: BTreeMap::new(),
            url: String::new(),
            ended: None,
            pattern: Pattern::Outage,
            count: 0,
            wave: 0,
            absorbs: Vec::new(),
            rule: Rule::Immediate,
            down: 0,
            tally: String::new(),
            cause_before_tally: None,
            further_services: Vec::new(),
            is_of_follower: false,
            facts: IncidentFacts::default(),
        }
    }

    /// Returns the value of the `scope` label.
    pub fn scope_text(&self) -> String {
        match (&self.scope, &self.service) {
            (IncidentScope::Target(id), Some(service)) => {
                format!("service={}/{}/{service}", id.group, id.target)
            }
            (scope, _) => scope.to_string(),
        }
    }

    /// Returns the cause without the total, which holds only for the moment of the page.
    pub fn lasting_cause(&self) -> &str {
        self.cause_before_tally.as_ref().unwrap_or(&self.cause)
    }

    /// Adds the total. Alert rules show only the cause, so the total is also appended to that.
    #[doc(hidden)]
    pub fn add_tally(&mut self, tally: String) {
        let separator = if self.cause.is_empty() { "" } else { "; " };
        let whole = format!("{}{separator}{tally}", self.cause);
        self.cause_before_tally = Some(std::mem::replace(&mut self.cause, whole));
        self.tally = tally;
    }

    /// Orders scopes from narrow to wide.
    #[doc(hidden)]
    pub const fn width(&self) -> (bool, u32) {
        (self.scope.is_unbounded(), self.total)
    }

    /// Returns whether both describe the same outage.
    #[doc(hidden)]
    pub fn is_alike(&self, other: &Self) -> bool {
        (self.kind, self.severity, self.pattern, self.wave)
            == (other.kind, other.severity, other.pattern, other.wave)
            && (&self.service, &self.scope) == (&other.service, &other.scope)
    }

    /// Returns whether two monitors have opened both at once for the same outage.
    pub fn is_twin_of(&self, other: &Self) -> bool {
        self.is_alike(other) && Duration::from_millis(self.opened.abs_diff(other.opened)) <= RACE
    }

    /// Returns whether its members are hosts, and not findings or a path.
    pub fn is_of_hosts(&self) -> bool {
        self.is_known()
            && self.scope.finding().is_none()
            && self.scope.path().is_none()
            && self.short_group().is_none()
    }

    /// Returns whether it reports hosts that are out of service, and is no ticket for routine work.
    #[doc(hidden)]
    pub fn is_outage_of_hosts(&self) -> bool {
        self.kind.is_outage() && self.pattern == Pattern::Outage && self.is_of_hosts()
    }

    /// Returns the group, if the incident only says that too few of its hosts work.
    pub fn short_group(&self) -> Option<&str> {
        match (&self.scope, self.rule, self.total) {
            (IncidentScope::Labels(labels), Rule::NoneUp | Rule::MinUp, 0) => {
                Some(&labels.first()?.1)
            }
            _ => None,
        }
    }

    /// Returns whether it reports a group without `min_up` whose hosts all left healthy.
    pub fn is_scaled_to_zero(&self) -> bool {
        self.facts.lack == Some(Lack::ScaledToZero)
    }

    /// Returns whether it is about one host.
    #[doc(hidden)]
    pub const fn is_single(&self) -> bool {
        matches!(self.scope, IncidentScope::Target(_))
    }

    #[doc(hidden)]
    pub fn reference(&self) -> Reference {
        Reference {
            id: self.id.clone(),
            scope: self.scope_text(),
            kind: Some(self.kind),
            ambiguous: self.facts.ambiguous,
        }
    }
}

/// An open or ended incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(remote = "Self")]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct Incident {
    /// What does not change.
    pub headline: Headline,
    /// The incident in one sentence.
    pub summary: String,
    /// `summary` without the total of the page, if it ends with that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting_summary: Option<String>,
    /// The times in `summary`.
    #[serde(default)]
    pub times: Vec<WrittenTime>,
    /// How many hosts are affected now.
    pub affected: u32,
    /// The highest number of hosts that were affected at once.
    pub peak: u32,
    /// When its last host recovered. Hosts that continue in another incident do not count.
    pub recovered: Option<u64>,
    /// How many affected hosts went into maintenance or were removed, and have not worked since.
    pub withdrawn: u32,
    /// The groups of all its members.
    pub groups: BTreeSet<String>,
    /// The dead services that it has reported on any of its hosts, besides that of its headline.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub services: BTreeSet<String>,
    /// The label values of all its members.
    pub values: LabelValues,
    /// Its first members.
    pub members: Vec<TargetId>,
    /// How `affected` changed, the oldest first.
    pub timeline: Vec<Milestone>,
    /// How bad it is or last was, for kinds that have a measure.
    #[serde(default, deserialize_with = "or_default")]
    pub measurement: Option<Measurement>,
    /// For loss: the highest round-trip time of its hosts that was far above the usual one.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub peak_delay: Option<Measurement>,
    /// Whether it is about the loss of HTTP and TLS targets only, which counts failed requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_requests: bool,
    /// Whether some paths to its hosts were seen to lose everything.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_dead_paths: bool,
    /// For flapping, or the outage of one host: the service that keeps failing on most hosts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_loop: Option<CrashLoop>,
    /// For flapping: the outages of the worst host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flap_outages: Option<FlapOutages>,
    /// The first `check` that was known before any recovery.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_check: Option<FailedCheck>,
    /// The most common reason why the checks of its services fail or last failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check: Option<FailedCheck>,
    /// For the failed probe of one host: its latest cause, if that is not the one of the headline.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub later_cause: Option<String>,
    /// The time that the latest sentence of its finding names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finding_time: Option<WrittenTime>,
    /// For loss or delay in a scope of several sites: the affected ones, the worst first.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub worst_sites: String,
    /// The first of them. While it is empty, they are ranked again.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub worst_site: String,
    /// How well `since` is known, for a symptom that takes minutes to notice.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub onset: Option<Timing>,
    /// How such a symptom ended, once it has for most members.
    #[serde(default, deserialize_with = "or_default", skip_serializing_if = "Option::is_none")]
    pub ending: Option<Timing>,
    /// Why this is its scope.
    pub evidence: Evidence,
    /// The smaller incidents that were open in its scope when it began.
    pub follows: Vec<Reference>,
    /// The incidents of members that did not recover with the others.
    pub successors: Vec<Reference>,
    /// How many further hosts behind its dead parent were down before. Only a stored incident
    /// [can have any](crate::compat).
    #[serde(default)]
    pub down_before: u32,
    /// How often most members relapsed together. For a rolling restart, how many hosts restarted.
    #[serde(default)]
    pub repeats: u32,
    /// When `repeats` last increased.
    #[serde(default)]
    pub repeated: u64,
    /// Whether most members became unknown after their last recovery. That does not count as a
    /// relapse.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub became_unknown: bool,
    /// When a member last recovered, once most of them have.
    #[serde(default)]
    pub eased: Option<u64>,
    /// What has happened since it opened, such as `down 8 times in 5 min`; may be empty. Labels cannot carry that.
    #[serde(default)]
    pub note: String,
    /// See [`Finding::reasons`](crate::Finding::reasons).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reasons: Option<u32>,
    /// Set once somebody has silenced it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silence: Option<Silence>,
    /// The faults that its silence covers now, in ascending order.
    #[serde(skip)]
    pub silenced_faults: Arc<[FaultKey]>,
    /// Whether the parent in `evidence` answers again.
    #[serde(skip)]
    pub is_parent_back: bool,
    /// The [keys](heartprobe_fleet::Fleet::key_of) of all affected members, while it is open.
    #[serde(skip)]
    pub keys: Arc<[u64]>,
}

impl Incident {
    /// Creates one that affects nobody yet.
    #[doc(hidden)]
    pub fn new(headline: Headline) -> Self {
        Self {
            headline,
            summary: String::new(),
            lasting_summary: None,
            times: Vec::new(),
            affected: 0,
            peak: 0,
            recovered: None,
            withdrawn: 0,
            groups: BTreeSet::new(),
            services: BTreeSet::new(),
            values: LabelValues::default(),
            members: Vec::new(),
            timeline: Vec::new(),
            measurement: None,
            peak_delay: None,
            is_of_requests: false,
            has_dead_paths: false,
            crash_loop: None,
            flap_outages: None,
            reasons: None,
            first_check: None,
            check: None,
            later_cause: None,
            finding_time: None,
            worst_sites: String::new(),
            worst_site: String::new(),
            onset: None,
            ending: None,
            evidence: Evidence::default(),
            follows: Vec::new(),
            successors: Vec::new(),
            down_before: 0,
            repeats: 0,
            repeated: 0,
            became_unknown: false,
            eased: None,
            note: String::new(),
            silence: None,
            silenced_faults: Arc::default(),
            is_parent_back: false,
            keys: Arc::default(),
        }
    }

    /// Returns the end that is shown, which can be earlier than the monitor noticed it.
    pub fn until(&self) -> Option<u64> {
        self.recovered.map(|noticed| match self.ending {
            Some(Timing::Dated(time)) => time,
            _ => noticed,
        })
    }

    /// Returns whether its hosts went on to its successors without a recovery.
    pub const fn is_continued(&self) -> bool {
        !self.successors.is_empty() && self.eased.is_none()
    }

    /// Returns the end that the summary gives: that of all members, or else that of most.
    pub(crate) fn written_end(&self) -> Option<u64> {
        let noticed = self.recovered.or(self.eased)?;
        Some(match self.ending {
            Some(Timing::Dated(time)) if self.headline.is_of_hosts() => time,
            _ => noticed,
        })
    }

    /// Returns what was last known to be wrong with a finding or a path.
    #[doc(hidden)]
    pub fn detail(&self) -> &str {
        match self.headline.scope.finding() {
            Some(_) => &self.summary,
            None => &self.headline.cause,
        }
    }

    /// Records the group and the labels of a member.
    #[doc(hidden)]
    pub fn note_labels<'a>(
        &mut self,
        group: Option<&str>,
        labels: impl Iterator<Item = (&'a str, &'a str)>,
    ) {
        if let Some(group) = group.filter(|&group| !self.groups.contains(group)) {
            self.groups.insert(group.to_owned());
        }
        labels.for_each(|(name, value)| self.values.insert(name, value));
    }

    /// Lists a member, unless enough are listed.
    #[doc(hidden)]
    pub fn name_member(&mut self, id: impl FnOnce() -> TargetId) {
        let id = (self.members.len() < NAMED).then(id);
        let new = id.filter(|id| !self.members.contains(id));
        self.members.extend(new);
    }

    /// Adds a milestone. Quick changes in one direction replace each other, and the first one always stays.
    #[doc(hidden)]
    pub fn add_milestone(&mut self, next: Milestone) {
        match &mut self.timeline[..] {
            [.., before, last]
                if next.time < last.time + MILESTONE_STEP.as_millis() as u64
                    && next.affected != last.affected
                    && (before.affected < last.affected) == (last.affected < next.affected) =>
            {
                *last = Milestone { time: last.time, ..next };
            }
            _ => self.timeline.push(next),
        }
        if self.timeline.len() > MILESTONES {
            self.timeline.remove(1);
        }
    }

    /// Returns whether more members are affected than at some earlier time.
    #[doc(hidden)]
    pub fn has_grown(&self) -> bool {
        self.timeline.iter().any(|earlier| earlier.affected < self.affected)
    }

    /// Returns when the number of affected members last rose.
    #[doc(hidden)]
    pub fn last_growth(&self) -> u64 {
        let mut steps = self.timeline.windows(2).rev();
        let rise = steps.find(|step| step[1].affected > step[0].affected);
        rise.map_or(self.headline.opened, |step| step[1].time)
    }
}

/// The number of affected hosts from a time on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Milestone {
    /// The time.
    pub time: u64,
    /// The number.
    pub affected: u32,
    /// Whether hosts had left without a recovery by then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_withdrawn: bool,
}

/// What points to the cause of an incident.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// How many hosts outside the scope had the same symptom and no incident when it opened, and of how many.
    pub elsewhere: Option<[u32; 2]>,
    /// The dead switch or router.
    pub parent: Option<TargetId>,
    /// How many members are behind it.
    pub behind: u32,
    /// Where the path to a member ends.
    pub path: Option<String>,
}

/// Another incident.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reference {
    /// Its id.
    pub id: String,
    /// Its scope.
    pub scope: String,
    /// Its kind.
    #[serde(default)]
    pub kind: Option<IncidentKind>,
    /// Whether its scope is a host whose name another group also has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ambiguous: bool,
}
