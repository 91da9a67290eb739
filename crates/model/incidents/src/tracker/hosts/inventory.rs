//! Follows hosts that are added, renamed, removed or listed again. None of that cancels a debt.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{Fleet, Group, Origin, label_texts};
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;

use super::{
    Hosts,
    debts::{Debt, Debts, RemovedHost},
    has, sort,
    troubles::{History, Past, Trouble},
};
use crate::{
    HostCondition, IncidentKind,
    register::{ADDRESS_REUSE, Marks, Match, REST, Register},
    tracker::{
        Clock, Step,
        contract::{Census, Standing},
        ledger::Ledger,
        thresholds::{MAX_REMOVED, MAX_UNJUDGED_LISTINGS},
    },
};

/// What the last run has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Heritage {
    #[default]
    Nothing,
    /// An older release saved only the hosts in trouble.
    Debts,
    Register,
}

#[derive(Debug, Default)]
pub(super) struct Inventory {
    pub register: Register,
    pub debts: Debts,
    /// The present key of each host that got another while it was down, by its former keys.
    pub moves: BTreeMap<u64, u64>,
    /// Until when the lists of this run may still be on their way.
    pub starting: Option<Clock>,
    /// When the removed hosts must be counted again.
    pub recount: Option<Clock>,
    /// The hosts before their first verdict, in ascending order, each with the end of its boot.
    /// At a start these are all hosts, for which a [`Trouble`] each would be too large.
    pub unjudged: Vec<(TargetIndex, Past, Clock)>,
    pub heritage: Heritage,
    /// The groups whose lists have been unread since the start; `None` before the first fleet.
    loading: Option<Vec<Arc<str>>>,
}

impl Inventory {
    pub fn unjudged(&self, host: TargetIndex) -> Option<History> {
        let at = self.unjudged.binary_search_by_key(&host, |new| new.0);
        let (_, past, boot) = self.unjudged[at.ok()?];
        Some(new_history(past, boot))
    }

    /// Notes the added hosts that the register lacks.
    fn enrol(&mut self, step: &Step<'_>, hosts: Vec<TargetIndex>, clock: Clock) {
        let (fleet, is_first) = (step.view.fleet(), self.loading.is_none());
        // The saved counters name the last fleet too, also that of a release without a register.
        let mut since_last_run = is_first.then(|| step.view.new_hosts()).flatten();
        if let Some(new) = &mut since_last_run {
            sort(new);
            if self.heritage == Heritage::Nothing {
                self.heritage = Heritage::Debts;
            }
        }
        if is_first {
            self.starting = Some(clock + REST);
        }
        let loading = self
            .loading
            .get_or_insert_with(|| fleet.unread.iter().map(|list| list.group.clone()).collect());
        for host in hosts {
            let group = super::group_of(fleet, host);
            let is_initial = is_first || loading.iter().any(|own| **own == *group);
            let (past, boot) = match (&since_last_run, self.heritage) {
                (Some(new), _) if !has(new, host) => continue,
                (None, Heritage::Debts) if is_initial => continue,
                (None, Heritage::Nothing) if is_initial => (Past::Unknown, clock),
                _ => (Past::NeverAnswered, end_of_boot(fleet, host, clock)),
            };
            self.unjudged.push((host, past, boot));
        }
        self.unjudged.sort_unstable_by_key(|new| new.0);
    }

    /// Counts the hosts of the last run as removed, unless their lists may still come.
    fn await_lists(&mut self, fleet: &Fleet, census: &Census, clock: Clock) {
        let (Some(end), Some(loading)) = (self.starting, &mut self.loading) else {
            return;
        };
        let may_be_late = clock < end && self.heritage != Heritage::Nothing;
        let late = census.groups(fleet).filter(|&(domain, group)| {
            may_be_late && census[domain].listed() == 0
                || loading.contains(&group.name) && fleet.is_incomplete(&group.name)
        });
        *loading = late.map(|(_, group)| group.name.clone()).collect();
        let keys: HashSet<_> = loading.iter().map(|group| Group::key(group)).collect();
        for debt in self.debts.0.values_mut() {
            if keys.is_empty() || debt.group != 0 && !keys.contains(&debt.group) {
                debt.left.get_or_insert(clock);
            }
        }
        if loading.is_empty() && clock >= end {
            self.register.end_start(clock);
            self.starting = None;
        }
    }
}

fn end_of_boot(fleet: &Fleet, host: TargetIndex, clock: Clock) -> Clock {
    match fleet.target(host).map(|target| target.origin) {
        Some(Origin::Configured) => clock,
        _ => clock + Duration::from_millis(BOOT_TIME),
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
    pub(super) fn history(&self, host: TargetIndex) -> History {
        let history = self.troubles.get(host).map(|own| own.history);
        history
            .or_else(|| self.inventory.unjudged(host))
            .unwrap_or_default()
    }

    /// Describes hosts that have `left`, or else are saved for the next run.
    pub(super) fn debts_of(
        &self,
        hosts: impl Iterator<Item = TargetIndex>,
        left: Option<Clock>,
        (clock, time): (Clock, u64),
    ) -> impl Iterator<Item = (u64, Debt)> {
        let (fleet, census, mut room) = (&*self.fleet, &self.contract.census, MAX_REMOVED);
        let groups: Vec<_> = (fleet.groups.iter().map(|own| Group::key(&own.name))).collect();
        let departure = move |host| {
            let target = fleet.target(host)?;
            let (trouble, unjudged) = (self.troubles.get(host), self.inventory.unjudged(host));
            let mut history = trouble
                .map(|own| own.history)
                .or(unjudged)
                .unwrap_or_default();
            let is_unjudged = unjudged.is_some()
                || trouble.is_some_and(|own| own.condition == HostCondition::Silent);
            if left.is_some() && !history.allowance.is_zero() {
                history.silence.end(clock);
            }
            if left.is_some() && is_unjudged {
                history.unjudged_listings = history.unjudged_listings.saturating_add(1);
            }
            // Discovery may drop a host before its verdict, so a silent one counts too.
            let is_unannounced = match census.standing(host) {
                Standing::Gathering | Standing::Unannounced => true,
                Standing::Pending => history.downtime.since().is_some() && history.boot <= clock,
                _ => false,
            } && history.past != Past::NeverAnswered
                && (history.downtime.since().is_none() || history.allowance.is_zero())
                && !self.is_elastic(host);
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
            let is_unwatched = trouble
                .and_then(|own| own.symptom.as_ref())
                .is_some_and(|own| own.kind == IncidentKind::Unwatched);
            let is_announced = census.standing(host) == Standing::Announced;
            let departure = Debt {
                has_failed: !is_announced
                    && history.past != Past::NeverAnswered
                    && history.downtime.since().is_some()
                    && (is_unwatched || history.allowance.is_zero()),
                services: trouble.map(|own| own.services.clone()).unwrap_or_default(),
                left,
                history,
                is_announced,
                removed,
                ..Debt::of(target, groups[fleet.class_of(target).group as usize])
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
        self.inventory.recount = Some(clock);
        self.count_removed(&[], clock);
        let owed = self.dismiss(&gone, (clock, step.time));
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
        let moved = self.admit(step, &old, &owed, clock);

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
        let mut touched = self.troubles.all.hosts();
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

    /// Enters removed hosts into the register. Returns the endpoints that are owed something.
    fn dismiss(&mut self, hosts: &[TargetIndex], now @ (clock, _): (Clock, u64)) -> HashSet<u64> {
        self.remember_recipients(hosts, clock);
        let (mut entries, mut debts) = (Vec::new(), Vec::new());
        for (key, debt) in self.debts_of(hosts.iter().copied(), Some(clock), now) {
            entries.push(debt.entry(key));
            debts.extend((!debt.is_empty()).then_some((key, debt)));
        }
        let owed = debts.iter().map(|(_, debt)| debt.aliases[1]).collect();
        let inventory = &mut self.inventory;
        for entry in &entries {
            inventory.debts.0.remove(&entry.key);
        }
        inventory.debts.0.extend(debts);
        inventory.register.add(entries);
        inventory
            .register
            .expire(clock, |key| inventory.debts.0.contains_key(&key));
        owed
    }

    /// Notes the hosts that the `old` fleet lacked. Returns the renamed ones by their former keys.
    fn admit(
        &mut self,
        step: &Step<'_>,
        old: &Fleet,
        owed: &HashSet<u64>,
        clock: Clock,
    ) -> HashMap<u64, TargetIndex> {
        let (fleet, inventory) = (step.view.fleet(), &mut self.inventory);
        let is_first = inventory.loading.is_none();
        let added: Vec<_> = missing(fleet, old, fleet.changed_targets(old)).collect();
        // A host can appear in one list before it leaves another, or get its address late.
        let troubled = self
            .troubles
            .iter()
            .map(|(host, own)| (host, own.history.past, own.history.boot));
        let unanswered =
            troubled
                .chain(inventory.unjudged.iter().copied())
                .filter(|&(host, past, boot)| {
                    let is_owed =
                        |target| !owed.is_empty() && owed.contains(&Marks::of(target).endpoint);
                    let is_fresh = past == Past::NeverAnswered && clock <= boot + ADDRESS_REUSE;
                    is_fresh
                        || (past == Past::NeverAnswered || clock < boot)
                            && fleet.target(host).is_some_and(is_owed)
                });
        let mut new: Vec<_> = unanswered
            .map(|own| own.0)
            .chain(added.iter().copied())
            .collect();
        sort(&mut new);
        let mut matches = inventory.register.recognise(fleet, &mut new, clock);
        new.retain(|&host| has(&added, host));
        // At a start, healthy hosts need no state.
        matches.retain(|own| {
            !is_first
                || own.is_renamed
                || !own.has_rested
                || inventory.debts.0.contains_key(&own.former_key)
        });
        let known: HashSet<_> = matches.iter().map(|own| own.host).collect();
        inventory.unjudged.retain(|own| !known.contains(&own.0));
        self.note_moves(step, &matches);
        for found in &matches {
            self.resume(found, clock);
        }
        self.inventory.enrol(step, new, clock);
        let renamed = matches.iter().filter(|own| own.is_renamed);
        renamed.map(|own| (own.former_key, own.host)).collect()
    }

    /// Lets a known host continue. Without a debt or a mere rest, it gets time to boot.
    fn resume(&mut self, found: &Match, clock: Clock) {
        let (host, debt) = (found.host, self.inventory.debts.0.remove(&found.former_key));
        let boot = end_of_boot(&self.fleet, host, clock);
        let mut history = match &debt {
            Some(debt) => debt.history,
            None if !found.has_answered => new_history(Past::NeverAnswered, boot),
            None if found.has_rested => History::default(),
            None => new_history(Past::Answered, boot),
        };
        let debt = debt.unwrap_or_default();
        if debt.is_announced {
            history.boot = history.boot.min(clock);
        }
        self.troubles.all.remove(host);
        self.waiting.hosts.remove(&host);
        if history != History::default() || !debt.services.is_empty() {
            let trouble = Trouble {
                services: debt.services,
                ..Trouble::new(HostCondition::Unknown, history)
            };
            self.troubles.all.insert(host, trouble.into());
        }
        self.inventory
            .unjudged
            .push((host, history.past, history.boot));
    }

    /// Keeps the former keys under which an action or a maintenance may still hold a host.
    fn note_moves(&mut self, step: &Step<'_>, matches: &[Match]) {
        let (fleet, Inventory { moves, debts, .. }) = (&*self.fleet, &mut self.inventory);
        let renamed = matches.iter().filter(|own| own.is_renamed);
        let renamed: HashMap<_, _> = renamed
            .filter_map(|own| Some((own.former_key, fleet.key_of(fleet.target(own.host)?))))
            .collect();
        moves.extend(renamed.keys().map(|&key| (key, key)));
        moves.retain(|&former, key| {
            let is_troubled = debts.0.contains_key(key)
                || fleet
                    .find_key(*key)
                    .is_some_and(|host| self.troubles.get(host).is_some());
            *key = renamed.get(key).copied().unwrap_or(*key);
            (is_troubled || step.view.is_known_dead(former)) && fleet.find_key(former).is_none()
        });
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
                HostCondition::Unknown
                    if self.troubles.history(host).unjudged_listings < MAX_UNJUDGED_LISTINGS =>
                {
                    return true;
                }
                HostCondition::Well if !step.view.has_answered(host) => return true,
                HostCondition::Well if self.troubles.get(host).is_none() && !boot.is_zero() => {
                    self.contract.census.set(host, Standing::Up);
                    up.push(host);
                }
                _ => {
                    let new = Trouble::new(HostCondition::Unknown, new_history(past, boot));
                    self.troubles.all.get_or_insert_with(host, || new.into());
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
        inventory.debts.replace(new);
        inventory.await_lists(fleet, &self.contract.census, clock);
        let short = self
            .contract
            .groups
            .none_up
            .iter()
            .filter(|(_, time)| time.since().is_some());
        let short: HashSet<_> = short.map(|(group, _)| Group::key(group)).collect();
        let expiry = inventory
            .debts
            .expire(clock, |group| short.contains(&group));
        inventory.recount = expiry
            .into_iter()
            .chain(inventory.starting.filter(|&end| end > clock))
            .min();
        let removed = inventory.debts.unannounced();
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
