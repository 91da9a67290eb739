//! Finds the candidates for a command or a webhook, and has its [`Selection`] decide.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use heartprobe_live::{events::Subject, parent_windows::ParentWindows};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::verdict::State;

use super::{
    absences::Absences,
    view::{RuleReading, RuleView, SubjectIndex},
};
use crate::{
    Action, Orders, ReportedState,
    board::effects::RuleLimit,
    decision::{
        announcements::RuleVerdicts,
        awaited::AwaitedServices,
        limits::RuleDecision,
        selection::{Candidate, Candidates, Selection},
        silence::SharedSilence,
    },
};

/// What a decision was based on. It is not made again while all of this stays the same.
struct Inputs {
    wait: Option<u64>,
    /// Each with whether the window of a parent covers it.
    matches: Vec<(RuleReading, bool)>,
    /// The positions of those that get no action, because their whole group or path is silent.
    spared: Vec<(usize, SharedSilence)>,
    lingering: Candidates,
}

#[derive(Default)]
pub struct CommandWatch {
    pub selection: Selection,
    /// Those of the last decision; `None` if the rule or the fleet has changed since.
    inputs: Option<Inputs>,
    absences: Absences,
    /// The services that each failed host must report before its action ends. Empty unless the rule
    /// acts on zombie hosts.
    awaited: HashMap<Subject, AwaitedServices>,
    /// When a webhook was last in effect for the shared silence of a group. It must not move on
    /// from host to host while they return.
    reported: HashMap<Arc<str>, Moment>,
}

impl CommandWatch {
    pub fn reconsider(&mut self) {
        self.inputs = None;
    }

    /// See [`VerdictWatch::decide`](super::verdicts::VerdictWatch::decide).
    pub fn decide(
        &mut self,
        view: &RuleView<'_>,
        orders: &Orders,
        wait: Option<u64>,
    ) -> Option<RuleDecision> {
        let RuleVerdicts { rule, overview, now } = view.verdicts;
        let parents = ParentWindows::of(overview);
        let readings = view.suspects().into_iter().filter_map(|index| view.read(index));
        let matches = readings.filter(|reading| reading.reason.is_some());
        let matches = matches.map(|reading| (reading, parents.cover(overview, reading.host)));
        let matches: Vec<_> = matches.collect();
        let mut spared = Vec::new();
        for (position, (reading, is_covered)) in matches.iter().enumerate() {
            if !rule.waits(reading.in_window || *is_covered || reading.is_silenced) {
                spared.extend(view.shared_silence(reading).map(|silence| (position, silence)));
            }
        }
        let is_current = |last: &Inputs| {
            let is_same = |(subject, last): &(_, _)| {
                lingering(view, subject, self.awaited.get(subject)).as_ref() == Some(last)
            };
            last.wait == wait
                && last.matches == matches
                && last.spared == spared
                && last.lingering.iter().all(is_same)
        };
        let is_settled = self.selection.is_settled(now) && self.absences.is_empty();
        if is_settled && self.inputs.as_ref().is_some_and(is_current) {
            return None;
        }

        let silent = spared.iter().map(|&(position, silence)| (&matches[position].0, silence));
        let chosen = self.representatives(view, silent);
        let mut unmatched: HashSet<_> = self.selection.active().iter().collect();
        self.awaited.retain(|subject, _| unmatched.contains(subject));
        let acts_on_zombies = rule.lists(State::Zombie) && !rule.is_about_services();
        let candidates = matches.iter().filter_map(|(reading, is_covered)| {
            let subject = reading.index.subject(&overview.fleet)?;
            if acts_on_zombies {
                let is_zombie = reading.verdict.state() == State::Zombie;
                let awaited = self.awaited.entry(subject.clone()).or_default();
                awaited.note_failure(view.verdicts, reading.host, is_zombie);
            }
            (unmatched.remove(&subject) || reading.has_evidence || chosen.contains(&reading.index))
                .then(|| (subject, matching(view, reading, *is_covered)))
        });
        let mut candidates: Candidates = candidates.collect();
        let lingering = unmatched.into_iter().filter_map(|subject| {
            Some((subject.clone(), lingering(view, subject, self.awaited.get(subject))?))
        });
        let lingering: Candidates = lingering.collect();
        candidates.extend_from_slice(&lingering);

        let selection = &mut self.selection;
        let groups = &view.coverage.groups;
        if matches!(rule.action, Action::Command(_)) {
            let active = selection.active();
            self.absences.hold((rule, orders), active, &mut candidates, overview, now);
            selection.outlasts_shrinking = true;
        }
        selection.follow_flapping(|subject| {
            !rule.outlasts_flapping()
                && overview.find(subject).is_some_and(|known| known.is_flapping)
        });
        let mut decision = if let Some(wait) = wait {
            selection.decide(rule.limits, wait, groups, &candidates, now)
        } else {
            let mut leader = selection.clone();
            let wait = nanos(rule.wait);
            selection.watch(wait, groups, &candidates, now);
            leader.decide(rule.limits, wait, groups, &candidates, now)
        };
        if spared.is_empty() {
            self.reported.clear();
        }
        for subject in chosen.iter().filter_map(|index| index.subject(&overview.fleet)) {
            if selection.active().contains(&subject) {
                self.reported.insert(subject.target().group.clone(), now);
            }
        }
        for &(position, silence) in &spared {
            if let Some(subject) = matches[position].0.index.subject(&overview.fleet)
                && !selection.active().contains(&subject)
            {
                // The rule would not act on a group's only member in any case.
                let group = groups.get(&subject.target().group);
                let is_alone = group.is_some_and(|group| group.members == 1);
                decision
                    .hold_back(&subject, if is_alone { RuleLimit::AtMost } else { silence.limit });
            }
        }
        self.inputs = Some(Inputs { wait, matches, spared, lingering });
        Some(decision)
    }

    /// Returns the subjects for which a webhook starts in a shared silence: one of each group.
    fn representatives<'a>(
        &self,
        view: &RuleView<'_>,
        spared: impl Iterator<Item = (&'a RuleReading, SharedSilence)>,
    ) -> HashSet<SubjectIndex> {
        if !view.verdicts.rule.reports_shared_silence() {
            return HashSet::new();
        }
        let mut by_group = HashMap::new();
        // A host that was dead long before does not speak for this outage.
        for (reading, silence) in
            spared.filter(|(reading, silence)| reading.verdict.since() >= silence.since)
        {
            let Some(subject) = reading.index.subject(&view.verdicts.overview.fleet) else {
                continue;
            };
            let group = subject.target().group.clone();
            if self.selection.active().contains(&subject) {
                by_group.insert(group, reading.index);
            } else if reading.has_own_evidence
                && self.reported.get(&group).is_none_or(|&at| at < silence.since)
            {
                by_group.entry(group).or_insert(reading.index);
            }
        }
        by_group.into_values().collect()
    }
}

fn matching(view: &RuleView<'_>, reading: &RuleReading, is_covered_by_parent: bool) -> Candidate {
    let RuleVerdicts { rule, now, .. } = view.verdicts;
    let in_maintenance = reading.in_window || is_covered_by_parent;
    // The selection remembers when it first saw a condition.
    let since =
        if reading.reason == Some(ReportedState::Lossy) { now } else { reading.verdict.since() };
    Candidate {
        since: (!rule.waits(in_maintenance) && !reading.is_silenced).then_some(since),
        is_planned: in_maintenance && rule.states.contains(&ReportedState::Maintenance),
        is_known_down: is_known_down(view, reading),
        ..Candidate::default()
    }
}

/// An active subject that no longer matches stays a candidate while it is not up, flaps, or may be
/// in an unread list.
fn lingering(
    view: &RuleView<'_>,
    subject: &Subject,
    awaited: Option<&AwaitedServices>,
) -> Option<Candidate> {
    let RuleVerdicts { rule, overview, now } = view.verdicts;
    let fleet = &overview.fleet;
    let group = &subject.target().group;
    let Some(index) = SubjectIndex::find(subject, fleet) else {
        return fleet.is_incomplete(group).then(Candidate::default);
    };
    let reading = view.read(index)?;
    // A target that is no longer judged would never be seen to recover.
    if !view.covers(index) || !fleet.judges(reading.host) {
        return None;
    }
    let awaited = awaited.unwrap_or(&AwaitedServices::All);
    let may_be_zombie = !rule.is_about_services()
        && rule.lists(State::Zombie)
        && (view.verdicts.has_dead_service(reading.host)
            || awaited.any_unheard(view.verdicts, reading.host));
    let is_up = reading.verdict.state().is_up() && !may_be_zombie;
    let flaps = || {
        rule.outlasts_flapping() && overview.find(subject).is_some_and(|known| known.is_flapping)
    };
    let recovery = view.coverage.groups.get(group).map_or(0, |group| group.recovery);
    (!is_up || flaps()).then(|| Candidate {
        is_up: is_up && now.since(reading.verdict.since()) >= recovery,
        is_known_down: is_known_down(view, &reading),
        ..Candidate::default()
    })
}

fn is_known_down(view: &RuleView<'_>, reading: &RuleReading) -> bool {
    (reading.in_window || reading.is_silenced)
        && match reading.verdict.state() {
            State::Dead | State::Zombie => true,
            // A zombie that is switched off passes through this state.
            State::Critical if matches!(reading.index, SubjectIndex::Target(_)) => {
                view.verdicts.has_dead_service(reading.host)
            }
            _ => false,
        }
}
