//! The loop that all protocols share on a TCP connection, with or without TLS. The socket does not
//! block.

use std::{
    io::{self, ErrorKind, Read as _, Write as _},
    net::Shutdown,
};

use heartprobe_net::connection::Readiness;
use heartprobe_probes::{
    protocol::{Farewell, Next, Outcome, Protocol},
    tls::{self as probe_tls, ClientConnection, TlsPeer},
};
use heartprobe_verdicts::connection::{CertificateChain, FailedProbe, Failure};
use socket2::Socket;

/// How much is read at most for a result, with certificates and the framing of small chunks and
/// records. Each protocol has lower limits for its content.
const MAX_BYTES: usize = 1 << 20;

/// The same once the result is known. A short answer is read to its end only so that the server
/// logs no broken connection.
const MAX_BYTES_AFTER_RESULT: usize = 128 << 10;

/// One protocol on one connection.
pub(super) struct Exchange {
    protocol: Box<dyn Protocol>,
    stage: Stage,
    /// What the protocol wants to send, as far as it is not written yet.
    unsent: Vec<u8>,
    /// TLS starts only once the connection is established, so silent hosts cost no key generation.
    tls: Option<Box<(ClientConnection, TlsPeer)>>,
    /// The result, until it is taken.
    outcome: Option<Outcome>,
    received: usize,
    chain: Option<CertificateChain>,
}

enum Stage {
    New,
    /// The protocol reads.
    Talking,
    /// TLS starts once all plain text is written.
    BeforeTls(TlsPeer),
    Handshake,
    /// The result is known, and this side closes once all is written.
    Closing,
    /// The result is known, and the server is to close.
    Closed,
    Over,
}

/// Why nothing more is read.
enum Stop {
    /// The server has closed the connection in an orderly way.
    End,
    Failed(Failure),
}

impl Exchange {
    pub(super) fn new(protocol: Box<dyn Protocol>) -> Self {
        Self {
            protocol,
            stage: Stage::New,
            unsent: Vec::new(),
            tls: None,
            outcome: None,
            received: 0,
            chain: None,
        }
    }

    pub(super) const fn is_over(&self) -> bool {
        matches!(self.stage, Stage::Over)
    }

    pub(super) const fn take_chain(&mut self) -> Option<CertificateChain> {
        self.chain.take()
    }

    /// Returns the failure if there is no result at the timeout.
    pub(super) fn timed_out(&self) -> FailedProbe {
        self.protocol.explain(Failure::Timeout)
    }

    /// Writes and reads as much as possible. Returns the answer or the failure, once.
    pub(super) fn advance(
        &mut self,
        socket: &Socket,
        readiness: Readiness,
        buffer: &mut [u8],
    ) -> Option<Outcome> {
        if let Err(stop) = self.run(socket, readiness, buffer) {
            if !self.has_result() {
                self.outcome = Some(match stop {
                    Stop::End => self.protocol.end(),
                    Stop::Failed(failure) => Err(self.protocol.explain(failure)),
                });
            }
            self.stage = Stage::Over;
        }
        self.outcome.take()
    }

    const fn has_result(&self) -> bool {
        matches!(self.stage, Stage::Closing | Stage::Closed | Stage::Over)
    }

    fn run(
        &mut self,
        socket: &Socket,
        readiness: Readiness,
        buffer: &mut [u8],
    ) -> Result<(), Stop> {
        if matches!(self.stage, Stage::New) {
            self.stage = Stage::Talking;
            self.feed(&[]);
        }
        let mut may_read = readiness.is_readable;
        while !self.is_over() {
            self.write(socket)?;
            if !may_read {
                break;
            }
            let length = progress((&*socket).read(buffer))?;
            // A short read has emptied the socket, and further bytes bring a new event.
            may_read = length == buffer.len() || length > 0 && readiness.is_closed;
            self.received += length;
            self.receive(socket, &buffer[..length])?;
            if self.received > if self.has_result() { MAX_BYTES_AFTER_RESULT } else { MAX_BYTES } {
                return Err(Stop::Failed(Failure::EndlessHeaders));
            }
        }
        Ok(())
    }

    /// Writes what waits. If that fails, an answer or an alert that tells why may still be read.
    fn write(&mut self, mut socket: &Socket) -> Result<(), Stop> {
        if self.tls.is_none() {
            if !self.unsent.is_empty() {
                let written = socket.write(&self.unsent).unwrap_or(0);
                self.unsent.drain(..written);
            }
            match std::mem::replace(&mut self.stage, Stage::Over) {
                Stage::BeforeTls(peer) if self.unsent.is_empty() => {
                    self.stage = Stage::Handshake;
                    let session = peer.begin().map_err(|_| Stop::Failed(Failure::Handshake))?;
                    self.tls = Some(Box::new((session, peer)));
                }
                Stage::Closing if self.unsent.is_empty() => {
                    self.stage = Stage::Closed;
                    let _ = socket.shutdown(Shutdown::Write);
                }
                stage => self.stage = stage,
            }
        }
        let Some((session, _)) = self.tls.as_deref_mut() else {
            return Ok(());
        };
        let plain = std::mem::take(&mut self.unsent);
        session.writer().write_all(&plain).map_err(|_| Stop::Failed(Failure::Handshake))?;
        if matches!(self.stage, Stage::Closing) {
            self.stage = Stage::Closed;
            session.send_close_notify();
        }
        while session.wants_write() && session.write_tls(&mut socket).is_ok_and(|sent| sent > 0) {}
        Ok(())
    }

    /// Passes bytes from the socket on to the protocol, through TLS if that has started.
    fn receive(&mut self, socket: &Socket, mut bytes: &[u8]) -> Result<(), Stop> {
        while !bytes.is_empty() {
            let Some((session, peer)) = self.tls.as_deref_mut() else {
                self.feed(bytes);
                break;
            };
            progress(session.read_tls(&mut bytes))?;
            let error = session.process_new_packets().err();
            let is_handshake = matches!(self.stage, Stage::Handshake);
            if is_handshake && self.chain.is_none() {
                self.chain = peer.chain(session, error.as_ref());
            }
            if let Some(error) = error {
                // The alert, for the server's log.
                let _ = session.write_tls(&mut &*socket);
                return Err(Stop::Failed(probe_tls::failure(session, &error)));
            }
            let mut plain = Vec::new();
            // It succeeds only after the server's close_notify.
            let has_ended = session.reader().read_to_end(&mut plain).is_ok();
            if is_handshake && !session.is_handshaking() {
                self.stage = Stage::Talking;
                self.feed(&[]);
            }
            if !plain.is_empty() {
                self.feed(&plain);
            }
            if has_ended {
                return Err(Stop::End);
            }
        }
        Ok(())
    }

    fn feed(&mut self, bytes: &[u8]) {
        if !matches!(self.stage, Stage::Talking) {
            return;
        }
        self.stage = match self.protocol.advance(bytes, &mut self.unsent) {
            Next::Read => Stage::Talking,
            Next::StartTls(peer) => Stage::BeforeTls(peer),
            Next::Done(outcome, farewell) => {
                self.outcome = Some(outcome);
                match farewell {
                    Farewell::Reset => Stage::Over,
                    Farewell::Await => Stage::Closed,
                    Farewell::Close => Stage::Closing,
                }
            }
        };
    }
}

/// Returns how many bytes a read has brought; 0: it has to wait.
fn progress(read: io::Result<usize>) -> Result<usize, Stop> {
    match read {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
        Err(_) => Err(Stop::Failed(Failure::Closed)),
        Ok(0) => Err(Stop::End),
        Ok(length) => Ok(length),
    }
}
