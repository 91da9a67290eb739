//! How monitors announce their incidents, so that one outage has one id and one scope on all of them.
//!
//! Older versions reject new kinds of messages, but ignore new fields. So each headline travels in a repeated hold, which changes
//! nothing (see [`maintenance`](super::maintenance)). So does the whole record of each ended incident, once on each stream, for a
//! monitor that was away.

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use heartprobe_core::time::Moment;
use heartprobe_incidents::{Headline, Incident};
use heartprobe_state::{incidents::IncidentBoard, maintenance::Maintenance};
use serde::{Deserialize, Serialize};

use super::{ballot::Ballot, json_message, maintenance};

/// How often all announcements are repeated: they expire at the receiver.
const REPEAT: Duration = Duration::from_secs(10);

/// How many records of older incidents precede one ballot, so that they do not delay votes.
const BACKLOG_STEP: usize = 20;

#[derive(Serialize)]
struct Announcement<'a> {
    #[serde(flatten)]
    carrier: maintenance::MaintenanceMessage,
    #[serde(flatten)]
    content: Content<'a>,
}

/// The field that is added to the hold.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Content<'a> {
    Incident(&'a Headline),
    EndedIncident(&'a Incident),
}

#[derive(Deserialize)]
struct Heard {
    incident: Option<Headline>,
    ended_incident: Option<Incident>,
}

/// What another monitor has been told.
#[derive(Default)]
pub struct AnnouncedIncidents {
    /// Ids, and whether they had ended.
    told: HashSet<(String, bool)>,
    /// The ids of the ended incidents whose records were sent.
    recorded: HashSet<String>,
    repeated: Option<Instant>,
}

impl AnnouncedIncidents {
    /// Returns the messages that are due.
    pub fn news(&mut self, board: &IncidentBoard, maintenance: &Maintenance) -> Vec<Vec<u8>> {
        let (announcements, current) = (board.announcements(), board.current());
        if self.repeated.is_none_or(|at| at.elapsed() >= REPEAT) {
            self.repeated = Some(Instant::now());
            self.told.clear();
            let recent: HashSet<_> = current.ended().map(|ended| &ended.headline.id).collect();
            self.recorded.retain(|id| recent.contains(id));
        }
        let mut is_unrecorded = |incident: &&Arc<Incident>| {
            let Headline { id, ended, .. } = &incident.headline;
            ended.is_some() && !self.recorded.contains(id) && self.recorded.insert(id.clone())
        };
        // A record precedes its headline, which ends the incident at the receiver.
        let mut records: Vec<_> = announcements.iter().filter(&mut is_unrecorded).collect();
        records.extend(current.ended().filter(is_unrecorded).take(BACKLOG_STEP));
        let headlines = announcements.iter().map(|incident| &incident.headline);
        let new = headlines.filter(|headline| {
            self.told
                .insert((headline.id.clone(), headline.ended.is_some()))
        });
        let records = records
            .into_iter()
            .map(|ended| Content::EndedIncident(ended));
        let messages = records.chain(new.map(Content::Incident)).map(|content| {
            let carrier =
                maintenance::MaintenanceMessage::repeating(maintenance.hold(), SystemTime::now());
            json_message::encode(maintenance::MAINTENANCE, &Announcement { carrier, content })
        });
        messages
            .filter(|message| message.len() <= Ballot::MOST_BYTES)
            .collect()
    }
}

/// Takes in the incident of a message at `now`, if it has one. A kind or scope of a later version is ignored.
pub fn hear(message: &[u8], board: &IncidentBoard, now: Moment) {
    let Some(Ok(heard)) = json_message::decode::<Heard>(maintenance::MAINTENANCE, message) else {
        return;
    };
    if let Some(incident) = heard.ended_incident {
        board.hear_ended(incident);
    }
    if let Some(headline) = heard.incident {
        board.hear(headline, now);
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

    #[test]
    fn monitor_that_was_away_gets_each_ended_incident_once() {
        let (own, other) = (IncidentBoard::default(), IncidentBoard::default());
        let ended = (1..=BACKLOG_STEP as u64 + 5).map(|time| {
            let mut incident = incident(&time.to_string());
            incident.headline.ended = Some(time);
            Arc::new(incident)
        });
        let ended: Vec<_> = ended.collect();
        own.publish(Vec::new(), ended.clone());
        let (mut told, decisions) = (AnnouncedIncidents::default(), Maintenance::default());
        for expected in [BACKLOG_STEP, 5, 0] {
            let news = told.news(&own, &decisions);
            assert_eq!(news.len(), expected);
            for message in news {
                hear(&message, &other, Moment(0));
                let as_hold = maintenance::hear(&message, &decisions, SystemTime::now());
                assert!(as_hold.unwrap().is_ok());
            }
        }
        let mut missed = Vec::new();
        other.add_missed(&[], &mut missed);
        assert_eq!(missed, ended);
    }
}
