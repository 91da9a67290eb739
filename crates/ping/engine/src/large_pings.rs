//! The sockets for padded pings that must not be fragmented. They count for no verdict.

use std::{
    collections::{HashMap, hash_map::Entry},
    io,
    net::{IpAddr, SocketAddr},
};

use heartprobe_net::udp::{Inbox, Outbox, Socket, SocketOptions, Via};
use heartprobe_os::clock;
use heartprobe_values::egress::Egress;
use heartprobe_verdicts::mtu::SIZES;
use probe_common::{
    icmp::{self, Echo},
    index::TargetIndex,
    maps::{ProbeKind, Settings},
    wire::{Kind, LEN, Message, Packet},
};

use super::outgoing;

const OPTIONS: SocketOptions = SocketOptions {
    receive_buffer: 1 << 20,
    send_buffer: 1 << 20,
    local_address: false,
    rejections: false,
};

/// Replies that are read at once, and the most batches of them in one call.
const BATCH: usize = 64;
const MAX_READS: usize = 16;

/// The reply to a padded ping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LargeReply {
    /// The target that was pinged.
    pub target: TargetIndex,
    /// The size of the ping's IP packet.
    pub size: u16,
    /// Who replied.
    pub source: IpAddr,
}

/// A socket for each kind of probe and address family in use, with its port or ICMP identifier.
pub struct LargePings {
    sockets: HashMap<(bool, bool), (Socket, u16)>,
    outbox: Outbox<{ *SIZES.end() as usize }>,
    inbox: Inbox,
}

impl LargePings {
    /// Creates it without sockets.
    pub fn new() -> Self {
        Self { sockets: HashMap::new(), outbox: Outbox::default(), inbox: Inbox::new(BATCH) }
    }

    /// Sends a ping in an IP packet of `size` bytes.
    ///
    /// # Errors
    /// If it did not leave, for example because the monitor's own MTU is smaller.
    pub fn send(
        &mut self,
        target: TargetIndex,
        probe: ProbeKind,
        (to, egress): (SocketAddr, &Egress),
        size: u16,
        settings: &Settings,
    ) -> io::Result<()> {
        let is_icmp = probe == ProbeKind::Icmp;
        let (socket, identifier) = match self.sockets.entry((is_icmp, to.is_ipv6())) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => {
                let opened = outgoing::open_spare(probe, to.is_ipv6(), &OPTIONS)?;
                opened.0.allow_fragments(false)?;
                place.insert(opened)
            }
        };
        let ip_header = if to.is_ipv6() { 40 } else { 20 };
        // The headers of UDP and ICMP have the same length.
        let payload = usize::from(size) - ip_header - icmp::ECHO_HEADER;
        let ping = Message::ping(target.0, size.into(), settings.epoch, clock::monotonic().0);
        // A padded ping has its signed length in the field that only heartbeats use otherwise.
        let ping = Message { session: payload as u32, ..ping }.encode(&settings.keys[0]);
        let (to, mut bytes) = if is_icmp {
            (
                SocketAddr::new(to.ip(), 0),
                icmp::request(to.is_ipv6(), *identifier, size, &ping).to_vec(),
            )
        } else {
            (to, ping.to_bytes().to_vec())
        };
        // Zeros change no checksum.
        bytes.resize(bytes.len() - LEN + payload, 0);
        self.outbox.clear();
        self.outbox.push_via(to, &Via::of(egress)?, bytes);
        socket.send(&mut self.outbox, 0).map(drop)
    }

    /// Returns the valid replies that have arrived.
    pub fn replies(&mut self, settings: &Settings) -> Vec<LargeReply> {
        let mut replies = Vec::new();
        for (&(is_icmp, _), (socket, _)) in &self.sockets {
            for _ in 0..MAX_READS {
                if !socket.receive(&mut self.inbox).is_ok_and(|count| count > 0) {
                    break;
                }
                replies.extend(self.inbox.datagrams().filter_map(|datagram| {
                    let (kind, bytes) = if is_icmp {
                        (Kind::Ping, Echo::reply(datagram.bytes)?.payload)
                    } else {
                        (Kind::Pong, datagram.bytes)
                    };
                    let packet = Packet::from_bytes(bytes.get(..LEN)?).ok()?;
                    packet.signer(&settings.keys)?;
                    let message = packet.message().ok().filter(|message| {
                        message.kind == kind && message.epoch == settings.epoch
                    })?;
                    Some(LargeReply {
                        target: TargetIndex(message.target),
                        size: message.seq.try_into().ok()?,
                        source: datagram.source.ip(),
                    })
                }));
            }
        }
        replies
    }
}
