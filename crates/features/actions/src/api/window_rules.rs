//! Tells the forms of the web UI which rules a maintenance window sets off.

use std::sync::Arc;

use arc_swap::ArcSwap;
use heartprobe_fleet::{Fleet, TargetSet};
use heartprobe_live::{action_reports::MaintenanceRule, extension::Extension};
use probe_common::index::TargetIndex;

use crate::{ActionRule, ActionRules, ReportedState};

/// The rules that act on the state `maintenance`.
#[derive(Debug, Default)]
pub struct WindowRules(ArcSwap<Vec<Arc<ActionRule>>>);

impl WindowRules {
    pub fn set(&self, rules: &ActionRules) {
        let mut rules = rules.to_vec();
        rules.retain(|rule| !rule.dry_run && rule.states.contains(&ReportedState::Maintenance));
        self.0.store(Arc::new(rules));
    }
}

impl Extension for WindowRules {
    fn maintenance_rules(&self, targets: &TargetSet, fleet: &Fleet) -> Vec<MaintenanceRule> {
        let mut found = Vec::new();
        for rule in self.0.load().iter() {
            if targets.iter().any(|host| covers(rule, fleet, TargetIndex(host))) {
                let method = rule.action.method();
                found.push(MaintenanceRule { rule: rule.name.to_string(), method });
            }
        }
        found
    }
}

fn covers(rule: &ActionRule, fleet: &Fleet, host: TargetIndex) -> bool {
    let has_service = || fleet.services_of(host).any(|(_, one)| rule.scope.has_service(one));
    fleet.target(host).is_some_and(|target| rule.scope.contains(fleet, target))
        && (!rule.is_about_services() || has_service())
}
