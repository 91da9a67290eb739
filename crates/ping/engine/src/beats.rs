//! The sockets for the beats that the kernel leaves to user space.
//!
//! Sessions are opened in user space and continue in the kernel, which therefore needs no memory of
//! earlier senders. A beat that asks for an ack arrives here, unless the fleet uses raw frames and
//! the beat is routine.
//!
//! Services have rows after those of targets, in the same table, with their own numbers.
//!
//! Two CPUs that receive two beats of one service at the same moment may count one of them twice or
//! not at all.

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    num::NonZeroU16,
    sync::Arc,
};

use heartprobe_metrics::MonitorMetrics;
use heartprobe_net::udp::{Inbox, Outbox, ReceivedDatagram, Socket, SocketOptions, Watch};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::{
    engine::{Arrival, BeatHandler},
    key_id::KeyId,
    received::ReceiveCounters,
    wrong_keys::WrongKeys,
};
use probe_common::{
    beat::{Beat, BeatFate},
    siphash::Key,
    wire::{Kind, Packet},
};

use super::reading::{ReadProgress, read_batches};

/// How many beats one call reads.
const BATCH: usize = 64;

/// Buffer for beats that wait for the daemon, bytes.
const RECEIVE_BUFFER: usize = 8 << 20;
const SEND_BUFFER: usize = 1 << 20;

/// One socket for each address family of this machine.
pub struct BeatSockets {
    channels: Vec<BeatChannel>,
    watch: Watch,
    inbox: Inbox,
    counters: Arc<ReceiveCounters>,
    metrics: Arc<MonitorMetrics>,
    forged: LogLimit<()>,
    wrong_keys: Arc<WrongKeys>,
    /// How many datagrams the last call has read.
    last_read: usize,
}

struct BeatChannel {
    socket: Socket,
    answers: Outbox,
}

impl BeatSockets {
    /// Opens them at a port; 0: any free one.
    ///
    /// # Errors
    /// If the port is in use, or this machine has neither IPv4 nor IPv6.
    pub fn open(
        port: u16,
        counters: Arc<ReceiveCounters>,
        metrics: Arc<MonitorMetrics>,
        wrong_keys: Arc<WrongKeys>,
    ) -> io::Result<Self> {
        let v4 = socket((Ipv4Addr::UNSPECIFIED, port).into())?;
        let port = v4.local_addr()?.port();
        let v6 = match socket((Ipv6Addr::UNSPECIFIED, port).into()) {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse => return Err(error),
            // A machine without IPv6 has no such socket.
            v6 => v6.ok(),
        };
        let channel = |socket| BeatChannel { socket, answers: Outbox::new() };
        let channels: Vec<_> = [Some(v4), v6].into_iter().flatten().map(channel).collect();
        Ok(Self {
            watch: Watch::new(channels.iter().map(|channel| &channel.socket))?,
            channels,
            inbox: Inbox::new(BATCH),
            counters,
            metrics,
            forged: LogLimit::default(),
            wrong_keys,
            last_read: 0,
        })
    }

    /// Returns their port.
    pub fn port(&self) -> io::Result<Option<NonZeroU16>> {
        let first = self.channels.first();
        let address = first.map(|channel| channel.socket.local_addr());
        Ok(address.transpose()?.and_then(|at| NonZeroU16::new(at.port())))
    }

    /// Returns what becomes readable when a beat arrives.
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    /// Returns whether beats arrive faster than one for each call of [`Self::receive`].
    pub const fn is_busy(&self) -> bool {
        self.last_read > 1
    }

    /// Reads waiting beats, as many as one turn has time for. Passes those that have a valid tag
    /// to `handler`, and sends the answers that it returns.
    ///
    /// # Errors
    /// If the sockets cannot be read.
    pub fn receive(
        &mut self,
        keys: &[Key; 2],
        handler: &mut dyn BeatHandler,
    ) -> io::Result<ReadProgress> {
        let mut progress = ReadProgress { until: clock::monotonic(), overflows: Vec::new() };
        self.last_read = 0;
        for ready in self.watch.ready()? {
            let BeatChannel { socket, answers } = &mut self.channels[ready.position];
            let counters = &self.counters;
            let metrics = &self.metrics;
            let forged = &mut self.forged;
            let (until, lost) = read_batches(socket, &mut self.inbox, BATCH, 0, |batch| {
                let batch: Vec<_> = batch.datagrams().collect();
                let verify = |datagram| verify(datagram, keys);
                let verified: Vec<_> = batch.iter().map(verify).collect();
                let beats = verified.iter().flatten();
                handler.prefetch(&beats.map(|(beat, _)| beat.identity()).collect::<Vec<_>>());
                for (datagram, verified) in batch.iter().zip(verified) {
                    if matches!(verified, Err(BeatFate::Forged)) {
                        report_wrong_key(datagram, &self.wrong_keys, forged);
                    }
                    let fate = match verified {
                        Err(fate) => fate,
                        Ok((beat, key)) => {
                            let (fate, answer) = handler.receive(&beat, arrival(datagram, key));
                            if let Some(answer) = answer {
                                let bytes = answer.encode(key).to_bytes();
                                answers.push(datagram.source, datagram.local, bytes);
                                let acks = u64::from(answer.kind == Kind::Ack);
                                metrics.pings.acks.inc_by(acks);
                            }
                            fate
                        }
                    };
                    counters.count_beat(fate);
                }
                socket.flush(answers);
                self.last_read += batch.len();
                batch.last().map(|last| last.received)
            })?;
            progress.until = progress.until.min(until);
            if lost > 0 {
                self.metrics.pings.overflows.inc_by(lost.into());
                progress.overflows.push(socket.local_addr()?.into());
            }
        }
        Ok(progress)
    }
}

/// Returns the beat of a datagram and the key that signed it, if its tag is valid.
fn verify<'a>(
    datagram: &ReceivedDatagram<'_>,
    keys: &'a [Key; 2],
) -> Result<(Beat, &'a Key), BeatFate> {
    let packet = Packet::from_bytes(datagram.bytes).map_err(|_| BeatFate::Malformed)?;
    Beat::verify_with_signer(&packet, keys)
}

fn arrival(datagram: &ReceivedDatagram<'_>, key: &Key) -> Arrival {
    Arrival {
        source: datagram.source,
        interface: datagram.interface,
        at: datagram.received,
        key: Some(KeyId::of(key)),
    }
}

fn report_wrong_key(datagram: &ReceivedDatagram<'_>, senders: &WrongKeys, log: &mut LogLimit<()>) {
    let source = datagram.source.ip().to_canonical();
    let now = datagram.received;
    if let Ok(packet) = Packet::from_bytes(datagram.bytes)
        && let Ok(beat) = packet.message()
    {
        senders.add(source, beat.received, now);
    }
    if log.count((), now).is_some() {
        tracing::warn!(
            %source,
            "beats from {source} have an invalid signature: the key there is neither the current nor the previous one of this monitor",
        );
    }
}

fn socket(address: SocketAddr) -> io::Result<Socket> {
    let options = SocketOptions {
        receive_buffer: RECEIVE_BUFFER,
        send_buffer: SEND_BUFFER,
        local_address: true,
        rejections: false,
    };
    Socket::bind(address, &options)
}
