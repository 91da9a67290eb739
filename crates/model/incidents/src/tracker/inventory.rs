//! Stage 1: which host is this, and what does it inherit?
//!
//! A host that is renamed or listed again continues with its clocks. [`crate::register`] recognises
//! it, and [`records`] keeps its state in between. A restart removes all hosts and adds them again.
//!
//! The tracker does this because it sees the whole fleet: with shards, a new name moves a host to
//! other monitors. A returned host is `pending` until its next verdict, while its page goes on.

pub mod change;
pub mod records;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use foldhash::{HashMap, HashSet};
use heartprobe_fleet::{Fleet, Group, Origin};
use heartprobe_verdicts::availability::BOOT_TIME;
use probe_common::index::TargetIndex;

use self::{
    change::FleetChange,
    records::{Departures, HostRecord, Records},
};
use super::{
    thresholds::MAX_UNJUDGED_LISTINGS,
    values::{Clock, Decision, History, Past, ServiceClocks, Step, group_of, has, sort},
};
use crate::{
    HostCondition, IncidentSettings, ServiceFault, ServiceState,
    register::{ADDRESS_REUSE, Marks, Match, REST, Register},
};

/// A host with its past and the end of its time to boot.
pub type Listing = (TargetIndex, Past, Clock);

/// The added hosts that were known before.
#[derive(Default)]
pub struct Returns {
    pub hosts: Vec<TargetIndex>,
    /// The clocks that some of these hosts continue with.
    pub inherited: Vec<(TargetIndex, History, ServiceClocks)>,
    /// The renamed hosts by their former keys.
    pub renamed: HashMap<u64, TargetIndex>,
}

/// The added hosts that have just got their first verdict.
#[derive(Default)]
pub struct FirstVerdicts {
    /// The hosts that came up at once, and need no clock.
    pub up: Vec<TargetIndex>,
    pub others: Vec<Listing>,
}

/// What the last run has left.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Heritage {
    #[default]
    Nothing,
    /// Only the failing hosts, without a register.
    Records,
    Register,
}

#[derive(Debug, Default)]
pub struct Inventory {
    pub fleet: Arc<Fleet>,
    pub settings: IncidentSettings,
    pub register: Register,
    pub records: Records,
    /// The present key of each host that got another while it was down, by its former keys.
    pub moves: BTreeMap<u64, u64>,
    /// Until when the lists of this run may still be on their way.
    pub starting: Option<Clock>,
    /// When the removed hosts must be counted again.
    pub recount: Option<Clock>,
    /// The hosts before their first verdict, in ascending order.
    /// At a start these are all hosts, for which a clock each would be too large.
    pub unjudged: Vec<Listing>,
    /// Those of them that count as well, but have yet to answer. No change of their condition
    /// reports that. `None`: all must be read, because the fleet has changed.
    unconfirmed: Option<Vec<TargetIndex>>,
    heritage: Heritage,
    /// The groups whose lists have been unread since the start; `None` before the first fleet.
    loading: Option<BTreeSet<Arc<str>>>,
}

impl Inventory {
    pub fn restore(
        register: Option<Register>,
        mut records: Records,
        moves: BTreeMap<u64, u64>,
    ) -> Self {
        let heritage = register.as_ref().map_or(Heritage::Records, |_| Heritage::Register);
        let mut register = register.unwrap_or_default();
        register.add(records.0.iter().map(|(&key, record)| record.entry(key)).collect());
        records.0.retain(|_, record| record.left.is_none() || !record.is_empty());
        Self { register, records, moves, heritage, ..Self::default() }
    }

    /// Pauses the clocks for the time between two runs. A host that was dead before and after is
    /// taken to have stayed dead, so that a restart delays no page for it.
    pub fn pause(&mut self, gap: Duration) {
        for HostRecord { history, .. } in self.records.0.values_mut() {
            history.silence.pause(gap);
            if !history.allowance.is_zero() {
                history.downtime.pause(gap);
            }
        }
    }

    pub fn unjudged(&self, host: TargetIndex) -> Option<History> {
        let at = self.unjudged.binary_search_by_key(&host, |new| new.0);
        let (_, past, boot) = self.unjudged[at.ok()?];
        Some(History::new(past, boot))
    }

    /// Returns how the fleet has changed, if it or the settings have.
    pub fn compare(&self, step: &Step<'_>) -> Option<FleetChange> {
        let old = &self.fleet;
        let new = step.view.fleet();
        let has_same_settings = self.settings == *step.settings;
        (!Arc::ptr_eq(old, new) || !has_same_settings).then(|| FleetChange {
            old: old.clone(),
            new: new.clone(),
            changed: new.changes_since(old).filter(|_| has_same_settings),
        })
    }

    /// Enters removed hosts into the register. Returns the endpoints of those that leave a record.
    fn dismiss(&mut self, departures: Departures, clock: Clock) -> HashSet<u64> {
        let Departures { entries, records } = departures;
        let owed = records.iter().map(|(_, record)| record.aliases[1]).collect();

        for entry in &entries {
            self.records.0.remove(&entry.key);
        }
        self.records.0.extend(records);
        self.register.add(entries);
        self.register.expire(clock, |key| self.records.0.contains_key(&key));
        owed
    }

    /// Continues with the new fleet. `unwell` has the hosts with a clock, by their new numbers
    /// in ascending order.
    pub fn follow_fleet(
        &mut self,
        step: &Step<'_>,
        change: &FleetChange,
        departures: Departures,
        unwell: &[Listing],
        clock: Clock,
    ) -> Returns {
        let fleet = &change.new;
        let owed = self.dismiss(departures, clock);
        self.fleet = fleet.clone();
        self.unconfirmed = None;
        self.settings = step.settings.clone();
        self.records.retain_groups(fleet);
        self.recount = Some(clock);
        self.unjudged
            .retain_mut(|(host, ..)| change.follow(*host).map(|next| *host = next).is_some());
        let is_first = self.loading.is_none();
        let added = change.added();
        // A host can appear in one list before it leaves another, or get its address late.

        let unanswered =
            unwell.iter().chain(&self.unjudged).copied().filter(|&(host, past, boot)| {
                let is_owed =
                    |target| !owed.is_empty() && owed.contains(&Marks::of(target).endpoint);
                let is_fresh = past == Past::NeverAnswered && clock <= boot + ADDRESS_REUSE;
                is_fresh
                    || (past == Past::NeverAnswered || clock < boot)
                        && fleet.target(host).is_some_and(is_owed)
            });
        let mut new: Vec<_> =
            unanswered.map(|listing| listing.0).chain(added.iter().copied()).collect();
        sort(&mut new);
        let mut matches = self.register.recognise(fleet, &mut new, clock);
        new.retain(|&host| has(&added, host));
        // At a start, healthy hosts need no state.
        matches.retain(|matched| {
            !is_first
                || matched.is_renamed
                || !matched.has_rested
                || self.records.0.contains_key(&matched.former_key)
        });
        let known: HashSet<_> = matches.iter().map(|matched| matched.host).collect();
        self.unjudged.retain(|listing| !known.contains(&listing.0));
        self.note_moves(step, &matches, unwell);
        let mut returns = Returns::default();
        for found in &matches {
            returns.hosts.push(found.host);
            returns.inherited.extend(self.resume(found, clock));
            returns.renamed.extend(found.is_renamed.then_some((found.former_key, found.host)));
        }
        self.enrol(step, new, clock);
        returns
    }

    /// Lets a known host continue. Without a record or a mere rest, it gets time to boot.
    fn resume(
        &mut self,
        found: &Match,
        clock: Clock,
    ) -> Option<(TargetIndex, History, ServiceClocks)> {
        let host = found.host;
        let record = self.records.0.remove(&found.former_key);
        let boot = end_of_boot(&self.fleet, host, clock);
        let mut history = match &record {
            Some(record) => record.history,
            None if !found.has_answered => History::new(Past::NeverAnswered, boot),
            None if found.has_rested => History::default(),
            None => History::new(Past::Answered, boot),
        };
        let record = record.unwrap_or_default();
        if record.is_announced {
            history.boot = history.boot.min(clock);
        }
        self.unjudged.push((host, history.past, history.boot));
        (history != History::default() || !record.services.is_empty()).then_some((
            host,
            history,
            record.services,
        ))
    }

    /// Keeps the former keys under which an action or a maintenance may still hold a host.
    fn note_moves(&mut self, step: &Step<'_>, matches: &[Match], unwell: &[Listing]) {
        let Self { fleet, moves, records, .. } = self;
        let renamed = matches.iter().filter(|matched| matched.is_renamed);
        let renamed: HashMap<_, _> = renamed
            .filter_map(|matched| {
                Some((matched.former_key, fleet.key_of(fleet.target(matched.host)?)))
            })
            .collect();
        moves.extend(renamed.keys().map(|&key| (key, key)));
        moves.retain(|&former, key| {
            let is_unwell = records.0.contains_key(key)
                || fleet.find_key(*key).is_some_and(|host| {
                    unwell.binary_search_by_key(&host, |listing| listing.0).is_ok()
                });
            *key = renamed.get(key).copied().unwrap_or(*key);
            (is_unwell || step.view.is_known_dead(former)) && fleet.find_key(former).is_none()
        });
    }

    /// Notes the added hosts that the register lacks.
    fn enrol(&mut self, step: &Step<'_>, hosts: Vec<TargetIndex>, clock: Clock) {
        let fleet = step.view.fleet();
        let is_first = self.loading.is_none();
        // The saved counters name the last fleet too, also that of a release without a register.
        let mut since_last_run = is_first.then(|| step.view.new_hosts()).flatten();
        if let Some(new) = &mut since_last_run {
            sort(new);
            if self.heritage == Heritage::Nothing {
                self.heritage = Heritage::Records;
            }
        }
        if is_first {
            self.starting = Some(clock + REST);
        }
        let loading = self
            .loading
            .get_or_insert_with(|| fleet.unread.iter().map(|list| list.group.clone()).collect());
        for host in hosts {
            let group = group_of(fleet, host);
            let is_initial = is_first || loading.contains(group);
            let (past, boot) = match (&since_last_run, self.heritage) {
                (Some(new), _) if !has(new, host) => continue,
                (None, Heritage::Records) if is_initial => continue,
                (None, Heritage::Nothing) if is_initial => (Past::Unknown, clock),
                _ => (Past::NeverAnswered, end_of_boot(fleet, host, clock)),
            };
            self.unjudged.push((host, past, boot));
        }
        self.unjudged.sort_unstable_by_key(|new| new.0);
    }

    /// Takes out the added hosts that have their first verdict. Only the `changed` ones can have
    /// one; `None`: any. `inherited` returns a host's clock.
    pub fn take_judged(
        &mut self,
        step: &Step<'_>,
        changed: Option<&[TargetIndex]>,
        inherited: impl Fn(TargetIndex) -> Option<History>,
    ) -> FirstVerdicts {
        let mut judged = FirstVerdicts::default();
        let unconfirmed = self.unconfirmed.replace(Vec::new());
        let mut hosts = match changed.zip(unconfirmed) {
            _ if self.unjudged.is_empty() => return judged,
            Some((changed, unconfirmed)) => [changed, &unconfirmed].concat(),
            None => self.unjudged.iter().map(|listing| listing.0).collect(),
        };
        sort(&mut hosts);
        hosts.retain(|&host| {
            let Some(History { past, boot, .. }) = self.unjudged(host) else {
                return false;
            };
            let is_dead = |fault: &ServiceFault| fault.state == ServiceState::Dead;
            match step.view.condition(host) {
                HostCondition::Unknown
                    if inherited(host).unwrap_or_default().unjudged_listings
                        < MAX_UNJUDGED_LISTINGS =>
                {
                    return false;
                }
                HostCondition::Well if step.view.service_faults(host).iter().any(is_dead) => {
                    judged.others.push((host, past, boot));
                }
                HostCondition::Well if !step.view.has_answered(host) => {
                    self.unconfirmed.get_or_insert_default().push(host);
                    return false;
                }
                HostCondition::Well if inherited(host).is_none() && !boot.is_zero() => {
                    judged.up.push(host);
                }
                _ => judged.others.push((host, past, boot)),
            }
            true
        });
        let mut gone = hosts.into_iter().peekable();
        if gone.peek().is_some() {
            self.unjudged.retain(|listing| gone.next_if_eq(&listing.0).is_none());
        }
        if self.unjudged.is_empty() {
            self.unjudged = Vec::new();
        }
        judged
    }

    /// Notes that a page counts these hosts, which the fleet lacks.
    pub fn note_announced(&mut self, keys: impl Iterator<Item = u64>, clock: Clock) {
        for key in keys {
            self.records.0.entry(key).and_modify(|record| record.is_announced = true);
            self.recount = Some(clock);
        }
    }

    /// Like [`Self::note_announced`], but restores a record that has expired since the decision.
    pub fn note_paged(&mut self, decision: &Decision, clock: Clock) {
        for (key, _) in &decision.removed {
            self.records.0.entry(*key).or_default().is_announced = true;
            self.recount = Some(clock);
        }
    }

    pub fn needs_recount(&self, up: &[TargetIndex], clock: Clock) -> bool {
        self.recount.is_some_and(|due| due <= clock || !up.is_empty())
    }

    /// Forgets the removed hosts that are too old, or replaced by new hosts that have come `up`.
    /// The sets have the keys of the groups without hosts, and with too few working ones.
    pub fn recount(
        &mut self,
        up: &[TargetIndex],
        empty: &HashSet<u64>,
        short: &HashSet<u64>,
        clock: Clock,
    ) {
        let fleet = &*self.fleet;
        let mut new = HashMap::default();
        for target in up.iter().filter_map(|&host| fleet.target(host)) {
            *new.entry(&*fleet.group_of(target).name).or_default() += 1;
        }
        self.records.replace(new);
        self.await_lists(empty, clock);

        let expiry = self.records.expire(clock, |group| short.contains(&group));
        self.recount = expiry.into_iter().chain(self.starting.filter(|&end| end > clock)).min();
    }

    /// Counts the hosts of the last run as removed, unless their lists may still come.
    fn await_lists(&mut self, empty: &HashSet<u64>, clock: Clock) {
        let (Some(end), Some(loading)) = (self.starting, &mut self.loading) else {
            return;
        };
        let may_be_late = clock < end && self.heritage != Heritage::Nothing;
        let groups = self.fleet.groups.iter().filter(|group| !group.gone);
        let late = groups.filter(|group| {
            may_be_late && empty.contains(&Group::key(&group.name))
                || loading.contains(&group.name) && self.fleet.is_incomplete(&group.name)
        });
        *loading = late.map(|group| group.name.clone()).collect();
        let keys: HashSet<_> = loading.iter().map(|group| Group::key(group)).collect();
        for record in self.records.0.values_mut() {
            if keys.is_empty() || record.group != 0 && !keys.contains(&record.group) {
                record.left.get_or_insert(clock);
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
