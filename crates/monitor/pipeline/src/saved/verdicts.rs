//! Saves the verdicts on targets and services that are not up, so that they outlive a restart: their alerts go on, in place of
//! ending and firing again.

mod names;
pub mod removed;

use std::{collections::HashMap, io, path::Path, sync::Arc, time::Duration};

use heartprobe_fleet::{Fleet, ServiceId, TargetId};
use heartprobe_live::{
    events::Subject,
    exposition::Exporter,
    mass_failures::MassFailure,
    snapshot::{Live, Snapshot},
    verdicts::Verdict,
};
use heartprobe_os::clock;
use heartprobe_rows::{Observed, marks::union};
use heartprobe_storage::file::{ReadError, SavedFile};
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
    pub(super) offset: u64,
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
    /// Its shortest round-trip time, ns. Without it, a slow host would pass for a distant one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    distance: Option<u64>,
}

impl SavedTarget {
    /// Returns the current verdicts of a target; `None` if nothing is down.
    fn of(snapshot: &Snapshot<'_>, observed: &Observed, index: TargetIndex) -> Option<Self> {
        let fleet = &snapshot.fleet;
        let target = fleet.target(index)?;
        let services = fleet.services_of(index).filter_map(|(service, known)| {
            let verdict = snapshot.service_verdict(service);
            is_down(verdict).then(|| (known.name.to_string(), verdict))
        });
        let services: Vec<_> = services.collect();
        let verdict = snapshot.verdict(index);
        let answers = verdict.state() != State::Dead;
        (is_down(verdict) || !services.is_empty()).then(|| Self {
            id: fleet.id_of(target),
            matched: MatchedName::of(observed, fleet, index),
            distance: if answers { observed.distances.shortest(index) } else { None },
            verdict,
            services,
        })
    }

    /// Gives them to a target that is not probed yet. `moved` converts their times.
    fn restore(
        &self,
        live: &Live,
        fleet: &Fleet,
        index: TargetIndex,
        moved: impl Fn(Verdict) -> Verdict,
    ) {
        let Self { verdict, services, matched, distance, .. } = self;
        if let Some(matched) = matched {
            matched.restore(&live.observed, fleet, index);
        }
        if let Some(target) = fleet.target(index)
            && let Some(distance) = distance.or_else(|| implied_distance(*verdict))
        {
            live.observed.distances.note(index, fleet.class_of(target), distance);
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

    /// Takes verdicts that are newer than the saved ones.
    pub(super) fn update(&mut self, verdicts: HashMap<Subject, Verdict>) {
        if verdicts.is_empty() {
            return;
        }
        let mut positions: HashMap<_, _> =
            self.targets.iter().map(|target| target.id.clone()).zip(0..).collect();
        for (subject, verdict) in verdicts {
            let (id, service) = match subject {
                Subject::Target(id) => (id, None),
                Subject::Service(ServiceId { target, service }) => (target, Some(service)),
            };
            if !is_down(verdict) && !positions.contains_key(&id) {
                continue;
            }
            let position = *positions.entry(id.clone()).or_insert_with(|| {
                self.targets.push(SavedTarget {
                    id,
                    verdict: Verdict::default(),
                    services: Vec::new(),
                    matched: None,
                    distance: None,
                });
                self.targets.len() - 1
            });
            let target = &mut self.targets[position];
            let Some(service) = service else {
                target.verdict = verdict;
                continue;
            };
            target.services.retain(|(name, _)| **name != *service);
            if is_down(verdict) {
                target.services.push((service.to_string(), verdict));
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
        let hosts = union(&[&not_up, &hosts]).into_iter();
        hosts.filter_map(move |index| SavedTarget::of(snapshot, observed, index))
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
        for target in &self.targets {
            let Some(index) = fleet.find(&target.id) else {
                continue;
            };
            if !fleet.judges(index) || !is_wanted(index) {
                continue;
            }
            count += 1;
            target.restore(live, fleet, index, moved);
        }
        if count > 0 {
            tracing::info!(targets = count, "{count} targets keep their verdicts of the last run");
        }
    }
}

/// Returns a distance, ns, by which a late reply stays late and the host's usual ones are not:
/// those took less than half as long, and a reply is late from twice the distance.
fn implied_distance(verdict: Verdict) -> Option<u64> {
    match verdict.bare_cause() {
        Cause::Late(millis) => Some(u64::from(millis) * 1_000_000 / 3),
        _ => None,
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
