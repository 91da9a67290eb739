//! What a rule reacts to, and the keys that depend on that.

use heartprobe_config::{incidents::severity_words, selectors::read_words};
use heartprobe_incidents::Severity;
use heartprobe_yaml::{
    Entry,
    problem::{Path, Problems},
    section::{get, word},
};

use crate::{Action, Trigger};

/// Keys that only make sense for single hosts.
const OF_VERDICTS: [&str; 5] = ["targets", "services", "states", "at_most", "per_minute"];

/// Reads `trigger` and `severities`, and refuses keys that do not fit the trigger.
pub(super) fn read(
    entries: &[Entry],
    path: &Path<'_>,
    action: &Action,
    problems: &mut Problems,
) -> Trigger {
    let words = [("verdicts", false), ("incidents", true)];
    let is_incidents = get(entries, "trigger").map_or(Some(false), |node| {
        word(node, &path.key("trigger"), &words, problems)
    });
    let mut refuse = |key: &str, what: &str| {
        if let Some(node) = get(entries, key) {
            problems.add(node.place, path.key(key), what);
        }
    };
    match is_incidents {
        Some(true) => {}
        Some(false) => {
            refuse(
                "severities",
                "only incidents have a severity; add trigger: incidents",
            );
            if matches!(action, Action::Webhook(webhook) if webhook.format.is_some()) {
                refuse(
                    "webhook",
                    "format describes incidents; add trigger: incidents to the rule",
                );
            }
            return Trigger::Verdicts;
        }
        None => return Trigger::Verdicts,
    }
    for key in OF_VERDICTS {
        refuse(
            key,
            "has no effect with trigger: incidents; remove it, and select by groups, labels or severities",
        );
    }
    if !matches!(action, Action::Webhook(_) | Action::Command(_)) {
        refuse(
            "trigger",
            &format!(
                "{} acts on single hosts; incidents need webhook or command",
                action.name()
            ),
        );
    }
    let severities = read_words(entries, "severities", path, &severity_words(), problems);
    Trigger::Incidents(if severities.is_empty() {
        vec![Severity::Critical, Severity::Warning]
    } else {
        severities
    })
}
