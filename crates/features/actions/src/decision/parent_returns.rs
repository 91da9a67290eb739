//! When each parent last answered again after a silence.
//!
//! A return counts only if at least half of the hosts behind the parent were silent too, before it
//! or in the minute after it. Otherwise the parent has only ignored pings, which could hold
//! commands back for good. The monitor may have missed a silence before its start, so a first
//! answer counts alike, until most of the hosts have answered too.

use std::{collections::HashMap, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_live::{overview::Overview, parent_windows::GRACE, verdicts::Verdict};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ClassIndex, TargetIndex};

use super::MARGIN;

#[derive(Debug, Default)]
pub struct ParentReturns {
    fleet: Arc<Fleet>,
    parents: HashMap<TargetIndex, Parent>,
    /// How many hosts name each parent.
    sizes: HashMap<TargetIndex, usize>,
    /// When the silent hosts were last counted.
    counted: Moment,
    by_class: Arc<[Option<Moment>]>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Parent {
    /// `None` before its first verdict.
    answers: Option<bool>,
    /// When it last answered again, or for the first time.
    back: Option<Moment>,
    /// Whether its first verdict still holds.
    is_first: bool,
    /// Whether its hosts have been silent since it last fell silent.
    has_cut: bool,
    /// The last return that counts.
    returned: Option<Moment>,
}

impl Parent {
    /// Takes a verdict.
    fn follow(&mut self, verdict: Verdict) {
        let answers = match verdict.state() {
            State::Pending => return,
            State::Up | State::Overloaded | State::Zombie => true,
            State::Critical | State::Dead | State::Unknown => false,
        };
        let before = self.answers.replace(answers);
        if before == Some(answers) {
            return;
        }
        self.is_first = before.is_none();
        // A switch may reboot twice, and hides its hosts again only once it is dead.
        let is_recent = self.returned.is_some_and(|at| verdict.since() < at + GRACE);
        if answers || is_recent {
            self.back = Some(verdict.since());
        }
        self.has_cut &= answers;
    }

    /// Returns whether the silence of its hosts would make a return count.
    fn may_cut(&self, now: Moment) -> bool {
        !self.has_cut
            && (self.answers == Some(false) || self.back.is_some_and(|at| now < at + GRACE))
    }

    /// Takes how many of its `size` hosts are silent, and how many are not judged yet.
    fn count(&mut self, size: usize, silent: usize, pending: usize) {
        self.has_cut = 2 * silent >= size;
        if self.is_first && 2 * (silent + pending) < size {
            self.back = None;
        }
    }

    /// Returns whether a new return counts.
    fn conclude(&mut self) -> bool {
        self.has_cut && std::mem::replace(&mut self.returned, self.back) != self.back
    }
}

impl ParentReturns {
    /// Reads the verdicts at `now`. Returns the last return of an ancestor of each class.
    pub fn follow(&mut self, overview: &Overview<'_>, now: Moment) -> Arc<[Option<Moment>]> {
        let mut has_changed = !Arc::ptr_eq(&self.fleet, &overview.fleet);
        if has_changed {
            self.follow_fleet(&overview.fleet);
        }
        for (&index, parent) in &mut self.parents {
            parent.follow(overview.verdict(index));
        }
        // Rules wait for this long after a verdict.
        if now >= self.counted + MARGIN / 2 && self.parents.values().any(|one| one.may_cut(now)) {
            self.counted = now;
            self.find_cuts(overview, now);
        }
        for parent in self.parents.values_mut() {
            has_changed |= parent.conclude();
        }
        if has_changed {
            let mut known = HashMap::new();
            let returns = classes(&self.fleet).map(|class| self.last_return(class, &mut known));
            self.by_class = returns.collect();
        }
        self.by_class.clone()
    }

    fn find_cuts(&mut self, overview: &Overview<'_>, now: Moment) {
        let hosts = overview.other_than_up();
        let count = |states: &[State]| {
            let is_counted = |&host: &TargetIndex| states.contains(&overview.verdict(host).state());
            count_by_parent(&self.fleet, hosts.iter().copied().filter(is_counted))
        };
        let silent = count(&[State::Critical, State::Dead, State::Unknown]);
        let pending = count(&[State::Pending]);
        for (index, parent) in &mut self.parents {
            if parent.may_cut(now) {
                parent.count(self.sizes[index], silent[index], pending[index]);
            }
        }
    }

    fn follow_fleet(&mut self, fleet: &Arc<Fleet>) {
        let old = std::mem::replace(&mut self.fleet, fleet.clone());
        let by_key: HashMap<_, _> = self
            .parents
            .drain()
            .filter_map(|(index, parent)| Some((old.key_of(old.target(index)?), parent)))
            .collect();
        for &index in classes(fleet).flat_map(|class| fleet.parents(class)).flatten() {
            let known = fleet.target(index).and_then(|target| by_key.get(&fleet.key_of(target)));
            self.parents.insert(index, known.copied().unwrap_or_default());
        }
        if !self.parents.is_empty() {
            self.sizes = count_by_parent(fleet, fleet.iter().map(|(index, _)| index));
        }
    }

    /// `known` caches the results, because redundant uplinks lead to the same ancestors.
    fn last_return(
        &self,
        class: ClassIndex,
        known: &mut HashMap<usize, Option<Moment>>,
    ) -> Option<Moment> {
        if let Some(&last) = known.get(&class.get()) {
            return last;
        }
        known.insert(class.get(), None);
        let mut last = None;
        for &parent in self.fleet.parents(class).iter().flatten() {
            let above =
                self.fleet.target(parent).and_then(|target| self.last_return(target.class, known));
            last = last.max(above).max(self.parents[&parent].returned);
        }
        known.insert(class.get(), last);
        last
    }
}

fn classes(fleet: &Fleet) -> impl Iterator<Item = ClassIndex> {
    (0..fleet.classes.len()).map(|class| ClassIndex(class as u16))
}

/// Returns how many of these hosts name each parent.
fn count_by_parent(
    fleet: &Fleet,
    hosts: impl Iterator<Item = TargetIndex>,
) -> HashMap<TargetIndex, usize> {
    let mut by_class = vec![0; fleet.classes.len()];
    for host in hosts.filter_map(|index| fleet.target(index)) {
        by_class[host.class.get()] += 1;
    }
    let mut counts = HashMap::new();
    for (class, count) in classes(fleet).zip(by_class) {
        for &parent in fleet.parents(class).iter().flatten() {
            *counts.entry(parent).or_default() += count;
        }
    }
    counts
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use heartprobe_verdicts::cause::Cause;

    use super::*;

    /// Returns after which of these states a new return counts. `!` marks silent hosts.
    fn returns(states: &str, step: Duration) -> Vec<usize> {
        let mut parent = Parent::default();
        let mut now = Moment(0);
        let mut found = Vec::new();
        for (position, name) in states.split(' ').enumerate() {
            now = now + step;
            let state = State::from_name(name.trim_end_matches('!')).unwrap();
            parent.follow(Verdict::new(state, &Cause::Answers, now));
            if parent.may_cut(now) {
                parent.count(1, name.ends_with('!').into(), 0);
            }
            if parent.conclude() && parent.returned.is_some_and(|at| now < at + GRACE) {
                found.push(position);
            }
        }
        found
    }

    #[test]
    fn return_counts_only_if_the_hosts_were_silent_too() {
        for (states, expected) in [
            ("pending up overloaded up! zombie up", &[][..]),
            ("up critical! dead! dead!", &[]),
            ("up critical up critical up", &[]),
            ("up critical! up critical up", &[2]),
            ("dead! pending up unknown! overloaded up", &[2, 4]),
            ("pending up!", &[1]),
        ] {
            assert_eq!(returns(states, 2 * GRACE), expected, "{states}");
        }
    }

    #[test]
    fn first_answer_is_no_return_once_most_hosts_have_answered() {
        assert_eq!(returns("up up!", GRACE / 2), [0; 0]);
    }

    #[test]
    fn second_reboot_prolongs_the_wait_once() {
        assert_eq!(returns("dead! up critical! dead!", GRACE / 2), [1, 2]);
    }

    #[test]
    fn one_reboot_does_not_make_ignored_pings_count() {
        assert_eq!(returns("dead! up critical up critical up", GRACE / 2), [1]);
    }
}
