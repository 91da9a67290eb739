//! The kernel engine: the kernel creates and sends pings, on interfaces that have shown that they support it.

use std::{sync::Arc, time::Duration};

use heartprobe_kernel::{TransmitError, Transmitter};
use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::network::Link;
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::{engine::EngineError, in_flight::Departure};
use probe_common::{
    index::{InterfaceIndex, TargetIndex},
    row::Row,
};

use super::patience::Patience;

/// Sends pings by live frames of XDP.
pub struct KernelEngine {
    transmitter: Transmitter,
    /// The interfaces that accept them.
    interfaces: Vec<TransmitInterface>,
    /// Pings that the interface dropped.
    dropped: Vec<Departure>,
    rest: Vec<TargetIndex>,
    patience: Patience,
    metrics: Arc<MonitorMetrics>,
    log_limit: LogLimit<(InterfaceIndex, i32)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct TransmitInterface {
    interface: InterfaceIndex,
    mac: [u8; 6],
}

impl KernelEngine {
    /// Creates an engine without interfaces.
    pub fn new(transmitter: Transmitter, metrics: Arc<MonitorMetrics>) -> Self {
        Self {
            transmitter,
            interfaces: Vec::new(),
            dropped: Vec::new(),
            rest: Vec::new(),
            patience: Patience::default(),
            metrics,
            log_limit: LogLimit::default(),
        }
    }

    /// Sends by an interface from now on, if it accepts a harmless test frame. Its driver may accept frames only from
    /// the CPUs below `cpus`.
    pub fn open(
        &mut self,
        interface: InterfaceIndex,
        mac: [u8; 6],
        cpus: Option<u32>,
    ) -> Result<(), TransmitError> {
        let added = TransmitInterface { interface, mac };
        if self.interfaces.contains(&added) {
            return Ok(());
        }
        self.close(interface);
        self.transmitter.keep_below(cpus);
        self.transmitter.test_interface(interface, mac)?;
        self.interfaces.push(added);
        Ok(())
    }

    /// Returns whether it sends by any interface.
    pub fn is_open(&self) -> bool {
        !self.interfaces.is_empty()
    }

    /// Closes interfaces that are not among these links, or do not work.
    pub fn keep(&mut self, links: &[Link]) {
        self.interfaces
            .retain(|known| links.iter().any(|link| link.index == known.interface && link.works));
    }

    /// Stops sending by an interface.
    pub fn close(&mut self, interface: InterfaceIndex) {
        self.interfaces.retain(|known| known.interface != interface);
    }

    /// Sends the next ping to each of `targets` that it reaches, and leaves the others there. If an interface no longer accepts
    /// frames, it is closed until it is opened again, and its targets are left, too.
    pub fn send(
        &mut self,
        rows: &[Row],
        targets: &mut Vec<TargetIndex>,
        mut departed: impl FnMut(Departure),
    ) -> Result<(), EngineError> {
        for at in (0..self.interfaces.len()).rev() {
            if targets.is_empty() {
                break;
            }
            self.rest.clear();
            self.send_by(at, rows, targets, &mut departed)?;
            std::mem::swap(targets, &mut self.rest);
        }
        Ok(())
    }

    /// Sends by one interface, and adds targets of others to `rest`.
    fn send_by(
        &mut self,
        at: usize,
        rows: &[Row],
        targets: &mut Vec<TargetIndex>,
        mut departed: impl FnMut(Departure),
    ) -> Result<(), EngineError> {
        let TransmitInterface { interface, .. } = self.interfaces[at];
        let mut waited = Duration::ZERO;
        loop {
            let dropped = &mut self.dropped;
            let rest = &mut self.rest;
            let sent = self.transmitter.send(interface, targets, rest, |departure| {
                if departure.left {
                    departed(departure);
                } else {
                    dropped.push(departure);
                }
            });
            let error = match sent {
                Ok(()) => break,
                // On another CPU it would disturb another prober.
                Err(TransmitError::Cpu { cpu, error }) => {
                    return Err(EngineError::Cpu { cpu, error });
                }
                Err(error) => error,
            };
            let full = is_full(&error);
            if full && self.patience.wait(&mut waited) {
                targets.clear();
                for departure in self.dropped.drain(..) {
                    rows[departure.target].cancel(departure.seq);
                    targets.push(departure.target);
                }
                continue;
            }
            self.log_refusal(interface, &error);
            if full {
                self.dropped.drain(..).for_each(departed);
            } else {
                for departure in self.dropped.drain(..) {
                    rows[departure.target].cancel(departure.seq);
                    self.rest.push(departure.target);
                }
                self.close(interface);
            }
            break;
        }
        Ok(())
    }

    fn log_refusal(&mut self, interface: InterfaceIndex, error: &TransmitError) {
        let errno = errno(error);
        self.metrics.pings.send_error(errno);
        if let Some(times) = self.log_limit.count((interface, errno), clock::monotonic()) {
            let then = if is_full(error) {
                "these pings count as unsent, not as missed"
            } else {
                "its pings are sent through sockets until it works again"
            };
            tracing::warn!(
                interface = interface.0,
                times,
                "the kernel cannot send through an interface: {error}; {then}"
            );
        }
    }
}

fn errno(error: &TransmitError) -> i32 {
    match error {
        TransmitError::Interface(error) => error.raw_os_error().unwrap_or(0),
        _ => 0,
    }
}

/// Returns whether the error is a full queue, which is temporary.
fn is_full(error: &TransmitError) -> bool {
    [libc::ENOBUFS, libc::ENOSPC].contains(&errno(error))
}
