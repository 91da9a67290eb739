//! The newest steps of all actions, in memory.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use foldhash::HashMap;
use heartprobe_fleet::TargetId;
use heartprobe_live::action_reports::{ActionMethod, ActionStep, LogPosition};
use tokio::sync::watch;

use super::record::ActionRecord;

/// How many records are kept.
pub const MAX_RECORDS: usize = 50_000;

/// How many records of one host are kept, so that a crash loop does not displace all others.
pub const MAX_PER_TARGET: usize = 1_000;

/// The monitors of a cluster drain a host within this time of each other, ms.
const SAME_DRAIN: u64 = 60_000;

/// The log of actions.
#[derive(Debug, Default)]
pub struct ActionLog {
    records: Mutex<Records>,
    /// The number of the newest arrival.
    last: watch::Sender<u64>,
}

#[derive(Debug, Default)]
struct Records {
    by_time: BTreeMap<LogPosition, Arc<ActionRecord>>,
    arrivals: BTreeMap<u64, Arc<ActionRecord>>,
    /// By [`TargetId::key`], each with its number of arrival, oldest first.
    by_target: HashMap<u64, Vec<(u64, Arc<ActionRecord>)>>,
    /// The rules that have had a record of a failure.
    failed_rules: BTreeSet<Arc<str>>,
}

impl ActionLog {
    fn records(&self) -> MutexGuard<'_, Records> {
        self.records.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a record, unless the log has it already or has no room for one that is so old.
    pub fn add(&self, mut record: ActionRecord) {
        let mut records = self.records();
        let key = record.target.key();
        if record.method == ActionMethod::Unknown
            || record.step == ActionStep::Unknown
            || !records.accepts(key, &record)
        {
            return;
        }
        let mut known = records.by_target.get(&key).into_iter().flatten();
        if let Some((_, earlier)) = known.rfind(|(_, earlier)| earlier.is_of_same_action(&record)) {
            record.share_names(earlier);
        }
        let number = self.newest() + 1;
        records.insert(key, number, record.into());
        self.last.send_replace(number);
    }

    /// Adds the records of another log. Returns whether they keep their numbers of arrival, as they
    /// do if this log has had none.
    pub fn merge(&self, other: &Self) -> bool {
        let theirs = std::mem::take(&mut *other.records());
        let mut records = self.records();
        if self.newest() == 0 {
            *records = theirs;
            self.last.send_replace(other.newest());
            return true;
        }
        drop(records);
        for record in theirs.arrivals.into_values() {
            self.add(Arc::unwrap_or_clone(record));
        }
        false
    }

    /// Returns the number of the newest arrival.
    pub fn newest(&self) -> u64 {
        *self.last.borrow()
    }

    /// Returns all records with their numbers, in the order of arrival.
    pub fn numbered(&self) -> Vec<(u64, Arc<ActionRecord>)> {
        let records = self.records();
        let all = records.arrivals.iter();
        all.map(|(&number, record)| (number, record.clone())).collect()
    }

    /// Follows the number of the newest arrival.
    pub fn follow(&self) -> watch::Receiver<u64> {
        self.last.subscribe()
    }

    /// Returns up to `most` records that arrived after the number `seen`, and advances that number.
    pub fn arrivals(&self, seen: &mut u64, most: usize) -> Vec<Arc<ActionRecord>> {
        let records = self.records();
        let new = records.arrivals.range(*seen + 1..).take(most);
        let new: Vec<_> = new.collect();
        *seen = match new.last() {
            Some(&(&number, _)) if new.len() == most => number,
            // The newest arrivals may have been dropped already.
            _ => *self.last.borrow(),
        };
        new.into_iter().map(|(_, record)| record.clone()).collect()
    }

    /// Returns the records in a range of positions, oldest first.
    pub fn within(&self, range: Range<LogPosition>) -> Vec<(LogPosition, Arc<ActionRecord>)> {
        if range.is_empty() {
            return Vec::new();
        }
        let records = self.records();
        let found = records.by_time.range(range);
        found.map(|(&position, record)| (position, record.clone())).collect()
    }

    /// Returns the records of a host and its services, oldest first.
    pub fn of_target(&self, target: &TargetId) -> Vec<Arc<ActionRecord>> {
        self.of_key(target.key())
    }

    /// Returns the records of the rules on incidents for the incident with this id, oldest first.
    pub fn of_incident(&self, id: &str) -> Vec<Arc<ActionRecord>> {
        self.of_target(&TargetId { group: "".into(), target: id.into() })
    }

    /// Works like [`Self::of_target`], for a [`TargetId::key`].
    pub fn of_key(&self, key: u64) -> Vec<Arc<ActionRecord>> {
        let records = self.records();
        let found = records.by_target.get(&key).into_iter().flatten();
        found.map(|(_, record)| record.clone()).collect()
    }

    /// Returns those `keys` of hosts that have a record within a `period`.
    pub fn with_records(&self, keys: impl Iterator<Item = u64>, period: &Range<u64>) -> Vec<u64> {
        let records = self.records();
        if records.by_target.is_empty() {
            return Vec::new();
        }
        let has_record = |key: &u64| {
            let mut found = records.by_target.get(key).into_iter().flatten();
            found.any(|(_, record)| period.contains(&record.time))
        };
        keys.filter(has_record).collect()
    }

    /// Returns whether the log may have a failure of this rule.
    pub fn has_failure_of(&self, rule: &str) -> bool {
        self.records().failed_rules.contains(rule)
    }
}

impl Records {
    fn accepts(&self, key: u64, new: &ActionRecord) -> bool {
        let known = self.by_target.get(&key).map_or(&[][..], Vec::as_slice);
        // Otherwise the monitors of a cluster would send each other what they have just dropped.
        let oldest = self.by_time.first_key_value();
        let is_too_old = known.len() >= MAX_PER_TARGET && new.time <= known[0].1.time
            || self.by_time.len() >= MAX_RECORDS
                && oldest.is_some_and(|(&(time, _), _)| new.time <= time);
        !is_too_old
            && known.iter().all(|(_, record)| record.id != new.id)
            && !is_same_drain(known, new)
    }

    fn insert(&mut self, key: u64, number: u64, record: Arc<ActionRecord>) {
        if record.step == ActionStep::Failed {
            self.failed_rules.insert(record.rule.clone());
        }
        self.by_time.insert((record.time, number), record.clone());
        self.arrivals.insert(number, record.clone());
        let known = self.by_target.entry(key).or_default();
        let place = known.partition_point(|(_, other)| other.time <= record.time);
        known.insert(place, (number, record));
        if known.len() > MAX_PER_TARGET {
            self.remove_oldest_of(key);
        } else if self.by_time.len() > MAX_RECORDS
            && let Some((_, oldest)) = self.by_time.first_key_value()
        {
            self.remove_oldest_of(oldest.target.key());
        }
    }

    fn remove_oldest_of(&mut self, key: u64) {
        let Some(known) = self.by_target.get_mut(&key) else {
            return;
        };
        let (number, oldest) = known.remove(0);
        if known.is_empty() {
            self.by_target.remove(&key);
        }
        self.by_time.remove(&(oldest.time, number));
        self.arrivals.remove(&number);
    }
}

/// Returns whether another monitor has recorded the same step of a drain. Each monitor serves load
/// balancers itself, so their records differ in id and time.
fn is_same_drain(known: &[(u64, Arc<ActionRecord>)], new: &ActionRecord) -> bool {
    if new.method != ActionMethod::Drain {
        return false;
    }
    let is_related = |(_, record): &&(u64, Arc<ActionRecord>)| record.is_of_same_action(new);
    let (before, after) =
        known.split_at(known.partition_point(|(_, record)| record.time <= new.time));
    let neighbours = [before.iter().rfind(is_related), after.iter().find(is_related)];
    neighbours
        .into_iter()
        .flatten()
        .filter(|(_, record)| record.step == new.step)
        // A much later start is a new drain, whose predecessor has no recorded end.
        .any(|(_, record)| {
            new.step == ActionStep::Ended || record.time.abs_diff(new.time) < SAME_DRAIN
        })
}
