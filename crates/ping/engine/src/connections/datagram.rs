//! A DNS query by UDP, and its retry by TCP.

use std::{
    io::{self, Read as _},
    net::SocketAddr,
};

use heartprobe_net::connection::{ConnectOptions, Connection, Transport};
use heartprobe_probes::dns::{DnsOverTcp, Question, Reply};
use heartprobe_values::egress::Egress;

use super::exchange::Exchange;

/// How many stray datagrams are read for one event, so that a flood holds up no other probe.
const MAX_STRAYS: usize = 64;

/// A question that was sent.
pub(super) struct Datagram {
    question: Question,
    egress: Egress,
    traffic_class: u8,
    /// Whether the answer was truncated.
    pub(super) needs_tcp: bool,
}

impl Datagram {
    pub(super) fn send(
        connection: &Connection,
        question: Question,
        options: &ConnectOptions<'_>,
    ) -> io::Result<Self> {
        connection.socket().send(&question.message())?;
        let egress = options.egress.clone();
        Ok(Self { question, egress, traffic_class: options.traffic_class, needs_tcp: false })
    }

    /// Returns the first datagram that belongs to the question, or else [`Reply::Stray`].
    pub(super) fn receive(&self, connection: &Connection, buffer: &mut [u8]) -> Reply {
        for _ in 0..MAX_STRAYS {
            let Ok(length) = connection.socket().read(buffer) else { break };
            match self.question.read_datagram(&buffer[..length]) {
                Reply::Stray => {}
                reply => return reply,
            }
        }
        Reply::Stray
    }

    /// Asks again by TCP, with a socket below `descriptors`.
    pub(super) fn retry(
        self,
        to: SocketAddr,
        descriptors: i32,
    ) -> io::Result<(Connection, Exchange)> {
        let options = ConnectOptions {
            egress: &self.egress,
            traffic_class: self.traffic_class,
            transport: Transport::Stream,
            ttl: None,
            descriptors,
        };
        let connection = Connection::open(to, &options)?;
        Ok((connection, Exchange::new(Box::new(DnsOverTcp::new(self.question)))))
    }
}
