//! Hands the staged pings to the kernel.
//!
//! A ping to an unresolved neighbour stays in its socket's send buffer for three seconds, and an
//! ordinary user's buffer holds only about 500 pings. So the pings of a full socket leave by the
//! socket of another port.

use std::{io, time::Duration};

use heartprobe_os::clock;
use heartprobe_rows::in_flight::Departure;
use heartprobe_time::Moment;
use probe_common::ports::PORTS;

use super::{SocketEngine, SocketFailure, log::log_send_error, ports};

impl SocketEngine {
    /// Sends the staged pings, and reports for each whether it left. The channels go in the order
    /// of their first pings, because a policer would otherwise always drop the highest ports.
    /// `waited` is the time that their batch has spent on full queues.
    pub(super) fn flush(&mut self, waited: &mut Duration, departures: &mut Vec<Departure>) {
        let at = clock::monotonic();
        for index in 0..self.staged.len() {
            self.flush_channel(self.staged[index], at, waited, departures);
        }
        self.staged.clear();
    }

    fn flush_channel(
        &mut self,
        place: usize,
        at: Moment,
        waited: &mut Duration,
        departures: &mut Vec<Departure>,
    ) {
        let mut next = 0;
        let mut full_sockets = 0;
        while next < self.channels[place].staged.len() {
            let sent = self.send_staged(place, full_sockets, next);
            match sent.as_ref().err().and_then(io::Error::raw_os_error) {
                Some(libc::ENOBUFS) if self.patience.wait(waited) => continue,
                Some(libc::EAGAIN) if full_sockets + 1 < usize::from(PORTS) => {
                    full_sockets += 1;
                    continue;
                }
                _ => {}
            }
            let channel = &self.channels[place];
            // The ping with the error did not leave; those after it may.
            let count = *sent.as_ref().unwrap_or(&1);
            let pings = &channel.staged[next..next + count];
            let left = sent.is_ok();
            departures.extend(pings.iter().map(|&(target, seq)| Departure {
                target,
                seq,
                at,
                left,
            }));
            if let Err(error) = &sent {
                let errno = error.raw_os_error().unwrap_or(0);
                self.metrics.pings.send_error(errno);
                if let Some(times) = self.log_limit.count(SocketFailure::Send(errno), at) {
                    log_send_error(errno, error, channel.outbox.destination(next), times);
                }
            }
            next += count.max(1);
        }
        let channel = &mut self.channels[place];
        self.sent += channel.staged.len();
        channel.outbox.clear();
        channel.staged.clear();
    }

    /// Sends a channel's pings from index `from` on, and skips `full_sockets` sockets for that.
    fn send_staged(&mut self, place: usize, full_sockets: usize, from: usize) -> io::Result<usize> {
        let channel = &mut self.channels[place];
        if full_sockets == 0 {
            return channel.socket.send(&mut channel.outbox, from);
        }
        let port = channel.ports[0];
        let probe = channel.probe;
        // A raw socket has all identifiers, and so no siblings.
        if channel.ports.len() > 1 {
            while channel.spares.len() < full_sockets {
                let spare = ports::open_icmp_sender(port.is_ipv6, self.traffic_class)?;
                channel.spares.push(spare);
            }
            return channel.spares[full_sockets - 1].send(&mut channel.outbox, from);
        }
        // Backwards, because silent targets move on to the next ports.
        let places = self.places(port.is_ipv6, probe);
        let other =
            places.start + (place - places.start + places.len() - full_sockets) % places.len();
        let both = self.channels.get_disjoint_mut([place, other]);
        let [channel, sibling] = both.map_err(io::Error::other)?;
        if !sibling.guests.contains(&port) {
            sibling.guests.push(port);
        }
        sibling.socket.send(&mut channel.outbox, from)
    }
}
