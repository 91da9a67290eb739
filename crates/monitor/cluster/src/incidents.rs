//! How monitors announce their incidents, so that one outage has one id and one scope on all of them.
//!
//! The whole record of each ended incident is sent once on each stream, for a monitor that was away.
//!
//! The last 1,000 ended incidents are sent as soon as a monitor returns, at a rate of at least 20 a
//! second. Older incidents come with the copies. An incident that ended during the absence gets the
//! times that the other monitors saw.

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant},
};

use futures_util::future::BoxFuture;
use heartprobe_incident_types::{Headline, Incident};
use heartprobe_live::incidents::{IncidentBoard, Incidents};
use heartprobe_os::clock;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::{
    ballot::Ballot,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};

/// How often all announcements are repeated: they expire at the receiver.
const REPEAT: Duration = Duration::from_secs(10);

/// How many records of older incidents precede one ballot, so that they do not delay votes.
const BACKLOG_STEP: usize = 20;

/// How many unannounced hosts fit into a message.
const MAX_UNANNOUNCED: usize = 2_000;

/// The field that is added to the hold.
#[derive(Serialize)]
#[serde(rename_all = "snake_case")]
enum Content<'a> {
    Incident(&'a Headline),
    EndedIncident(&'a Incident),
    /// Without these keys, a monitor that has lost its storage would take each dead host for a
    /// member of an open incident.
    Unannounced(&'a [u64]),
}

#[derive(Deserialize)]
struct Heard {
    incident: Option<Headline>,
    ended_incident: Option<Incident>,
    unannounced: Option<Vec<u64>>,
}

/// What another monitor has been told.
#[derive(Default)]
struct AnnouncedIncidents {
    /// Ids, and whether they had ended.
    told: HashSet<(String, bool)>,
    /// The ids of the ended incidents whose records were sent.
    recorded: HashSet<String>,
    repeated: Option<Instant>,
}

impl AnnouncedIncidents {
    /// Returns the messages that are due.
    fn news(&mut self, board: &IncidentBoard) -> Vec<Vec<u8>> {
        let announcements = board.announcements();
        let current = board.current();
        let mut waiting = Vec::new();
        if self.repeated.is_none_or(|at| at.elapsed() >= REPEAT) {
            self.repeated = Some(Instant::now());
            self.told.clear();
            waiting.extend(board.paging.load().waiting().take(MAX_UNANNOUNCED));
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
        let new = headlines
            .filter(|headline| self.told.insert((headline.id.clone(), headline.ended.is_some())));
        let records = records.into_iter().map(|ended| Content::EndedIncident(ended));
        let waiting = (!waiting.is_empty()).then_some(Content::Unannounced(&waiting));
        let messages = waiting
            .into_iter()
            .chain(records)
            .chain(new.map(Content::Incident))
            .map(|content| encode_fields(&content));
        messages.filter(|message| message.len() <= Ballot::MOST_BYTES).collect()
    }
}

struct IncidentAnnouncer<'a> {
    board: &'a IncidentBoard,
    changes: watch::Receiver<Arc<Incidents>>,
    announced: AnnouncedIncidents,
}

impl Announcer for IncidentAnnouncer<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        self.changes.mark_unchanged();
        self.announced.news(self.board)
    }

    fn changed(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async { drop(self.changes.changed().await) })
    }
}

impl Topic for IncidentBoard {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(IncidentAnnouncer {
            board: self,
            changes: self.follow(),
            announced: AnnouncedIncidents::default(),
        })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        // A kind or scope of a later version is ignored.
        if let Some(heard) = message.fields::<Heard>() {
            self.hear_unannounced(&heard.unannounced.unwrap_or_default(), clock::monotonic());
            if let Some(incident) = heard.ended_incident
                && incident.headline.is_known()
            {
                self.hear_ended(incident);
            }
            if let Some(headline) = heard.incident.filter(Headline::is_known) {
                self.hear(headline, clock::monotonic());
            }
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use heartprobe_live::testing::incident;

    use super::*;

    #[test]
    fn incident_is_announced_once() {
        let own = IncidentBoard::default();
        let other = IncidentBoard::default();
        own.publish(vec![incident("a").into()], Vec::new());
        let mut told = AnnouncedIncidents::default();
        let news = told.news(&own);
        assert!(told.news(&own).is_empty());

        let message = TopicMessage::parse(0, &news[0]).unwrap();
        let now = clock::monotonic();
        Topic::hear(&other, &message).unwrap();
        assert_eq!(other.peers(now), [incident("a").headline]);
    }

    #[test]
    fn unannounced_hosts_fit_into_a_message_and_expire() {
        let keys = [u64::MAX; MAX_UNANNOUNCED];
        let other = IncidentBoard::default();
        let message = encode_fields(&Content::Unannounced(&keys));
        assert!(message.len() <= Ballot::MOST_BYTES);
        Topic::hear(&other, &TopicMessage::parse(0, &message).unwrap()).unwrap();
        assert!(other.is_unannounced_elsewhere(u64::MAX));
        other.peers(heartprobe_time::Moment(u64::MAX));
        assert!(!other.is_unannounced_elsewhere(u64::MAX));
    }

    #[test]
    fn monitor_that_was_away_gets_each_ended_incident_once() {
        let own = IncidentBoard::default();
        let other = IncidentBoard::default();
        let ended = (1..=BACKLOG_STEP as u64 + 5).map(|time| {
            let mut incident = incident(&time.to_string());
            incident.headline.ended = Some(time);
            Arc::new(incident)
        });
        let ended: Vec<_> = ended.collect();
        own.publish(Vec::new(), ended.clone());
        let mut told = AnnouncedIncidents::default();
        for expected in [BACKLOG_STEP, 5, 0] {
            let news = told.news(&own);
            assert_eq!(news.len(), expected);
            for message in news {
                let message = TopicMessage::parse(0, &message).unwrap();
                Topic::hear(&other, &message).unwrap();
            }
        }
        let mut missed = Vec::new();
        other.add_missed(&[], &mut missed);
        assert_eq!(missed, ended);
    }
}
