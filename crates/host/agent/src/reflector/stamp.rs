//! Answers STAMP (RFC 8762), by which routers and other probers measure, and TWAMP Light (RFC 5357, appendix I). Anybody can ask:
//! so no answer is longer than its request, and each source has a limit.

use std::{io, iter};

use heartprobe_net::udp::{Inbox, Outbox, ReceivedDatagram, Socket};
use heartprobe_os::clock;
use probe_common::{
    limit::{Limit, SOURCE_LIMITS, source_limit},
    maps::{Reflection, Reflector},
    stamp::{SHORTEST_REQUEST, STAMP, StampPacket},
};

use super::{MAX_READS, Shared};

/// Requests that are answered at once.
const BATCH: usize = 16;

/// The longest UDP datagram over Ethernet: an answer to a longer request is this long.
const MAX_LENGTH: usize = 1_472;

/// A time to live that is not known (RFC 5357 §4.2.1).
const UNKNOWN_TTL: u8 = 255;

/// What answers the requests that reach some sockets.
pub(super) struct StampReflector {
    pub(super) sockets: Vec<Socket>,
    limits: Box<[Limit]>,
    inbox: Inbox<MAX_LENGTH>,
    outbox: Outbox<MAX_LENGTH>,
}

impl StampReflector {
    /// Prepares to answer what reaches these sockets.
    pub(super) fn new(sockets: Vec<Socket>) -> io::Result<Self> {
        for socket in &sockets {
            socket.report_ttl()?;
        }
        Ok(Self {
            sockets,
            limits: iter::repeat_n(Limit::default(), SOURCE_LIMITS as usize).collect(),
            inbox: Inbox::with_room(BATCH),
            outbox: Outbox::default(),
        })
    }

    /// Answers the requests that wait.
    pub(super) fn answer(&mut self, shared: &Shared) -> io::Result<()> {
        let identity = shared.identity.load();
        for socket in &self.sockets {
            for _ in 0..MAX_READS {
                let count = socket.receive(&mut self.inbox)?;
                for request in self.inbox.datagrams() {
                    let fate = answer(&request, &identity, &mut self.limits, &mut self.outbox);
                    shared.count(fate);
                }
                socket.flush(&mut self.outbox);
                if count < BATCH {
                    break;
                }
            }
            shared.add_overflows(socket);
        }
        Ok(())
    }
}

fn answer(
    request: &ReceivedDatagram<'_>,
    identity: &Reflector,
    limits: &mut [Limit],
    outbox: &mut Outbox<MAX_LENGTH>,
) -> Reflection {
    let mut bytes = request.bytes.to_vec();
    if bytes.len() < SHORTEST_REQUEST {
        return Reflection::Malformed;
    }
    // Any bytes after the message are echoed unchanged (RFC 8762 §4.6).
    let message = bytes.len().min(STAMP);
    let mut packet = [0; STAMP];
    packet[..message].copy_from_slice(&bytes[..message]);
    let ttl = request.ttl.unwrap_or(UNKNOWN_TTL);
    let packet = StampPacket::from_bytes(&packet);
    let Some(answer) = packet.answer(request.received_realtime, clock::realtime(), ttl) else {
        return Reflection::Malformed;
    };
    let limit = source_limit(request.source.ip().into(), &identity.keys[0]);
    if !limits[limit as usize].allows(request.received.0) {
        return Reflection::Limited;
    }
    bytes[..message].copy_from_slice(&answer.to_bytes()[..message]);
    outbox.push(request.source, request.local, bytes);
    Reflection::Answered
}
