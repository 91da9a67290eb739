//! Holds back pings to targets on this machine's own links, for two reasons:
//!
//! * A ping to a *vacant* address, at which no host was ever seen, causes three broadcasts. These
//!   pings take turns at a low rate.
//! * Each ping needs a [lease](heartprobe_rows::neighbours) on an entry of the neighbour table.

use std::{collections::VecDeque, net::IpAddr, time::Duration};

use foldhash::HashMap;
use heartprobe_os::clock::Clock;
use heartprobe_rows::neighbours::{Neighbours, RESOLUTION, RESOLVED_LEASE};
use heartprobe_time::{Moment, nanos};
use heartprobe_verdicts::{availability::BOOT_TIME, verdict::State};
use probe_common::index::TargetIndex;

use crate::context::{Context, address, prefetch};

/// The ARP or neighbour requests per second that vacant addresses share. Switches with ARP
/// inspection may shut a port at 15.
const REQUEST_RATE: f64 = 10.0;

/// The longest wait of a vacant address. With the interval, that is about five minutes.
const MAX_VACANT_WAIT: Duration = Duration::from_secs(280);

/// How far the pings to vacant addresses catch up after a late turn.
const CATCH_UP: Duration = Duration::from_millis(100);

/// A target's pings count as unsent when it has waited for a lease for `MAX_LEASE_WAIT`, or when
/// its queue has not moved for `MAX_STANDSTILL`.
const MAX_LEASE_WAIT: Duration = Duration::from_mins(1);
const MAX_STANDSTILL: Duration = Duration::from_secs(8);

/// How often the queues are served, and the most pings that leave each of them at a time.
const SERVICE_INTERVAL: Duration = Duration::from_millis(50);
const MAX_RELEASED: usize = 64;

/// Returns the most ARP or neighbour requests per second for this many vacant addresses.
pub fn vacant_request_rate(addresses: usize) -> f64 {
    (addresses as f64 * RESOLUTION.div_duration_f64(MAX_VACANT_WAIT)).max(REQUEST_RATE)
}

/// The targets whose scheduled pings are held back.
#[derive(Debug, Default)]
pub(crate) struct WaitingPings {
    vacant: Queue,
    next_vacant: Moment,
    /// For IPv4 and IPv6.
    for_lease: [Queue; 2],
    /// The targets that have waited too long, until the prober counts their pings as unsent.
    pub(super) unsent: Vec<TargetIndex>,
}

/// Targets in order, each at most once.
#[derive(Debug, Default)]
struct Queue {
    order: VecDeque<TargetIndex>,
    since: HashMap<TargetIndex, Moment>,
    moved: Moment,
}

impl Queue {
    /// Adds a target unless it is queued, and returns since when it has waited.
    fn push(&mut self, target: TargetIndex, goes_first: bool, now: Moment) -> Moment {
        *self.since.entry(target).or_insert_with(|| {
            if goes_first {
                self.order.push_front(target);
            } else {
                self.order.push_back(target);
            }
            now
        })
    }

    fn pop(&mut self, now: Moment) -> Option<TargetIndex> {
        let target = self.order.pop_front()?;
        self.since.remove(&target);
        self.moved = now;
        Some(target)
    }
}

/// Whether there is a host at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Presence {
    /// A host has answered a ping, or a request of the kernel.
    Seen,
    /// A host may still be booting.
    Expected,
    Vacant,
}

#[derive(Clone, Copy, Debug)]
struct OnLinkPing {
    address: IpAddr,
    presence: Presence,
    lease_until: Moment,
}

impl OnLinkPing {
    fn family(self) -> usize {
        self.address.is_ipv6().into()
    }
}

impl WaitingPings {
    pub(crate) fn next_turn(&self, now: Moment) -> Option<Moment> {
        let mut queues = self.for_lease.iter().chain([&self.vacant]);
        queues.any(|queue| !queue.order.is_empty()).then_some(now + SERVICE_INTERVAL)
    }

    /// Removes the targets that have to wait from `due`, and adds those whose wait is over.
    pub(super) fn admit_scheduled(
        &mut self,
        context: &Context,
        due: &mut Vec<TargetIndex>,
        now: Moment,
    ) {
        let observed = &*context.observed;
        if observed.neighbours.lock().is_empty() && self.next_turn(now).is_none() {
            return;
        }
        // Other probers must not wait for these cache misses.
        prefetch(observed, due.iter().copied());
        let neighbours = &mut *observed.neighbours.lock();
        neighbours.expire(now);
        due.retain(|&target| self.admit(context, target, neighbours, now));
        self.release_vacant(context, neighbours, now);
        for family in 0..2 {
            self.release_leased(context, family, neighbours, due, now);
        }
    }

    /// Removes the targets that get no lease from a list of retries or confirming pings.
    pub(super) fn admit_follow_ups(
        &self,
        context: &Context,
        targets: &mut Vec<TargetIndex>,
        clock: &dyn Clock,
    ) {
        let neighbours = &mut *context.observed.neighbours.lock();
        if neighbours.is_empty() {
            return;
        }
        let now = clock.monotonic();
        targets.retain(|&target| {
            let ping = on_link_ping(context, target, neighbours, now);
            ping.is_none_or(|ping| self.lease_at_once(ping, neighbours))
        });
    }

    /// Returns whether a scheduled ping may leave. If not, its target is queued.
    fn admit(
        &mut self,
        context: &Context,
        target: TargetIndex,
        neighbours: &mut Neighbours,
        now: Moment,
    ) -> bool {
        let Some(ping) = on_link_ping(context, target, neighbours, now) else {
            return true;
        };
        if self.lease_at_once(ping, neighbours) {
            return true;
        }
        if ping.presence == Presence::Vacant {
            self.vacant.push(target, false, now);
            return false;
        }
        let queue = &mut self.for_lease[ping.family()];
        let since = queue.push(target, ping.presence == Presence::Seen, now);
        if now >= since + MAX_LEASE_WAIT || now >= since.max(queue.moved) + MAX_STANDSTILL {
            self.unsent.push(target);
        }
        false
    }

    /// Takes a lease, unless it is the turn of other targets.
    fn lease_at_once(&self, ping: OnLinkPing, neighbours: &mut Neighbours) -> bool {
        let is_its_turn = match ping.presence {
            Presence::Seen => true,
            Presence::Expected => self.for_lease[ping.family()].order.is_empty(),
            Presence::Vacant => false,
        };
        is_its_turn && neighbours.lease(ping.address, ping.lease_until)
    }

    /// Moves the vacant addresses whose turn has come to the queue for leases.
    fn release_vacant(&mut self, context: &Context, neighbours: &Neighbours, now: Moment) {
        let probers = context.share.of;
        let requests = vacant_request_rate(self.vacant.order.len() * usize::from(probers));
        let spacing = RESOLUTION.div_f64(requests / f64::from(probers));
        let mut next = self.next_vacant.max(now.saturating_sub(nanos(CATCH_UP)));
        while next <= now
            && let Some(target) = self.vacant.pop(now)
        {
            let ping = on_link_ping(context, target, neighbours, now);
            if let Some(ping) = ping.filter(|ping| ping.presence == Presence::Vacant) {
                self.for_lease[ping.family()].push(target, false, now);
                next = next + spacing;
            }
        }
        self.next_vacant = next;
    }

    /// Adds queued targets to `due` for as long as they get leases.
    fn release_leased(
        &mut self,
        context: &Context,
        family: usize,
        neighbours: &mut Neighbours,
        due: &mut Vec<TargetIndex>,
        now: Moment,
    ) {
        for _ in 0..MAX_RELEASED {
            let Some(&target) = self.for_lease[family].order.front() else {
                return;
            };
            // The target may have been removed or moved meanwhile.
            if context.schedule.has(target)
                && !due.contains(&target)
                && let Some(ping) = on_link_ping(context, target, neighbours, now)
            {
                if !neighbours.lease(ping.address, ping.lease_until) {
                    return;
                }
                due.push(target);
            }
            self.for_lease[family].pop(now);
        }
    }
}

/// Returns what a ping at `now` needs; `None` if its target is not on a link of this machine.
fn on_link_ping(
    context: &Context,
    target: TargetIndex,
    neighbours: &Neighbours,
    now: Moment,
) -> Option<OnLinkPing> {
    let row = context.row(target);
    let address = address(row)?.ip();
    let known = neighbours.get(address)?;
    if known.was_resolved || row.received() > 0 {
        return Some(OnLinkPing {
            address,
            presence: Presence::Seen,
            lease_until: now + RESOLVED_LEASE,
        });
    }
    let class = context.fleet.classes.get(row.class().get())?;
    let states = &context.observed.target_states;
    // The count of pings outlives a restart, which therefore grants no new time to boot.
    let scheduled = states.pings(target).saturating_sub(class.retry_plan(0.0).count);
    let listed = Duration::from_nanos(now.since(known.listed));
    let is_vacant = listed.max(class.interval * scheduled) >= Duration::from_millis(BOOT_TIME)
        && row.sent() > 0
        && matches!(states.get(target).state, State::Dead | State::Unknown);
    Some(OnLinkPing {
        address,
        presence: if is_vacant { Presence::Vacant } else { Presence::Expected },
        // A connection repeats its SYN until the timeout.
        lease_until: now + class.timeout + RESOLUTION,
    })
}
