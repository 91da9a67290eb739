//! Remembers which hosts have answered, because only their loss is worth a page.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, OnceLock},
};

use heartprobe_fleet::{Fleet, TargetId};
use heartprobe_live::{events::Subject, overview::Overview, snapshot::Live};
use heartprobe_verdicts::verdict::State;
use probe_common::index::TargetIndex;

/// The board with the targets that did not answer when the last run ended.
#[derive(Debug, Default)]
pub struct SilentBefore(OnceLock<Vec<TargetId>>);

impl SilentBefore {
    /// Takes the states at the end of the history.
    pub fn restore(live: &Live, unwell: &HashMap<Subject, State>) {
        let silent = unwell.iter().filter_map(|entry| match entry {
            (Subject::Target(id), State::Unknown | State::Dead) => Some(id.clone()),
            _ => None,
        });
        live.extensions
            .board::<Self>()
            .0
            .get_or_init(|| silent.collect());
    }
}

#[derive(Debug, Default)]
pub struct Answered {
    fleet: Arc<Fleet>,
    /// The hosts without an answer in this run, in ascending order, and whether each one answered
    /// at the end of the last run.
    silent: Vec<(TargetIndex, bool)>,
}

impl Answered {
    /// Follows the fleet, and notes the hosts that answer now.
    pub fn update(&mut self, live: &Live, overview: &Overview<'_>) {
        if !Arc::ptr_eq(&self.fleet, &overview.fleet) {
            self.follow(live, &overview.fleet);
        }
        let is_answer = |state: State| state.is_up() || state == State::Zombie;
        // In a cluster a new host is up until the other monitors know it.
        self.silent.retain(|&(host, _)| {
            !is_answer(overview.verdict(host).state())
                || overview
                    .reading(host)
                    .is_some_and(|own| own.opinion() == State::Pending)
        });
        self.silent.shrink_to_fit();
    }

    fn follow(&mut self, live: &Live, fleet: &Arc<Fleet>) {
        let is_first = self.fleet.groups.is_empty();
        let silent_before = live
            .last_run
            .new_targets
            .get()
            .filter(|_| is_first)
            .map(|new| {
                let board = live.extensions.board::<SilentBefore>();
                let ids = new.iter().chain(board.0.get().into_iter().flatten());
                ids.filter_map(|id| fleet.find(id)).collect::<HashSet<_>>()
            });
        let changed: Vec<_> = fleet.changed_targets(&self.fleet).collect();
        let silent = changed.iter().filter_map(|&index| {
            let target = fleet.target(index)?;
            // Most targets keep their index, which saves the lookup.
            let former = match self.fleet.target(index) {
                Some(old) if (&old.name, old.address) == (&target.name, target.address) => {
                    Some(index)
                }
                _ if is_first => None,
                _ => self.fleet.find_key(fleet.key_of(target)),
            };
            let had_answered = match former {
                Some(former) => self.find(former)?,
                None => silent_before
                    .as_ref()
                    .is_some_and(|silent| !silent.contains(&index)),
            };
            Some((index, had_answered))
        });
        let kept = self.silent.iter().copied();
        let kept = kept.filter(|(host, _)| changed.binary_search(host).is_err());
        self.silent = kept.chain(silent).collect();
        self.silent.sort();
        self.fleet = fleet.clone();
    }

    fn find(&self, host: TargetIndex) -> Option<bool> {
        let at = self.silent.binary_search_by_key(&host, |&(index, _)| index);
        Some(self.silent[at.ok()?].1)
    }

    pub fn in_this_run(&self, host: TargetIndex) -> bool {
        self.find(host).is_none()
    }

    /// Also counts earlier runs, as far as the history or the saved counters tell.
    pub fn ever(&self, overview: &Overview<'_>, host: TargetIndex) -> bool {
        self.find(host).unwrap_or(true) || overview.reading(host).is_some_and(|own| own.pongs() > 0)
    }
}
