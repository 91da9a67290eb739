//! What actions cover.

mod programs;
mod triggers;

use std::fmt::{self, Write as _};

use heartprobe_fleet::Fleet;
use heartprobe_values::{
    duration::show,
    table::{Alignment, write_table},
};
use heartprobe_verdicts::verdict::State;

use crate::{
    Action, ActionRule, ActionRules, RuleCoverage, Trigger, decision::silence::lone_hosts,
    kinds::rule_targets::RuleTargets,
};

/// Targets that are named of each action.
const NAMED: usize = 3;

/// The actions of a configuration, as text.
pub struct ActionReport<'a> {
    /// The rules.
    pub rules: &'a ActionRules,
    /// The targets, with their services.
    pub fleet: &'a Fleet,
}

impl fmt::Display for ActionReport<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let headings = ["action", "does", "on", "after", "at most", "covers"];
        let mut rows = vec![headings.map(str::to_owned)];
        let mut warnings = String::new();
        for rule in self.rules.iter() {
            let coverage = RuleCoverage::of(rule, self.fleet);
            let limits = coverage.groups.values().map(|group| rule.limits.limit(group.members));
            let states: Vec<_> = rule.states.iter().map(|state| state.name()).collect();
            let (on, at_most) = match &rule.trigger {
                Trigger::Verdicts => (states.join(", "), limits.sum::<usize>().to_string()),
                Trigger::Incidents(severities) => {
                    let severities: Vec<_> =
                        severities.iter().map(|severity| severity.name()).collect();
                    (format!("{} incidents", severities.join(", ")), "-".to_owned())
                }
            };
            rows.push([
                rule.name.to_string(),
                rule.action.name().to_owned(),
                on,
                show(rule.wait),
                at_most,
                self.covered(&coverage),
            ]);
            let mut alone: Vec<_> = coverage
                .groups
                .iter()
                .filter(|(_, group)| rule.limits.limit(group.members) == 0)
                .map(|(name, _)| &**name)
                .collect();
            alone.sort_unstable();
            if let Action::File(file) = &rule.action
                && let Err(error) =
                    file.render(rule, self.fleet, &RuleTargets::default(), |_| State::Up)
            {
                writeln!(warnings, "warning: action {}: {error}", rule.name)?;
            }
            for missing in programs::missing(&rule.action) {
                writeln!(warnings, "warning: action {}: {missing}", rule.name)?;
            }
            for service in self.missing_services(rule, &coverage) {
                writeln!(
                    warnings,
                    "warning: action {}: none of its hosts has the service {service}; check the name, or add it to the group's services",
                    rule.name
                )?;
            }
            for host in self.unconfirmable(rule, &coverage) {
                writeln!(
                    warnings,
                    "warning: action {} never acts when {host} dies, because the monitor pings no other host of that group across the network; write at_most: 100% to act on it",
                    rule.name
                )?;
            }
            if coverage.groups.is_empty() {
                writeln!(warnings, "warning: action {} covers no target", rule.name)?;
            } else if !alone.is_empty() && rule.trigger == Trigger::Verdicts {
                writeln!(
                    warnings,
                    "warning: action {} never acts on the last target of a group, and has only one in: {}; write at_most: 100% to act on it",
                    rule.name,
                    alone.join(", ")
                )?;
            }
        }
        writeln!(f)?;
        write_table(f, &rows, Alignment::Left)?;
        for rule in self.rules.iter() {
            triggers::write(f, rule)?;
        }
        f.write_str(&warnings)
    }
}

impl ActionReport<'_> {
    /// Returns the services that should decide about the rule's hosts, but that none of them has.
    fn missing_services<'a>(&self, rule: &'a ActionRule, coverage: &RuleCoverage) -> Vec<&'a str> {
        let is_missing = |name: &&str| {
            let hosts = coverage.targets.iter();
            let mut services = hosts.flat_map(|&host| self.fleet.services_of(host));
            !coverage.targets.is_empty() && services.all(|(_, service)| *service.name != **name)
        };
        let names = rule.scope.services.iter().map(|name| &**name);
        names.filter(is_missing).collect()
    }

    /// Returns the covered hosts whose death the rule would take for the silence of their group.
    fn unconfirmable(&self, rule: &ActionRule, coverage: &RuleCoverage) -> Vec<String> {
        if !rule.doubts(State::Dead) {
            return Vec::new();
        }
        let mut hosts = lone_hosts(self.fleet);
        hosts.retain(|host| coverage.targets.binary_search(host).is_ok());
        let targets = hosts.into_iter().filter_map(|host| self.fleet.target(host));
        targets.map(|target| self.fleet.shown(self.fleet.id_of(target)).to_string()).collect()
    }

    /// Returns how many targets or services there are, with the first names.
    fn covered(&self, coverage: &RuleCoverage) -> String {
        let targets = coverage.targets.iter().filter_map(|&index| self.fleet.target(index));
        let services = coverage.services.iter().filter_map(|&index| self.fleet.service(index));
        let shown = |target| self.fleet.shown(self.fleet.id_of(target));
        let services = services.filter_map(|service| {
            let target = self.fleet.host_of(service)?;
            Some(format!("{} {}", shown(target), service.name))
        });
        let names = targets.map(|target| shown(target).to_string()).chain(services);
        let count = coverage.targets.len() + coverage.services.len();
        let mut names: Vec<_> = names.take(NAMED).collect();
        if count > NAMED {
            names.push("..".to_owned());
        }
        format!("{count}: {}", names.join(", "))
    }
}
