//! How monitors tell each other the newest beats of services that they disagree on: by messages of the byte 252 and JSON.
//!
//! After a reported failure, the monitors compare their last heartbeats, and the newest heartbeat
//! decides. If their order is unknown, as when the sender has no boot id, the majority decides.

use heartprobe_verdicts::heard_beat::HeardBeat;

use super::json_message;

/// The first byte of such a message. No ballot begins with it.
const BEATS: u8 = 0xfc;

/// The most beats in a message.
pub const MOST_BEATS: usize = 200;

/// Returns the message with these beats.
pub fn encode(beats: &[HeardBeat]) -> Vec<u8> {
    json_message::encode(BEATS, &beats)
}

/// Returns the beats that a message tells; `None` if it is about something else.
///
/// # Errors
/// If it is invalid.
pub fn decode(message: &[u8]) -> Option<Result<Vec<HeardBeat>, serde_json::Error>> {
    json_message::decode(BEATS, message)
}
