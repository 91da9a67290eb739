//! Counts who is left in each group. A group has a clock like that of a host, which runs while too
//! few of its hosts work: none, or fewer than `min_up`.
//!
//! A dead site can have thousands of groups. So only changed groups are counted again, and the
//! rules skip the groups that the pages for their hosts have announced.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use foldhash::HashSet;
use heartprobe_fleet::{AUTO_GROUP, Group, label_texts};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize};

use super::{
    census::{Census, DomainIndex},
    elastic::ElasticGroups,
    headcount::{self, Headcount},
    standing::{CensusEntry, Standing},
};
use crate::{
    IncidentKind, Severity,
    register::REST,
    tracker::{
        clocks::known::KnownHosts,
        thresholds::{GROUP_GATHER, MAX_SKEW, MEMORY, NONE_UP},
        values::{Clock, Downtime, FaultId, OpenIncident, Recipient, Step, Subject, group_of},
    },
};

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
    /// The services that worked on those hosts, and have worked on no other since.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub lost_services: BTreeSet<String>,
}

#[derive(Debug)]
pub struct Shortage {
    pub group: Group,
    pub key: u64,
    pub domain: DomainIndex,
    /// With `group`.
    pub labels: BTreeMap<String, String>,
    pub working: u32,
    pub hosts: Headcount,
    /// The services that no host has any more, if hosts that lack only some services remain.
    pub lost_services: Vec<String>,
    /// Whether maintenance covers the group as such, whatever hosts it lists.
    has_window: bool,
    /// Whether maintenance accounts for the hosts that have no page.
    pub has_maintenance: bool,
    /// Whether open pages count the hosts that it lacks.
    pub is_announced: bool,
    /// Until then, further hosts may follow the first that came back.
    hold: Clock,
    /// `None`: maintenance excuses it.
    pub due: Option<Clock>,
}

impl Shortage {
    pub fn is_due(&self, clock: Clock) -> bool {
        self.due.is_some_and(|due| due <= clock)
    }
}

#[derive(Debug, Default)]
pub struct Groups {
    /// Each group that is elastic or once had a working host, with the time that it has had too
    /// few.
    pub times: BTreeMap<String, Downtime>,
    pub memories: BTreeMap<String, GroupMemory>,
    pub elastic: ElasticGroups,
    /// By the keys of the groups.
    pub short: BTreeMap<u64, Shortage>,
    /// The keys of the shortages that are not announced.
    unannounced: BTreeSet<u64>,
    /// The groups of the fleet by their domains.
    all: Vec<Group>,
    /// The groups that must be counted again.
    pub changed: BTreeSet<DomainIndex>,
    /// The elastic groups whose hosts have just lost or regained their excuse.
    pub turned: BTreeSet<DomainIndex>,
}

impl Groups {
    /// Continues with the census of a new fleet.
    pub fn follow_fleet(&mut self, known: KnownHosts<'_>, census: &Census) {
        self.all = census.groups(known.fleet).map(|entry| entry.1.clone()).collect();
        self.changed = (0..self.all.len()).collect();
        let names: HashSet<_> = self.all.iter().map(|group| &*group.name).collect();
        self.times.retain(|group, _| names.contains(&**group));
        self.elastic.retain(|group| names.contains(group));
        self.short.retain(|_, shortage| names.contains(&*shortage.group.name));
        self.unannounced.clear();
    }

    pub fn unannounced(&self) -> impl Iterator<Item = &Shortage> {
        self.unannounced.iter().map(|key| &self.short[key])
    }

    /// Returns the affected members of an incident of whole groups, in the order of the fleet.
    pub fn failing_in(&self, open: &OpenIncident) -> Vec<&Shortage> {
        let affected = open.members().filter(|member| member.is_affected);
        let mut short: Vec<_> = affected.filter_map(|member| self.short.get(&member.key)).collect();
        short.sort_unstable_by_key(|shortage| shortage.domain);
        short
    }

    /// Starts and stops the clocks of the groups that have changed.
    pub fn count(&mut self, known: KnownHosts<'_>, census: &Census, step: &Step<'_>, clock: Clock) {
        let mut changed = std::mem::take(&mut self.changed);
        // One kind of maintenance can follow another without a change of any host.
        let unannounced = self.unannounced().map(|shortage| shortage.domain);
        changed.extend(
            unannounced.filter(|&domain| census[domain].count(&[Standing::Maintenance]) > 0),
        );
        let lacks_hosts = |&domain: &DomainIndex| {
            census[domain].count(&[Standing::Up]) < needed(&self.all[domain])
        };
        let mut headcounts = headcount::take(
            known,
            census,
            step,
            clock,
            changed.iter().copied().filter(lacks_hosts),
        );
        self.find_lost_services(known, census, &changed);
        for domain in changed {
            let name = self.all[domain].name.clone();
            let key = Group::key(&name);
            let none_up = self.elastic.none_up_since(&name);
            let before = self.short.remove(&key);
            self.unannounced.remove(&key);
            let hosts = headcounts.remove(&domain).unwrap_or_default();
            if let Some(mut shortage) = self.shortage(census, domain, hosts, step, clock) {
                shortage.hold = match before.filter(|_| shortage.working > 0) {
                    Some(old) if old.working == 0 && (old.is_announced || old.is_due(clock)) => {
                        clock + MAX_SKEW.min(step.settings.resolve_after)
                    }
                    old => old.map_or(Clock::ZERO, |old| old.hold),
                };
                shortage.due = self.deadline(known, census, &shortage);
                self.unannounced.extend((!shortage.is_announced).then_some(key));
                self.short.insert(key, shortage);
            }
            if none_up != self.elastic.none_up_since(&name) {
                self.turned.insert(domain);
            }
        }
    }

    /// Forgets the lost services of these groups that work on a host with other dead services.
    fn find_lost_services(
        &mut self,
        known: KnownHosts<'_>,
        census: &Census,
        groups: &BTreeSet<DomainIndex>,
    ) {
        let is_unclear = |&domain: &DomainIndex| {
            census[domain].count(&[Standing::Up]) == 0
                && census[domain].tally.with_dead_services() > 0
                && self
                    .memories
                    .get(&*self.all[domain].name)
                    .is_some_and(|memory| !memory.lost_services.is_empty())
        };
        let mut unclear: HashSet<_> = groups.iter().copied().filter(is_unclear).collect();
        if unclear.is_empty() {
            return;
        }
        for (host, state) in known.clocks.iter() {
            if let Some(domain) = census.group_of(host).filter(|domain| unclear.contains(domain))
                && census.entry(host).is_by_service
                && let Some(memory) = self.memories.get_mut(&*self.all[domain].name)
            {
                memory.lost_services.retain(|name| state.services.is_dead(name));
                if memory.lost_services.is_empty() {
                    unclear.remove(&domain);
                }
            }
        }
    }

    /// Starts or stops the clock of one group. Returns its shortage without a deadline.
    fn shortage(
        &mut self,
        census: &Census,
        domain: DomainIndex,
        hosts: Headcount,
        step: &Step<'_>,
        clock: Clock,
    ) -> Option<Shortage> {
        use Standing::{
            Announced, Gathering, Maintenance, Pending, Stale, Unannounced, Unanswered, Up,
        };
        let group = &self.all[domain];
        let counts = &census[domain];
        let name = &*group.name;
        let key = Group::key(&group.name);
        let needed = needed(group);
        let mut up = counts.count(&[Up]);
        let is_elastic = group.min_up.is_some();
        // Services that have paged do not run the group's clock, or they would hide or hasten its
        // next failure. But their hosts do not replace one that took the last of a service along.
        let memory = self.memories.get(name);
        let has_lost_hosts = memory.is_some_and(|memory| memory.has_lost_hosts);
        if !is_elastic && memory.is_none_or(|memory| memory.lost_services.is_empty()) {
            up += counts.tally.count_by_service(&[Announced]);
        }
        let lost_services = match memory {
            Some(memory) if !is_elastic && counts.tally.count_by_service(&[Announced]) > 0 => {
                memory.lost_services.iter().cloned().collect()
            }
            _ => Vec::new(),
        };
        let labels = if up < needed { labels_of(group) } else { BTreeMap::new() };
        let has_window = up < needed && step.view.excuses(key, &labels);
        if is_elastic && up + hosts.maintained < needed && !has_window {
            self.elastic.note_short(name, up == 0, clock);
        } else {
            self.elastic.note_enough(name, clock + step.settings.resolve_after);
        }
        if (up > 0 || is_elastic) && !self.times.contains_key(name) {
            self.times.entry(name.to_owned()).or_default();
        }
        let time = self.times.get_mut(name)?;
        let memory = self.memories.get_mut(name);
        let working = up + hosts.silent;
        if working >= needed || name == AUTO_GROUP && counts.listed() == 0 {
            if let Some(memory) = memory {
                memory.has_lost_hosts = false;
                memory.lost_services.clear();
            }
            time.end(clock);
            return None;
        }
        // Known dead hosts excuse their own absence, but not that of the others.
        let has_maintenance =
            hosts.maintained > 0 || !has_lost_hosts && counts.count(&[Maintenance]) > 0;
        let announced = counts.count(&[Announced]);
        let is_lost = working == 0 && !has_lost_hosts;
        let (is_excused, is_counted) = if is_elastic {
            let usable = working + hosts.maintained;
            (
                usable >= needed,
                hosts.reaches_all_owners() && (is_lost || usable + announced >= needed),
            )
        } else {
            (
                has_maintenance && counts.count(&[Maintenance, Stale]) == counts.listed(),
                is_lost && counts.count(&[Pending, Unanswered]) == 0,
            )
        };
        if has_window || is_excused {
            time.end(clock);
        } else if time.since().is_none() {
            time.begin(clock, clock, step.settings.resolve_after);
            self.memories.entry(name.to_owned()).or_default().since = step.time;
        }
        Some(Shortage {
            group: group.clone(),
            key,
            domain,
            labels,
            working,
            hosts,
            lost_services,
            has_window,
            has_maintenance,
            is_announced: is_counted
                && !has_window
                && announced > 0
                && counts.count(&[Gathering, Unannounced]) == 0,
            hold: Clock::ZERO,
            due: None,
        })
    }

    /// Returns when a group is due if it stays short.
    fn deadline(
        &self,
        known: KnownHosts<'_>,
        census: &Census,
        shortage: &Shortage,
    ) -> Option<Clock> {
        use Standing::{Gathering, Pending, Unannounced, Up};
        let name = &*shortage.group.name;
        let counts = &census[shortage.domain];
        let time = self.times.get(name)?;
        let may_suffice = known.fleet.is_incomplete(name)
            || shortage.hosts.maintained + counts.count(&[Up, Pending]) - shortage.hosts.failed
                >= needed(&shortage.group);
        let hosts_will_page = counts.count(&[Gathering, Unannounced]) > 0;
        let limit = match shortage.group.min_up {
            Some(min) if may_suffice || hosts_will_page => min.after.max(NONE_UP),
            Some(min) => min.after,
            None => NONE_UP,
        };
        let none_up = self.elastic.none_up_since(name);
        // A list that is late at the start must not page.
        let late = known.inventory.starting.filter(|&end| {
            counts.listed() == 0 && [time.since(), none_up].contains(&end.checked_sub(REST))
        });
        // A group with repeated brief shortages must still become due.
        let gathered = (time.since()? + GROUP_GATHER).min(time.reaches(limit + MAX_SKEW)?);
        let emptied = none_up.map(|since| since + GROUP_GATHER);
        Some(time.reaches(limit)?.max(gathered).max(shortage.hold)).max(late).max(emptied)
    }

    pub fn next_due(&self, clock: Clock) -> Option<Clock> {
        self.unannounced().filter_map(|shortage| shortage.due).filter(|&due| due > clock).min()
    }

    pub fn since(&self, group: &str) -> u64 {
        self.memories.get(group).map_or(0, |memory| memory.since)
    }

    /// Returns whether too few hosts of a group work, without an excuse.
    pub fn is_short(&self, group: &str) -> bool {
        self.short_since(group).is_some()
    }

    pub fn short_since(&self, group: &str) -> Option<Clock> {
        self.times.get(group)?.since()
    }

    /// Notes the groups whose maintenance has begun or ended. Returns whether there are any.
    pub fn note_windows(&mut self, step: &Step<'_>) -> bool {
        let differs = |shortage: &&Shortage| {
            shortage.has_window != step.view.excuses(shortage.key, &shortage.labels)
        };
        let changed: Vec<_> =
            self.unannounced().filter(differs).map(|shortage| shortage.domain).collect();
        self.changed.extend(&changed);
        !changed.is_empty()
    }

    /// Returns the keys of the groups whose clocks run.
    pub fn running(&self) -> HashSet<u64> {
        let short = self.times.iter().filter(|(_, time)| time.since().is_some());
        short.map(|(group, _)| Group::key(group)).collect()
    }

    /// Starts the clocks of the groups that a page has `released` at zero.
    pub fn reset(&mut self, released: &[FaultId]) {
        if released.is_empty() {
            return;
        }
        let released: BTreeSet<_> = released.iter().map(|id| id.subject).collect();
        for (name, time) in &mut self.times {
            if released.contains(&Subject::Key(Group::key(name))) {
                time.limit_earlier(Duration::ZERO);
            }
        }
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
        self.memories.retain(|group, _| self.times.contains_key(group));
        for &host in removed {
            let memory = self.memories.entry(group_of(known.fleet, host).to_owned()).or_default();
            if std::mem::replace(&mut memory.removed, clock) + MEMORY < clock {
                memory.recipients.clear();
            }
            add_recipient(known, &mut memory.recipients, host);
            let CensusEntry { standing, is_by_service } = census.entry(host);
            let is_lost = !matches!(standing, Standing::Maintenance | Standing::Stale);
            memory.has_lost_hosts |= is_lost;
            // A host that has yet to boot, or that has paged as a whole, has provided nothing.
            if is_lost
                && known.history(host).boot <= clock
                && (is_by_service || standing != Standing::Announced)
            {
                let services = known.clocks.get(host).map(|state| &state.services);
                for (_, service) in known.fleet.services_of(host) {
                    if !memory.lost_services.contains(&*service.name)
                        && services
                            .and_then(|services| services.get(&service.name))
                            .is_none_or(|clock| !clock.is_dead() && !clock.is_known_dead())
                    {
                        memory.lost_services.insert(service.name.to_string());
                    }
                }
            }
        }
    }
}

pub fn needed(group: &Group) -> u32 {
    group.min_up.map_or(1, |min| min.hosts)
}

fn labels_of(group: &Group) -> BTreeMap<String, String> {
    label_texts(group.labels.iter().chain(&[("group".into(), group.name.clone())]))
}

pub fn add_recipient(known: KnownHosts<'_>, all: &mut Vec<Recipient>, host: TargetIndex) {
    let fleet = known.fleet;
    let owner = known.audience(host).owner;
    let Some(target) = fleet.target(host) else {
        return;
    };
    let severity =
        known.inventory.settings.severity(fleet, host, IncidentKind::Down, Severity::Critical);
    if let Some(same) = all.iter_mut().find(|recipient| recipient.owner == owner) {
        same.severity = same.severity.max(severity);
        same.labels.retain(|name, value| fleet.label_of(target, name) == Some(value));
    } else {
        all.push(Recipient { owner, severity, labels: label_texts(fleet.all_labels_of(target)) });
    }
}
