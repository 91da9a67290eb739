//! The pings to one peer.

use std::{collections::VecDeque, net::SocketAddr};

use heartprobe_time::Moment;

use super::{DuePing, MILLISECOND, PORTS, Route, TIMEOUT, Transport};
use crate::{PERIOD, wire::PeerReport};

/// A silent peer is pinged once in this many rounds. The number is odd, so that all source ports are still used.
const BACKOFF: u32 = 9;

/// Backoff begins after this many lost pings in a row, or after ten if the address has never answered with the key.
const PATIENCE: u32 = 300;

/// A source port is bad after this many lost pings in a row.
const BAD_PORT: u8 = 3;

#[derive(Debug)]
struct Flight {
    seq: u32,
    sent: Moment,
    port: usize,
    /// The round-trip time, µs.
    delay: Option<u32>,
}

impl Flight {
    fn is_past_timeout(&self, now: Moment) -> bool {
        now.since(self.sent) > TIMEOUT
    }
}

#[derive(Debug)]
pub(super) struct Peer {
    pub address: SocketAddr,
    pub number: u32,
    pub route: Route,
    pub zone: u32,
    seq: u32,
    in_flight: VecDeque<Flight>,
    /// The last judged pings, the oldest first. A report counts the first [`PERIOD`] of them.
    recent: VecDeque<Flight>,
    streak: u32,
    streak_by_port: [u8; PORTS],
    has_answered: bool,
    /// When the last answered ping left, or else the first ping.
    silent_since: Option<Moment>,
}

impl Peer {
    pub fn new(address: SocketAddr, number: u32, route: Route) -> Self {
        Self {
            address,
            number,
            route,
            zone: 0,
            seq: 0,
            in_flight: VecDeque::new(),
            recent: VecDeque::new(),
            streak: 0,
            streak_by_port: [0; PORTS],
            has_answered: false,
            silent_since: None,
        }
    }

    /// Sends the ping of a round, unless the peer is in backoff.
    pub fn ping(&mut self, round: u32, transport: &mut impl Transport) {
        let patience = if self.has_answered { PATIENCE } else { PERIOD };
        if self.streak >= patience && !round.is_multiple_of(BACKOFF) {
            return;
        }
        let ping = DuePing {
            to: self.address,
            route: self.route,
            port: round as usize % PORTS,
            number: self.number,
            seq: self.seq.wrapping_add(1),
            zone: self.zone,
        };
        let Some(sent) = transport.ping(&ping) else {
            // Older results must not be reported twice.
            self.recent.pop_front();
            return;
        };
        self.seq = ping.seq;
        self.silent_since.get_or_insert(sent);
        self.in_flight.push_back(Flight { seq: ping.seq, sent, port: ping.port, delay: None });
    }

    /// Records a pong. The peer has held the ping for `held` ns, which is not the network's delay.
    pub fn answer(&mut self, seq: u32, received: Moment, held: u64) {
        let Some(flight) = self.in_flight.iter_mut().find(|flight| flight.seq == seq) else {
            return;
        };
        let rtt = received.since(flight.sent);
        if flight.delay.is_none() && rtt <= TIMEOUT {
            let delay = rtt.checked_sub(held).unwrap_or(rtt);
            flight.delay = Some(((delay / 1_000) as u32).max(1));
        }
    }

    /// Counts the pings that are answered or have timed out, in order.
    pub fn judge(&mut self, now: Moment) {
        let is_over = |flight: &mut Flight| flight.delay.is_some() || flight.is_past_timeout(now);
        while let Some(flight) = self.in_flight.pop_front_if(is_over) {
            let of_port = &mut self.streak_by_port[flight.port];
            if flight.delay.is_some() {
                self.streak = 0;
                *of_port = 0;
                self.has_answered = true;
                self.silent_since = Some(flight.sent);
            } else {
                self.streak = self.streak.saturating_add(1);
                *of_port = of_port.saturating_add(1);
            }
            self.recent.push_back(flight);
        }
        // Before its timeout a ping is judged only if it was answered. If such pings displaced
        // older ones, reports would show too little loss.
        while self.recent.get(PERIOD as usize).is_some_and(|next| next.is_past_timeout(now)) {
            self.recent.pop_front();
        }
    }

    pub fn forget(&mut self) {
        self.in_flight.clear();
        self.recent.clear();
    }

    /// Returns the results under the monitor's number for the peer; `None` if there are none.
    pub fn report(&self, peer: u32, now: Moment) -> Option<PeerReport> {
        let counted = self.recent.iter().take(PERIOD as usize);
        let sent = counted.len();
        let mut delays: Vec<u32> = counted.filter_map(|flight| flight.delay).collect();
        delays.sort_unstable();
        let silence = now.since(self.silent_since?).div_ceil(100 * MILLISECOND);
        // Random loss also hits the other ports.
        let failing = || self.streak_by_port.iter().filter(|&&lost| lost > 0);
        let has_bad_port = failing().min().is_some_and(|&lost| lost >= BAD_PORT);
        (sent > 0).then(|| PeerReport {
            peer,
            sent: sent as u8,
            lost: (sent - delays.len()) as u8,
            streak: self.streak.try_into().unwrap_or(u8::MAX),
            has_answered: self.has_answered,
            has_bad_port: has_bad_port && !delays.is_empty(),
            silence: silence.try_into().unwrap_or(u16::MAX),
            delay: delays.get(delays.len() / 2).copied().unwrap_or(0),
        })
    }
}
