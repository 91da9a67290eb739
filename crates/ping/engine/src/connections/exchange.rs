//! The request and the answer of an HTTP probe, on a socket that does not block.

use std::{
    io::{self, ErrorKind, Read as _, Write as _},
    net::{IpAddr, SocketAddr, TcpStream},
};

use heartprobe_fleet::{HttpQuery, TlsHandle};
use heartprobe_probes::{
    tls as probe_tls,
    tls::{ClientConnection, TlsError},
};
use heartprobe_verdicts::connection::{Failure, HeadReader};

/// How much is read at most, with certificates, headers and body. A short body is read to its end only so that the server logs no
/// broken connection.
const MOST_BYTES: usize = 2 * HeadReader::MOST_BYTES;

/// One request.
pub(super) struct Exchange {
    /// What is not written yet.
    request: Vec<u8>,
    transport: Transport,
    /// `None` once the result is known.
    head: Option<HeadReader>,
    result: Option<Result<u16, Failure>>,
    received: usize,
    is_over: bool,
    certificate_expiry: Option<u64>,
}

enum Transport {
    Plain,
    /// TLS starts only once the connection is established, so silent hosts cost no key generation.
    TlsWanted(TlsHandle, Option<String>, IpAddr),
    Tls(TlsHandle, Box<ClientConnection>),
}

impl Exchange {
    pub(super) fn new(query: &HttpQuery, name: Option<&str>, to: SocketAddr) -> Self {
        let transport = query.tls.clone().map_or(Transport::Plain, |tls| {
            let host = query.header("host").and_then(|host| host.split(':').next());
            Transport::TlsWanted(tls, host.or(name).map(str::to_owned), to.ip())
        });
        Self {
            request: query.request(name, to),
            transport,
            head: Some(HeadReader::default()),
            result: None,
            received: 0,
            is_over: false,
            certificate_expiry: None,
        }
    }

    pub(super) const fn is_over(&self) -> bool {
        self.is_over
    }

    pub(super) const fn certificate_expiry(&self) -> Option<u64> {
        self.certificate_expiry
    }

    /// Writes and reads as much as possible. Returns the good status or the failure, once.
    pub(super) fn advance(
        &mut self,
        stream: &TcpStream,
        buffer: &mut [u8],
    ) -> Option<Result<u16, Failure>> {
        let end = loop {
            match self.step(stream, buffer) {
                Ok(true) if self.received > MOST_BYTES => break Some(Failure::EndlessHeaders),
                Ok(true) => {}
                Ok(false) => break None,
                Err(failure) => break Some(failure),
            }
        };
        if let Some(failure) = end {
            self.is_over = true;
            self.conclude(Err(failure));
        }
        self.result.take()
    }

    /// Writes what waits, and reads once. Returns whether there may be more to read.
    fn step(&mut self, mut stream: &TcpStream, buffer: &mut [u8]) -> Result<bool, Failure> {
        let (tls, session) = match &mut self.transport {
            Transport::Plain => {
                if !self.request.is_empty() {
                    let written = progress(stream.write(&self.request))?;
                    self.request.drain(..written);
                }
                let length = progress(stream.read(buffer))?;
                self.received += length;
                self.read_head(&buffer[..length])?;
                return Ok(length > 0);
            }
            Transport::TlsWanted(tls, name, ip) => {
                let mut session =
                    probe_tls::begin(tls, name.as_deref(), *ip).map_err(|_| Failure::Handshake)?;
                session.set_buffer_limit(None);
                // It is sent after the handshake.
                let request = std::mem::take(&mut self.request);
                session
                    .writer()
                    .write_all(&request)
                    .map_err(|_| Failure::Handshake)?;
                self.transport = Transport::Tls(tls.clone(), Box::new(session));
                return Ok(true);
            }
            Transport::Tls(tls, session) => (tls, session),
        };
        // If that fails, an alert that tells why may still wait to be read.
        while session.wants_write()
            && session
                .write_tls(&mut stream)
                .is_ok_and(|length| length > 0)
        {}
        let length = progress(session.read_tls(&mut stream))?;
        self.received += length;
        let error: Option<TlsError> = session.process_new_packets().err();
        self.certificate_expiry = self
            .certificate_expiry
            .or_else(|| probe_tls::expiry(tls, session, error.as_ref()));
        if let Some(error) = error {
            // The alert, for the server's log.
            let _ = session.write_tls(&mut stream);
            return Err(probe_tls::failure(session, &error));
        }
        while let Transport::Tls(_, session) = &mut self.transport {
            match progress(session.reader().read(buffer))? {
                0 => break,
                length => self.read_head(&buffer[..length])?,
            }
        }
        Ok(length > 0)
    }

    fn read_head(&mut self, bytes: &[u8]) -> Result<(), Failure> {
        match self.head.as_mut().map(|head| head.read(bytes)) {
            None | Some(Ok(None)) => {}
            Some(Ok(Some(status))) => self.conclude(Ok(status)),
            Some(Err(status @ Failure::Status(_))) => self.conclude(Err(status)),
            Some(Err(failure)) => return Err(failure),
        }
        Ok(())
    }

    /// Sets the result, unless there has been one.
    fn conclude(&mut self, result: Result<u16, Failure>) {
        if self.head.take().is_some() {
            self.result = Some(result);
        }
    }
}

/// Returns how many bytes a call has moved; 0: it has to wait.
fn progress(moved: io::Result<usize>) -> Result<usize, Failure> {
    match moved {
        Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(0),
        Ok(0) | Err(_) => Err(Failure::Closed),
        Ok(length) => Ok(length),
    }
}
