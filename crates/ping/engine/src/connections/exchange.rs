//! The request and the answer of an HTTP probe, or the handshake of a TLS probe, on a socket that does not block.

use std::{
    io::{self, ErrorKind, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
};

use heartprobe_fleet::HttpQuery;
use heartprobe_probes::{
    answer::{Answer, AnswerReader, MOST_SEARCHED},
    redirect::Redirect,
    tls as probe_tls,
    tls::{ClientConnection, TlsError},
};
use heartprobe_verdicts::connection::{CertificateChain, Failure, HeadReader};

/// How much is read at most, with certificates, headers and body. A short body is read to its end only so that the server logs no
/// broken connection.
const MAX_BYTES: usize = 2 * HeadReader::MOST_BYTES;

/// The same while a body is searched. It leaves room for the framing of small chunks and records.
const MAX_BYTES_WITH_BODY: usize = 8 * MOST_SEARCHED;

/// One request.
pub(super) struct Exchange {
    query: HttpQuery,
    host: String,
    to: SocketAddr,
    /// What is not written yet.
    request: Vec<u8>,
    /// TLS starts only once the connection is established, so silent hosts cost no key generation.
    session: Option<Box<ClientConnection>>,
    /// `None` once the result is known.
    reader: Option<AnswerReader>,
    result: Option<Result<Answer, Failure>>,
    received: usize,
    is_over: bool,
    chain: Option<CertificateChain>,
}

/// Why nothing more is read.
enum Stop {
    /// The server has closed the connection in an orderly way.
    End,
    Failed(Failure),
}

impl Exchange {
    pub(super) fn new(query: HttpQuery, name: Option<&str>, to: SocketAddr) -> Self {
        let host = query.host(name, to);
        Self {
            request: query.request(&host),
            query,
            host,
            to,
            session: None,
            reader: Some(AnswerReader::default()),
            result: None,
            received: 0,
            is_over: false,
            chain: None,
        }
    }

    pub(super) const fn is_over(&self) -> bool {
        self.is_over
    }

    pub(super) const fn take_chain(&mut self) -> Option<CertificateChain> {
        self.chain.take()
    }

    /// Returns whether the head was good, and the body is awaited.
    pub(super) fn is_in_body(&self) -> bool {
        self.reader.as_ref().is_some_and(AnswerReader::is_in_body)
    }

    /// Returns the request that a `Location` of its answer asks for, if that is valid.
    pub(super) fn redirect(&self, location: &str) -> Option<Redirect> {
        Redirect::new(&self.query, &self.host, self.to, location)
    }

    /// Writes and reads as much as possible. Returns the answer or the failure, once.
    pub(super) fn advance(
        &mut self,
        stream: &TcpStream,
        buffer: &mut [u8],
    ) -> Option<Result<Answer, Failure>> {
        let stop = loop {
            match self.step(stream, buffer) {
                Ok(true) if self.has_read_enough() => break Stop::Failed(Failure::EndlessHeaders),
                Ok(true) => {}
                Ok(false) => return self.result.take(),
                Err(stop) => break stop,
            }
        };
        self.is_over = true;
        let Some(reader) = self.reader.take() else {
            return self.result.take();
        };
        Some(match stop {
            Stop::End => reader.end(),
            Stop::Failed(_) if reader.is_in_body() => Err(Failure::BodyIncomplete),
            Stop::Failed(failure) => Err(failure),
        })
    }

    fn has_read_enough(&self) -> bool {
        self.received > if self.is_in_body() { MAX_BYTES_WITH_BODY } else { MAX_BYTES }
    }

    /// Writes what waits, and reads once. Returns whether there may be more to read.
    fn step(&mut self, mut stream: &TcpStream, buffer: &mut [u8]) -> Result<bool, Stop> {
        let Some(tls) = &self.query.tls else {
            if !self.request.is_empty() {
                let written = progress(stream.write(&self.request))?;
                self.request.drain(..written);
            }
            let length = progress(stream.read(buffer))?;
            self.received += length;
            self.read_answer(&buffer[..length])?;
            return Ok(length > 0);
        };
        let Some(session) = &mut self.session else {
            let mut session =
                probe_tls::begin(tls, &self.host, self.to.ip(), self.query.is_handshake_only)
                    .map_err(|_| Stop::Failed(Failure::Handshake))?;
            session.set_buffer_limit(None);
            // It is sent after the handshake.
            let request = std::mem::take(&mut self.request);
            session.writer().write_all(&request).map_err(|_| Stop::Failed(Failure::Handshake))?;
            self.session = Some(Box::new(session));
            return Ok(true);
        };
        // If that fails, an alert that tells why may still wait to be read.
        while session.wants_write() && session.write_tls(&mut stream).is_ok_and(|length| length > 0)
        {
        }
        let length = progress(session.read_tls(&mut stream))?;
        self.received += length;
        let error: Option<TlsError> = session.process_new_packets().err();
        if self.chain.is_none() && self.reader.is_some() {
            self.chain = probe_tls::chain(tls, session, error.as_ref());
        }
        if let Some(error) = error {
            // The alert, for the server's log.
            let _ = session.write_tls(&mut stream);
            return Err(Stop::Failed(probe_tls::failure(session, &error)));
        }
        if self.query.is_handshake_only && !session.is_handshaking() && self.reader.take().is_some()
        {
            // The next step sends it. The server then closes the connection, and has no error to log.
            session.send_close_notify();
            self.result = Some(Ok(Answer::Good(None)));
        }
        while let Some(session) = &mut self.session {
            match progress(session.reader().read(buffer))? {
                0 => break,
                length => self.read_answer(&buffer[..length])?,
            }
        }
        Ok(length > 0)
    }

    fn read_answer(&mut self, bytes: &[u8]) -> Result<(), Stop> {
        let Some(reader) = &mut self.reader else {
            return Ok(());
        };
        match reader.read(&self.query, bytes).transpose() {
            None => {}
            Some(result @ (Ok(_) | Err(Failure::Status(_) | Failure::BodyMismatch))) => {
                self.reader = None;
                self.result = Some(result);
            }
            Some(Err(failure)) => return Err(Stop::Failed(failure)),
        }
        Ok(())
    }
}

/// Returns how many bytes a call has moved; 0: it has to wait.
fn progress(moved: io::Result<usize>) -> Result<usize, Stop> {
    match moved {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
        Err(_) => Err(Stop::Failed(Failure::Closed)),
        Ok(0) => Err(Stop::End),
        Ok(length) => Ok(length),
    }
}
