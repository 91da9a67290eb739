//! How monitors tell each other what the leader's actions have done: by messages of the byte 253 and JSON.

use heartprobe_state::orders::SharedOrders;

use super::{ballot::Ballot, json_message};

/// The first byte of such a message. No ballot begins with it.
const ORDERS: u8 = 0xfd;

/// Returns the messages with all that has changed since the change with the number `told`, and sets that to the last one.
pub fn news(orders: &SharedOrders, told: &mut u64) -> Vec<Vec<u8>> {
    let changes = orders.changes(told).into_iter();
    let messages = changes.map(|change| json_message::encode(ORDERS, &*change.orders));
    // One whose host has very many labels is known to its monitor only.
    let is_possible = |message: &Vec<u8>| message.len() <= Ballot::MOST_BYTES;
    messages.filter(is_possible).collect()
}

/// Takes in what a message tells; `None` if it is about something else.
///
/// # Errors
/// If it is invalid.
pub fn hear(message: &[u8], orders: &SharedOrders) -> Option<Result<(), serde_json::Error>> {
    let heard = json_message::decode(ORDERS, message)?;
    Some(heard.map(|heard| orders.merge(heard)))
}
