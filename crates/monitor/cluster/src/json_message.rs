//! Messages between monitors that are not ballots: a byte that says what they are about, and JSON.

use serde::{Serialize, de::DeserializeOwned};

/// Returns the message with this first byte.
pub fn encode(kind: u8, content: &impl Serialize) -> Vec<u8> {
    // Texts and numbers alone always have a JSON form.
    let json = serde_json::to_vec(content).unwrap_or_default();
    [&[kind][..], &json].concat()
}

/// Returns the content of a message; `None` if it has another first byte.
///
/// # Errors
/// If the content is invalid.
pub fn decode<T: DeserializeOwned>(
    kind: u8,
    message: &[u8],
) -> Option<Result<T, serde_json::Error>> {
    let (first, json) = message.split_first()?;
    (*first == kind).then(|| serde_json::from_slice(json))
}
