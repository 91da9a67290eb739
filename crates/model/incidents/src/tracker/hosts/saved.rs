//! What the next run needs to know about hosts. Add fields with a default, and rename none.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, Group};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{
    Hosts,
    debts::{Debt, Debts},
    groups::GroupMemory,
    inventory::Heritage,
    troubles::{History, Past},
};
use crate::{
    HostCondition,
    register::{MAX_UNLISTED, Register, RegisterState},
    tracker::{
        Clock, START,
        contract::{Downtime, GroupHistory, Standing},
    },
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::tracker) struct SavedHosts {
    departed: SavedDebts,
    groups: GroupHistory,
    group_memories: BTreeMap<String, GroupMemory>,
    moves: BTreeMap<u64, u64>,
    /// An older release drops this field, which shows that the register's file is outdated.
    pub has_register: bool,
    #[serde(skip)]
    pub register: Option<Register>,
}

/// On disk, a map by the keys of the hosts.
#[derive(Clone, Debug, Default)]
struct SavedDebts {
    /// The announced hosts of the `fleet` whose history is one clock. They become debts while the
    /// file is written, so that a dead site takes little memory and does not delay the tracker.
    announced: Vec<(TargetIndex, Downtime)>,
    fleet: Arc<Fleet>,
    /// The debts of all other hosts.
    debts: Vec<(u64, Debt)>,
}

fn history_of_silence(silence: Downtime) -> History {
    History {
        downtime: silence,
        silence,
        ..History::default()
    }
}

impl SavedDebts {
    fn iter(&self) -> impl Iterator<Item = (u64, Debt)> {
        let fleet = &*self.fleet;
        let groups: Vec<_> = (fleet.groups.iter().map(|own| Group::key(&own.name))).collect();
        let announced = self.announced.iter().filter_map(move |&(host, silence)| {
            let target = fleet.target(host)?;
            let debt = Debt {
                history: history_of_silence(silence),
                is_announced: true,
                ..Debt::of(target, groups[fleet.class_of(target).group as usize])
            };
            Some((fleet.key_of(target), debt))
        });
        self.debts.iter().cloned().chain(announced)
    }
}

impl FromIterator<(u64, Debt)> for SavedDebts {
    fn from_iter<I: IntoIterator<Item = (u64, Debt)>>(debts: I) -> Self {
        Self {
            debts: Vec::from_iter(debts),
            ..Self::default()
        }
    }
}

impl Serialize for SavedDebts {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for SavedDebts {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(input).map(Self::from_iter)
    }
}

impl SavedHosts {
    /// Converts the keys of hosts that have never answered, which is all that 0.3.0 saves.
    pub fn of_unanswered(keys: &[u64]) -> Self {
        let mut debt = Debt::default();
        (debt.history.past, debt.history.boot) = (Past::NeverAnswered, START);
        Self {
            departed: keys.iter().map(|&key| (key, debt.clone())).collect(),
            ..Self::default()
        }
    }

    /// Returns whether a host is saved as one that is not known to have answered.
    pub fn lacks_answer(&self, key: u64) -> bool {
        self.departed
            .debts
            .iter()
            .any(|(own, debt)| *own == key && debt.history.past != Past::Answered)
    }

    pub fn unanswered(&self) -> Vec<u64> {
        let all = self.departed.debts.iter();
        let stale = all.filter(|(_, own)| own.history.past == Past::NeverAnswered);
        stale.map(|&(key, _)| key).collect()
    }
}

impl Hosts {
    pub fn restore(saved: SavedHosts) -> Self {
        let mut hosts = Self::default();
        let inventory = &mut hosts.inventory;
        inventory.heritage = saved
            .register
            .as_ref()
            .map_or(Heritage::Debts, |_| Heritage::Register);
        inventory.register = saved.register.unwrap_or_default();
        inventory.debts = Debts(saved.departed.iter().collect());
        inventory.register.add(
            inventory
                .debts
                .0
                .iter()
                .map(|(&key, own)| own.entry(key))
                .collect(),
        );
        inventory
            .debts
            .0
            .retain(|_, own| own.left.is_none() || !own.is_empty());
        inventory.moves = saved.moves;
        (hosts.contract.groups, hosts.groups.memories) = (saved.groups, saved.group_memories);
        if !saved.has_register {
            // Older releases also list the groups that were emptied long ago, which must not page now.
            hosts
                .contract
                .groups
                .none_up
                .retain(|_, time| time.since().is_some());
        }
        hosts
    }

    /// Pauses the clocks for the time between two runs. A host that was dead before and after is
    /// taken to have stayed dead, so that a restart delays no page for it.
    pub fn pause(&mut self, gap: Duration) {
        for Debt { history, .. } in self.inventory.debts.0.values_mut() {
            history.silence.pause(gap);
            if !history.allowance.is_zero() {
                history.downtime.pause(gap);
            }
        }
        for time in self.contract.groups.none_up.values_mut() {
            time.pause(gap);
        }
    }

    pub fn is_counting(&self, clock: Clock) -> bool {
        let has_allowance =
            |&host| !self.troubles.history(host).allowance.is_zero() && !self.is_elastic(host);
        self.groups.next_due(clock).is_some() || self.waiting.hosts.keys().any(has_allowance)
    }

    pub fn register(&self, clock: Clock) -> RegisterState {
        RegisterState {
            fleet: self.fleet.clone(),
            unlisted: self.inventory.register.clone(),
            clock,
        }
    }

    pub fn save(&self, now: (Clock, u64)) -> SavedHosts {
        let unjudged = self.inventory.unjudged.iter().take(MAX_UNLISTED);
        let mut hosts: Vec<_> = unjudged.map(|new| new.0).collect();
        let mut announced = Vec::with_capacity(self.troubles.all.len());
        for (host, own) in self.troubles.iter() {
            let has_symptom = matches!(
                own.condition,
                HostCondition::Symptom(_) | HostCondition::Silent
            );
            if has_symptom
                && self.contract.census.standing(host) == Standing::Announced
                && own.history == history_of_silence(own.history.silence)
                && own.services.is_empty()
            {
                announced.push((host, own.history.silence));
            } else if has_symptom || own.history != History::default() || !own.services.is_empty() {
                hosts.push(host);
            }
        }
        super::sort(&mut hosts);
        let earlier = &self.inventory.debts.0;
        let mut debts = Vec::with_capacity(earlier.len() + hosts.len());
        debts.extend(earlier.iter().map(|(&key, own)| (key, own.clone())));
        debts.extend(self.debts_of(hosts.into_iter(), None, now));
        let departed = SavedDebts {
            debts,
            announced,
            fleet: self.fleet.clone(),
        };
        // The simulations verify that the short form loses nothing.
        #[cfg(test)]
        {
            let full = self.debts_of(departed.announced.iter().map(|own| own.0), None, now);
            for (short, full) in departed.iter().skip(departed.debts.len()).zip(full) {
                assert_eq!(format!("{short:?}"), format!("{full:?}"));
            }
        }
        SavedHosts {
            departed,
            groups: self.contract.groups.clone(),
            group_memories: self.groups.memories.clone(),
            moves: self.inventory.moves.clone(),
            has_register: true,
            register: None,
        }
    }
}
