//! The way of an HTTP probe from one server to the next.

use std::net::{IpAddr, SocketAddr};

use heartprobe_net::tcp::{ConnectOptions, Connection};
use heartprobe_probes::{
    names::RedirectNames,
    redirect::{MOST_REDIRECTS, Redirect, Server, check_destination},
};
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::connection::{ConnectionResult, Failure};

use super::exchange::Exchange;

/// The redirects of one probe.
pub(super) struct Redirects {
    egress: Egress,
    traffic_class: u8,
    /// The address of the current server.
    from: IpAddr,
    count: u8,
    /// The redirect that has no connection yet.
    pending: Option<Redirect>,
}

impl Redirects {
    pub(super) const fn new(from: IpAddr, egress: Egress, traffic_class: u8) -> Self {
        Self {
            egress,
            traffic_class,
            from,
            count: 0,
            pending: None,
        }
    }

    /// Returns whether the target has answered with a redirect.
    pub(super) const fn has_begun(&self) -> bool {
        self.count > 0
    }

    pub(super) const fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    /// Notes the next redirect; `None` stands for an invalid one.
    pub(super) fn push(&mut self, redirect: Option<Redirect>) -> Result<(), Failure> {
        if self.count == MOST_REDIRECTS {
            return Err(Failure::TooManyRedirects);
        }
        self.count += 1;
        self.pending = Some(redirect.ok_or(Failure::RedirectInvalid)?);
        Ok(())
    }

    /// Connects to the server of the pending redirect, with a socket below `descriptors`. Returns `None` while its name is being
    /// resolved, and the result of the probe if that ends here.
    pub(super) fn connect(
        &mut self,
        names: &mut RedirectNames,
        descriptors: i32,
    ) -> Option<Result<(Connection, Exchange), ConnectionResult>> {
        let ip = match &self.pending.as_ref()?.server {
            Server::Address(ip) => Some(*ip),
            Server::Name(name) => {
                // The family of the current server is known to work, and is that of the source address.
                let addresses = names.addresses(name)?.iter().copied();
                addresses.min_by_key(|ip| ip.is_ipv4() != self.from.is_ipv4())
            }
        };
        let redirect = self.pending.take()?;
        Some(self.open(redirect, ip, descriptors))
    }

    fn open(
        &mut self,
        redirect: Redirect,
        ip: Option<IpAddr>,
        descriptors: i32,
    ) -> Result<(Connection, Exchange), ConnectionResult> {
        let ip = ip.ok_or(ConnectionResult::Failed(Failure::RedirectName))?;
        check_destination(self.from, ip).map_err(ConnectionResult::Failed)?;
        self.from = ip;
        let to = SocketAddr::new(ip, redirect.port);
        let options = ConnectOptions {
            egress: &self.egress,
            traffic_class: self.traffic_class,
            is_handshake_only: false,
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
        Ok((connection, Exchange::new(redirect.query, None, to)))
    }
}
