//! What a rule reacts to, and the keys that depend on that.

use heartprobe_config::{incidents::severity_words, selectors::read_words};
use heartprobe_incidents::Severity;
use heartprobe_yaml::Field;

use super::rule_keys::RuleKeys;
use crate::{Action, Trigger};

/// Reads `trigger` and `severities`, and refuses keys that do not fit the trigger.
pub(super) fn read(rule: &Field<'_>, keys: &RuleKeys<'_>, action: &Action) -> Trigger {
    let words = [("verdicts", false), ("incidents", true)];
    match keys.trigger.given().map_or(Some(false), |trigger| trigger.word(&words)) {
        Some(true) => return Trigger::Incidents(read_severities(keys, action)),
        Some(false) => {
            keys.severities.forbid("only incidents have a severity; add trigger: incidents");
            keys.output.forbid("only incidents have an output; add trigger: incidents");
            if matches!(action, Action::Webhook(webhook) if webhook.format.is_some()) {
                let what = "format describes incidents; add trigger: incidents to the rule";
                rule.key("webhook").report(what);
            }
        }
        None => {}
    }
    Trigger::Verdicts
}

/// Reads the severities of a rule for incidents, and refuses the keys that apply only to single hosts.
fn read_severities(keys: &RuleKeys<'_>, action: &Action) -> Vec<Severity> {
    for key in [keys.targets, keys.services, keys.states, keys.at_most, keys.per_minute] {
        key.forbid("has no effect with trigger: incidents; remove it, and select by groups, labels or severities");
    }
    if !matches!(action, Action::Webhook(_) | Action::Command(_)) {
        let kind = action.name();
        keys.trigger
            .report(format!("{kind} acts on single hosts; incidents need webhook or command"));
    }
    let severities = read_words(&keys.severities, &severity_words());
    if severities.is_empty() {
        return vec![Severity::Critical, Severity::Warning];
    }
    severities
}
