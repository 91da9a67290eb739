//! Decides which targets or services a rule with `trigger: verdicts` acts on.

use std::{collections::BTreeMap, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_incidents::text;
use heartprobe_live::{events::Subject, overview::Overview};
use heartprobe_time::Moment;
use imbl::OrdSet;

use super::{balancer::BalancerWatch, commands::CommandWatch, view::RuleView};
use crate::{
    ActionEvent, ActionRule, Orders, RuleCoverage,
    board::{
        ActionBoard,
        effects::{RuleEffects, RuleLimit},
    },
    decision::{announcements::RuleVerdicts, limits::RuleDecision, observation::Observation},
    history::recorder::RuleRecorder,
    kinds::rule_targets::RuleTargets,
};

const WAITS: &str = "the rule waits, because the fault may be in the monitor or the network";

/// A load balancer needs a set of hosts, and a command needs a history.
enum Decider {
    Balancer(Box<BalancerWatch>),
    Command(Box<CommandWatch>),
}

/// What a rule has concluded from verdicts.
pub struct VerdictWatch {
    decider: Decider,
    fleet: Arc<Fleet>,
    /// The fleet with which the orders agree, see [`Self::renew`].
    renewed: Arc<Fleet>,
    /// `None` if the rule has changed.
    coverage: Option<RuleCoverage>,
    /// The groups that have reached `at_most`, or wait for a shared failure.
    full: BTreeMap<Arc<str>, RuleLimit>,
    /// How many subjects are skipped because of `at_most` and `per_minute`, and how many of the
    /// first because of a shared failure.
    skipped: [usize; 3],
    /// The same for people. Followers have these too.
    pub limit_notes: Vec<String>,
    /// The subjects of the last decision, for readers; `None` before it, and in a dry run.
    pub effects: Option<Arc<RuleEffects>>,
    /// The subjects that the history shows as drained.
    drained: OrdSet<Subject>,
}

impl VerdictWatch {
    pub fn new(rule: &ActionRule) -> Self {
        Self {
            decider: if rule.action.policy().steers {
                Decider::Balancer(Box::default())
            } else {
                Decider::Command(Box::default())
            },
            fleet: Arc::default(),
            renewed: Arc::default(),
            coverage: None,
            full: BTreeMap::new(),
            skipped: [0; 3],
            limit_notes: Vec::new(),
            effects: None,
            drained: OrdSet::new(),
        }
    }

    /// Returns the subjects that the rule acts on.
    pub const fn active(&self) -> &OrdSet<Subject> {
        match &self.decider {
            Decider::Balancer(watch) => watch.active.all(),
            Decider::Command(watch) => watch.selection.active(),
        }
    }

    /// Returns the last result, if the rule is for a load balancer.
    pub fn targets(&self) -> Option<Arc<RuleTargets>> {
        match &self.decider {
            Decider::Balancer(watch) => Some(watch.targets.clone()),
            Decider::Command(_) => None,
        }
    }

    /// Returns the watch for the `new` rule that replaces the `old` one.
    pub fn successor(&mut self, old: &ActionRule, new: &ActionRule) -> Self {
        let mut next = Self::new(new);
        if let (Decider::Balancer(last), Decider::Balancer(watch)) =
            (&self.decider, &mut next.decider)
        {
            **watch = last.successor(old, new);
            // Its hosts stay out, so the history gets neither an end nor a start.
            if !watch.active.all().is_empty() && !old.dry_run && !new.dry_run {
                next.drained = std::mem::take(&mut self.drained);
                next.effects = self.effects.take();
            }
        }
        next
    }

    pub const fn skipped(&self) -> [usize; 3] {
        self.skipped
    }

    /// Returns whether the orders have yet to be compared with this fleet, and notes that they are.
    pub fn renew(&mut self, fleet: &Arc<Fleet>) -> bool {
        !Arc::ptr_eq(&std::mem::replace(&mut self.renewed, fleet.clone()), fleet)
    }

    /// Has the next poll start afresh, because the rule has changed.
    pub fn reconsider(&mut self) {
        self.coverage = None;
    }

    /// Notes that the rule is suspended.
    pub fn pause(&mut self) {
        if !std::mem::take(&mut self.limit_notes).is_empty() {
            let effects = self.effects.as_ref();
            self.effects = effects.map(|effects| effects.without_limits().into());
        }
        match &mut self.decider {
            Decider::Balancer(watch) => watch.pause(),
            Decider::Command(watch) => watch.selection.pause(),
        }
    }

    /// Notes that the rule acts on a subject since `since`, or no longer, because of another
    /// monitor or before a restart.
    pub fn take_over(&mut self, subject: Subject, since: Option<Moment>, now: Moment) {
        match &mut self.decider {
            Decider::Balancer(watch) => {
                if let Some(since) = since {
                    self.drained.insert(subject.clone());
                    watch.active.start(subject, since, now);
                } else {
                    self.drained.remove(&subject);
                    watch.active.end(&subject);
                }
                watch.reconsider();
            }
            Decider::Command(watch) => watch.selection.take_over(subject, since, now),
        }
    }

    /// Decides which actions start and end. `wait` is for how long a state must last, ns; a monitor that does not lead passes `None`,
    /// and only times the states, to take over without a gap. Returns `None` if there is nothing to
    /// decide.
    pub fn decide(
        &mut self,
        verdicts: RuleVerdicts<'_>,
        orders: &Orders,
        wait: Option<u64>,
        observation: &Observation,
    ) -> Option<RuleDecision> {
        let RuleVerdicts { rule, overview, .. } = verdicts;
        if !Arc::ptr_eq(&self.fleet, &overview.fleet) {
            self.fleet = overview.fleet.clone();
            self.coverage = None;
        }
        let coverage = self.coverage.get_or_insert_with(|| {
            match &mut self.decider {
                Decider::Balancer(watch) => watch.reconsider(),
                Decider::Command(watch) => watch.reconsider(),
            }
            RuleCoverage::of(rule, &self.fleet)
        });
        let view = RuleView::new(verdicts, coverage, observation);
        let mut decision = match &mut self.decider {
            Decider::Balancer(watch) => watch.decide(&view, orders, wait),
            Decider::Command(watch) => watch.decide(&view, orders, wait),
        }?;
        if wait.is_some() {
            warn_of_limit(rule, coverage, &decision, &mut self.full);
        }
        self.limit_notes = limit_notes(rule, &decision, &self.fleet);
        let held_back = std::mem::take(&mut decision.held_back);
        let none_up = held_back.iter().filter(|(_, limit)| limit.is_for_shared_failure()).count();
        self.effects = (!rule.dry_run).then(|| self.effects_of(rule, held_back));
        if wait.is_none() {
            self.full.clear();
            self.skipped = [0; 3];
            return None;
        }
        if matches!(self.decider, Decider::Balancer(_)) {
            self.record_drained(rule, overview, self.active().clone());
        }
        self.skipped = [decision.over_at_most.values().sum(), decision.over_per_minute, none_up];
        Some(decision)
    }

    /// Records that no subject is drained any more, because the rule was removed.
    pub fn record_end(&mut self, rule: &ActionRule, overview: &Overview<'_>) {
        self.record_drained(rule, overview, OrdSet::new());
    }

    fn record_drained(&mut self, rule: &ActionRule, overview: &Overview<'_>, out: OrdSet<Subject>) {
        let board = ActionBoard::of(overview.own.live);
        RuleRecorder::new(&board.log, rule).drained(&self.drained, &out);
        self.drained = out;
    }

    /// Keeps the last effects if they still hold, because readers have indexed them.
    fn effects_of(
        &self,
        rule: &ActionRule,
        held_back: Vec<(Subject, RuleLimit)>,
    ) -> Arc<RuleEffects> {
        let active = self.active().clone();
        let effects = RuleEffects::new(rule.name.clone(), rule.action.method(), active, held_back);
        match &self.effects {
            Some(last) if last.is_same(&effects) => last.clone(),
            _ => effects.into(),
        }
    }

    /// Returns whether an order may still start. It can be older than the state of its target, a restart or an outage of the monitor.
    pub fn still_holds(
        &self,
        rule: &ActionRule,
        wait: u64,
        event: &ActionEvent,
        overview: &Overview<'_>,
        observation: &Observation,
        now: Moment,
    ) -> bool {
        let subject = event.subject();
        let known = RuleVerdicts { rule, overview, now }.find(&subject);
        if !known.is_some_and(|known| rule.may_begin(overview, &subject, &known)) {
            return false;
        }
        // A command may restart the host, so it must not run while the monitor cannot tell that the host is down.
        if let Decider::Command(watch) = &self.decider
            && !rule.action.policy().follows_states
            && !watch.selection.has_matched(&subject, wait, now)
        {
            return false;
        }
        let Some(index) = self.fleet.find(subject.target()) else {
            return true;
        };
        let mut services = self.fleet.services_of(index);
        let service = services.find(|(_, service)| event.service.as_deref() == Some(&service.name));
        let state = event.to.state().unwrap_or_default();
        let service = service.map(|(_, service)| service);
        let waits = rule.awaits_others(&observation.silence, index, state, now);
        rule.has_evidence(observation, (index, service), state, now)
            && (!waits || rule.reports_shared_silence())
    }
}

/// Logs when a group reaches `at_most`, and when it is within the limit again.
fn warn_of_limit(
    rule: &ActionRule,
    coverage: &RuleCoverage,
    decision: &RuleDecision,
    full: &mut BTreeMap<Arc<str>, RuleLimit>,
) {
    let name = &rule.name;
    let at_most = rule.limits.at_most;
    let mut before = std::mem::take(full);
    for (group, more) in &decision.over_at_most {
        let limit = decision.limit_of(group);
        full.insert(group.clone(), limit);
        if before.remove(group) == Some(limit) {
            continue;
        }
        let covered = coverage.groups.get(group);
        if covered.is_some_and(|covered| covered.members == 1) {
            tracing::error!(rule = %name, %group,
                "action {name}: it never acts on the last target of a group, and {group} has only one: write at_most: 100% to act on it"
            );
        } else if limit == RuleLimit::MassFailure {
            tracing::error!(rule = %name, %group,
                "action {name}: hosts of group {group} are part of a mass failure, so {WAITS}"
            );
        } else if limit == RuleLimit::NoneUp {
            tracing::error!(rule = %name, %group,
                "action {name}: no host of group {group} is up, so {}",
                none_up_effect(rule, decision, "its ")
            );
        } else {
            tracing::error!(rule = %name, %group,
                "action {name}: at_most {at_most}% of group {group} is reached; not acting on {}",
                text::hosts(*more as u32)
            );
        }
    }
    for (group, limit) in before {
        if limit.is_for_shared_failure() {
            tracing::info!(rule = %name, %group, "action {name}: the rule no longer waits for group {group}");
        } else {
            tracing::info!(rule = %name, %group, "action {name}: group {group} is within at_most {at_most}% again");
        }
    }
}

/// Says what a rule does about a group in which no host is up.
fn none_up_effect(rule: &ActionRule, decision: &RuleDecision, determiner: &str) -> String {
    if rule.action.policy().steers {
        format!("{determiner}{} stay in service", decision.spared())
    } else {
        WAITS.to_owned()
    }
}

/// Returns a sentence for each limit that holds an action back.
fn limit_notes(rule: &ActionRule, decision: &RuleDecision, fleet: &Fleet) -> Vec<String> {
    const MAX_NAMED: usize = 3;
    let limits = rule.limits;
    let name = &rule.name;
    let noun = if rule.is_about_services() { "service" } else { "host" };
    let dry_run = if rule.dry_run { " (dry run)" } else { "" };
    let held_back = |count: usize| {
        let plural = if count == 1 { "" } else { "s" };
        let count = text::number(count as u32);
        format!("action {name}{dry_run} is held back for {count} {noun}{plural}")
    };
    let names = |is_meant: &dyn Fn(&Subject, RuleLimit) -> bool| {
        let subjects = decision.held_back.iter();
        let subjects = subjects.filter(|(subject, limit)| is_meant(subject, *limit));
        let hosts: Vec<_> = subjects.map(|(subject, _)| subject.target()).collect();
        text::names(hosts.iter().map(|&id| fleet.shown(id.clone()).to_string()), MAX_NAMED)
    };
    let mut notes = Vec::new();
    let at_most = format!("its limit at_most of {}% is reached", limits.at_most);
    let none_up = format!("no {noun} there is up, so {}", none_up_effect(rule, decision, ""));
    let mass_failure = format!("they are part of a mass failure, so {WAITS}");
    for (meant, reason) in [
        (RuleLimit::AtMost, at_most),
        (RuleLimit::NoneUp, none_up),
        (RuleLimit::MassFailure, mass_failure),
    ] {
        let groups = decision.over_at_most.iter();
        let groups = groups.filter(|(group, _)| decision.limit_of(group) == meant);
        let (groups, counts): (Vec<_>, Vec<usize>) = groups.unzip();
        if !groups.is_empty() {
            let groups = text::names(groups.iter().map(ToString::to_string), MAX_NAMED);
            let hosts = names(&|subject, limit| {
                limit != RuleLimit::PerMinute && decision.limit_of(&subject.target().group) == meant
            });
            notes.push(format!(
                "{} of {groups}: {reason} ({hosts})",
                held_back(counts.iter().sum())
            ));
        }
    }
    if decision.over_per_minute > 0 {
        notes.push(format!(
            "{}: its limit per_minute of {} is reached ({})",
            held_back(decision.over_per_minute),
            limits.per_minute,
            names(&|_, limit| limit == RuleLimit::PerMinute)
        ));
    }
    notes
}
