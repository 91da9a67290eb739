//! The result of a rule, for the actions that serve it themselves: files, DNS and HAProxy's agent check.

use std::{collections::BTreeSet, sync::Arc};

use arc_swap::ArcSwapOption;
use heartprobe_live::events::Subject;

/// The targets that a rule acts on.
#[derive(Debug, Default)]
pub struct RuleTargets {
    /// The targets or services.
    pub active: BTreeSet<Subject>,
    /// The groups that have reached `at_most`, so that further targets are skipped.
    pub full: BTreeSet<Arc<str>>,
    /// The targets that the limit has put back into service, although they have not recovered.
    pub displaced: BTreeSet<Subject>,
    /// Whether the rule was removed.
    pub is_removed: bool,
}

/// The latest result; `None` while the rule is suspended.
pub type LatestRuleTargets = ArcSwapOption<RuleTargets>;
