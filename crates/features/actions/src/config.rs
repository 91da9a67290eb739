//! The list of actions: rules that say when to act, on whom, and how.

pub mod check;
mod fit;
mod kinds;
mod rule_keys;
mod trigger;
mod webhook;

use std::{collections::HashMap, fmt, ops::RangeInclusive, sync::Arc, time::Duration};

use heartprobe_config::{
    labels::read_labels,
    section::{ConfiguredFleet, FeatureSettings, Section, SectionSettings},
    selectors::{read_groups, read_texts},
};
use heartprobe_fleet::{Fleet, Group};
use heartprobe_verdicts::verdict::State;
use heartprobe_yaml::{Field, keys, problem::Place};

use self::rule_keys::RuleKeys;
use crate::{
    ActionLimits, ActionRule, ActionRules, ReportedState, Scope, config::check::ActionReport,
    director::watchdog::Watchdog,
};

keys!(TopKeys: actions, watchdog);

/// The range of `for`.
const WAITS: RangeInclusive<Duration> = Duration::ZERO..=Duration::from_hours(7 * 24);
/// The range of `repeat`.
const REPEATS: RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_hours(7 * 24);

/// The rules of a configuration.
#[derive(Debug, Default)]
pub struct ActionSettings {
    /// In the order of the file.
    pub rules: ActionRules,
    pub(crate) watchdog: Option<Watchdog>,
}

impl SectionSettings for ActionSettings {
    fn check(&self, configured: &ConfiguredFleet<'_>, file: &Field<'_>) {
        let actions = TopKeys::of(file).actions;
        for (rule, field) in self.rules.iter().zip(actions.items()) {
            fit::check(rule, configured, &field);
        }
    }

    fn warnings(&self, fleet: &Fleet, all: &FeatureSettings) -> Vec<String> {
        self.rules.iter().flat_map(|rule| fit::warnings(rule, fleet, all)).collect()
    }

    fn describe(&self, fleet: &Fleet, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(watchdog) = &self.watchdog {
            writeln!(f, "watchdog: {} gets a request every minute", watchdog.server())?;
        }
        if self.rules.is_empty() {
            return Ok(());
        }
        write!(f, "{}", ActionReport { rules: &self.rules, fleet })
    }
}

pub(super) const SECTION: Section = Section {
    keys: TopKeys::NAMES,
    replaces_groups: None,
    read: |file, problems| {
        let top = file.field(problems);
        let mut names = HashMap::new();
        let TopKeys { actions, watchdog } = TopKeys::of(&top);
        let rules = actions.list(|item| read_rule(item, file.groups, &mut names).map(Arc::new));
        Arc::new(ActionSettings { rules: rules.into(), watchdog: Watchdog::read(&watchdog) })
    },
};

/// `names` holds the rules that were read before.
fn read_rule(
    field: &Field<'_>,
    groups: &[Group],
    names: &mut HashMap<Arc<str>, Place>,
) -> Option<ActionRule> {
    let keys = RuleKeys::read_with(field, &kinds::keys())?;
    let name = read_name(&keys.name, names);
    let scope = Scope {
        groups: read_groups(&keys.groups, groups),
        targets: read_texts(&keys.targets).into_iter().collect(),
        services: read_texts(&keys.services),
        labels: read_labels(&keys.labels, &[]),
    };
    let states = read_states(&keys.states);
    let wait = keys.r#for.duration(&WAITS).unwrap_or_default();
    let repeat = keys.repeat.duration(&REPEATS);
    let mut limits = ActionLimits::default();
    limits.at_most = keys.at_most.percent(1).unwrap_or(limits.at_most);
    limits.per_minute = keys.per_minute.number().unwrap_or(limits.per_minute);
    if limits.per_minute == 0 {
        let what = "0 would never act; write dry_run: on to only log what would be done";
        keys.per_minute.report(what);
    }
    let dry_run = keys.dry_run.switch().unwrap_or(false);
    let sends_output = keys.output.switch().unwrap_or(false);
    let action = kinds::read(field)?;
    let trigger = trigger::read(field, &keys, &action);
    kinds::try_template(field, &action, &trigger);
    Some(ActionRule {
        trigger,
        name: name?,
        scope,
        states,
        wait,
        limits,
        dry_run,
        sends_output,
        repeat: repeat.or(action.default_repeat()),
        action,
    })
}

fn read_name(field: &Field<'_>, names: &mut HashMap<Arc<str>, Place>) -> Option<Arc<str>> {
    let name: Arc<str> = field.required("an action needs a name")?.text()?.into();
    // The name also becomes a file name and a word on command lines.
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if name.is_empty() || name.len() > 100 || !name.chars().all(is_plain) {
        field.refuse(format!("invalid name {name:?}: expected up to 100 letters, digits, - and _"))
    } else if let Some(&first) = names.get(&name) {
        let first = field.problems.name(first);
        field.refuse(format!("duplicate action {name}: already defined at {first}"))
    } else {
        names.insert(name.clone(), field.place);
        Some(name)
    }
}

/// Reads the states and conditions that a rule acts on.
fn read_states(field: &Field<'_>) -> Vec<ReportedState> {
    if !field.is_given() {
        return vec![State::Dead.into(), State::Zombie.into()];
    }
    if field.is_empty_list() {
        field.report("expected at least one state");
    }
    // `unknown` is left out: an action needs a verdict.
    let words = [
        State::Overloaded.into(),
        State::Critical.into(),
        State::Dead.into(),
        State::Zombie.into(),
        ReportedState::Lossy,
        ReportedState::Maintenance,
    ]
    .map(|state: ReportedState| (state.name(), state));
    field.list(|item| item.word(&words))
}

#[cfg(test)]
mod tests;
