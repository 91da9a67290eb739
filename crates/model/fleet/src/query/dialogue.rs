//! The steps of `query_response`. `probe: tls` is a dialogue too, even without steps.

use std::{fmt, sync::Arc};

use super::{LinePattern, TlsHandle};

/// What a probe exchanges with a server on one connection.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Dialogue {
    /// The steps, in order.
    pub steps: Arc<[Step]>,
    /// Set if it uses TLS: after the step that starts TLS, or else from the first byte.
    pub tls: Option<TlsHandle>,
    /// The name for TLS, if that is not the target's own.
    pub host: Option<Arc<str>>,
}

/// One item of `query_response`. Its parts happen in the order of the fields. What it sends can be a
/// secret.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
pub struct Step {
    /// What the server must send.
    pub expect: Option<Expectation>,
    /// The line to send, without its newline; empty if there is none.
    pub send: Box<[u8]>,
    /// Whether the TLS handshake follows.
    pub starts_tls: bool,
}

impl fmt::Debug for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Step").finish_non_exhaustive()
    }
}

/// What a step waits for.
#[derive(Clone, PartialEq, Eq, Hash)]
pub enum Expectation {
    /// A line that matches. Other lines are skipped.
    Line(LinePattern),
    /// Exactly these bytes.
    Bytes(Box<[u8]>),
}

impl Dialogue {
    /// Returns whether TLS begins with the first byte.
    pub fn begins_with_tls(&self) -> bool {
        self.tls.is_some() && !self.steps.iter().any(|step| step.starts_tls)
    }
}
