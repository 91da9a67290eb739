//! The socket of a [sweep](heartprobe_verdicts::trace::Sweep): sends pings with a limited TTL, and receives the routers' ICMP errors.

use std::{
    io,
    net::{IpAddr, SocketAddr},
};

use heartprobe_fleet::Class;
use heartprobe_net::{
    connection::{ConnectOptions, Connection, Transport},
    udp::{Inbox, Outbox, Rejection, Socket, SocketOptions, Via},
};
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::{
    connection::ConnectionResult, rejection::RejectionReason, trace::HopReply,
};
use probe_common::{
    icmp::Echo,
    index::TargetIndex,
    maps::{ProbeKind, Settings},
};

use super::{connections::refusal, outgoing, socket::rejected};

const OPTIONS: SocketOptions =
    SocketOptions { receive_buffer: 0, send_buffer: 0, local_address: true, rejections: true };

/// A socket for tracing one host, with the kind of probe that the host answers. Its pings do not count for verdicts.
pub struct TraceSocket(Sweeper);

enum Sweeper {
    Datagrams(Box<DatagramSweeper>),
    /// A firewall may pass nothing but the probed port, so each ping is a SYN to it.
    Connections {
        to: SocketAddr,
        egress: Egress,
        last: Option<Connection>,
    },
}

struct DatagramSweeper {
    via: Via,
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
    /// If this process may not have one, or the machine does not have the family or the interface.
    pub fn open(
        target: TargetIndex,
        class: &Class,
        to: SocketAddr,
        settings: Settings,
    ) -> io::Result<Self> {
        let Some(probe) = class.probe.datagram() else {
            let egress = class.egress.clone();
            return Ok(Self(Sweeper::Connections { to, egress, last: None }));
        };
        let (socket, port) = outgoing::open_spare(probe, to.is_ipv6(), &OPTIONS)?;
        Ok(Self(Sweeper::Datagrams(Box::new(DatagramSweeper {
            via: Via::of(&class.egress)?,
            socket,
            target,
            probe,
            to,
            port,
            settings,
            outbox: Outbox::new(),
            inbox: Inbox::new(1),
        }))))
    }

    /// Sends a ping that passes `ttl` - 1 routers.
    ///
    /// # Errors
    /// If it did not leave.
    pub fn ping(&mut self, ttl: u8) -> io::Result<()> {
        match &mut self.0 {
            Sweeper::Datagrams(sweeper) => sweeper.ping(ttl),
            Sweeper::Connections { to, egress, last } => {
                let options = ConnectOptions {
                    egress,
                    traffic_class: 0,
                    transport: Transport::Handshake,
                    ttl: Some(ttl),
                    descriptors: i32::MAX,
                };
                *last = None;
                *last = Some(Connection::open(*to, &options)?);
                Ok(())
            }
        }
    }

    /// Returns what came back, if something did. Anybody on the way can send it, so it is only evidence.
    pub fn reply(&mut self) -> Option<HopReply> {
        match &mut self.0 {
            Sweeper::Datagrams(sweeper) => sweeper.reply(),
            Sweeper::Connections { to, last, .. } => {
                let connection = last.as_ref()?;
                let reply = match refusal(connection, *to) {
                    None => connection.socket().peer_addr().ok().map(|_| HopReply::Arrived),
                    Some(ConnectionResult::Failed(_)) => Some(HopReply::Arrived),
                    Some(ConnectionResult::Rejected(reason, by)) => {
                        Some(hop_reply(by?, reason, *to))
                    }
                    Some(_) => None,
                };
                last.take_if(|_| reply.is_some());
                reply
            }
        }
    }
}

fn hop_reply(by: IpAddr, reason: RejectionReason, to: SocketAddr) -> HopReply {
    match reason {
        _ if by == to.ip() => HopReply::Arrived,
        RejectionReason::TtlExceeded => HopReply::Expired(by),
        reason => HopReply::Rejected(by, reason),
    }
}

impl DatagramSweeper {
    fn ping(&mut self, ttl: u8) -> io::Result<()> {
        self.socket.set_ttl(ttl)?;
        self.outbox.clear();
        let ping = (self.target, ttl.into());
        outgoing::push(
            &mut self.outbox,
            self.probe,
            (self.to, &self.via),
            self.port,
            ping,
            &self.settings,
        );
        self.socket.send(&mut self.outbox, 0).map(drop)
    }

    fn reply(&mut self) -> Option<HopReply> {
        while let Ok(Some(rejection)) = self.socket.next_rejection() {
            if let Some(reply) = self.hop_reply(&rejection) {
                return Some(reply);
            }
        }
        // An error here is one of those above.
        while self.socket.receive(&mut self.inbox).is_ok_and(|count| count > 0) {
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
        Some(hop_reply(by, rejected::reason(rejection), self.to))
    }
}
