//! Finds out where the path to a dead host ends: a thread of its own that sweeps one path at a time. It is a reader of the
//! events, so pings and verdicts never wait for it.
//!
//! A rejecting router or a routing loop is named: "the path ends at 198.51.100.9, which says
//! prohibited", "the path has a loop".
//!
//! Traces use the target's own kind of probe, to pass firewalls, at up to 50 packets a second. They
//! need no privileges.
//!
//! Traces run one at a time, and take about 6 s each. Up to 20 hosts wait in a queue, which takes
//! two minutes to clear. Further hosts get no trace.
//!
//! A silent router is retried for two seconds, because many limit ICMP errors to one a second. If
//! it stays silent, the path may extend further than reported.
//!
//! The earlier path comes from an hourly trace to one responsive host per IPv4 /24 or IPv6 /64.
//! Silent routers or more than 1,800 networks lengthen that cycle. The monitor remembers 4,096
//! networks.

use std::{
    collections::VecDeque,
    io,
    sync::{Arc, mpsc},
    thread,
    time::Duration,
};

use heartprobe_engine::TraceSocket;
use heartprobe_feature::worker::Worker;
use heartprobe_fleet::{Fleet, Query, TargetId};
use heartprobe_live::{
    events::{Event, Subject},
    snapshot::Live,
};
use heartprobe_os::{clock, supervisor, threads};
use heartprobe_time::Moment;
use heartprobe_verdicts::{
    trace::{KnownPaths, PathEnd, Routers, Sweep, SweepEnd},
    verdict::State,
};
use probe_common::{index::TargetIndex, maps::Settings};
use tokio::sync::broadcast::{Receiver, error::TryRecvError};

use super::publisher::PublisherMessage;

/// The maximum number of dead hosts that wait for a trace.
const MAX_QUEUED: usize = 20;

/// The time between two pings: there are at most 50 a second.
const PING_INTERVAL: Duration = Duration::from_millis(20);

/// How often new deaths are looked for.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// How often a path to a host that answers is looked up, ns. The first routers are on most paths, and limit how many errors they
/// send.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(2);

/// The maximum number of targets that are scanned for one whose path is due.
const MAX_SCANNED: usize = 10_000;

/// Starts the thread. It signs its pings with the keys in `settings`, until it receives new settings.
pub fn start(
    live: Arc<Live>,
    settings: Settings,
    reports: mpsc::Sender<PublisherMessage>,
) -> io::Result<Worker<Settings>> {
    let tracing = Tracing {
        events: live.events.subscribe(),
        live,
        settings,
        reports,
        dead: VecDeque::new(),
        known: KnownPaths::default(),
        next_lookup: Moment(0),
        searched: 0,
    };
    Worker::start("tracer", Duration::ZERO, move |inbox| {
        threads::lower_priority();
        tracing.run(&inbox);
    })
}

struct Tracing {
    live: Arc<Live>,
    settings: Settings,
    reports: mpsc::Sender<PublisherMessage>,
    events: Receiver<Arc<Event>>,
    /// The dead targets that have not been traced yet.
    dead: VecDeque<TargetId>,
    known: KnownPaths,
    /// When the path to a host that answers is looked up next.
    next_lookup: Moment,
    /// The index at which the last scan stopped.
    searched: usize,
}

impl Tracing {
    fn run(mut self, inbox: &mpsc::Receiver<Settings>) {
        loop {
            match inbox.try_recv() {
                Ok(settings) => self.settings = settings,
                Err(mpsc::TryRecvError::Disconnected) => return,
                Err(mpsc::TryRecvError::Empty) => {}
            }
            supervisor::progress();
            self.follow_events();
            let fleet = self.live.fleet.load_full();
            if let Some(id) = self.dead.pop_front() {
                self.trace_dead(&fleet, id);
            } else if let Some(target) = self.find_due(&fleet, clock::monotonic()) {
                self.trace_known(&fleet, target);
            } else {
                thread::sleep(CHECK_INTERVAL);
            }
        }
    }

    fn follow_events(&mut self) {
        loop {
            match self.events.try_recv() {
                Ok(event) if event.to == Some(State::Dead) && event.from != event.to => {
                    if let Subject::Target(id) = &event.subject
                        && self.dead.len() < MAX_QUEUED
                    {
                        self.dead.push_back(id.clone());
                    }
                }
                Ok(_) | Err(TryRecvError::Lagged(_)) => {}
                Err(TryRecvError::Empty | TryRecvError::Closed) => return,
            }
        }
    }

    /// Reports where the path to a dead host ends.
    fn trace_dead(&self, fleet: &Fleet, id: TargetId) {
        let Some(target) = fleet.find(&id) else {
            return;
        };
        if self.live.published.verdicts.get(target).state() != State::Dead {
            return;
        }
        let Some((routers, end)) = self.sweep(fleet, target) else {
            return;
        };
        let address = fleet.target(target).and_then(|target| target.address);
        let before = address.and_then(|address| self.known.get(address.ip()));
        if let Some(end) = PathEnd::new(&routers, end, before) {
            // The publisher may have ended.
            let _ = self.reports.send(PublisherMessage::PathEnd(id, end));
        }
    }

    /// Returns a target that answers and whose path is to be looked up, if it is time for one.
    fn find_due(&mut self, fleet: &Fleet, now: Moment) -> Option<TargetIndex> {
        if now < self.next_lookup {
            return None;
        }
        self.next_lookup = now + LOOKUP_INTERVAL.as_nanos() as u64;
        let count = fleet.targets.len();
        for _ in 0..count.min(MAX_SCANNED) {
            self.searched = (self.searched + 1) % count;
            let index = TargetIndex(self.searched as u32);
            let address = fleet.target(index).and_then(|target| target.address);
            if self.live.published.verdicts.get(index).state() == State::Up
                && address.is_some_and(|address| self.known.is_due(address.ip(), now))
            {
                return Some(index);
            }
        }
        None
    }

    /// Notes the path to a host that answers.
    fn trace_known(&mut self, fleet: &Fleet, target: TargetIndex) {
        let found = self.sweep(fleet, target);
        let found = found.filter(|(_, end)| *end == SweepEnd::Host);
        let routers = found.map(|(routers, _)| routers);
        if let Some(address) = fleet.target(target).and_then(|target| target.address) {
            self.known.set(address.ip(), routers, clock::monotonic());
        }
    }

    /// Sweeps the path to a target; `None` if it cannot be pinged.
    fn sweep(&self, fleet: &Fleet, index: TargetIndex) -> Option<(Routers, SweepEnd)> {
        let target = fleet.target(index)?;
        let class = fleet.class_of(target);
        // A sweep uses TCP for DNS, and would blame a firewall that passes only UDP.
        let is_dns_by_udp = matches!(&class.query, Some(Query::Dns(query)) if !query.is_tcp);
        let address = target.address.filter(|_| class.pinged && !is_dns_by_udp)?.into();
        let mut socket = TraceSocket::open(index, class, address, self.settings).ok()?;
        let mut sweep = Sweep::default();
        loop {
            if let Some((routers, end)) = sweep.result() {
                return Some((routers.clone(), end));
            }
            if let Some(ttl) = sweep.next_ttl(clock::monotonic()) {
                // What did not leave gets no answer.
                let _ = socket.ping(ttl);
            }
            supervisor::progress();
            thread::sleep(PING_INTERVAL);
            if let Some(reply) = socket.reply() {
                sweep.hear(reply);
            }
        }
    }
}
