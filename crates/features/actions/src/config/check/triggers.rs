//! Lists each command's triggers, so that nobody learns them from a failover at night.

use std::fmt;

use heartprobe_incidents::{IncidentKind, Severity};
use heartprobe_verdicts::verdict::State;

use crate::{Action, ActionRule, Trigger};

/// What only a command without `groups` and `labels` gets.
const WITHOUT_HOSTS: [(Severity, &str); 5] = [
    (Severity::Critical, "a group whose hosts all left healthy"),
    (Severity::Critical, "a lost quorum, on each monitor that is cut off"),
    (Severity::Critical, "another cluster that falls silent"),
    (Severity::Critical, "more jobs than the monitor can watch"),
    (
        Severity::Warning,
        "faults of the monitor, such as a full disk, an empty list or a rejected reload",
    ),
];

/// Writes nothing unless the rule has a command.
pub fn write(out: &mut impl fmt::Write, rule: &ActionRule) -> fmt::Result {
    if !matches!(rule.action, Action::Command(_)) {
        return Ok(());
    }
    write!(out, "\ncommand {} starts for ", rule.name)?;
    let Trigger::Incidents(severities) = &rule.trigger else {
        let states: Vec<_> = rule.states.iter().map(|state| state.name()).collect();
        let subject = if rule.scope.services.is_empty() { "host" } else { "service" };
        writeln!(out, "each covered {subject} in the state {}", states.join(" or "))?;
        if rule.wait.is_zero() && rule.states.contains(&State::Dead.into()) {
            writeln!(
                out,
                "  It has no \"for\", so a short network outage or a slow boot starts it for a \
                 healthy {subject}. If it restarts anything, add for: 1m or more."
            )?;
        }
        return Ok(());
    };
    let names: Vec<_> = severities.iter().map(|severity| severity.name()).collect();
    let reach = if rule.follows_hosts() {
        " of the covered hosts"
    } else {
        ", because it has neither groups nor labels"
    };
    writeln!(out, "every {} incident{reach}:", names.join(" or "))?;
    let of_hosts = IncidentKind::ALL.into_iter().flat_map(causes);
    let others = WITHOUT_HOSTS.iter().filter(|_| !rule.follows_hosts());
    for (severity, cause) in of_hosts.chain(others) {
        if severities.contains(severity) {
            writeln!(out, "  - {cause}")?;
        }
    }
    writeln!(out, "  The severities in your configuration can add to this list, or shorten it.")
}

/// Returns what opens an incident of this kind for hosts, with its default severity.
const fn causes(kind: IncidentKind) -> &'static [(Severity, &'static str)] {
    use Severity::{Critical, Warning};
    match kind {
        IncidentKind::Down => &[
            (Critical, "hosts that are down, also behind a dead parent"),
            (Critical, "a group with too few working hosts"),
            (Warning, "hosts that have never answered, and rolling restarts"),
        ],
        IncidentKind::Zombie => &[(Critical, "zombies")],
        IncidentKind::Service => &[(Critical, "dead services")],
        IncidentKind::Loss => {
            &[(Critical, "heavy loss in a shared scope"), (Warning, "light loss, and lossy hosts")]
        }
        IncidentKind::Mtu => &[(Warning, "MTU black holes")],
        IncidentKind::Flapping => &[(Warning, "flapping hosts")],
        IncidentKind::Slow => &[(Warning, "slow hosts")],
        IncidentKind::Disputed => &[(Warning, "live hosts that some monitors miss")],
        IncidentKind::Job => &[(Critical, "failed or late jobs")],
        IncidentKind::Partition => &[(Critical, "zones that cannot reach each other")],
        IncidentKind::Certificate => &[
            (Critical, "certificates just before they expire"),
            (Warning, "the first notice of an expiring certificate"),
        ],
        IncidentKind::Unwatched => &[
            (Critical, "hosts for which the monitor has lost its route or the address"),
            (Warning, "hosts with a doubtful name or address"),
        ],
        IncidentKind::Cluster | IncidentKind::Unknown => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn command_on_dead_hosts_without_for_is_mentioned() {
        for (state, seconds, expected) in
            [(State::Dead, 0, true), (State::Dead, 60, false), (State::Overloaded, 0, false)]
        {
            let rule = ActionRule {
                trigger: Trigger::Verdicts,
                states: vec![state.into()],
                wait: std::time::Duration::from_secs(seconds),
                ..ActionRule::pager("restart")
            };
            let mut text = String::new();
            write(&mut text, &rule).unwrap();
            assert_eq!(text.contains("add for: 1m"), expected, "{text}");
        }
    }

    #[test]
    fn list_depends_on_groups_and_severities() {
        let listed = |rule: &ActionRule| {
            let mut text = String::new();
            write(&mut text, rule).unwrap();
            ["are down", "lost quorum", "slow hosts", "full disk"]
                .map(|phrase| text.contains(phrase))
        };
        let mut rule = ActionRule::pager("promote");
        assert_eq!(listed(&rule), [true, true, false, false]);
        rule.trigger = Trigger::Incidents(Severity::ALL.into());
        assert_eq!(listed(&rule), [true; 4]);
        rule.scope.groups = vec!["db".into()];
        assert_eq!(listed(&rule), [true, false, true, false]);
    }
}
