//! Counts the pings of other agents. A round trip fails whichever direction is broken; arrivals tell the two apart.

use heartprobe_time::Moment;
use probe_common::wire::Message;

use crate::{
    PERIOD,
    wire::{Arrival, MOST_ENTRIES},
};

/// A sender is dropped after this many rounds without a ping, because it may have other peers now.
const STALE: u64 = 3;

#[derive(Debug)]
struct Sender {
    /// Its epoch, and its number for this host.
    id: [u32; 2],
    zone: u32,
    first: u32,
    last: u32,
    /// Bit n: ping `last - n` has arrived.
    window: u32,
    heard: Moment,
}

#[derive(Debug, Default)]
pub(super) struct Arrivals(Vec<Sender>);

impl Arrivals {
    pub fn note(&mut self, ping: &Message, zone: u32, heard: Moment) {
        let id = [ping.epoch, ping.target];
        let is_full = self.0.len() == MOST_ENTRIES;
        match self.0.iter_mut().find(|sender| sender.id == id) {
            Some(sender) if ping.seq > sender.last => {
                sender.window = sender.window.unbounded_shl(ping.seq - sender.last) | 1;
                sender.last = ping.seq;
                sender.zone = zone;
                sender.heard = heard;
            }
            None if !is_full => {
                self.0.push(Sender { id, zone, first: ping.seq, last: ping.seq, window: 1, heard });
            }
            _ => {}
        }
    }

    /// Returns the senders that are still heard. A round takes `interval` ns.
    pub fn report(&mut self, now: Moment, interval: u64) -> Vec<Arrival> {
        self.0.retain(|sender| now.since(sender.heard) <= STALE * interval);
        let arrivals = self.0.iter().filter_map(|sender| {
            // The last ping has arrived by definition, so counting it would bias the loss.
            let sent = (sender.last - sender.first).min(PERIOD);
            let arrived = (sender.window >> 1 & ((1 << sent) - 1)).count_ones();
            (sent > 0).then_some(Arrival {
                zone: sender.zone,
                sent: sent as u8,
                lost: (sent - arrived) as u8,
            })
        });
        arrivals.collect()
    }
}
