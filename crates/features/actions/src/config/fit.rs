//! Finds the rules that cannot work with a fleet. See [`heartprobe_config::fit`].

mod programs;

use std::collections::BTreeSet;

use heartprobe_config::{
    fit::missing_label,
    section::{ConfiguredFleet, FeatureSettings},
};
use heartprobe_fleet::{Fleet, Target};
use heartprobe_values::did_you_mean;
use heartprobe_verdicts::verdict::State;
use heartprobe_yaml::Field;

use crate::{
    Action, ActionError, ActionRule, RuleCoverage, Scope, Template, Trigger,
    kinds::rule_targets::RuleTargets, orders::event::KEYS,
};

/// How many missing names of targets are listed.
const NAMED: usize = 3;

/// What a key of a rule asks for in vain.
struct Mismatch {
    key: &'static str,
    what: String,
    /// Whether the rule is left with nothing to act on.
    is_total: bool,
}

/// Reports a rule that can never act, at `field`.
pub fn check(rule: &ActionRule, configured: &ConfiguredFleet<'_>, field: &Field<'_>) {
    let Scope { groups, labels, targets, services } = &rule.scope;
    let has_file = matches!(rule.action, Action::File(_));
    if labels.is_empty() && targets.is_empty() && services.is_empty() && !has_file {
        return;
    }
    // An incident can have hosts of any group.
    let groups = if rule.trigger == Trigger::Verdicts { &**groups } else { &[] };
    let Some(fleet) = configured.if_complete(groups) else {
        return;
    };
    for mismatch in mismatches(rule, fleet, configured.features()) {
        // Heartbeats can add services, and hosts without labels.
        if mismatch.is_total && (mismatch.key == "labels" || !configured.adopts_services()) {
            field.key(mismatch.key).report(mismatch.what);
        }
    }
    if !configured.adopts_services()
        && let Some(error) = file_error(rule, fleet)
    {
        field.key("file").report(error);
    }
}

/// Returns why a rule cannot write its file while all hosts are up.
pub fn file_error(rule: &ActionRule, fleet: &Fleet) -> Option<ActionError> {
    let Action::File(file) = &rule.action else {
        return None;
    };
    file.render(rule, fleet, &RuleTargets::default(), |_| State::Up).err()
}

/// Returns why a rule may not do what its author expects.
pub fn warnings(rule: &ActionRule, fleet: &Fleet, features: &FeatureSettings) -> Vec<String> {
    let mismatches = mismatches(rule, fleet, features).into_iter();
    let mut warnings: Vec<_> = mismatches.map(|mismatch| mismatch.what).collect();
    warnings.extend(programs::missing(&rule.action));
    warnings.extend(unknown_names(&rule.action));
    if rule.trigger == Trigger::Verdicts && rule.limits.limit(1) == 0 {
        let coverage = RuleCoverage::of(rule, fleet);
        let mut groups = coverage.groups.values();
        if groups.len() > 0 && groups.all(|group| group.members == 1) {
            let what = "it covers only one target of a group, and never acts on the last one; \
                        write at_most: 100% to act on it";
            warnings.push(what.to_owned());
        }
    }
    warnings.iter().map(|what| format!("action {}: {what}", rule.name)).collect()
}

fn mismatches(rule: &ActionRule, fleet: &Fleet, features: &FeatureSettings) -> Vec<Mismatch> {
    let scope = &rule.scope;
    let total = |key, what| Mismatch { key, what, is_total: true };
    let further = match rule.trigger {
        Trigger::Verdicts => Vec::new(),
        Trigger::Incidents(_) => features.incident_labels(),
    };
    let of_hosts = scope.labels.iter().filter(|(name, value)| !further.contains(&(name, value)));
    let missing = of_hosts.filter_map(|label| missing_label(label, fleet));
    let missing: Vec<_> = missing.map(|what| total("labels", what)).collect();
    if !missing.is_empty() || rule.trigger != Trigger::Verdicts {
        return missing;
    }
    let all = fleet.iter().map(|(_, target)| target);
    let mut covered = all.filter(|target| scope.contains(fleet, target)).peekable();
    let is_empty = covered.peek().is_none();
    if is_empty && scope.targets.is_empty() {
        // A group without targets has a warning of its own, unless it may be empty.
        let what = "no target of its groups has all its labels; correct them, or remove the rule";
        return Vec::from_iter(
            (!scope.labels.is_empty()).then(|| total("labels", what.to_owned())),
        );
    }
    let mut found = Vec::from_iter(missing_targets(scope, fleet, covered));
    if !is_empty {
        found.extend(missing_services(scope, fleet));
    }
    found
}

fn missing_targets<'a>(
    scope: &Scope,
    fleet: &Fleet,
    mut covered: impl Iterator<Item = &'a Target>,
) -> Option<Mismatch> {
    let mut missing: BTreeSet<_> = scope.targets.iter().collect();
    let listed = missing.len();
    while !missing.is_empty()
        && let Some(target) = covered.next()
    {
        for name in scope.targets.of(fleet, target) {
            missing.remove(name);
        }
    }
    // The query of a URL can be a secret.
    let shown = missing.iter().filter_map(|name| name.split('?').next());
    let mut names = Vec::from_iter(shown.take(NAMED)).join(", ");
    if missing.len() > NAMED {
        names = format!("{names} and {} more", missing.len() - NAMED);
    }
    (!missing.is_empty()).then(|| Mismatch {
        key: "targets",
        what: format!(
            "it covers no target named {names}; for the names, run: heartprobe check-config --targets"
        ),
        is_total: missing.len() == listed,
    })
}

fn missing_services(scope: &Scope, fleet: &Fleet) -> Vec<Mismatch> {
    let known = || {
        let covered = fleet.services().filter(|(_, service)| {
            fleet.host_of(service).is_some_and(|host| scope.contains(fleet, host))
        });
        covered.map(|(_, service)| &*service.name)
    };
    let is_missing = |name: &&str| known().all(|known| known != *name);
    let missing: Vec<_> = scope.services.iter().map(|name| &**name).filter(is_missing).collect();
    let mismatch = |name: &&str| {
        let advice = match did_you_mean(name, known().collect::<BTreeSet<_>>()) {
            Some(close) => format!("did you mean {close}?"),
            None => "check the name, or add it to the group's services".to_owned(),
        };
        Mismatch {
            key: "services",
            what: format!("none of its hosts has the service {name}; {advice}"),
            is_total: missing.len() == scope.services.len(),
        }
    };
    missing.iter().map(mismatch).collect()
}

/// A misspelt name in a body is accepted, but leaves a gap in each page.
fn unknown_names(action: &Action) -> Vec<String> {
    let Action::Webhook(webhook) = action else {
        return Vec::new();
    };
    let names = webhook.body.iter().flat_map(Template::names);
    let warning = |name: String| {
        let advice =
            did_you_mean(&name, KEYS).map_or_default(|key| format!("; did you mean {key}?"));
        format!("webhook.body: no event has the key {name}{advice}")
    };
    names.filter(|name| !KEYS.contains(&&**name)).map(warning).collect()
}
