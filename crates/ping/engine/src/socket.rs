//! The socket engine: sends pings by `sendmmsg`, and receives pongs that arrive at the sockets by `recvmmsg`, for IPv4 and IPv6.
//!
//! Each family has one socket for each of the monitor's ports. When a target is first to be pinged by ICMP, its family also gets
//! ICMP sockets, whose identifiers are the same numbers.
//!
//! Where it could be attached, the program `stamp` writes time and tag into a ping as it leaves, so
//! that waiting in a batch is not part of the round-trip time.

mod egress;
mod flush;
mod icmp;
pub(super) mod log;
mod rate;
pub(super) mod rejected;
#[cfg(test)]
mod tests;

use std::{
    io,
    net::{Ipv4Addr, Ipv6Addr, SocketAddr},
    num::NonZeroU16,
    ops::Range,
    sync::Arc,
    time::Duration,
};

use heartprobe_metrics::{MonitorMetrics, Receive};
use heartprobe_net::{
    network::{LOOPBACK, Link},
    udp::{Inbox, Outbox, ReceivedDatagram, Rejection, Socket, Watch},
};
use heartprobe_os::{clock, log_limit::LogLimit};
use heartprobe_rows::{
    engine::{BATCH, OverdueReply},
    in_flight::Departure,
    outages::Port,
    received::ReceiveCounters,
    rejections::RejectedPing,
    table::Table,
};
use heartprobe_time::Moment;
use probe_common::{
    icmp::Echo,
    index::{HopIndex, InterfaceIndex, TargetIndex},
    maps::{Fate, ProbeKind, ProbePolicy, Settings},
    pong::Pong,
    ports::PORTS,
    row::Row,
};

use self::{
    egress::Egresses,
    log::{log_forged, log_rejection, log_unusable, unusable_answer},
    rate::SendRate,
};
use super::{
    outgoing,
    patience::Patience,
    ports,
    reading::{ReadProgress, read},
};

/// The sockets of each address family of this machine.
pub struct SocketEngine {
    /// Keys, epoch and ports. Set when the ports of all sockets are known.
    pub settings: Settings,
    /// Pings that came back within ICMP errors since these were taken.
    pub rejected: Vec<RejectedPing>,
    /// Replies that came after their timeout, since these were taken.
    pub(super) overdue: Vec<OverdueReply>,
    /// What classes set for their pings.
    pub egresses: Egresses,
    channels: Vec<PingChannel>,
    /// Where the channels of IPv4 and IPv6 are.
    families: [Family; 2],
    /// The channels with staged pings, in the order of their first ping.
    staged: Vec<usize>,
    traffic_class: u8,
    allows_fragments: bool,
    /// The next hop of targets on this machine.
    local_hop: Option<HopIndex>,
    watch: Watch,
    inbox: Inbox,
    /// Pings since the sockets were last read. If a turn read fewer pongs than that, a busy monitor would fill its own buffers.
    sent: usize,
    rate: SendRate,
    patience: Patience,
    counters: Arc<ReceiveCounters>,
    metrics: Arc<MonitorMetrics>,
    log_limit: LogLimit<SocketFailure>,
}

/// The channels of an address family, in the order of their ports.
#[derive(Default)]
struct Family {
    udp: Range<usize>,
    /// Empty until a target needs them.
    icmp: Range<usize>,
    /// When ICMP sockets could not be opened, the next time to try it.
    retry: Option<Moment>,
}

struct PingChannel {
    probe: ProbeKind,
    /// The port of the socket, or all identifiers of a raw socket for ICMP.
    ports: Vec<Port>,
    socket: Socket,
    outbox: Outbox,
    /// Target and sequence number of each ping in the outbox.
    staged: Vec<(TargetIndex, u32)>,
    /// Other ports whose pings this socket has sent, so that it has also received their pongs.
    guests: Vec<Port>,
    /// Further send buffers for a raw socket.
    spares: Vec<Socket>,
}

/// Failures that can repeat, for the log.
#[derive(Debug, PartialEq)]
enum SocketFailure {
    Send(i32),
    Rejected(i32),
    Forged,
    Unusable,
}

impl SocketEngine {
    /// Opens the sockets of a monitor's first prober, from this port on, or where there are also enough free ports for the other
    /// probers.
    ///
    /// # Errors
    /// If there are neither IPv4 nor IPv6 sockets.
    pub fn open(
        first: Option<u16>,
        probers: u8,
        counters: Arc<ReceiveCounters>,
        metrics: Arc<MonitorMetrics>,
    ) -> io::Result<Self> {
        let open = |ip| ports::open(ip, first, probers);
        let [v4, v6] = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()].map(open);
        Self::new([v4, v6], counters, metrics)
    }

    /// Opens the sockets of another prober of the same monitor.
    ///
    /// # Errors
    /// If a port is in use.
    pub fn open_next(
        settings: Settings,
        prober: u8,
        counters: Arc<ReceiveCounters>,
        metrics: Arc<MonitorMetrics>,
    ) -> io::Result<Self> {
        let open = |ip, first: Option<NonZeroU16>| {
            let own = first.and_then(|first| first.checked_add(PORTS * u16::from(prober)));
            let own = own.ok_or(io::ErrorKind::AddrNotAvailable)?;
            ports::open(ip, Some(own.get()), 1)
        };
        let [first_v4, first_v6] = settings.ports.first;
        let sockets = [
            open(Ipv4Addr::UNSPECIFIED.into(), first_v4),
            open(Ipv6Addr::UNSPECIFIED.into(), first_v6),
        ];
        for (sockets, first) in sockets.iter().zip(settings.ports.first) {
            if let (Err(error), Some(first)) = (sockets, first) {
                let text = format!("the ports after {first}: {error}");
                return Err(io::Error::new(error.kind(), text));
            }
        }
        let mut engine = Self::new(sockets, counters, metrics)?;
        engine.settings = settings;
        Ok(engine)
    }

    fn new(
        [v4, v6]: [io::Result<Vec<Socket>>; 2],
        counters: Arc<ReceiveCounters>,
        metrics: Arc<MonitorMetrics>,
    ) -> io::Result<Self> {
        let mut channels = Vec::new();
        let mut families = <[Family; 2]>::default();
        match (v4, v6) {
            (Err(error), Err(_)) => return Err(error),
            (v4, v6) => {
                for (family, sockets) in families.iter_mut().zip([v4, v6]) {
                    let Ok(sockets) = sockets else { continue };
                    let first = channels.len();
                    for socket in sockets {
                        let port = socket.local_addr()?.into();
                        channels.push(PingChannel::new(ProbeKind::Heartprobe, vec![port], socket));
                    }
                    family.udp = first..channels.len();
                }
            }
        }
        Ok(Self {
            settings: Settings::default(),
            rejected: Vec::new(),
            overdue: Vec::new(),
            egresses: Egresses::default(),
            watch: Watch::new(channels.iter().map(|channel| &channel.socket))?,
            channels,
            families,
            staged: Vec::new(),
            traffic_class: 0,
            allows_fragments: true,
            local_hop: None,
            sent: 0,
            rate: SendRate::default(),
            patience: Patience::default(),
            inbox: Inbox::new(BATCH),
            counters,
            metrics,
            log_limit: LogLimit::default(),
        })
    }

    /// Returns the first port for IPv4 and for IPv6; `None` without sockets of that family.
    pub fn ports(&self) -> [Option<NonZeroU16>; 2] {
        self.families.each_ref().map(|family| {
            let first = self.channels[family.udp.clone()].first()?;
            NonZeroU16::new(first.ports[0].number)
        })
    }

    /// Sets the type of service (IPv4) and traffic class (IPv6) of pings.
    pub fn set_traffic_class(&mut self, traffic_class: u8) {
        self.traffic_class = traffic_class;
        for channel in &mut self.channels {
            channel.spares.clear();
            if let Err(error) = channel.socket.set_traffic_class(traffic_class) {
                tracing::warn!("cannot set the configured dscp: {error}");
                break;
            }
        }
    }

    /// Sets the links that pings leave by, and the interface of each next hop. A link that is too
    /// small for a ping may drop the pongs, so the kernel must then refuse to fragment the pings.
    pub fn set_links(&mut self, links: &[Link], hops: &[InterfaceIndex]) {
        /// An MTU of 0 is not known.
        const TOO_SMALL: Range<u32> = 1..92;
        let local = hops.iter().position(|&interface| interface == LOOPBACK);
        self.local_hop = local.map(|hop| HopIndex(hop as u32));
        let is_allowed = !links.iter().any(|link| TOO_SMALL.contains(&link.mtu));
        if std::mem::replace(&mut self.allows_fragments, is_allowed) != is_allowed {
            let mut sockets = self.channels.iter().map(|channel| &channel.socket);
            if let Err(error) = sockets.try_for_each(|socket| socket.allow_fragments(is_allowed)) {
                tracing::warn!("cannot set whether pings may be fragmented: {error}");
            }
        }
    }

    /// Returns what becomes readable when there is something to receive.
    pub fn watch(&self) -> &Watch {
        &self.watch
    }

    /// Sends the next ping to each of `targets` that it can reach, and leaves the others there.
    pub fn send(
        &mut self,
        rows: &[Row],
        classes: &[ProbePolicy],
        targets: &mut Vec<TargetIndex>,
        departures: &mut Vec<Departure>,
    ) {
        let mut rest = Vec::new();
        self.rate.add(targets.len(), clock::monotonic());
        let has_ebpf = self.has_ebpf();
        for batch in targets.chunks(BATCH) {
            let mut waited = Duration::ZERO;
            for &target in batch {
                let row = &rows[target];
                let probe = classes[row.class()].probe;
                // eBPF cannot renew the time in a STAMP packet, so it must not wait for others.
                let is_batched = self.rate.is_high() || has_ebpf && probe != ProbeKind::Stamp;
                if !is_batched && !self.staged.is_empty() {
                    self.flush(&mut waited, departures);
                }
                if !self.stage(target, row, probe) {
                    rest.push(target);
                } else if !is_batched {
                    self.flush(&mut waited, departures);
                }
            }
            self.flush(&mut waited, departures);
        }
        *targets = rest;
    }

    /// Returns whether every interface in use has the programs, which stamp a ping as it leaves.
    fn has_ebpf(&self) -> bool {
        let engines = self.metrics.engines();
        !engines.is_empty() && engines.iter().all(|engine| engine.receive != Receive::Socket)
    }

    /// Opens the next ping of a target, and puts it into the outbox of its family and port. Returns `false` if the target has no
    /// address, or this machine no such socket or interface.
    fn stage(&mut self, target: TargetIndex, row: &Row, probe: ProbeKind) -> bool {
        let Some((address, port)) = row.address() else {
            return false;
        };
        let ip = address.ip();
        let places = self.places(ip.is_ipv6(), probe);
        if places.is_empty() {
            return false;
        }
        let Some(via) = self.egresses.via(row.class()) else {
            return false;
        };
        let settings = &self.settings;
        let seq = row.open();
        let index = usize::from(settings.ports.index(row.round(), seq) % PORTS);
        let place = places.start + index % places.len();
        let channel = &mut self.channels[place];
        if channel.staged.is_empty() {
            self.staged.push(place);
        }
        let identifier = channel.ports[index % channel.ports.len()].number;
        let to = SocketAddr::new(ip, port);
        outgoing::push(&mut channel.outbox, probe, (to, &via), identifier, (target, seq), settings);
        channel.staged.push((target, seq));
        true
    }

    /// Reads waiting pongs and records them, as many as one turn has time for.
    ///
    /// # Errors
    /// If the sockets cannot be read.
    pub fn receive(&mut self, table: &Table, classes: &[ProbePolicy]) -> io::Result<ReadProgress> {
        let mut progress = ReadProgress { until: clock::monotonic(), overflows: Vec::new() };
        let sent = std::mem::take(&mut self.sent);
        // Counted in runs, because the shared counter takes a lock.
        let (mut interface, mut replies) = Default::default();
        for ready in self.watch.ready()? {
            let channel = &mut self.channels[ready.position];
            let probe = channel.probe;
            let (until, lost) = read(&channel.socket, &mut self.inbox, BATCH, sent, |datagram| {
                let settings = &self.settings;
                let (fate, answered) = receive(
                    datagram,
                    probe,
                    table,
                    classes,
                    settings,
                    &self.counters,
                    &mut self.overdue,
                );
                self.counters.count(fate);
                if let Some(target) = answered {
                    // For a local packet, the kernel names the interface that has the address.
                    let is_local = self.local_hop == Some(table.rows()[target].hop());
                    let arrival = if is_local { LOOPBACK } else { datagram.interface };
                    table.hosts()[target].set_interface(arrival);
                    if arrival != interface {
                        self.counters.count_replies(interface, replies);
                        interface = arrival;
                        replies = 0;
                    }
                    replies += 1;
                }
                if fate == Fate::Forged
                    && let Some(times) =
                        self.log_limit.count(SocketFailure::Forged, datagram.received)
                {
                    log_forged(datagram, probe, table, settings, times);
                }
                if fate == Fate::Malformed
                    && let Some(cause) = unusable_answer(datagram, probe, classes)
                    && let Some(times) =
                        self.log_limit.count(SocketFailure::Unusable, datagram.received)
                {
                    log_unusable(datagram, probe, &cause, times);
                }
            })?;
            if lost > 0 {
                self.metrics.pings.overflows.inc_by(lost.into());
                progress.overflows.extend(&channel.ports);
                progress.overflows.extend(&channel.guests);
            }
            progress.until = progress.until.min(until);
            let errors = if ready.has_errors { BATCH } else { 0 };
            for _ in 0..errors {
                let Some(rejection) = channel.socket.next_rejection()? else {
                    break;
                };
                // What this machine itself refuses has been counted as unsent.
                if rejection.by.is_none() || !channel.has_sent(&rejection) {
                    continue;
                }
                self.metrics.pings.rejected(rejected::reason(&rejection));
                let now = clock::monotonic();
                let ping = rejected::find(&rejection, probe, table.rows(), &self.settings, now);
                self.rejected.extend(ping);
                let kind = SocketFailure::Rejected(rejection.errno);
                if let Some(times) = self.log_limit.count(kind, now) {
                    log_rejection(&rejection, probe, times);
                }
            }
        }
        self.counters.count_replies(interface, replies);
        Ok(progress)
    }
}

impl PingChannel {
    fn new(probe: ProbeKind, ports: Vec<Port>, socket: Socket) -> Self {
        Self {
            probe,
            ports,
            socket,
            outbox: Outbox::new(),
            staged: Vec::new(),
            guests: Vec::new(),
            spares: Vec::new(),
        }
    }

    /// Returns whether this is about something that it has sent: a raw socket also gets the errors of other pingers.
    fn has_sent(&self, rejection: &Rejection) -> bool {
        match self.probe {
            ProbeKind::Heartprobe | ProbeKind::Stamp => true,
            ProbeKind::Icmp => Echo::quoted(rejection.quote()).is_some_and(|echo| {
                let mut ports = self.ports.iter();
                ports.any(|port| port.number == echo.identifier)
            }),
        }
    }
}

/// Judges one datagram, and records it if it counts. Then it also returns the target.
fn receive(
    datagram: &ReceivedDatagram<'_>,
    probe: ProbeKind,
    table: &Table,
    classes: &[ProbePolicy],
    settings: &Settings,
    counters: &ReceiveCounters,
    overdue: &mut Vec<OverdueReply>,
) -> (Fate, Option<TargetIndex>) {
    let pong = match verify(datagram, probe, table.rows(), settings) {
        Ok(pong) => pong,
        Err(fate) => return (fate, None),
    };
    let target = pong.target();
    let row = table.rows().get(target.get());
    let class = row.and_then(|row| classes.get(row.class().get()));
    let (Some(row), Some(class)) = (row, class) else {
        return (Fate::Stale, None);
    };
    let port = probe.source_port(datagram.source.port());
    let source = (datagram.source.ip().into(), port);
    let host = &table.hosts()[target];
    let (fate, rtt) = pong.apply_checked(row, host, class, source, datagram.received.0);
    if let Some(rtt) = rtt {
        counters.observe(class.group, rtt.into());
        if let Some(exchange) = pong.exchange(row, rtt) {
            table.clocks()[target].set(exchange);
        }
    } else if fate == Fate::Stale {
        overdue.extend(OverdueReply::of(&pong, row, class, source, datagram.received));
    }
    (fate, rtt.map(|_| target))
}

/// Returns the pong of a datagram, if its tag is valid.
fn verify(
    datagram: &ReceivedDatagram<'_>,
    probe: ProbeKind,
    rows: &[Row],
    settings: &Settings,
) -> Result<Pong, Fate> {
    Pong::read(datagram.bytes, probe, rows, settings, datagram.received.0)
}
