//! The labels of an incident's hosts, by which rules select it.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The values that each label has among some hosts.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabelValues(BTreeMap<String, BTreeSet<String>>);

impl LabelValues {
    /// A label with more values counts as having all: a needless message is better than a missing one.
    const MAX_VALUES: usize = 64;

    /// Adds a label of a host.
    pub fn insert(&mut self, name: &str, value: &str) {
        match self.0.get_mut(name) {
            Some(values) if values.len() > Self::MAX_VALUES || values.contains(value) => {}
            Some(values) => drop(values.insert(value.to_owned())),
            None => drop(self.0.insert(name.to_owned(), [value.to_owned()].into())),
        }
    }

    #[doc(hidden)]
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().flat_map(|(name, values)| values.iter().map(|value| (&**name, &**value)))
    }

    /// Returns whether some host may have this label.
    pub fn contains(&self, name: &str, value: &str) -> bool {
        self.0
            .get(name)
            .is_some_and(|values| values.len() > Self::MAX_VALUES || values.contains(value))
    }
}
