//! Counts who is left in each group. A group has a clock like that of a host, which runs while too
//! few of its hosts work: none, or fewer than `min_up`.

mod pages;

use std::collections::BTreeMap;

use foldhash::HashMap;
use heartprobe_fleet::{AUTO_GROUP, Group, label_texts};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{Hosts, group_of};
use crate::{
    Headline, HostCondition, IncidentKind, Severity,
    register::REST,
    text,
    tracker::{
        Clock, Step,
        contract::{DomainIndex, Standing},
        ledger::Ledger,
        open::{Status, Subject},
        thresholds::{MEMORY, NONE_UP},
    },
};

/// Whom a page for a whole group reaches. Without hosts, their labels can no longer tell.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Recipient {
    owner: Option<String>,
    severity: Severity,
    labels: BTreeMap<String, String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct GroupMemory {
    /// When the present shortage began, ms since the Unix epoch.
    since: u64,
    /// The recipients of the hosts that were removed last, and when that was.
    recipients: Vec<Recipient>,
    removed: Clock,
    /// Whether hosts without an excuse were removed since the group last had enough.
    has_lost_hosts: bool,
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
struct Shortage {
    group: Group,
    domain: DomainIndex,
    working: u32,
    /// Whether a host waits for a verdict, and so may work.
    is_unsure: bool,
    /// Whether maintenance covers the group as such, whatever hosts it lists.
    has_window: bool,
    /// Whether maintenance accounts for the hosts that have no page.
    has_maintenance: bool,
    /// `None`: maintenance excuses it.
    due: Option<Clock>,
}

#[derive(Debug, Default)]
pub(super) struct Groups {
    pub memories: BTreeMap<String, GroupMemory>,
    short: BTreeMap<String, Shortage>,
}

impl Groups {
    pub fn next_due(&self, clock: Clock) -> Option<Clock> {
        self.short
            .values()
            .filter_map(|own| own.due)
            .filter(|&due| due > clock)
            .min()
    }

    fn since(&self, group: &str) -> u64 {
        self.memories.get(group).map_or(0, |own| own.since)
    }
}

fn needed(group: &Group) -> u32 {
    group.min_up.map_or(1, |min| min.hosts)
}

fn labels_of(group: &Group) -> BTreeMap<String, String> {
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

impl Hosts {
    pub(super) fn is_elastic(&self, host: TargetIndex) -> bool {
        self.fleet
            .target(host)
            .is_some_and(|target| self.fleet.group_of(target).min_up.is_some())
    }

    /// Returns whether a group that is not elastic has lost all its working hosts.
    pub(super) fn has_none_up(&self, group: &str) -> bool {
        self.contract
            .groups
            .none_up
            .get(group)
            .is_some_and(|time| time.since().is_some())
            && self
                .groups
                .short
                .get(group)
                .is_none_or(|own| own.group.min_up.is_none())
    }

    pub(super) fn has_new_excuses(&self, step: &Step<'_>) -> bool {
        self.groups
            .short
            .values()
            .any(|own| own.has_window != has_window(step, &own.group))
    }

    fn add_recipient(&self, all: &mut Vec<Recipient>, host: TargetIndex) {
        let (fleet, owner) = (&*self.fleet, self.audience(host).owner);
        let Some(target) = fleet.target(host) else {
            return;
        };
        let severity = self
            .settings
            .severity(fleet, host, IncidentKind::Down, Severity::Critical);
        if let Some(known) = all.iter_mut().find(|own| own.owner == owner) {
            known.severity = known.severity.max(severity);
            known
                .labels
                .retain(|name, value| fleet.label_of(target, name) == Some(value));
        } else {
            all.push(Recipient {
                owner,
                severity,
                labels: label_texts(fleet.all_labels_of(target)),
            });
        }
    }

    pub(super) fn remember_recipients(&mut self, removed: &[TargetIndex], clock: Clock) {
        let mut memories = std::mem::take(&mut self.groups.memories);
        memories.retain(|group, _| self.contract.groups.none_up.contains_key(group));
        for &host in removed {
            let memory = memories
                .entry(group_of(&self.fleet, host).to_owned())
                .or_default();
            if std::mem::replace(&mut memory.removed, clock) + MEMORY < clock {
                memory.recipients.clear();
            }
            self.add_recipient(&mut memory.recipients, host);
            memory.has_lost_hosts |= !matches!(
                self.contract.census.standing(host),
                Standing::Maintenance | Standing::Stale
            );
        }
        self.groups.memories = memories;
    }

    fn doubts(&self, step: &Step<'_>) -> HashMap<String, Doubts> {
        let (fleet, mut all) = (&*self.fleet, HashMap::<_, Doubts>::default());
        for &(host, ..) in &self.inventory.unjudged {
            all.entry(group_of(fleet, host)).or_default().is_unsure = true;
        }
        for (host, own) in self.troubles.iter() {
            match self.contract.census.standing(host) {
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
        all.into_iter()
            .map(|(group, own)| (group.to_owned(), own))
            .collect()
    }

    /// Starts and stops the clocks of the groups.
    pub(super) fn count_groups(&mut self, step: &Step<'_>, clock: Clock) {
        use Standing::{Maintenance, Pending, Stale, Up};
        let (fleet, mut doubts) = (self.fleet.clone(), None);
        self.groups.short.clear();
        for (domain, group) in self.contract.census.groups(&fleet) {
            let (name, counts) = (&*group.name, &self.contract.census[domain]);
            let up = counts.count(&[Up]);
            let has_doubts = up < needed(group)
                && counts.count(&[Standing::Gathering, Pending, Maintenance]) > 0;
            let doubt = has_doubts.then(|| {
                doubts
                    .get_or_insert_with(|| self.doubts(step))
                    .get(name)
                    .copied()
            });
            let Doubts {
                silent,
                maintained,
                is_unsure,
            } = doubt.flatten().unwrap_or_default();
            let clocks = &mut self.contract.groups.none_up;
            if (up > 0 || group.min_up.is_some()) && !clocks.contains_key(name) {
                clocks.entry(name.to_owned()).or_default();
            }
            let Some(time) = clocks.get_mut(name) else {
                continue;
            };
            let (working, memory) = (up + silent, self.groups.memories.get_mut(name));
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
                self.groups
                    .memories
                    .entry(name.to_owned())
                    .or_default()
                    .since = step.time;
            }
            let may_suffice = fleet.is_incomplete(name)
                || maintained + counts.count(&[Up, Pending]) >= needed(group);
            let limit = match group.min_up {
                Some(min) if may_suffice => min.after.max(NONE_UP),
                Some(min) => min.after,
                None => NONE_UP,
            };
            // A list that is late at the start must not page.
            let late = self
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
            self.groups.short.insert(name.to_owned(), shortage);
        }
    }

    fn describe(&self, shortage: &Shortage, is_scaled_to_zero: bool) -> String {
        let state = match self.contract.census[shortage.domain].listed() {
            0 => "no host is listed".to_owned(),
            listed => format!(
                "{} of {} working",
                text::number(shortage.working),
                text::hosts(listed)
            ),
        };
        match shortage.group.min_up {
            Some(min) => format!("{state}, but min_up is {}", text::number(min.hosts)),
            None if is_scaled_to_zero => state + Headline::SCALED_TO_ZERO,
            None => state,
        }
    }

    /// Adopts and updates the incidents of whole groups. Each counts the hosts that its group lacks.
    pub(super) fn review_groups(&self, step: &Step<'_>, ledger: &mut Ledger) {
        let shortage = |headline: &Headline| self.groups.short.get(headline.short_group()?);
        while ledger
            .adopt(|offer| shortage(offer).is_some_and(|own| own.due.is_some()))
            .is_some()
        {}
        for open in &mut ledger.open {
            let Some(name) = open.headline().short_group().map(str::to_owned) else {
                continue;
            };
            if open.is_new {
                let (key, labels) = (Group::key(&name), open.headline().labels.clone());
                open.add(Subject::Key(key), key, ledger.clock);
                open.edit().note_labels(
                    Some(&name),
                    labels.iter().map(|(name, value)| (&**name, &**value)),
                );
            }
            let status = match shortage(open.headline()) {
                Some(own) if own.due.is_some() => {
                    let is_empty = self.contract.census[own.domain].listed() == 0;
                    let detail =
                        self.describe(own, is_empty && open.headline().is_scaled_to_zero());
                    let state = (needed(&own.group) - own.working, detail);
                    open.is_changed |= state.1 != open.detail;
                    (open.weight, open.detail) = state;
                    Status::Failing
                }
                None if self
                    .fleet
                    .groups
                    .iter()
                    .any(|own| *own.name == name && !own.gone && needed(own) > 0) =>
                {
                    Status::Well
                }
                _ => Status::Withdrawn,
            };
            open.refresh(
                (ledger.clock, step.time),
                step.settings.resolve_after,
                |_, _| status,
            );
        }
    }
}
