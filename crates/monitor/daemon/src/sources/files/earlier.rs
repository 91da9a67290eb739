//! Finds the lists that stay in use until a source has been read.

use std::{
    collections::{BTreeSet, HashMap, HashSet},
    sync::Arc,
};

use super::{Listed, TargetSource};

#[derive(PartialEq, Eq, Hash)]
enum Key {
    Source(String),
    Group(String),
    Path(String),
}

fn keys(source: &TargetSource) -> [Key; 3] {
    [
        Key::Source(source.id()),
        Key::Group(source.group().into()),
        Key::Path(source.lists.to_string()),
    ]
}

/// The indexes of the lists that are in use, by what a source must share to replace them.
pub(super) struct EarlierLists(HashMap<Key, Vec<usize>>);

impl EarlierLists {
    pub fn new(before: &Listed, wanted: &[Arc<TargetSource>]) -> Self {
        let wanted: HashSet<_> = wanted.iter().map(|source| Key::Source(source.id())).collect();
        let mut lists = HashMap::<_, Vec<_>>::new();
        for (index, (source, _)) in before.lists.iter().enumerate() {
            let [id, similar @ ..] = keys(source);
            // If the source is gone, a reload may have changed its path or the name of its group.
            let is_gone = !wanted.contains(&id);
            for key in similar.into_iter().filter(|_| is_gone).chain([id]) {
                lists.entry(key).or_default().push(index);
            }
        }
        Self(lists)
    }

    pub fn replaced_by(&self, source: &TargetSource) -> BTreeSet<usize> {
        keys(source).iter().filter_map(|key| self.0.get(key)).flatten().copied().collect()
    }
}
