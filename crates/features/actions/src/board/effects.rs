//! The rules in effect for a host: "drained since 12:51", "rule restart held back by `at_most`".

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
};

use heartprobe_fleet::{Fleet, ServiceId, TargetId};
use heartprobe_live::{
    action_reports::{ActionEffect, ActionMethod, ActionStep, EffectKind},
    events::Subject,
    fleet_cache::FleetCache,
    incidents::report::rfc3339,
};
use imbl::OrdSet;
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
    /// The host is part of a mass failure of a gateway or an interface, so it gets no command.
    MassFailure,
}

impl RuleLimit {
    /// Returns whether the fault may be in the monitor or the network.
    pub(crate) const fn is_for_shared_failure(self) -> bool {
        matches!(self, Self::NoneUp | Self::MassFailure)
    }

    /// Says that this limit holds a rule back.
    pub(super) fn text(self, rule: &str) -> String {
        let reason = match self {
            Self::AtMost => " by at_most",
            Self::PerMinute => " by per_minute",
            Self::NoneUp => ", because no host of the group is up",
            Self::MassFailure => " by a mass failure",
        };
        format!("rule {rule} held back{reason}")
    }
}

/// The hosts and services that one rule acts on or holds back.
#[derive(Debug)]
pub struct RuleEffects {
    rule: Arc<str>,
    method: ActionMethod,
    active: OrdSet<Subject>,
    /// A follower only presumes these, so they count only if they are not active.
    held_back: Vec<(Subject, RuleLimit)>,
    /// The positions in `held_back`. Readers build it, so that it delays no action.
    by_target: OnceLock<foldhash::HashMap<TargetId, Vec<usize>>>,
    /// The groups in which a shared failure holds the rule back. Readers build this too.
    silent_groups: OnceLock<BTreeMap<Arc<str>, RuleLimit>>,
    /// The number of each active subject's host.
    hosts: FleetCache<Vec<Option<TargetIndex>>>,
}

impl RuleEffects {
    /// Lists the subjects that a rule acts on, and those that a limit holds back.
    pub fn new(
        rule: Arc<str>,
        method: ActionMethod,
        active: OrdSet<Subject>,
        held_back: Vec<(Subject, RuleLimit)>,
    ) -> Self {
        Self {
            rule,
            method,
            active,
            held_back,
            by_target: OnceLock::new(),
            silent_groups: OnceLock::new(),
            hosts: FleetCache::default(),
        }
    }

    /// Returns the effects while the rule is suspended, and so no limit applies.
    #[must_use]
    pub fn without_limits(&self) -> Self {
        Self::new(self.rule.clone(), self.method, self.active.clone(), Vec::new())
    }

    /// Returns whether both say the same.
    pub fn is_same(&self, other: &Self) -> bool {
        self.rule == other.rule
            && self.method == other.method
            && self.active == other.active
            && self.held_back == other.held_back
    }

    /// Returns a host and its services, each with the limit that holds its action back, if any.
    fn of_target(&self, target: &TargetId) -> Vec<(Subject, Option<RuleLimit>)> {
        let host = Subject::Target(target.clone());
        let first = Subject::Service(ServiceId { target: target.clone(), service: Arc::default() });
        let services = self.active.range(first..).take_while(|one| one.target() == target);
        let active = self.active.get(&host).into_iter().chain(services);
        let mut found: Vec<_> = active.map(|subject| (subject.clone(), None)).collect();
        let by_target = self.by_target.get_or_init(|| {
            let mut by_target = foldhash::HashMap::<_, Vec<_>>::default();
            for (position, (subject, _)) in self.held_back.iter().enumerate() {
                by_target.entry(subject.target().clone()).or_default().push(position);
            }
            by_target
        });
        for &position in by_target.get(target).into_iter().flatten() {
            let (subject, limit) = &self.held_back[position];
            if !self.active.contains(subject) {
                found.push((subject.clone(), Some(*limit)));
            }
        }
        found
    }

    fn silent_groups(&self) -> &BTreeMap<Arc<str>, RuleLimit> {
        self.silent_groups.get_or_init(|| {
            let mut groups = BTreeMap::new();
            for (subject, limit) in &self.held_back {
                if limit.is_for_shared_failure() && !self.active.contains(subject) {
                    groups.insert(subject.target().group.clone(), *limit);
                }
            }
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
            effects.extend(entries.iter().map(|entry| rule.describe(entry, &self.log)));
        }
        let since = |run: &[Arc<ActionRecord>]| {
            let service = run[0].service.as_deref();
            down_since(service.filter(|_| run[0].method == ActionMethod::AgentRestart)?)
        };
        let restarts = self.of_outage(self.log.of_target(target), since, |_| false).concat();
        let restarts = Attempts::of(restarts.iter().map(Arc::as_ref));
        effects.extend(restarts.iter().map(effect_of));
        effects
    }

    /// Returns whether the rule of a record acts on its subject now.
    pub(super) fn is_in_effect(&self, record: &ActionRecord) -> bool {
        self.effects.load().iter().any(|rule| {
            let mut entries = rule.of_target(&record.target).into_iter();
            entries.any(|(subject, limit)| limit.is_none() && rule.is_about(&subject, record))
        })
    }

    /// Returns the limit that keeps the rule of a record from acting on its subject now.
    pub(super) fn limit_on(&self, record: &ActionRecord) -> Option<RuleLimit> {
        self.effects.load().iter().find_map(|rule| {
            let mut entries = rule.of_target(&record.target).into_iter();
            entries.find(|(subject, _)| rule.is_about(subject, record))?.1
        })
    }

    /// Returns whether a host of these groups is drained now.
    pub(super) fn has_drains_in(&self, groups: &BTreeSet<String>) -> bool {
        let rules = self.effects.load();
        rules.iter().filter(|rule| rule.method == ActionMethod::Drain).any(|rule| {
            let mut active = rule.active.iter();
            // The log has the end of a drain a moment before the effects do.
            active.any(|subject| {
                groups.contains(&*subject.target().group)
                    && !rule.current_run(subject, &self.log).is_empty()
            })
        })
    }

    /// Says of each command or webhook that it waits, if one of these groups has a shared failure.
    pub(super) fn waiting_rules(&self, groups: &BTreeSet<String>) -> Vec<String> {
        let rules = self.effects.load();
        let rules = rules.iter().filter(|rule| rule.method != ActionMethod::Drain);
        let texts = rules.filter_map(|rule| {
            let mut silent = rule.silent_groups().iter();
            let (group, limit) = silent.find(|(group, _)| groups.contains(&***group))?;
            let reason = match limit {
                RuleLimit::MassFailure => format!("the network to group {group} may have failed"),
                _ => format!("no host of group {group} is up"),
            };
            Some(format!("{reason}, so rule {} was held back", rule.rule))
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
            let hosts = rule.hosts.get(fleet, || {
                rule.active.iter().map(|subject| fleet.find(subject.target())).collect()
            });
            // Most rules have never failed, which spares a search of the log for each host.
            let may_have_failed = self.log.has_failure_of(&rule.rule);
            let has_failed = |subject| {
                let run = rule.current_run(subject, &self.log);
                run.last().is_some_and(|last| last.step == ActionStep::Failed)
            };
            for (subject, &host) in rule.active.iter().zip(hosts.iter()) {
                if let Some(host) = host
                    && is_wanted(host)
                    && !(may_have_failed && has_failed(subject))
                {
                    all.push(host);
                }
            }
        }
        all.sort_unstable();
        all.dedup();
        all
    }
}
