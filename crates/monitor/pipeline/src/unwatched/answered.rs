//! Remembers which hosts have answered in this run. They have left the incidents of earlier runs.

use std::sync::Arc;

use heartprobe_fleet::Fleet;
use heartprobe_live::overview::Overview;
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

#[derive(Debug, Default)]
pub struct Answered {
    fleet: Arc<Fleet>,
    /// The hosts without an answer, in ascending order.
    silent: Vec<TargetIndex>,
}

impl Answered {
    /// Follows the fleet, and notes the hosts that answer now.
    pub fn update(&mut self, overview: &Overview<'_>) {
        if !Arc::ptr_eq(&self.fleet, &overview.fleet) {
            self.follow(&overview.fleet);
        }
        let is_answer = |state: State| state.is_up() || state == State::Zombie;
        // In a cluster a new host is up until the other monitors know it.
        self.silent.retain(|&host| {
            !is_answer(overview.verdict(host).state())
                || overview
                    .reading(host)
                    .is_some_and(|own| own.opinion() == State::Pending)
        });
        self.silent.shrink_to_fit();
    }

    fn follow(&mut self, fleet: &Arc<Fleet>) {
        let changed: Vec<_> = fleet.changed_targets(&self.fleet).collect();
        let silent = changed.iter().filter_map(|&index| {
            let target = fleet.target(index)?;
            // Most targets keep their index, which saves the lookup.
            let former = match self.fleet.target(index) {
                Some(old) if (&old.name, old.address) == (&target.name, target.address) => {
                    Some(index)
                }
                _ if self.fleet.groups.is_empty() => None,
                _ => self.fleet.find_key(fleet.key_of(target)),
            };
            former
                .is_none_or(|former| !self.in_this_run(former))
                .then_some(index)
        });
        let kept = self.silent.iter().copied();
        let kept = kept.filter(|host| changed.binary_search(host).is_err());
        self.silent = kept.chain(silent).collect();
        self.silent.sort();
        self.fleet = fleet.clone();
    }

    pub fn in_this_run(&self, host: TargetIndex) -> bool {
        self.silent.binary_search(&host).is_err()
    }
}
