//! Junk that strangers send to a monitor, as much as the machine makes. Its sources are spoofed: they are the monitor's own
//! targets.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use probe_common::{
    siphash::{Key, identity},
    wire::{BEAT_PORT, Message, REFLECTOR_PORT},
};

use crate::{
    frame::{Datagram, Wrapping, fold},
    net::{Namespace, Net},
    packet::Frames,
    worker::Worker,
};

/// The first port that pings must leave from: `source_port` in the monitor's configuration.
pub const PING_PORT: u16 = 40_000;

/// The monitor.
const MONITOR: Ipv4Addr = Ipv4Addr::new(198, 18, 0, 1);

/// Different frames of each kind.
const FRAMES: u32 = 1024;

/// Frames that leave by one system call.
const BATCH: usize = 64;

/// Where the IPv4 header begins in a frame, and what follows it.
const IP: usize = 14;
const CONTENT: usize = IP + 20;

/// What strangers can send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Junk {
    /// Pongs with an invalid tag.
    ForgedPongs,
    /// Pongs that were recorded in another run of the monitor.
    OldPongs,
    /// Datagrams of another protocol.
    OtherProtocol,
    /// Pongs without their end.
    CutPongs,
    /// First fragments of datagrams that never become whole.
    Fragments,
    /// Answers of STAMP with an invalid tag.
    ForgedStamp,
    /// Echo replies to nobody.
    EchoReplies,
    /// Beats with an invalid tag.
    ForgedBeats,
    /// Beats of a service that is not configured any more, recorded when it was.
    OldBeats,
}

impl Junk {
    /// All kinds.
    pub const ALL: [Self; 9] = [
        Self::ForgedPongs,
        Self::OldPongs,
        Self::OtherProtocol,
        Self::CutPongs,
        Self::Fragments,
        Self::ForgedStamp,
        Self::EchoReplies,
        Self::ForgedBeats,
        Self::OldBeats,
    ];

    /// Returns number `number` of such datagrams to an unkeyed monitor. It has those MAC addresses: the monitor's, then the
    /// sender's.
    fn datagram(self, number: u32, [destination_mac, source_mac]: [[u8; 6]; 2]) -> Datagram {
        let source = Ipv4Addr::new(198, 19, (number >> 8) as u8, number as u8);
        let is_beat = matches!(self, Self::ForgedBeats | Self::OldBeats);
        let message = if is_beat {
            Message::beat(identity("host-0001"), identity("gone"), number + 1, 7, 1)
        } else {
            Message::ping(number, number + 1, 7, 1).pong(0, 0, 0, 0)
        };
        let key = match self {
            Self::OldPongs | Self::OldBeats => Key::default(),
            _ => stranger(),
        };
        let mut payload = message.encode(&key).to_bytes().to_vec();
        match self {
            Self::OtherProtocol => payload[..4].copy_from_slice(b"STUN"),
            Self::CutPongs => payload.truncate(63),
            Self::ForgedStamp => payload.truncate(44),
            _ => {}
        }
        let port = if is_beat { BEAT_PORT } else { PING_PORT + number as u16 % 32 };
        let mut datagram = Datagram {
            source_mac,
            destination_mac,
            source: SocketAddr::from((source, REFLECTOR_PORT)),
            destination: SocketAddr::from((MONITOR, port)),
            traffic_class: 0,
            checksum: 0,
            payload,
        };
        datagram.checksum = datagram.right_checksum();
        datagram
    }

    /// Returns the frame that holds it.
    fn frame(self, number: u32, macs: [[u8; 6]; 2]) -> Vec<u8> {
        let datagram = self.datagram(number, macs);
        let mut frame = datagram.frame(&Wrapping::default());
        match self {
            Self::Fragments => {
                frame[IP + 4..IP + 6].copy_from_slice(&(number as u16).to_be_bytes());
                // More fragments follow.
                frame[IP + 6] = 0x20;
            }
            Self::EchoReplies => {
                frame[IP + 9] = 1;
                let [a, b] = datagram.destination.port().to_be_bytes();
                frame[CONTENT..CONTENT + 8].copy_from_slice(&[0, 0, 0, 0, a, b, 0, 1]);
                set_checksum(&mut frame[CONTENT..], 2);
            }
            _ => {}
        }
        set_checksum(&mut frame[IP..CONTENT], 10);
        frame
    }
}

/// Returns a key that no fleet has.
fn stranger() -> Key {
    Key::from_bytes(*b"not the fleet's!")
}

/// Writes the checksum of these bytes at this place among them.
fn set_checksum(bytes: &mut [u8], at: usize) {
    bytes[at..at + 2].fill(0);
    let checksum = !fold(0, bytes);
    bytes[at..at + 2].copy_from_slice(&checksum.to_be_bytes());
}

/// A thread that sends junk until this is dropped.
#[derive(Debug)]
pub struct Flood {
    sent: Arc<AtomicU64>,
    _worker: Worker,
}

impl Flood {
    /// Sends all these kinds in turn from the fleet's side of the wire to the monitor, as fast as one thread can.
    pub fn start(net: &Net, kinds: &[Junk]) -> Self {
        let macs = [&net.monitor, &net.fleet].map(Namespace::mac);
        let of_number = |number| kinds.iter().map(move |kind| kind.frame(number, macs));
        let frames: Vec<_> = (0..FRAMES).flat_map(of_number).collect();
        let wire = Frames::open(&net.fleet);
        let sent = Arc::new(AtomicU64::new(0));
        let count = sent.clone();
        let send = move || {
            for batch in frames.chunks(BATCH) {
                count.fetch_add(wire.send_all(batch) as u64, Relaxed);
            }
        };
        Self { sent, _worker: Worker::repeat(send) }
    }

    /// Returns how many frames it has sent so far.
    pub fn sent(&self) -> u64 {
        self.sent.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_have_valid_checksums() {
        for kind in Junk::ALL {
            let frame = kind.frame(700, [[2; 6], [4; 6]]);
            assert_eq!(fold(0, &frame[IP..CONTENT]), 0xffff, "{kind:?}");
            let is_udp = frame[IP + 9] == 17;
            assert_eq!(is_udp, kind != Junk::EchoReplies);
            let datagram = Datagram::parse(&frame);
            let has_valid = |datagram: Datagram| datagram.checksum == datagram.right_checksum();
            assert_eq!(datagram.is_some_and(has_valid), is_udp, "{kind:?}");
        }
    }
}
