//! One TCP or HTTP probe, from its SYN to its result.

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use heartprobe_fleet::HttpQuery;
use heartprobe_net::tcp::{ConnectOptions, Connection, Handshake, Poller};
use heartprobe_probes::{answer::Answer, names::RedirectNames};
use heartprobe_time::nanos;
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::{
    connection::{CertificateChain, ConnectionResult, Failure},
    rejection::RejectionReason,
};

use super::{chains::Chains, elapsed::Elapsed, exchange::Exchange, redirects::Redirects};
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
    /// Later answers do not count.
    pub timeout: Duration,
}

/// What sockets must share to be interchangeable: whether they are for IPv6, and their traffic class.
pub(super) type SocketKind = (bool, u8);

impl ConnectionRequest<'_> {
    /// Returns the kind of its socket; `None` if that is bound, or carries data, and so is used only once.
    pub(super) fn socket_kind(&self) -> Option<SocketKind> {
        let is_plain =
            self.http.is_none() && self.egress.source.is_none() && self.egress.interface.is_none();
        is_plain
            .then(|| (self.to.is_ipv6(), self.egress.traffic_class().unwrap_or(self.traffic_class)))
    }
}

/// What a probe has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeOutcome {
    /// Its result.
    pub result: ConnectionResult,
    /// The server of its last redirect.
    pub redirected_to: Option<Arc<str>>,
    /// The chains that it has found out, by their `ChainOwner`.
    pub chains: [Option<CertificateChain>; 2],
}

impl ProbeOutcome {
    pub(super) const fn new(result: ConnectionResult, redirected_to: Option<Arc<str>>) -> Self {
        Self { result, redirected_to, chains: [None, None] }
    }
}

/// A probe whose socket is open.
pub(super) struct Attempt {
    connection: Connection,
    kind: Option<SocketKind>,
    to: SocketAddr,
    exchange: Option<Box<Exchange>>,
    /// Set if redirects are followed.
    redirects: Option<Box<Redirects>>,
    /// Set if a server may speak TLS.
    chains: Option<Box<Chains>>,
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
                .map(|query| Box::new(Exchange::new(query.clone(), request.name, request.to))),
            redirects: request.http.and_then(|query| query.redirects.as_ref()).map(|_| {
                let egress = request.egress.clone();
                Box::new(Redirects::new(request.to.ip(), egress, request.traffic_class))
            }),
            chains: request.http.filter(|query| query.may_use_tls()).map(|_| Box::default()),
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
        let kind = self.kind.filter(|_| self.is_connected && !self.is_used_up)?;
        self.connection.disconnect().ok()?;
        Some((kind, self.connection))
    }

    /// Returns whether the socket can be closed.
    pub(super) fn is_over(&self) -> bool {
        let is_read = self.exchange.as_ref().is_none_or(|exchange| exchange.is_over());
        self.has_result && (is_read || !self.is_connected)
    }

    /// Continues after a change of the socket. Returns the finding, once.
    pub(super) fn advance(
        &mut self,
        has_error: bool,
        elapsed: Elapsed,
        buffer: &mut [u8],
    ) -> Option<ProbeOutcome> {
        let result = self.next_result(has_error, elapsed, buffer)?;
        self.is_used_up = has_error || elapsed.total >= nanos(FIRST_RETRANSMISSION);
        Some(self.conclude(result))
    }

    /// Returns whether [`Self::follow_redirect`] must be called, even without an event.
    pub(super) fn needs_polling(&self) -> bool {
        let is_connecting = !self.is_connected && !self.has_result;
        self.redirects.as_ref().is_some_and(|redirects| {
            redirects.is_pending() || is_connecting && redirects.has_untried_address()
        })
    }

    /// Returns whether it waits for the address of a redirect.
    pub(super) fn has_pending_redirect(&self) -> bool {
        self.redirects.as_ref().is_some_and(|redirects| redirects.is_pending())
    }

    fn is_redirected(&self) -> bool {
        self.redirects.as_ref().is_some_and(|redirects| redirects.has_begun())
    }

    /// Connects to the next server once its address is known, and registers that socket with `token`. Returns the finding if the
    /// probe ends here.
    pub(super) fn follow_redirect(
        &mut self,
        names: &mut RedirectNames,
        descriptors: i32,
        poller: &Poller,
        token: u64,
        elapsed: Elapsed,
    ) -> Option<ProbeOutcome> {
        let next = self.redirects.as_mut()?.connect(names, descriptors, elapsed)?;
        self.is_connected = false;
        let result = match next {
            Ok((connection, exchange)) if poller.add(&connection, token).is_ok() => {
                self.connection = connection;
                self.exchange = Some(Box::new(exchange));
                return None;
            }
            Ok(_) => ConnectionResult::Unsent,
            Err(result) => result,
        };
        Some(self.conclude(result))
    }

    fn conclude(&mut self, result: ConnectionResult) -> ProbeOutcome {
        self.has_result = true;
        let mut finding =
            ProbeOutcome::new(result, self.redirects.as_deref().and_then(Redirects::origin));
        if let Some(chains) = self.chains.take() {
            let is_answered = matches!(result, ConnectionResult::Answered { .. });
            finding.chains = chains.finish(is_answered, self.redirects.is_some());
        }
        finding
    }

    /// Returns the finding of a probe that has no result at its timeout.
    pub(super) fn expire(mut self, elapsed: Elapsed) -> ProbeOutcome {
        self.collect_chain();
        self.conclude(self.timed_out(elapsed))
    }

    fn collect_chain(&mut self) {
        if let Some(chains) = &mut self.chains
            && let Some(chain) = self.exchange.as_deref_mut().and_then(Exchange::take_chain)
        {
            chains.add(chain);
        }
    }

    fn next_result(
        &mut self,
        has_error: bool,
        elapsed: Elapsed,
        buffer: &mut [u8],
    ) -> Option<ConnectionResult> {
        if !self.is_connected {
            if let Some(refusal) = has_error.then(|| refusal(&self.connection, self.to)).flatten() {
                if let Some(redirects) = &mut self.redirects
                    && redirects.has_untried_address()
                {
                    redirects.skip_address();
                    return None;
                }
                return Some(self.unreached(refusal));
            }
            if self.is_with_itself() {
                return Some(ConnectionResult::Failed(Failure::Refused));
            }
            self.is_connected = true;
        }
        let Some(exchange) = &mut self.exchange else {
            return Some(match self.handshake(elapsed) {
                Ok(rtt) if rtt <= elapsed.timeout => {
                    ConnectionResult::Answered { rtt, status: None }
                }
                Ok(_) => ConnectionResult::Silent,
                Err(_) => ConnectionResult::Unsent,
            });
        };
        let answer = exchange.advance(self.connection.stream(), buffer)?;
        self.collect_chain();
        let status = match answer {
            Ok(Answer::Good(status)) => status,
            Ok(Answer::Redirect(location)) => {
                let redirect = self.exchange.as_ref()?.redirect(&location);
                let pushed = self.redirects.as_mut()?.push(redirect);
                return pushed.err().map(ConnectionResult::Failed);
            }
            // The server may have given up waiting for the request.
            Err(Failure::Closed | Failure::Status(408)) if elapsed.is_stalled() => {
                return Some(ConnectionResult::Unsent);
            }
            Err(failure) => return Some(ConnectionResult::Failed(failure)),
        };
        let rtt = match elapsed.stalled {
            0 => elapsed.total,
            stalled => {
                elapsed.total.saturating_sub(stalled).max(self.handshake(elapsed).unwrap_or(0))
            }
        };
        Some(if rtt <= elapsed.timeout {
            ConnectionResult::Answered { rtt, status }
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
            && self.connection.stream().local_addr().is_ok_and(|local| local == self.to)
    }

    /// Returns the result if no connection is established. A target that has sent a redirect lives, whatever the next server does.
    fn unreached(&self, result: ConnectionResult) -> ConnectionResult {
        if self.is_redirected() {
            ConnectionResult::Failed(Failure::RedirectUnreachable)
        } else {
            result
        }
    }

    /// Returns the result if there is none at the timeout.
    fn timed_out(&self, elapsed: Elapsed) -> ConnectionResult {
        let has_answered = self.is_connected || self.is_redirected();
        // Neither a stall nor the monitor's DNS is the fault of the target.
        if has_answered && elapsed.is_stalled() || self.has_pending_redirect() {
            ConnectionResult::Unsent
        } else if !self.is_connected {
            self.unreached(ConnectionResult::Silent)
        } else if self.exchange.as_ref().is_some_and(|exchange| exchange.is_in_body()) {
            ConnectionResult::Failed(Failure::BodyIncomplete)
        } else {
            ConnectionResult::Failed(Failure::Timeout)
        }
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
