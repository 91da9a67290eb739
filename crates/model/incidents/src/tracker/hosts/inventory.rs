//! Follows hosts that are added, renamed, removed or listed again. None of that cancels a debt.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{Fleet, Origin, label_texts};
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    Hosts,
    departed::{Departed, Departure, RemovedHost, aliases},
    troubles::{History, Past, Trouble},
};
use crate::{
    HostCondition,
    tracker::{
        Clock, START, Step,
        contract::{Census, GroupHistory, Standing},
        ledger::Ledger,
        thresholds::{MAX_DEPARTED, MAX_REMOVED},
    },
};

/// What the next run needs to know about hosts.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::tracker) struct SavedHosts {
    /// A map on disk. For the hosts of a dead site, a list is much cheaper to build.
    #[serde(serialize_with = "write_map", deserialize_with = "read_map")]
    departed: Vec<(u64, Departure)>,
    groups: GroupHistory,
}

fn write_map<S: Serializer>(hosts: &[(u64, Departure)], out: S) -> Result<S::Ok, S::Error> {
    out.collect_map(hosts.iter().map(|(key, host)| (key, host)))
}

fn read_map<'de, D: Deserializer<'de>>(input: D) -> Result<Vec<(u64, Departure)>, D::Error> {
    BTreeMap::deserialize(input).map(Vec::from_iter)
}

impl SavedHosts {
    /// Converts the keys of hosts that have never answered, which is all that 0.3.0 saves.
    pub fn of_unanswered(keys: &[u64]) -> Self {
        let mut departure = Departure::default();
        (departure.history.past, departure.history.boot) = (Past::NeverAnswered, START);
        Self {
            departed: keys.iter().map(|&key| (key, departure.clone())).collect(),
            groups: GroupHistory::default(),
        }
    }

    pub fn unanswered(&self) -> Vec<u64> {
        let all = self.departed.iter();
        let stale = all.filter(|(_, own)| own.history.past == Past::NeverAnswered);
        stale.map(|&(key, _)| key).collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct Inventory {
    pub departed: Departed,
    /// When the removed hosts must be counted again.
    pub recount: Option<Clock>,
    /// The hosts before their first verdict, in ascending order, each with the end of its boot.
    /// At a start these are all hosts, for which a [`Trouble`] each would be too large.
    unjudged: Vec<(TargetIndex, Past, Clock)>,
    has_history: bool,
    /// The groups whose lists have been unread since the start; `None` before the first fleet.
    loading: Option<Vec<Arc<str>>>,
}

impl Inventory {
    pub fn unjudged(&self, host: TargetIndex) -> Option<History> {
        let at = self.unjudged.binary_search_by_key(&host, |new| new.0);
        let (_, past, boot) = self.unjudged[at.ok()?];
        Some(new_history(past, boot))
    }
}

fn new_history(past: Past, boot: Clock) -> History {
    History {
        past,
        boot,
        ..History::default()
    }
}

impl Hosts {
    pub fn restore(saved: SavedHosts) -> Self {
        let mut hosts = Self::default();
        hosts.inventory.departed = Departed(saved.departed.into_iter().collect());
        hosts.contract.groups = saved.groups;
        hosts.inventory.has_history = true;
        hosts
    }

    pub(super) fn history(&self, host: TargetIndex) -> History {
        let history = self.troubles.get(host).map(|own| own.history);
        history
            .or_else(|| self.inventory.unjudged(host))
            .unwrap_or_default()
    }

    /// Returns whether a host has answered, also under another name or in an earlier run.
    pub fn has_answered(&self, host: TargetIndex) -> bool {
        self.history(host).past == Past::Answered
    }

    pub fn save(&self, now: (Clock, u64)) -> SavedHosts {
        let (mut hosts, mut unknown) = (Vec::new(), Vec::new());
        for (host, own) in self.troubles.iter() {
            match own.condition {
                HostCondition::Symptom(_) | HostCondition::Silent => hosts.push(host),
                _ if own.history != History::default() => hosts.push(host),
                HostCondition::Unknown => unknown.push(host),
                _ => {}
            }
        }
        let new = self.inventory.unjudged.iter().map(|new| new.0);
        hosts.extend(new.chain(unknown).take(MAX_DEPARTED));
        super::sort(&mut hosts);
        let earlier = &self.inventory.departed.0;
        let mut departed = Vec::with_capacity(earlier.len() + hosts.len());
        departed.extend(earlier.iter().map(|(&key, own)| (key, own.clone())));
        departed.extend(self.departures(hosts.into_iter(), None, now));
        SavedHosts {
            departed,
            groups: self.contract.groups.clone(),
        }
    }

    fn departures(
        &self,
        hosts: impl Iterator<Item = TargetIndex>,
        left: Option<Clock>,
        (clock, time): (Clock, u64),
    ) -> impl Iterator<Item = (u64, Departure)> {
        let (fleet, census, mut room) = (&*self.fleet, &self.contract.census, MAX_REMOVED);
        let departure = move |host| {
            let target = fleet.target(host)?;
            let history = self.history(host);
            // Discovery may drop a host before its verdict, so a silent one counts too.
            let is_unannounced = match census.standing(host) {
                Standing::Gathering | Standing::Unannounced => true,
                Standing::Pending => history.downtime.since().is_some() && history.boot <= clock,
                _ => false,
            } && history.past != Past::NeverAnswered;
            let removed = (is_unannounced && room > 0).then(|| {
                room -= 1;
                let group = [("group".into(), fleet.group_of(target).name.clone())];
                let domains = census.domains_of(host).iter();
                Box::new(RemovedHost {
                    id: fleet.id_of(target),
                    labels: label_texts(fleet.all_labels_of(target).chain(&group)),
                    domains: domains.map(|&own| census[own].scope.clone()).collect(),
                    audience: self.audience(host),
                    since: self.troubles.symptom(host).map_or(time, |own| own.since),
                })
            });
            let departure = Departure {
                aliases: aliases(target),
                left,
                history,
                is_announced: census.standing(host) == Standing::Announced,
                removed,
            };
            Some((fleet.key_of(target), departure))
        };
        hosts.filter_map(departure)
    }

    /// Continues with a new fleet or new settings. Returns the hosts that must be read again.
    pub fn follow_fleet(&mut self, step: &Step<'_>, ledger: &mut Ledger) -> Vec<TargetIndex> {
        let (old, new, clock) = (self.fleet.clone(), step.view.fleet(), ledger.clock);
        if Arc::ptr_eq(&old, new) && self.settings == *step.settings {
            return Vec::new();
        }
        let changed = new
            .changes_since(&old)
            .filter(|_| self.settings == *step.settings);
        let gone: Vec<_> = missing(&old, new, new.changed_targets(&old)).collect();
        let has_debts = gone.iter().any(|&host| {
            self.history(host).downtime.since().is_some()
                || *self.troubles.condition(host) == HostCondition::Unknown
                || self.inventory.unjudged(host).is_some()
        });
        let gone = self.departures(gone.into_iter(), Some(clock), (clock, step.time));
        let gone: Vec<_> = gone.collect();
        self.inventory.departed.expire(clock);
        self.inventory.departed.0.extend(gone);
        (self.fleet, self.settings) = (new.clone(), step.settings.clone());
        let follow = |host| match &changed {
            Some(changed) if !super::has(changed, host) => Some(host),
            _ => follow(&old, new, host),
        };
        self.troubles.follow(follow);
        for flap in &mut self.flaps {
            flap.hosts = flap.hosts.iter().copied().filter_map(follow).collect();
            flap.hosts.sort_unstable();
        }
        self.waiting.follow(&old, follow, clock);
        (self.inventory.unjudged)
            .retain_mut(|(host, ..)| follow(*host).map(|next| *host = next).is_some());
        let moved = self.admit(step, &old, has_debts, clock);

        let (census, topology) = (
            std::mem::take(&mut self.contract.census),
            &step.settings.topology,
        );
        let patched = changed
            .as_ref()
            .and_then(|changed| census.patched(new, topology, changed));
        let patched_hosts = changed.as_ref().filter(|_| patched.is_some());
        (self.contract).set_census(patched.unwrap_or_else(|| Census::new(new, topology)));
        for &(host, _, boot) in &self.inventory.unjudged {
            let standing = if boot.is_zero() {
                Standing::Up
            } else {
                Standing::Pending
            };
            self.contract.census.set(host, standing);
        }
        self.inventory.recount = Some(clock);
        let mut touched: Vec<_> = self.troubles.iter().map(|(host, _)| host).collect();
        for open in &mut ledger.open {
            if open.headline().is_of_hosts() {
                let find = |key| moved.get(&key).copied().or_else(|| new.find_key(key));
                open.follow_fleet(new, follow, find);
                open.review_at(clock);
                touched.extend(open.hosts().map(|(host, _)| host));
            }
        }
        if let Some(hosts) = patched_hosts {
            touched
                .retain(|&host| super::has(hosts, host) || self.inventory.unjudged(host).is_some());
        }
        touched
    }

    /// Notes the hosts that the `old` fleet lacked. Returns the known ones by their former keys.
    fn admit(
        &mut self,
        step: &Step<'_>,
        old: &Fleet,
        has_debts: bool,
        clock: Clock,
    ) -> HashMap<u64, TargetIndex> {
        let (fleet, inventory) = (step.view.fleet(), &mut self.inventory);
        let is_first = inventory.loading.is_none();
        let since_last_run = is_first.then(|| step.view.new_hosts()).flatten();
        let knows_last_fleet = since_last_run.is_some();
        inventory.has_history |= knows_last_fleet;
        let added = since_last_run
            .unwrap_or_else(|| missing(fleet, old, fleet.changed_targets(old)).collect());
        // A host that moves between two lists can appear in one before it leaves the other.
        let mut candidates = Vec::new();
        if has_debts {
            let troubled = self
                .troubles
                .iter()
                .map(|(host, own)| (host, own.history.past));
            let all = troubled.chain(inventory.unjudged.iter().map(|new| (new.0, new.1)));
            candidates.extend(
                all.filter(|own| own.1 == Past::NeverAnswered)
                    .map(|own| own.0),
            );
            super::sort(&mut candidates);
        }
        let listed_before = candidates.len();
        candidates.extend(&added);
        let returned = inventory.departed.recognise(fleet, &candidates, clock);
        let known: HashSet<_> = returned.iter().map(|&(_, host, _)| host).collect();
        inventory.unjudged.retain(|new| !known.contains(&new.0));

        let boot = |host| match fleet.target(host).map(|target| target.origin) {
            Some(Origin::Configured) => clock,
            _ => clock + Duration::from_millis(BOOT_TIME),
        };
        for &(key, host, ref own) in &returned {
            // This may be a second target for the same machine, and the first one may return.
            if super::has(&candidates[..listed_before], host) {
                let former = inventory.departed.0.entry(key).or_default();
                (former.left, former.history.past) = (Some(clock), own.history.past);
            }
            let kept = fleet
                .target(host)
                .filter(|target| own.continues(target, clock));
            let kept = kept.map(|_| own.history);
            let mut history = kept.unwrap_or_else(|| new_history(own.history.past, boot(host)));
            if own.is_announced {
                history.boot = history.boot.min(clock);
            }
            self.troubles.all.remove(&host);
            self.waiting.hosts.remove(&host);
            if history != History::default() {
                (self.troubles.all)
                    .insert(host, Trouble::new(HostCondition::Unknown, history).into());
            }
            inventory.unjudged.push((host, history.past, history.boot));
        }
        let loading = (inventory.loading)
            .get_or_insert_with(|| fleet.unread.iter().map(|list| list.group.clone()).collect());
        for host in added.into_iter().filter(|host| !known.contains(host)) {
            let group = fleet
                .target(host)
                .map(|target| &fleet.group_of(target).name);
            let is_initial = is_first || group.is_some_and(|group| loading.contains(group));
            if knows_last_fleet || !is_initial {
                (inventory.unjudged).push((host, Past::NeverAnswered, boot(host)));
            } else if !inventory.has_history {
                inventory.unjudged.push((host, Past::Unknown, clock));
            }
        }
        inventory.unjudged.sort_unstable_by_key(|new| new.0);
        loading.retain(|group| fleet.is_incomplete(group));
        for own in inventory.departed.0.values_mut() {
            let group = own.removed.as_ref().map(|host| &host.id.group);
            if group.map_or(loading.is_empty(), |group| !loading.contains(group)) {
                own.left.get_or_insert(clock);
            }
        }
        returned.iter().map(|&(key, host, _)| (key, host)).collect()
    }

    /// Finds the new hosts that have their first verdict. Returns those that came up at once, and
    /// adds the others to `touched`.
    pub(super) fn judge_new(
        &mut self,
        step: &Step<'_>,
        touched: &mut Vec<TargetIndex>,
    ) -> Vec<TargetIndex> {
        let mut up = Vec::new();
        self.inventory.unjudged.retain(|&(host, past, boot)| {
            match step.view.condition(host) {
                HostCondition::Unknown => return true,
                HostCondition::Well if !step.view.has_answered(host) => return true,
                HostCondition::Well if self.troubles.get(host).is_none() && !boot.is_zero() => {
                    self.contract.census.set(host, Standing::Up);
                    up.push(host);
                }
                _ => {
                    let new = Trouble::new(HostCondition::Unknown, new_history(past, boot));
                    self.troubles.all.entry(host).or_insert_with(|| new.into());
                    touched.push(host);
                }
            }
            false
        });
        if self.inventory.unjudged.is_empty() {
            self.inventory.unjudged = Vec::new();
        }
        up
    }

    /// Updates the removed hosts in the census, after these new hosts have come `up`. Returns
    /// whether they may have changed.
    pub(super) fn count_removed(&mut self, up: &[TargetIndex], clock: Clock) -> bool {
        let (fleet, inventory) = (&*self.fleet, &mut self.inventory);
        if (inventory.recount).is_none_or(|due| due > clock && up.is_empty()) {
            return false;
        }
        let mut new = HashMap::default();
        for target in up.iter().filter_map(|&host| fleet.target(host)) {
            *new.entry(&*fleet.group_of(target).name).or_default() += 1;
        }
        inventory.departed.replace(new);
        inventory.recount = inventory.departed.expire(clock);
        let removed = inventory.departed.unannounced();
        (self.contract.census).set_removed(removed.flat_map(|(_, host)| &host.domains));
        true
    }
}

/// Returns the hosts of one fleet that another lacks, among the numbers that have `changed`.
fn missing(
    of: &Fleet,
    from: &Fleet,
    changed: impl Iterator<Item = TargetIndex>,
) -> impl Iterator<Item = TargetIndex> {
    let hosts = changed.filter(|&host| of.target(host).is_some());
    hosts.filter(|&host| from.targets.is_empty() || follow(of, from, host).is_none())
}

/// Returns the number in the `to` fleet of a host of the `from` fleet. Most hosts keep theirs,
/// which is cheap to check.
fn follow(from: &Fleet, to: &Fleet, host: TargetIndex) -> Option<TargetIndex> {
    let target = from.target(host)?;
    let is_same = to.target(host).is_some_and(|other| {
        other.label() == target.label() && to.group_of(other).name == from.group_of(target).name
    });
    if is_same {
        return Some(host);
    }
    to.find_key(from.key_of(target))
}
