//! Pings other hosts for monitors that miss them. It does no I/O: the reflector's loop sends what it returns.
//!
//! Each served request is remembered for [`MEMORY`]. That defeats replays, and the size of the table limits the rate of requests.

use std::{
    collections::VecDeque,
    net::{IpAddr, SocketAddr},
    time::Duration,
};

use heartprobe_net::udp::ReceivedDatagram;
use heartprobe_time::{Moment, nanos};
use probe_common::{
    maps::{Reflection, Reflector},
    siphash::Key,
    wire::{Kind, Message, Packet},
    witness::{LONGEST_WAIT, TOLERANCE, WitnessRequest, WitnessResult, report},
};

use super::peer_ping::PeerPinger;

/// How long a request is remembered. This is at least as long as a request is valid, and as a witness waits for a pong.
const MEMORY: Duration = Duration::from_millis(LONGEST_WAIT as u64);
const _: () = assert!(nanos(MEMORY) >= 2 * TOLERANCE);

/// The most requests that are remembered: 256 a second.
const MAX_REQUESTS: usize = 1_024;

/// The most requests of one monitor that are remembered: 64 a second.
const MAX_OF_ONE: usize = 256;

/// The requests that came to one socket.
#[derive(Debug)]
pub(super) struct Witness {
    pinger: PeerPinger,
    /// The number of the oldest remembered request. A witness's ping carries the request's number in place of a target number.
    first: u32,
    requests: VecDeque<Accepted>,
    /// The earliest time at which a ping times out.
    next_end: Option<Moment>,
}

#[derive(Debug)]
struct Accepted {
    request: Message,
    tag: u64,
    key: Key,
    monitor: SocketAddr,
    /// The address that it was sent to: the report comes from there.
    local: Option<IpAddr>,
    pinged: SocketAddr,
    /// When the request arrived, and when its ping times out.
    at: Moment,
    end: Moment,
    is_open: bool,
}

/// A message to send.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct WitnessMessage {
    pub(super) to: SocketAddr,
    /// The local address to send it from; `None`: any.
    pub(super) from: Option<IpAddr>,
    pub(super) packet: Packet,
    /// What it reports; `None`: it is a ping.
    pub(super) result: Option<WitnessResult>,
}

impl Witness {
    pub(super) fn new(pinger: PeerPinger) -> Self {
        Self { pinger, first: 0, requests: VecDeque::new(), next_end: None }
    }

    /// When [`Witness::end_next`] has something to do.
    pub(super) fn next_end(&self) -> Option<Moment> {
        self.next_end
    }

    /// Processes a packet that is not a ping, and returns the message to send for it, if any.
    ///
    /// # Errors
    /// When it is neither a request nor a pong that a request waits for.
    pub(super) fn hear(
        &mut self,
        packet: &Packet,
        datagram: &ReceivedDatagram<'_>,
        reflector: &Reflector,
    ) -> Result<Option<WitnessMessage>, Reflection> {
        let message = packet.message().map_err(|_| Reflection::Malformed)?;
        let is_request = match message.kind {
            Kind::WitnessRequest => true,
            Kind::Pong => false,
            _ => return Err(Reflection::Malformed),
        };
        let Some(&key) = packet.signer(&reflector.keys) else {
            return Err(Reflection::Forged);
        };
        if !is_request {
            let report = self.reached(&message, datagram);
            return report.map(Some).ok_or(Reflection::Malformed);
        }
        let request = WitnessRequest::read(&message).ok_or(Reflection::Malformed)?;
        if !request.is_valid(reflector.boot, datagram.received_realtime) {
            return Ok(None);
        }
        self.forget(datagram.received);
        let tag = packet.0[7];
        if self.requests.iter().any(|known| known.tag == tag) {
            return Ok(None);
        }
        let pinged = SocketAddr::new(request.address.ip(), request.port.get());
        let accepted = Accepted {
            request: message,
            tag,
            key,
            monitor: datagram.source,
            local: datagram.local,
            pinged,
            at: datagram.received,
            end: datagram.received + Duration::from_millis(request.timeout.into()),
            is_open: true,
        };
        if !self.pinger.may_ping(pinged.ip(), datagram.source.ip())
            || self.is_full(datagram.source.ip())
        {
            return Ok(Some(accepted.report(WitnessResult::Refused)));
        }
        let number = self.first.wrapping_add(self.requests.len() as u32);
        let ping = self.pinger.ping(number, 1, datagram.received);
        self.next_end = Some(self.next_end.map_or(accepted.end, |end| end.min(accepted.end)));
        self.requests.push_back(accepted);
        Ok(Some(WitnessMessage { to: pinged, from: None, packet: ping.encode(&key), result: None }))
    }

    /// Returns the report on the next ping that was not answered until `now`.
    pub(super) fn end_next(&mut self, now: Moment) -> Option<WitnessMessage> {
        if self.next_end.is_none_or(|end| end > now) {
            return None;
        }
        let mut open = self.requests.iter_mut().filter(|request| request.is_open);
        let report = open.find(|request| request.end <= now).map(|request| {
            request.is_open = false;
            request.report(WitnessResult::Silent)
        });
        if report.is_none() {
            self.forget(now);
            let open = self.requests.iter().filter(|request| request.is_open);
            self.next_end = open.map(|request| request.end).min();
        }
        report
    }

    /// Returns the report on the ping that this pong answers, if it comes from the host that was pinged.
    fn reached(
        &mut self,
        pong: &Message,
        datagram: &ReceivedDatagram<'_>,
    ) -> Option<WitnessMessage> {
        let at = pong.target.wrapping_sub(self.first) as usize;
        let request = self.requests.get_mut(at)?;
        let is_answer = self.pinger.is_answer(pong) && datagram.source == request.pinged;
        if !is_answer || !request.is_open || datagram.received > request.end {
            return None;
        }
        request.is_open = false;
        Some(request.report(WitnessResult::Reached))
    }

    fn forget(&mut self, now: Moment) {
        while self
            .requests
            .pop_front_if(|request| !request.is_open && request.at + MEMORY <= now)
            .is_some()
        {
            self.first = self.first.wrapping_add(1);
        }
    }

    fn is_full(&self, monitor: IpAddr) -> bool {
        let monitors = self.requests.iter().map(|request| request.monitor.ip());
        self.requests.len() >= MAX_REQUESTS
            || monitors.filter(|&ip| ip == monitor).count() >= MAX_OF_ONE
    }
}

impl Accepted {
    fn report(&self, result: WitnessResult) -> WitnessMessage {
        WitnessMessage {
            to: self.monitor,
            from: self.local,
            packet: report(&self.request, result).encode(&self.key),
            result: Some(result),
        }
    }
}

#[cfg(test)]
mod tests;
