//! How monitors share the log of actions. Each passes on all records, so that a monitor that was
//! away also learns what a leader did that has gone since.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use heartprobe_cluster::{
    ballot::Ballot,
    topic::{Announcer, Topic, TopicMessage, encode_fields},
};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use crate::board::{ActionBoard, record::ActionRecord};

/// How many records are sent before each ballot, so that a full log delays no vote.
const PER_BALLOT: usize = 500;

/// How many records share a message.
const PER_MESSAGE: usize = 20;

#[derive(Serialize, Deserialize)]
struct CarriedActions<R> {
    action_history: Vec<R>,
}

pub struct SharedActions(pub Arc<ActionBoard>);

/// What one stream has been told.
struct AnnouncedActions<'a> {
    board: &'a ActionBoard,
    arrivals: watch::Receiver<u64>,
    /// The number of the last record that was sent.
    sent: u64,
}

impl Announcer for AnnouncedActions<'_> {
    fn news(&mut self) -> Vec<Vec<u8>> {
        let records = self.board.log.arrivals(&mut self.sent, PER_BALLOT);
        let messages = records.chunks(PER_MESSAGE).map(|records| {
            let action_history = records.iter().map(Arc::as_ref).collect();
            encode_fields(&CarriedActions { action_history })
        });
        messages.filter(|message| message.len() <= Ballot::MOST_BYTES).collect()
    }

    fn changed(&mut self) -> BoxFuture<'_, ()> {
        let sent = self.sent;
        Box::pin(async move { drop(self.arrivals.wait_for(|&last| last > sent).await) })
    }
}

impl Topic for SharedActions {
    fn announcer(&self, _to: usize) -> Box<dyn Announcer + '_> {
        Box::new(AnnouncedActions { board: &self.0, arrivals: self.0.log.follow(), sent: 0 })
    }

    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error> {
        let ahead = message.clock_offset.saturating_mul(1_000);
        let carried = message.fields::<CarriedActions<ActionRecord>>();
        for record in carried.into_iter().flat_map(|carried| carried.action_history) {
            self.0
                .log
                .add(ActionRecord { time: record.time.saturating_sub_signed(ahead), ..record });
        }
        Ok(false)
    }
}
