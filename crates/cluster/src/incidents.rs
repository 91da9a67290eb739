//! How monitors announce their incidents, so that one outage has one id and one scope on all of them.
//!
//! Older versions reject new kinds of messages, but ignore new fields. So each headline travels in a repeated hold, which changes
//! nothing (see [`maintenance`](super::maintenance)).

use std::{
    collections::HashSet,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_core::time::Moment;
use heartprobe_incidents::Headline;
use heartprobe_state::{incidents::IncidentBoard, maintenance::Maintenance};
use serde::{Deserialize, Serialize};

use super::{ballot::Ballot, json_message, maintenance};

/// How often all announcements are repeated: they expire at the receiver.
const REPEAT: Duration = Duration::from_secs(10);

#[derive(Serialize)]
struct Announcement<'a> {
    #[serde(flatten)]
    carrier: maintenance::MaintenanceMessage,
    incident: &'a Headline,
}

#[derive(Deserialize)]
struct Heard {
    incident: Headline,
}

/// What another monitor has been told.
#[derive(Default)]
pub struct AnnouncedIncidents {
    /// Ids, and whether they had ended.
    told: HashSet<(String, bool)>,
    repeated: Option<Instant>,
}

impl AnnouncedIncidents {
    /// Returns the messages that are due.
    pub fn news(&mut self, board: &IncidentBoard, maintenance: &Maintenance) -> Vec<Vec<u8>> {
        if self.repeated.is_none_or(|at| at.elapsed() >= REPEAT) {
            self.repeated = Some(Instant::now());
            self.told.clear();
        }
        let announcements = board.announcements();
        let headlines = announcements.iter().map(|incident| &incident.headline);
        let new = headlines.filter(|headline| {
            self.told
                .insert((headline.id.clone(), headline.ended.is_some()))
        });
        let messages = new.map(|incident| {
            let carrier =
                maintenance::MaintenanceMessage::repeating(maintenance.hold(), SystemTime::now());
            json_message::encode(
                maintenance::MAINTENANCE,
                &Announcement { carrier, incident },
            )
        });
        messages
            .filter(|message| message.len() <= Ballot::MOST_BYTES)
            .collect()
    }
}

/// Takes in the incident of a message at `now`, if it has one. A kind or scope of a later version is ignored.
pub fn hear(message: &[u8], board: &IncidentBoard, now: Moment) {
    if let Some(Ok(Heard { incident })) = json_message::decode(maintenance::MAINTENANCE, message) {
        board.hear(incident, now);
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_state::metrics::testing::incident;

    use super::*;

    #[test]
    fn incident_is_announced_once_in_a_message_that_older_monitors_accept() {
        let (own, other) = (IncidentBoard::default(), IncidentBoard::default());
        own.publish(vec![incident("a").into()], Vec::new());
        let (mut told, decisions) = (AnnouncedIncidents::default(), Maintenance::default());
        let news = told.news(&own, &decisions);
        assert!(told.news(&own, &decisions).is_empty());

        hear(&news[0], &other, Moment(0));
        assert_eq!(other.peers(Moment(0)), [incident("a").headline]);
        let as_hold = maintenance::hear(&news[0], &decisions, SystemTime::now());
        assert_eq!(as_hold.unwrap().unwrap(), Some(0));
        assert_eq!(decisions.hold(), Maintenance::default().hold());
    }
}
