//! The targets of all groups, with the classes and label sets that they refer to.

use std::collections::HashMap;

use heartprobe_fleet::{Class, LabelSets, MOST_CLASSES};
use probe_common::index::ClassIndex;

use super::{
    budget::Budget,
    target::ConfiguredTarget,
    targets::{ItemError, Rules, Targets},
};

/// The targets that were read so far.
#[derive(Debug)]
pub(super) struct TargetTable {
    pub(super) classes: Vec<Class>,
    class_numbers: ClassNumbers,
    /// The labels that targets have of their own.
    pub(super) labels: LabelSets,
    pub(super) targets: Vec<ConfiguredTarget>,
    pub(super) budget: Budget,
}

impl TargetTable {
    pub(super) fn new() -> Self {
        Self {
            classes: Vec::new(),
            class_numbers: ClassNumbers::default(),
            labels: LabelSets::default(),
            targets: Vec::new(),
            budget: Budget::new(),
        }
    }

    /// Returns a writer that adds targets to a group.
    pub(super) fn targets_of<'a>(&'a mut self, group: u32, rules: &'a Rules) -> Targets<'a> {
        Targets {
            group,
            rules,
            classes: &mut self.classes,
            class_numbers: &mut self.class_numbers,
            labels: &mut self.labels,
            all: &mut self.targets,
            budget: &mut self.budget,
            known: HashMap::new(),
        }
    }
}

/// An index of a list of classes that only grows. Each virtual host and each URL has a class.
#[derive(Debug, Default)]
pub(super) struct ClassNumbers {
    numbers: HashMap<Class, usize>,
    /// How many classes of the list are in the index.
    indexed: usize,
}

impl ClassNumbers {
    /// Returns the number of a class, which is added if it is new.
    pub(super) fn find_or_add(
        &mut self,
        classes: &mut Vec<Class>,
        class: Class,
    ) -> Result<ClassIndex, ItemError> {
        self.numbers
            .extend(classes[self.indexed..].iter().cloned().zip(self.indexed..));
        self.indexed = classes.len();
        let number = self.numbers.get(&class).copied().unwrap_or(classes.len());
        if number >= MOST_CLASSES {
            return Err(ItemError::TooMany(format!(
                "more than {MOST_CLASSES} different sets of settings, of which each virtual host and each path of a URL is one; \
                 use the same settings for more targets"
            )));
        }
        if number == classes.len() {
            classes.push(class);
        }
        Ok(ClassIndex(number as u16))
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_fleet::HttpQuery;

    use super::*;

    #[test]
    fn virtual_hosts_keep_their_numbers_up_to_the_limit() {
        let class = |site: usize| Class {
            http: Some(HttpQuery::default().with_host(&format!("site-{site}.test"))),
            ..Class::default()
        };
        let (mut numbers, mut classes) = (ClassNumbers::default(), vec![class(0), class(1)]);
        for site in (0..=MOST_CLASSES).chain([7]) {
            let number = numbers.find_or_add(&mut classes, class(site)).ok();
            assert_eq!(number, u16::try_from(site).ok().map(ClassIndex));
        }
        assert_eq!(classes.len(), MOST_CLASSES);
    }
}
