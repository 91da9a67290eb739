//! The loop of `ping`: a few hosts, a table in memory, and the monitor's rules for pongs.

use std::{
    collections::btree_map::Entry,
    io::{self, Write},
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use anyhow::Context;
use heartprobe_engine::push_ping;
use heartprobe_net::udp::{
    ICMP_NEEDS, Inbox, Outbox, ReceivedDatagram, Socket, SocketOptions, Via, Waker, wait,
};
use heartprobe_os::{clock, random};
use heartprobe_rows::{
    engine::OverdueReply,
    in_flight::{PingInFlight, PingsInFlight},
    table::Table,
};
use heartprobe_time::Moment;
use probe_common::{
    icmp::Echo,
    index::{ClassIndex, TargetIndex},
    maps::{Fate, ProbeKind, ProbePolicy, Settings},
    pong::Pong,
    row::{PingAnswer, WINDOW},
    siphash::Key,
    stamp::STAMP,
    wire::{LEN, Message},
};

use super::{PingLoop, host::PingedHost};

/// How many pings to a host can be in flight. A few less than its row can distinguish, because some leave early or end late.
pub(super) const MAX_IN_FLIGHT: u32 = WINDOW - 4;

/// Buffer for pongs that wait to be read, bytes.
const BUFFER: usize = 1 << 20;

/// The number of pings and their interval.
#[derive(Clone, Copy, Debug)]
pub(super) struct PingPace {
    /// Pings to each host; 0: until stopped.
    pub(super) count: u32,
    /// Time between two pings to a host.
    pub(super) interval: Duration,
    /// Later pongs count as late. At most [`MAX_IN_FLIGHT`] intervals, and less than 2^32 ns.
    pub(super) timeout: Duration,
}

/// Stops a [`PingLoop::run`] in another thread.
#[derive(Clone, Debug)]
pub(super) struct PingStopper {
    stopped: Arc<AtomicBool>,
    pub(super) waker: Waker,
}

impl PingStopper {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { stopped: Arc::default(), waker: Waker::new()? })
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.stopped.load(Relaxed)
    }

    pub(super) fn stop(&self) {
        self.stopped.store(true, Relaxed);
        self.waker.wake();
    }
}

/// Pings hosts, and writes the results to `out`.
pub(super) struct Pinger<W> {
    pub(super) hosts: Vec<PingedHost>,
    /// Source, interface and DSCP.
    pub(super) via: Via,
    table: Table,
    settings: Settings,
    class: ProbePolicy,
    sockets: Vec<(bool, Socket)>,
    /// Tells the answers to it from those to other pingers, for ICMP.
    identifier: u16,
    stopper: PingStopper,
    flights: PingsInFlight,
    outbox: Outbox,
    count: u32,
    interval: u64,
    quiet: bool,
    pub(super) out: W,
}

impl<W: Write> Pinger<W> {
    /// Opens a socket for each address family of the hosts.
    pub(super) fn new(
        hosts: Vec<PingedHost>,
        probe: ProbeKind,
        key: Key,
        pace: PingPace,
        quiet: bool,
        out: W,
    ) -> anyhow::Result<Self> {
        let table = Table::in_memory(hosts.len() as u32)?;
        for (host, row) in hosts.iter().zip(table.rows()) {
            row.assign(Some((host.address.ip().into(), host.address.port())), ClassIndex(0));
        }
        let options =
            SocketOptions { rejections: true, receive_buffer: BUFFER, ..SocketOptions::default() };
        let identifier = u16::from_ne_bytes(random::bytes()?).max(1);
        let mut sockets = Vec::new();
        for is_ipv6 in [false, true] {
            let wanted = |host: &PingedHost| host.address.is_ipv6() == is_ipv6;
            if hosts.iter().any(wanted) {
                let opened = open(probe, is_ipv6, identifier, &options)?;
                sockets.extend(opened.into_iter().map(|socket| (is_ipv6, socket)));
            }
        }
        let timeout_ns = pace.timeout.as_nanos() as u32;
        Ok(Self {
            settings: Settings {
                keys: [key; 2],
                epoch: random::epoch()?,
                rows: hosts.len() as u32,
                ..Settings::default()
            },
            class: ProbePolicy {
                timeout_ns,
                late_after_ns: timeout_ns,
                probe,
                ..ProbePolicy::default()
            },
            hosts,
            table,
            sockets,
            identifier,
            stopper: PingStopper::new()?,
            via: Via::default(),
            flights: PingsInFlight::default(),
            outbox: Outbox::new(),
            count: pace.count,
            interval: u64::try_from(pace.interval.as_nanos()).unwrap_or(u64::MAX),
            quiet,
            out,
        })
    }
}

impl<W: Write> PingLoop for Pinger<W> {
    fn stopper(&self) -> PingStopper {
        self.stopper.clone()
    }

    fn run(&mut self) -> io::Result<()> {
        let mut inbox = Inbox::new(64);
        let mut round = 0;
        let mut next = clock::monotonic();
        let mut last_sent = next;
        loop {
            // Waiting pongs are read first, and pings end by the time before that: so a pong that arrived in time counts, however
            // late it is read.
            let now = clock::monotonic();
            let stopped = self.stopper.is_stopped();
            self.receive(&mut inbox)?;
            self.end_flights(now)?;
            let more = self.count == 0 || round < self.count;
            let open = self.hosts.iter().any(|host| host.in_flight() > 0);
            let overdue_wait = self.hosts.iter().filter_map(PingedHost::overdue_wait).max();
            let linger = overdue_wait.map(|wait| last_sent + wait).filter(|&end| now < end);
            if stopped || !(more || open || linger.is_some()) {
                return Ok(());
            }
            if more && now >= next {
                self.send()?;
                round += 1;
                last_sent = now;
                next = Moment(after(next.0, self.interval, now.0));
                continue;
            }
            let next = more.then_some(next);
            let until = [next, linger, self.flights.next_end()].into_iter().flatten().min();
            let sockets = self.sockets.iter().map(|(_, socket)| socket);
            wait(sockets, &self.stopper.waker, until.unwrap_or(now))?;
        }
    }

    fn all_answered(&self) -> bool {
        self.hosts.iter().all(|host| !host.times.is_empty())
    }

    /// If none answered and there was no key, that is the likely reason.
    fn summary(&mut self) -> io::Result<()> {
        for host in &self.hosts {
            host.summary(&mut self.out)?;
        }
        let needs_key = self.class.probe == ProbeKind::Heartprobe;
        let is_silent = self.hosts.iter().all(|host| host.times.is_empty());
        if needs_key && is_silent && self.settings.keys[0].is_zero() {
            writeln!(
                self.out,
                "no --key: hosts that have a key answer only pings with the same one: --key /etc/heartprobe/key"
            )?;
        }
        Ok(())
    }
}

impl<W: Write> Pinger<W> {
    /// Sends one ping to each host.
    fn send(&mut self) -> io::Result<()> {
        for number in 0..self.hosts.len() {
            let host = &mut self.hosts[number];
            let v6 = host.address.is_ipv6();
            let Some((_, socket)) = self.sockets.iter().find(|(family, _)| *family == v6) else {
                continue;
            };
            let seq = self.table.rows()[number].open();
            let at = clock::monotonic();
            let target = TargetIndex(number as u32);
            self.outbox.clear();
            push_ping(
                &mut self.outbox,
                self.class.probe,
                (host.address, &self.via),
                self.identifier,
                (target, seq),
                &self.settings,
            );
            if let Err(error) = socket.send(&mut self.outbox, 0) {
                host.unsent += 1;
                let line = format!("cannot send to {}: seq={seq} {error}", host.shown());
                self.print(&line)?;
            } else {
                host.sent += 1;
                let flight = PingInFlight::new(target, seq, at);
                self.flights.push(self.class.timeout_ns.into(), flight);
            }
        }
        Ok(())
    }

    /// Reports the pings without a pong whose timeout has ended at `now`.
    fn end_flights(&mut self, now: Moment) -> io::Result<()> {
        while let Some(PingInFlight { target, seq, .. }) = self.flights.pop_ended(now) {
            if self.table.rows()[target].answer(seq) == PingAnswer::None {
                let host = &mut self.hosts[target.get()];
                host.missed += 1;
                let line = format!("no answer from {}: seq={seq}", host.shown());
                self.print(&line)?;
            }
        }
        Ok(())
    }

    fn receive(&mut self, inbox: &mut Inbox) -> io::Result<()> {
        for number in 0..self.sockets.len() {
            // More ICMP errors at once than one call returns: the next turn continues.
            while self.sockets[number].1.receive(inbox).unwrap_or(0) > 0 {
                for datagram in inbox.datagrams() {
                    self.judge(&datagram)?;
                }
            }
            while let Some(rejection) = self.sockets[number].1.next_rejection()? {
                let to = rejection.destination;
                let advice = rejection.advice();
                match self.class.probe {
                    ProbeKind::Heartprobe | ProbeKind::Stamp => {
                        self.print(&format!("from {to}: {advice}"))?;
                    }
                    ProbeKind::Icmp => {
                        // A raw socket also gets the errors of other pingers.
                        let request = Echo::quoted(rejection.quote());
                        if request.is_some_and(|request| request.identifier == self.identifier) {
                            self.print(&format!("from {}: {advice}", to.ip()))?;
                        }
                    }
                }
            }
        }
        Ok(())
    }

    fn judge(&mut self, datagram: &ReceivedDatagram<'_>) -> io::Result<()> {
        let probe = self.class.probe;
        let port = probe.source_port(datagram.source.port());
        let source = SocketAddr::new(datagram.source.ip(), port);
        let rows = self.table.rows();
        let verified = Pong::read(datagram.bytes, probe, rows, &self.settings, datagram.received.0);
        let pong = match verified {
            Ok(pong) => pong,
            Err(fate) => return self.count_invalid(source, fate, ""),
        };
        let &Message { seq, time: sent, .. } = pong.message();
        let target = pong.target();
        let row = &self.table.rows()[target];
        let from = (source.ip().into(), source.port());
        let (fate, rtt) = pong.apply(row, &self.class, from, datagram.received.0);
        if let Some(reply) = OverdueReply::of(&pong, row, &self.class, from, datagram.received)
            && row.is_open(seq)
            && row.answer(seq) == PingAnswer::None
            && let Entry::Vacant(first) = self.hosts[target.get()].overdue.entry(seq)
        {
            let rtt = *first.insert(reply.rtt_ns) as f64 / 1e6;
            let host = self.hosts[target.get()].shown();
            return self.print(&format!("late reply from {host}: seq={seq} after {rtt:.3} ms"));
        }
        let Some(rtt) = rtt else {
            let after = datagram.received.since(Moment(sent)) as f64 / 1e6;
            return self.count_invalid(source, fate, &format!(": seq={seq} after {after:.3} ms"));
        };
        let host = &mut self.hosts[target.get()];
        host.times.push(rtt.into());
        let rtt = f64::from(rtt) / 1e6;
        let length = if probe == ProbeKind::Stamp { STAMP } else { LEN };
        let line = format!("{length} bytes from {}: seq={seq} rtt={rtt:.3} ms", host.shown());
        self.print(&line)
    }

    /// Counts a packet that was no valid first pong for its host.
    fn count_invalid(&mut self, source: SocketAddr, fate: Fate, details: &str) -> io::Result<()> {
        let mut hosts = self.hosts.iter_mut();
        if let Some(host) = hosts.find(|host| host.address == source) {
            host.invalid += 1;
        }
        let fate = fate.name();
        let source = match self.class.probe {
            ProbeKind::Heartprobe | ProbeKind::Stamp => source.to_string(),
            ProbeKind::Icmp => source.ip().to_string(),
        };
        self.print(&format!("from {source}: {fate}, ignored{details}"))
    }

    fn print(&mut self, line: &str) -> io::Result<()> {
        if self.quiet {
            return Ok(());
        }
        writeln!(self.out, "{line}")
    }
}

/// Opens the socket of an address family. `identifier` is for ICMP.
fn open(
    probe: ProbeKind,
    is_ipv6: bool,
    identifier: u16,
    options: &SocketOptions,
) -> anyhow::Result<Vec<Socket>> {
    match probe {
        ProbeKind::Heartprobe | ProbeKind::Stamp => {
            let any: IpAddr =
                if is_ipv6 { Ipv6Addr::UNSPECIFIED.into() } else { Ipv4Addr::UNSPECIFIED.into() };
            let socket = Socket::bind(SocketAddr::new(any, 0), options);
            Ok(vec![socket.context("opening a socket")?])
        }
        ProbeKind::Icmp => Socket::open_icmp(is_ipv6, identifier..=identifier, options)
            .with_context(|| format!("cannot open an ICMP socket ({ICMP_NEEDS})")),
    }
}

/// Returns when the next round is due: in step with the last one, and only one round after a stall.
pub(super) fn after(due: u64, interval: u64, now: u64) -> u64 {
    match due.saturating_add(interval) {
        next if next > now => next,
        _ => now.saturating_add(interval),
    }
}
