//! The result of a rule, for the actions that serve it themselves: files, DNS and HAProxy's agent check.
//!
//! If the rule acts on zombies, `dns` and `file` list a new host only after its services have been
//! heard, unless no other host is up. They do not wait for a service whose heartbeats are 20
//! minutes or more apart. During a hold, `dns` lists new hosts at once.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use arc_swap::ArcSwapOption;
use heartprobe_fleet::Fleet;
use heartprobe_live::events::Subject;
use imbl::OrdSet;

/// For up to this long, a monitor without saved state leaves a file or a server as it is, until it
/// has judged the targets.
pub const LEARNING_TIME: Duration = Duration::from_mins(1);

/// The targets that a rule keeps out of service.
#[derive(Debug, Default)]
pub struct RuleTargets {
    /// The fleet for which the rule has decided. A newer one may have hosts that must not serve yet.
    pub fleet: Option<Arc<Fleet>>,
    /// The targets that the rule acts on.
    pub active: OrdSet<Subject>,
    /// The new targets whose services have not been heard.
    pub unheard: BTreeSet<Subject>,
    /// The targets that have to serve, whatever their verdict. Only for HAProxy's agent check,
    /// because HAProxy remembers that it has drained them.
    pub tolerated: OrdSet<Subject>,
    /// Whether the rule was removed.
    pub is_removed: bool,
}

impl RuleTargets {
    pub fn excludes(&self, target: &Subject) -> bool {
        self.active.contains(target) || self.unheard.contains(target)
    }

    /// Returns whether both have the same fleet and the same sets.
    pub fn is_same(&self, other: &Self) -> bool {
        let fleet = |targets: &Self| targets.fleet.as_ref().map(Arc::as_ptr);
        fleet(self) == fleet(other)
            && self.active == other.active
            && self.unheard == other.unheard
            && self.tolerated == other.tolerated
    }
}

/// The latest result; `None` while the rule is suspended.
pub type LatestRuleTargets = ArcSwapOption<RuleTargets>;
