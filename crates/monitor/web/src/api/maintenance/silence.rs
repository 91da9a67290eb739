//! The silence of an incident: a request with both `incident` and `until_up`.

use std::time::{Duration, SystemTime};

use heartprobe_incident_types::Incident;
use heartprobe_live::{
    incidents::{Incidents, report::SilenceReport},
    maintenance::MaintenanceWindow,
    snapshot::Live,
};

use super::{error::RequestError, request::new_id};

/// How long an answer waits for the tracker, which usually needs a fifth of a second.
const TRACKER_WAIT: Duration = Duration::from_secs(2);

/// Returns the entry that silences an incident.
pub(super) fn entry(
    id: &str,
    reason: &str,
    live: &Live,
    now: SystemTime,
) -> Result<MaintenanceWindow, RequestError> {
    let incidents = live.incidents.current();
    let incident =
        incidents.find(id).ok_or_else(|| RequestError::UnknownIncident(id.to_owned()))?;
    let has_ended = incident.headline.ended.is_some();
    if incident.recovered.is_some() && incident.withdrawn == 0 && incident.successors.is_empty() {
        return Err(RequestError::Recovered(id.to_owned()));
    }
    let silences = live.maintenance.silences();
    let earlier = silences.iter().find(|entry| entry.silenced_incident() == Some(id));
    match earlier {
        Some(earlier) if !has_ended => {
            let silence = SilenceReport {
                author: earlier.author.clone(),
                reason: earlier.reason.clone(),
                since: String::new(),
                until: None,
            };
            Err(RequestError::AlreadySilenced(id.to_owned(), silence.to_string()))
        }
        None if incident.is_muted() => Err(RequestError::SilenceEnded(id.to_owned())),
        _ if has_ended => Err(RequestError::UnknownIncident(id.to_owned())),
        _ => Ok(MaintenanceWindow::silence(new_id()?, id, reason.to_owned(), now)),
    }
}

/// Returns the silences, apart from those whose incident has ended, as [`with_hosts`] does.
pub(super) fn all(live: &Live) -> Vec<MaintenanceWindow> {
    let incidents = live.incidents.current();
    let mut silences = live.maintenance.silences();
    silences.retain(|entry| {
        incident_of(entry, &incidents).is_none_or(|incident| incident.headline.ended.is_none())
    });
    silences.iter().map(|entry| with_hosts(entry, &incidents)).collect()
}

/// Returns a copy of an entry for readers. That of a silence lists the present hosts of its
/// incident.
pub(super) fn with_hosts(entry: &MaintenanceWindow, incidents: &Incidents) -> MaintenanceWindow {
    let mut copy = entry.clone();
    if let Some(incident) = entry.silenced_incident().and_then(|id| incidents.find(id))
        && let Some(list) = &mut copy.list
    {
        list.keys = incident.keys.to_vec();
        list.keys.sort_unstable();
    }
    copy
}

/// Returns whether a window from [`with_hosts`] is a silence. Any other list has numbered parts.
pub(super) fn is_one(window: &MaintenanceWindow) -> bool {
    window.incident().is_some() && window.id == window.series()
}

/// Adds the other silences of the same incidents, which operators have added at the same moment.
pub(super) fn with_duplicates<'a>(
    mut chosen: Vec<&'a MaintenanceWindow>,
    all: &'a [MaintenanceWindow],
) -> Vec<&'a MaintenanceWindow> {
    for other in all.iter().filter(|window| is_one(window)) {
        let is_twin = |one: &&MaintenanceWindow| is_one(one) && one.incident() == other.incident();
        if chosen.iter().any(is_twin) && !chosen.contains(&other) {
            chosen.push(other);
        }
    }
    chosen
}

/// Returns the incident for which a window or a silence was added.
pub(super) fn incident_of<'a>(
    window: &MaintenanceWindow,
    incidents: &'a Incidents,
) -> Option<&'a Incident> {
    Some(incidents.find(window.incident()?)?)
}

/// Waits until the open incidents show which of them are silenced, so that the next request sees
/// it.
pub(super) async fn await_tracker(live: &Live) {
    let silences = live.maintenance.silences();
    let is_current = |incident: &Incident| {
        let id = Some(&*incident.headline.id);
        silences.iter().any(|entry| entry.silenced_incident() == id)
            == incident.silenced().is_some()
    };
    let mut incidents = live.incidents.follow();
    let shown = incidents.wait_for(|all| all.open.iter().all(|incident| is_current(incident)));
    let _ = tokio::time::timeout(TRACKER_WAIT, shown).await;
}
