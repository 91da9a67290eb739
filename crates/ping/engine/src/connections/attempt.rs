//! One TCP or HTTP probe, from its SYN to its result.

use std::{io, net::SocketAddr, time::Duration};

use heartprobe_fleet::HttpQuery;
use heartprobe_net::tcp::{ConnectOptions, Connection, Handshake};
use heartprobe_time::nanos;
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::{
    connection::{ConnectionResult, Failure},
    rejection::RejectionReason,
};

use super::exchange::Exchange;
use crate::socket::rejected;

/// When Linux first retransmits a SYN.
const FIRST_RETRANSMISSION: Duration = Duration::from_secs(1);

/// What to probe, and how.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionRequest<'a> {
    /// The target's address.
    pub to: SocketAddr,
    /// Its DNS name, for `Host` and TLS.
    pub name: Option<&'a str>,
    /// The request; `None`: the handshake is all.
    pub http: Option<&'a HttpQuery>,
    /// Source, interface and DSCP.
    pub egress: &'a Egress,
    /// The type of service or traffic class, unless `egress` has one.
    pub traffic_class: u8,
    /// Later answers do not count. Less than 2^32 ns.
    pub timeout: Duration,
}

/// What sockets must share to be interchangeable: whether they are for IPv6, and their traffic class.
pub(super) type SocketKind = (bool, u8);

impl ConnectionRequest<'_> {
    /// Returns the kind of its socket; `None` if that is bound, or carries data, and so is used only once.
    pub(super) fn socket_kind(&self) -> Option<SocketKind> {
        let is_plain =
            self.http.is_none() && self.egress.source.is_none() && self.egress.interface.is_none();
        is_plain.then(|| {
            (
                self.to.is_ipv6(),
                self.egress.traffic_class().unwrap_or(self.traffic_class),
            )
        })
    }
}

/// What a probe has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its result.
    pub result: ConnectionResult,
    /// When the server's certificate expires, s since the Unix epoch.
    pub certificate_expiry: Option<u64>,
}

/// The age of a probe, ns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Elapsed {
    pub(super) total: u64,
    /// The part of the total in which the monitor was stalled.
    pub(super) stalled: u64,
    pub(super) timeout: u64,
}

/// A probe whose socket is open.
pub(super) struct Attempt {
    connection: Connection,
    kind: Option<SocketKind>,
    to: SocketAddr,
    exchange: Option<Box<Exchange>>,
    is_connected: bool,
    has_result: bool,
    /// Whether the socket has had an error, or a repeated SYN, which Linux before 5.6 would count for its next connection, too.
    is_used_up: bool,
}

impl Attempt {
    /// Begins it with a `spare` socket, or with a new one below `descriptors`.
    pub(super) fn begin(
        request: &ConnectionRequest<'_>,
        spare: Option<Connection>,
        descriptors: i32,
    ) -> io::Result<Self> {
        let options = ConnectOptions {
            egress: request.egress,
            traffic_class: request.traffic_class,
            is_handshake_only: request.http.is_none(),
            ttl: None,
            descriptors,
        };
        Ok(Self {
            connection: match spare {
                Some(spare) => spare.connect(request.to, options.is_handshake_only)?,
                None => Connection::open(request.to, &options)?,
            },
            kind: request.socket_kind(),
            to: request.to,
            exchange: request
                .http
                .map(|query| Box::new(Exchange::new(query, request.name, request.to))),
            is_connected: false,
            has_result: false,
            is_used_up: false,
        })
    }

    pub(super) const fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Resets the connection. Returns the socket if it can be used again.
    pub(super) fn into_spare(self) -> Option<(SocketKind, Connection)> {
        let kind = self
            .kind
            .filter(|_| self.is_connected && !self.is_used_up)?;
        self.connection.disconnect().ok()?;
        Some((kind, self.connection))
    }

    /// Returns whether the socket can be closed.
    pub(super) fn is_over(&self) -> bool {
        let is_read = self
            .exchange
            .as_ref()
            .is_none_or(|exchange| exchange.is_over());
        self.has_result && (is_read || !self.is_connected)
    }

    /// Continues after a change of the socket. Returns the finding, once.
    pub(super) fn advance(
        &mut self,
        has_error: bool,
        elapsed: Elapsed,
        buffer: &mut [u8],
    ) -> Option<Finding> {
        let result = self.next_result(has_error, elapsed, buffer)?;
        self.has_result = true;
        self.is_used_up = has_error || elapsed.total >= nanos(FIRST_RETRANSMISSION);
        let certificate_expiry = self
            .exchange
            .as_ref()
            .and_then(|exchange| exchange.certificate_expiry());
        Some(Finding {
            result,
            certificate_expiry,
        })
    }

    fn next_result(
        &mut self,
        has_error: bool,
        elapsed: Elapsed,
        buffer: &mut [u8],
    ) -> Option<ConnectionResult> {
        if !self.is_connected {
            if let Some(refusal) = has_error
                .then(|| refusal(&self.connection, self.to))
                .flatten()
            {
                return Some(refusal);
            }
            if self.is_with_itself() {
                return Some(ConnectionResult::Failed(Failure::Refused));
            }
            self.is_connected = true;
        }
        let Some(exchange) = &mut self.exchange else {
            return Some(match self.handshake(elapsed) {
                Ok(rtt) if rtt <= elapsed.timeout => ConnectionResult::Answered {
                    rtt: rtt as u32,
                    status: None,
                },
                Ok(_) => ConnectionResult::Silent,
                Err(_) => ConnectionResult::Unsent,
            });
        };
        let status = match exchange.advance(self.connection.stream(), buffer)? {
            Ok(status) => Some(status),
            // The server may have given up waiting for the request.
            Err(Failure::Closed | Failure::Status(408)) if elapsed.is_stalled() => {
                return Some(ConnectionResult::Unsent);
            }
            Err(failure) => return Some(ConnectionResult::Failed(failure)),
        };
        let rtt = match elapsed.stalled {
            0 => elapsed.total,
            own => elapsed
                .total
                .saturating_sub(own)
                .max(self.handshake(elapsed).unwrap_or(0)),
        };
        Some(if rtt <= elapsed.timeout {
            ConnectionResult::Answered {
                rtt: rtt as u32,
                status,
            }
        } else {
            self.timed_out(elapsed)
        })
    }

    /// Returns the time of the handshake, ns.
    fn handshake(&self, elapsed: Elapsed) -> io::Result<u64> {
        Ok(match self.connection.handshake()? {
            Handshake::Took(time) => time.as_nanos() as u64,
            Handshake::Repeated(ago) => elapsed.total.saturating_sub(ago.as_nanos() as u64),
        })
    }

    /// Returns whether the kernel chose the closed local port that is probed as the source, which TCP takes for a connection.
    fn is_with_itself(&self) -> bool {
        self.to.ip().is_loopback()
            && self
                .connection
                .stream()
                .local_addr()
                .is_ok_and(|own| own == self.to)
    }

    /// Returns the result if there is none at the timeout.
    pub(super) const fn timed_out(&self, elapsed: Elapsed) -> ConnectionResult {
        if !self.is_connected {
            ConnectionResult::Silent
        } else if elapsed.is_stalled() {
            ConnectionResult::Unsent
        } else {
            ConnectionResult::Failed(Failure::Timeout)
        }
    }
}

impl Elapsed {
    /// Returns whether the monitor has taken so much of the timeout that the host is not to blame.
    const fn is_stalled(self) -> bool {
        self.stalled > self.timeout / 4
    }
}

/// Takes the error of a socket, and returns why its handshake has failed; `None` if it has not.
pub(crate) fn refusal(connection: &Connection, to: SocketAddr) -> Option<ConnectionResult> {
    let errno = connection.stream().take_error().ok()??.raw_os_error()?;
    // The host accepted the connection before it reset it.
    if matches!(errno, libc::ECONNRESET | libc::EPIPE) {
        return None;
    }
    let rejection = connection.rejection(to);
    let rejection = rejection.map(|rejection| (rejected::reason(&rejection), rejection));
    Some(match rejection {
        Some((RejectionReason::Host, rejection)) if rejection.is_own => {
            ConnectionResult::Rejected(RejectionReason::Host, None)
        }
        Some((reason, rejection)) => ConnectionResult::Rejected(reason, rejection.by),
        None if errno == libc::ECONNREFUSED => ConnectionResult::Failed(Failure::Refused),
        None => ConnectionResult::Silent,
    })
}
