//! Reads waiting datagrams of a socket, as many as one turn has time for.

use std::io;

use heartprobe_net::{
    udp,
    udp::{Inbox, ReceivedDatagram, Socket},
};
use heartprobe_os::clock;
use heartprobe_rows::outages::Port;
use heartprobe_time::Moment;

/// How many batches beyond the expected ones are read before the prober returns to its schedule.
const MAX_READS: usize = 64;

/// How far the sockets have been read.
#[derive(Clone, Debug)]
pub struct ReadProgress {
    /// Everything that the kernel received before this time has been read.
    pub until: Moment,
    /// Ports at which the kernel dropped datagrams, because the buffer was full.
    pub overflows: Vec<Port>,
}

/// Calls a function for each waiting datagram. `inbox` holds `size` datagrams, and `expected` replies have been requested since the
/// last call. Returns the time up to which everything has been read, and the number of datagrams that the kernel has dropped.
///
/// # Errors
/// If the socket cannot be read: continuing would make every host dead.
pub(super) fn read(
    socket: &Socket,
    inbox: &mut Inbox,
    size: usize,
    expected: usize,
    mut take: impl FnMut(&ReceivedDatagram<'_>),
) -> io::Result<(Moment, u32)> {
    read_batches(socket, inbox, size, expected, |batch| {
        let mut last = None;
        for datagram in batch.datagrams() {
            take(&datagram);
            last = Some(datagram.received);
        }
        last
    })
}

/// Works like [`read`], but calls `take` for each batch. `take` returns the arrival time of the
/// batch's last datagram.
pub(super) fn read_batches(
    socket: &Socket,
    inbox: &mut Inbox,
    size: usize,
    expected: usize,
    mut take: impl FnMut(&Inbox) -> Option<Moment>,
) -> io::Result<(Moment, u32)> {
    let mut until = clock::monotonic();
    for _ in 0..MAX_READS + expected.div_ceil(size) {
        let begin = clock::monotonic();
        // A pending ICMP error is also returned to the next reader; the queue of rejections has it, too.
        let count = match socket.receive(inbox) {
            Err(error) if udp::is_permanent(&error) => {
                let text = format!("cannot read UDP messages: {error}");
                return Err(io::Error::new(error.kind(), text));
            }
            count => count.unwrap_or(0),
        };
        until = take(inbox).unwrap_or(until);
        if count < size {
            until = begin;
            break;
        }
    }
    Ok((until, socket.take_dropped()))
}
