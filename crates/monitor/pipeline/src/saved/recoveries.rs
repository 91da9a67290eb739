//! Finds the services that recovered after their silence was saved. Sessions are saved less often
//! than verdicts and events, and an outdated silence would make a healthy service dead.

use std::{collections::HashSet, path::PathBuf, time::Duration};

use heartprobe_fleet::{Fleet, ServiceId};
use heartprobe_history::{self as history, PastEvent};
use heartprobe_live::{events::Subject, snapshot::Live};
use heartprobe_storage::disk;
use heartprobe_verdicts::verdict::State;
use probe_common::index::ServiceIndex;

/// Verdicts and sessions that were saved within this time of each other are equally old.
const SAME_SAVE: Duration = Duration::from_secs(2);

/// What the last run knew after it had saved the silences.
#[derive(Default)]
pub struct Recoveries {
    /// The services that have been up since, according to the events.
    in_events: HashSet<Subject>,
    /// Whether the verdicts were saved later. On a full disk, they may be all that was.
    are_verdicts_newer: bool,
}

impl Recoveries {
    /// Takes the folder of events, and when silences and verdicts were saved, ns since the epoch.
    pub async fn read(events: PathBuf, silences: u64, verdicts: Option<u64>) -> Self {
        let time = silences / 1_000_000..u64::MAX;
        let is_recovery =
            |event: &PastEvent| event.service.is_some() && event.to == Some(State::Up);
        let find = move || history::find(&events, u64::MAX, time, usize::MAX, is_recovery);
        let found = disk::with_timeout(find).await;
        let events = found.iter().flat_map(|found| &found.events);
        Self {
            in_events: events.map(PastEvent::subject).collect(),
            are_verdicts_newer: verdicts > Some(silences + SAME_SAVE.as_nanos() as u64),
        }
    }

    /// Returns whether a saved `silence`, in ns, is over. Call it after verdicts are restored.
    pub fn have_ended(
        &self,
        live: &Live,
        fleet: &Fleet,
        index: ServiceIndex,
        silence: u64,
    ) -> bool {
        let Some(service) = fleet.service(index) else { return false };
        let Some(target) = fleet.target(service.target) else { return false };
        let is_dead = live.published.service_verdicts.get(index).state() == State::Dead;
        if is_dead {
            return false;
        }
        let id = ServiceId { target: fleet.id_of(target), service: (*service.name).into() };
        self.are_verdicts_newer && silence >= service.policy.timeout
            || self.in_events.contains(&Subject::Service(id))
    }
}
