//! The socket of a [sweep](heartprobe_core::trace::Sweep): sends pings that end on the way, and hears which router says so.

use std::{io, net::SocketAddr};

use heartprobe_core::{rejection::RejectionReason, trace::HopReply};
use heartprobe_sys::udp::{Inbox, Outbox, Rejection, Socket, SocketOptions};
use probe_common::{
    icmp::Echo,
    index::TargetIndex,
    maps::{ProbeKind, Settings},
};

use super::{outgoing, socket::rejected};

const OPTIONS: SocketOptions = SocketOptions {
    receive_buffer: 0,
    send_buffer: 0,
    local_address: true,
    rejections: true,
};

/// A socket for pings to one host, of the kind that it answers. They do not count as those that verdicts are made of.
pub struct TraceSocket {
    socket: Socket,
    target: TargetIndex,
    probe: ProbeKind,
    to: SocketAddr,
    /// Its port, or the identifier of its echo requests.
    port: u16,
    settings: Settings,
    outbox: Outbox,
    inbox: Inbox,
}

impl TraceSocket {
    /// Opens a socket for pings to a target at its address.
    ///
    /// # Errors
    /// If this process may not have one, or the machine does not have the family.
    pub fn open(
        target: TargetIndex,
        probe: ProbeKind,
        to: SocketAddr,
        settings: Settings,
    ) -> io::Result<Self> {
        let (socket, port) = outgoing::open_spare(probe, to.is_ipv6(), &OPTIONS)?;
        Ok(Self {
            socket,
            target,
            probe,
            to,
            port,
            settings,
            outbox: Outbox::new(1),
            inbox: Inbox::new(1),
        })
    }

    /// Sends a ping that passes `ttl` - 1 routers.
    ///
    /// # Errors
    /// If it did not leave.
    pub fn ping(&mut self, ttl: u8) -> io::Result<()> {
        self.socket.set_ttl(ttl)?;
        self.outbox.clear();
        let ping = (self.target, ttl.into());
        outgoing::push(
            &mut self.outbox,
            self.probe,
            self.to,
            self.port,
            ping,
            &self.settings,
        );
        self.socket.send(&mut self.outbox, 0).map(drop)
    }

    /// Returns what came back, if something did. Anybody on the way can send it, so it is only evidence.
    pub fn reply(&mut self) -> Option<HopReply> {
        while let Ok(Some(rejection)) = self.socket.next_rejection() {
            if let Some(reply) = self.hop_reply(&rejection) {
                return Some(reply);
            }
        }
        // An error here is one of those above.
        while self
            .socket
            .receive(&mut self.inbox)
            .is_ok_and(|count| count > 0)
        {
            let mut datagrams = self.inbox.datagrams();
            if datagrams.any(|datagram| datagram.source.ip() == self.to.ip()) {
                return Some(HopReply::Arrived);
            }
        }
        None
    }

    fn hop_reply(&self, rejection: &Rejection) -> Option<HopReply> {
        // A raw socket also gets the errors of other pingers.
        let is_own = self.probe != ProbeKind::Icmp
            || Echo::quoted(rejection.quote()).is_some_and(|echo| echo.identifier == self.port);
        let by = rejection.by.filter(|_| is_own && !rejection.is_own)?;
        Some(match rejected::reason(rejection) {
            _ if by == self.to.ip() => HopReply::Arrived,
            RejectionReason::TtlExceeded => HopReply::Expired(by),
            reason => HopReply::Rejected(by, reason),
        })
    }
}
