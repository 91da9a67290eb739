//! The way of an HTTP probe from one server to the next.

use std::{
    net::{IpAddr, SocketAddr},
    sync::Arc,
};

use heartprobe_net::connection::{ConnectOptions, Connection, Transport};
use heartprobe_probes::{
    http::{
        HttpProbe,
        redirect::{MOST_REDIRECTS, Redirect, Server, check_destination},
    },
    names::RedirectNames,
};
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::connection::{ConnectionResult, Failure};

use super::{elapsed::Elapsed, exchange::Exchange};

/// The redirects of one probe.
pub(super) struct Redirects {
    egress: Egress,
    traffic_class: u8,
    /// The address of the current server.
    from: IpAddr,
    count: u8,
    last: Option<Box<Redirect>>,
    /// Whether the last redirect has no socket yet.
    is_pending: bool,
    /// The addresses of its server that were not tried, the next one last.
    untried: Vec<IpAddr>,
    /// The age of the probe at which the next address is tried, ns; 0 after a refusal.
    next_try: u64,
}

impl Redirects {
    pub(super) const fn new(from: IpAddr, egress: Egress, traffic_class: u8) -> Self {
        Self {
            egress,
            traffic_class,
            from,
            count: 0,
            last: None,
            is_pending: false,
            untried: Vec::new(),
            next_try: 0,
        }
    }

    pub(super) const fn is_pending(&self) -> bool {
        self.is_pending
    }

    pub(super) const fn has_untried_address(&self) -> bool {
        !self.untried.is_empty()
    }

    /// Makes the next address due, because the current one has refused the connection.
    pub(super) const fn skip_address(&mut self) {
        self.next_try = 0;
    }

    /// Returns the server of the last valid redirect.
    pub(super) fn origin(&self) -> Option<Arc<str>> {
        Some(self.last.as_ref()?.origin.clone())
    }

    /// Notes the next redirect; `None` stands for an invalid one.
    pub(super) fn push(&mut self, redirect: Option<Box<Redirect>>) -> Result<(), Failure> {
        if self.count == MOST_REDIRECTS {
            return Err(Failure::TooManyRedirects);
        }
        self.count += 1;
        self.last = Some(redirect.ok_or(Failure::RedirectInvalid)?);
        self.is_pending = true;
        Ok(())
    }

    /// Connects to the next address of the last redirect, with a socket below `descriptors`.
    /// Returns `None` if the probe has to wait, and its result if it ends here.
    pub(super) fn connect(
        &mut self,
        names: &mut RedirectNames,
        descriptors: i32,
        elapsed: Elapsed,
    ) -> Option<Result<(Connection, Exchange), ConnectionResult>> {
        let redirect = self.last.as_ref()?;
        // The first failure counts, because later addresses may be of a family without a route.
        let mut failure = None;
        let is_first = self.is_pending;
        if is_first {
            let addresses = match &redirect.server {
                Server::Address(ip) => std::slice::from_ref(ip),
                Server::Name(name) => names.addresses(name)?,
            };
            self.is_pending = false;
            self.untried = match usable(self.from, addresses) {
                Ok(addresses) => addresses,
                Err(failure) => return Some(Err(ConnectionResult::Failed(failure))),
            };
        } else if elapsed.total < self.next_try {
            return None;
        } else if self.next_try == 0 {
            failure = Some(ConnectionResult::Failed(Failure::RedirectUnreachable));
        }
        // A slower handshake would leave too little time for the request.
        self.next_try = elapsed.total.midpoint(elapsed.timeout);
        while let Some(ip) = self.untried.pop() {
            match self.open(redirect, ip, descriptors) {
                Ok(opened) => {
                    self.from = ip;
                    return Some(Ok(opened));
                }
                Err(result) if is_first => failure = failure.or(Some(result)),
                Err(_) => {}
            }
        }
        failure.map(Err)
    }

    fn open(
        &self,
        redirect: &Redirect,
        ip: IpAddr,
        descriptors: i32,
    ) -> Result<(Connection, Exchange), ConnectionResult> {
        let to = SocketAddr::new(ip, redirect.port);
        let options = ConnectOptions {
            egress: &self.egress,
            traffic_class: self.traffic_class,
            transport: Transport::Stream,
            ttl: None,
            descriptors,
        };
        let connection =
            Connection::open(to, &options).map_err(|error| match error.raw_os_error() {
                // No route leads there, although the monitor has just reached the target.
                Some(libc::ENETUNREACH | libc::EHOSTUNREACH | libc::EINVAL) => {
                    ConnectionResult::Failed(Failure::RedirectUnreachable)
                }
                _ => ConnectionResult::Unsent,
            })?;
        let probe = HttpProbe::new(redirect.query.clone(), None, to);
        Ok((connection, Exchange::new(Box::new(probe))))
    }
}

/// Returns the addresses to which a server at `from` may redirect, the preferred one last.
fn usable(from: IpAddr, addresses: &[IpAddr]) -> Result<Vec<IpAddr>, Failure> {
    if addresses.is_empty() {
        return Err(Failure::RedirectName);
    }
    let mut allowed: Vec<_> = addresses.iter().rev().copied().collect();
    allowed.retain(|&ip| check_destination(from, ip).is_ok());
    // The family of the current server is known to work, and is that of the source address.
    allowed.sort_by_key(|ip| ip.is_ipv4() == from.is_ipv4());
    if allowed.is_empty() {
        return Err(Failure::RedirectInvalid);
    }
    Ok(allowed)
}
