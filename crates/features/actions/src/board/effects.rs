//! The rules in effect for a host: "drained since 12:51", "rule restart held back by `at_most`".

use std::{
    collections::{BTreeSet, HashMap},
    sync::{Arc, OnceLock},
};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_live::{
    action_reports::{ActionEffect, ActionMethod, ActionStep, EffectKind},
    events::Subject,
    fleet_cache::FleetCache,
    incidents::report::rfc3339,
};
use probe_common::index::TargetIndex;

use super::{
    ActionBoard,
    attempts::{Attempts, HostCount, MAX_EXACT},
    episode::runs,
    log::ActionLog,
    record::ActionRecord,
};

/// Why a rule does not act on a host that matches it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RuleLimit {
    /// The rule acts on as many hosts of the group as it may.
    AtMost,
    /// The rule has started as often within a minute as it may.
    PerMinute,
    /// No host of the group is up, so its failed hosts stay in service and get no command.
    NoneUp,
}

impl RuleLimit {
    /// Says that this limit holds a rule back.
    pub(super) fn text(self, rule: &str) -> String {
        let reason = match self {
            Self::AtMost => " by at_most",
            Self::PerMinute => " by per_minute",
            Self::NoneUp => ", because no host of the group is up",
        };
        format!("rule {rule} held back{reason}")
    }
}

/// The hosts and services that one rule acts on or holds back.
#[derive(Debug)]
pub struct RuleEffects {
    rule: Arc<str>,
    method: ActionMethod,
    /// Each with the limit that holds the action back, if any.
    subjects: Vec<(Subject, Option<RuleLimit>)>,
    /// The positions in `subjects`. Readers build it, so that it delays no action.
    by_target: OnceLock<HashMap<TargetId, Vec<usize>>>,
    /// The groups in which [`RuleLimit::NoneUp`] holds the rule back. Readers build this too.
    silent_groups: OnceLock<BTreeSet<Arc<str>>>,
    /// The number of each active subject's host, with the subject's position.
    drained: FleetCache<Vec<(TargetIndex, usize)>>,
}

impl RuleEffects {
    /// Lists the subjects of a rule, each with the limit that holds its action back, if any.
    pub fn new(
        rule: Arc<str>,
        method: ActionMethod,
        subjects: Vec<(Subject, Option<RuleLimit>)>,
    ) -> Self {
        Self {
            rule,
            method,
            subjects,
            by_target: OnceLock::new(),
            silent_groups: OnceLock::new(),
            drained: FleetCache::default(),
        }
    }

    /// Returns the effects while the rule is suspended, and so no limit applies.
    #[must_use]
    pub fn without_limits(&self) -> Self {
        let active = self.subjects.iter().filter(|(_, limit)| limit.is_none());
        Self::new(self.rule.clone(), self.method, active.cloned().collect())
    }

    fn of_target(&self, target: &TargetId) -> impl Iterator<Item = &(Subject, Option<RuleLimit>)> {
        let by_target = self.by_target.get_or_init(|| {
            let mut by_target = HashMap::<_, Vec<_>>::new();
            for (position, (subject, _)) in self.subjects.iter().enumerate() {
                let positions = by_target.entry(subject.target().clone()).or_default();
                positions.push(position);
            }
            by_target
        });
        let positions = by_target.get(target).into_iter().flatten();
        positions.map(|&position| &self.subjects[position])
    }

    fn silent_groups(&self) -> &BTreeSet<Arc<str>> {
        self.silent_groups.get_or_init(|| {
            let spared =
                self.subjects.iter().filter(|(_, limit)| *limit == Some(RuleLimit::NoneUp));
            let mut groups = BTreeSet::new();
            groups.extend(spared.map(|(subject, _)| subject.target().group.clone()));
            groups
        })
    }

    fn is_about(&self, subject: &Subject, record: &ActionRecord) -> bool {
        (&*self.rule, self.method, service_of(subject))
            == (&*record.rule, record.method, record.service.as_deref())
    }

    /// Returns the records of the rule's current action on a subject.
    fn current_run(&self, subject: &Subject, log: &ActionLog) -> Vec<Arc<ActionRecord>> {
        let mut records = log.of_target(subject.target());
        records.retain(|record| self.is_about(subject, record));
        let last = runs(&records).next_back().unwrap_or_default();
        let current = last.rsplit(|record| record.step == ActionStep::Ended).next();
        current.unwrap_or_default().to_vec()
    }

    fn describe(
        &self,
        (subject, limit): &(Subject, Option<RuleLimit>),
        log: &ActionLog,
    ) -> ActionEffect {
        let service = service_of(subject).map(str::to_owned);
        let records = self.current_run(subject, log);
        let attempts = Attempts::of(records.iter().map(Arc::as_ref)).pop();
        let rule = &self.rule;
        let (effect, text) = match (limit, &attempts) {
            (Some(limit), _) => (EffectKind::HeldBack, limit.text(rule)),
            (None, Some(attempts))
                if self.method != ActionMethod::Drain || attempts.has_failed() =>
            {
                return effect_of(attempts);
            }
            (None, _) if self.method == ActionMethod::Drain => {
                let service = service.as_ref().map(|name| format!("{name} "));
                (EffectKind::Drained, service.unwrap_or_default() + "drained")
            }
            (None, _) => (EffectKind::Active, format!("rule {rule} applies")),
        };
        let since = attempts.filter(|_| limit.is_none());
        ActionEffect {
            rule: rule.to_string(),
            service,
            effect,
            text,
            since: since.map(|attempts| rfc3339(attempts.first.time)),
            last: None,
            repeated: false,
        }
    }
}

fn service_of(subject: &Subject) -> Option<&str> {
    match subject {
        Subject::Target(_) => None,
        Subject::Service(id) => Some(&id.service),
    }
}

fn effect_of(attempts: &Attempts<'_>) -> ActionEffect {
    ActionEffect {
        rule: attempts.first.rule.to_string(),
        service: attempts.first.service.clone(),
        effect: if attempts.has_failed() { EffectKind::Failed } else { EffectKind::Active },
        text: attempts.text(HostCount::Omitted, MAX_EXACT),
        since: None,
        last: Some(rfc3339(attempts.last)),
        repeated: attempts.runs > 1,
    }
}

impl ActionBoard {
    /// Returns the rules in effect for a host, and its agent's restarts during current outages.
    /// `down_since` returns since when a service has not been up, ms since the Unix epoch.
    pub fn effects_on(
        &self,
        target: &TargetId,
        down_since: impl Fn(&str) -> Option<u64>,
    ) -> Vec<ActionEffect> {
        let rules = self.effects.load();
        let mut effects = Vec::new();
        for rule in rules.iter() {
            let entries = rule.of_target(target);
            effects.extend(entries.map(|entry| rule.describe(entry, &self.log)));
        }
        let since = |run: &[Arc<ActionRecord>]| {
            let service = run[0].service.as_deref();
            down_since(service.filter(|_| run[0].method == ActionMethod::AgentRestart)?)
        };
        let restarts = self.of_outage(target, since, |_| false).concat();
        let restarts = Attempts::of(restarts.iter().map(Arc::as_ref));
        effects.extend(restarts.iter().map(effect_of));
        effects
    }

    /// Returns whether the rule of a record acts on its subject now.
    pub(super) fn is_in_effect(&self, record: &ActionRecord) -> bool {
        self.effects.load().iter().any(|rule| {
            let mut entries = rule.of_target(&record.target);
            entries.any(|(subject, limit)| limit.is_none() && rule.is_about(subject, record))
        })
    }

    /// Returns the limit that keeps the rule of a record from acting on its subject now.
    pub(super) fn limit_on(&self, record: &ActionRecord) -> Option<RuleLimit> {
        self.effects.load().iter().find_map(|rule| {
            let mut entries = rule.of_target(&record.target);
            entries.find(|(subject, _)| rule.is_about(subject, record))?.1
        })
    }

    /// Says of each command or webhook that it waits, if one of these groups is silent as a whole.
    pub(super) fn waiting_rules(&self, groups: &BTreeSet<String>) -> Vec<String> {
        let rules = self.effects.load();
        let rules = rules.iter().filter(|rule| rule.method != ActionMethod::Drain);
        let texts = rules.filter_map(|rule| {
            let group = rule.silent_groups().iter().find(|group| groups.contains(&***group))?;
            Some(format!("no host of group {group} is up, so rule {} was held back", rule.rule))
        });
        texts.collect()
    }

    /// Returns the wanted hosts of a fleet that any rule has drained, in the order of their numbers.
    pub fn drained(
        &self,
        fleet: &Arc<Fleet>,
        is_wanted: impl Fn(TargetIndex) -> bool,
    ) -> Vec<TargetIndex> {
        let rules = self.effects.load();
        let mut all = Vec::new();
        for rule in rules.iter().filter(|rule| rule.method == ActionMethod::Drain) {
            let active = rule.drained.get(fleet, || {
                let active = rule.subjects.iter().zip(0..);
                let active = active.filter(|((_, limit), _)| limit.is_none());
                let found = active.filter_map(|((subject, _), position)| {
                    Some((fleet.find(subject.target())?, position))
                });
                found.collect()
            });
            let has_worked = |position: usize| {
                let run = rule.current_run(&rule.subjects[position].0, &self.log);
                run.last().is_none_or(|last| last.step != ActionStep::Failed)
            };
            let drained = active.iter();
            let drained =
                drained.filter(|&&(index, position)| is_wanted(index) && has_worked(position));
            all.extend(drained.map(|&(index, _)| index));
        }
        all.sort_unstable();
        all.dedup();
        all
    }
}
