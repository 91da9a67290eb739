//! Topics: what monitors tell each other besides votes and maintenance.
//!
//! Most topics travel as the fields of a JSON object, see [`encode_fields`]. Monitors of 0.11.0
//! read these only inside a maintenance message, see [`carry`].

use std::{future::pending, time::SystemTime};

use futures_util::future::BoxFuture;
use heartprobe_live::maintenance::Hold;
use heartprobe_time::{Moment, unix_millis};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::Value;

use crate::{Membership, json_message, maintenance::MAINTENANCE};

/// The first byte of a message with the fields of a topic. No ballot begins with it.
const FIELDS: u8 = 0xfb;

/// How many bytes [`carry`] adds at most.
pub(crate) const MOST_CARRIER_BYTES: usize = 48;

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
    fn news(&mut self) -> Vec<Vec<u8>>;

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
    /// Its content, if it has fields or is a maintenance message. All topics share it, so that it is parsed once.
    pub(crate) fields: Option<Value>,
}

impl<'a> TopicMessage<'a> {
    /// Parses a message from a monitor whose clock agrees with this one's.
    ///
    /// # Errors
    /// If it should be JSON, and is not.
    pub fn parse(from: usize, bytes: &'a [u8]) -> Result<Self, serde_json::Error> {
        let decode = |kind| json_message::decode(kind, bytes);
        let fields = decode(FIELDS).or_else(|| decode(MAINTENANCE)).transpose()?;
        Ok(Self { from, clock_offset: 0, bytes, fields })
    }

    /// Returns the fields of a topic; `None` if it has no such fields, or those of a later version.
    pub fn fields<T: DeserializeOwned>(&self) -> Option<T> {
        T::deserialize(self.fields.as_ref()?).ok()
    }

    pub(crate) fn is_maintenance(&self) -> bool {
        self.bytes.first() == Some(&MAINTENANCE)
    }
}

/// Returns a message with these fields, and with the sender's clock.
pub fn encode_fields(fields: &impl Serialize) -> Vec<u8> {
    #[derive(Serialize)]
    struct Stamped<'a, T> {
        clock: u64,
        #[serde(flatten)]
        fields: &'a T,
    }
    json_message::encode(FIELDS, &Stamped { clock: unix_millis(SystemTime::now()), fields })
}

/// Returns a message as monitors of 0.11.0 read it: its fields join those of a maintenance message
/// that repeats the `hold`, and so changes nothing.
pub(crate) fn carry(message: Vec<u8>, hold: Hold) -> Vec<u8> {
    let Some(fields) = message.strip_prefix(&[FIELDS, b'{']) else {
        return message;
    };
    let mut carrier = json_message::encode(MAINTENANCE, &hold);
    carrier.pop();
    carrier.push(b',');
    carrier.extend(fields);
    carrier
}

#[cfg(test)]
mod tests {
    use heartprobe_live::maintenance::Maintenance;
    use serde_json::json;

    use super::*;
    use crate::maintenance;

    #[test]
    fn carried_fields_are_a_maintenance_message_that_changes_nothing() {
        let plain = encode_fields(&json!({"jobs": [1]}));
        let longest = Hold { at: u64::MAX, is_held: false };
        assert!(carry(plain.clone(), longest).len() <= plain.len() + MOST_CARRIER_BYTES);

        let receiver = Maintenance::default();
        let carried = carry(plain.clone(), receiver.hold());
        for (bytes, is_maintenance) in [(&plain, false), (&carried, true)] {
            let message = TopicMessage::parse(0, bytes).unwrap();
            assert_eq!(message.is_maintenance(), is_maintenance);
            let fields = message.fields.unwrap();
            assert_eq!(fields["jobs"], json!([1]));
            assert_eq!(maintenance::clock_offset(&fields, SystemTime::now()).unwrap(), 0);
            let heard = maintenance::hear(&fields, &receiver, SystemTime::now());
            assert_eq!(heard.is_ok(), is_maintenance);
        }
        assert_eq!(receiver.hold(), Hold::default());
        assert_eq!(carry(vec![0xfd, b'{'], longest), [0xfd, b'{']);
    }
}
