//! Topics: what monitors tell each other besides votes and maintenance.
//!
//! Most topics travel as further fields of a maintenance message that changes nothing, see
//! [`carry`]. Monitors of 0.11.0 read them in no other form.

use std::{future::pending, time::SystemTime};

use futures_util::future::BoxFuture;
use heartprobe_live::maintenance::Maintenance;
use heartprobe_time::Moment;
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{
    Membership, json_message,
    maintenance::{MAINTENANCE, MaintenanceMessage},
};

/// State that monitors share. All calls come from the cluster's thread, which also carries the votes, so none may block.
pub trait Topic: Send + Sync {
    /// Notes the cluster that this monitor joins.
    fn join(&self, _membership: &Membership) {}

    /// Returns the announcer for a new stream to the monitor with this number.
    fn announcer(&self, to: usize) -> Box<dyn Announcer + '_>;

    /// Notes a new stream from another monitor, which may now run another release.
    fn open_stream(&self, _from: usize) {}

    /// Takes in a message, and returns whether it is a message of this topic alone.
    ///
    /// # Errors
    /// If it is such a message, and invalid. The message is then skipped.
    fn hear(&self, message: &TopicMessage<'_>) -> Result<bool, serde_json::Error>;

    /// Notes that all messages that another monitor has sent so far have arrived, and until when that monitor counts as heard.
    fn set_heard(&self, _from: usize, _until: Moment) {}
}

/// What one stream has been told of a topic.
pub trait Announcer: Send {
    /// Returns the messages that are due. It is called before each ballot, and at least once a second.
    fn news(&mut self, maintenance: &Maintenance) -> Vec<Vec<u8>>;

    /// Waits for news that should not wait for the next second.
    fn changed(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(pending())
    }
}

/// A message from another monitor.
#[derive(Debug)]
pub struct TopicMessage<'a> {
    /// The number of its sender.
    pub from: usize,
    /// By how many seconds the sender's clock is ahead.
    pub clock_offset: i64,
    /// The whole message.
    pub bytes: &'a [u8],
    /// Its content, if it is a maintenance message. All topics share it, so that it is parsed once.
    pub(crate) fields: Option<Value>,
}

impl<'a> TopicMessage<'a> {
    /// Parses a message from a monitor whose clock agrees with this one's.
    ///
    /// # Errors
    /// If it is a maintenance message, and no JSON.
    pub fn parse(from: usize, bytes: &'a [u8]) -> Result<Self, serde_json::Error> {
        Ok(Self {
            from,
            clock_offset: 0,
            bytes,
            fields: json_message::decode(MAINTENANCE, bytes).transpose()?,
        })
    }

    /// Returns the fields that [`carry`] has added; `None` if it has no such fields, or those of a later version.
    pub fn carried<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(self.fields.as_ref()?).ok()
    }
}

/// Returns a message with these fields, which every version accepts.
pub fn carry(maintenance: &Maintenance, fields: &impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Carried<'a, T> {
        #[serde(flatten)]
        carrier: MaintenanceMessage,
        #[serde(flatten)]
        fields: &'a T,
    }
    let carrier = MaintenanceMessage::repeating(maintenance.hold(), SystemTime::now());
    json_message::encode(MAINTENANCE, &Carried { carrier, fields })
}
