//! Saves the verdicts on targets and services that are not up, so that they outlive a restart: their alerts go on, in place of
//! ending and firing again.

mod names;

use std::{
    collections::{HashMap, HashSet},
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use heartprobe_fleet::{Fleet, ServiceId, TargetId};
use heartprobe_history as history;
use heartprobe_history::PastEvent;
use heartprobe_live::{
    events::Subject,
    exposition::Exporter,
    mass_failures::MassFailure,
    snapshot::{Live, Snapshot},
    verdicts::Verdict,
};
use heartprobe_os::clock;
use heartprobe_rows::{Observed, marks::union};
use heartprobe_storage::{
    disk,
    file::{ReadError, SavedFile},
};
use heartprobe_time::Moment;
use heartprobe_verdicts::{cause::Cause, verdict::State};
use probe_common::index::TargetIndex;
use serde::{Deserialize, Serialize, Serializer};

use self::names::MatchedName;
use super::{SavedState, by_this_clock};

pub(super) const FILE: SavedFile = SavedFile {
    name: "verdicts.json.gz",
    content: "verdicts",
    loss: "all targets are pending until they are judged again",
    // It also changes if a cause gets another number.
    format: 1,
    most_bytes: 256 << 20,
};

/// Older files are ignored, because their verdicts may no longer be true.
const MAX_AGE: Duration = Duration::from_hours(1);

/// The verdicts of an earlier run.
#[derive(Serialize, Deserialize)]
pub struct SavedVerdicts<T = Vec<SavedTarget>> {
    format: u32,
    /// When they were saved, ns since the Unix epoch.
    pub(super) time: u64,
    /// The offset from the monotonic clock to the wall clock, see [`clock::offset`].
    offset: u64,
    targets: T,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    mass_failures: Vec<MassFailure>,
}

/// A target that is not up, or has such a service.
#[derive(Clone, Serialize, Deserialize)]
pub struct SavedTarget {
    #[serde(flatten)]
    id: TargetId,
    verdict: Verdict,
    /// By name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    services: Vec<(String, Verdict)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    matched: Option<MatchedName>,
}

/// A list whose items are made while it is written, so that a dead site takes little memory.
struct LazyList<F>(F);

impl<F: Fn() -> I, I: Iterator<Item = SavedTarget>> Serialize for LazyList<F> {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.collect_seq(self.0())
    }
}

impl SavedVerdicts {
    /// Reads what an earlier run has saved in `folder`, if that is not too long ago. A file that cannot be used is set aside.
    pub(super) fn read(folder: &Path) -> Option<Self> {
        let saved = FILE.read(folder, |content| Self::parse(&content))?;
        // The clock may have been set back.
        let age = Duration::from_nanos(clock::realtime().abs_diff(saved.time));
        if age >= MAX_AGE {
            tracing::info!(
                "the verdicts of the last run are too old: all targets are pending until they are judged again"
            );
            return None;
        }
        Some(saved)
    }

    /// Corrects the verdicts that changed after they were saved. A monitor that was killed could not save them again, but its
    /// history has every change.
    pub(super) async fn add_history(&mut self, folder: PathBuf) {
        let time = self.time / 1_000_000..u64::MAX;
        let find = move || history::find(&folder, u64::MAX, time, usize::MAX, |_| true);

        // If it cannot be read, hosts that recovered keep their verdicts until they answer again.
        if let Ok(changes) = disk::with_timeout(find).await {
            self.forget_changed(&changes.events);
            self.add_dead_services(&changes.events);
        }
    }

    /// Takes the changes since the verdicts were saved, newest first.
    fn forget_changed(&mut self, changes: &[PastEvent]) {
        let newest: HashMap<_, _> =
            changes.iter().rev().map(|change| (change.subject(), change.to)).collect();
        let has_changed = |subject: Subject, verdict: Verdict| {
            let to = newest.get(&subject);
            to.is_some_and(|&to| to != Some(verdict.state()))
        };
        for SavedTarget { id, verdict, services, .. } in &mut self.targets {
            if has_changed(Subject::Target(id.clone()), *verdict) {
                *verdict = Verdict::default();
            }
            services.retain(|(service, verdict)| {
                let id = ServiceId { target: id.clone(), service: (**service).into() };
                !has_changed(Subject::Service(id), *verdict)
            });
        }
    }

    /// Adds the services that have died since. Their saved sessions would make them `up` again,
    /// and return their hosts to the load balancer.
    fn add_dead_services(&mut self, changes: &[PastEvent]) {
        let mut seen = HashSet::new();
        let newest = changes.iter().filter(|change| seen.insert(change.subject()));
        let mut positions: HashMap<_, _> =
            self.targets.iter().map(|target| target.id.clone()).zip(0..).collect();
        for change in newest.filter(|change| change.to == Some(State::Dead)) {
            let Subject::Service(ServiceId { target: id, service }) = change.subject() else {
                continue;
            };
            let position = *positions.entry(id.clone()).or_insert_with(|| {
                self.targets.push(SavedTarget {
                    id,
                    verdict: Verdict::default(),
                    services: Vec::new(),
                    matched: None,
                });
                self.targets.len() - 1
            });
            let services = &mut self.targets[position].services;
            if services.iter().all(|(name, _)| **name != *service) {
                let since = change.time.saturating_mul(1_000_000).saturating_sub(self.offset);
                let dead = Verdict::new(State::Dead, &Cause::SessionEnded, Moment(since));
                services.push((service.to_string(), dead));
            }
        }
    }

    /// Reads the content of an unpacked file.
    pub fn parse(text: &[u8]) -> Result<Self, ReadError> {
        FILE.parse_json(text, |saved: &Self| saved.format)
    }

    /// Returns the current verdicts.
    fn current(snapshot: &Snapshot<'_>, observed: &Observed) -> impl Iterator<Item = SavedTarget> {
        let fleet = &snapshot.fleet;
        let not_up = snapshot.live.published.verdicts.other_than_up(fleet.targets.len());
        let verdicts = &snapshot.live.published.service_verdicts;
        let down = verdicts.services_other_than_up(fleet.services.len()).into_iter();
        let down = down.filter(|&service| is_down(verdicts.get(service)));
        let hosts: Vec<_> =
            down.filter_map(|service| Some(fleet.service(service)?.target)).collect();
        union(&[&not_up, &hosts]).into_iter().filter_map(move |index| {
            let target = fleet.target(index)?;
            let services = fleet.services_of(index).filter_map(|(service, known)| {
                let verdict = snapshot.service_verdict(service);
                is_down(verdict).then(|| (known.name.to_string(), verdict))
            });
            let services: Vec<_> = services.collect();
            let verdict = snapshot.verdict(index);
            (is_down(verdict) || !services.is_empty()).then(|| SavedTarget {
                id: fleet.id_of(target),
                matched: MatchedName::of(observed, fleet, index),
                verdict,
                services,
            })
        })
    }

    /// Saves the current verdicts in `folder`, with the `earlier` verdicts of targets whose discovery source is still unread.
    pub fn save(
        exporter: &Exporter,
        earlier: Option<&SavedState>,
        folder: &Path,
    ) -> io::Result<()> {
        let snapshot = exporter.live.snapshot();
        let earlier = earlier.and_then(|earlier| earlier.verdicts.as_ref());
        let saved = SavedVerdicts {
            format: FILE.format,
            time: clock::realtime(),
            offset: clock::offset(),
            targets: LazyList(|| {
                let missing = earlier.iter().flat_map(|saved| saved.missing_in(&snapshot.fleet));
                Self::current(&snapshot, &exporter.live.observed).chain(missing)
            }),
            mass_failures: snapshot.mass_failures().to_vec(),
        };
        // All verdicts are read first. While a disk stalls, a target's number could be reused.
        FILE.replace_json(folder, &saved)
    }

    /// Returns the saved targets that `fleet` lacks while their discovery source is unread, with times converted to this run's
    /// clock.
    fn missing_in(&self, fleet: &Fleet) -> impl Iterator<Item = SavedTarget> {
        let convert = by_this_clock(self.time, self.offset);
        let is_missing = |target: &&SavedTarget| {
            fleet.is_incomplete(&target.id.group) && fleet.find(&target.id).is_none()
        };
        self.targets.iter().filter(is_missing).map(move |target| {
            let mut target = target.clone();
            let services = target.services.iter_mut().map(|(_, verdict)| verdict);
            for verdict in services.chain([&mut target.verdict]) {
                *verdict = verdict.at(convert(verdict.since()));
            }
            target
        })
    }

    /// Continues the mass failures. To be called before the first fleet is probed.
    pub fn restore_mass_failures(&self, live: &Live) {
        let convert = by_this_clock(self.time, self.offset);
        let failures = self
            .mass_failures
            .iter()
            .map(|failure| MassFailure { since: convert(failure.since), ..failure.clone() });
        live.published.mass_failures.store(Arc::new(failures.collect()));
    }

    /// Gives the wanted targets and their services their verdicts. To be called before they are probed.
    pub fn restore(&self, live: &Live, fleet: &Fleet, is_wanted: &dyn Fn(TargetIndex) -> bool) {
        let convert = by_this_clock(self.time, self.offset);
        // After the clock was set back, the beginning can seem to be in the future. It was before this run.
        let started =
            clock::monotonic().saturating_sub(live.observed.probers.age().as_nanos() as u64);
        let moved = |verdict: Verdict| verdict.at(convert(verdict.since()).min(started));
        let mut count = 0;
        for SavedTarget { id, verdict, services, matched } in &self.targets {
            let Some(index) = fleet.find(id) else {
                continue;
            };
            if !fleet.judges(index) || !is_wanted(index) {
                continue;
            }
            count += 1;
            if let Some(matched) = matched {
                matched.restore(&live.observed, fleet, index);
            }
            if is_down(*verdict) {
                live.published.verdicts.set(index, moved(*verdict));
            }
            for (service, known) in fleet.services_of(index) {
                let verdict = services.iter().find(|(name, _)| **name == *known.name);
                if let Some(&(_, verdict)) = verdict {
                    live.published.service_verdicts.set(service, moved(verdict));
                    if verdict.state() == State::Dead {
                        // Only a beat changes that, however long ago the last one was.
                        live.observed.sessions.set_state(service, State::Dead);
                    }
                }
            }
        }
        if count > 0 {
            tracing::info!(targets = count, "{count} targets keep their verdicts of the last run");
        }
    }
}

/// Returns whether such a verdict is worth keeping: all others are found again with the first answer.
fn is_down(verdict: Verdict) -> bool {
    match verdict.state() {
        State::Up | State::Pending => false,
        // A death that waits for the end of a mass failure.
        State::Unknown => matches!(verdict.bare_cause(), Cause::MassFailure(_)),
        _ => true,
    }
}
