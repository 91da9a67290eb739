//! The limit for the length of names, label values and URLs. Each is repeated in series, events and
//! messages, so a runaway generator must not get megabytes into one.

/// The limit, bytes. Names share it with URLs, because a URL can be the name of its target.
pub const MAX_BYTES: usize = 16 << 10;

/// A text of this many bytes is above the limit. The message does not repeat the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("too long: it has {0} bytes, and the limit is {MAX_BYTES}; shorten it")]
pub struct TooLong(usize);

/// Checks the length of a text.
///
/// # Errors
/// If it is above the limit.
pub const fn check(text: &str) -> Result<(), TooLong> {
    if text.len() > MAX_BYTES { Err(TooLong(text.len())) } else { Ok(()) }
}
