//! What actions cover.

mod triggers;

use std::fmt::{self, Write as _};

use heartprobe_fleet::Fleet;
use heartprobe_values::{
    duration::show,
    table::{Alignment, write_table},
};

use crate::{ActionRules, RuleCoverage, Trigger};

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
            // A running monitor reports the failure of the real file.
            if let Some(error) = super::fit::file_error(rule, self.fleet) {
                writeln!(warnings, "warning: action {}: {error}", rule.name)?;
            }
            // A rule that is left with no group at all has a warning of the monitor.
            let is_partly_idle = (1..coverage.groups.len()).contains(&alone.len());
            if is_partly_idle && rule.trigger == Trigger::Verdicts {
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
