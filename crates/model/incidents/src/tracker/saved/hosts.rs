//! What the next run needs to know about hosts. Add fields with a default, and rename none.

mod compat;

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::{Fleet, Group};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    HostCondition,
    register::{MAX_UNLISTED, Register},
    tracker::{
        clocks::known::KnownHosts,
        due::{
            Due,
            deadlines::Deadlines,
            departures,
            elastic::ElasticGroups,
            groups::{GroupMemory, Groups},
            standing::Standing,
        },
        inventory::{
            Inventory,
            records::{HostRecord, Records},
        },
        values::{Clock, Downtime, History, sort},
    },
};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct SavedHosts {
    departed: SavedRecords,
    groups: GroupHistory,
    group_memories: BTreeMap<String, GroupMemory>,
    elastic_groups: ElasticGroups,
    moves: BTreeMap<u64, u64>,
    /// Whether the run that saved this also updated the register's file, see [`compat`].
    pub has_register: bool,
    #[serde(skip)]
    pub register: Option<Register>,
}

/// By the names of the groups.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct GroupHistory {
    backoffs: Deadlines,
    none_up: BTreeMap<String, Downtime>,
}

/// On disk, a map by the keys of the hosts.
#[derive(Clone, Debug, Default)]
struct SavedRecords {
    /// The announced hosts of the `fleet` whose history is one clock. They become records while the
    /// file is written, so that a dead site takes little memory and does not delay the tracker.
    announced: Vec<(TargetIndex, Downtime)>,
    fleet: Arc<Fleet>,
    /// The records of all other hosts.
    records: Vec<(u64, HostRecord)>,
}

fn history_of_silence(silence: Downtime) -> History {
    History { downtime: silence, silence, ..History::default() }
}

impl SavedRecords {
    fn iter(&self) -> impl Iterator<Item = (u64, HostRecord)> {
        let fleet = &*self.fleet;
        let groups: Vec<_> = fleet.groups.iter().map(|group| Group::key(&group.name)).collect();
        let announced = self.announced.iter().filter_map(move |&(host, silence)| {
            let target = fleet.target(host)?;
            let record = HostRecord {
                history: history_of_silence(silence),
                is_announced: true,
                ..HostRecord::of(target, groups[fleet.class_of(target).group as usize])
            };
            Some((fleet.key_of(target), record))
        });
        self.records.iter().cloned().chain(announced)
    }
}

impl FromIterator<(u64, HostRecord)> for SavedRecords {
    fn from_iter<I: IntoIterator<Item = (u64, HostRecord)>>(records: I) -> Self {
        Self { records: Vec::from_iter(records), ..Self::default() }
    }
}

impl Serialize for SavedRecords {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_map(self.iter())
    }
}

impl<'de> Deserialize<'de> for SavedRecords {
    fn deserialize<D: Deserializer<'de>>(input: D) -> Result<Self, D::Error> {
        BTreeMap::deserialize(input).map(Self::from_iter)
    }
}

impl SavedHosts {
    pub fn new(known: KnownHosts<'_>, due: &Due, now: (Clock, u64)) -> Self {
        let unjudged = known.inventory.unjudged.iter().take(MAX_UNLISTED);
        let mut hosts: Vec<_> = unjudged.map(|new| new.0).collect();
        let mut announced = Vec::with_capacity(known.clocks.len());
        for (host, state) in known.clocks.iter() {
            let has_symptom =
                matches!(state.condition, HostCondition::Symptom(_) | HostCondition::Silent);
            if has_symptom
                && due.census.standing(host) == Standing::Announced
                && state.history == history_of_silence(state.history.silence)
                && state.services.is_empty()
            {
                announced.push((host, state.history.silence));
            } else if has_symptom
                || state.history != History::default()
                || !state.services.is_empty()
            {
                hosts.push(host);
            }
        }
        sort(&mut hosts);
        let earlier = &known.inventory.records.0;
        let mut records = Vec::with_capacity(earlier.len() + hosts.len());
        records.extend(earlier.iter().map(|(&key, record)| (key, record.clone())));
        records.extend(departures::records_of(known, &due.census, hosts.into_iter(), None, now));
        let departed = SavedRecords { records, announced, fleet: known.inventory.fleet.clone() };
        // The simulations verify that the short form loses nothing.
        #[cfg(test)]
        {
            let full = departures::records_of(
                known,
                &due.census,
                departed.announced.iter().map(|entry| entry.0),
                None,
                now,
            );
            for (short, full) in departed.iter().skip(departed.records.len()).zip(full) {
                assert_eq!(format!("{short:?}"), format!("{full:?}"));
            }
        }
        Self {
            departed,
            groups: GroupHistory {
                backoffs: due.deadlines.clone(),
                none_up: due.groups.times.clone(),
            },
            group_memories: due.groups.memories.clone(),
            elastic_groups: due.groups.elastic.clone(),
            moves: known.inventory.moves.clone(),
            has_register: true,
            register: None,
        }
    }

    pub fn restore(mut self) -> (Inventory, Due) {
        self.forget_emptied_groups();
        let records = Records(self.departed.iter().collect());
        let mut groups = Groups::default();
        groups.times = self.groups.none_up;
        groups.memories = self.group_memories;
        groups.elastic = self.elastic_groups;
        (
            Inventory::restore(self.register, records, self.moves),
            Due::restore(self.groups.backoffs, groups),
        )
    }
}
