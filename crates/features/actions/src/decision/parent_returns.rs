//! When each parent last answered again after a silence.
//!
//! The age of a parent's verdict does not tell that. It is also reset when the monitor starts,
//! and whenever a busy switch answers late, which would hold commands back for good.

use std::{collections::HashMap, sync::Arc};

use heartprobe_fleet::Fleet;
use heartprobe_live::{overview::Overview, parent_windows::GRACE, verdicts::Verdict};
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ClassIndex, TargetIndex};

#[derive(Debug, Default)]
pub struct ParentReturns {
    fleet: Arc<Fleet>,
    parents: HashMap<TargetIndex, Parent>,
    by_class: Arc<[Option<Moment>]>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Parent {
    /// `None` before its first verdict.
    answers: Option<bool>,
    returned: Option<Moment>,
}

impl Parent {
    /// Takes a verdict, and returns whether it counts as a return. A first answer does only if the
    /// monitor `may_have_missed` the silence.
    fn follow(&mut self, verdict: Verdict, may_have_missed: impl FnOnce() -> bool) -> bool {
        let answers = match verdict.state() {
            State::Pending => return false,
            State::Up | State::Overloaded | State::Zombie => true,
            State::Critical | State::Dead | State::Unknown => false,
        };
        let before = self.answers.replace(answers);
        let is_back = answers && before.map_or_else(may_have_missed, |answered| !answered);
        // A switch may reboot twice, and hides its hosts again only once it is dead.
        let is_recent = self.returned.is_some_and(|at| verdict.since() < at + GRACE);
        let counts = is_back || is_recent && !answers && before == Some(true);
        if counts {
            self.returned = Some(verdict.since());
        }
        counts
    }
}

impl ParentReturns {
    /// Reads the verdicts on all parents. Returns the last return of an ancestor of each class.
    pub fn follow(&mut self, overview: &Overview<'_>) -> Arc<[Option<Moment>]> {
        let mut has_changed = !Arc::ptr_eq(&self.fleet, &overview.fleet);
        if has_changed {
            self.follow_fleet(&overview.fleet);
        }
        for (index, parent) in &mut self.parents {
            let verdict = overview.verdict(*index);
            // A monitor that starts during a window cannot know whether the parent has just booted.
            has_changed |= parent.follow(verdict, || overview.maintenance.contains_key(index));
        }
        if has_changed {
            let mut known = HashMap::new();
            let returns = classes(&self.fleet).map(|class| self.last_return(class, &mut known));
            self.by_class = returns.collect();
        }
        self.by_class.clone()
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

#[cfg(test)]
mod tests {
    use heartprobe_verdicts::cause::Cause;

    use super::*;

    #[test]
    fn only_an_answer_after_a_silence_is_a_return() {
        for (states, returns) in [
            ("pending up overloaded up zombie up", 0),
            ("up critical dead dead", 0),
            ("up critical up", 1),
            ("dead pending up unknown overloaded up", 2),
        ] {
            let mut parent = Parent::default();
            let mut now = Moment(0);
            let found = states.split(' ').filter(|name| {
                let state = State::from_name(name).unwrap();
                now = now + 2 * GRACE;
                parent.follow(Verdict::new(state, &Cause::Answers, now), || false)
            });
            assert_eq!(found.count(), returns, "{states}");
        }
    }

    #[test]
    fn second_reboot_prolongs_the_wait_once() {
        let mut parent = Parent::default();
        let mut now = Moment(0);
        let counted = [State::Dead, State::Up, State::Critical, State::Dead].map(|state| {
            now = now + GRACE / 2;
            parent.follow(Verdict::new(state, &Cause::Answers, now), || false)
        });
        assert_eq!(counted, [false, true, true, false]);
    }
}
