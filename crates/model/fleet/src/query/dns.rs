//! The question of `probe: dns`.

use std::sync::Arc;

use super::LinePattern;

/// What a DNS probe asks, and which answer it expects.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DnsQuery {
    /// The encoded message. Each probe gives it another id.
    pub message: Arc<[u8]>,
    /// Whether it is sent by TCP from the start.
    pub is_tcp: bool,
    /// The response codes of a good answer.
    pub valid_rcodes: Arc<[u16]>,
    /// What some record of a good answer matches.
    pub answer_matches: Option<LinePattern>,
}

impl DnsQuery {
    /// The usual port.
    pub const PORT: u16 = 53;
}
