//! Hosts whose echo replies are made here, in place of the kernel's: so that they can be wrong.

use std::{
    io::Read,
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
    time::Duration,
};

use socket2::{Domain, Protocol, Socket, Type};

use crate::{
    frame::fold,
    net::Namespace,
    process::poll,
    worker::{NAP, Worker, locked},
};

/// An ICMP message over IPv4, and who sent it to whom.
#[derive(Clone, Debug)]
pub struct IcmpMessage {
    /// Who sent it.
    pub source: Ipv4Addr,
    /// To whom.
    pub destination: Ipv4Addr,
    /// From its type on.
    pub bytes: Vec<u8>,
}

/// What hosts reply to an echo request.
type Replies = Box<dyn Fn(&IcmpMessage) -> Vec<IcmpMessage> + Send>;

/// Answers echo requests to all IPv4 addresses of a namespace, until it is dropped.
pub struct EchoHosts {
    shared: Arc<Shared>,
    _worker: Worker,
}

struct Shared {
    replies: Mutex<Replies>,
    requests: Mutex<Vec<IcmpMessage>>,
}

impl IcmpMessage {
    /// Returns the right reply to this request.
    #[must_use]
    pub fn reply(&self) -> Self {
        let mut bytes = self.bytes.clone();
        bytes[0] = 0;
        Self { source: self.destination, destination: self.source, bytes }
    }

    /// Returns the same message after a change of its payload, its length or its identifier.
    #[must_use]
    pub fn changed(mut self, change: impl FnOnce(&mut Vec<u8>)) -> Self {
        change(&mut self.bytes);
        self
    }

    /// Returns the identifier of an echo request or reply.
    pub fn identifier(&self) -> u16 {
        u16::from_be_bytes([self.bytes[4], self.bytes[5]])
    }

    /// Sends it from wherever it says.
    fn send(&self, socket: &Socket) -> std::io::Result<usize> {
        let mut message = self.bytes.clone();
        message[2..4].fill(0);
        let checksum = !fold(0, &message);
        message[2..4].copy_from_slice(&checksum.to_be_bytes());
        // The kernel fills in length, identification and checksum (raw(7)).
        let mut packet = vec![0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, 1, 0, 0];
        packet.extend(self.source.octets());
        packet.extend(self.destination.octets());
        packet.extend(message);
        socket.send_to(&packet, &SocketAddr::from((self.destination, 0)).into())
    }
}

impl EchoHosts {
    /// Replies like this from now on, and the namespace's kernel no longer does.
    pub fn start(
        namespace: &Namespace,
        replies: impl Fn(&IcmpMessage) -> Vec<IcmpMessage> + Send + 'static,
    ) -> Self {
        namespace.sysctl("net/ipv4/icmp_echo_ignore_all", "1");
        let socket = namespace.enter(open).expect("root may open a raw socket");
        let shared =
            Arc::new(Shared { replies: Mutex::new(Box::new(replies)), requests: Mutex::default() });
        let thread_shared = shared.clone();
        Self { shared, _worker: Worker::repeat(move || thread_shared.serve(&socket)) }
    }

    /// Replies like this from now on.
    pub fn now(&self, replies: impl Fn(&IcmpMessage) -> Vec<IcmpMessage> + Send + 'static) {
        *locked(&self.shared.replies) = Box::new(replies);
    }

    /// Returns the requests so far, as soon as `enough` says so; panics if they have not come in time.
    pub fn requests(
        &self,
        within: Duration,
        enough: impl Fn(&[IcmpMessage]) -> bool,
    ) -> Vec<IcmpMessage> {
        let seen = || locked(&self.shared.requests).clone();
        poll(within, || Some(seen()).filter(|requests| enough(requests)))
            .unwrap_or_else(|| panic!("not enough in {within:?}: {:?}", seen()))
    }
}

impl Shared {
    /// Answers the next request.
    fn serve(&self, mut socket: &Socket) {
        let mut buffer = [0; 2048];
        let length = socket.read(&mut buffer).unwrap_or(0);
        let Some(request) = request(&buffer[..length]) else {
            return;
        };
        let replies = locked(&self.replies)(&request);
        for reply in replies {
            // As on a real network, what does not get through is lost.
            let _ = reply.send(socket);
        }
        locked(&self.requests).push(request);
    }
}

fn open() -> std::io::Result<Socket> {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4))?;
    socket.set_header_included_v4(true)?;
    socket.set_read_timeout(Some(NAP))?;
    Ok(socket)
}

/// Returns the echo request in a packet without IP options.
fn request(packet: &[u8]) -> Option<IcmpMessage> {
    let (header, message) = packet.split_first_chunk::<20>()?;
    let address = |at: usize| Some(Ipv4Addr::from(*header[at..].first_chunk::<4>()?));
    (message.len() >= 8 && message[0] == 8).then_some(IcmpMessage {
        source: address(12)?,
        destination: address(16)?,
        bytes: message.to_vec(),
    })
}
