//! What the engine's loop needs of each kind of probe.

use heartprobe_verdicts::connection::{FailedProbe, Failure};

use crate::{http::redirect::Redirect, tls::TlsPeer};

/// One probe's side of a TCP connection.
pub trait Protocol: Send {
    /// Takes the next bytes of the server, and appends to `out` what is to be sent. It gets no
    /// bytes once the connection stands, and again after the TLS handshake.
    fn advance(&mut self, bytes: &[u8], out: &mut Vec<u8>) -> Next;

    /// Returns the result if the server closes the connection in an orderly way.
    fn end(&mut self) -> Outcome;

    /// Returns what a timeout, a reset or an error of TLS means at this point.
    fn explain(&self, failure: Failure) -> FailedProbe;
}

/// What the loop does next, after it has sent what is due.
pub enum Next {
    /// It waits for the server.
    Read,
    /// It makes a TLS handshake.
    StartTls(TlsPeer),
    /// It ends the probe.
    Done(Outcome, Farewell),
}

/// How a connection ends once its result is known. An orderly end leaves no error in the
/// server's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Farewell {
    /// The probe resets it at once.
    Reset,
    /// The server closes it after its answer.
    Await,
    /// The probe closes its own direction, and the server follows.
    Close,
}

/// The result of one connection.
pub type Outcome = Result<Answer, FailedProbe>;

/// An answer that is not a failure.
#[derive(Debug)]
pub enum Answer {
    /// The expected one, with its status if the protocol is HTTP.
    Good(Option<u16>),
    /// A redirect to follow; `None` stands for an invalid one.
    Redirect(Option<Box<Redirect>>),
}

/// Plays a server that sends `answer` in parts of `size` bytes, and then closes the connection.
/// Returns the result, and what the probe has sent. A TLS handshake takes no bytes.
pub fn play(probe: &mut dyn Protocol, answer: &[u8], size: usize) -> (Outcome, Vec<u8>) {
    let mut sent = Vec::new();
    for mut part in std::iter::once(&[][..]).chain(answer.chunks(size)) {
        loop {
            match probe.advance(std::mem::take(&mut part), &mut sent) {
                Next::Read => break,
                Next::StartTls(_) => {}
                Next::Done(outcome, _) => return (outcome, sent),
            }
        }
    }
    (probe.end(), sent)
}
