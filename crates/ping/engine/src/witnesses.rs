//! The sockets for requests to witnesses. They are opened on first use, so there are none while all hosts answer.

use std::{
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
};

use heartprobe_net::udp::{Inbox, Outbox, ReceivedDatagram, Socket, SocketOptions};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::engine::WitnessReport;
use probe_common::{
    maps::Settings,
    wire::Packet,
    witness::{WitnessRequest, read_report},
};

use super::reading::read;

/// Messages that one call sends or reads.
const BATCH: usize = 64;

/// Room for reports that wait, bytes.
const RECEIVE_BUFFER: usize = 4 << 20;
const SEND_BUFFER: usize = 1 << 20;

/// One socket for each family, once it was needed.
pub struct WitnessSockets {
    sockets: [Option<Socket>; 2],
    inbox: Inbox,
    outbox: Outbox,
    failures: LogLimit<()>,
}

impl WitnessSockets {
    /// Opens none yet.
    pub fn new() -> Self {
        Self {
            sockets: [None, None],
            inbox: Inbox::new(BATCH),
            outbox: Outbox::new(),
            failures: LogLimit::default(),
        }
    }

    /// Sends each request to its witness, and returns the reports that have arrived. A request that cannot be sent simply goes
    /// unanswered.
    pub fn ask_witnesses(
        &mut self,
        requests: &[(SocketAddr, WitnessRequest)],
        settings: &Settings,
    ) -> Vec<WitnessReport> {
        for is_ipv6 in [false, true] {
            let of_family = requests.iter().filter(|(to, _)| to.is_ipv6() == is_ipv6);
            if let Err(error) = self.send(is_ipv6, of_family, settings)
                && self.failures.count((), clock::monotonic()).is_some()
            {
                tracing::warn!("cannot ask other hosts to ping a silent one: {error}");
            }
        }
        let mut reports = Vec::new();
        for socket in self.sockets.iter().flatten() {
            // Errors are ignored, because pings and verdicts do not depend on this socket.
            let _ = read(socket, &mut self.inbox, BATCH, 0, |datagram| {
                reports.extend(report(datagram, settings));
            });
        }
        reports
    }

    fn send<'a>(
        &mut self,
        is_ipv6: bool,
        requests: impl Iterator<Item = &'a (SocketAddr, WitnessRequest)>,
        settings: &Settings,
    ) -> io::Result<()> {
        let mut requests = requests.peekable();
        if requests.peek().is_none() {
            return Ok(());
        }
        let socket = match &mut self.sockets[usize::from(is_ipv6)] {
            Some(socket) => socket,
            none => none.insert(open(is_ipv6)?),
        };
        while requests.peek().is_some() {
            for (to, request) in requests.by_ref().take(BATCH) {
                let message = request.message(settings.epoch);
                let packet = message.encode(&settings.keys[0]);
                self.outbox.push(*to, None, packet.to_bytes());
            }
            socket.flush(&mut self.outbox);
        }
        Ok(())
    }
}

fn open(is_ipv6: bool) -> io::Result<Socket> {
    let any: IpAddr =
        if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
    let options = SocketOptions {
        receive_buffer: RECEIVE_BUFFER,
        send_buffer: SEND_BUFFER,
        local_address: false,
        rejections: false,
    };
    Socket::bind(SocketAddr::new(any, 0), &options)
}

/// Parses a datagram as a report, if its tag is valid and it answers this monitor.
fn report(datagram: &ReceivedDatagram<'_>, settings: &Settings) -> Option<WitnessReport> {
    let packet = Packet::from_bytes(datagram.bytes).ok()?;
    let message = packet.message().ok()?;
    let (number, result) = read_report(&message)?;
    let is_ours = message.epoch == settings.epoch && packet.signer(&settings.keys).is_some();
    is_ours.then_some(WitnessReport { witness: datagram.source, number, result })
}
