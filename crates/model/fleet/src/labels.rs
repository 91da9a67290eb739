//! Labels of single targets. Each set is stored once, however many targets have it.

use std::sync::Arc;

use foldhash::HashMap;

use super::ChunkedVec;

/// Names and values, in the order of their source.
pub type LabelSet = Arc<[(Arc<str>, Arc<str>)]>;

/// Collects sets of labels while a fleet is created.
#[derive(Debug, Default)]
pub struct LabelSets {
    sets: ChunkedVec<LabelSet>,
    numbers: HashMap<LabelSet, u32>,
    /// The last answer. The targets of one item of a list share their set.
    last: Option<(LabelSet, u32)>,
}

impl LabelSets {
    /// Returns the number of a set, see [`Target::labels`](super::Target::labels).
    pub fn number(&mut self, set: &LabelSet) -> u32 {
        if set.is_empty() {
            return 0;
        }
        if let Some((last, number)) = &self.last
            && Arc::ptr_eq(last, set)
        {
            return *number;
        }
        let number = *self.numbers.entry(set.clone()).or_insert_with(|| {
            self.sets.push(set.clone());
            self.sets.len() as u32
        });
        self.last = Some((set.clone(), number));
        number
    }

    /// Starts with the sets of a fleet, which keep their numbers.
    pub fn from(sets: ChunkedVec<LabelSet>) -> Self {
        let numbers = sets.iter().cloned().zip(1..).collect();
        Self { sets, numbers, last: None }
    }

    /// Returns all sets, for [`Fleet::labels`](super::Fleet::labels).
    pub fn into_sets(self) -> ChunkedVec<LabelSet> {
        self.sets
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_label_sets_are_shared() {
        let set = |value: &str| LabelSet::from([("dc".into(), value.into())]);
        let mut sets = LabelSets::default();
        let numbers = [set("ams"), [].into(), set("fra"), set("ams")].map(|set| sets.number(&set));
        assert_eq!(numbers, [1, 0, 2, 1]);
        assert_eq!(sets.into_sets(), vec![set("ams"), set("fra")].into());
    }
}
