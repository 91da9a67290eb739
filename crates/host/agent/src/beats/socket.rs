//! Sends beats and receives acks: a UDP socket for each address family.

use std::{
    future, io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    time::Duration,
};

use probe_common::{
    siphash::Key,
    wire::{LEN, Message, Packet},
};
use socket2::SockRef;
use tokio::{
    net::UdpSocket,
    time::{Interval, MissedTickBehavior, interval},
};

/// One byte more than a message, so that longer ones are recognised.
type Bytes = [u8; LEN + 1];

/// Ticks now and after each `period`, when a beat is due. After suspend, missed beats are not sent.
pub fn beats_every(period: Duration) -> Interval {
    let mut tick = interval(period);
    tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
    tick
}

/// The sockets of a sender, and its keys.
#[derive(Debug)]
pub struct BeatSocket {
    /// The current key, which signs, and the previous one.
    pub keys: [Key; 2],
    v4: io::Result<UdpSocket>,
    v6: io::Result<UdpSocket>,
}

impl BeatSocket {
    /// Opens the sockets. A host may have only one address family.
    pub async fn open(keys: [Key; 2]) -> Self {
        Self {
            keys,
            v4: UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).await,
            v6: UdpSocket::bind((Ipv6Addr::UNSPECIFIED, 0)).await,
        }
    }

    /// Sends a beat without waiting: if the buffer is full, it is lost.
    ///
    /// # Errors
    /// Errors of the kernel. A beat that is lost on its way is no error.
    pub fn send(&self, beat: &Message, to: SocketAddr) -> io::Result<()> {
        let socket = if to.is_ipv4() { &self.v4 } else { &self.v6 };
        let socket = socket.as_ref().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot open a socket for {to}: {error}"))
        })?;
        let packet = beat.encode(&self.keys[0]).to_bytes();
        // Bypass tokio, which would wait for room in the buffer.
        SockRef::from(socket).send_to(&packet, &to.into()).map(drop)
    }

    /// Waits for the next message with a valid tag, and returns it with its source. Ignores everything else. Can be cancelled
    /// without losing a message.
    pub async fn receive(&self) -> (Message, SocketAddr) {
        loop {
            let received = tokio::select! {
                received = receive(self.v4.as_ref().ok()) => received,
                received = receive(self.v6.as_ref().ok()) => received,
            };
            // The error belongs to an earlier beat, and not to the socket.
            let Ok((bytes, length, from)) = received else {
                continue;
            };
            if let Ok(packet) = Packet::from_bytes(&bytes[..length])
                && packet.signer(&self.keys).is_some()
                && let Ok(message) = packet.message()
            {
                return (message, from);
            }
        }
    }
}

async fn receive(socket: Option<&UdpSocket>) -> io::Result<(Bytes, usize, SocketAddr)> {
    let Some(socket) = socket else {
        return future::pending().await;
    };
    let mut bytes = [0; LEN + 1];
    let (length, from) = socket.recv_from(&mut bytes).await?;
    Ok((bytes, length, from))
}

#[cfg(test)]
mod tests {
    use std::net::UdpSocket as Monitor;

    use super::*;

    #[tokio::test]
    async fn beats_and_acks_work_over_both_families() {
        let [key, previous, other] = [1, 2, 3].map(|byte| Key::from_bytes([byte; 16]));
        let outlet = BeatSocket::open([key, previous]).await;
        for at in ["127.0.0.1:0", "[::1]:0"] {
            let monitor = Monitor::bind(at).unwrap();
            let patience = Some(Duration::from_secs(10));
            monitor.set_read_timeout(patience).unwrap();
            let at = monitor.local_addr().unwrap();
            let beat = Message::beat(1, 2, 3, 4, 5);
            outlet.send(&beat, at).unwrap();
            let mut bytes = [0; 2 * LEN];
            let (length, from) = monitor.recv_from(&mut bytes).unwrap();
            let packet = Packet::from_bytes(&bytes[..length]).unwrap();
            assert!(packet.signed_by(&key));
            assert_eq!(packet.message(), Ok(beat));

            let ack = beat.ack().encode(&previous).to_bytes();
            let forged = beat.ack().encode(&other).to_bytes();
            for bytes in [&forged[..], &ack[..63], b"", &[0; 70], &ack] {
                monitor.send_to(bytes, from).unwrap();
            }
            assert_eq!(outlet.receive().await, (beat.ack(), at));
        }
    }
}
