//! Finds the failed part that matches the silent hosts best.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet, HashMap},
};

use super::{SharedPart, counts::PartCounts};

/// The parts that have failed.
///
/// Each new suspect changes all scores, so no order of all parts would last. But among the parts
/// with equally many answering hosts, the one with the most stopped hosts always wins.
#[derive(Default)]
pub(super) struct Ranking {
    by_answering: BTreeMap<u32, BTreeSet<(Reverse<u32>, SharedPart)>>,
    counts: HashMap<SharedPart, PartCounts>,
}

impl Ranking {
    pub fn set(&mut self, part: SharedPart, counts: PartCounts) {
        if let Some(old) = self.counts.remove(&part) {
            let alike = self.by_answering.entry(old.answering).or_default();
            alike.remove(&(Reverse(old.stopped), part));
            if alike.is_empty() {
                self.by_answering.remove(&old.answering);
            }
        }
        if counts.have_failed(1) {
            let alike = self.by_answering.entry(counts.answering).or_default();
            alike.insert((Reverse(counts.stopped), part));
            self.counts.insert(part, counts);
        }
    }

    /// Maximises the Jaccard index of the hosts that share a part and all hosts that have stopped.
    pub fn best(&self, all_stopped: u32) -> Option<SharedPart> {
        let scores = self.by_answering.iter().filter_map(|(&answering, alike)| {
            #[cfg(test)]
            super::reference_tests::count_work();
            let &(Reverse(stopped), part) = alike.first()?;
            Some((u64::from(stopped), u64::from(all_stopped + answering), Reverse(part)))
        });
        let best = scores.max_by(|(both, either, part), (other_both, other_either, other)| {
            (both * other_either, part).cmp(&(other_both * either, other))
        });
        best.map(|(.., Reverse(part))| part)
    }
}
