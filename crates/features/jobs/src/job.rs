//! A configured job.

use std::{collections::BTreeMap, fmt, sync::Arc};

use heartprobe_agent::beats::job::job_identity;
use heartprobe_fleet::{Fleet, LabelSet, Target, TargetId, label_texts};
use heartprobe_incident_types::Severity;
use probe_common::{index::TargetIndex, siphash::identity};

use crate::JobSchedule;

/// The label with the name of a job. Prometheus sets `job` itself.
pub(crate) const NAME_LABEL: &str = "job_name";

/// A job on one host, or on any.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Job {
    /// Its name, which has no `/`.
    pub name: String,
    /// The only host whose reports count; `None`: any.
    pub host: Option<String>,
    /// The group in which a selector has found its host.
    pub group: Option<Arc<str>>,
    /// When it is expected.
    pub schedule: JobSchedule,
    /// The severity of its incidents.
    pub severity: Severity,
    /// Labels of its incidents and series.
    pub labels: LabelSet,
    /// Whether its URL refuses other methods than POST.
    pub is_post_only: bool,
}

impl Job {
    /// Returns `NAME` or `HOST/NAME`.
    pub fn id(&self) -> String {
        self.host.as_ref().map_or_else(|| self.name.clone(), |host| format!("{host}/{}", self.name))
    }

    /// Returns the identities of its host, or 0, and of its name.
    pub fn identity(&self) -> [u64; 2] {
        [self.host.as_deref().map_or(0, identity), job_identity(&self.name)]
    }

    /// Returns the same job on another host.
    pub(crate) fn on(&self, host: String) -> Self {
        Self { host: Some(host), ..self.clone() }
    }

    /// Returns the targets of its host, the selected one first. The outage or the window of a
    /// namesake in another group must not excuse the job.
    pub(crate) fn targets(&self, fleet: &Fleet) -> Vec<TargetIndex> {
        let Some(host) = self.host.as_deref() else {
            return Vec::new();
        };
        let mut targets = fleet.named(host);
        if targets.len() > 1
            && let Some(group) = self.group.clone()
            && let Some(own) = fleet.find(&TargetId { group, target: host.into() })
        {
            targets.retain(|&other| other != own && fleet.is_same_host(own, other));
            targets.insert(0, own);
        }
        targets
    }

    /// Returns whether another listed host would report under the name of this job's host.
    pub(crate) fn has_namesake(&self, fleet: &Fleet) -> bool {
        let named = self.host.as_ref().map_or_default(|host| fleet.named(host));
        named.iter().any(|&other| {
            !fleet.is_same_host(named[0], other)
                || fleet.target(other).is_some_and(|target| fleet.plain_name(target).is_some())
        })
    }

    /// Returns the [plain name](Fleet::plain_name) of a host that is written as `NAME@ADDRESS`.
    pub(crate) fn plain_host<'a>(&self, fleet: &'a Fleet) -> Option<&'a str> {
        let host = self.host.as_ref().filter(|host| host.contains('@'))?;
        let mut targets = fleet.named(host).into_iter();
        targets.find_map(|target| fleet.plain_name(fleet.target(target)?))
    }

    /// Returns its labels together with those of its `target`.
    pub(crate) fn all_labels(
        &self,
        fleet: &Fleet,
        target: Option<&Target>,
    ) -> BTreeMap<String, String> {
        let mut labels = BTreeMap::new();
        if let Some(target) = target {
            labels = label_texts(fleet.all_labels_of(target));
            labels.insert("group".to_owned(), fleet.group_of(target).name.to_string());
        }
        labels.extend(self.host.clone().map(|host| ("target".to_owned(), host)));
        labels.extend(label_texts::<Vec<_>>(self.labels.iter()));
        labels.insert(NAME_LABEL.to_owned(), self.name.clone());
        labels
    }
}

/// Returns a warning if the reports of namesakes would count for some of these jobs.
pub(crate) fn namesake_warning(jobs: &[Arc<Job>], fleet: &Fleet) -> Option<String> {
    let mut doubtful = jobs.iter().filter(|job| job.has_namesake(fleet));
    let first = doubtful.next()?;
    let more = match doubtful.count() {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    Some(format!(
        "job {first}{more}: another host has the same name, and its reports would hide a missed \
         run; give each host its own name"
    ))
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        self.host.as_ref().map_or(Ok(()), |host| write!(f, " on {host}"))
    }
}

#[cfg(test)]
impl Job {
    /// Returns a job without a host that runs at this period, with a grace of 3 s.
    pub(crate) fn sample(name: &str, seconds: u64) -> Self {
        let grace = std::time::Duration::from_secs(3);
        Self {
            name: name.into(),
            host: None,
            group: None,
            schedule: JobSchedule {
                rhythm: crate::Rhythm::Every(std::time::Duration::from_secs(seconds)),
                zone: heartprobe_time::calendar::TimeZone::UTC,
                grace,
                max_duration: grace,
                failed_after: 1,
            },
            severity: Severity::Critical,
            labels: [].into(),
            is_post_only: false,
        }
    }
}
