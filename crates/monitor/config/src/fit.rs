//! Whether the settings fit the fleet. A misspelt label is valid, but its rule never acts.
//!
//! A rule that selects nothing is refused if the file alone decides the fleet. Otherwise it gets a
//! warning, as does any setting that may lose a page or a drain. Advice is left to `check-config`.

use std::{collections::BTreeSet, sync::Arc, time::SystemTime};

use heartprobe_fleet::{Class, Fleet, TargetSearch};
use heartprobe_incident_types::{IncidentSettings, Severity, SeverityRule};
use heartprobe_live::maintenance::MaintenanceWindows;
use heartprobe_values::did_you_mean;
use heartprobe_yaml::Field;

use super::{
    Config, TargetSource,
    section::{ConfiguredFleet, FeatureSettings},
};

/// Reports the rules of a valid configuration that can never act. `file` is its whole text.
pub(super) fn check(config: &Config, file: &Field<'_>) {
    let configured = ConfiguredFleet::new(config);
    let incidents = file.key("incidents");
    let severities = incidents.key("severities");
    for (rule, field) in config.incidents.severities.iter().zip(severities.items()) {
        // An unused rule that lowers a severity loses no page.
        if rule.severity == Severity::Critical
            && let Some(fleet) = configured.if_complete(&rule.groups)
            && let Some(what) = unused_severity(rule, fleet)
        {
            field.report(what);
        }
    }
    for feature in &config.features.0 {
        feature.check(&configured, file);
    }
}

fn unused_severity(rule: &SeverityRule, fleet: &Fleet) -> Option<String> {
    // Its groups exist, and an empty one can page too.
    if rule.labels.is_empty() || fleet.iter().any(|(_, target)| rule.covers(fleet, target)) {
        return None;
    }
    let missing = rule.labels.iter().find_map(|label| missing_label(label, fleet));
    Some(missing.unwrap_or_else(|| "matches no target; check its groups and labels".to_owned()))
}

/// Returns what is wrong and what may be meant, if no target has this label.
pub fn missing_label(label: &(Arc<str>, Arc<str>), fleet: &Fleet) -> Option<String> {
    let all = || fleet.iter().flat_map(|(_, target)| fleet.all_labels_of(target));
    if all().any(|known| known == label) {
        return None;
    }
    let (name, value) = label;
    let related = all().filter(|known| known.0 == *name || known.1 == *value);
    let known: BTreeSet<_> = related.map(|(name, value)| (&**name, &**value)).collect();
    let values = known.iter().filter(|label| *label.0 == **name).map(|label| label.1);
    let names = known.iter().filter(|label| *label.1 == **value).map(|label| label.0);
    let advice = match (did_you_mean(value, values), did_you_mean(name, names)) {
        (Some(value), _) => format!("did you mean {name}: {value}?"),
        (None, Some(name)) => format!("did you mean {name}: {value}?"),
        (None, None) => "correct the label, or remove the rule".to_owned(),
    };
    Some(format!("no target has the label {name}: {value}; {advice}"))
}

/// Returns the groups that should have targets, but have none although their lists are read.
pub fn wrongly_empty_groups(fleet: &Fleet) -> BTreeSet<&str> {
    let mut names = fleet.whole().empty_groups();
    // An elastic group may be empty, or else pages.
    for group in fleet.whole().groups.iter().filter(|group| group.min_up.is_some()) {
        names.remove(&*group.name);
    }
    names.retain(|group| !fleet.is_incomplete(group));
    names
}

/// The settings that are compared with each new fleet.
#[derive(Debug)]
pub struct FleetChecks {
    incidents: Arc<IncidentSettings>,
    maintenance: MaintenanceWindows,
    sources: Vec<Arc<TargetSource>>,
    features: FeatureSettings,
    adopts_services: bool,
}

impl FleetChecks {
    /// Takes them from a configuration.
    pub fn of(config: &Config) -> Self {
        Self {
            incidents: config.incidents.clone(),
            maintenance: config.maintenance.clone(),
            sources: config.sources.clone(),
            features: config.features.clone(),
            adopts_services: config.beats.adopt > 0,
        }
    }

    /// Returns a sentence for each setting that does not fit. Reads the disk, and the whole fleet.
    pub fn warnings(&self, fleet: &Fleet) -> Vec<String> {
        let mut warnings = Vec::new();
        for feature in &self.features.0 {
            warnings.extend(feature.warnings(fleet, &self.features));
        }
        self.check_incidents(fleet, &mut warnings);
        self.check_groups(fleet, &mut warnings);
        let mut search = TargetSearch::new(fleet);
        for window in self.maintenance.iter() {
            let id = &window.id;
            if window.targets(&mut search).is_empty() {
                warnings.push(format!("maintenance {id} matches no target; check its hosts"));
            } else if let Some(first) = window.occurrence(SystemTime::now())
                && window.occurrence(first.until).is_some_and(|next| next.since <= first.until)
            {
                warnings.push(format!(
                    "maintenance {id} begins again before it ends; check its cron expression and duration"
                ));
            }
        }
        warnings.extend(fleet.parent_problems().into_values());
        warnings
    }

    fn check_incidents(&self, fleet: &Fleet, warnings: &mut Vec<String>) {
        let is_missing = |label: &&String| {
            let mut targets = fleet.iter().peekable();
            targets.peek().is_some() && targets.all(|(_, one)| fleet.label_of(one, label).is_none())
        };
        for level in self.incidents.topology.iter().filter(is_missing) {
            warnings.push(format!("topology: no target has the label {level}; check its spelling"));
        }
        if let Some(label) = self.incidents.owner_label.as_ref().filter(is_missing) {
            warnings.push(format!(
                "incidents.owner_label: no target has the label {label}, so one owner's page can \
                 cover another's hosts; check its spelling"
            ));
        }
        for (index, rule) in self.incidents.severities.iter().enumerate() {
            if let Some(what) = unused_severity(rule, fleet) {
                warnings.push(format!("incidents.severities[{index}]: {what}"));
            }
            let is_for_all =
                rule.groups.is_empty() && rule.labels.is_empty() && rule.kinds.is_empty();
            if is_for_all && rule.severity == Severity::Info {
                warnings.push(format!(
                    "incidents.severities[{index}]: no outage is more than info; add groups, labels or kinds"
                ));
            }
        }
    }

    fn check_groups(&self, fleet: &Fleet, warnings: &mut Vec<String>) {
        let mut empty = wrongly_empty_groups(fleet);
        for source in &self.sources {
            let group = source.group();
            if source.files().is_ok_and(|files| files.is_empty()) {
                warnings.push(format!("group {group}: no file matches {}", source.lists));
            } else if !source.rules.relabel.is_empty() && empty.remove(group) {
                warnings
                    .push(format!("group {group}: no target is left; check its relabel_configs"));
            }
        }
        let is_unwatched = |class: &Class| !class.pinged && class.services.is_empty();
        if self.adopts_services || !fleet.classes.iter().any(is_unwatched) {
            return;
        }
        let targets = fleet.iter().map(|(_, target)| target);
        let unwatched = targets.filter(|target| is_unwatched(fleet.class_of(target)));
        let groups: BTreeSet<_> = unwatched.map(|target| &fleet.group_of(target).name).collect();
        for group in groups {
            warnings.push(format!(
                "group {group}: pings are off and there are no services, so nothing shows whether \
                 these hosts are alive"
            ));
        }
    }
}
