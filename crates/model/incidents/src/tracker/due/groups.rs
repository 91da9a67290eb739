//! Counts who is left in each group. A group has a clock like that of a host, which runs while too
//! few of its hosts work: none, or fewer than `min_up`.

use std::{collections::BTreeMap, time::Duration};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{AUTO_GROUP, Group, label_texts};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{
    census::{Census, DomainIndex},
    standing::Standing,
};
use crate::{
    Headline, HostCondition, IncidentKind, Severity,
    register::REST,
    text,
    tracker::{
        clocks::known::KnownHosts,
        thresholds::{MEMORY, NONE_UP},
        values::{Clock, Downtime, Step, group_of},
    },
};

/// Whom a page for a whole group reaches. Without hosts, their labels can no longer tell.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Recipient {
    pub owner: Option<String>,
    pub severity: Severity,
    pub labels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupMemory {
    /// When the present shortage began, ms since the Unix epoch.
    pub since: u64,
    /// The recipients of the hosts that were removed last, and when that was.
    pub recipients: Vec<Recipient>,
    pub removed: Clock,
    /// Whether hosts without an excuse were removed since the group last had enough.
    pub has_lost_hosts: bool,
}

/// The hosts of a group that are not up, but may work.
#[derive(Clone, Copy, Default)]
struct Doubts {
    /// They have only missed some pings.
    silent: u32,
    /// They are in maintenance, and not known dead.
    maintained: u32,
    is_unsure: bool,
}

#[derive(Debug)]
pub struct Shortage {
    pub group: Group,
    pub domain: DomainIndex,
    pub working: u32,
    /// Whether a host waits for a verdict, and so may work.
    pub is_unsure: bool,
    /// Whether maintenance covers the group as such, whatever hosts it lists.
    pub has_window: bool,
    /// Whether maintenance accounts for the hosts that have no page.
    pub has_maintenance: bool,
    /// `None`: maintenance excuses it.
    pub due: Option<Clock>,
}

impl Shortage {
    pub fn describe(&self, census: &Census, is_scaled_to_zero: bool) -> String {
        let state = match census[self.domain].listed() {
            0 => "no host is listed".to_owned(),
            listed => format!(
                "{} of {} working",
                text::number(self.working),
                text::hosts(listed)
            ),
        };
        match self.group.min_up {
            Some(min) => format!("{state}, but min_up is {}", text::number(min.hosts)),
            None if is_scaled_to_zero => state + Headline::SCALED_TO_ZERO,
            None => state,
        }
    }
}

#[derive(Debug, Default)]
pub struct Groups {
    /// Each group that is elastic or once had a working host, with the time that it has had too
    /// few.
    pub times: BTreeMap<String, Downtime>,
    pub memories: BTreeMap<String, GroupMemory>,
    pub short: BTreeMap<String, Shortage>,
}

impl Groups {
    /// Starts and stops the clocks of the groups.
    pub fn count(&mut self, known: KnownHosts<'_>, census: &Census, step: &Step<'_>, clock: Clock) {
        use Standing::{Maintenance, Pending, Stale, Up};
        let (fleet, mut doubts) = (known.fleet, None);
        self.short.clear();
        for (domain, group) in census.groups(fleet) {
            let (name, counts) = (&*group.name, &census[domain]);
            let up = counts.count(&[Up]);
            let has_doubts = up < needed(group)
                && counts.count(&[Standing::Gathering, Pending, Maintenance]) > 0;
            let doubt = has_doubts.then(|| {
                doubts
                    .get_or_insert_with(|| doubts_by_group(known, census, step))
                    .get(name)
                    .copied()
            });
            let Doubts {
                silent,
                maintained,
                is_unsure,
            } = doubt.flatten().unwrap_or_default();
            let clocks = &mut self.times;
            if (up > 0 || group.min_up.is_some()) && !clocks.contains_key(name) {
                clocks.entry(name.to_owned()).or_default();
            }
            let Some(time) = clocks.get_mut(name) else {
                continue;
            };
            let (working, memory) = (up + silent, self.memories.get_mut(name));
            if working >= needed(group) || name == AUTO_GROUP && counts.listed() == 0 {
                if let Some(memory) = memory {
                    memory.has_lost_hosts = false;
                }
                time.end(clock);
                continue;
            }
            let has_window = has_window(step, group);
            // Known dead hosts excuse their own absence, but not that of the others.
            let has_lost_hosts = memory.is_some_and(|own| own.has_lost_hosts);
            let has_excuse = maintained > 0 || !has_lost_hosts && counts.count(&[Maintenance]) > 0;
            let is_excused = has_window
                || match group.min_up {
                    Some(min) => working + maintained >= min.hosts,
                    None => has_excuse && counts.count(&[Maintenance, Stale]) == counts.listed(),
                };
            if is_excused {
                time.end(clock);
            } else if time.since().is_none() {
                time.begin(clock, clock, step.settings.resolve_after);
                self.memories.entry(name.to_owned()).or_default().since = step.time;
            }
            let may_suffice = fleet.is_incomplete(name)
                || maintained + counts.count(&[Up, Pending]) >= needed(group);
            let limit = match group.min_up {
                Some(min) if may_suffice => min.after.max(NONE_UP),
                Some(min) => min.after,
                None => NONE_UP,
            };
            // A list that is late at the start must not page.
            let late = known
                .inventory
                .starting
                .filter(|&end| counts.listed() == 0 && time.since() == end.checked_sub(REST));
            let due = time
                .reaches(limit)
                .map(|due| due.max(late.unwrap_or_default()));
            let shortage = Shortage {
                group: group.clone(),
                domain,
                working,
                is_unsure,
                has_window,
                has_maintenance: has_excuse,
                due,
            };
            self.short.insert(name.to_owned(), shortage);
        }
    }

    pub fn next_due(&self, clock: Clock) -> Option<Clock> {
        self.short
            .values()
            .filter_map(|own| own.due)
            .filter(|&due| due > clock)
            .min()
    }

    pub fn since(&self, group: &str) -> u64 {
        self.memories.get(group).map_or(0, |own| own.since)
    }

    /// Returns whether a group that is not elastic has lost all its working hosts.
    pub fn has_none_up(&self, group: &str) -> bool {
        self.times
            .get(group)
            .is_some_and(|time| time.since().is_some())
            && self
                .short
                .get(group)
                .is_none_or(|own| own.group.min_up.is_none())
    }

    pub fn has_new_excuses(&self, step: &Step<'_>) -> bool {
        self.short
            .values()
            .any(|own| own.has_window != has_window(step, &own.group))
    }

    /// Returns the keys of the groups whose clocks run.
    pub fn running(&self) -> HashSet<u64> {
        let short = self.times.iter().filter(|(_, time)| time.since().is_some());
        short.map(|(group, _)| Group::key(group)).collect()
    }

    /// Leaves out a time in which the monitor did not run.
    pub fn pause(&mut self, gap: Duration) {
        for time in self.times.values_mut() {
            time.pause(gap);
        }
    }

    pub fn remember_recipients(
        &mut self,
        known: KnownHosts<'_>,
        census: &Census,
        removed: &[TargetIndex],
        clock: Clock,
    ) {
        self.memories
            .retain(|group, _| self.times.contains_key(group));
        for &host in removed {
            let memory = self
                .memories
                .entry(group_of(known.fleet, host).to_owned())
                .or_default();
            if std::mem::replace(&mut memory.removed, clock) + MEMORY < clock {
                memory.recipients.clear();
            }
            add_recipient(known, &mut memory.recipients, host);
            memory.has_lost_hosts |= !matches!(
                census.standing(host),
                Standing::Maintenance | Standing::Stale
            );
        }
    }
}

pub fn needed(group: &Group) -> u32 {
    group.min_up.map_or(1, |min| min.hosts)
}

pub fn labels_of(group: &Group) -> BTreeMap<String, String> {
    label_texts(
        group
            .labels
            .iter()
            .chain(&[("group".into(), group.name.clone())]),
    )
}

fn has_window(step: &Step<'_>, group: &Group) -> bool {
    step.view
        .excuses(Group::key(&group.name), &labels_of(group))
}

pub fn add_recipient(known: KnownHosts<'_>, all: &mut Vec<Recipient>, host: TargetIndex) {
    let (fleet, owner) = (known.fleet, known.audience(host).owner);
    let Some(target) = fleet.target(host) else {
        return;
    };
    let severity =
        known
            .inventory
            .settings
            .severity(fleet, host, IncidentKind::Down, Severity::Critical);
    if let Some(same) = all.iter_mut().find(|own| own.owner == owner) {
        same.severity = same.severity.max(severity);
        same.labels
            .retain(|name, value| fleet.label_of(target, name) == Some(value));
    } else {
        all.push(Recipient {
            owner,
            severity,
            labels: label_texts(fleet.all_labels_of(target)),
        });
    }
}

fn doubts_by_group<'a>(
    known: KnownHosts<'a>,
    census: &Census,
    step: &Step<'_>,
) -> HashMap<&'a str, Doubts> {
    let (fleet, mut all) = (known.fleet, HashMap::<_, Doubts>::default());
    for &(host, ..) in &known.inventory.unjudged {
        all.entry(group_of(fleet, host)).or_default().is_unsure = true;
    }
    for (host, own) in known.clocks.iter() {
        match census.standing(host) {
            Standing::Gathering | Standing::Pending
                if matches!(
                    own.condition,
                    HostCondition::Silent | HostCondition::Unknown
                ) =>
            {
                let doubts = all.entry(group_of(fleet, host)).or_default();
                doubts.silent += u32::from(!own.is_out() && !own.history.is_new());
                doubts.is_unsure = true;
            }
            Standing::Maintenance => {
                let is_dead = fleet
                    .target(host)
                    .is_some_and(|own| step.view.is_known_dead(fleet.key_of(own)));
                all.entry(group_of(fleet, host)).or_default().maintained += u32::from(!is_dead);
            }
            _ => {}
        }
    }
    all
}
