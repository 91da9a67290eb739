//! One probe, from its first packet to its result.

use std::{io, net::SocketAddr, time::Duration};

use heartprobe_fleet::Query;
use heartprobe_net::connection::{
    ConnectOptions, Connection, Handshake, Poller, Readiness, Transport,
};
use heartprobe_probes::{
    dns::{Question, Reply},
    kinds,
    names::RedirectNames,
    protocol::{Answer, Outcome},
};
use heartprobe_time::nanos;
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::{
    connection::{CertificateChain, ConnectionResult, FailedProbe, Failure, FailureDetail},
    rejection::RejectionReason,
};

use super::{
    chains::Chains, datagram::Datagram, elapsed::Elapsed, exchange::Exchange, redirects::Redirects,
};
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
    /// What to ask; `None`: the TCP handshake is all.
    pub query: Option<&'a Query>,
    /// Source, interface and DSCP.
    pub egress: &'a Egress,
    /// The type of service or traffic class, unless `egress` has one.
    pub traffic_class: u8,
    /// Later answers do not count.
    pub timeout: Duration,
}

/// What sockets must share to be interchangeable: their transport, whether they are for IPv6, and
/// their traffic class.
pub(super) type SocketKind = (Transport, bool, u8);

impl ConnectionRequest<'_> {
    const fn transport(&self) -> Transport {
        match self.query {
            None => Transport::Handshake,
            Some(Query::Dns(query)) if !query.is_tcp => Transport::Datagram,
            Some(_) => Transport::Stream,
        }
    }

    /// Returns the kind of its socket; `None` if that is bound, or carries a stream, and so is used
    /// only once.
    pub(super) fn socket_kind(&self) -> Option<SocketKind> {
        let transport = self.transport();
        let is_bound = self.egress.source.is_some() || self.egress.interface.is_some();
        let traffic_class = self.egress.traffic_class().unwrap_or(self.traffic_class);
        let kind = (transport, self.to.is_ipv6(), traffic_class);
        (!is_bound && transport != Transport::Stream).then_some(kind)
    }
}

/// What a probe has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeOutcome {
    /// Its result.
    pub result: ConnectionResult,
    /// What else is known of a failure.
    pub detail: Option<FailureDetail>,
    /// The chains that it has found out, by their `ChainOwner`.
    pub chains: [Option<CertificateChain>; 2],
}

impl From<ConnectionResult> for ProbeOutcome {
    fn from(result: ConnectionResult) -> Self {
        Self { result, detail: None, chains: [None, None] }
    }
}

impl From<FailedProbe> for ProbeOutcome {
    fn from(FailedProbe { failure, detail }: FailedProbe) -> Self {
        Self { detail, ..ConnectionResult::Failed(failure).into() }
    }
}

/// A probe whose socket is open.
pub(super) struct Attempt {
    connection: Connection,
    kind: Option<SocketKind>,
    to: SocketAddr,
    talk: Talk,
    /// Set if redirects are followed.
    redirects: Option<Box<Redirects>>,
    /// Set if a server may speak TLS.
    chains: Option<Box<Chains>>,
    /// The failure if a further connection cannot be made. It is set once the target has answered,
    /// and so is known to live.
    if_unreached: Option<Failure>,
    is_connected: bool,
    has_result: bool,
    /// Whether the socket has had an error, or a repeated SYN, which Linux before 5.6 would count for its next connection, too.
    is_used_up: bool,
}

/// What happens on a socket.
enum Talk {
    /// The TCP handshake is all.
    Nothing,
    Stream(Box<Exchange>),
    Datagram(Box<Datagram>),
}

impl Attempt {
    /// Begins it with a `spare` socket, or with a new one below `descriptors`.
    pub(super) fn begin(
        request: &ConnectionRequest<'_>,
        spare: Option<Connection>,
        descriptors: i32,
    ) -> io::Result<Self> {
        let &ConnectionRequest { to, name, query, egress, traffic_class, .. } = request;
        let transport = request.transport();
        let options = ConnectOptions { egress, traffic_class, transport, ttl: None, descriptors };
        let connection = match spare {
            Some(spare) => spare.connect(to)?,
            None => Connection::open(to, &options)?,
        };
        let talk = match query {
            None => Talk::Nothing,
            Some(Query::Dns(query)) if transport == Transport::Datagram => {
                Talk::Datagram(Datagram::send(&connection, Question::new(query), &options)?.into())
            }
            Some(query) => Talk::Stream(Exchange::new(kinds::begin(query, name, to)).into()),
        };
        let redirects = || Redirects::new(to.ip(), egress.clone(), traffic_class).into();
        Ok(Self {
            connection,
            kind: request.socket_kind(),
            to,
            talk,
            redirects: query.is_some_and(Query::follows_redirects).then(redirects),
            chains: query.is_some_and(Query::may_use_tls).then(Box::default),
            if_unreached: None,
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
        let is_read = match &self.talk {
            Talk::Stream(exchange) => exchange.is_over(),
            Talk::Nothing | Talk::Datagram(_) => true,
        };
        self.has_result && (is_read || !self.is_connected)
    }

    /// Continues after a change of the socket. Returns the finding, once.
    pub(super) fn advance(
        &mut self,
        readiness: Readiness,
        elapsed: Elapsed,
        buffer: &mut [u8],
    ) -> Option<ProbeOutcome> {
        let finding = self.next_result(readiness, elapsed, buffer)?;
        self.is_used_up = readiness.has_error || elapsed.total >= nanos(FIRST_RETRANSMISSION);
        Some(self.conclude(finding))
    }

    /// Returns whether [`Self::reconnect`] must be called, even without an event.
    pub(super) fn needs_polling(&self) -> bool {
        let is_connecting = !self.is_connected && !self.has_result;
        let has_untried_address =
            self.redirects.as_deref().is_some_and(Redirects::has_untried_address);
        self.awaits_socket() || is_connecting && has_untried_address
    }

    /// Returns whether it is done with its socket, and needs another.
    pub(super) fn awaits_socket(&self) -> bool {
        matches!(&self.talk, Talk::Datagram(datagram) if datagram.needs_tcp)
            || self.redirects.as_deref().is_some_and(Redirects::is_pending)
    }

    /// Makes the next connection, for a truncated answer or once the address of a redirect is
    /// known, and registers that socket with `token`. Returns the finding if the probe ends here.
    pub(super) fn reconnect(
        &mut self,
        names: &mut RedirectNames,
        descriptors: i32,
        poller: &Poller,
        token: u64,
        elapsed: Elapsed,
    ) -> Option<ProbeOutcome> {
        let next = if let Some(redirects) = &mut self.redirects {
            redirects.connect(names, descriptors, elapsed)?
        } else if let Talk::Datagram(datagram) = std::mem::replace(&mut self.talk, Talk::Nothing) {
            datagram.retry(self.to, descriptors).map_err(|_| ConnectionResult::Unsent)
        } else {
            Err(ConnectionResult::Unsent)
        };
        self.is_connected = false;
        self.kind = None;
        let result = match next {
            Ok((connection, exchange)) if poller.add(&connection, token).is_ok() => {
                self.connection = connection;
                self.talk = Talk::Stream(exchange.into());
                return None;
            }
            Ok(_) => ConnectionResult::Unsent,
            Err(result) => result,
        };
        Some(self.conclude(result.into()))
    }

    fn conclude(&mut self, mut finding: ProbeOutcome) -> ProbeOutcome {
        self.has_result = true;
        if let Some(origin) = self.redirects.as_deref().and_then(Redirects::origin) {
            finding.detail = Some(FailureDetail::RedirectedTo(origin));
        }
        if let Some(chains) = self.chains.take() {
            let is_answered = matches!(finding.result, ConnectionResult::Answered { .. });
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
            && let Talk::Stream(exchange) = &mut self.talk
            && let Some(chain) = exchange.take_chain()
        {
            chains.add(chain);
        }
    }

    fn next_result(
        &mut self,
        readiness: Readiness,
        elapsed: Elapsed,
        buffer: &mut [u8],
    ) -> Option<ProbeOutcome> {
        if !self.is_connected {
            let refusal = readiness.has_error.then(|| refusal(&self.connection, self.to));
            if let Some(refusal) = refusal.flatten() {
                if let Some(redirects) = &mut self.redirects
                    && redirects.has_untried_address()
                {
                    redirects.skip_address();
                    return None;
                }
                return Some(self.unreached(refusal).into());
            }
            if self.is_with_itself() {
                return Some(ConnectionResult::Failed(Failure::Refused).into());
            }
        }
        let outcome = match &mut self.talk {
            Talk::Nothing => {
                self.is_connected = true;
                return Some(self.judge_handshake(elapsed).into());
            }
            Talk::Stream(exchange) => {
                self.is_connected = true;
                exchange.advance(self.connection.socket(), readiness, buffer)?
            }
            Talk::Datagram(datagram) => match datagram.receive(&self.connection, buffer) {
                Reply::Stray => return None,
                Reply::Truncated => {
                    datagram.needs_tcp = true;
                    self.if_unreached = Some(Failure::Truncated);
                    return None;
                }
                Reply::Judged(outcome) => {
                    self.is_connected = true;
                    outcome
                }
            },
        };
        self.collect_chain();
        self.judge_answer(outcome, elapsed)
    }

    fn judge_handshake(&self, elapsed: Elapsed) -> ConnectionResult {
        match self.handshake(elapsed) {
            Ok(rtt) if rtt <= elapsed.timeout => ConnectionResult::Answered { rtt, status: None },
            Ok(_) => ConnectionResult::Silent,
            Err(_) => ConnectionResult::Unsent,
        }
    }

    /// Returns the finding for what a server has answered; `None` if the probe goes on.
    fn judge_answer(&mut self, outcome: Outcome, elapsed: Elapsed) -> Option<ProbeOutcome> {
        let status = match outcome {
            Ok(Answer::Good(status)) => status,
            Ok(Answer::Redirect(redirect)) => {
                self.if_unreached = Some(Failure::RedirectUnreachable);
                let failure = self.redirects.as_mut()?.push(redirect).err()?;
                return Some(ConnectionResult::Failed(failure).into());
            }
            // The server may have given up waiting for the request.
            Err(FailedProbe {
                failure: Failure::Closed | Failure::Status(408) | Failure::StepMismatch,
                ..
            }) if elapsed.is_stalled() => return Some(ConnectionResult::Unsent.into()),
            Err(failed) => return Some(failed.into()),
        };
        let rtt = match elapsed.stalled {
            0 => elapsed.total,
            stalled => {
                elapsed.total.saturating_sub(stalled).max(self.handshake(elapsed).unwrap_or(0))
            }
        };
        let result = if rtt <= elapsed.timeout {
            ConnectionResult::Answered { rtt, status }
        } else if elapsed.is_stalled() {
            ConnectionResult::Unsent
        } else {
            ConnectionResult::Failed(Failure::Timeout)
        };
        Some(result.into())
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
            && self.connection.socket().local_addr().is_ok_and(|at| at.as_socket() == Some(self.to))
    }

    /// Returns the result if no connection is established.
    fn unreached(&self, result: ConnectionResult) -> ConnectionResult {
        self.if_unreached.map_or(result, ConnectionResult::Failed)
    }

    /// Returns the finding if there is no result at the timeout.
    fn timed_out(&self, elapsed: Elapsed) -> ProbeOutcome {
        let has_answered = self.is_connected || self.if_unreached.is_some();
        // Neither a stall nor the monitor's DNS is the fault of the target.
        if has_answered && elapsed.is_stalled() || self.awaits_socket() {
            return ConnectionResult::Unsent.into();
        }
        match &self.talk {
            Talk::Stream(exchange) if self.is_connected => exchange.timed_out().into(),
            _ => self.unreached(ConnectionResult::Silent).into(),
        }
    }
}

/// Takes the error of a socket, and returns why its first packet was refused; `None` if it was not.
pub(crate) fn refusal(connection: &Connection, to: SocketAddr) -> Option<ConnectionResult> {
    let errno = connection.socket().take_error().ok()??.raw_os_error()?;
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
