//! The targets of all groups, with the classes and label sets that they refer to.

use foldhash::HashMap;
use heartprobe_fleet::{Class, LabelSets};

use super::{
    budget::Budget,
    target::ConfiguredTarget,
    targets::{ClassNumbers, Rules, Targets},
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
            known: HashMap::default(),
            plain: None,
            no_contradictions: None,
        }
    }
}
