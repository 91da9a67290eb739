//! Decides what a start restores where the saved files disagree.
//!
//! A kill leaves them at different ages: the history is complete but for half a second, verdicts
//! are up to a second old, and sessions up to ten. The newest one that knows a fact decides it.

use std::{
    collections::{HashMap, HashSet},
    path::PathBuf,
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Fleet, ServiceId, TargetId};
use heartprobe_history::{self as history, HistoryEnd, PastEvent};
use heartprobe_live::{
    events::Subject,
    mass_failures::ReturningGroups,
    parent_windows::{CutBoard, GRACE},
    snapshot::Live,
    verdicts::Verdict,
};
use heartprobe_os::clock;
use heartprobe_storage::disk;
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::{ClassIndex, ServiceIndex};

use super::{SavedCounters, SavedVerdicts};

/// Verdicts and sessions that were saved within this time of each other are equally old.
const SAME_SAVE: Duration = Duration::from_secs(2);

const MILLISECOND: u64 = 1_000_000;

/// What the last run knew beyond its saved verdicts and sessions.
#[derive(Default)]
pub struct Latest {
    /// The services that have been up since their silences were saved.
    recovered: HashSet<Subject>,
    /// The services that were `unknown` at the end, so that no verdict shows a failure.
    unjudged: HashSet<Subject>,
    /// When hosts returned from death in the last minute, by this run's clock.
    returns: HashMap<TargetId, Moment>,
    /// Whether the verdicts were saved later. On a full disk, they may be all that was.
    are_verdicts_newer: bool,
}

impl Latest {
    /// Reads the `events` that are newer than the other files, and updates the `verdicts`.
    pub async fn read(
        events: PathBuf,
        end: &HistoryEnd,
        verdicts: Option<&mut SavedVerdicts>,
        counters: Option<&SavedCounters>,
    ) -> Self {
        let mut latest = Self::default();
        for (subject, &state) in &end.unwell {
            if state == State::Unknown && matches!(subject, Subject::Service(_)) {
                latest.unjudged.insert(subject.clone());
            }
        }
        if let Some(silences) = counters.and_then(SavedCounters::time_of_silences) {
            let saved = verdicts.as_ref().map(|verdicts| verdicts.time);
            latest.are_verdicts_newer = saved > Some(silences + SAME_SAVE.as_nanos() as u64);
            let is_recovery =
                |event: &PastEvent| event.service.is_some() && event.to == Some(State::Up);
            let recoveries = find(events.clone(), silences, is_recovery).await;
            latest.recovered = recoveries.iter().map(PastEvent::subject).collect();
        }
        let Some(verdicts) = verdicts else {
            return latest;
        };
        let recent = clock::realtime().saturating_sub(nanos(GRACE));
        // A traced path adds an event without a change.
        let is_change = |event: &PastEvent| event.from != event.to;
        let mut changes = find(events, verdicts.time.min(recent), is_change).await;
        for event in &changes {
            if event.time >= recent / MILLISECOND
                && event.from == Some(State::Dead)
                && event.to.is_some_and(State::is_up)
                && let Subject::Target(id) = event.subject()
            {
                let at = moment_of(event, clock::offset()).min(clock::monotonic());
                latest.returns.entry(id).or_insert(at);
            }
        }
        changes.retain(|event| event.time >= verdicts.time / MILLISECOND);
        verdicts.update(newest_verdicts(&changes, verdicts.offset));
        latest
    }

    /// Continues the minute that hosts get after the return of their switch or of their group.
    pub fn restore_returns(&self, live: &Live, fleet: &Fleet, end: &HistoryEnd) {
        let groups = live.extensions.board::<ReturningGroups>();
        groups.0.get_or_init(|| self.returning_groups(fleet, end));
        let classes = (0..fleet.classes.len()).map(|class| ClassIndex(class as u16));
        let parents = classes.flat_map(|class| fleet.parents(class)).flatten();
        let returns = parents.filter_map(|&parent| {
            let parent = fleet.target(parent)?;
            Some((fleet.key_of(parent), *self.returns.get(&fleet.id_of(parent))?))
        });
        live.extensions.board::<CutBoard>().restore(returns);
    }

    /// Returns the groups in which most of the working hosts have only just returned.
    fn returning_groups(&self, fleet: &Fleet, end: &HistoryEnd) -> HashMap<Arc<str>, Moment> {
        if self.returns.is_empty() {
            return HashMap::new();
        }
        let mut sizes = HashMap::<_, usize>::new();
        for (_, host) in fleet.iter() {
            *sizes.entry(&fleet.group_of(host).name).or_default() += 1;
        }
        let mut unwell = HashMap::<_, usize>::new();
        for subject in end.unwell.keys() {
            if let Subject::Target(id) = subject {
                *unwell.entry(&id.group).or_default() += 1;
            }
        }
        let mut returns = HashMap::<_, Vec<_>>::new();
        for (id, &at) in &self.returns {
            returns.entry(&id.group).or_default().push(at);
        }
        let groups = returns.into_iter().filter_map(|(group, times)| {
            let unwell = unwell.get(group).copied().unwrap_or(0);
            let working = sizes.get(group)?.saturating_sub(unwell);
            let first = times.iter().copied().min()?;
            (2 * times.len() > working).then(|| (group.clone(), first))
        });
        groups.collect()
    }

    /// Returns whether a service has reported a failure, which only a heartbeat ends. Its saved
    /// session `is_marked` as failed, or not. Call it after verdicts are restored.
    pub fn has_failed(
        &self,
        live: &Live,
        fleet: &Fleet,
        index: ServiceIndex,
        is_marked: bool,
    ) -> bool {
        let verdict = live.published.service_verdicts.get(index);
        matches!(verdict.bare_cause(), Cause::FailureReported(_))
            || is_marked && subject(fleet, index).is_some_and(|id| self.unjudged.contains(&id))
    }

    /// Returns whether a saved `silence`, in ns, is over. An outdated one would make a healthy
    /// service dead. Call it after verdicts are restored.
    pub fn has_silence_ended(
        &self,
        live: &Live,
        fleet: &Fleet,
        index: ServiceIndex,
        silence: u64,
    ) -> bool {
        let Some(service) = fleet.service(index) else { return false };
        if live.published.service_verdicts.get(index).state() == State::Dead {
            return false;
        }
        self.are_verdicts_newer && silence >= service.policy.timeout
            || subject(fleet, index).is_some_and(|id| self.recovered.contains(&id))
    }
}

/// Returns the wanted events since a time in ns since the epoch, the newest first. If the history
/// cannot be read, the other files count as they are.
async fn find(folder: PathBuf, since: u64, is_wanted: fn(&PastEvent) -> bool) -> Vec<PastEvent> {
    let time = since / MILLISECOND..u64::MAX;
    let find = move || history::find(&folder, u64::MAX, time, usize::MAX, is_wanted);
    disk::with_timeout(find).await.map_or_default(|found| found.events)
}

/// Returns the last verdict on each subject of these events, by a clock with this `offset`.
fn newest_verdicts(events: &[PastEvent], offset: u64) -> HashMap<Subject, Verdict> {
    let mut verdicts = HashMap::new();
    for event in events {
        let since = moment_of(event, offset);
        let state = event.to.unwrap_or_default();
        let verdict = || Verdict::new(state, &Cause::of_facts(&event.facts), since);
        verdicts.entry(event.subject()).or_insert_with(verdict);
    }
    verdicts
}

/// Returns the time of an event by a clock with this `offset`.
const fn moment_of(event: &PastEvent, offset: u64) -> Moment {
    Moment(event.time.saturating_mul(MILLISECOND).saturating_sub(offset))
}

fn subject(fleet: &Fleet, index: ServiceIndex) -> Option<Subject> {
    let service = fleet.service(index)?;
    let target = fleet.id_of(fleet.host_of(service)?);
    Some(Subject::Service(ServiceId { target, service: service.name.clone() }))
}
