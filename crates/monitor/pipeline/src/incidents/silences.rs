//! Gives the tracker the silences of operators, and removes those whose incident has ended.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, SystemTime},
};

use heartprobe_incidents::{Incident, Silence};
use heartprobe_live::{
    incidents::report::SilenceReport, maintenance::MaintenanceWindow, snapshot::Live,
};
use probe_common::siphash::identity;

/// How long a silence outlasts its incident. A monitor on which the incident is still open would
/// take an earlier end for the act of an operator, and page.
const KEPT: Duration = Duration::from_mins(1);

/// Returns the silences by the ids of their incidents; `None` while the disk has yet to return
/// them.
pub fn read(live: &Live) -> Option<BTreeMap<String, Silence>> {
    if live.maintenance.is_unread() {
        return None;
    }
    let mut silences = BTreeMap::new();
    for entry in live.maintenance.silences() {
        if let Some(incident) = entry.silenced_incident() {
            silences.entry(incident.to_owned()).or_insert_with(|| Silence {
                author: entry.author.clone(),
                reason: entry.reason.clone(),
                since: heartprobe_time::unix_millis(entry.since),
                until: None,
            });
        }
    }
    Some(silences)
}

/// Ends the silences of ended incidents. If two monitors had each opened an incident for one
/// outage, the silence passes to the one that stays.
pub fn follow_incidents(live: &Live, time: u64) {
    let incidents = live.incidents.current();
    for entry in live.maintenance.silences() {
        let Some(incident) = entry.silenced_incident().and_then(|id| incidents.find(id)) else {
            continue;
        };
        let Some(ended) = incident.headline.ended else {
            continue;
        };
        let successors = incident.successors.iter().filter_map(|next| incidents.find(&next.id));
        for twin in successors.filter(|next| next.headline.is_twin_of(&incident.headline)) {
            let twin = &twin.headline.id;
            // Each monitor derives the same id.
            let id = format!("{:08x}", identity(&format!("{} {twin}", entry.id)) >> 32);
            let silence = MaintenanceWindow::silence(id, twin, entry.reason.clone(), entry.since);
            live.maintenance.add(MaintenanceWindow { author: entry.author.clone(), ..silence });
        }
        if Duration::from_millis(time.abs_diff(ended)) >= KEPT {
            live.maintenance.add(entry.ended_at(SystemTime::now()));
        }
    }
}

/// Logs the silences that have begun or ended since the incidents were last published.
pub fn log_changes<'a>(live: &Live, incidents: impl Iterator<Item = &'a Arc<Incident>>) {
    let published = live.incidents.current();
    for incident in incidents {
        let id = &incident.headline.id;
        if let Some(silence) = &incident.silence
            && published.find(id).is_none_or(|before| before.silence != incident.silence)
        {
            let subject = incident.headline.subject();
            if silence.until.is_some() {
                tracing::info!(incident = %id, "the silence of {subject} has ended");
            } else {
                tracing::info!(incident = %id, "{subject} is {}", SilenceReport::from(silence));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::{incident, sample};

    use super::*;

    #[test]
    fn silence_passes_to_a_twin_but_to_no_other_successor() {
        let live = sample().live;
        let twin = incident("twin");
        let mut relapse = incident("relapse");
        relapse.headline.wave = 1;
        let mut ended = incident("a");
        ended.headline.ended = Some(1_000);
        ended.successors = vec![twin.headline.reference(), relapse.headline.reference()];
        live.incidents.publish(vec![twin.into(), relapse.into()], vec![ended.into()]);
        let reason = "no power".to_owned();
        live.maintenance.add(MaintenanceWindow::silence(
            "1".into(),
            "a",
            reason,
            SystemTime::UNIX_EPOCH,
        ));
        let silenced_at = |time| {
            follow_incidents(&live, time);
            read(&live).unwrap().into_keys().collect::<Vec<_>>()
        };
        assert_eq!(silenced_at(60_999), ["a", "twin"]);
        assert_eq!(silenced_at(61_000), ["twin"]);
        assert_eq!(live.maintenance.silences()[0].reason, "no power");
    }
}
