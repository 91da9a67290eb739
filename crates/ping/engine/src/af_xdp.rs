//! The AF_XDP engine: the prober writes whole frames, and the kernel hands them to the driver.
//!
//! AF_XDP uses copy mode. Zero-copy takes over a queue of the NIC, and depends on the driver. A
//! packet socket would be simpler, but is slower.
//!
//! The daemon opens and closes AF_XDP sockets, and lends them to the probers: both calls can wait
//! for the kernel's lock of the network configuration.

mod queues;

use std::{sync::Arc, time::Duration};

use heartprobe_kernel::HopTable;
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::xdp_socket::{FlushError, TX_RING, XdpSocket};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::in_flight::Departure;
use probe_common::{
    index::{InterfaceIndex, TargetIndex},
    maps::{Hop, ProbePolicy, Settings},
    ping::PingFrame,
    row::{PingAnswer, Row},
};

pub use self::queues::{QueueError, TransmitQueue, open_queues};
use super::patience::Patience;

/// Returns how many of the pings that are due go into one system call. They share a timestamp, so the round-trip time of the last
/// one includes about 2 µs for each other. With few pings the CPU has been idle, and its caches are cold.
const fn batch_size(due: usize) -> usize {
    match due {
        0..=64 => 4,
        65..=128 => 16,
        _ => TX_RING as usize,
    }
}

/// What frames are made of.
#[derive(Clone, Copy)]
pub struct FrameSources<'a> {
    /// The targets.
    pub rows: &'a [Row],
    /// Their classes.
    pub classes: &'a [ProbePolicy],
    /// Keys, epoch and ports.
    pub settings: &'a Settings,
}

/// Sends pings through AF_XDP sockets.
pub struct AfXdpEngine {
    hops: Arc<HopTable>,
    /// One for each interface.
    queues: Vec<TransmitQueue>,
    patience: Patience,
    metrics: Arc<MonitorMetrics>,
    log_limit: LogLimit<(InterfaceIndex, i32)>,
}

/// The pings of one interface that wait for a system call.
struct Batch<'a> {
    sources: FrameSources<'a>,
    targets: Vec<(TargetIndex, Hop)>,
}

/// The state of a batch that failed.
struct Recovery {
    /// The last error.
    error: FlushError,
    waited: Duration,
    /// Whether the last attempt failed, so that the next one waits first.
    is_congested: bool,
}

impl AfXdpEngine {
    /// Creates an engine that sends through these queues.
    pub fn new(
        hops: Arc<HopTable>,
        queues: Vec<TransmitQueue>,
        metrics: Arc<MonitorMetrics>,
    ) -> Self {
        Self {
            hops,
            queues,
            patience: Patience::default(),
            metrics,
            log_limit: LogLimit::default(),
        }
    }

    /// Sends the next ping to each of `targets` that it reaches, and leaves the others there. That includes the targets of an
    /// interface that refuses frames.
    pub fn send(
        &mut self,
        sources: FrameSources<'_>,
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) {
        let size = batch_size(targets.len());
        let mut batch = Batch { sources, targets: Vec::with_capacity(size) };
        for number in 0..self.queues.len() {
            let queue = self.queues[number].clone();
            let mut rest = Vec::new();
            for (position, &target) in targets.iter().enumerate() {
                match self.hops.get(sources.rows[target].hop()) {
                    Some(hop) if hop.interface == queue.interface() => {
                        batch.targets.push((target, hop));
                    }
                    _ => rest.push(target),
                }
                if batch.targets.len() == size || position + 1 == targets.len() {
                    self.send_batch(&queue, &batch, &mut rest, departures);
                    batch.targets.clear();
                }
            }
            *targets = rest;
        }
    }

    fn send_batch(
        &mut self,
        queue: &TransmitQueue,
        batch: &Batch<'_>,
        rest: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) {
        if batch.targets.is_empty() || queue.has_failed() {
            rest.extend(batch.targets.iter().map(|&(target, _)| target));
            return;
        }
        let mut socket = queue.lock();
        // Withdrawn frames may still occupy the ring.
        let mut result = self.flush(&mut socket);
        let at = clock::monotonic();
        let first = departures.len();
        let mut frames = Vec::with_capacity(batch.targets.len());
        for &(target, ref hop) in &batch.targets {
            let Some(frame) = batch.frame(target, hop) else {
                rest.push(target);
                continue;
            };
            let seq = batch.sources.rows[target].open();
            frames.push((frame, (target, seq)));
            departures.push(Departure { target, seq, at, left: true });
        }
        // A second loop, because the atomic change that opens a ping would wait for the stores of the frame before it.
        result = result.and_then(|()| {
            for (frame, ping) in &frames {
                socket.queue(|to| frame.write(to, *ping, at.0));
            }
            self.flush(&mut socket)
        });
        let Err(error) = result else { return };

        let mut recovery = Recovery { error, waited: Duration::ZERO, is_congested: true };
        for mut ping in departures.split_off(first) {
            ping.left = self.resend(&mut socket, batch, ping, &mut recovery);
            if !ping.left {
                self.count_error(queue, &recovery.error);
            }
            if !ping.left && queue.has_failed() {
                batch.sources.rows[ping.target].cancel(ping.seq);
                rest.push(ping.target);
            } else {
                departures.push(ping);
            }
        }
    }

    /// Returns whether a ping of a batch that failed has left after all. The kernel does not say which frames were dropped, so a
    /// ping without a pong is sent again, alone.
    fn resend(
        &mut self,
        socket: &mut XdpSocket,
        batch: &Batch<'_>,
        ping: Departure,
        recovery: &mut Recovery,
    ) -> bool {
        let is_answered = || batch.sources.rows[ping.target].answer(ping.seq) != PingAnswer::None;
        let mut may_retry = true;
        while may_retry && matches!(recovery.error, FlushError::Dropped) {
            may_retry = !recovery.is_congested || self.patience.wait(&mut recovery.waited);
            if is_answered() {
                recovery.is_congested = false;
                return true;
            }
            let sent = self.send_alone(socket, batch, ping);
            recovery.is_congested = sent.is_err();
            match sent {
                Ok(()) => return true,
                Err(error) => recovery.error = error,
            }
        }
        is_answered()
    }

    fn send_alone(
        &mut self,
        socket: &mut XdpSocket,
        batch: &Batch<'_>,
        ping: Departure,
    ) -> Result<(), FlushError> {
        let mut targets = batch.targets.iter();
        let hop = targets.find(|(target, _)| *target == ping.target);
        let frame = hop.and_then(|(target, hop)| batch.frame(*target, hop));
        let frame = frame.ok_or(FlushError::Dropped)?;
        socket.queue(|to| frame.write(to, (ping.target, ping.seq), clock::monotonic().0));
        self.flush(socket)
    }

    /// Sends the pending frames, if there are any. After an error none of them leaves any more.
    fn flush(&mut self, socket: &mut XdpSocket) -> Result<(), FlushError> {
        let mut waited = Duration::ZERO;
        let mut result = if socket.is_pending() { socket.flush() } else { Ok(()) };
        while matches!(result, Err(FlushError::Full)) && self.patience.wait(&mut waited) {
            result = socket.flush();
        }
        result.inspect_err(|_| socket.withdraw())
    }

    fn count_error(&mut self, queue: &TransmitQueue, error: &FlushError) {
        let (errno, then) = match error {
            FlushError::Dropped | FlushError::Full => {
                (libc::ENOBUFS, "these pings count as unsent, not as missed")
            }
            FlushError::Refused(error) => {
                queue.fail();
                let then = "its pings are sent through sockets until it works again";
                (error.raw_os_error().unwrap_or(0), then)
            }
        };
        self.metrics.pings.send_error(errno);
        let interface = queue.interface();
        if let Some(times) = self.log_limit.count((interface, errno), clock::monotonic()) {
            tracing::warn!(
                interface = interface.0,
                times,
                "AF_XDP cannot send through an interface: {error}; {then}"
            );
        }
    }
}

impl Batch<'_> {
    fn frame<'a>(&'a self, target: TargetIndex, hop: &'a Hop) -> Option<PingFrame<'a>> {
        let row = &self.sources.rows[target];
        let probe = self.sources.classes[row.class()].probe;
        PingFrame::new(row, probe, hop, self.sources.settings)
    }
}
