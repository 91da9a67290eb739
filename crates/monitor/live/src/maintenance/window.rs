//! One entry of maintenance. These types are saved on disk and sent to other monitors: add fields with a default, and rename none.

use std::{
    collections::BTreeMap,
    fmt,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use heartprobe_fleet::{TargetSearch, TargetSet, matchers::LabelMatchers};
use heartprobe_time::{calendar, calendar::Recurrence, unix_millis};
use serde::{Deserialize, Serialize};

use super::HostList;

/// The last second that RFC 3339 can express: the end of a window that recurs for ever.
pub const LAST_SECOND: u64 = 253_402_300_799;

/// Returns the reason of a window with its author, as commands, events and the log show them.
pub fn with_author(reason: &str, author: Option<&str>) -> String {
    match author {
        Some(author) => format!("{reason} (added by {author})"),
        None => reason.to_owned(),
    }
}

/// The time in which people work on some targets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MaintenanceWindow {
    /// Identifies the window on all monitors of a cluster.
    pub id: String,
    /// The labels that its targets have, `group` and `target` among them. A plan or a list
    /// replaces them.
    pub labels: BTreeMap<String, String>,
    /// Why, for people.
    pub reason: String,
    /// When it begins.
    #[serde(with = "rfc3339")]
    pub since: SystemTime,
    /// When it ends by itself.
    #[serde(with = "rfc3339")]
    pub until: SystemTime,
    /// Whether an operator has ended it early.
    #[serde(default)]
    pub ended: bool,
    /// Set if it begins later, recurs, or selects by more than equal labels.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Box<Plan>>,
    /// Set if its targets were chosen once, when it was added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub list: Option<Box<HostList>>,
    /// Who added it, for people. Releases up to 0.10.0 did not record this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
}

/// The selector and schedule of a window that plain labels and an immediate start cannot express.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    /// Its targets, for people.
    pub hosts: String,
    /// Its targets.
    pub selector: LabelMatchers,
    /// When it holds between `since` and `until`; `None`: all the time.
    pub repeat: Option<Repeat>,
    /// Whether it was added without a start time.
    #[serde(default)]
    pub is_immediate: bool,
}

/// How a window recurs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenRepeat", into = "WrittenRepeat")]
pub struct Repeat {
    /// When it begins.
    pub cron: Recurrence,
    /// How long it lasts each time.
    pub duration: Duration,
}

#[derive(Serialize, Deserialize)]
struct WrittenRepeat {
    cron: String,
    time_zone: Option<String>,
    /// Where releases up to 0.10.0 write a zone without a name.
    #[serde(default, skip_serializing)]
    zone_rule: Option<String>,
    seconds: u32,
}

impl From<Repeat> for WrittenRepeat {
    fn from(Repeat { cron, duration }: Repeat) -> Self {
        Self {
            cron: cron.expression().to_owned(),
            time_zone: calendar::zone_text(cron.zone()),
            zone_rule: None,
            seconds: duration.as_secs() as u32,
        }
    }
}

impl TryFrom<WrittenRepeat> for Repeat {
    type Error = String;

    fn try_from(written: WrittenRepeat) -> Result<Self, String> {
        let cron = Recurrence::parse(
            &written.cron,
            calendar::time_zone(written.time_zone.or(written.zone_rule).as_deref())?,
        )?;
        Ok(Self { cron, duration: Duration::from_secs(written.seconds.into()) })
    }
}

impl MaintenanceWindow {
    /// How long a window can last at a time.
    pub const DURATIONS: std::ops::RangeInclusive<Duration> =
        Duration::from_secs(1)..=Duration::from_hours(30 * 24);

    /// The largest window as JSON, bytes. It must fit into one message to another monitor.
    pub const MOST_BYTES: usize = 57_000;

    /// Creates a window with a plan. Without `until` it has no end.
    pub fn planned(
        id: String,
        plan: Plan,
        reason: String,
        since: SystemTime,
        until: Option<SystemTime>,
    ) -> Self {
        Self {
            id,
            labels: BTreeMap::new(),
            reason,
            since,
            until: until.unwrap_or_else(Self::never),
            ended: false,
            plan: Some(plan.into()),
            list: None,
            author: None,
        }
    }

    /// Returns the `until` of a window without an end.
    pub fn never() -> SystemTime {
        UNIX_EPOCH + Duration::from_secs(LAST_SECOND)
    }

    /// Returns its reason with its author.
    pub fn note(&self) -> String {
        with_author(&self.reason, self.author.as_deref())
    }

    /// Returns whether it can be sent to other monitors.
    pub fn fits_into_a_message(&self) -> bool {
        serde_json::to_vec(self).is_ok_and(|json| json.len() <= Self::MOST_BYTES)
    }

    /// Returns its targets for people, unless its labels name them.
    pub(super) fn hosts(&self) -> Option<&str> {
        let listed = self.list.as_ref().map(|list| &*list.hosts);
        listed.or_else(|| Some(&self.plan.as_ref()?.hosts))
    }

    /// Returns whether it begins when it is added, and not at a time of day.
    pub(super) fn is_immediate(&self) -> bool {
        self.plan.as_ref().is_none_or(|plan| plan.is_immediate)
    }

    /// Returns whether an occurrence has begun at `now`. One without a start time begins when it is added, whatever the clocks say.
    pub fn has_begun(&self, now: SystemTime) -> bool {
        self.is_immediate() || self.since <= now
    }

    /// Returns whether it lasts for each of its targets until that is up.
    pub fn is_until_up(&self) -> bool {
        self.list.as_ref().is_some_and(|list| list.until_up)
    }

    /// Returns how it recurs.
    pub fn repeat(&self) -> Option<&Repeat> {
        self.plan.as_ref()?.repeat.as_ref()
    }

    /// Returns the id without the suffix of an occurrence, or of a part of a list.
    pub fn series(&self) -> &str {
        self.id.rsplit_once('@').map_or(&self.id, |(series, _)| series)
    }

    /// Returns the occurrence that holds at `now`, or else the next one. Those of a recurring window have ids of their own, so each can be
    /// ended alone.
    pub fn occurrence(&self, now: SystemTime) -> Option<Self> {
        self.occurrence_after(UNIX_EPOCH, now)
    }

    /// Works like [`Self::occurrence`], but ignores occurrences that begin at or before `skipped`.
    pub(super) fn occurrence_after(&self, skipped: SystemTime, now: SystemTime) -> Option<Self> {
        let Some(Repeat { cron, duration }) = self.repeat() else {
            return (now < self.until).then(|| self.clone());
        };
        let after = unix_millis(now)
            .saturating_sub(duration.as_millis() as u64)
            .max(unix_millis(self.since).saturating_sub(1))
            .max(unix_millis(skipped));
        let begins = cron.after(after)?;
        let since = UNIX_EPOCH + Duration::from_millis(begins);
        let until = (since + *duration).min(self.until);
        (since.max(now) < until).then(|| self.one_time(since, until))
    }

    /// Returns an occurrence of a recurring window.
    fn one_time(&self, since: SystemTime, until: SystemTime) -> Self {
        let mut one = Self {
            id: format!("{}@{}", self.series(), unix_millis(since) / 1_000),
            since,
            until,
            ..self.clone()
        };
        if let Some(plan) = &mut one.plan {
            plan.is_immediate = false;
        }
        one
    }

    /// Returns one entry that ends every occurrence of this series that is active at `now`, or `None` if occurrences do not
    /// overlap. An entry for each occurrence could exceed the limit of windows.
    pub fn end_of_overlapping(&self, now: SystemTime) -> Option<Self> {
        let Repeat { cron, duration } = self.repeat()?;
        (cron.after(unix_millis(self.since))? <= unix_millis(now))
            .then(|| Self { ended: true, ..self.one_time(now, now + *duration) })
    }

    /// Returns the time in the id of an occurrence.
    pub(super) fn time_in_id(&self) -> Option<SystemTime> {
        let seconds: u64 = self.id.rsplit_once('@')?.1.parse().ok()?;
        Some(UNIX_EPOCH + Duration::from_secs(seconds.min(LAST_SECOND)))
    }

    /// Returns the numbers of its targets.
    pub fn targets(&self, search: &mut TargetSearch<'_>) -> TargetSet {
        match (&self.list, &self.plan) {
            (Some(list), _) => search.with_keys(&list.keys),
            (None, Some(plan)) => search.find(&plan.selector),
            (None, None) => search.with_labels(&self.labels),
        }
    }

    /// Returns whether it covers a removed host, or a whole group, of which only these labels are
    /// known. A condition on any other label does not hold, not even a negated one.
    pub fn covers(&self, key: u64, labels: &BTreeMap<String, String>) -> bool {
        match (&self.list, &self.plan) {
            (Some(list), _) => list.contains(key),
            (None, Some(plan)) => {
                let is_known = std::cell::Cell::new(true);
                plan.selector.restart();
                plan.selector.matches(None, |name| {
                    is_known.set(is_known.get() && labels.contains_key(name));
                    labels.get(name).map(Into::into)
                }) && is_known.get()
            }
            (None, None) => self.labels.iter().all(|(name, value)| labels.get(name) == Some(value)),
        }
    }

    /// Returns whether `name` is the window's target, as `TARGET` or `GROUP/TARGET`. The target need not exist any more.
    pub fn is_called(&self, name: &str) -> bool {
        if let Some(hosts) = self.hosts() {
            return hosts == name
                || self.incident() == Some(name)
                || hosts
                    .split_once('/')
                    .is_some_and(|(_, target)| target == name && !hosts.contains('='));
        }
        self.labels.get("target").is_some_and(|target| {
            let group = self.labels.get("group");
            name == target || group.is_some_and(|group| name == format!("{group}/{target}"))
        })
    }
}

/// Shows its targets as [`Hosts::parse`](super::Hosts::parse) reads them.
impl fmt::Display for MaintenanceWindow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.hosts() {
            Some(hosts) => f.write_str(hosts),
            None => f.write_str(&super::hosts::describe(&self.labels)),
        }
    }
}

/// Serialises times in the format of RFC 3339.
mod rfc3339 {
    use std::time::SystemTime;

    use serde::{Deserialize as _, Deserializer, Serializer, de::Error as _};

    pub fn serialize<S: Serializer>(time: &SystemTime, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&humantime::format_rfc3339_seconds(*time))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<SystemTime, D::Error> {
        let text = String::deserialize(from)?;
        humantime::parse_rfc3339(&text).map_err(D::Error::custom)
    }
}
