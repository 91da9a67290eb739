//! Which hosts the maintenance of a parent covers.
//!
//! A parent in a timed window has *cut off* its hosts while it is down and most of them are silent.
//! If most of them answer, the parent only ignores pings, and a silent host has died by itself.
//!
//! The cover outlasts the cut by [`GRACE`], because a switch can answer before it forwards, and its
//! hosts return one by one.
//!
//! That majority leaves out the hosts that have another working parent, have a window of their own,
//! or have long been silent. If a host died while its parent only ignored pings, a later reboot of
//! the parent can close its page. The host pages again afterwards.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, SystemTime},
};

use arc_swap::ArcSwap;
use heartprobe_fleet::ParentState;
use heartprobe_time::Moment;
use heartprobe_verdicts::verdict::State;
use probe_common::index::{ClassIndex, TargetIndex};

use crate::{maintenance::window_of_host, overview::Overview, verdicts::Verdict};

/// For how long a window still covers hosts after their parent has returned.
pub const GRACE: Duration = Duration::from_mins(1);

#[derive(Clone, Copy, Debug)]
struct Cut {
    last_seen: Moment,
    /// When it first ended. A switch may reboot twice.
    first_end: Option<Moment>,
    is_over: bool,
}

impl Cut {
    /// A host that was dead before the cut keeps its incident.
    fn explains(self, verdict: Verdict) -> bool {
        let is_new = verdict.since() >= self.first_end.unwrap_or(self.last_seen);
        match verdict.state() {
            State::Unknown => true,
            State::Dead => is_new,
            _ => is_new && self.is_over,
        }
    }
}

#[derive(Debug, Default)]
struct Cuts {
    /// By the keys of their parents.
    recent: BTreeMap<u64, Cut>,
    detection: Duration,
}

/// The recent cuts. The thread of incidents updates this board.
#[derive(Debug, Default)]
pub struct CutBoard(ArcSwap<Cuts>);

impl CutBoard {
    /// Takes the parents that returned just before this run, each with its key and that time.
    pub fn restore(&self, returns: impl Iterator<Item = (u64, Moment)>) {
        let cut = |at| Cut { last_seen: at, first_end: Some(at), is_over: true };
        let recent = returns.map(|(key, at)| (key, cut(at))).collect();
        self.0.store(Cuts { recent, ..Cuts::default() }.into());
    }

    /// Follows the verdicts at `now`. Returns whether a cover has begun, changed or ended.
    pub fn update(&self, overview: &Overview<'_>, now: Moment) -> bool {
        let before = self.0.load();
        let fleet = &overview.fleet;
        let mut cuts = before.recent.clone();
        cuts.retain(|_, cut| now < cut.last_seen + GRACE);
        for cut in cuts.values_mut() {
            cut.is_over = true;
        }
        let has_ended = cuts.len() < before.recent.len();
        let (parents, detection) = cutting_parents(overview);
        for parent in parents.into_iter().filter_map(|parent| fleet.target(parent)) {
            let key = fleet.key_of(parent);
            let cut = Cut {
                last_seen: now,
                first_end: cuts.get(&key).and_then(|cut| cut.first_end),
                is_over: false,
            };
            cuts.insert(key, cut);
        }
        for cut in cuts.values_mut().filter(|cut| cut.is_over) {
            cut.first_end.get_or_insert(cut.last_seen);
        }
        let was_over = |key| before.recent.get(key).map(|cut| cut.is_over);
        let has_changed = cuts.iter().any(|(key, cut)| was_over(key) != Some(cut.is_over));
        self.0.store(Cuts { recent: cuts, detection }.into());
        has_ended || has_changed
    }
}

/// The parents whose windows cover hosts in one overview.
#[derive(Debug)]
pub struct ParentWindows {
    cuts: BTreeMap<TargetIndex, Cut>,
    /// How long the slowest hosts behind a parent that is down as planned take to show a cut.
    pub detection: Duration,
}

impl ParentWindows {
    /// Reads the [`CutBoard`].
    pub fn of(overview: &Overview<'_>) -> Self {
        let cuts = overview.own.live.extensions.board::<CutBoard>().0.load_full();
        let found = cuts.recent.iter().filter_map(|(&key, &cut)| {
            let parent = overview.fleet.find_key(key)?;
            has_timed_window(overview, parent).then_some((parent, cut))
        });
        Self { cuts: found.collect(), detection: cuts.detection }
    }

    /// Returns whether work on its parents explains the verdict on a host.
    pub fn cover(&self, overview: &Overview<'_>, host: TargetIndex) -> bool {
        !self.cuts.is_empty() && self.explain(overview, host, overview.verdict(host))
    }

    fn explain(&self, overview: &Overview<'_>, host: TargetIndex, verdict: Verdict) -> bool {
        let fleet = &overview.fleet;
        let parents = fleet.target(host).map_or(&[][..], |target| fleet.parents(target.class));
        let explains = |parent| {
            self.cuts.get(&parent).is_some_and(|cut| cut.explains(verdict))
                || self.explain(overview, parent, verdict)
                    && (overview.verdict(parent).state() != State::Dead
                        || self.cover(overview, parent))
        };
        !parents.is_empty() && parents.iter().all(|parent| parent.is_some_and(explains))
    }
}

/// A parent that is known dead may stay so for months, so it covers no host.
pub fn has_timed_window(overview: &Overview<'_>, parent: TargetIndex) -> bool {
    let window = overview.maintenance.get(&parent);
    window.is_some_and(|window| !window.is_until_up())
}

/// Returns whether a parent is down during a timed window of its own.
fn is_down_as_planned(overview: &Overview<'_>, parent: TargetIndex) -> bool {
    (overview.parent_state(parent) == ParentState::Down || overview.is_behind_dead_parent(parent))
        && has_timed_window(overview, parent)
}

/// Returns whether each path to a class leads through a parent that is down as planned.
pub fn is_cut_off_as_planned(overview: &Overview<'_>, class: ClassIndex) -> bool {
    let state = |parent| match overview.parent_state(parent) {
        _ if is_down_as_planned(overview, parent) => ParentState::Down,
        ParentState::Unknown => ParentState::Unknown,
        _ => ParentState::Alive,
    };
    overview.fleet.cut_off_by(class, &state).is_some()
}

/// Returns whether each path to a class leads through a parent that has stopped answering during a
/// timed window of its own, although it may not be `dead` yet.
pub fn may_be_cut_off_as_planned(overview: &Overview<'_>, class: ClassIndex) -> bool {
    let state = |parent| match overview.verdict(parent).state() {
        State::Critical | State::Dead if has_timed_window(overview, parent) => ParentState::Down,
        State::Critical | State::Unknown => ParentState::Unknown,
        _ => ParentState::Alive,
    };
    !overview.maintenance.is_empty() && overview.fleet.cut_off_by(class, &state).is_some()
}

/// The verdicts on the hosts behind a parent.
#[derive(Clone, Default)]
struct Tally {
    silent: Vec<(Moment, TargetIndex)>,
    others: usize,
}

impl Tally {
    /// Returns whether more hosts fell silent together than still answer. If another host has fallen
    /// silent since, they count only if they stopped answering after the window `began`. Otherwise
    /// unused addresses would hide each death behind a parent that ignores pings.
    fn has_silent_majority(mut self, overview: &Overview<'_>, began: SystemTime) -> bool {
        let times = self.silent.iter().map(|&(since, _)| since);
        let last = times.clone().max();
        if self.others == 0 || times.filter(|&at| Some(at + GRACE) >= last).count() > self.others {
            return true;
        }
        self.silent.retain(|&(since, host)| {
            overview.time(since) >= began
                && overview
                    .reading(host)
                    .is_none_or(|reading| !reading.class.pinged || reading.pongs() > 0)
        });
        self.silent.sort_unstable();
        let mut majorities = self.silent.windows(self.others + 1);
        majorities.any(|hosts| hosts[0].0 + GRACE >= hosts[self.others].0)
    }
}

/// Returns the parents that have cut off their hosts, and [`ParentWindows::detection`].
fn cutting_parents(overview: &Overview<'_>) -> (Vec<TargetIndex>, Duration) {
    let fleet = &overview.fleet;
    let mut known = BTreeMap::new();
    let mut detection = Duration::ZERO;
    let blocked: Vec<_> = (0..fleet.classes.len())
        .take_while(|_| !overview.maintenance.is_empty())
        .map(|class| blockers(overview, ClassIndex(class as u16), &mut known))
        .collect();
    if blocked.iter().all(BTreeSet::is_empty) {
        return (Vec::new(), detection);
    }
    let mut by_class = vec![Tally::default(); blocked.len()];
    for (host, target) in fleet.iter().filter(|(_, target)| !blocked[target.class.get()].is_empty())
    {
        let tally = &mut by_class[target.class.get()];
        let verdict = overview.verdict(host);
        match verdict.state() {
            // A host is dead only if it was silent while its parent answered.
            State::Dead => {}
            // Its own window explains its silence.
            State::Critical | State::Unknown
                if window_of_host(&overview.maintenance, host).is_some() => {}
            State::Critical | State::Unknown => tally.silent.push((verdict.since(), host)),
            _ => tally.others += usize::from(fleet.judges(host)),
        }
    }
    let mut by_parent = BTreeMap::<_, Tally>::new();
    for ((parents, of_class), class) in blocked.iter().zip(by_class).zip(&fleet.classes) {
        for &parent in parents {
            let tally = by_parent.entry(parent).or_default();
            tally.silent.extend(&of_class.silent);
            tally.others += of_class.others;
            let pings = u32::from(class.policy.critical_after).max(2);
            detection = detection.max(class.time_to_miss(pings));
        }
    }
    let cutting = by_parent.into_iter().filter_map(|(parent, tally)| {
        let began = overview.maintenance.get(&parent)?.since;
        tally.has_silent_majority(overview, began).then_some(parent)
    });
    (cutting.collect(), detection)
}

/// Returns the ancestors of a class that are down as planned, unless a path leads around them.
/// Hosts with a second uplink say nothing about the first. `known` caches the results.
fn blockers(
    overview: &Overview<'_>,
    class: ClassIndex,
    known: &mut BTreeMap<usize, BTreeSet<TargetIndex>>,
) -> BTreeSet<TargetIndex> {
    let fleet = &overview.fleet;
    let mut all = BTreeSet::new();
    for &parent in fleet.parents(class) {
        let Some(above) = parent.and_then(|parent| Some(fleet.target(parent)?.class)) else {
            return BTreeSet::new();
        };
        if !known.contains_key(&above.get()) {
            let found = blockers(overview, above, known);
            known.insert(above.get(), found);
        }
        let further = &known[&above.get()];
        if parent.is_some_and(|parent| overview.verdict(parent).state().is_up()) {
            return further.clone();
        }
        let parent = parent.filter(|&parent| is_down_as_planned(overview, parent));
        if parent.is_none() && further.is_empty() {
            return BTreeSet::new();
        }
        all.extend(parent.iter().chain(further));
    }
    all
}

#[cfg(test)]
mod tests;
